//! Why a request has failed, and whether a retry can help.

use std::error::Error;
use std::{io, iter};

use hyper::StatusCode;
use hyper::header::InvalidHeaderValue;
use hyper::http::uri::{InvalidUri, InvalidUriParts};
use object_store::client::{HttpError, HttpErrorKind};
use serde::Deserialize;

/// The codes of S3 and STS that ask for a retry, whatever their status. `BadDigest` and
/// `XAmzContentSHA256Mismatch` mean that a body was corrupted on its way.
const TRANSIENT: [&str; 9] = [
    "BadDigest",
    "IDPCommunicationError",
    "IncompleteBody",
    "InternalError",
    "RequestTimeout",
    "ServiceUnavailable",
    "SlowDown",
    "Throttling",
    "XAmzContentSHA256Mismatch",
];

#[derive(Clone, Debug, thiserror::Error)]
#[error("{text}")]
pub(super) struct Failure {
    text: String,
    /// The server's name for the error, or empty.
    code: String,
    pub(super) is_transient: bool,
}

/// The body of an error, from S3 or from STS.
#[derive(Deserialize)]
#[serde(rename_all_fields = "PascalCase")]
enum Document {
    Error(Details),
    ErrorResponse { error: Details },
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Details {
    code: String,
    #[serde(default)]
    message: String,
}

impl Failure {
    /// A failure that no retry can help.
    pub(super) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), code: String::new(), is_transient: false }
    }

    pub(super) fn not_s3() -> Self {
        Self::new("the answer is not one of S3: check the endpoint")
    }

    pub(super) fn bad_endpoint() -> Self {
        Self::new("the endpoint is not http://HOST or https://HOST")
    }

    /// A connection has failed. `InvalidData` stands for a rejection by TLS or by a proxy.
    pub(super) fn of_connection(peer: &str, error: &io::Error) -> Self {
        let is_transient = error.kind() != io::ErrorKind::InvalidData;
        Self { is_transient, ..Self::new(format!("the connection to {peer} has failed: {error}")) }
    }

    /// The failure that a reply reports, if any. A late one has the status 200.
    pub(super) fn of_reply(status: StatusCode, body: &[u8]) -> Option<Self> {
        let (text, code) = match quick_xml::de::from_reader(body) {
            Ok(Document::Error(error) | Document::ErrorResponse { error }) => {
                (format!("{}: {}", error.code, error.message.trim_end_matches('.')), error.code)
            }
            Err(_) if status.is_success() => return None,
            Err(_) => (status.to_string(), String::new()),
        };
        let is_transient = matches!(status.as_u16(), 408 | 429 | 500 | 502..)
            || TRANSIENT.contains(&code.as_str());
        Some(Self { text: format!("the server answers {text}"), code, is_transient })
    }

    /// Names the proxy that has delivered the reply, and may have made it.
    pub(super) fn through(self, proxy: Option<String>) -> Self {
        let Some(proxy) = proxy else { return self };
        Self { text: format!("{}, through the proxy {proxy}", self.text), ..self }
    }

    fn advice(&self) -> &'static str {
        match self.code.as_str() {
            "InvalidAccessKeyId" => " (check AWS_ACCESS_KEY_ID)",
            "SignatureDoesNotMatch" => " (check AWS_SECRET_ACCESS_KEY)",
            "ExpiredToken" | "InvalidToken" => " (check AWS_SESSION_TOKEN)",
            "PermanentRedirect" | "AuthorizationHeaderMalformed" => " (check AWS_REGION)",
            "RequestTimeTooSkewed" => " (check the clock of this machine)",
            "PreconditionFailed" => " (the object was replaced while it was read)",
            "AccessDenied" => " (check the name of the bucket, and the rights of the key)",
            _ => "",
        }
    }
}

/// The innermost source of an error. The outer ones only name the step or the request.
pub(super) fn cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error)
}

impl From<Failure> for HttpError {
    fn from(failure: Failure) -> Self {
        Self::new(HttpErrorKind::Unknown, failure)
    }
}

impl From<object_store::Error> for Failure {
    fn from(error: object_store::Error) -> Self {
        let mut sources = iter::successors(error.source(), |&error| error.source());
        if sources.any(<dyn Error>::is::<quick_xml::DeError>) {
            return Self::not_s3();
        }
        let cause = cause(&error);
        if cause.is::<InvalidHeaderValue>() {
            return Self::new(
                "a key or a token contains a line break or another control character",
            );
        } else if cause.is::<InvalidUri>() || cause.is::<InvalidUriParts>() {
            return Self::bad_endpoint();
        }
        cause.downcast_ref().cloned().unwrap_or_else(|| Self::new(cause.to_string()))
    }
}

impl From<Failure> for io::Error {
    fn from(failure: Failure) -> Self {
        let kind = match failure.code.as_str() {
            "AccessDenied" => io::ErrorKind::PermissionDenied,
            "NoSuchBucket" | "NoSuchKey" => io::ErrorKind::NotFound,
            _ => io::ErrorKind::Other,
        };
        Self::new(kind, failure.text.replace(char::is_control, " ") + failure.advice())
    }
}
