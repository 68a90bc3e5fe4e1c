//! The snapshots on a replica's own disk. It [saves](save) one from memory while it goes on, or
//! [installs](install) one from a leader. Its [feeds](super::feed) send them to followers.
//!
//! * `save`: writes a snapshot of the keys in memory to the disk.
//! * `disk_room`: whether such a snapshot fits.
//! * `install`: the follower's side of `InstallSnapshot`.
//! * `chunks`: makes the chunks of a snapshot from memory.
//! * `format`: the content of a snapshot.
//! * `advance`: advances snapshots and feeds in each turn, with the parts of the replica they need.
//! * `backup`: holds writes back for a backup, and keeps its view of the keys.

mod advance;
pub(super) mod backup;
mod chunks;
mod disk_headroom;
pub(super) mod format;
mod install;
mod save;

use alloc::boxed::Box;

use crate::context::Context;
use crate::headroom::Resource;
use crate::ids::Index;
use crate::store::Store;
use crate::time::Instant;

pub(super) use chunks::{Chunks, Contents};
pub(crate) use disk_headroom::has_headroom_on_disk;

use install::Taking;
use save::Saving;

/// The snapshots of a replica. At most one of them is under way.
#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    saving: Option<Saving>,
    taking: Option<Box<Taking>>,
    /// Whether the disk should get a snapshot.
    wanted: bool,
    /// Whether that may have the index of the newest one, which cannot be read.
    rewrites: bool,
    /// The last entry in the disk's newest snapshot. Another one of the same index would free no
    /// log.
    newest: Index,
    /// The items that writes have visited since then, beyond what their bytes in the log suggest.
    pub(crate) replay_items: u64,
    /// The store that a snapshot has just replaced, if backups still read it.
    pub(crate) replaced: Option<Box<Store>>,
}

impl Snapshots {
    /// Requests a snapshot for the disk, if entries up to `applied` make it worth while.
    pub(crate) fn want(&mut self, applied: Index) {
        self.wanted |= self.saving.is_none() && self.taking.is_none() && applied > self.newest;
    }

    /// Requests a snapshot even if no entry is newer than the last one.
    pub(super) fn want_again(&mut self) {
        if self.saving.is_none() && self.taking.is_none() {
            self.wanted = true;
            self.rewrites = true;
        }
    }

    /// Requests a snapshot that replaces the damaged one up to `index`.
    pub(crate) fn replace(&mut self, index: Index) {
        self.wanted = true;
        self.newest = index;
    }

    /// Whether one is wanted or under way.
    #[inline]
    pub(super) fn are_due(&self) -> bool {
        self.wanted || self.saving.is_some() || self.taking.is_some()
    }

    /// Bytes of the keys of the snapshot on its way in, if there is one.
    pub(crate) fn received(&self) -> Option<usize> {
        Some(self.taking.as_ref()?.snapshot.store.live_memory())
    }

    /// What the snapshot on its way in has run out of.
    pub(crate) fn lacks(&self) -> Option<Resource> {
        self.taking.as_ref()?.lacks
    }

    /// Whether a complete snapshot is on its way to the disk. Meanwhile the old log takes no
    /// entries.
    pub(crate) fn installing(&self) -> bool {
        self.taking.as_ref().is_some_and(|taking| taking.complete && !taking.force)
    }

    /// Whether the right keys have arrived and are on their way to the disk.
    pub(crate) fn has_repair(&self) -> bool {
        self.taking.as_ref().is_some_and(|taking| taking.complete && taking.force)
    }

    /// Entries after this one must stay in memory.
    pub(crate) fn hold(&self) -> Index {
        let forced = self.taking.as_ref().filter(|taking| taking.force);
        forced.map_or(Index(u64::MAX), |taking| taking.index)
    }

    #[inline]
    pub(crate) fn deadline(&self, context: &Context<'_>) -> Option<Instant> {
        let taking = self.taking.as_ref().filter(|taking| !taking.complete);
        let has_headroom = self.saving.as_ref().is_some_and(|saving| !saving.waits);
        let soonest = has_headroom.then_some(Instant(context.now.mono.0 + 1));
        Instant::earlier(taking.map(|taking| taking.silence.until(context.config)), soonest)
    }
}
