//! Transactions on the keys of several partitions. `core/TRANSACTIONS.md` has the protocol; this
//! module has all of it that needs neither messages nor a log.
//!
//! * At the coordinator: a `batch` schedules the `execution` of each transaction, which `spread`s
//!   its commands and each `query` into `call`s, and collects these in `rounds`.
//! * At a participant: a `draft` runs the calls, some with `copies` of foreign keys, some on
//!   `all_keys`, some for a `derived` value or an `excerpt`.
//! * At all replicas: the `operations` of the logs, which apply a `write_set`.
//! * At the client's engine: a `read` needs no locks, thanks to its `horizons`. A `dependent` one
//!   makes the same calls. Commands in a row form a `pipeline_as_transaction`.

mod all_keys;
mod batch;
mod call;
mod copies;
mod dependent;
mod derived;
mod draft;
mod excerpt;
mod execution;
mod horizons;
mod operations;
mod pending;
mod pipeline_as_transaction;
mod query;
mod read;
mod rounds;
mod spread;
mod write_set;

pub(crate) use batch::{Batch, BatchLimits, Next};
pub(super) use call::Command;
pub(crate) use call::{accessed_by_calls, each_command};
pub(super) use dependent::CALLS_RO;
pub(crate) use draft::{Draft, DraftLimits, Ran};
pub(crate) use excerpt::Excerpt;
pub(crate) use execution::{Execution, Host};
pub(crate) use horizons::{Horizons, dated_replies};
pub(crate) use operations::{LOCKED, Step, meets_locks, refuses_locked};
pub(crate) use read::{Pass, ReadAcross};
pub(crate) use rounds::Site;
pub(crate) use write_set::{LongWriteSet, WriteSet};

use crate::command::operation::names_its_keys;
use crate::command::spec::Spec;
use crate::resp::Args;

pub(crate) const TOO_LARGE: &str = "ERR the transaction is too large to span partitions; nothing \
    was done. Split it, give its keys one {hash tag}, or raise --max-result-bytes";

/// The reply to a transaction with a failed participant. The engine of its client tries again.
pub(crate) const UNAVAILABLE: &str =
    "CLUSTERDOWN A partition of the transaction is unavailable; nothing was done";

/// Whether a command may use keys of several partitions.
pub(crate) fn may_cross(spec: &Spec, args: &Args<'_>) -> bool {
    let is_known = !spec.keys.is_empty() || all_keys::includes(spec) || spec.changes_indexes();
    let is_known = is_known || spec.uses_texts() || spec.is_query();
    spec.runs_script() || names_its_keys(spec, args) || is_known
}
