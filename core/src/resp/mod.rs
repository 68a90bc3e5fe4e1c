//! The Redis serialization protocol (RESP): parses commands and encodes answers.

mod args;
mod decode;
mod inline;
mod parse;
mod reply;
#[cfg(test)]
mod tests;

pub use args::{Args, ArgsBuffer};
pub use decode::{Extent, Items, MOST_DEPTH, Value, decode};
pub use parse::{
    MOST_ARGUMENTS, ParseError, Parsed, STRANGER_ARGUMENTS, STRANGER_BULK, check_stranger, parse,
    parse_more,
};
pub(crate) use reply::Bounded;
pub(crate) use reply::PausedReply;
pub use reply::{Proto, Reply, Size, put_decimal};
