//! A batch: transactions that share their locks, their rounds and their decision.
//!
//! **Invariant: a transaction makes no call while an earlier one that shares a lock with it may
//! make more.** So the drafts see the transactions as if they ran one by one, in their order.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::across::TOO_LARGE;
use crate::command::across::copies::SAME_TIME_MS;
use crate::command::across::excerpt::{Excerpt, Excerpts};
use crate::command::across::execution::{Execution, Host, Setback};
use crate::command::across::rounds::{Rounds, Site, Terms};
use crate::command::scripts::Publication;
use crate::config::EngineConfig;
use crate::ids::{Key, PartitionId};
use crate::ring::Ring;
use crate::rope::Bytes;
use crate::store::{KeySet, LockSet};
use crate::time::Span;

/// What a batch needs next.
#[derive(Debug)]
pub(crate) enum Next {
    /// The results of the awaited sites.
    Round,
    /// Another turn, for a script.
    Turn,
    /// New locks and drafts: see [`Batch::restart`].
    Restart,
    /// Its decision, with the reply to each transaction and the messages of scripts.
    Decision(Vec<Vec<u8>>, Vec<Publication>),
}

/// The transactions that the coordinator runs.
#[derive(Debug)]
pub(crate) struct Batch {
    transactions: Vec<Execution>,
    rounds: Rounds,
    excerpts: Excerpts,
    limits: BatchLimits,
    /// Whether some transactions have had to leave it, or have failed alone.
    was_bisected: bool,
    /// Whether its only transaction has outgrown [`BatchLimits::usual`].
    is_serial: bool,
}

/// The most bytes of calls and results in a batch. If it is shared, its Lua heaps count too.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchLimits {
    /// As long as all participants run their calls at the same time.
    pub(crate) usual: usize,
    /// For one transaction that has outgrown that. It is no less.
    pub(crate) serial: usize,
}

impl Batch {
    /// With `is_whole`, it locks whole partitions before any of its scripts has needed that.
    pub(crate) fn new(
        mut transactions: Vec<Execution>,
        ring: &Ring,
        limits: BatchLimits,
        is_whole: bool,
    ) -> Self {
        // A query reads the frozen indexes, so it begins the next batch rather than follow a write.
        let first_writer = transactions.iter().position(Execution::may_write);
        let is_late = |(at, it): (usize, &Execution)| {
            it.has_query && first_writer.is_some_and(|writer| writer < at)
        };
        if let Some(query) = transactions.iter().enumerate().position(is_late) {
            transactions.truncate(query);
        }
        let is_whole = is_whole && transactions.iter().any(|it| it.has_script);
        let partitioning = *ring.partitioning();
        let seed = transactions.first().map_or(0, |it| it.seed);
        let terms = Terms { partitioning, is_whole, max: 0, tells_most: false, seed };
        let rounds = Rounds::new(terms);
        let excerpts = Excerpts::default();
        let mut batch =
            Self { transactions, rounds, excerpts, limits, was_bisected: false, is_serial: false };
        batch.restart();
        batch
    }

    /// Forgets all calls.
    pub(crate) fn restart(&mut self) {
        self.transactions.iter_mut().for_each(Execution::restart);
        let BatchLimits { usual, serial } = self.limits;
        let terms = self.rounds.terms;
        let max = if self.is_serial { serial } else { usual };
        let tells_most = max < serial;
        let is_whole = terms.is_whole || self.roams();
        self.rounds = Rounds::new(Terms { is_whole, max, tells_most, ..terms });
        self.excerpts = Excerpts::default();
        let mut hashes: BTreeMap<PartitionId, BTreeSet<u32>> = BTreeMap::new();
        for transaction in &self.transactions {
            for (id, hash) in &transaction.locks {
                hashes.entry(*id).or_default().extend((!is_whole).then_some(*hash));
            }
            hashes.extend(transaction.reached.iter().map(|id| (*id, BTreeSet::new())));
        }
        for (id, hashes) in hashes {
            self.rounds.join(id, LockSet::encode(&hashes));
        }
    }

    /// Whether a transaction uses keys that it has not named.
    fn roams(&self) -> bool {
        self.transactions.iter().any(|it| !it.reached.is_empty())
    }

    /// Whether its scripts have done that. `None` if it has no script.
    pub(crate) fn has_roaming_script(&self) -> Option<bool> {
        let scripts = self.transactions.iter().filter(|it| it.has_script);
        scripts.map(|it| !it.reached.is_empty()).max()
    }

    /// The bytes of calls and results that it may hold.
    pub(crate) fn max(&self) -> usize {
        self.rounds.terms.max
    }

    /// Whether each round has to go to one engine of one node after the other.
    pub(crate) fn is_serial(&self) -> bool {
        self.is_serial
    }

    /// Whether it needs no further results, because it has to restart anyway.
    pub(crate) fn is_too_large(&self) -> bool {
        self.rounds.is_too_large()
    }

    /// How many transactions the next batch should have at most, if this one `had` that limit.
    pub(crate) fn next_len(&self, had: usize) -> usize {
        let is_heavy = self.rounds.peak > self.limits.usual / 2;
        if self.was_bisected || is_heavy { self.transactions.len() } else { had.saturating_mul(2) }
    }

    pub(crate) fn sites(&self) -> &BTreeMap<PartitionId, Site> {
        &self.rounds.sites
    }

    /// The transactions that run.
    pub(crate) fn running(&self) -> usize {
        self.transactions.iter().map(Execution::requests).sum()
    }

    /// Lets the first round bring excerpts from remote participants, if later rounds may use them.
    pub(crate) fn ask_for_excerpts(&mut self, is_remote: impl Fn(PartitionId) -> bool) {
        let partitioning = self.rounds.terms.partitioning;
        let are_useful = self.transactions.iter().any(|it| it.wants_excerpts() && it.is_open())
            && self.sites().keys().any(|id| is_remote(*id));
        if !are_useful || self.was_bisected {
            return;
        }
        let mut wanted: BTreeMap<PartitionId, KeySet> = BTreeMap::new();
        for transaction in &self.transactions {
            transaction.each_key(|key| {
                let home = partitioning.home_of(key);
                if is_remote(home) {
                    wanted.entry(home).or_default().insert((key.keyspace, key.name.to_vec()));
                }
            });
        }
        self.excerpts = Excerpts::ask(wanted, &mut self.rounds);
    }

    /// See [`Excerpts::take`].
    pub(crate) fn take_excerpt(
        &mut self,
        id: PartitionId,
        config: &EngineConfig,
    ) -> Option<Excerpt> {
        self.excerpts.take(id, &mut self.rounds, config)
    }

    /// See [`Rounds::address_leaders`].
    pub(crate) fn address_leaders(&mut self) {
        self.rounds.address_leaders();
    }

    /// See [`Rounds::take`].
    pub(crate) fn take(
        &mut self,
        round: (PartitionId, Option<u32>),
        results: &Bytes,
    ) -> Result<(), Malformed> {
        self.rounds.take(round, results)
    }

    /// All participants have taken their locks within this time.
    pub(crate) fn note_lock_gap(&mut self, gap: Span) {
        self.rounds.lock_gap = Some(gap);
    }

    /// Notes the age of its first locks, which decides whether a script may add further ones.
    pub(crate) fn note_age(&mut self, age: Span) {
        self.rounds.has_old_locks = age > Span::millis(SAME_TIME_MS);
    }

    /// Refuses the transactions that need a partition. The batch has to restart.
    pub(crate) fn do_without(&mut self, partition: PartitionId, error: &str) {
        for transaction in &mut self.transactions {
            if transaction.partitions().any(|other| other == partition) {
                transaction.fail(error);
            }
        }
    }

    /// Some transaction has caused an error, or all of them together. Leaves the later half to the
    /// next batches, until one is alone. The batch has to restart.
    pub(crate) fn bisect(&mut self, error: &str) {
        self.was_bisected = true;
        let has_headroom = self.limits.usual < self.limits.serial;
        let may_grow = error == TOO_LARGE && has_headroom && self.running() == 1;
        match &mut self.transactions[..] {
            [_] if may_grow && !self.is_serial => self.is_serial = true,
            // It may fit without them.
            [_] if error == TOO_LARGE && !self.excerpts.is_empty() => {}
            [alone] => _ = alone.fail(error),
            _ => self.transactions.truncate(self.transactions.len() / 2),
        }
    }

    /// Leaves the last transactions and pipelined commands to later batches, unless they have
    /// begun.
    pub(crate) fn cut_short(&mut self) {
        let begun = self.transactions.iter().rposition(Execution::has_begun);
        self.transactions.truncate(begun.unwrap_or(0) + 1);
        self.transactions.iter_mut().for_each(Execution::cut_short);
    }

    /// Clients wait for these keys of a partition. Returns whether a pipeline has become shorter
    /// for them. Then the batch has to restart.
    pub(crate) fn yield_to_waiters(&mut self, id: PartitionId, awaited: LockSet<'_>) -> bool {
        let partitioning = self.rounds.terms.partitioning;
        let is_awaited = |key: Key<'_>| awaited.covers(key.name) && partitioning.home_of(key) == id;
        let shortened = self.transactions.iter_mut().map(|it| it.yield_to_waiters(is_awaited));
        shortened.fold(false, |any, one| any | one)
    }

    /// Lets the transactions go on. No round may be on its way.
    pub(crate) fn advance(&mut self, host: &mut Host<'_>) -> Next {
        self.try_advance(host).unwrap_or(Next::Restart)
    }

    fn try_advance(&mut self, host: &mut Host<'_>) -> Result<Next, Setback> {
        let Terms { max, is_whole, .. } = self.rounds.terms;
        let Self { transactions, rounds, .. } = self;
        let mut busy = BTreeSet::new();
        let mut is_open = false;
        let mut heaps = 0;
        // A transaction that runs alone has the usual heap limit, so its heap does not count here.
        let shares = transactions.len() > 1;
        let is_too_large =
            |it: &Rounds, heaps| it.is_too_large() || shares && it.bytes + heaps > max;
        for transaction in transactions.iter_mut().filter(|it| it.is_open()) {
            // One that may use any key runs alone.
            let is_alone = is_whole && (transaction.has_script || !transaction.reached.is_empty());
            if is_too_large(rounds, heaps) || is_alone && is_open {
                break;
            }
            if busy.is_disjoint(&transaction.locks) {
                transaction.advance(rounds, Some(host))?;
            }
            heaps += transaction.heap();
            if transaction.is_open() {
                is_open = true;
                if is_alone {
                    break;
                }
                busy.extend(&transaction.locks);
            }
        }
        if is_too_large(rounds, heaps) {
            self.bisect(TOO_LARGE);
            return Err(Setback);
        }
        if rounds.is_waiting() {
            return Ok(Next::Round);
        }
        if is_open {
            return Ok(Next::Turn);
        }
        let mut published = Vec::new();
        let replies = transactions.iter_mut().map(|it| it.conclude(rounds, &mut published));
        let replies: Vec<_> = replies.collect::<Result<_, _>>()?;
        if replies.iter().map(Vec::len).sum::<usize>() > max {
            self.bisect(TOO_LARGE);
            return Err(Setback);
        }
        Ok(Next::Decision(replies, published))
    }
}
