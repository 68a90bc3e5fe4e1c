//! Slow queries, which must not delay quick ones, nor pile up when their clients leave.
//!
//! Each round first has a [`StepLimit`]. A partition that needs more replies [`LATER`].
//! The engine of the client keeps the other replies, and asks that partition again without a limit.
//! An engine runs one such step at a time, and replies `LATER` to all others.
//!
//! **Invariant: no slow step waits at a partition.** It waits at the engine of its client, so it
//! ends with that client.

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::search::SEARCH_STEPS_AN_ITEM;
use crate::config::Limits;
use crate::placement::Partitioning;

/// The reply to a step that has to be asked again.
pub(crate) const LATER: &[u8] = b"+LATER\r\n";
/// A quick round has the steps of this many turns in all partitions together: a quarter of a
/// second.
const QUICK_TURNS: u64 = 400;

/// The steps that a partition may take for one question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StepLimit(pub(super) u64);

/// The replies to a round so far, once a partition has put its question off.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    /// One for each question. It is empty before that.
    replies: Vec<Option<Vec<u8>>>,
}

impl StepLimit {
    /// Only the limit of `driftless_search` applies.
    pub(crate) const SLOW: Self = Self(u64::MAX);

    pub(crate) fn quick(limits: &Limits, partitioning: &Partitioning) -> Self {
        let all = (limits.steps as u64).saturating_mul(SEARCH_STEPS_AN_ITEM * QUICK_TURNS);
        Self(all / u64::from(partitioning.partitions()))
    }

    pub(super) fn encode(self) -> [u8; 8] {
        self.0.to_le_bytes()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        Ok(Self(u64::from_le_bytes(bytes.try_into().map_err(|_| Malformed)?)))
    }
}

impl Deferred {
    /// Whether the round is slow.
    pub(super) fn has_begun(&self) -> bool {
        !self.replies.is_empty()
    }

    /// Those questions of the round that have no reply yet.
    pub(super) fn unanswered<Q>(&self, questions: Vec<Q>) -> Vec<Q> {
        let is_open = |at: &usize| self.replies.get(*at).is_none_or(Option::is_none);
        let open = questions.into_iter().enumerate().filter(|(at, _)| is_open(at));
        open.map(|(_, question)| question).collect()
    }

    /// Keeps the replies to those questions.
    pub(super) fn add(&mut self, replies: &[&[u8]]) -> Result<(), Malformed> {
        if !self.has_begun() {
            self.replies.resize(replies.len(), None);
        }
        let open: Vec<_> = self.replies.iter_mut().filter(|it| it.is_none()).collect();
        if open.len() != replies.len() {
            return Err(Malformed);
        }
        for (place, reply) in open.into_iter().zip(replies) {
            *place = (*reply != LATER).then(|| reply.to_vec());
        }
        Ok(())
    }

    /// Ends the round, if all its questions have replies.
    pub(super) fn take_all(&mut self) -> Option<Vec<Vec<u8>>> {
        let is_complete = self.replies.iter().all(Option::is_some);
        is_complete.then(|| self.replies.drain(..).flatten().collect())
    }

    /// The bytes of the replies.
    pub(super) fn bytes(&self) -> usize {
        self.replies.iter().flatten().map(Vec::len).sum()
    }
}
