//! Reads the bodies of requests: after the login, and only up to a declared length.

use std::borrow::Cow;
use std::time::Duration;

use axum::Json;
use axum::body::{Bytes, HttpBody as _};
use axum::extract::rejection::JsonRejection;
use axum::extract::{DefaultBodyLimit, FromRequest as _, Request};
use axum::http::StatusCode;
use driftless_core::resp::Size;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::problem::Problem;
use crate::protocols::session::Sessions;
use crate::unicode;

/// Largest body of a request that has no keys or values. The membership of the largest cluster
/// fits.
pub(super) const SHORT: usize = 256 << 10;
/// How long the body of a request may take to arrive.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Reads a JSON body of at most `max` bytes.
pub(super) async fn read<T: DeserializeOwned>(
    sessions: &Sessions,
    mut request: Request,
    max: usize,
) -> Result<T, Problem> {
    sessions.admit(request.headers()).await?;
    let too_large = || too_large(format!("This request has at most {}", Size(max)));
    if request.body().size_hint().lower() > max as u64 {
        return Err(too_large());
    }
    // A body in chunks declares no length.
    DefaultBodyLimit::max(max).apply(&mut request);
    let headers = request.headers().clone();
    let body = timeout(TIMEOUT, Bytes::from_request(request, &())).await.map_err(|_| {
        Problem::new(StatusCode::REQUEST_TIMEOUT, "The body did not arrive in time")
    })?;
    let refused = |rejection: JsonRejection| match rejection.status() {
        StatusCode::PAYLOAD_TOO_LARGE => too_large(),
        // The text may quote the body.
        status => {
            Problem::new(status, rejection.body_text().chars().take(1000).collect::<String>())
        }
    };
    let mut request = Request::new(in_utf8(&body.map_err(|it| refused(it.into()))?)?.into());
    *request.headers_mut() = headers;
    DefaultBodyLimit::disable().apply(&mut request);
    Json::<T>::from_request(request, &()).await.map(|Json(body)| body).map_err(refused)
}

/// A body without a byte order mark. It is copied only if it is UTF-16.
fn in_utf8(body: &Bytes) -> Result<Bytes, Problem> {
    let text =
        unicode::decode(body).map_err(|it| Problem::bad_request(format!("The body, {it}")))?;
    Ok(match text {
        Cow::Borrowed(text) => body.slice_ref(text.as_bytes()),
        Cow::Owned(text) => text.into(),
    })
}

/// The problem of a request that exceeds a limit.
pub(super) fn too_large(detail: String) -> Problem {
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, detail)
}
