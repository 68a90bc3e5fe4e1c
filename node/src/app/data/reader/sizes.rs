//! The sizes of values, without reading them.

use std::io;

use driftless::reply::value::Shape;
use driftless_core::store::Type;

use super::{final_replies, is_error};
use crate::app::connect::resp::{Connection, Reply};

/// Elements that the server weighs. Its default of 5 would miss a few long ones among short ones.
const SAMPLES: &[u8] = b"1000";
/// The guess for one element.
const ELEMENT_BYTES: usize = 4 << 10;

#[derive(Clone, Copy, Debug)]
pub(super) enum Size {
    Known(usize),
    /// From the number of elements, or 0 if that is hidden too.
    Guessed(usize),
}

impl Size {
    pub(super) fn bytes(self) -> usize {
        let (Self::Known(bytes) | Self::Guessed(bytes)) = self;
        bytes
    }
}

#[derive(Debug)]
pub(super) struct Sizes {
    server: String,
    has_memory_usage: bool,
}

impl Sizes {
    pub(super) fn new(server: &str) -> Self {
        Self { server: server.to_owned(), has_memory_usage: true }
    }

    pub(super) fn of(
        &mut self,
        connection: &mut Connection,
        keys: &[Vec<u8>],
    ) -> io::Result<Vec<Size>> {
        if self.has_memory_usage {
            let commands =
                keys.iter().map(|key| [b"MEMORY".as_slice(), b"USAGE", key, b"SAMPLES", SAMPLES]);
            let replies = final_replies(connection, commands)?;
            if !replies.iter().any(is_error) {
                return Ok(replies.iter().map(|it| Size::Known(count(it).unwrap_or(0))).collect());
            }
            self.has_memory_usage = false;
            eprintln!("Note: {} refuses MEMORY USAGE, so sizes are estimated", self.server);
        }
        by_lengths(connection, keys)
    }
}

fn by_lengths(connection: &mut Connection, keys: &[Vec<u8>]) -> io::Result<Vec<Size>> {
    let types = final_replies(connection, keys.iter().map(|key| [b"TYPE", &key[..]]))?;
    let shape = |reply| if let Reply::Simple(name) = reply { Shape::named(&name) } else { None };
    // A missing key has the length of an empty string.
    let missing = Shape::Plain(Type::String);
    let shapes: Vec<_> = types.into_iter().map(|it| shape(it).unwrap_or(missing)).collect();
    let command = |shape: &Shape| match shape {
        Shape::Plain(kind) => length_command(*kind),
        // Its text counts as one element.
        Shape::Module(_) => "EXISTS",
    };
    let commands = shapes.iter().zip(keys).map(|(shape, key)| [command(shape).as_bytes(), key]);
    let size = |(length, shape): (&Reply, &Shape)| match (count(length), shape) {
        (Some(bytes), Shape::Plain(Type::String)) => Size::Known(bytes),
        (elements, _) => Size::Guessed(elements.unwrap_or(0).saturating_mul(ELEMENT_BYTES)),
    };
    Ok(final_replies(connection, commands)?.iter().zip(&shapes).map(size).collect())
}

pub(super) fn length_command(kind: Type) -> &'static str {
    match kind {
        Type::String => "STRLEN",
        Type::List => "LLEN",
        Type::Set => "SCARD",
        Type::Hash => "HLEN",
        Type::SortedSet => "ZCARD",
        Type::Stream => "XLEN",
        Type::Json => unreachable!("a document has the shape of a module"),
    }
}

/// A number that is not negative.
pub(super) fn count<T: TryFrom<u64>>(reply: &Reply) -> Option<T> {
    let Reply::Integer(number) = reply else { return None };
    u64::try_from(*number).ok()?.try_into().ok()
}
