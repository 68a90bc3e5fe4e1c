//! A replica's part in changes of the ring.
//!
//! * `moves`: the move of a replica to another node.
//! * `reshard`: a change of the number of partitions.
//! * `closing`: a change of a keyspace's kind.
//! * `demand`: notices that another node should lead.

pub(super) mod closing;
pub(super) mod demand;
mod moves;
pub(super) mod reshard;
