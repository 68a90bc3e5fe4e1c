//! Verification: recomputes the digest from memory, a little at a time, while writes continue. A
//! digest that differs from the one updated by writes shows that keys were corrupted.
//!
//! Invariant: `sum` covers all keys whose hashes are below `next`. A write to one of them changes
//! `sum` and the digest alike.
//!
//! A large value keeps the hashes of its parts, and the digest covers it by them. They are verified
//! on a copy that shares the parts. So a large value may take many turns, while it changes.

use alloc::vec::Vec;

use crate::ids::{Key, Keyspace};
use crate::store::Store;
use crate::store::content::{Body, Parts};
use crate::store::table::Table;

/// The fixed cost of verifying one key, in bytes.
const KEY_COST: usize = 64;

/// The progress of verification in one table.
#[derive(Debug)]
pub(super) struct Verified {
    /// The first hash that is not verified yet; `None` at the end of the table.
    next: Option<u64>,
    sum: u128,
    /// Large values of the keys verified last, each with its progress.
    large: Vec<(Body, Parts)>,
    /// The number of large values that differ from their hashes.
    wrong: u128,
    /// The digest minus the recomputed one, after the last complete round.
    excess: u128,
}

impl Default for Verified {
    fn default() -> Self {
        Self { next: Some(0), sum: 0, large: Vec::new(), wrong: 0, excess: 0 }
    }
}

impl Store {
    /// Restarts the round, so that it finds all corruption up to now.
    pub(crate) fn restart_verifying(&mut self) {
        (self.verifying, self.changed) = (0, self.all_tables());
        self.tables.iter_mut().for_each(Table::restart_verifying);
    }

    /// Verifies about `budget` bytes of keys, and subtracts the bytes from `budget`. At the end of
    /// a round, returns whether all keys are intact; the next call begins another round.
    pub fn verify(&mut self, budget: &mut usize) -> Option<bool> {
        while let Some(table) = self.tables.get_mut(self.verifying) {
            let complete = table.verify(budget);
            self.changed |= u32::from(!table.waste.is_empty()) << self.verifying;
            if !complete {
                return None;
            }
            self.verifying += 1;
        }
        self.verifying = 0;
        Some(self.tables.iter().all(|table| table.verified.excess == 0))
    }

    /// Sets the digest that a loaded snapshot should have. Returns whether the keys match it.
    pub(crate) fn expect_digest(&mut self, digest: u128) -> bool {
        let excess = digest.wrapping_sub(self.digest());
        let first = self.table_mut(Keyspace(0));
        first.digest = first.digest.wrapping_add(excess);
        first.verified.excess = excess;
        excess == 0
    }

    /// Accepts the keys as they are, with the differences that the last round found.
    pub(crate) fn accept_keys(&mut self) {
        self.changed = self.all_tables();
        for table in &mut self.tables {
            let excess = core::mem::take(&mut table.verified.excess);
            table.digest = table.digest.wrapping_sub(excess);
        }
    }

    /// Corrupts the value of a key, as failing memory does; returns whether the value has any
    /// bytes. With `rehash`, the fault precedes the hash, so the digest matches it. For tests and
    /// simulations.
    pub fn spoil(&mut self, key: Key<'_>, rehash: bool) -> bool {
        let table = self.table_mut(key.keyspace);
        table.complete_digest();
        let hash = table.hasher.hash_key(key.name);
        let Some(at) = table.directory.position(hash) else { return false };
        let Some(segments) = alloc::sync::Arc::get_mut(&mut table.directory.segments) else {
            return false;
        };
        let segment = &mut segments[at];
        let Some(slot) = segment.find(hash, key.name) else { return false };
        let old = segment.entry_hash(slot.offset, &table.hasher);
        let is_spoilt = segment.spoil(slot, rehash);
        let new = segment.entry_hash(slot.offset, &table.hasher);
        if rehash {
            table.change_digest(hash, new.wrapping_sub(old));
        }
        is_spoilt
    }
}

impl Table {
    /// Updates the digest after an entry changed.
    #[inline]
    pub(super) fn change_digest(&mut self, hash: u64, by: u128) {
        self.digest = self.digest.wrapping_add(by);
        if self.verified.next.is_none_or(|next| hash < next) {
            self.verified.sum = self.verified.sum.wrapping_add(by);
        }
    }

    /// Restarts the round for a table that is empty now.
    pub(super) fn reset_verifying(&mut self) {
        self.restart_verifying();
        self.verified.excess = 0;
    }

    fn restart_verifying(&mut self) {
        let next = Verified { excess: self.verified.excess, ..Verified::default() };
        let Verified { large, .. } = core::mem::replace(&mut self.verified, next);
        for (body, _) in large {
            self.waste.add(body);
        }
    }

    /// Continues the round in this table. Returns whether it is complete.
    fn verify(&mut self, budget: &mut usize) -> bool {
        self.complete_digest();
        loop {
            while let Some((body, parts)) = self.verified.large.last_mut() {
                if !body.verify(parts, budget) {
                    return false;
                }
                self.verified.wrong += u128::from(parts.wrong);
                let (body, _) = self.verified.large.pop().expect("it was just looked at");
                self.waste.add(body);
            }
            match self.verified.next {
                Some(_) if *budget == 0 => return false,
                Some(next) => self.verified.next = self.verify_from(next, budget),
                None => break,
            }
        }
        let excess = self.digest.wrapping_sub(self.verified.sum).wrapping_add(self.verified.wrong);
        self.verified = Verified { excess, ..Verified::default() };
        true
    }

    /// Verifies keys from a hash on, until the budget is spent or a large value is found. Returns
    /// the next hash.
    fn verify_from(&mut self, from: u64, budget: &mut usize) -> Option<u64> {
        let Self { directory, hasher, verified, .. } = self;
        let mut next = Some(from);
        let mut last = None;
        while let Some(from) = next {
            let segment = directory.segment(from)?;
            for slot in segment.slots().starting_at(from) {
                // Keys with the same prefix of the hash are verified together.
                let stops = *budget == 0 || !verified.large.is_empty();
                if stops && last.is_some_and(|last| last != slot.hash) {
                    return Some(slot.hash);
                }
                let mut bytes = KEY_COST + segment.entry(slot.offset).key.len();
                match segment.large_body(slot.offset) {
                    Some(body) => verified.large.push((body.clone(), Parts::default())),
                    None => bytes += segment.entry(slot.offset).content.bytes(),
                }
                *budget = budget.saturating_sub(bytes);
                verified.sum = verified.sum.wrapping_add(segment.entry_hash(slot.offset, hasher));
                last = Some(slot.hash);
            }
            next = segment.last().checked_add(1);
        }
        None
    }
}
