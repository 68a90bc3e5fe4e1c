//! Decides which commands of an outbox can be sent again after their replies were lost.
//!
//! A write always can, because it has a number. A message cannot, if a leader may have published
//! it. A read can, unless it would see a newer state than a later read of its client has seen. It
//! names the next write of that client, and must see no change from that write on.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::context::Caller;
use crate::replica::forwarding::queue::Queue;
use crate::replica::read::read_order::{self, LatestReads, PASSED};
use crate::resp::Proto;

/// The reply to a message that cannot be repeated, because subscribers may have it.
pub(super) const PERHAPS_PUBLISHED: &str =
    "UNKNOWN The leader was lost before it answered: some subscribers may have the message";

/// The attempt that sends commands again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Resend {
    pub(crate) attempt: u64,
    /// Whether it goes to the same node, whose first replies may only be slow.
    pub(crate) is_same: bool,
}

/// What clients have sent after some command, collected from the end of the queue backwards.
#[derive(Default)]
struct LaterCommands {
    /// The first numbered write of each client.
    next_writes: BTreeMap<Caller, u64>,
    /// The reads that have their replies.
    replied: LatestReads,
}

impl Queue {
    /// Whether some commands will be sent again.
    #[inline]
    pub(in crate::replica) fn is_rewound(&self) -> bool {
        self.rewound
    }

    /// Prepares the commands for another attempt. Returns those that cannot be sent again, each
    /// with its error. `None` if a command at risk is unanswered, and its reply `may_come`.
    ///
    /// An overdue message is not awaited at the cost of new commands: they would run out of
    /// timeout behind it, although they have a leader.
    pub(crate) fn unrepeatable(
        &mut self,
        resend: Resend,
        may_come: bool,
    ) -> Option<Vec<(u64, Proto, &'static str)>> {
        let Resend { attempt, is_same } = resend;
        let mut refused = Vec::new();
        if !self.rewound {
            return Some(refused);
        }
        let mut later = LaterCommands::default();
        let mut is_awaited = false;
        let mut unsent = self.items.range((self.reached - self.first) as usize..).rev();
        let awaited_from = if unsent.any(|item| !item.done) { self.overdue } else { self.first };
        // The fate of a read depends on the later commands of its client, so those come first.
        for id in (self.next..self.reached).rev() {
            let item = &mut self.items[(id - self.first) as usize];
            let Some(client) = item.origin.client() else { continue };
            let mut error = None;
            if let Some(number) = item.number {
                later.next_writes.insert(client, number);
            } else if item.may_be_published() {
                error = Some(PERHAPS_PUBLISHED);
            } else if item.has_reply {
                later.replied.add(item.origin, item.spec);
            } else if !item.done && read_order::reader(item.origin, item.spec).is_some() {
                // The read must take effect before the next write, so it names that.
                item.before = later.next_writes.get(&client).copied();
                is_awaited |= item.before.is_some() && item.attempt != 0;
                if later.replied.has_later(item.origin, item.spec) {
                    // A later read has its reply, and this attempt may show a newer state. Only
                    // the reply to an earlier attempt can help, if the same node still sends it.
                    item.passed_before = item.passed_before.min(attempt);
                    error = (!is_same).then_some(PASSED);
                }
            }
            is_awaited |= error.is_some() && item.attempt != 0 && id >= awaited_from;
            refused.extend(error.map(|error| (id, item.proto, error)));
        }
        self.rewound = is_awaited && may_come;
        if self.rewound {
            return None;
        }
        self.order_repeated_reads(attempt);
        Some(refused)
    }

    /// A read that follows a repeated read of its client needs a reply of `attempt` or a later
    /// one. An older answer could show an older state than the earlier read is about to see.
    fn order_repeated_reads(&mut self, attempt: u64) {
        let mut repeated = LatestReads::default();
        let again = (self.next - self.first) as usize..(self.reached - self.first) as usize;
        for item in self.items.range_mut(again).filter(|item| !item.done) {
            if repeated.add(item.origin, item.spec) && attempt < item.passed_before {
                item.min_attempt = attempt;
            }
        }
    }

    /// The last attempt that has sent a write, and the open reads that its client has sent just
    /// before. All of them may see the state before that write. `None` if that could break their
    /// order: an earlier read is still open, or a later attempt may have shown one a newer state.
    pub(crate) fn reads_before(&self, last: u64) -> Option<(u64, Vec<u64>)> {
        let write = self.item(last).filter(|write| self.newest_read <= write.first_attempt)?;
        let earlier = (self.first..last).rev().filter_map(|id| Some((id, self.item(id)?)));
        let own = earlier.filter(|(_, item)| item.origin.client() == write.origin.client()).filter(
            |(_, item)| item.writes || read_order::reader(item.origin, item.spec).is_some(),
        );
        let reads = own.clone().take_while(|(_, item)| !item.writes && !item.done);
        let mut ids: Vec<u64> = reads.map(|(id, _)| id).collect();
        ids.reverse();
        let attempt = write.attempt.max(write.first_attempt);
        own.skip(ids.len()).all(|(_, item)| item.done).then_some((attempt, ids))
    }

    /// The open reads that a leader may have taken.
    pub(in crate::replica) fn sent_reads(&self) -> LatestReads {
        let mut reads = LatestReads::default();
        for item in self.items.range(..(self.reached - self.first) as usize).filter(|it| !it.done) {
            reads.add(item.origin, item.spec);
        }
        reads
    }
}
