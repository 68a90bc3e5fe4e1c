//! The subcommands of `driftless-sim`.

pub(super) mod replay;
pub(super) mod shrink;
pub(super) mod small;
pub(super) mod starts;
pub(super) mod swarm;
pub(super) mod unfair;
pub(super) mod view;
