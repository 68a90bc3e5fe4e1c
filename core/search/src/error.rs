//! Why a definition, a document or a query is refused.

use alloc::borrow::Cow;
use alloc::string::{String, ToString as _};
use core::fmt;

use driftless_json::Limit;

/// An error quotes at most this many bytes of its input.
const QUOTED_BYTES: usize = 64;

/// Why work has stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// It has reached the pause of its steps. Without the pause, it might succeed.
    Pause,
    /// A deadline of a document has passed, and the document has yet to change.
    Overdue,
    /// The fields of a hit have more bytes than the reply may.
    TooLarge,
    /// A document takes more than a limit allows. The text names that.
    OverLimit(String),
    /// The input is wrong, unknown or too large. The text says why.
    Invalid(String),
}

impl From<Limit> for Error {
    fn from(limit: Limit) -> Self {
        match limit {
            Limit::Pause => Self::Pause,
            other => Self::OverLimit(other.to_string()),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Pause => "the query has paused",
            Self::Overdue => "a document is about to expire",
            Self::TooLarge => "the fields of a hit are too large",
            Self::OverLimit(text) | Self::Invalid(text) => text,
        })
    }
}

impl core::error::Error for Error {}

/// An [`Error::Invalid`] with a formatted text.
macro_rules! invalid {
    ($($text:tt)*) => {
        $crate::error::Error::Invalid(alloc::format!($($text)*))
    };
}
pub(crate) use invalid;

/// The beginning of some input, for the text of an error.
pub(crate) fn quoted(bytes: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&bytes[..bytes.len().min(QUOTED_BYTES)])
}

/// The error for a feature of Redis that is missing here.
pub(crate) fn unsupported(feature: impl fmt::Display) -> Error {
    invalid!("{feature} is not supported")
}
