//! Fits the length of leases to the time that commits take, and renews them for dense reads.
//!
//! After a crash, writes wait for the end of the old lease, so it should be short. But only a
//! commit renews it, and without it each read needs a round trip. So it must outlast a few commits.
//!
//! `raft::lease` says when a lease holds, and why a read may rely on it. The choices
//! here decide only how fast reads and failovers are.

use crate::config::{self, Fsync};
use crate::context::Context;
use crate::entry::Kind;
use crate::replica::base::Base;
use crate::replica::read::read_pace::ReadPace;
use crate::replica::read::reads::Reads;
use crate::time::{Instant, Span};

/// A lease should last this many commits: it is renewed when half of it is over.
const COMMITS_IN_LEASE: u64 = 3;

/// A lease is halved once no commit has needed it for this long. Each change costs a synced entry.
/// Where other entries are not synced, that one may be a slow commit itself.
fn calm_time(fsync: Fsync) -> Span {
    Span::millis(if fsync == Fsync::Always { 10_000 } else { 600_000 })
}

/// What a leader knows to fit and renew its lease.
#[derive(Debug, Default)]
pub(in crate::replica) struct Lease {
    fit: LeaseFit,
    read_pace: ReadPace,
}

/// The length of leases that a replica wants while it leads.
#[derive(Debug, Default)]
struct LeaseFit {
    /// How often the shortest lease is doubled.
    doublings: u32,
    /// When a commit last needed that length, or the length last changed.
    needed_at: Instant,
}

/// The limits for the length of a lease.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    shortest: Span,
    longest: Span,
}

impl LeaseFit {
    /// The length between the shortest and the longest.
    fn length(&self, bounds: Bounds) -> Span {
        let Bounds { shortest, longest } = bounds;
        assert!(shortest <= longest, "the settings limit a lease");
        Span(shortest.0.saturating_mul(1 << self.doublings)).min(longest)
    }

    /// Grows at once for a slow commit. Shrinks by one step once a `calm` time has had no commit
    /// that needed the present length.
    fn note_commit(&mut self, took: Span, now: Instant, calm: Span, bounds: Bounds) {
        let needed = Span(took.0 * COMMITS_IN_LEASE).min(bounds.longest);
        while self.length(bounds) < needed {
            self.doublings += 1;
        }
        let Some(fewer) = self.doublings.checked_sub(1) else { return };
        let shorter = Span(bounds.shortest.0 << fewer);
        if shorter < needed {
            self.needed_at = now;
        } else if now.since(self.needed_at) >= calm {
            self.doublings = fewer;
            self.needed_at = now;
        }
    }
}

impl Lease {
    /// The length of leases that this replica writes into the log.
    pub(in crate::replica) fn wanted_length(&self, base: &Base, context: &Context<'_>) -> Span {
        self.fit.length(lease_bounds(base, context))
    }

    /// After a commit, proposes another length of leases if that fits better.
    pub(in crate::replica) fn fit(&mut self, base: &mut Base, context: &mut Context<'_>) {
        let Some(took) = base.raft.take_commit_time() else { return };
        let bounds = lease_bounds(base, context);
        if bounds.shortest == bounds.longest || context.config.reads != config::Reads::Lease {
            return;
        }
        self.fit.note_commit(took, context.now.mono, calm_time(context.config.fsync), bounds);
        if base.batch.is_empty()
            && let Some(config) =
                base.raft.with_lease(self.wanted_length(base, context), context.config)
        {
            base.propose_entry(Kind::Config, |entry| config.put(entry), context);
        }
    }

    /// Whether the lease holds for a read. If not, the read needs the round of this turn.
    pub(super) fn covers_read(
        &mut self,
        base: &mut Base,
        reads: &mut Reads,
        context: &mut Context<'_>,
    ) -> bool {
        if context.config.reads != config::Reads::Lease {
            return false;
        }
        self.read_pace.note_read();
        let holds = base.raft.lease_holds(context.now.mono, context.config);
        if !holds {
            let round = reads.round_of_turn(base);
            self.read_pace.time_round(base.raft.term(), round, context.now.mono);
        }
        holds
    }

    /// Appends an entry if half of the lease is over and reads are dense: more of them are likely,
    /// and a lease makes them free.
    pub(in crate::replica) fn renew(&mut self, base: &mut Base, context: &mut Context<'_>) {
        let raft = &base.raft;
        let now = context.now.mono;
        self.read_pace.end_round(raft.term(), || raft.confirmed_round(), now);
        let reads_are_dense = self.read_pace.end_turn(now, context.config.lease_floor());
        if !reads_are_dense {
            return;
        }
        let length = context.config.timing.lease.min(raft.logged_lease());
        let is_half_over = raft.lease_age(now).is_none_or(|age| age > Span(length.0 / 2));
        // Any entry renews the lease when it commits, so one that is on its way is enough.
        let is_idle = raft.commit() == raft.log.last() && base.batch.is_empty();
        if is_half_over && is_idle && base.accepts() {
            base.propose_plain(Kind::Open, context);
        }
    }
}

/// The shortest and the longest lease of this replica.
fn lease_bounds(base: &Base, context: &Context<'_>) -> Bounds {
    let longest = context.config.timing.lease;
    // No successor waits for a replica that is alone, so a short lease would gain nothing.
    let shortest =
        if base.raft.config().is_alone() { longest } else { context.config.lease_floor() };
    Bounds { shortest, longest }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_grows_at_once_and_shrinks_after_a_calm_time() {
        let mut fit = LeaseFit::default();
        let bounds = Bounds { shortest: Span::millis(100), longest: Span::millis(350) };
        // The second of a commit, its milliseconds, and the lease afterwards.
        let table = [
            (1, 33, 100),
            (2, 34, 200),
            (3, 900, 350),
            (12, 67, 350),
            (21, 66, 350),
            (22, 66, 200),
            (31, 1, 200),
            (32, 1, 100),
            (99, 1, 100),
        ];
        for (second, took, lease) in table {
            let now = Instant(Span::millis(1_000 * second).0);
            fit.note_commit(Span::millis(took), now, calm_time(Fsync::Always), bounds);
            assert_eq!(fit.length(bounds), Span::millis(lease), "at {second} s");
        }
    }
}
