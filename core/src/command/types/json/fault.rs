//! The errors of commands on documents. Scripts can store their texts, so these never change.

use driftless_json::{Invalid, Kind, Limit, Number, Value};

use crate::command::run::Stop;
use crate::resp::Reply;

pub(super) const NO_KEY: &str = "ERR could not perform this operation on a key that doesn't exist";
pub(super) const NOT_AT_ROOT: &str = "ERR new objects must be created at the root";

/// The bytes of a path that an error quotes.
const MAX_QUOTED: usize = 256;

/// An error whose text has variable parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault<'a> {
    /// An argument is not JSON, or not a path.
    Invalid(Invalid),
    /// The work has reached a limit.
    Limit(Limit),
    /// A path matches no value, or none of the wanted kind.
    NoMatch { path: &'a [u8], wanted: Option<Kind> },
    /// A value has another kind than the command needs.
    WrongKind { wanted: Kind, found: &'static str },
}

impl Fault<'_> {
    /// Replies with the error.
    pub(in crate::command) fn put(self, reply: &mut Reply<'_>) {
        match self {
            Self::Invalid(invalid) => reply.error_format(format_args!("ERR {invalid}")),
            Self::Limit(limit) => reply.error_format(format_args!("ERR {limit}")),
            Self::NoMatch { path, wanted } => {
                let (or, kind) = match wanted {
                    None => ("", ""),
                    Some(kind @ (Kind::Array | Kind::Object)) => (" or not an ", kind.name()),
                    Some(Kind::Boolean) => (" or not a ", "bool"),
                    Some(kind) => (" or not a ", kind.name()),
                };
                let path = &path[..path.len().min(MAX_QUOTED)];
                let [or, kind] = [or, kind].map(str::as_bytes);
                reply.error_bytes(&[b"ERR Path '", path, b"' does not exist", or, kind]);
            }
            Self::WrongKind { wanted, found } => reply.error_format(format_args!(
                "WRONGTYPE wrong type of path value - expected {} but found {found}",
                wanted.name()
            )),
        }
    }
}

impl From<Invalid> for Stop<'_> {
    fn from(invalid: Invalid) -> Self {
        Self::Document(Fault::Invalid(invalid))
    }
}

impl From<Limit> for Stop<'_> {
    fn from(limit: Limit) -> Self {
        if limit == Limit::Pause { Self::Long } else { Self::Document(Fault::Limit(limit)) }
    }
}

/// The error for a value that does not have the wanted kind.
pub(super) fn wrong_kind(wanted: Kind, found: Value<'_>) -> Stop<'static> {
    Stop::Document(Fault::WrongKind { wanted, found: type_name(found) })
}

/// The name that `JSON.TYPE` replies with.
pub(super) fn type_name(value: Value<'_>) -> &'static str {
    match value.number() {
        Some(Number::Integer(_)) => "integer",
        _ => value.kind().name(),
    }
}
