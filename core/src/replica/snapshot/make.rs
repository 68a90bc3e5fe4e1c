//! Makes snapshots, for the disk here or for a follower.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::{Making, Snapshots, stuck_after, unheard_after};
use crate::bytes::{put_u64, put_u128};
use crate::config::{EngineConfig, Flaw, planted};
use crate::context::Context;
use crate::event::Event;
use crate::ids::{Index, NodeId};
use crate::message::{self, InstallSnapshot, InstallSnapshotReply, Message};
use crate::replica::Replica;
use crate::replica::changes::version_of;

impl Replica {
    /// Requests a snapshot for the disk, so that the old part of the log can be deleted. Returns
    /// whether it can begin now.
    pub(crate) fn want_snapshot(&mut self) -> bool {
        self.snapshot.want(self.settled().0);
        let free = self.snapshot.receiver().is_none() && self.snapshot.taking.is_none();
        // It begins between two entries.
        let free = free && !self.is_within_entry();
        self.snapshot.wanted && free && !self.is_corrupt()
    }

    /// Begins, continues or gives up a snapshot. Each turn does a small part.
    #[inline]
    pub(in crate::replica) fn work_on_snapshot(&mut self, context: &mut Context<'_>) {
        let Snapshots { making, taking, wanted, repair, last_to, .. } = &self.snapshot;
        let is_busy = making.is_some() || taking.is_some() || *wanted || !repair.is_empty();
        if is_busy || self.raft.wants_snapshot(*last_to, context.peers).is_some() {
            self.advance_snapshot(context);
        }
    }

    #[cold]
    fn advance_snapshot(&mut self, context: &mut Context<'_>) {
        if self.snapshot.taking.is_some() {
            self.drop_stale_taking(context);
            self.tell_taken(context);
        }
        self.drop_stale_making(context);
        if self.snapshot.making.is_none() {
            self.begin_snapshot(context);
        }
        let Some(mut making) = self.snapshot.making.take() else { return };
        match making.to {
            None => {
                making.waits = !context.wal.snapshot_has_room(self.id);
                if !making.waits && context.may_copy() {
                    context.wal.snapshot_chunk_with(self.id, &mut context.out.disk, |out| {
                        *context.copied += self.make_chunk(&mut making, context.config, out);
                    });
                }
                if making.done {
                    context.wal.end_snapshot(self.id, false, &mut context.out.disk);
                    return;
                }
            }
            Some(to) => self.send_snapshot(to, &mut making, context),
        }
        self.snapshot.making = Some(making);
    }

    fn begin_snapshot(&mut self, context: &mut Context<'_>) {
        let behind = self.raft.wants_snapshot(self.snapshot.last_to, context.peers);
        if !self.raft.leads() {
            self.snapshot.repair.clear();
        }
        if behind.is_none() && !self.snapshot.wanted && self.snapshot.repair.is_empty() {
            return;
        }
        // A snapshot has whole entries only.
        let within = self.is_within_entry();
        let within = planted!(within, context.config.bug, SnapshotWithinEntry => false);
        if within || self.store.snapshot_in_progress() || self.scrub.has_dropped_keys() {
            return;
        }
        let (index, _) = self.settled();
        let settled_term = self.raft.log.term(index);
        // An empty snapshot is only of use to a follower that must replace its state.
        let Some(index_term) = settled_term.filter(|_| index > Index(0) || behind.is_some()) else {
            return;
        };
        // A new leader may have applied fewer entries than a follower's own snapshot holds. To
        // replace that snapshot would leave a gap on the follower's disk.
        let lags = self.raft.leading().is_some_and(|leading| leading.inherited > index);
        let wrong = if lags { None } else { self.snapshot.repair.pop_front() };
        let (to, force) = match (wrong, behind) {
            // A follower that also lacks entries gets an ordinary snapshot.
            (Some(node), _) => (Some(node), !self.raft.needs_snapshot(node)),
            (None, Some(node)) => (Some(node), false),
            (None, None) => (None, false),
        };
        let news = index > self.snapshot.newest;
        let may = self.snapshot.taking.is_none() && !self.is_corrupt();
        let is_whole = self.loss.is_none_or(|loss| index >= loss.last);
        let is_whole = planted!(is_whole, context.config.bug, SnapshotEndsLoss => true);
        let own = to.is_none() && self.snapshot.wanted && news && may && is_whole;
        if to.is_none() && !own {
            return;
        }
        self.snapshot.wanted &= !own;
        if own {
            self.snapshot.newest = index;
            self.snapshot.replay_items = 0;
        }
        let term = self.raft.term();
        match to {
            None => {
                context.wal.begin_snapshot(self.id, index, index_term, false);
                if context.wal.knows_snapshot(self.id) {
                    return context.wal.end_snapshot(self.id, false, &mut context.out.disk);
                }
            }
            Some(to) => {
                context.out.events.push(Event::SnapshotSending { partition: self.id, to, index });
            }
        }
        self.store.begin_snapshot(version_of(index, u32::from(u16::MAX)));
        self.snapshot.runs = self.snapshot.runs.wrapping_add(1);
        self.snapshot.last_to = to.or(self.snapshot.last_to);
        let run = self.snapshot.runs;
        let mut making = Making::new(to, (term, run), (index, index_term), force, context.now.mono);
        // The header must describe the same moment as the snapshot of the store.
        let mut chunk = Vec::new();
        *context.copied += self.make_chunk(&mut making, context.config, &mut chunk);
        if to.is_none() {
            context.wal.snapshot_chunk(self.id, &chunk, &mut context.out.disk);
        } else {
            self.send_chunk(&mut making, chunk, context);
        }
        self.snapshot.making = Some(Box::new(making));
    }

    /// Appends the next chunk to `out`. Returns its length.
    fn make_chunk(
        &mut self,
        making: &mut Making,
        config: &EngineConfig,
        out: &mut Vec<u8>,
    ) -> usize {
        let start = out.len();
        if making.next == 0 {
            put_u64(out, self.settled().1.0);
            put_u128(out, self.store.digest());
            self.raft.config_at(making.index).put(out);
            self.answers.put(out);
        } else {
            let most = config.limits.chunk_bytes;
            let most = planted!(most, config.bug, SnapshotUncut => usize::MAX / 2);
            making.done = self.store.snapshot_chunk(out, most);
        }
        let length = out.len() - start;
        making.next += 1;
        making.made += length as u64;
        length
    }

    fn send_chunk(&self, making: &mut Making, chunk: Vec<u8>, context: &mut Context<'_>) {
        making.window_bytes += chunk.len();
        making.window.push_back(chunk);
        self.send_window(making, making.window.len() - 1, context);
    }

    /// Keeps the window to a follower full. Sends it again if the follower is silent.
    fn send_snapshot(&mut self, to: NodeId, making: &mut Making, context: &mut Context<'_>) {
        making.waits = making.window_bytes >= context.config.limits.snapshot_bytes;
        let due = making.paced_until <= context.now.mono;
        if !making.done && !making.waits && due && context.may_copy() {
            if making.window.is_empty() {
                // The follower had nothing to acknowledge until now.
                (making.moved_at, making.taken_at) = (context.now.mono, context.now.mono);
            }
            let mut chunk = Vec::new();
            *context.copied += self.make_chunk(making, context.config, &mut chunk);
            // The snapshot must outrun the writes, or the log behind it would be dropped.
            if making.unpaced < 2 * self.raft.log.bytes_after(making.index) {
                making.unpaced += chunk.len() as u64;
            } else if !self.raft.config().is_voter(to) {
                making.paced_until = context.pace(chunk.len());
            }
            self.send_chunk(making, chunk, context);
        }
        let resend = making.resend_after(to, context.config, context.peers);
        let silent = making.moved_at.plus(resend) <= context.now.mono;
        if silent && !making.window.is_empty() && context.peers.alive(to) {
            making.moved_at = context.now.mono;
            self.send_window(making, 0, context);
        }
    }

    /// Sends the chunks of the window from place `at` on.
    fn send_window(&self, making: &Making, at: usize, context: &mut Context<'_>) {
        let Some(to) = making.to else { return };
        for (place, bytes) in making.window.iter().enumerate().skip(at) {
            let number = making.acked + place as u32;
            if number == 0 && !making.force && !Flaw::TermStartsNotSent.active(context.flaw) {
                self.raft.send_term_starts(to, &mut context.raft());
            }
            let (right, bug) = (making.index_term, context.config.bug);
            let chunk = InstallSnapshot {
                partition: self.id,
                term: making.term,
                run: making.run,
                index: making.index,
                index_term: planted!(right, bug, SnapshotWrongTerm => making.term),
                number,
                done: making.done && number + 1 == making.next,
                force: making.force,
                bytes,
            };
            message::send(&mut context.out.sends, to.0, &Message::InstallSnapshot(chunk));
        }
    }

    /// Drops a snapshot on its way out if the term is over, or the follower is gone or needs none.
    fn drop_stale_making(&mut self, context: &mut Context<'_>) {
        let Some(making) = &self.snapshot.making else { return };
        let Some(to) = making.to else { return };
        let term_over = self.raft.leading_term() != Some(making.term);
        let caught_up = self.raft.leading().is_some_and(|leading| {
            let known = leading.progress.iter().find(|follower| follower.node == to);
            let of_use = making.force || (making.index == Index(0) && self.raft.needs_snapshot(to));
            known.is_none_or(|follower| follower.matched >= making.index && !of_use)
        });
        let taken = making.done && making.window.is_empty() && making.force;
        // A forced snapshot replaces only keys, and now the follower also lacks entries.
        let too_little = making.force && self.raft.needs_snapshot(to);
        // A follower that does not hear this node takes no chunk.
        let apart = !context.peers.connected(to);
        // The follower has the whole snapshot, and its acknowledgement may be lost.
        let resend = making.resend_after(to, context.config, context.peers);
        let unheard = making.done
            && making.window.is_empty()
            && making.moved_at.plus(unheard_after(resend)) <= context.now.mono;
        let stuck = making.taken_at.plus(stuck_after(resend)) <= context.now.mono;
        if caught_up && !planted!(LogDroppedAfterSnapshot, context.config.bug) {
            self.snapshot.catching_up = Some((to, making.made));
        }
        if term_over || caught_up || apart || taken || unheard || stuck || too_little {
            self.store.abort_snapshot();
            self.snapshot.making = None;
            if !term_over && !taken && !caught_up && !too_little {
                self.raft.snapshot_over(to, context.now.mono);
            }
        }
    }

    /// Takes the number of the chunk that a follower waits for.
    pub(crate) fn on_chunk_taken(
        &mut self,
        from: NodeId,
        taken: &InstallSnapshotReply,
        context: &Context<'_>,
    ) {
        let Some(making) = &mut self.snapshot.making else { return };
        let same = making.to == Some(from) && making.run == taken.run;
        if !same || taken.term != making.term {
            return;
        }
        // A follower that still has wrong keys will ask for others.
        if taken.refused || (taken.wanted == 0 && making.acked > 0) {
            self.store.abort_snapshot();
            self.snapshot.making = None;
            self.raft.snapshot_over(from, context.now.mono);
            return;
        }
        while making.acked < taken.wanted
            && let Some(chunk) = making.window.pop_front()
        {
            making.window_bytes -= chunk.len();
            making.acked += 1;
            (making.moved_at, making.taken_at) = (context.now.mono, context.now.mono);
        }
    }
}
