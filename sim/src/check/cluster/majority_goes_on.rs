//! **`MajorityGoesOn`**: one full disk stops no write of a majority with room, takes no more of
//! them, and catches up by itself once it has room.
//!
//! `world` fills the disk of a leader or a follower in a settled cluster. Then:
//!
//! * every write succeeds, at every node, and the full node serves its value;
//! * the log of the full node does not grow, and that in the leader's memory keeps its limit;
//! * while the others are too few, growing writes get `OOM`, and deletes succeed if a copy fits;
//! * if it does not, deletes and reads still get a reply;
//! * a full node that lags does not pass for one that has caught up;
//! * the node is level again after it gets more disk, or after the deletes of its keys.
//!
//! Finds: `FullFollowerStopsWrites`, `FullFollowerIsFed`, `FullLeaderStays`,
//! `NeededFollowerSpared`, `DeletesMissFullFollower`, `FullFollowerStaysReady`.

/// The name in violations.
pub(crate) const NAME: &str = "MajorityGoesOn";
