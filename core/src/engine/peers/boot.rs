//! The boot of this node: the number of a run of its process, which only grows on one disk.
//!
//! Another node may know a later boot than this one. Then the disk here has forgotten it, and the
//! engine begins a boot above that one.

use crate::context::Context;
use crate::engine::partitions::{Partition, Partitions};
use crate::engine::{Engine, Shared};
use crate::event::Event;
use crate::ids::{Boot, Epoch, NodeId};
use crate::message::Heartbeat;
use crate::outputs::Outputs;
use crate::peers::{BootsReport, Missed};
use crate::ring::Level;

/// At each heartbeat: stores what is known of boots, if that has changed.
pub(in crate::engine) fn remember(partitions: &Partitions, context: &mut Context<'_>) {
    let is_damaged = || partitions.replicas().any(|replica| replica.base.raft().damaged());
    if context.peers.own_boots.is_old_copy() && !is_damaged() {
        context.peers.note_repaired();
    }
    store(context);
}

/// Writes what is known of boots to the log, unless that has it.
pub(super) fn store(context: &mut Context<'_>) {
    let may_store = context.ring.level() >= Level::RELEASE_0_8;
    if may_store && !context.peers.has_stored_boots {
        context.peers.has_stored_boots = true;
        context.wal.note_boots(context.peers.encode_boots(), context.now.mono);
    }
}

/// The other disk may have had boots after the `known` one, which only lost disks have heard. The
/// coming repair covers their promises, so they must count as earlier than the next boot here. The
/// step shrinks with the numbers that are left, so these last for 700,000 replaced disks.
fn above_unheard(known: Boot) -> Boot {
    let numbers_left = u64::from(u32::MAX) - known.number();
    Boot::new(known.number() + (numbers_left >> 16), 0)
}

impl Engine {
    /// Compares this boot with the one that a heartbeat from another node names. Returns false if
    /// the heartbeat must wait until this boot is on disk.
    pub(in crate::engine) fn check_boot(
        &mut self,
        from: NodeId,
        heartbeat: &Heartbeat<'_>,
        out: &mut Outputs,
    ) -> bool {
        let Shared { peers, boot, begun, ring, .. } = &mut self.shared;
        let known = heartbeat.knows;
        // An empty node of release 0.7 reports nothing at first. It knows only substitutes.
        let is_empty = heartbeat.epoch == Epoch(0) && ring.is_ready();
        let report = heartbeat.boots.or_else(|| is_empty.then(BootsReport::default));
        let Some(missed) = peers.own_boots.judge(*boot, known, report) else {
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
    /// boot do not.
    fn forget(&mut self, from: NodeId, known: Boot, missed: Missed, out: &mut Outputs) {
        let boot = self.shared.boot;
        out.events.push(Event::Forgot { told_by: from, boot, known });
        self.shared.peers.own_boots.note_missed(missed);
        let above = match missed {
            Missed::TrustedBoot => above_unheard(known),
            Missed::Substitutes => known,
        };
        self.rise(known, above, true, out);
        let context = &mut self.shared.context(out);
        self.partitions.each(context, |partition, context| partition.disk_forgot(missed, context));
        self.ring.disk_forgot(context);
        // Then the real disk can still resume, if it returns in place of this one.
        let needs_repairs = self.partitions.replicas().all(|it| it.base.raft().damaged());
        if missed == Missed::TrustedBoot && needs_repairs {
            self.shared.peers.own_boots.distrust();
        }
    }

    /// Partitions refuse writes of this boot if they hold writes of a later one. Then the disk was
    /// lost, and every node that knew the later boot has restarted since. The replicas here have
    /// been repaired meanwhile.
    pub(in crate::engine) fn rise_if_outlived(&mut self, out: &mut Outputs) {
        let own = self.shared.boot;
        let later = self.shared.outlived;
        if self.shared.begun && later != own && later.number() >= own.number() {
            out.events.push(Event::Outlived { boot: own, later });
            self.rise(later, later, false, out);
        }
    }

    /// Begins the boot that follows `known`, with a higher number than `above`. Forwarded commands
    /// bear numbers of the boot that ends, so their outcomes are lost.
    fn rise(&mut self, known: Boot, above: Boot, damaged: bool, out: &mut Outputs) {
        let shared = &mut self.shared;
        let salt = shared.rng.bits() as u32;
        shared.peers.own_boots.note_end(shared.boot, known);
        shared.wal.raise_boot(above, salt, damaged);
        shared.boot = shared.wal.boot();
        shared.peers.has_stored_boots = false;
        shared.begun = false;
        self.partitions.each(&mut shared.context(out), Partition::rise);
    }
}
