//! The calls of a batch. They leave in rounds, and a round begins once the last one is answered.
//!
//! **Invariant: a participant's write set is its writing calls, in the order in which they ran.** A
//! draft gets the writes that it has missed before any further call.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::bytes::{Malformed, Reader, put_bytes, put_u32};
use crate::command::across::call::{Action, Call};
use crate::ids::{Key, Keyspace, PartitionId};
use crate::placement::Partitioning;
use crate::resp::Proto;
use crate::rope::{Bytes, Rope};
use crate::time::Span;

/// The numbers of some calls of one round.
pub(super) type Calls = Range<usize>;

/// A shorter result is copied, so that it does not keep the others of its round in memory.
const SHARED_RESULT: usize = 64 << 10;

/// One participant.
#[derive(Debug, Default)]
pub(crate) struct Site {
    /// Its encoded locks, which go with its first round. Without any, all its keys are locked.
    pub(crate) locks: Vec<u8>,
    /// The rounds that its leader has answered.
    pub(crate) round: u32,
    /// Its calls in the present round, and the numbers of those whose results count.
    pub(crate) calls: Rope,
    numbers: Vec<Option<usize>>,
    pub(crate) writes: Rope,
    /// The bytes of the writes of earlier rounds, and of those that its leader has got.
    earlier: usize,
    sent: usize,
}

impl Site {
    /// Whether the present round needs its results.
    pub(crate) fn is_awaited(&self) -> bool {
        self.round == 0 || !self.numbers.is_empty()
    }

    /// The writes of earlier rounds, from a byte on.
    pub(crate) fn earlier_writes(&self, from: usize) -> Rope {
        self.writes.slice(from..self.earlier)
    }

    /// The bytes of its calls, each counted once.
    fn bytes(&self) -> usize {
        self.earlier + self.calls.len()
    }
}

/// The rules of one attempt.
#[derive(Clone, Copy, Debug)]
pub(super) struct Terms {
    pub(super) partitioning: Partitioning,

    /// Whether it locks whole partitions. Then it may add any.
    pub(super) is_whole: bool,
    /// The limit for the bytes of its calls and results.
    pub(super) max: usize,
    /// Whether the first call tells each participant that limit.
    pub(super) tells_most: bool,
    pub(super) seed: u64,
}

/// All calls of one attempt at a batch.
#[derive(Debug)]
pub(super) struct Rounds {
    pub(super) terms: Terms,
    pub(super) sites: BTreeMap<PartitionId, Site>,
    /// By the number of the call, until they are used.
    results: BTreeMap<usize, Bytes>,
    /// The number of calls, and of those in rounds that have ended.
    calls: usize,
    replied: usize,
    /// The bytes of the calls and results that it holds, and the most so far.
    pub(super) bytes: usize,
    pub(super) peak: usize,
    /// How long it took to lock all participants, if all nodes can read that in a call.
    pub(super) lock_gap: Option<Span>,
    /// Whether further locks would have a noticeably later time than the first ones.
    pub(super) has_old_locks: bool,
}

impl Rounds {
    pub(super) fn new(terms: Terms) -> Self {
        let sites = BTreeMap::new();
        let results = BTreeMap::new();
        Self {
            terms,
            sites,
            results,
            calls: 0,
            replied: 0,
            bytes: 0,
            peak: 0,
            lock_gap: None,
            has_old_locks: false,
        }
    }

    /// Adds a participant.
    pub(super) fn join(&mut self, partition: PartitionId, locks: Vec<u8>) {
        let mut site = Site { locks, ..Site::default() };
        if self.terms.tells_most {
            let words = &u32::try_from(self.terms.max).unwrap_or(u32::MAX).to_le_bytes();
            let action = Action::Limit;
            let keyspace = Keyspace(0);
            let proto = Proto::Resp2;
            Call { action, is_of_0_8: false, keyspace, proto, words, copies: &[] }
                .put(site.calls.tail());
            site.numbers.push(None);
        }
        self.hold(site.bytes());
        assert!(self.sites.insert(partition, site).is_none(), "a partition is locked once");
    }

    /// A participant for a call that needs no key.
    pub(super) fn any_site(&self) -> PartitionId {
        self.sites.keys().next().copied().unwrap_or(self.terms.partitioning.first())
    }

    /// A random number, which changes with each call.
    pub(super) fn seed(&self) -> u64 {
        xxh3_64_with_seed(&(self.calls as u64).to_le_bytes(), self.terms.seed)
    }

    /// Returns the calls that `add` adds.
    pub(super) fn collect(&mut self, add: impl FnOnce(&mut Self)) -> Calls {
        let start = self.calls;
        add(self);
        start..self.calls
    }

    pub(super) fn add(&mut self, partition: PartitionId, call: &Call<'_>, writes: bool) {
        self.add_with_copies(partition, call, &Rope::default(), writes);
    }

    pub(super) fn add_with_copies(
        &mut self,
        partition: PartitionId,
        call: &Call<'_>,
        copies: &Rope,
        writes: bool,
    ) {
        if !self.sites.contains_key(&partition) {
            assert!(self.terms.is_whole, "only locked keys get calls");
            self.join(partition, Vec::new());
        }
        let site = self.sites.get_mut(&partition).expect("it has joined");
        let start = site.calls.len();
        // The batch restarts anyway.
        if self.peak <= self.terms.max {
            call.put(site.calls.tail());
            site.calls.fill(copies);
            site.calls.share_long_tail();
        }
        if writes {
            site.writes.append_range(&site.calls, start..site.calls.len());
        }
        site.numbers.push(Some(self.calls));
        let added = site.calls.len() - start;
        self.calls += 1;
        self.hold(added);
    }

    /// Adds a call that runs no command, but looks at a key.
    pub(super) fn look(&mut self, action: Action, key: Key<'_>, detail: &[u8]) {
        let keyspace = key.keyspace;
        let words = &encode(&[key.name, detail]);
        let call =
            Call { action, is_of_0_8: false, keyspace, proto: Proto::Resp2, words, copies: &[] };
        self.add(self.terms.partitioning.home_of(key), &call, false);
    }

    pub(super) fn hold(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.peak = self.peak.max(self.bytes);
    }

    /// Whether it has passed its limit. Then calls and results are missing.
    pub(super) fn is_too_large(&self) -> bool {
        self.peak > self.terms.max
    }

    /// Hands over the results of some calls, once their round has ended.
    pub(super) fn take_results(&mut self, calls: &Calls) -> Option<Vec<Bytes>> {
        if calls.end > self.replied {
            return None;
        }
        let results = calls.clone().map(|it| self.results.remove(&it).expect("it is used once"));
        let results: Vec<_> = results.collect();
        self.bytes -= results.iter().map(Bytes::len).sum::<usize>();
        Some(results)
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.sites.values().any(Site::is_awaited)
    }

    /// The rest of the round goes to leaders. They first get the writes that they have missed.
    pub(super) fn address_leaders(&mut self) {
        for site in self.sites.values_mut().filter(|site| site.is_awaited()) {
            let mut missed = site.earlier_writes(site.sent);
            if !missed.is_empty() {
                site.numbers.splice(..0, Call::each(&missed.to_vec()).map(|_| None));
                self.bytes += missed.len();
                missed.append(&site.calls);
                site.calls = missed;
            }
            site.sent = site.writes.len();
        }
    }

    /// Takes the results of a participant's round, unless they are late. Only those of its leader
    /// have the `number` of the round.
    pub(super) fn take(
        &mut self,
        (partition, number): (PartitionId, Option<u32>),
        all: &Bytes,
    ) -> Result<(), Malformed> {
        let is_due = |it: &&mut Site| it.is_awaited() && number.is_none_or(|n| n == it.round);
        let Some(site) = self.sites.get_mut(&partition).filter(is_due) else { return Ok(()) };
        let mut reader = Reader::new(all);
        let each = site.numbers.iter().map(|number| Ok(number.zip(Some(reader.bytes()?))));
        let results: Vec<_> = each.collect::<Result<_, Malformed>>()?;
        reader.end()?;
        self.bytes = self.bytes - site.bytes() + site.writes.len();
        site.locks = Vec::new();
        site.calls = Rope::default();
        site.earlier = site.writes.len();
        site.numbers.clear();
        site.round += u32::from(number.is_some());
        for (number, result) in results.into_iter().flatten() {
            self.hold(result.len());
            if !self.is_too_large() {
                let is_long = result.len() >= SHARED_RESULT;
                let result = if is_long { all.slice_ref(result) } else { result.to_vec().into() };
                self.results.insert(number, result);
            }
        }
        if !self.is_waiting() {
            self.replied = self.calls;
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
