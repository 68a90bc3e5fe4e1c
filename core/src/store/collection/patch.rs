//! The difference between two versions of a large collection, in the bodies of patch records.
//!
//! * A list: `rank u64 | removed u64 | elements`. The elements replace that many from the rank on.
//! * All others: some of `1 | item` and `0 | name`, which put and remove an item.
//!
//! Items and names have their length in front.

use alloc::vec::Vec;
use core::cmp::Ordering;

use crate::bytes::{Malformed, Reader, put_short, put_u8, put_u64};
use crate::store::Type;
use crate::store::collection::large::Large;
use crate::store::collection::{Collection, Edit, Form, is_item, name_of};
use crate::store::tree::{Sequence, Slot, Tree};
use crate::store::{ITEM_COST, stream};

/// Items that are compared before the next search for a shared page. That costs as much as to copy
/// a few.
const RUN: usize = 64;
const RUN_COST: usize = 2 * ITEM_COST;

/// How far two versions are compared. Pairs have the old one first.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::store) struct Comparison {
    ranks: [usize; 2],
    /// In lists: the ranks at which the present difference ends.
    ends: [usize; 2],
}

impl Comparison {
    /// Whether two collections have trees of one kind.
    pub(in crate::store) fn is_possible(old: &Collection, new: &Collection) -> bool {
        let has_items_in_trees =
            |it: &Collection| matches!(it.form, Form::Large(_)) && it.items().tree().is_none();
        old.kind == new.kind && has_items_in_trees(old) && has_items_in_trees(new)
    }

    /// Appends the next body, of about the cost `max`. Returns its cost beside its bytes, and
    /// whether it is the last.
    pub(in crate::store) fn put_body(
        &mut self,
        [old, new]: [&Collection; 2],
        max: usize,
        out: &mut Vec<u8>,
    ) -> (usize, bool) {
        let (Form::Large(before), Form::Large(after)) = (&old.form, &new.form) else {
            unreachable!("only trees are compared");
        };
        let cost = match (&*before.with_keys(), &*after.with_keys()) {
            (Large::List(old), Large::List(new)) => {
                self.put_elements([old.items(), new.items()], max, out)
            }
            (Large::Named(before), Large::Named(after)) => {
                self.put_named(new.kind, [before.items(), after.items()], max, out)
            }
            (Large::Records(before), Large::Records(after)) => {
                self.put_named(new.kind, [&before.items, &after.items], max, out)
            }
            _ => unreachable!("both have one kind"),
        };
        (cost, self.ranks == [before.len(), after.len()])
    }

    fn put_elements(&mut self, [old, new]: [&Sequence; 2], max: usize, out: &mut Vec<u8>) -> usize {
        if self.ranks == self.ends {
            while self.skip(old.shared_from(new, self.ranks)) {}
            self.ends = old.next_shared(new, self.ranks);
        }
        let [from, rank] = self.ranks;
        let [until, end] = self.ends;
        let mut elements = Vec::new();
        let mut count = 0;
        for (_, element) in new.walk(rank..end) {
            put_short(&mut elements, element);
            count += 1;
            if elements.len() + count * ITEM_COST >= max {
                break;
            }
        }
        let removed = if rank + count == end { until - from } else { count.min(until - from) };
        put_ranks(out, rank, removed);
        out.append(&mut elements);
        self.ranks = [from + removed, rank + count];
        count * ITEM_COST
    }

    fn put_named<S: Slot>(
        &mut self,
        kind: Type,
        [old, new]: [&Tree<S>; 2],
        max: usize,
        out: &mut Vec<u8>,
    ) -> usize {
        let start = out.len();
        let mut cost = 0;
        let order = |(hash, item)| (hash, name_of(kind, item));
        while self.ranks != [old.len(), new.len()] && out.len() - start + cost < max.max(1) {
            while self.skip(old.shared_from(new, self.ranks)) {}
            let mut olds = old.walk(self.ranks[0]..old.len()).peekable();
            let mut news = new.walk(self.ranks[1]..new.len()).peekable();
            for _ in 0..RUN {
                let first = match (olds.peek(), news.peek()) {
                    (Some(&old), Some(&new)) => order(old).cmp(&order(new)),
                    (Some(_), None) => Ordering::Less,
                    (None, Some(_)) => Ordering::Greater,
                    (None, None) => break,
                };
                let [before, after] =
                    [olds.next_if(|_| first.is_le()), news.next_if(|_| first.is_ge())];
                self.ranks[0] += usize::from(before.is_some());
                self.ranks[1] += usize::from(after.is_some());
                let (is_put, bytes) = match (before, after) {
                    (_, Some((_, item))) if before != after => (true, item),
                    (Some((_, item)), None) => (false, name_of(kind, item)),
                    _ => continue,
                };
                put_change(out, is_put, bytes);
                cost += ITEM_COST;
                if out.len() - start + cost >= max {
                    break;
                }
            }
            cost += RUN_COST;
        }
        cost
    }

    /// Passes items that both versions have. Returns whether there were any.
    fn skip(&mut self, count: usize) -> bool {
        self.ranks = self.ranks.map(|rank| rank + count);
        count > 0
    }
}

/// Begins the body for a list. The elements follow.
pub(super) fn put_ranks(out: &mut Vec<u8>, rank: usize, removed: usize) {
    put_u64(out, rank as u64);
    put_u64(out, removed as u64);
}

/// Appends an item that is put, or the name of one that is removed.
pub(super) fn put_change(out: &mut Vec<u8>, is_put: bool, bytes: &[u8]) {
    put_u8(out, is_put.into());
    put_short(out, bytes);
}

impl Edit<'_> {
    /// Applies a body, up to its first malformed part. Returns the number of its items.
    pub(in crate::store) fn patch(&mut self, body: &[u8]) -> Result<usize, Malformed> {
        let mut reader = Reader::new(body);
        let kind = self.items().value_type();
        let mut count = 0;
        if kind.is_sequence() {
            let rank = reader.u64()?;
            let removed = reader.u64()?;
            let mut elements = Vec::new();
            let end = rank.checked_add(removed).filter(|end| *end <= self.items().len() as u64);
            let ranks = rank as usize..end.ok_or(Malformed)? as usize;
            while !reader.is_empty() {
                elements.push(reader.short()?);
            }
            self.splice(ranks, &elements);
            return Ok(elements.len());
        }
        while !reader.is_empty() {
            match (reader.u8()?, reader.short()?) {
                (0, name) if kind != Type::Stream || stream::name_of(name) == Some(name) => {
                    self.remove(name);
                }
                (1, item) if is_item(kind, item) => self.put(item),
                _ => return Err(Malformed),
            }
            count += 1;
        }
        Ok(count)
    }
}
