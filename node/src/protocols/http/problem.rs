//! Errors of the HTTP API as problem details (RFC 9457).

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::json;

use crate::local_client::CommandError;

/// A failed request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    status: StatusCode,
    detail: String,
    /// See [`CommandError::outcome`].
    outcome: &'static str,
    /// The causes of an outage, one sentence each.
    problems: Vec<String>,
}

impl Problem {
    pub(super) fn new(status: StatusCode, detail: impl Into<String>) -> Self {
        Self { status, detail: detail.into(), outcome: "not-done", problems: Vec::new() }
    }

    pub(super) fn is_unavailable(&self) -> bool {
        self.status == StatusCode::SERVICE_UNAVAILABLE
    }

    pub(super) fn is_forbidden(&self) -> bool {
        self.status == StatusCode::FORBIDDEN
    }

    pub(super) fn with_problems(self, problems: Vec<String>) -> Self {
        Self { problems, ..self }
    }

    pub(super) fn bad_request(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, detail)
    }

    pub(super) fn not_found(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, detail)
    }

    /// The error as an HTML page.
    pub(super) fn page(self) -> Response {
        let title = self.title();
        let detail = escape(&self.detail);
        let hint = match self.status {
            StatusCode::UNAUTHORIZED => {
                "Load this page again to be asked for a user and a password."
            }
            StatusCode::FORBIDDEN => "Another user may be allowed to see this page.",
            _ => "Load this page again in a while.",
        };
        let problems = self.problems.iter().map(|it| format!("<p>{}</p>", escape(it)));
        let problems = problems.collect::<Vec<_>>().concat();
        let page = format!(
            "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>Driftless</title>\
             <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
             <style>:root {{ color-scheme: light dark }} \
             body {{ font: 16px/1.5 system-ui, sans-serif; margin: 15vh auto; max-width: 32rem; padding: 0 1.25rem }}\
             </style><h1>Driftless</h1><p><strong>{title}</strong>: {detail}</p>{problems}\
             <p>{hint}</p></html>"
        );
        let mut response = self.into_response();
        let kind = HeaderValue::from_static("text/html; charset=utf-8");
        response.headers_mut().insert(header::CONTENT_TYPE, kind);
        response.headers_mut().remove(header::CONTENT_LENGTH);
        *response.body_mut() = page.into();
        response
    }

    fn title(&self) -> &'static str {
        self.status.canonical_reason().unwrap_or("Problem")
    }

    pub(super) fn wrong_method() -> Self {
        Self::new(StatusCode::METHOD_NOT_ALLOWED, "This path does not support that method")
    }
}

/// Escapes text for HTML.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

impl From<CommandError> for Problem {
    fn from(error: CommandError) -> Self {
        let outcome = error.outcome();
        let problem = match error {
            CommandError::Unauthenticated(why) => Self::new(StatusCode::UNAUTHORIZED, why),
            CommandError::Forbidden(why) => Self::new(StatusCode::FORBIDDEN, why),
            CommandError::Full(why) => Self::new(StatusCode::INSUFFICIENT_STORAGE, why),
            CommandError::Gone(why) => Self::new(StatusCode::GONE, why),
            CommandError::Unavailable(why) => Self::new(StatusCode::SERVICE_UNAVAILABLE, why),
            CommandError::Invalid(why) => {
                Self::bad_request(why.strip_prefix("ERR ").unwrap_or(&why).to_owned())
            }
            CommandError::Partial(why) | CommandError::Uncertain(why) => {
                Self::new(StatusCode::BAD_GATEWAY, why)
            }
            CommandError::Unknown => Self::new(
                StatusCode::BAD_GATEWAY,
                "The node closed the connection: the request may or may not have been applied",
            ),
        };
        Self { outcome, ..problem }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let title = self.title();
        let Self { status, detail, outcome, problems } = self;
        let mut body = json!({
            "type": "about:blank",
            "title": title,
            "status": status.as_u16(),
            "detail": detail,
        });
        if !problems.is_empty() {
            body["problems"] = problems.into();
        }
        let mut response = (status, Json(body)).into_response();
        let headers = response.headers_mut();
        let kind = HeaderValue::from_static("application/problem+json");
        headers.insert(header::CONTENT_TYPE, kind);
        headers.insert(CommandError::OUTCOME, HeaderValue::from_static(outcome));
        if status == StatusCode::UNAUTHORIZED {
            let how = HeaderValue::from_static("Basic realm=\"driftless\", charset=\"UTF-8\"");
            headers.insert(header::WWW_AUTHENTICATE, how);
        }
        if status == StatusCode::SERVICE_UNAVAILABLE {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}
