//! Anti-entropy, at the receiver of summaries: decides whether a summary needs a comparison (R10),
//! and merges it (R12).
//!
//! **Invariant: `seen` gets the dots of a summary only once the replica holds all records of that
//! summary that are not removed, and none that its sender had removed.**

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::config::{Flaw, planted};
use crate::context::Context;
use crate::crdt::{Crdt, Receiving};
use crate::dots::Seen;
use crate::eventual::comparison::{Comparison, Progress};
use crate::eventual::log::Log;
use crate::ids::{NodeId, PartitionId};
use crate::message::SummaryHead;
use crate::time::{Instant, Span};

/// How long a summary waits for batches that are on their way.
const BATCHES_TAKE: Span = Span::millis(1_000);

/// The summaries that are not merged yet.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    /// At most one of each node, oldest first.
    offers: Vec<Offer>,
    /// A replica runs one comparison at a time.
    comparison: Option<Comparison>,
    /// The nodes whose data found no memory here, and until when they are not compared again.
    paused: Vec<(NodeId, Instant)>,
}

/// A summary that has arrived.
#[derive(Debug)]
pub(super) struct Offer {
    pub(super) from: NodeId,
    pub(super) head: SummaryHead,
    pub(super) seen: Seen,
    /// Only equal digests spare it a comparison.
    is_thorough: bool,
    /// Its comparison has no cause that an operator should hear of.
    pub(super) is_routine: bool,
    compare_at: Instant,
}

/// A summary that is merged.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) offer: Offer,
    /// Whether the records were equal or were compared. Otherwise only `seen` covers the summary.
    pub(super) is_whole: bool,
    pub(super) has_changed: bool,
}

impl Rounds {
    pub(super) fn progress(&self) -> Option<Progress> {
        self.comparison.as_ref()?.progress()
    }

    /// Takes a summary. It replaces an earlier one of its sender that still waits.
    pub(super) fn offer(
        &mut self,
        (from, head, seen): (NodeId, SummaryHead, Seen),
        is_thorough: bool,
        is_filling: bool,
        context: &mut Context<'_>,
    ) {
        context.counts.eventual.rounds += 1;
        let bug = context.config.bug;
        let hurries = is_filling || planted!(head.leaving, bug, ReceiptBySeen => false);
        let compare_at = context.now.mono.plus(if hurries { Span(0) } else { BATCHES_TAKE });
        let is_thorough = is_thorough || hurries;
        let new = Offer { from, head, seen, is_thorough, is_routine: is_filling, compare_at };
        match self.offers.iter_mut().find(|offer| offer.from == from) {
            Some(old) => {
                let is_thorough = old.is_thorough || new.is_thorough;
                *old = Offer { is_thorough, compare_at: old.compare_at.min(compare_at), ..new };
            }
            None => self.offers.push(new),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.offers.is_empty() && self.comparison.is_none()
    }

    /// Whether a summary of a node waits, or is being compared.
    pub(super) fn has_summary_of(&self, node: NodeId) -> bool {
        self.offers.iter().chain(self.compared()).any(|offer| offer.from == node)
    }

    /// A client waits for the summaries, so they wait for no batches.
    pub(super) fn hurry(&mut self, now: Instant) {
        for offer in &mut self.offers {
            offer.compare_at = offer.compare_at.min(Instant(now.0 + 1));
        }
    }

    /// Drops all summaries, and ends the comparison.
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    /// The summary that is being compared.
    pub(super) fn compared(&self) -> Option<&Offer> {
        self.comparison.as_ref().map(Comparison::offer)
    }

    /// Takes a piece of a comparison. Returns its entry for the log, which may be empty.
    pub(super) fn on_piece(
        &mut self,
        (from, number): (NodeId, u64),
        piece: &[u8],
        (crdt, receiving): (&mut Crdt, Receiving),
        context: &mut Context<'_>,
    ) -> Result<Vec<u8>, Malformed> {
        match self.comparison.as_mut().filter(|it| it.is_named(from, number, context)) {
            Some(comparison) if !crdt.is_busy() => comparison.take(piece, crdt, receiving, context),
            Some(_) | None => Ok(Vec::new()),
        }
    }

    /// The source of a comparison cannot send a piece now, or not `ever`.
    pub(super) fn on_no_piece(
        &mut self,
        from: NodeId,
        number: u64,
        ever: bool,
        context: &Context<'_>,
    ) {
        match self.comparison.as_mut().filter(|it| it.is_named(from, number, context)) {
            Some(_) if ever => self.comparison = None,
            Some(comparison) => comparison.wait_longer(context),
            None => {}
        }
    }

    /// Merges the next summary that is ready. If there is none, it goes on with a comparison.
    pub(super) fn next_merged(
        &mut self,
        id: PartitionId,
        (crdt, log): (&mut Crdt, &mut Log),
        context: &mut Context<'_>,
    ) -> Option<Outcome> {
        if crdt.is_busy() {
            self.comparison.iter_mut().for_each(|comparison| comparison.wait_longer(context));
            return None;
        }
        let outcome = self.end_comparison(id, context).or_else(|| self.take_settled(crdt, context));
        if let Some(outcome) = &outcome {
            add_seen(&outcome.offer.seen, crdt, log, context);
        } else {
            self.compare(id, crdt, log, context);
        }
        outcome
    }

    fn end_comparison(&mut self, id: PartitionId, context: &mut Context<'_>) -> Option<Outcome> {
        if let Some(partial) = self.comparison.take_if(|it| it.is_complete() && it.has_skipped()) {
            let until = context.now.mono.plus(context.config.timing.scrub_every);
            self.paused.push((partial.offer().from, until));
        }
        let (mut offer, has_changed) =
            self.comparison.take_if(|it| it.is_complete())?.end(id, context);
        if planted!(SeenTakenFromEnd, context.config.bug)
            && let Some(later) = self.offers.iter().find(|later| later.from == offer.from)
        {
            offer.seen = later.seen.clone();
        }
        Some(Outcome { offer, is_whole: true, has_changed })
    }

    /// Takes out a summary that needs no comparison.
    fn take_settled(&mut self, crdt: &Crdt, context: &Context<'_>) -> Option<Outcome> {
        let trusts_digest = !Flaw::EqualDigestsCompared.active(context.flaw);
        let is_equal = |offer: &Offer| offer.head.digest == crdt.digest() && trusts_digest;
        let is_covered = |offer: &Offer| {
            planted!(!offer.is_thorough && is_ahead(crdt, offer), context.config.bug, DigestIgnored => {
                !offer.head.leaving && crdt.seen().is_superset(&offer.seen)
            })
        };
        let at = self.offers.iter().position(|offer| is_equal(offer) || is_covered(offer))?;
        let offer = self.offers.remove(at);
        Some(Outcome { is_whole: is_equal(&offer), has_changed: false, offer })
    }

    /// Begins a comparison if a summary has waited long enough, and asks for the next piece.
    fn compare(
        &mut self,
        id: PartitionId,
        crdt: &mut Crdt,
        log: &mut Log,
        context: &mut Context<'_>,
    ) {
        self.comparison.take_if(|comparison| comparison.has_failed(context));
        self.paused
            .retain(|(_, until)| context.peers.rooms.is_overfull() && context.now.mono < *until);
        let is_paused = |from| self.paused.iter().any(|(node, _)| *node == from);
        self.offers.retain(|offer| context.peers.connected(offer.from) && !is_paused(offer.from));
        if self.comparison.is_none()
            && let Some(at) = self.offers.iter().position(|it| it.compare_at <= context.now.mono)
        {
            let mut offer = self.offers.remove(at);
            offer.is_routine |= !offer.head.leaving && is_ahead(crdt, &offer);
            if planted!(SeenTakenAtStart, context.config.bug) {
                add_seen(&offer.seen, crdt, log, context);
            }
            self.comparison = Some(Comparison::begin(offer, context));
        }
        if let Some(comparison) = &mut self.comparison {
            comparison.ask(id, crdt, log, context);
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match &self.comparison {
            Some(comparison) => Some(comparison.deadline()),
            None => self.offers.iter().map(|offer| offer.compare_at).min(),
        }
    }
}

/// Whether a replica has seen all that a summary has, and more. Then later writes explain why the
/// digests differ.
fn is_ahead(crdt: &Crdt, offer: &Offer) -> bool {
    crdt.seen().is_superset(&offer.seen) && *crdt.seen() != offer.seen
}

fn add_seen(seen: &Seen, crdt: &mut Crdt, log: &mut Log, context: &mut Context<'_>) {
    let mut entry = Vec::new();
    crdt.merge_seen(seen, &mut entry);
    if !entry.is_empty() {
        log.append(&entry, context);
    }
}
