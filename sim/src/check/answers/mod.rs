//! Checkers of the answers that clients get.

pub mod acl_enforced;
pub mod appended_once;
pub mod as_documented;
pub mod as_modelled;
pub mod bounded;
pub mod cache_is_fresh;
pub mod delivered;
pub mod error_fits;
pub mod evicts_by_policy;
pub mod exactly_once;
pub mod heard;
pub mod linearizable;
pub mod one_holder;
pub mod one_moment;
pub mod popped;
pub mod reply_matches_commit;
pub(crate) mod retry_is_safe;
pub mod search;
pub mod ttl_bounds;
pub mod unix_time_kept;
pub mod users_known;
pub mod wait_is_true;
pub mod waiter_first;
pub mod watch_guarantees;
pub mod whole_answer;
pub mod whole_transaction;
