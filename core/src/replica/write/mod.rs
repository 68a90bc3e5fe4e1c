//! The way of a write into the log, at the leader.
//!
//! * `propose`: collects the writes of a turn, and proposes them as one entry.
//! * `backlog`: bounds the work that waits in the log.
//! * `held`: commands that wait for a lock, or for a client that was just unblocked.
//! * `step_down`: a deposed leader passes the commands of its own clients on.

pub(super) mod backlog;
pub(super) mod held;
pub(super) mod propose;
pub(super) mod step_down;
