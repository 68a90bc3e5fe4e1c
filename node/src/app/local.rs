//! A cluster on this machine: `cluster` and `demo`.

pub(super) mod cluster;
pub(super) mod demo;
pub(super) mod removed;
pub(super) mod status;
