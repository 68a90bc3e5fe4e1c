//! The Redis serialization protocol (RESP): parses commands and encodes answers.

mod args;
mod decode;
mod inline;
mod parse;
mod reply;
#[cfg(test)]
mod tests;

pub use args::{Args, ArgsBuffer};
pub(crate) use decode::MAX_DEPTH;
pub use decode::{Extent, Items, Value, decode};
pub use parse::{
    MAX_ARGUMENTS, ParseError, Parsed, STRANGER_ARGUMENTS, STRANGER_BULK, check_stranger, parse,
    parse_more,
};
pub(crate) use reply::put_decimal;
pub(crate) use reply::{Bound, Bounded};
pub use reply::{Proto, Reply, Size};
