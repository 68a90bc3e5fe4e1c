//! The copy of the users that an engine keeps on its disk, in a cluster with eventual keyspaces.
//! With it, a node that starts alone knows who may use those keyspaces.
//!
//! **Invariant: the disk gets only users that a leader or another node has sent.** So a node that
//! has lost its disk accepts no anonymous write that would spread later.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u32, put_u64, put_u128};
use crate::context::Context;
use crate::engine::users::{Kept, pairs};
use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::message::{self, Message};
use crate::replica::put_users;
use crate::time::{Instant, Span};
use crate::wal::Recovered;

const VERSION: u8 = 1;
const ID: PartitionId = PartitionId::USERS_COPY;
/// How often an engine without a leader asks other nodes for their copies.
const ASK_EVERY: Span = Span::millis(1_000);

/// The users as of one place in the log of the first partition.
#[derive(Clone, Debug)]
pub(in crate::engine) struct Stored {
    pub(in crate::engine) as_of: (PartitionId, Index),
    pub(super) digest: u128,
    pub(in crate::engine) kept: Kept,
}

impl Stored {
    /// `version u8 | partition u32 | index u64 | digest u128 | names and rules`.
    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_u8(&mut bytes, VERSION);
        put_u32(&mut bytes, self.as_of.0.0);
        put_u64(&mut bytes, self.as_of.1.0);
        put_u128(&mut bytes, self.digest);
        put_users(&self.kept, &mut bytes);
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let version = reader.u8()?;
        let keeper = PartitionId(reader.u32()?);
        if version != VERSION || keeper == PartitionId::RING {
            return Err(Malformed);
        }
        let as_of = (keeper, Index(reader.u64()?));
        let digest = reader.u128()?;
        Ok(Self { as_of, digest, kept: pairs(reader.rest())? })
    }
}

/// The stored copy of one engine.
#[derive(Debug, Default)]
pub(in crate::engine) struct UsersCopy {
    /// The newest copy from the disk here, or from that of another node.
    newest: Option<Stored>,
    /// Whether the engine has not begun to use that copy yet.
    is_news: bool,
    /// The digest of the users that this process has written last.
    saved: Option<u128>,
    ask_at: Instant,
}

impl UsersCopy {
    /// Takes the copy out of what recovery has found.
    pub(in crate::engine) fn recover(found: &mut Recovered) -> Self {
        let snapshot = found.partitions.remove(&ID).and_then(|own| own.snapshot);
        let newest = snapshot.and_then(|(.., chunks)| Stored::decode(chunks.first()?).ok());
        Self { is_news: newest.is_some(), newest, ..Self::default() }
    }

    /// The bytes of the newest copy, as the disk holds them.
    pub(in crate::engine) fn encode(&self) -> Option<Vec<u8>> {
        self.newest.as_ref().map(Stored::encode)
    }

    /// Whether it knows of users.
    pub(super) fn has_users(&self) -> bool {
        self.newest.as_ref().is_some_and(|stored| !stored.kept.is_empty())
    }

    pub(super) fn has_news(&self) -> bool {
        self.is_news
    }

    /// The newest copy, once.
    pub(super) fn take_news(&mut self) -> Option<Stored> {
        core::mem::take(&mut self.is_news).then(|| self.newest.clone())?
    }

    /// Asks the nodes within reach for their copies, if it is time.
    pub(in crate::engine) fn ask(&mut self, context: &mut Context<'_>) {
        if self.ask_at <= context.now.mono && context.begun {
            self.ask_at = context.now.mono.plus(ASK_EVERY);
            for peer in context.peers.peers().iter().filter(|peer| peer.alive) {
                message::send(&mut context.out.sends, peer.node.0, &Message::AskUsers);
            }
        }
    }

    /// Sends the copy to a node that has asked.
    pub(in crate::engine) fn tell(&self, to: NodeId, context: &mut Context<'_>) {
        if let Some(bytes) = self.encode() {
            context.send_any_length(to, &Message::StoredUsers(&bytes), bytes.len());
        }
    }

    /// Takes the copy of another node, if it is newer.
    pub(super) fn receive(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        let stored = Stored::decode(bytes)?;
        if self.newest.as_ref().is_none_or(|newest| newest.as_of < stored.as_of) {
            self.newest = Some(stored);
            self.is_news = true;
        }
        Ok(())
    }

    /// Whether the disk lacks the users with this digest, and can take them now.
    pub(super) fn lacks(&self, digest: u128, context: &Context<'_>) -> bool {
        self.saved != Some(digest) && context.wal.is_idle(ID)
    }

    pub(in crate::engine) fn save(&mut self, stored: Stored, context: &mut Context<'_>) {
        let index = context.wal.snapshot_index(ID).next();
        let disk = &mut context.out.disk;
        context.wal.begin_snapshot(ID, index, Term(0), true);
        context.wal.snapshot_chunk(ID, &stored.encode(), disk);
        context.wal.end_snapshot(ID, false, disk);
        self.saved = Some(stored.digest);
        self.newest = Some(stored);
    }
}
