//! One comparison, at the replica that learns (R11 to R13). It asks the source for one piece after
//! the other. No piece depends on a state of the source.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::bytes::Malformed;
use crate::config::planted;
use crate::context::Context;
use crate::crdt::{Crdt, Position, Receiving};
use crate::dots::Actor;
use crate::event::Event;
use crate::eventual::log::Log;
use crate::eventual::rounds::Offer;
use crate::ids::{NodeId, PartitionId};
use crate::message::Eventual;
use crate::room::{Lack, Resource};
use crate::time::Instant;

/// A comparison with the replica that sent a summary.
#[derive(Debug)]
pub(super) struct Comparison {
    /// Random, so that no piece of an earlier process fits.
    number: u64,
    offer: Offer,
    /// `None` after the last piece.
    position: Option<Position>,
    ask_at: Instant,
    /// It asks before that time, once the disk has room.
    awaits_disk: bool,
    /// It has left out data for lack of memory, so its summary is not merged (R19).
    has_skipped: bool,
    /// It ends then, unless the source answers first.
    until: Instant,
    /// Records that it has added and removed, and bytes of all requests and pieces.
    added: u64,
    removed: u64,
    bytes: u64,
}

impl Comparison {
    pub(super) fn begin(offer: Offer, context: &mut Context<'_>) -> Self {
        context.counts.eventual.comparisons += 1;
        let now = context.now.mono;
        Self {
            number: context.chance.bits(),
            offer,
            position: Some(Position::default()),
            ask_at: now,
            awaits_disk: false,
            has_skipped: false,
            until: now.plus(context.config.timing.patience),
            added: 0,
            removed: 0,
            bytes: 0,
        }
    }

    /// The summary that began it.
    pub(super) fn offer(&self) -> &Offer {
        &self.offer
    }

    pub(super) fn is_complete(&self) -> bool {
        self.position.is_none()
    }

    pub(super) fn has_skipped(&self) -> bool {
        self.has_skipped
    }

    /// Whether the source is gone, or has not answered for too long.
    pub(super) fn has_failed(&self, context: &Context<'_>) -> bool {
        self.until <= context.now.mono || !context.peers.connected(self.offer.from)
    }

    pub(super) fn deadline(&self) -> Instant {
        self.ask_at.min(self.until)
    }

    /// Asks for the next piece if that is due, or asks again. A routine comparison gives a slow
    /// disk a pause. Others go on once it has room, since writes of level `majority` may wait.
    pub(super) fn ask(
        &mut self,
        id: PartitionId,
        crdt: &Crdt,
        log: &Log,
        context: &mut Context<'_>,
    ) {
        let (now, config) = (context.now.mono, context.config);
        let has_room = log.has_room(config.limits.snapshot_bytes);
        let is_due = self.ask_at <= now || (self.awaits_disk && has_room);
        let Some(position) = self.position.as_ref().filter(|_| is_due) else { return };
        self.ask_at = now.plus(config.timing.resend_every);
        let pauses = planted!(self.offer.is_routine, config.bug, RepairPausesForDisk => true);
        self.awaits_disk = !has_room && !pauses;
        let rooms = &context.peers.rooms;
        let awaits_eviction = rooms.is_overfull()
            && rooms.lack(config.node, now, config.timing.patience)
                == Some(Lack::ForNow(Resource::Memory));
        if !has_room || awaits_eviction {
            return self.wait_longer(context);
        }
        let mut ask = Vec::new();
        crdt.ask(position, &mut ask);
        self.count_bytes(ask.len(), context);
        let (comparison, source) = (self.number, self.offer.head.actor);
        context.send_eventual(
            self.offer.from,
            id,
            Eventual::AskPiece { comparison, source, ask: &ask },
        );
    }

    /// Whether a message of the source belongs to this comparison.
    pub(super) fn is_named(&self, from: NodeId, number: u64, context: &Context<'_>) -> bool {
        from == self.offer.from
            && planted!(number == self.number, context.config.bug, OldPieceTaken => true)
    }

    /// One of the two replicas is busy, so the silence until now does not count.
    pub(super) fn wait_longer(&mut self, context: &Context<'_>) {
        self.until = context.now.mono.plus(context.config.timing.patience);
    }

    /// Takes a piece, and returns its entry for the log, which may be empty. Nothing changes if it
    /// is malformed, or is not the next one.
    pub(super) fn take(
        &mut self,
        piece: &[u8],
        crdt: &mut Crdt,
        receiving: Receiving,
        context: &mut Context<'_>,
    ) -> Result<Vec<u8>, Malformed> {
        let mut entry = Vec::new();
        let Some(position) = &self.position else { return Ok(entry) };
        let taken = crdt.receive_piece(position, piece, &self.offer.seen, receiving, &mut entry)?;
        let Some((taken, has_skipped)) = taken else { return Ok(entry) };
        self.has_skipped |= has_skipped;
        context.peers.rooms.note_stored(entry.len());
        self.position = taken.next;
        self.added += taken.added;
        self.removed += taken.removed;
        context.counts.eventual.added += taken.added;
        context.counts.eventual.removed += taken.removed;
        self.count_bytes(piece.len(), context);
        self.ask_at = context.pace(piece.len());
        self.until = self.ask_at.max(context.now.mono).plus(context.config.timing.patience);
        Ok(entry)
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

/// A request for a piece, at the source.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asked<'a> {
    pub(super) from: NodeId,
    pub(super) comparison: u64,
    pub(super) source: Actor,
    pub(super) ask: &'a [u8],
}

/// The piece that each node got last. Only repeated requests wait for an empty line. Otherwise long
/// summaries could keep a line busy, and a comparison waiting, for ever.
#[derive(Debug, Default)]
pub(super) struct SentPieces {
    /// A hash of the request, and the time by which the piece has arrived or is lost.
    last: BTreeMap<NodeId, (u64, Instant)>,
}

impl SentPieces {
    /// Sends a piece, if `crdt` is still the replica of the summary (R13).
    pub(super) fn answer(
        &mut self,
        id: PartitionId,
        Asked { from, comparison, source, ask }: Asked<'_>,
        crdt: Option<&Crdt>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let (now, config) = (context.now.mono, context.config);
        let (most, unsent) = (config.limits.chunk_bytes, context.lines.unsent_answers(from));
        let is_source = |crdt: &&Crdt| planted!(crdt.actor() == source, config.bug, SourceRestartIgnored => true);
        let request = xxh3_64_with_seed(ask, comparison);
        let is_repeated = self.last.get(&from).is_some_and(|it| it.0 == request && now < it.1);
        let mut piece = Vec::new();
        let answer = match crdt.filter(is_source) {
            None => Eventual::NoPiece { comparison, ever: true },
            // A long piece may still be on its way, and must not be sent once more.
            Some(crdt)
                if crdt.is_busy() || context.clogged(from) || is_repeated && unsent > most =>
            {
                Eventual::NoPiece { comparison, ever: false }
            }
            Some(crdt) => {
                crdt.piece(ask, most, &mut piece)?;
                let arrives = now.plus(config.way_of((unsent + piece.len()) as u64));
                self.last.insert(from, (request, arrives.plus(config.timing.patience)));
                Eventual::PieceOfRange { comparison, piece: &piece }
            }
        };
        context.send_eventual(from, id, answer);
        Ok(())
    }
}
