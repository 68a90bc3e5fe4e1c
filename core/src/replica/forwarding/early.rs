//! Replies to reads that arrive before the reply to an earlier read of the same client.
//!
//! They wait here, as if the network had delayed them. If the leader is lost meanwhile, all these
//! reads go to the next one together, and so keep their order.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::context::Caller;
use crate::message::ForwardReply;
use crate::replica::forwarding::queue::Queue;

/// A reply, and its bytes.
pub(super) type Reply = (ForwardReply<'static>, Vec<u8>);

/// The early replies of one outbox.
#[derive(Debug, Default)]
pub(super) struct EarlyReplies {
    /// By the id of the read.
    replies: BTreeMap<u64, Reply>,
    bytes: usize,
    /// The reads with ids below `listed` that were open when a later reply came.
    passed: BTreeSet<(Caller, u64)>,
    listed: u64,
}

impl EarlyReplies {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether a command is a read, and its client waits for an earlier one.
    pub(super) fn is_early(&mut self, id: u64, queue: &Queue) -> bool {
        queue.reader(id).is_some_and(|client| self.follows_read(client, id, queue))
    }

    /// Whether the last read of a client before an open command is open too.
    pub(super) fn follows_read(&mut self, client: Caller, id: u64, queue: &Queue) -> bool {
        if self.passed.len() > 2 * queue.len() {
            self.passed.retain(|(_, read)| *read >= queue.first());
        }
        let unlisted = self.listed.max(queue.first())..id;
        self.passed.extend(unlisted.filter_map(|read| Some((queue.reader(read)?, read))));
        self.listed = self.listed.max(id);
        let mut earlier = self.passed.range((client, queue.first())..(client, id));
        earlier.next_back().is_some_and(|(_, read)| queue.reader(*read) == Some(client))
    }

    /// Keeps a reply, unless a later attempt has brought one.
    pub(super) fn keep(&mut self, reply: &ForwardReply<'_>, bytes: &[u8]) {
        if self.replies.get(&reply.id).is_none_or(|(kept, _)| kept.attempt < reply.attempt) {
            self.take(reply.id);
            self.bytes += bytes.len();
            self.replies.insert(reply.id, (ForwardReply { bytes: &[], ..*reply }, bytes.to_vec()));
        }
    }

    /// The lowest id from `from` on that has a reply here.
    pub(super) fn next(&self, from: u64) -> Option<u64> {
        self.replies.range(from..).next().map(|(id, _)| *id)
    }

    pub(super) fn take(&mut self, id: u64) -> Option<Reply> {
        self.replies.remove(&id).inspect(|(_, bytes)| self.bytes -= bytes.len())
    }
}
