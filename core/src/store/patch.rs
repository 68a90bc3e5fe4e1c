//! Copies only the changes of a large value, to a store that has an earlier version of it.
//!
//! A write copies the shared blocks or pages that it changes. So the value and a clone of its
//! earlier version differ only where they share none, and no write has to note what it changes.
//!
//! A patch takes one or more [records](super::transfer). Their body for a string is `offset u64 |
//! bytes`, as in SETRANGE. [`super::collection::Comparison`] writes those for collections.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u64};
use crate::ids::{Key, Keyspace};
use crate::store::collection::Comparison;
use crate::store::content::{Body, Content};
use crate::store::transfer::{Part, Record};
use crate::store::{Edited, ITEM_COST, Store, Text, Type, Version};
use crate::time::WallTime;

/// A value as another store has it. It shares its blocks or pages with later versions.
#[derive(Debug)]
pub(crate) struct Baseline(Body);

/// The changes from a [`Baseline`] to a later version, and how far they are exported.
#[derive(Debug)]
pub(crate) struct Patch {
    old: Body,
    new: Body,
    expires_at: Option<WallTime>,
    /// Where a string goes on, or a collection.
    offset: usize,
    comparison: Comparison,
}

impl Store {
    /// The present value of a key.
    pub(crate) fn baseline(&self, key: Key<'_>) -> Option<Baseline> {
        self.get(key).map(|value| Baseline(value.content.to_body()))
    }

    /// The changes of a key since a baseline. `Err` gives that back if the whole value is shorter
    /// than its changes may be, or has another form.
    pub(crate) fn patch_since(&self, key: Key<'_>, old: Baseline) -> Result<Patch, Baseline> {
        let Some(value) = self.get(key) else { return Err(old) };
        let new = value.content.to_body();
        let fits = match (&old.0, &new, value.content) {
            (Body::Text(old), _, Content::Text(text @ Text::Blocks(_))) => {
                old.text().len() <= text.len()
            }
            (Body::Items(old), Body::Items(new), _) => {
                Comparison::is_possible(old, new) && old.items().len() / 2 <= new.items().len()
            }
            _ => false,
        };
        if !fits {
            return Err(old);
        }
        let expires_at = value.expires_at;
        let comparison = Comparison::default();
        Ok(Patch { old: old.0, new, expires_at, offset: 0, comparison })
    }

    /// Applies the body of a record of a patch. Returns the number of its items.
    pub(super) fn import_patch(
        &mut self,
        (key, kind): (Key<'_>, Type),
        body: &[u8],
        expires_at: Option<WallTime>,
        version: Version,
    ) -> Result<usize, Malformed> {
        if kind == Type::String {
            let text = self.get(key).and_then(|value| value.text().ok()).ok_or(Malformed)?;
            let offset = Reader::new(body).u64().ok().filter(|it| *it <= text.len() as u64);
            self.splice(key, offset.ok_or(Malformed)? as usize, &body[8..], expires_at, version);
            return Ok(0);
        }
        // Users and settings are strings.
        if key.keyspace >= Keyspace::USERS {
            return Err(Malformed);
        }
        let mut count = Err(Malformed);
        let edited = self.edit(key, kind, None, version, &mut |edit| count = edit.patch(body));
        if !matches!(edited, Edited::WrongType) {
            self.set_expiry(key, expires_at, version);
        }
        count
    }
}

impl Patch {
    /// Appends the next record, of about the cost `max`. Returns its cost, and whether it is the
    /// last one.
    pub(crate) fn export(&mut self, key: Key<'_>, max: usize, out: &mut Vec<u8>) -> (usize, bool) {
        if let (Body::Text(old), Body::Text(new)) = (&self.old, &self.new)
            && new.text().sparse().is_some()
        {
            let record = new.export(Some(old), (key, self.expires_at), self.offset, max, out);
            self.offset = record.rest.unwrap_or(self.offset);
            return (record.cost, record.rest.is_none());
        }
        let record = Record::begin(key, Part::Patch, self.new.content().value_type(), out);
        let (work, is_last) = match (&self.old, &self.new) {
            (Body::Text(old), Body::Text(new)) => {
                let changed = new.next_unshared(old, self.offset);
                let end = changed.end.min(changed.start.saturating_add(max));
                put_u64(out, changed.start as u64);
                new.text().range(changed.start, end).for_each(|it| out.extend_from_slice(it));
                self.offset = end;
                (0, end == new.text().len())
            }
            (Body::Items(old), Body::Items(new)) => self.comparison.put_body([old, new], max, out),
            _ => unreachable!("both versions have one kind"),
        };
        (record.end(self.expires_at, out) + ITEM_COST + work, is_last)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::rng::{Rng, Seed};
    use crate::store::{Edit, Field, Score, Type};

    const KEY: Key<'_> = Key { keyspace: Keyspace(0), name: b"k" };

    /// A store, and a copy of it that gets patches.
    struct Pair {
        source: Store,
        copy: Store,
        baseline: Option<Baseline>,
        rng: Rng,
    }

    impl Pair {
        fn new(page: usize) -> Self {
            let [source, copy] = [page, 2 * page].map(|page| Store::with_layout(1, 0, page));
            Self { source, copy, baseline: None, rng: Rng::new(Seed::from_number(1), 0) }
        }

        /// Brings the copy up to date. Returns the cost, if a patch has done that.
        fn catch_up(&mut self, max: usize) -> Option<usize> {
            let old = core::mem::replace(&mut self.baseline, self.source.baseline(KEY));
            let patch = old.and_then(|old| self.source.patch_since(KEY, old).ok());
            let mut records = Vec::new();
            let mut cost = None;
            if let Some(mut patch) = patch {
                let mut is_done = false;
                while !is_done {
                    let (more, is_last) = patch.export(KEY, max, &mut records);
                    cost = Some(cost.unwrap_or(0) + more);
                    is_done = is_last;
                }
            } else {
                self.source.export(KEY, 0, usize::MAX, &mut records);
            }
            self.copy.import(&records, Version(0)).expect("the records are well formed");
            self.copy.check();
            assert!(self.copy.get(KEY) == self.source.get(KEY), "the copy differs");
            cost
        }

        fn edit(&mut self, kind: Type, times: u64, names: u64) {
            let rng = &mut self.rng;
            self.source.edit(KEY, kind, None, Version(0), &mut |edit| {
                (0..times).for_each(|_| change(edit, names, rng));
            });
        }
    }

    fn change(edit: &mut Edit<'_>, names: u64, rng: &mut Rng) {
        let name = rng.up_to(names).to_le_bytes();
        let number = rng.up_to(9);
        let len = edit.items().len();
        let mut item = Vec::new();
        let rank = [0, len, rng.up_to(len as u64) as usize][rng.up_to(2) as usize];
        match (edit.items().value_type(), number) {
            (Type::List, 0) => edit.remove_at(rank..len.min(rank + 3)),
            (Type::List, 1) if rank < len => edit.replace_at(rank, &name),
            (Type::List, _) => edit.insert_at(if len > 5_000 { len } else { rank }, &name),
            (_, 0 | 1) => _ = edit.remove(&name),
            (Type::Hash, _) => {
                let expires_at = (number == 2).then_some(WallTime(7));
                Field { name: &name, value: &vec![1; number as usize], expires_at }.put(&mut item);
                edit.put(&item);
            }
            (Type::SortedSet, _) => {
                edit.put(&[Score::new(f64::from(number as u8)).0.to_be_bytes(), name].concat());
            }
            _ => edit.put(&name),
        }
    }

    #[test]
    fn patches_keep_a_copy_of_a_collection_equal() {
        for kind in [Type::List, Type::Set, Type::Hash, Type::SortedSet] {
            let mut pair = Pair::new(96);
            let mut patched = 0;
            for round in 0..200 {
                let times = [0, 1, 5, 60][pair.rng.up_to(3) as usize];
                if round % 50 == 49 {
                    pair.source.remove(KEY, Version(0));
                }
                pair.edit(kind, if round % 50 == 49 { 900 } else { times }, 500);
                let deadline = pair.rng.chance(1, 2).then_some(WallTime(round + 1));
                pair.source.set_expiry(KEY, deadline, Version(0));
                patched +=
                    u32::from(pair.catch_up([1, 500, usize::MAX][round as usize % 3]).is_some());
            }
            assert!(patched > 150, "only {patched} rounds of a {kind:?} had a patch");
        }
    }

    #[test]
    fn patches_keep_a_copy_of_a_string_equal() {
        let mut pair = Pair::new(96);
        pair.source.set(KEY, &vec![0; 50_000], None, Version(0));
        assert_eq!(pair.catch_up(1), None);
        for round in 0..60 {
            let at = pair.rng.up_to(50_000 + 2_000 * round);
            let len = pair.rng.up_to(20_000);
            let deadline = (round % 2 == 0).then_some(WallTime(round + 1));
            pair.source.splice(
                KEY,
                at as usize,
                &vec![round as u8; len as usize],
                deadline,
                Version(0),
            );
            assert!(pair.catch_up([999, usize::MAX][round as usize % 2]).is_some());
        }
        pair.source.set(KEY, &vec![1; 40_000], None, Version(0));
        assert_eq!(pair.catch_up(1), None, "a patch cannot shorten a string");
    }

    #[test]
    fn a_small_change_of_a_large_value_costs_little() {
        for kind in Type::ALL.into_iter().filter(|kind| *kind < Type::Stream) {
            let mut pair = Pair::new(1_024);
            match kind {
                Type::String => pair.source.set(KEY, &vec![1; 4 << 20], None, Version(0)),
                _ => pair.edit(kind, 40_000, u64::MAX - 1),
            }
            pair.catch_up(1);
            match kind {
                Type::String => _ = pair.source.splice(KEY, 1 << 20, b"x", None, Version(0)),
                _ => pair.edit(kind, 3, u64::MAX - 1),
            }
            let cost = pair.catch_up(64 << 10).expect("it has a patch");
            assert!(cost < 64 << 10, "a few changes of a {kind:?} cost {cost}");
        }
    }
}
