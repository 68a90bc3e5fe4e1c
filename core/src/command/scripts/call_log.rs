//! The calls of scripts, for MONITOR, `INFO commandstats`, ACL LOG and eviction.
//!
//! **Invariant: no script can tell what is noted here.** Replicas note different things.

use alloc::vec::Vec;

use crate::command::access::Denied;
use crate::command::accessed::{access_hash, accessed_by};
use crate::command::connection::{Denial, monitor_line_of};
use crate::command::spec::Spec;
use crate::command::table::CommandId;
use crate::command::transaction::Queued;
use crate::ids::Keyspace;
use crate::resp::Args;
use crate::store::Store;
use crate::time::WallTime;

/// A loop can make millions of calls. Further lines, accesses and different denials are dropped.
const MAX_LINE_BYTES: usize = 1 << 20;
const MAX_ACCESSES: usize = 64 << 10;
const MAX_DENIALS: usize = 128;

/// The calls of one script, or of all that have ended in a turn.
#[derive(Debug, Default)]
pub(crate) struct CallLog {
    /// Whether the node has a monitor.
    pub(crate) is_monitored: bool,
    /// Whether another node reports the scripts that end now.
    pub(crate) is_muted: bool,
    pub(crate) counts: Vec<CallCounts>,
    /// For monitors.
    pub(crate) lines: Vec<u8>,
    /// Each with how often it has happened.
    pub(crate) denials: Vec<(Denial, u64)>,
    /// Under LRU or LFU: the secret for [`access_hash`], and the hashes of the keys that were used.
    pub(crate) access_secret: Option<u64>,
    pub(crate) accesses: Vec<u32>,
    /// The command of the present call, and whether it has passed the checks.
    open: Option<(CommandId, bool)>,
}

/// The calls of one command. Rejected ones do not count as `calls`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallCounts {
    pub(crate) command: CommandId,
    pub(crate) calls: u64,
    pub(crate) failed: u64,
    pub(crate) rejected: u64,
}

impl CallLog {
    /// A call names a known command. One that waits for another partition begins twice.
    pub(super) fn begin(&mut self, spec: &Spec) {
        self.open.get_or_insert((spec.id, false));
    }

    /// Its user may not run it.
    pub(super) fn deny(&mut self, spec: &Spec, args: &Args<'_>, denied: Denied, user: &[u8]) {
        self.add_denial(Denial::new(spec, args, denied, user), 1);
    }

    /// It runs, at the Unix time that `now` returns.
    pub(super) fn admit(
        &mut self,
        args: &Args<'_>,
        keyspace: Keyspace,
        now: impl Fn() -> WallTime,
    ) {
        let (_, has_run) = self.open.as_mut().expect("the call has begun");
        if !core::mem::replace(has_run, true) && self.is_monitored {
            self.add_lines(|| monitor_line_of(args, keyspace, "lua", now()));
        }
    }

    /// It runs on the keys of a store.
    pub(super) fn access(&mut self, call: &Queued<'_>, store: &Store) {
        if let Some(secret) = self.access_secret.filter(|_| self.accesses.len() < MAX_ACCESSES) {
            accessed_by(call, store, &mut |key| self.accesses.push(access_hash(key, secret)));
        }
    }

    /// It has its reply.
    pub(super) fn end(&mut self, reply: &[u8]) {
        if let Some((command, has_run)) = self.open.take() {
            let [calls, failed, rejected] =
                [has_run, has_run && reply.starts_with(b"-"), !has_run].map(u64::from);
            self.add_counts(CallCounts { command, calls, failed, rejected });
        }
    }

    /// Takes all that is noted.
    pub(crate) fn take(&mut self) -> Self {
        let is_monitored = self.is_monitored;
        core::mem::replace(self, Self { is_monitored, ..Self::default() })
    }

    pub(super) fn append(&mut self, Self { counts, lines, denials, accesses, .. }: Self) {
        if self.is_muted {
            return;
        }
        self.add_lines(|| lines);
        self.accesses.extend(accesses);
        for counts in counts {
            self.add_counts(counts);
        }
        for (denial, times) in denials {
            self.add_denial(denial, times);
        }
    }

    fn add_lines(&mut self, lines: impl FnOnce() -> Vec<u8>) {
        if self.lines.len() < MAX_LINE_BYTES {
            self.lines.extend(lines());
        }
    }

    fn add_counts(&mut self, new: CallCounts) {
        let Some(sum) = self.counts.iter_mut().find(|it| it.command == new.command) else {
            return self.counts.push(new);
        };
        sum.calls += new.calls;
        sum.failed += new.failed;
        sum.rejected += new.rejected;
    }

    fn add_denial(&mut self, new: Denial, times: u64) {
        if let Some((_, sum)) = self.denials.iter_mut().find(|(known, _)| *known == new) {
            *sum += times;
        } else if self.denials.len() < MAX_DENIALS {
            self.denials.push((new, times));
        }
    }
}
