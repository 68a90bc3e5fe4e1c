//! Checkers of the whole cluster: membership, rings and progress.

pub(crate) mod arrivals_fit;
pub(crate) mod boot_grows;
pub(crate) mod catches_up;
pub(crate) mod false_suspicion;
pub(crate) mod index_is_derived;
pub mod liveness;
pub(crate) mod majority_goes_on;
pub(crate) mod members_converged;
pub(crate) mod membership_lattice;
pub(crate) mod message_loop;
pub(crate) mod older_node;
pub(crate) mod one_owner;
pub(crate) mod restraint;
pub mod rings;
pub(crate) mod short_turns;
pub(crate) mod within_budget;
