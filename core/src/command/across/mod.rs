//! Transactions on the keys of several partitions. `core/TRANSACTIONS.md` has the protocol; this
//! module has all of it that needs neither messages nor a log.
//!
//! * At the coordinator: a `batch` schedules the `execution` of each transaction, which `spread`s
//!   its commands into `call`s, and collects these in `rounds`.
//! * At a participant: a `draft` runs the calls, some of them with `copies` of foreign keys.
//! * At all replicas: the `operations` of the logs.

mod batch;
mod call;
mod copies;
mod draft;
mod execution;
mod operations;
mod rounds;
mod spread;

pub(crate) use batch::{Batch, BatchLimits, Next};
pub(super) use call::Command;
pub(crate) use call::each_command;
pub(crate) use draft::{Draft, DraftLimits};
pub(crate) use execution::{Execution, Host};
pub(crate) use operations::{LOCKED, Piece, Step, meets_locks, refuses_locked};

use crate::command::operation::names_its_keys;
use crate::command::spec::Spec;
use crate::resp::Args;

/// The most bytes of calls, results and built values in a batch. It is also the budget of each
/// call in a piece, and so part of the format of the log.
pub(crate) const MOST_BYTES: usize = 16 << 20;

pub(crate) const TOO_LARGE: &str = "ERR the transaction is too large to span partitions; nothing \
    was done. Split it, or give its keys one {hash tag}";

/// Whether a command may use keys of several partitions. Patterns and commands on all keys may not.
pub(crate) fn may_cross(spec: &Spec, args: &Args<'_>) -> bool {
    spec.runs_script() || names_its_keys(spec, args)
}
