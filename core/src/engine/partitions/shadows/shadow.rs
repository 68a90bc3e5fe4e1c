//! One partition's part in one backup, from the hold to the last page.
//!
//! **Invariant: after [`BackupOutcome::Released`], the shadow is the state of the partition at all
//! times between [`BackupOutcome::Held`] and the arrival of the release.** The replica has led one
//! term throughout and has taken no write, and a later round shows that no other replica could.

use alloc::vec::Vec;

use super::outgoing::Outgoing;
use super::scan::Scan;
use crate::context::Context;
use crate::engine::partitions::partition::Partition;
use crate::ids::{Index, KEYSPACES, Keyspace, Term};
use crate::message::{BackupFailure, BackupOutcome, PageHead};
use crate::replica::{Base, Replica};
use crate::store::{ChunkEnd, Store};
use crate::time::Instant;

/// The keys of a partition at one moment. They are in the store of its replica.
#[derive(Debug)]
pub(super) struct Shadow {
    /// A random number.
    pub(super) id: u64,
    phase: Phase,
    /// The term in which the hold began, and when the hold ends by itself.
    term: Term,
    until: Instant,
    keys: u64,
    /// What all its pages have in common.
    head: PageHead,
    pub(super) outgoing: Outgoing,
}

#[derive(Debug)]
enum Phase {
    /// The leader takes no writes. It applies the earlier ones, which end at this entry.
    Applying(Option<Index>),
    /// The store has the shadow, and the leader still takes no writes.
    Held,
    /// Writes go on. A majority has to confirm this round.
    Confirming(u64),
    /// The backup reads pages, whichever replica leads now.
    Readable,
    /// The same in an eventual partition, which has no hold.
    Scanning(Scan),
    Failed(BackupFailure),
}

impl Shadow {
    /// Begins the hold of a leader, or the scan of an eventual replica.
    pub(super) fn begin(partition: &mut Partition, context: &mut Context<'_>) -> Self {
        let id = context.rng.bits();
        let until = context.now.mono.plus(context.config.longest_hold());
        let (phase, term, keys) = if let Some(replica) = &mut partition.replica {
            replica.holds.begin(&replica.base, id);
            (Phase::Applying(None), replica.base.raft().term(), 0)
        } else {
            partition.eventual.iter_mut().for_each(|eventual| eventual.begin_scan());
            (Phase::Scanning(Scan::default()), Term(0), partition.view().map_or(0, keys_in))
        };
        Self {
            id,
            phase,
            term,
            until,
            keys,
            head: PageHead::default(),
            outgoing: Outgoing::default(),
        }
    }

    /// When the hold ends by itself, if it still lasts.
    pub(super) fn hold_ends(&self) -> Option<Instant> {
        matches!(self.phase, Phase::Applying(_) | Phase::Held).then_some(self.until)
    }

    /// Why it is of no more use, if that is so.
    pub(super) fn failure(&self) -> Option<BackupFailure> {
        if let Phase::Failed(failure) = self.phase { Some(failure) } else { None }
    }

    /// The reply to a hold, if the shadow exists.
    pub(super) fn held(&self) -> Option<BackupOutcome<'static>> {
        matches!(self.phase, Phase::Held | Phase::Scanning(_))
            .then_some(BackupOutcome::Held(self.keys))
    }

    /// Ends the hold. Returns the reply, if an earlier copy of the question has got it.
    pub(super) fn release(
        &mut self,
        mut partition: Option<&mut Partition>,
    ) -> Option<BackupOutcome<'static>> {
        if matches!(self.phase, Phase::Held) {
            let replica = partition.as_deref_mut().and_then(|it| it.replica.as_mut());
            let leader = replica.filter(|it| self.is_led_by(&it.base) && it.base.serves());
            let round =
                leader.and_then(|it| it.holds.end(self.id).then(|| it.confirm_leadership()));
            match round {
                Some(round) => self.phase = Phase::Confirming(round),
                None => self.fail(BackupFailure::Deposed, partition),
            }
        }
        matches!(self.phase, Phase::Readable).then_some(BackupOutcome::Released)
    }

    /// The hold has lasted for too long.
    pub(super) fn lapse(&mut self, partition: Option<&mut Partition>) {
        self.fail(BackupFailure::Lapsed, partition);
    }

    /// Whether it waits for its leader to apply entries, or to hear a majority.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.phase, Phase::Applying(_) | Phase::Confirming(_))
    }

    /// Whether a replica still leads the term of the hold.
    pub(super) fn is_led_by(&self, base: &Base) -> bool {
        base.raft().leading_term() == Some(self.term)
    }

    /// Goes on after a turn of its leader. Returns the reply, if that is ready now.
    pub(super) fn advance(
        &mut self,
        leader: &mut Replica,
        context: &Context<'_>,
    ) -> Option<BackupOutcome<'static>> {
        assert!(self.is_led_by(&leader.base), "another term may have other writes");
        match &mut self.phase {
            Phase::Applying(last) => {
                *last = last.or_else(|| leader.base.last_taken());
                // Other partitions may have applied their write sets of the locked batch.
                let is_locked = leader.base.store.has_locks();
                if leader.base.applied() < (*last)? || leader.is_within_entry() || is_locked {
                    return None;
                }
                assert!(leader.holds.is_active(), "no write has come after the last entry");
                (self.head.now, self.head.skew) = leader.begin_shadow(self.id, context);
                self.phase = Phase::Held;
                self.keys = keys_in(&leader.base.store);
                self.held()
            }
            Phase::Confirming(round) if *round <= leader.base.raft().confirmed_round() => {
                self.phase = Phase::Readable;
                Some(BackupOutcome::Released)
            }
            _ => None,
        }
    }

    /// The page with this number, if it is kept or the next one. `remains`: its store, if that
    /// was replaced.
    pub(super) fn read(
        &mut self,
        number: u64,
        mut partition: Option<&mut Partition>,
        remains: Option<&mut Store>,
        context: &Context<'_>,
    ) -> Option<BackupOutcome<'_>> {
        if self.outgoing.lacks(number) {
            let mut chunk = Vec::new();
            match self.make_chunk(partition.as_deref_mut(), remains, &mut chunk, context) {
                Some(end) => {
                    let is_cut = end == ChunkEnd::Cut;
                    let is_last = end == ChunkEnd::Last;
                    self.outgoing.push(PageHead { number, is_cut, is_last, ..self.head }, chunk);
                }
                None => self.fail(BackupFailure::Gone, partition),
            }
        }
        self.outgoing.get(number).map(|(head, chunk)| BackupOutcome::Page(head, chunk))
    }

    fn make_chunk(
        &mut self,
        partition: Option<&mut Partition>,
        remains: Option<&mut Store>,
        chunk: &mut Vec<u8>,
        context: &Context<'_>,
    ) -> Option<ChunkEnd> {
        let budget = context.config.limits.chunk_bytes;
        if let Phase::Scanning(scan) = &mut self.phase {
            self.head.now = context.now.wall;
            return Some(scan.chunk(
                partition?.eventual.as_ref()?.scanned()?,
                chunk,
                &context.config.limits,
            ));
        }
        let replica = || partition?.replica.as_mut().filter(|replica| !replica.base.is_corrupt());
        let store = remains.or_else(|| Some(&mut replica()?.base.store))?;
        let is_readable = matches!(self.phase, Phase::Readable) && store.has_shadow(self.id);
        is_readable.then(|| store.shadow_chunk(self.id, chunk, budget))
    }

    /// Ends the hold and frees the memory. The partition needs a turn after that.
    pub(super) fn fail(&mut self, failure: BackupFailure, partition: Option<&mut Partition>) {
        match (partition, &self.phase) {
            (Some(Partition { eventual: Some(eventual), .. }), Phase::Scanning(_)) => {
                eventual.end_scan();
            }
            (Some(Partition { replica: Some(replica), .. }), _) => {
                replica.holds.end(self.id);
                replica.base.store.end_shadow(self.id);
            }
            _ => {}
        }
        self.phase = Phase::Failed(failure);
        self.outgoing = Outgoing::default();
    }
}

/// The keys that clients see in a store.
fn keys_in(store: &Store) -> u64 {
    (0..KEYSPACES).map(|keyspace| store.len(Keyspace(keyspace))).sum()
}
