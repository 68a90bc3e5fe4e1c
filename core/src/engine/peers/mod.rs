//! The same engine of other nodes: whether it lives, and how messages reach it.

pub(super) mod boot;
pub(super) mod heartbeats;
pub(super) mod leaders;
pub(super) mod neighbours;
pub(super) mod relay;
