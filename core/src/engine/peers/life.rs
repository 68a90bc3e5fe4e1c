//! The life of this node: the number of a run of its process, which only grows on one disk.
//!
//! Another node may know a later life than this one. Then the disk here has forgotten it, and the
//! engine begins a life above that one.

use crate::context::Context;
use crate::engine::partitions::{Partition, Partitions};
use crate::engine::{Engine, Shared};
use crate::event::Event;
use crate::ids::{Epoch, Life, NodeId};
use crate::message::Heartbeat;
use crate::outputs::Outputs;
use crate::peers::{LivesReport, Missed};
use crate::ring::Level;

/// At each heartbeat: stores what is known of lives, if that has changed.
pub(in crate::engine) fn remember(partitions: &Partitions, context: &mut Context<'_>) {
    let is_damaged = || partitions.replicas().any(|replica| replica.base.raft().damaged());
    if context.peers.own_lives.is_old_copy() && !is_damaged() {
        context.peers.note_repaired();
    }
    store(context);
}

/// Writes what is known of lives to the log, unless that has it.
pub(super) fn store(context: &mut Context<'_>) {
    let may_store = context.ring.level() >= Level::RELEASE_0_8;
    if may_store && !context.peers.has_stored_lives {
        context.peers.has_stored_lives = true;
        context.wal.note_lives(context.peers.encode_lives(), context.now.mono);
    }
}

/// The other disk may have had lives after the `known` one, which only lost disks have heard. The
/// coming repair covers their promises, so they must count as earlier than the next life here. The
/// step shrinks with the numbers that are left, so these last for 700,000 replaced disks.
fn above_unheard(known: Life) -> Life {
    let numbers_left = u64::from(u32::MAX) - known.number();
    Life::new(known.number() + (numbers_left >> 16), 0)
}

impl Engine {
    /// Compares this life with the one that a heartbeat from another node names. Returns false if
    /// the heartbeat must wait until this life is on disk.
    pub(in crate::engine) fn check_life(
        &mut self,
        from: NodeId,
        heartbeat: &Heartbeat<'_>,
        out: &mut Outputs,
    ) -> bool {
        let Shared { peers, life, begun, ring, .. } = &mut self.shared;
        let known = heartbeat.knows;
        // An empty node of release 0.7 reports nothing at first. It knows only substitutes.
        let is_empty = heartbeat.epoch == Epoch(0) && ring.is_ready();
        let report = heartbeat.lives.or_else(|| is_empty.then(LivesReport::default));
        let Some(missed) = peers.own_lives.judge(*life, known, report) else {
            return true;
        };
        let has_begun = *begun;
        if has_begun {
            self.forget(from, known, missed, out);
        }
        has_begun
    }

    /// This disk was restored to an older state, or another disk has taken its place for a time. It
    /// may lack promises, so its partitions count as damaged. Partitions that were repaired in this
    /// life do not.
    fn forget(&mut self, from: NodeId, known: Life, missed: Missed, out: &mut Outputs) {
        let life = self.shared.life;
        out.events.push(Event::Forgot { told_by: from, life, known });
        self.shared.peers.own_lives.note_missed(missed);
        let above = match missed {
            Missed::TrustedLife => above_unheard(known),
            Missed::Substitutes => known,
        };
        self.rise(known, above, true, out);
        let context = &mut self.shared.context(out);
        self.partitions.each(context, |partition, context| partition.disk_forgot(missed, context));
        self.ring.disk_forgot(context);
        // Then the real disk can still resume, if it returns in place of this one.
        let needs_repairs = self.partitions.replicas().all(|it| it.base.raft().damaged());
        if missed == Missed::TrustedLife && needs_repairs {
            self.shared.peers.own_lives.distrust();
        }
    }

    /// Partitions refuse writes of this life if they hold writes of a later one. Then the disk was
    /// lost, and every node that knew the later life has restarted since. The replicas here have
    /// been repaired meanwhile.
    pub(in crate::engine) fn rise_if_outlived(&mut self, out: &mut Outputs) {
        let own = self.shared.life;
        let later = self.shared.outlived;
        if self.shared.begun && later != own && later.number() >= own.number() {
            out.events.push(Event::Outlived { life: own, later });
            self.rise(later, later, false, out);
        }
    }

    /// Begins the life that follows `known`, with a higher number than `above`. Forwarded commands
    /// bear numbers of the life that ends, so their outcomes are lost.
    fn rise(&mut self, known: Life, above: Life, damaged: bool, out: &mut Outputs) {
        let shared = &mut self.shared;
        let salt = shared.chance.bits() as u32;
        shared.peers.own_lives.note_end(shared.life, known);
        shared.wal.raise_life(above, salt, damaged);
        shared.life = shared.wal.life();
        shared.peers.has_stored_lives = false;
        shared.begun = false;
        self.partitions.each(&mut shared.context(out), Partition::rise);
    }
}
