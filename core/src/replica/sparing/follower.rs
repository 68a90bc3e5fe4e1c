//! The side of a follower that is short of disk.

use crate::context::Context;
use crate::headroom::Occupancy;
use crate::message::{self, AppendEntries, DiskShare, Message};
use crate::raft::Raft;
use crate::replica::base::Base;
use crate::replica::feed::lag::Lag;
use crate::replica::snapshot::Snapshots;
use crate::replica::sparing::Sparing;

/// This part of the disk is in no share. It takes votes, rings and the headers of records.
const UNSHARED_PART: u64 = 32;

/// Whether the entries of an append may be written. Otherwise the append counts as lost. A replica
/// that lacks no committed entry takes all: the checks of clients' writes keep its reserve.
#[inline]
pub(in crate::replica) fn takes(
    append: &AppendEntries<'_>,
    raft: &Raft,
    context: &mut Context<'_>,
) -> bool {
    append.commit <= raft.log.last()
        || append.entries.is_empty()
        || context.peers.headrooms.disk_allowance.take(append.entries.len())
}

impl Sparing {
    /// Notes whether it is behind, and tells its leader what it can take.
    pub(super) fn review_as_follower(
        &mut self,
        base: &Base,
        snapshot: &Snapshots,
        lag: &Lag,
        replicas: u64,
        context: &mut Context<'_>,
    ) {
        let Base { id, raft, store, .. } = base;
        let me = context.config.node;
        let is_out = context.is_out_of_disk(me);
        // After a full disk, a replica stays behind until it is close to its leader again.
        let was_set_back = is_out || self.is_behind;
        self.is_behind = was_set_back && !lag.is_close(context.now.mono);
        self.is_active = self.is_behind;
        // A copy on its way in makes the figures void.
        let leader = raft.leader().filter(|_| is_out && snapshot.received().is_none());
        if let Some(leader) = leader
            && self.may_tell(context)
        {
            let headroom = context.peers.headrooms.of(me).expect("it is out of disk by its report");
            let data = store.live_memory() as u64;
            let free = share_of(headroom, data, replicas);
            let share = DiskShare { partition: *id, commit: raft.commit(), data, free };
            message::send(&mut context.out.sends, leader.0, &Message::DiskShare(share));
        }
    }
}

/// The free disk for one of `replicas`, with this much `data`. Half of it is split evenly, and half
/// by size. So all leaders together send no more than fits.
fn share_of(headroom: &Occupancy, data: u64, replicas: u64) -> u64 {
    let half = headroom.free_disk().saturating_sub(headroom.disk / UNSHARED_PART) / 2;
    let by_size =
        u128::from(half) * u128::from(data) / u128::from(headroom.used.data.max(data).max(1));
    half / replicas + by_size as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::headroom::{Policy, Usage};

    #[test]
    fn the_shares_of_all_replicas_fit_into_the_free_disk() {
        let used = Usage { data: 1_000, snapshots: 900, log: 1_000, ..Usage::default() };
        let headroom =
            Occupancy { memory: u64::MAX, policy: Policy::NoEviction, disk: 3_200, used };
        assert_eq!([0, 250, 750].map(|data| share_of(&headroom, data, 3)), [200, 350, 650]);
        assert_eq!(share_of(&Occupancy { disk: 1, ..headroom }, 1_000, 1), 0);
    }
}
