//! Everything that reads a partition.
//!
//! * `reads`: linearizable reads, by a lease or by the heartbeat round of `ReadIndex`.
//! * `lookup`: runs one read on the store.
//! * `lease_length`: the length of leases. Their rule is in `raft::lease`.
//! * `read_pace`: whether reads are dense enough to renew a lease.
//! * `read_order`: the order of the reads of a connection.
//! * `touched`: the entries for which a read has to wait.
//! * `freshness`: how old the state of a follower may be, for READONLY.
//! * `unapplied`: the keys that such a follower must not read yet.
//! * `queries`: the questions of engines, such as that of WAIT.
//! * `changes`: the history of changes, for watchers.
//! * `tracking`: the changed keys, for CLIENT TRACKING.
//!
//! A READONLY read at a follower does not pass through `reads`. The engine checks `freshness` and
//! `unapplied` in `engine/clients/route/cluster_mode.rs`, and then calls
//! [`Replica::reply_from_applied`](super::Replica::answer_from_applied), which is in `changes`.

pub(super) mod changes;
pub(super) mod freshness;
pub(super) mod lease_length;
mod lookup;
pub(super) mod queries;
pub(super) mod read_order;
mod read_pace;
pub(super) mod reads;
pub(super) mod touched;
pub(super) mod tracking;
pub(super) mod unapplied;
