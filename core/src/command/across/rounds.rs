//! The calls of a batch. They leave in rounds, and a round begins once the last one is answered.
//!
//! **Invariant: a participant's piece is its writing calls, in the order in which it ran them.**

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

use crate::bytes::{Malformed, Reader, put_bytes, put_u32};
use crate::command::across::MOST_BYTES;
use crate::command::across::call::{Action, Call};
use crate::ids::{Key, Keyspace, PartitionId};
use crate::placement::Partitioning;
use crate::resp::Proto;
use crate::time::Span;

/// The numbers of some calls of one round.
pub(super) type Calls = Range<usize>;

/// One participant.
#[derive(Debug, Default)]
pub(crate) struct Site {
    /// Its encoded locks, which go with its first round.
    pub(crate) locks: Vec<u8>,
    /// The rounds that it has answered.
    pub(crate) round: u32,
    /// Its calls in the present round, and their numbers.
    pub(crate) calls: Vec<u8>,
    numbers: Vec<usize>,
    pub(crate) writes: Vec<u8>,
}

impl Site {
    pub(super) fn new(locks: Vec<u8>) -> Self {
        Self { locks, ..Self::default() }
    }

    /// Whether the present round needs its results.
    pub(crate) fn is_awaited(&self) -> bool {
        self.round == 0 || !self.numbers.is_empty()
    }
}

/// All calls of one attempt at a batch.
#[derive(Debug)]
pub(super) struct Rounds {
    pub(super) partitioning: Partitioning,
    pub(super) sites: BTreeMap<PartitionId, Site>,
    /// By the number of the call. Those of the present round are not valid yet.
    results: Vec<Vec<u8>>,
    answered: usize,
    /// The rounds that have ended, and the bytes of all calls and results.
    pub(super) count: usize,
    pub(super) bytes: usize,
    /// How long the first round took, if all nodes can read that in a call.
    pub(super) lock_gap: Option<Span>,
}

impl Rounds {
    pub(super) fn new(partitioning: &Partitioning, sites: BTreeMap<PartitionId, Site>) -> Self {
        let (partitioning, results) = (*partitioning, Vec::new());
        Self { partitioning, sites, results, answered: 0, count: 0, bytes: 0, lock_gap: None }
    }

    /// Tells all participants that the batch may return or build only this many bytes.
    pub(super) fn limit(&mut self, bytes: usize) {
        let (words, keyspace) = (&(bytes as u32).to_le_bytes(), Keyspace(0));
        let call =
            Call { action: Action::Limit, keyspace, proto: Proto::Resp2, words, copies: &[] };
        for partition in self.sites.keys().copied().collect::<Vec<_>>() {
            self.add(partition, &call, false);
        }
    }

    /// Returns the calls that `add` adds.
    pub(super) fn collect(&mut self, add: impl FnOnce(&mut Self)) -> Calls {
        let start = self.results.len();
        add(self);
        start..self.results.len()
    }

    pub(super) fn add(&mut self, partition: PartitionId, call: &Call<'_>, writes: bool) {
        let site = self.sites.get_mut(&partition).expect("only locked partitions get calls");
        let start = site.calls.len();
        call.put(&mut site.calls);
        if writes {
            site.writes.extend_from_slice(&site.calls[start..]);
        }
        self.bytes += site.calls.len() - start;
        site.numbers.push(self.results.len());
        self.results.push(Vec::new());
    }

    /// Adds a call that runs no command, but looks at a key.
    pub(super) fn look(&mut self, action: Action, key: Key<'_>, detail: &[u8]) {
        let (keyspace, words) = (key.keyspace, &encode(&[key.name, detail]));
        let call = Call { action, keyspace, proto: Proto::Resp2, words, copies: &[] };
        self.add(self.partitioning.home_of(key), &call, false);
    }

    /// The results of some calls, once their round has ended.
    pub(super) fn results(&self, calls: &Calls) -> Option<&[Vec<u8>]> {
        self.results[..self.answered].get(calls.clone())
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.sites.values().any(Site::is_awaited)
    }

    /// Takes the results of a participant's round, unless they are late.
    pub(super) fn take(
        &mut self,
        (partition, round): (PartitionId, u32),
        results: &[u8],
    ) -> Result<(), Malformed> {
        let site = self.sites.get_mut(&partition);
        let Some(site) = site.filter(|it| it.is_awaited() && it.round == round) else {
            return Ok(());
        };
        self.bytes += results.len();
        // Beyond the limit, the batch restarts without a look at its results.
        if self.bytes <= MOST_BYTES {
            let mut reader = Reader::new(results);
            for number in &site.numbers {
                self.results[*number] = reader.bytes()?.to_vec();
            }
            reader.end()?;
        }
        *site =
            Site { round: round + 1, writes: core::mem::take(&mut site.writes), ..Site::default() };

        if !self.is_waiting() {
            (self.answered, self.count) = (self.results.len(), self.count + 1);
        }
        Ok(())
    }
}

/// The words of a call.
pub(super) fn encode(words: &[&[u8]]) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_u32(&mut bytes, words.len() as u32);
    for word in words {
        put_bytes(&mut bytes, word);
    }
    bytes
}
