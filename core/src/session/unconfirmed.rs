//! The writes of level `local` that were answered before their commit, until their fate is known.
//!
//! **Invariant: WAIT counts no replica for a client with such a write, or with one that was lost.**
//! A later leader counts the copies of its own log, which may lack the write.
//!
//! A log keeps a prefix of the entries of each term. So a client's last write in a term stands for
//! its earlier ones, and one question covers all clients.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::ids::{ClientId, Index, PartitionId, Term};
use crate::message::Ticket;
use crate::time::{Instant, Span};

/// Time between two questions. Leaders remember only recent terms, so they do not wait for a WAIT.
const ASK_EVERY: Span = Span::millis(100);

/// The unconfirmed writes of one engine's clients.
#[derive(Debug, Default)]
pub(crate) struct Unconfirmed(BTreeMap<(PartitionId, Term), Writes>);

/// Those that one leader has answered.
#[derive(Debug)]
struct Writes {
    /// The last write of each client, and its entry.
    last: BTreeMap<ClientId, (Ticket, Index)>,
    ask_at: Instant,
    /// Whether a question is on its way.
    is_asked: bool,
}

impl Unconfirmed {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A write of a connected client is answered, and lies in this entry.
    pub(crate) fn add(
        &mut self,
        ticket: Ticket,
        id: PartitionId,
        (term, index): (Term, Index),
        now: Instant,
    ) {
        let new = Writes { last: BTreeMap::new(), ask_at: now.plus(ASK_EVERY), is_asked: false };
        let writes = self.0.entry((id, term)).or_insert(new);
        let last = writes.last.entry(ticket.client).or_insert((ticket, index));
        *last = (ticket, index.max(last.1));
    }

    /// Asks at once about the writes of a ticket's client, or of all. Returns whether any exist.
    pub(crate) fn hurry(&mut self, only: Option<Ticket>, now: Instant) -> bool {
        let mut has_any = false;
        for writes in self.0.values_mut().filter(|it| only.is_none_or(|only| it.has(only))) {
            has_any = true;
            if !writes.is_asked {
                writes.ask_at = now;
            }
        }
        has_any
    }

    /// When the next question is due.
    pub(crate) fn wake(&self) -> Option<Instant> {
        self.0.values().map(|writes| writes.ask_at).min()
    }

    /// The entries to ask about now.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<(PartitionId, Term, Index)> {
        let due = self.0.iter_mut().filter(|(_, writes)| writes.ask_at <= now);
        due.map(|(&(id, term), writes)| {
            writes.ask_at = now.plus(ASK_EVERY);
            writes.is_asked = true;
            let last = writes.last.values().map(|(_, index)| *index).max();
            (id, term, last.expect("a term without writes is removed"))
        })
        .collect()
    }

    /// The entries of a term are committed up to `kept`. Later ones are lost, up to `asked`.
    /// Returns the lost writes.
    pub(crate) fn settle(
        &mut self,
        id: PartitionId,
        (term, asked): (Term, Index),
        kept: Index,
    ) -> Vec<Ticket> {
        let Some(writes) = self.0.get_mut(&(id, term)) else { return Vec::new() };
        writes.is_asked = false;
        writes.last.retain(|_, (_, index)| *index > kept);
        let lost = writes.last.extract_if(.., |_, (_, index)| *index <= asked);
        let lost = lost.map(|(_, (ticket, _))| ticket).collect();
        if writes.last.is_empty() {
            self.0.remove(&(id, term));
        }
        lost
    }
}

impl Writes {
    fn has(&self, ticket: Ticket) -> bool {
        self.last.get(&ticket.client).is_some_and(|(own, _)| own.generation == ticket.generation)
    }
}
