//! A batch: transactions that share their locks, their rounds and their decision.
//!
//! **Invariant: a transaction makes no call while an earlier one that shares a lock with it may
//! make more.** So the drafts see the transactions as if they ran one by one, in their order.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::across::execution::{Execution, Host, Setback};
use crate::command::across::rounds::{Rounds, Site};
use crate::command::across::{MOST_BYTES, TOO_LARGE};
use crate::command::scripts::Publication;
use crate::config::Flaw;
use crate::ids::PartitionId;
use crate::placement::Partitioning;
use crate::store::LockSet;
use crate::time::Span;

/// All other transactions wait for these rounds.
const MOST_ROUNDS: usize = 4_096;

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
    limits: BatchLimits,
    /// Whether some transactions have had to leave it, or have failed alone.
    was_bisected: bool,
}

/// The most bytes of calls, results and Lua heaps in a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchLimits {
    /// For one transaction, and for several.
    pub(crate) alone: usize,
    pub(crate) shared: usize,
    /// Whether participants can be told the second, so that they stop in time.
    pub(crate) tells_shared: bool,
}

impl Batch {
    pub(crate) fn new(
        transactions: Vec<Execution>,
        partitioning: &Partitioning,
        limits: BatchLimits,
    ) -> Self {
        let rounds = Rounds::new(partitioning, BTreeMap::new());
        let mut batch = Self { transactions, rounds, limits, was_bisected: false };
        batch.restart();
        batch
    }

    /// Forgets all calls.
    pub(crate) fn restart(&mut self) {
        let whole = self.transactions.iter().flat_map(|it| &it.whole).copied().collect();
        self.transactions.iter_mut().for_each(|transaction| transaction.restart(&whole));
        self.rounds = Rounds::new(&self.rounds.partitioning, sites_of(&self.transactions));
        let most = self.most();
        if self.limits.tells_shared && most < self.limits.alone.min(MOST_BYTES) {
            self.rounds.limit(most);
        }
    }

    fn most(&self) -> usize {
        let BatchLimits { alone, shared, .. } = self.limits;
        alone.min(MOST_BYTES).min(if self.transactions.len() > 1 { shared } else { usize::MAX })
    }

    /// How many transactions the next batch should have at most, if this one `had` that limit.
    pub(crate) fn next_len(&self, had: usize) -> usize {
        let is_heavy = self.rounds.bytes > self.limits.shared.min(MOST_BYTES) / 2;
        if self.was_bisected || is_heavy { self.transactions.len() } else { had.saturating_mul(2) }
    }

    pub(crate) fn sites(&self) -> &BTreeMap<PartitionId, Site> {
        &self.rounds.sites
    }

    /// The transactions that run.
    pub(crate) fn running(&self) -> usize {
        self.transactions.iter().filter(|it| it.runs()).count()
    }

    /// Takes the results of a participant's round, unless they are late.
    pub(crate) fn take(
        &mut self,
        round: (PartitionId, u32),
        results: &[u8],
    ) -> Result<(), Malformed> {
        self.rounds.take(round, results)
    }

    /// All participants have taken their locks within this time.
    pub(crate) fn note_lock_gap(&mut self, gap: Span) {
        self.rounds.lock_gap = Some(gap);
    }

    /// Refuses the transactions that need a partition. The batch has to restart.
    pub(crate) fn do_without(&mut self, partition: PartitionId, error: &str) {
        for transaction in &mut self.transactions {
            if transaction.partitions().any(|other| other == partition) {
                *transaction = Execution::refused(error);
            }
        }
    }

    /// Some transaction has caused an error, or all of them together. Leaves the later half to the
    /// next batches, until one is alone. The batch has to restart.
    pub(crate) fn bisect(&mut self, error: &str) {
        self.was_bisected = true;
        match &mut self.transactions[..] {
            [alone] => *alone = Execution::refused(error),
            _ => self.transactions.truncate(self.transactions.len() / 2),
        }
    }

    /// Leaves the last transactions to the next batch, as far as they have not begun.
    pub(crate) fn cut_short(&mut self) {
        let begun = self.transactions.iter().rposition(Execution::has_begun);
        self.transactions.truncate(begun.unwrap_or(0) + 1);
    }

    /// Lets the transactions go on. No round may be on its way.
    pub(crate) fn advance(&mut self, host: &mut Host<'_>) -> Next {
        self.try_advance(host).unwrap_or(Next::Restart)
    }

    fn try_advance(&mut self, host: &mut Host<'_>) -> Result<Next, Setback> {
        let most = self.most();
        let Self { transactions, rounds, .. } = self;
        let (mut busy, mut heaps) = (BTreeSet::new(), 0);
        let is_too_large =
            |rounds: &Rounds, heaps| rounds.bytes + heaps > most || rounds.count > MOST_ROUNDS;
        for transaction in transactions.iter_mut().filter(|it| it.is_open()) {
            if is_too_large(rounds, heaps) {
                break;
            }
            // One that locks whole partitions runs alone.
            let is_free = busy.is_empty()
                || transaction.whole.is_empty() && busy.is_disjoint(&transaction.locks);
            if is_free || Flaw::TransactionsInterleave.active(host.flaw) {
                transaction.advance(rounds, host)?;
            }
            heaps += transaction.heap();
            if transaction.is_open() {
                busy.extend(&transaction.locks);
            }
            if transaction.is_open() && !transaction.whole.is_empty() {
                break;
            }
        }
        if is_too_large(rounds, heaps) {
            self.bisect(TOO_LARGE);
            return Err(Setback);
        }
        if rounds.is_waiting() {
            return Ok(Next::Round);
        }
        if !busy.is_empty() {
            return Ok(Next::Turn);
        }
        let mut published = Vec::new();
        let replies = transactions.iter_mut().map(|it| it.conclude(rounds, &mut published));
        let replies: Vec<_> = replies.collect::<Result<_, _>>()?;
        if replies.iter().map(Vec::len).sum::<usize>() > most {
            self.bisect(TOO_LARGE);
            return Err(Setback);
        }
        Ok(Next::Decision(replies, published))
    }
}

/// The participants of some transactions, with their locks.
fn sites_of(transactions: &[Execution]) -> BTreeMap<PartitionId, Site> {
    let mut hashes: BTreeMap<PartitionId, BTreeSet<u32>> = BTreeMap::new();
    for (partition, hash) in transactions.iter().flat_map(|it| &it.locks) {
        hashes.entry(*partition).or_default().insert(*hash);
    }
    hashes.extend(transactions.iter().flat_map(|it| &it.whole).map(|id| (*id, BTreeSet::new())));
    hashes.iter().map(|(id, hashes)| (*id, Site::new(LockSet::encode(hashes)))).collect()
}
