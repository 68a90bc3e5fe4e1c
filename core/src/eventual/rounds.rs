//! Anti-entropy, at the receiver of summaries: decides whether a summary needs a comparison, and
//! merges it.
//!
//! A summary has the digest of its sender's records, and its `seen`: the names (dots) of all writes
//! that it knows. To merge a summary is to add that `seen` to the one here. Rule R10 of
//! `EVENTUAL.md` gives a summary three ways to get there:
//!
//! 1. The digests are equal, so the records are. The summary is merged at once.
//! 2. This replica has seen all writes of the summary, and more. Those explain the other digest, so
//!    the summary counts as merged, unless it is *thorough*.
//! 3. Otherwise the summary waits for batches that are on their way, which may bring about one of
//!    the first two cases. Then the replica [compares](super::comparison) its records with the
//!    sender's, and merges the summary after the last chunk (R12).
//!
//! **Invariant: `seen` gets the dots of a summary only once the replica holds all records of that
//! summary that are not removed, and none that its sender had removed.** A replica takes no record
//! whose dot is in `seen` (R2), so a dot that came too early would keep its record out for good.

use alloc::vec::Vec;

use crate::bytes::Malformed;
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
    /// When its wait for batches ends.
    compare_at: Instant,
}

/// A summary that is merged.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) offer: Offer,
    /// Whether the records were equal or were compared. Otherwise only `seen` covers the summary.
    pub(super) is_whole: bool,
    /// Whether a comparison has changed records here.
    pub(super) has_changed: bool,
}

impl Rounds {
    pub(super) fn progress(&self) -> Option<Progress> {
        self.comparison.as_ref()?.progress()
    }

    /// Takes a summary. It replaces an earlier one of its sender that still waits.
    pub(super) fn offer(
        &mut self,
        from: NodeId,
        head: SummaryHead,
        seen: Seen,
        is_thorough: bool,
        is_filling: bool,
        context: &mut Context<'_>,
    ) {
        context.counts.eventual.rounds += 1;
        // A leaving replica is deleted once its summary is merged (R16), and a filling one may
        // serve from then on (R15). Both need equal digests or a comparison, and do not wait.
        let hurries = is_filling || head.leaving;
        let compare_at = context.now.mono.plus(if hurries { Span(0) } else { BATCHES_TAKE });
        let is_thorough = is_thorough || hurries;
        let new = Offer { from, head, seen, is_thorough, is_routine: is_filling, compare_at };
        match self.offers.iter_mut().find(|offer| offer.from == from) {
            Some(old) => {
                // Otherwise frequent summaries could put off a comparison for ever.
                let is_thorough = old.is_thorough || new.is_thorough;
                let compare_at = old.compare_at.min(new.compare_at);
                *old = Offer { is_thorough, compare_at, ..new };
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

    /// Takes a chunk of a comparison. Returns its entry for the log, which may be empty.
    pub(super) fn on_chunk(
        &mut self,
        from: NodeId,
        number: u64,
        chunk: &[u8],
        crdt: &mut Crdt,
        receiving: Receiving,
        context: &mut Context<'_>,
    ) -> Result<Vec<u8>, Malformed> {
        match self.comparison.as_mut().filter(|it| it.is_named(from, number)) {
            // A chunk would have to finish a large write first, so a busy replica drops it.
            Some(comparison) if !crdt.is_busy() => comparison.take(chunk, crdt, receiving, context),
            Some(_) | None => Ok(Vec::new()),
        }
    }

    /// The source of a comparison cannot send a chunk now, or not `ever`.
    pub(super) fn on_no_chunk(
        &mut self,
        from: NodeId,
        number: u64,
        ever: bool,
        context: &Context<'_>,
    ) {
        match self.comparison.as_mut().filter(|it| it.is_named(from, number)) {
            Some(_) if ever => self.comparison = None,
            Some(comparison) => comparison.wait_longer(context),
            None => {}
        }
    }

    /// Merges the next summary that is ready. If there is none, it goes on with a comparison.
    pub(super) fn next_merged(
        &mut self,
        id: PartitionId,
        crdt: &mut Crdt,
        log: &mut Log,
        context: &mut Context<'_>,
    ) -> Option<Outcome> {
        // The records lag behind `seen` during a large write, so the digest proves nothing. The
        // source is not to blame for this wait.
        if crdt.is_busy() {
            self.comparison.iter_mut().for_each(|comparison| comparison.wait_longer(context));
            return None;
        }
        let outcome = self.end_comparison(id, context).or_else(|| self.take_settled(crdt));
        if let Some(outcome) = &outcome {
            add_seen(&outcome.offer.seen, crdt, log, context);
        } else {
            self.compare(id, crdt, log, context);
        }
        outcome
    }

    /// Takes out the summary whose comparison has got its last chunk.
    fn end_comparison(&mut self, id: PartitionId, context: &mut Context<'_>) -> Option<Outcome> {
        let comparison = self.comparison.take_if(|it| it.is_complete())?;
        // Some records found no memory here, so `seen` must not get their dots.
        if comparison.has_skipped() {
            let until = context.now.mono.plus(context.config.timing.scrub_every);
            self.paused.push((comparison.offer().from, until));
            return None;
        }
        // Only the `seen` of the summary that began the comparison is merged (R12). A later one may
        // name writes in ranges that were compared before.
        let (offer, has_changed) = comparison.end(id, context);
        Some(Outcome { offer, is_whole: true, has_changed })
    }

    /// Takes out a summary that needs no comparison.
    fn take_settled(&mut self, crdt: &Crdt) -> Option<Outcome> {
        let is_equal = |offer: &Offer| has_equal_records(crdt, offer);
        let is_settled = |offer: &Offer| is_equal(offer) || is_covered(crdt, offer);
        let at = self.offers.iter().position(is_settled)?;
        let offer = self.offers.remove(at);
        Some(Outcome { is_whole: is_equal(&offer), has_changed: false, offer })
    }

    /// Begins a comparison if a summary has waited long enough, and asks for the next chunk.
    fn compare(
        &mut self,
        id: PartitionId,
        crdt: &mut Crdt,
        log: &mut Log,
        context: &mut Context<'_>,
    ) {
        self.drop_hopeless(context);
        if self.comparison.is_none()
            && let Some(at) = self.offers.iter().position(|it| it.compare_at <= context.now.mono)
        {
            let mut offer = self.offers.remove(at);
            // Later writes explain the digests, so this comparison is only a precaution.
            offer.is_routine |= !offer.head.leaving && is_ahead(crdt, &offer);
            self.comparison = Some(Comparison::begin(offer, context));
        }
        if let Some(comparison) = &mut self.comparison {
            comparison.ask(id, crdt, log, context);
        }
    }

    /// Drops a failed comparison, and the summaries whose comparison could not succeed now. Their
    /// senders send new ones in the next round.
    fn drop_hopeless(&mut self, context: &Context<'_>) {
        self.comparison.take_if(|comparison| comparison.has_failed(context));
        // A pause ends early once this node has memory again.
        self.paused.retain(|(_, until)| {
            context.peers.headrooms.is_overfull() && context.now.mono < *until
        });
        let is_paused = |from| self.paused.iter().any(|(node, _)| *node == from);
        self.offers.retain(|offer| context.peers.connected(offer.from) && !is_paused(offer.from));
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match &self.comparison {
            Some(comparison) => Some(comparison.deadline()),
            None => self.offers.iter().map(|offer| offer.compare_at).min(),
        }
    }
}

/// Whether the sender of a summary had the same records as this replica, by their digests.
fn has_equal_records(crdt: &Crdt, offer: &Offer) -> bool {
    offer.head.digest == crdt.digest()
}

/// Whether `seen` alone lets a summary count as merged. Equal `seen` is not enough: with different
/// digests, it shows that the records differ though no write is on its way.
fn is_covered(crdt: &Crdt, offer: &Offer) -> bool {
    !offer.is_thorough && is_ahead(crdt, offer)
}

/// Whether a replica has seen all that a summary has, and more. Then later writes explain why the
/// digests differ.
fn is_ahead(crdt: &Crdt, offer: &Offer) -> bool {
    crdt.seen().is_superset(&offer.seen) && *crdt.seen() != offer.seen
}

/// Adds the dots of a summary to `seen`, and logs the change if there is one.
fn add_seen(seen: &Seen, crdt: &mut Crdt, log: &mut Log, context: &mut Context<'_>) {
    let mut entry = Vec::new();
    crdt.merge_seen(seen, &mut entry);
    if !entry.is_empty() {
        log.append(&entry, context);
    }
}
