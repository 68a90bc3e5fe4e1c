//! The way of an admitted command to its partitions.
//!
//! * `router`: finds the partitions of its keys, and splits it.
//! * `asked`: a command that has its place among the replies.
//! * `cluster_mode`: redirections, and reads from replicas.
//! * `ack`: writes with another ack level than `majority`.
//! * `pipelines`: sends the commands of a connection in their order, across partitions.
//! * `queries`: the questions of this engine to leaders.
//! * `departed`: withdraws the reads of clients that have left.
//! * `change_ring`: the commands that change the ring.

mod ack;
pub(super) mod asked;
mod change_ring;
pub(super) mod cluster_mode;
pub(in crate::engine) mod departed;
mod pipelines;
mod queries;
pub(in crate::engine) mod router;
