//! `GET /openapi.json`: the machine-readable description of this API.

use axum::http::header;
use axum::response::{IntoResponse, Response};

/// The `OpenAPI` 3.1 document. A test compares it with the replies of the listener.
const DOCUMENT: &str = include_str!("openapi.json");

pub(super) async fn document() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], DOCUMENT).into_response()
}
