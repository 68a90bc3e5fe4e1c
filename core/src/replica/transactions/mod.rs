//! A leader's part in transactions across partitions. `core/TRANSACTIONS.md` has the protocol.
//!
//! * `participant`: locks keys, and logs its write set of the result.
//! * `drafting`: runs the rounds of a batch on a draft.
//! * `submissions`: the transactions that wait at the coordinator.

mod drafting;
pub(super) mod participant;
pub(crate) mod submissions;
