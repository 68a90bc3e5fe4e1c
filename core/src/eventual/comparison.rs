//! One comparison, at the replica that learns (R11 to R13). No chunk depends on a state of the
//! source, but each says where the next one begins. So to hide a long round trip, the comparison
//! splits into *sections*, in each of which it asks for one chunk after the other.
//!
//! **Invariant: the sections cover exactly the cells that are not compared yet, and a section keeps
//! its end while it keeps its position.** So no late chunk reaches into the cells of another
//! section.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::bytes::Malformed;
use crate::context::Context;
use crate::context::window::{Departure, Window};
use crate::crdt::{Crdt, Position, Receiving, start_of_chunk};
use crate::dots::Actor;
use crate::event::Event;
use crate::eventual::log::Log;
use crate::eventual::rounds::Offer;
use crate::headroom::{Lack, Resource};
use crate::ids::{NodeId, PartitionId};
use crate::message::{Eventual, Message};
use crate::store::Text;
use crate::time::Instant;

/// The most sections that ask at once. A source of an earlier release answers all of them in one
/// turn.
pub(super) const MAX_SECTIONS: usize = 48;

/// A comparison with the replica that sent a summary.
#[derive(Debug)]
pub(super) struct Comparison {
    /// Random, so that no chunk of an earlier process fits.
    number: u64,
    offer: Offer,
    /// In the order of their cells.
    sections: Vec<Section>,
    /// How many of them ask: the first ones.
    width: usize,
    window: Window,
    /// They ask before their time, once the disk has room.
    awaits_disk: bool,
    /// It has left out data for lack of memory, so its summary is not merged (R19).
    has_skipped: bool,
    /// It ends then, unless the source answers first.
    until: Instant,
    /// Records that it has added and removed, and bytes of all requests and chunks.
    added: u64,
    removed: u64,
    bytes: u64,
    /// The ranges of keys that these chunks have covered.
    ranges: u64,
}

/// How far a comparison has come.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    pub(crate) bytes: u64,
    /// An estimate for the keyspaces that it has begun.
    pub(crate) left_bytes: u64,
}

/// Some cells that are compared in their order.
#[derive(Debug)]
struct Section {
    rest: Range<Position>,
    ask_at: Instant,
    /// The first request for its next chunk.
    asked: Option<Departure>,
    /// Whether it has left out its last request.
    is_put_off: bool,
}

impl Section {
    fn new(rest: Range<Position>, ask_at: Instant) -> Self {
        assert!(!rest.is_empty(), "a section ends with its last cell");
        Self { rest, ask_at, asked: None, is_put_off: false }
    }
}

impl Comparison {
    pub(super) fn begin(offer: Offer, context: &mut Context<'_>) -> Self {
        context.counts.eventual.comparisons += 1;
        let now = context.now.mono;
        Self {
            number: context.rng.bits(),
            offer,
            sections: [Section::new(Position::default()..Position::END, now)].into(),
            width: 1,
            window: Window::default(),
            awaits_disk: false,
            has_skipped: false,
            until: now.plus(context.config.timing.request_timeout),
            added: 0,
            removed: 0,
            bytes: 0,
            ranges: 0,
        }
    }

    /// The summary that began it.
    pub(super) fn offer(&self) -> &Offer {
        &self.offer
    }

    pub(super) fn is_complete(&self) -> bool {
        self.sections.is_empty()
    }

    /// Keys are spread by their hashes, so the ranges so far predict the others.
    pub(super) fn progress(&self) -> Option<Progress> {
        let left = self.sections.iter().map(|it| it.rest.start.ranges_before(it.rest.end) as u64);
        let left_bytes = self.bytes.checked_div(self.ranges)? * left.sum::<u64>();
        Some(Progress { bytes: self.bytes, left_bytes })
    }

    pub(super) fn has_skipped(&self) -> bool {
        self.has_skipped
    }

    /// Whether the source is gone, or has not answered for too long.
    pub(super) fn has_failed(&self, context: &Context<'_>) -> bool {
        self.until <= context.now.mono || !context.peers.connected(self.offer.from)
    }

    pub(super) fn deadline(&self) -> Instant {
        self.sections
            .iter()
            .take(self.width)
            .map(|section| section.ask_at)
            .fold(self.until, Instant::min)
    }

    /// Asks for the next chunks if that is due, or asks again. A routine comparison gives a slow
    /// disk a pause. Others go on once it has room, since writes of level `majority` may wait.
    pub(super) fn ask(
        &mut self,
        id: PartitionId,
        crdt: &Crdt,
        log: &Log,
        context: &mut Context<'_>,
    ) {
        let now = context.now.mono;
        let config = context.config;
        let has_headroom = log.has_headroom(config.limits.snapshot_bytes);
        let resumes = self.awaits_disk && has_headroom;
        let is_due = |section: &Section| section.ask_at <= now || resumes && section.is_put_off;
        if !self.sections.iter().take(self.width).any(is_due) {
            return;
        }
        self.awaits_disk = !has_headroom && !self.offer.is_routine;
        let headrooms = &context.peers.headrooms;
        let awaits_eviction = headrooms.is_overfull()
            && headrooms.lack(config.node, now, config.timing.request_timeout)
                == Some(Lack::ForNow(Resource::Memory));
        if self
            .sections
            .iter()
            .take(self.width)
            .any(|section| is_due(section) && section.asked.is_some())
        {
            self.window.close();
            self.width = 1;
            // The others ask anew once the window has room for them.
            self.sections[1..].iter_mut().for_each(|section| section.asked = None);
        }
        let comparison = self.number;
        let source = self.offer.head.actor;
        let waits = !has_headroom || awaits_eviction;
        let mut bytes = 0;
        for section in self.sections.iter_mut().take(self.width).filter(|section| is_due(section)) {
            section.ask_at = self.window.resend_at(context);
            section.is_put_off = waits;
            if !waits {
                section.asked.get_or_insert(self.window.depart(now));
                let mut ask = Vec::new();
                crdt.ask_within(section.rest.clone(), &mut ask);
                bytes += ask.len();
                let message = Eventual::AskChunk { comparison, source, ask: &ask };
                context.send_eventual(self.offer.from, id, message);
            }
        }
        self.count_bytes(bytes, context);
        if waits {
            self.wait_longer(context);
        }
    }

    /// Whether a message of the source belongs to this comparison.
    pub(super) fn is_named(&self, from: NodeId, number: u64) -> bool {
        from == self.offer.from && number == self.number
    }

    /// One of the two replicas is busy, so the silence until now does not count.
    pub(super) fn wait_longer(&mut self, context: &Context<'_>) {
        self.until = context.now.mono.plus(context.config.timing.request_timeout);
    }

    /// Takes a chunk, and returns its entry for the log, which may be empty. Nothing changes if it
    /// is malformed, or is not the next one of a section.
    pub(super) fn take(
        &mut self,
        chunk: &[u8],
        crdt: &mut Crdt,
        receiving: Receiving,
        context: &mut Context<'_>,
    ) -> Result<Vec<u8>, Malformed> {
        let mut entry = Vec::new();
        let position = &start_of_chunk(chunk)?;
        let Some(place) = self.sections.iter().position(|section| section.rest.start == *position)
        else {
            return Ok(entry);
        };
        let taken = crdt.receive_chunk(position, chunk, &self.offer.seen, receiving, &mut entry)?;
        let Some((taken, has_skipped)) = taken else { return Ok(entry) };
        self.has_skipped |= has_skipped;
        context.peers.headrooms.note_stored(entry.len());
        self.added += taken.added;
        self.removed += taken.removed;
        context.counts.eventual.added += taken.added;
        context.counts.eventual.removed += taken.removed;
        self.count_bytes(chunk.len(), context);
        self.go_on(place, taken.next.unwrap_or(Position::END), chunk.len(), context);
        Ok(entry)
    }

    /// A section has got a chunk of some `bytes`, which ends at `next`. The rest of it splits if
    /// the window has room for more sections.
    fn go_on(&mut self, place: usize, next: Position, bytes: usize, context: &mut Context<'_>) {
        let now = context.now.mono;
        let config = context.config;
        let Section { rest, asked, .. } = self.sections.remove(place);
        self.ranges += next.min(rest.end).ranges_since(rest.start) as u64;
        asked.inspect(|departure| self.window.arrive(*departure, bytes, now));
        let usual = bytes.max(config.limits.chunk_bytes);
        self.width = self.window.chunks(usual, context).min(MAX_SECTIONS);
        let mut ask_at = context.pace(bytes);
        self.until = ask_at.max(now).plus(config.timing.request_timeout);
        if next >= rest.end {
            return;
        }
        let parts = self.width.saturating_sub(self.sections.len());
        let mut starts = [next].into_iter().chain(next.splits(rest.end, parts)).peekable();
        for place in place.. {
            let Some(start) = starts.next() else { break };
            let end = starts.peek().copied().unwrap_or(rest.end);
            self.sections.insert(place, Section::new(start..end, ask_at));
            if end < rest.end {
                ask_at = context.pace(bytes);
            }
        }
    }

    fn count_bytes(&mut self, bytes: usize, context: &mut Context<'_>) {
        self.bytes += bytes as u64;
        context.counts.eventual.bytes += bytes as u64;
    }

    /// Ends a complete comparison. Returns its summary, and whether it has changed records.
    pub(super) fn end(self, partition: PartitionId, context: &mut Context<'_>) -> (Offer, bool) {
        assert!(self.is_complete(), "`seen` is added only behind the last piece");
        assert!(!self.has_skipped, "`seen` would call the skipped records removed");
        let Self { offer, added, removed, bytes, .. } = self;
        let has_changed = added + removed > 0;
        if has_changed && !offer.is_routine {
            context.counts.eventual.mismatches += 1;
            let node = offer.from;
            context.out.events.push(Event::Mismatch { partition, node, added, removed, bytes });
        }
        (offer, has_changed)
    }
}

/// A request for a chunk, at the source.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asked<'a> {
    pub(super) from: NodeId,
    pub(super) comparison: u64,
    pub(super) source: Actor,
    pub(super) ask: &'a [u8],
}

/// The chunk that each node got last. Only repeated requests wait for an empty link. Otherwise long
/// summaries could keep a link busy, and a comparison waiting, for ever.
#[derive(Debug, Default)]
pub(super) struct SentDiffs {
    /// A hash of the request, and the time by which the chunk has arrived or is lost.
    last: BTreeMap<NodeId, (u64, Instant)>,
}

impl SentDiffs {
    /// Sends a chunk, if `crdt` is still the replica of the summary (R13).
    pub(super) fn reply(
        &mut self,
        id: PartitionId,
        Asked { from, comparison, source, ask }: Asked<'_>,
        crdt: Option<&Crdt>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let now = context.now.mono;
        let config = context.config;
        let max = config.limits.chunk_bytes;
        let unsent = context.peers.unsent(from) + context.lines.unsent_replies(from);
        let is_source = |crdt: &&Crdt| crdt.actor() == source;
        let request = xxh3_64_with_seed(ask, comparison);
        let is_repeated = self.last.get(&from).is_some_and(|it| it.0 == request && now < it.1);
        let mut chunk = Vec::new();
        let reply = match crdt.filter(is_source) {
            None => Eventual::NoChunk { comparison, ever: true },
            // The chunk may still be on its way, and its copies would fill a slow link.
            Some(crdt)
                if crdt.is_busy() || context.clogged(from) || is_repeated && unsent > max =>
            {
                Eventual::NoChunk { comparison, ever: false }
            }
            Some(crdt) => {
                let rope = crdt.share_chunk(ask, max)?;
                let arrives = now.plus(config.way_of((unsent + rope.len()) as u64));
                self.last.insert(from, (request, arrives.plus(config.timing.request_timeout)));
                if rope.len() / 2 > max.max(Text::MAX_WHOLE) {
                    let head = Eventual::ChunkOfRange { comparison, chunk: &[] };
                    context.lines.push_sharing(from, &Message::Eventual(id, head), rope);
                    return Ok(());
                }
                rope.copy_to(&mut chunk);
                Eventual::ChunkOfRange { comparison, chunk: &chunk }
            }
        };
        context.send_eventual(from, id, reply);
        Ok(())
    }
}
