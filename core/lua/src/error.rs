//! Errors on their way to a `pcall`. The machine words them when it unwinds, because only it knows
//! lines and the names of variables.

use alloc::{boxed::Box, format, vec::Vec};

use crate::cost::Limit;
use crate::program::Register;
use crate::value::Value;

pub(crate) type Result<T> = core::result::Result<T, Error>;

/// Boxed, so that results stay small.
pub(crate) struct Error(pub(crate) Box<Cause>);

pub(crate) enum Cause {
    /// A value that is raised as it is.
    Raised(Value),
    /// A message that begins with the place of a function: 0 is the running one, 1 its caller.
    Message {
        level: usize,
        text: Vec<u8>,
    },
    /// A bad argument of the running builtin, counted from 1.
    Argument {
        number: usize,
        text: Vec<u8>,
    },
    /// An operation that does not apply to the type of its operand.
    Operand {
        action: &'static str,
        value: Value,
        register: Option<Register>,
    },
    Exceeded(Limit),
}

impl Error {
    pub(crate) fn raised(value: Value) -> Self {
        Self::new(Cause::Raised(value))
    }

    pub(crate) fn at_level(level: usize, text: impl Into<Vec<u8>>) -> Self {
        Self::new(Cause::Message { level, text: text.into() })
    }

    /// An error of the language. Inside a builtin it has no place.
    pub(crate) fn runtime(text: impl Into<Vec<u8>>) -> Self {
        Self::at_level(0, text)
    }

    /// An error of a builtin, at the place of its caller.
    pub(crate) fn builtin(text: impl Into<Vec<u8>>) -> Self {
        Self::at_level(1, text)
    }

    pub(crate) fn argument(number: usize, text: impl Into<Vec<u8>>) -> Self {
        Self::new(Cause::Argument { number, text: text.into() })
    }

    pub(crate) fn operand(action: &'static str, value: Value, register: Option<Register>) -> Self {
        Self::new(Cause::Operand { action, value, register })
    }

    pub(crate) fn comparison(left: Value, right: Value) -> Self {
        let (left, right) = (left.type_name(), right.type_name());
        // Lua tells types apart by their third letter, so it takes a string for a thread.
        Self::runtime(if left.as_bytes()[2] == right.as_bytes()[2] {
            format!("attempt to compare two {left} values")
        } else {
            format!("attempt to compare {left} with {right}")
        })
    }

    pub(crate) fn exceeded(limit: Limit) -> Self {
        Self::new(Cause::Exceeded(limit))
    }

    #[cold]
    fn new(cause: Cause) -> Self {
        Self(Box::new(cause))
    }
}

/// `before`, then `name` in single quotes, then `after`.
pub(crate) fn quoting(before: &str, name: &[u8], after: &str) -> Vec<u8> {
    [before.as_bytes(), b"'", until_nul(name), b"'", after.as_bytes()].concat()
}

/// What C sees of a string. Lua cuts patterns, numerals and messages at the first zero byte.
pub(crate) fn until_nul(bytes: &[u8]) -> &[u8] {
    &bytes[..memchr::memchr(0, bytes).unwrap_or(bytes.len())]
}
