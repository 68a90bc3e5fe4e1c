//! The message about what holds on all nodes. It needs the level of release 0.8.
//!
//! The body is `asks | answers | partition u32 | term u64 | index u64 | digest u128 | has users u8
//! | users | values | heard`. An exchange is `boot u64 | serial u64`, and term 0 stands for none.

use alloc::vec::Vec;

use super::decode::flag;
use super::encode::begin;
use super::{EVERYWHERE, Exchange, UserList};
use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u32, put_u64, put_u128};
use crate::ids::{Boot, Index, PartitionId, Term};

/// The users, settings and pauses of an engine. It may both ask for a reply, and give one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Update<'a> {
    /// The number that a reply repeats. The default asks for none.
    pub(crate) asks: Exchange,
    /// All engines of the sender's node have what came with this number.
    pub(crate) replies: Exchange,
    /// The partition that keeps the users.
    pub(crate) keeper: PartitionId,
    /// It has their rules only if the receiver has shown an older copy.
    pub(crate) users: UserList<'a>,
    /// The settings and pauses, with their versions.
    pub(crate) values: &'a [u8],
    /// The nodes that the sender has heard lately, each a u32.
    pub(crate) heard: &'a [u8],
}

impl<'a> Update<'a> {
    pub(super) fn put(&self, buffer: &mut Vec<u8>) -> usize {
        let Self { asks, replies, users, .. } = *self;
        let start = begin(buffer, EVERYWHERE);
        for field in [asks.boot.0, asks.serial, replies.boot.0, replies.serial] {
            put_u64(buffer, field);
        }
        put_u32(buffer, self.keeper.0);
        put_u64(buffer, users.term.unwrap_or_default().0);
        put_u64(buffer, users.as_of.0);
        put_u128(buffer, users.digest);
        put_u8(buffer, users.users.is_some().into());
        for bytes in [users.users.unwrap_or_default(), self.values, self.heard] {
            put_bytes(buffer, bytes);
        }
        start
    }

    pub(super) fn take(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let asks = Exchange { boot: Boot(reader.u64()?), serial: reader.u64()? };
        let replies = Exchange { boot: Boot(reader.u64()?), serial: reader.u64()? };
        let keeper = PartitionId(reader.u32()?);
        let term = Some(Term(reader.u64()?)).filter(|term| term.0 > 0);
        let as_of = Index(reader.u64()?);
        let digest = reader.u128()?;
        let has_users = flag(reader.u8()?)?;
        let users = has_users.then_some(reader.bytes()?);
        let users = UserList { as_of, term, digest, confirmed: false, users };
        Ok(Self { asks, replies, keeper, users, values: reader.bytes()?, heard: reader.bytes()? })
    }
}
