//! What scripts leave to the engine of their client: their messages, and the keys that they have
//! read for a tracking client. It needs the level of release 0.8.
//!
//! The report follows the reply to the whole command, so it is repeated and remembered with that.
//! It is `(keyspace u8 | bytes)* | length u32 | END`, where [`MESSAGE`] stands for no keyspace. No
//! reply ends like that, so no script can forge one.

use alloc::vec::Vec;

use crate::bytes::{Reader, put_bytes, put_u8};
use crate::ids::{Key, Keyspace};
use crate::resp::Reply;

const MESSAGE: u8 = u8::MAX;
const END: &[u8] = b"\0REPORT\0";

/// The report of the scripts of one command.
#[derive(Debug, Default)]
pub(crate) struct ScriptReport(Vec<u8>);

/// One item of a report.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Reported<'a> {
    /// PUBLISH or SPUBLISH, with its arguments: [`crate::resp::Args::put`].
    Message(&'a [u8]),
    Read(Key<'a>),
}

impl ScriptReport {
    pub(super) fn add(&mut self, item: Reported<'_>) {
        let (kind, bytes) = match item {
            Reported::Message(command) => (MESSAGE, command),
            Reported::Read(key) => (key.keyspace.0, key.name),
        };
        put_u8(&mut self.0, kind);
        put_bytes(&mut self.0, bytes);
    }

    pub(in crate::command) fn memory(&self) -> usize {
        self.0.len()
    }

    /// Ends a reply with it, unless it is empty.
    pub(in crate::command) fn put(&self, reply: &mut Reply<'_>) {
        if !self.0.is_empty() {
            reply.raw(&self.0);
            reply.raw(&(self.0.len() as u32).to_le_bytes());
            reply.raw(END);
        }
    }

    /// The reply and the items in a reply, if it has a report.
    pub(crate) fn split(reply: &[u8]) -> Option<(&[u8], impl Iterator<Item = Reported<'_>>)> {
        let (rest, length) = reply.strip_suffix(END)?.split_last_chunk()?;
        let start = rest.len().checked_sub(u32::from_le_bytes(*length) as usize)?;
        let mut reader = Reader::new(&rest[start..]);
        let items = core::iter::from_fn(move || match (reader.u8().ok()?, reader.bytes().ok()?) {
            (MESSAGE, command) => Some(Reported::Message(command)),
            (keyspace, name) => Some(Reported::Read(Key { keyspace: Keyspace(keyspace), name })),
        });
        Some((&rest[..start], items))
    }
}
