//! Values in the format of Redis: the payloads of DUMP and RESTORE, and the values of RDB files.
//!
//! A value is a byte that names its [`Form`], and a body. In a file, the key lies between the two.
//! [`Source`] reads all forms up to Redis 8.10 and Valkey 9.1, except arrays. It passes a value to
//! a [`Sink`] piece by piece. The `put_` functions write the oldest form that holds a value, so
//! that old servers can read it too. The value of a module has a [`ModuleId`] in place of a form.
//!
//! **Invariant: no length is believed before its bytes are there.** This module knows no store.

mod form;
mod libraries;
mod lzf;
mod module;
mod packed;
mod payload;
mod source;
mod stream;
mod template;
#[cfg(test)]
mod tests;
mod value;
mod word;
mod write;

pub use form::{Form, Version};
pub use libraries::relabel_libraries;
pub(crate) use libraries::{libraries, put_libraries};
pub(crate) use module::id_in;
pub use module::{MODULE, ModuleId, module_frame, put_module_payload};
pub use payload::{Payload, checksum, put_payload};
pub use source::Source;
pub use stream::{
    Consumer, ConsumerGroup, EntryFields, Holder, Pending, Section, StreamAssembly, StreamId,
    StreamNodes, StreamPart, StreamState, StreamWriter,
};
pub use template::{COUNTED_NAMES, PACKED_NAMES};
pub use word::Word;
pub(crate) use write::put_members;
pub use write::{
    put_hash, put_length, put_list, put_score, put_set, put_sorted_set, put_string, put_text,
};

use crate::bytes::Malformed;

/// A part of a value.
#[derive(Clone, Copy, Debug)]
pub enum Chunk<'a> {
    /// A string. A [`Source`] passes it whole, and a backup may pass it in several chunks.
    String(&'a [u8]),
    /// The next element of a list.
    Element(&'a [u8]),
    /// A member of a set.
    Member(&'a [u8]),
    /// A member of a sorted set, and its score, which is not NaN.
    Scored(&'a [u8], f64),
    /// A field of a hash.
    Field(HashField<'a>),
    /// The next entry of a stream. Ids rise.
    Entry(StreamId, EntryFields<'a>),
    /// The state of a stream. It follows the entries.
    Stream(StreamState),
    /// A consumer group of the stream.
    ConsumerGroup(ConsumerGroup<'a>),
    /// A consumer of the latest group.
    Consumer(Consumer<'a>),
    /// An entry that is pending for the latest consumer.
    Pending(Pending),
    /// An entry that is pending in the latest group, and that XNACK has taken from its consumer.
    Released(Pending),
}

/// A field of a hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashField<'a> {
    /// Its name.
    pub name: &'a [u8],
    /// Its value.
    pub value: &'a [u8],
    /// Its deadline in milliseconds since the Unix epoch, above 0.
    pub expires_at: Option<u64>,
}

/// Takes the chunks of a value. Only the sink can notice a name that comes twice.
pub trait Sink {
    /// Why the reading stops.
    type Error: From<Malformed>;

    /// Takes the next chunk.
    fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Self::Error>;

    /// Allows a compressed string to expand. It is intact and has exactly this many bytes.
    fn allow(&mut self, _bytes: usize) -> Result<(), Self::Error> {
        Ok(())
    }
}

/// `Malformed` unless a condition holds.
fn ensure(holds: bool) -> Result<(), Malformed> {
    if holds { Ok(()) } else { Err(Malformed) }
}
