//! Checkers of the whole cluster: membership, rings and progress.

pub(crate) mod arrivals_fit;
pub(crate) mod catches_up;
pub mod false_suspicion;
pub(crate) mod index_is_derived;
pub mod life_grows;
pub mod liveness;
pub(crate) mod majority_goes_on;
pub mod members_converged;
pub mod membership_lattice;
pub mod message_loop;
pub(crate) mod older_node;
pub mod one_owner;
pub mod restraint;
pub mod rings;
pub(crate) mod short_turns;
pub(crate) mod within_budget;
