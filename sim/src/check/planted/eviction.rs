//! The planted bugs of eviction.

use driftless_core::config::Bug;

use super::{Planted, REPLAY, STATE, planted};

pub(super) const EVICTION: &[Planted] = &[
    planted(Bug::EvictedByName, &[REPLAY], "a write of a key that the leader has chosen"),
    planted(Bug::ReplicaEvictsAlone, &[STATE, REPLAY], "a follower that is short of memory"),
];
