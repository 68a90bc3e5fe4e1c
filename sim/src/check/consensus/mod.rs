//! Checkers of consensus: terms, votes, logs and commits.

pub mod applied_monotonic;
pub mod best_copy_leads;
pub mod commit_is_final;
pub(crate) mod committed_immutable;
pub mod config_overlap;
pub mod damage_remembered;
pub mod durable_quorum;
pub(crate) mod election_safety;
pub(crate) mod history_kept;
pub mod leader_completeness;
pub mod learner_not_ahead;
pub(crate) mod lease_is_alone;
pub(crate) mod log_matching;
pub mod match_index;
pub(crate) mod promise_is_durable;
pub mod repair_is_new;
pub(crate) mod round_is_fresh;
pub mod state_equal;
pub mod state_machine_safety;
pub mod term_monotonic;
pub mod term_start_kept;
pub(crate) mod vote_is_earned;
