//! Defragmentation: moves the parts of a store into new allocations, a few in each step.
//!
//! An allocator cannot return a page while one value is left in it. But if it fills its pages in a
//! fixed order, a pass that copies every value empties the last ones. No address is inspected.
//!
//! **Invariant: a pass changes no key, cursor, digest or count of live bytes.** Every vector keeps
//! its capacity, except that arenas lose their waste. Shared parts stay where they are.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::store::Store;
use crate::store::content::Body;
use crate::store::table::Table;
use crate::store::text::Blocks;

/// A larger allocation has its pages to itself.
const LARGEST_MOVED: usize = 256 << 10;
/// The cost of a visit besides the bytes that it copies.
const VISIT_COST: usize = 256;

/// A pass over nested lists, which pauses when the budget of a step is used up. It remembers only
/// indexes, so the lists may change between two steps. Then it visits some parts twice, or never.
#[derive(Debug, Default)]
pub(crate) struct Pass {
    /// The next index in each list, from the outermost one on.
    path: Vec<usize>,
    depth: usize,
    budget: usize,
    is_paused: bool,
}

impl Pass {
    /// One pass leaves gaps where it has filled a page before that page's old values have left.
    /// After it, values lie in the order of the visits, so a second one empties page after page.
    pub(crate) const A_ROUND: u8 = 2;

    /// Goes on for about `bytes`. Returns whether the pass is complete; then the next one begins.
    pub(crate) fn step(&mut self, bytes: usize, visit: impl FnOnce(&mut Self)) -> bool {
        assert!(bytes > 0 && self.depth == 0, "a step makes progress from the outermost list");
        self.budget = bytes;
        self.is_paused = false;
        visit(self);
        if !self.is_paused {
            self.path.clear();
        }
        !self.is_paused
    }

    /// Visits the indexes of a list that are left. A visit calls this at most once in its turn, and
    /// moves its own parts after that.
    pub(crate) fn each(&mut self, len: usize, mut visit: impl FnMut(usize, &mut Self)) {
        let depth = self.depth;
        self.path.resize(self.path.len().max(depth + 1), 0);
        self.depth += 1;
        while self.path[depth] < len {
            self.is_paused = self.budget == 0;
            if !self.is_paused {
                visit(self.path[depth], self);
            }
            if !self.affords(VISIT_COST) {
                break;
            }
            self.path.truncate(depth + 1);
            self.path[depth] += 1;
        }
        self.depth -= 1;
    }

    /// Pays for copying some bytes, unless the pass has paused.
    pub(super) fn affords(&mut self, bytes: usize) -> bool {
        self.budget = self.budget.saturating_sub(bytes);
        !self.is_paused
    }

    pub(super) fn move_vec<T>(&mut self, items: &mut Vec<T>) {
        let bytes = items.capacity() * size_of::<T>();
        if bytes <= LARGEST_MOVED && self.affords(bytes) {
            let mut moved = Vec::with_capacity(items.capacity());
            moved.append(items);
            *items = moved;
        }
    }

    /// Moves a box, whose clone has this many bytes of its own.
    pub(super) fn move_box<B: Clone>(&mut self, boxed: &mut B, bytes: usize) {
        if bytes <= LARGEST_MOVED && self.affords(bytes) {
            let moved = boxed.clone();
            drop(core::mem::replace(boxed, moved));
        }
    }
}

impl Store {
    /// Moves the next parts. If `partner` has a string under the same key, the blocks that only
    /// these two share move too.
    pub(crate) fn defragment(&mut self, mut partner: Option<&mut Self>, pass: &mut Pass) {
        pass.each(self.tables.len(), |at, pass| {
            let partner = partner.as_mut().and_then(|store| store.tables.get_mut(at));
            self.tables[at].defragment(partner, pass);
        });
    }
}

impl Table {
    fn defragment(&mut self, mut partner: Option<&mut Self>, pass: &mut Pass) {
        // No place is remembered while records move.
        self.complete_digest();
        let Some(segments) = Arc::get_mut(&mut self.directory.segments) else { return };
        pass.each(segments.len(), |at, pass| {
            let segment = &mut segments[at];
            let before = segment.memory();
            segment.large.defragment(pass, |key, value, pass| match value {
                Body::Text(blocks) => {
                    blocks.defragment(partner.as_mut().and_then(|it| it.blocks_mut(key)), pass);
                }
                Body::Items(items) => items.defragment(pass),
            });
            segment.defragment(pass);
            assert_eq!(before.live, segment.memory().live, "moving frees only waste");
            self.segment_bytes.replace(before, segment.memory());
        });
    }

    fn blocks_mut(&mut self, key: &[u8]) -> Option<&mut Blocks> {
        let hash = self.hasher.hash_key(key);
        let at = self.directory.position(hash)?;
        let segment = &mut Arc::get_mut(&mut self.directory.segments)?[at];
        let slot = segment.find(hash, key).filter(|slot| segment.is_large(slot.offset))?;
        segment.large.blocks_mut(segment.large_index(slot.offset))
    }
}

#[cfg(test)]
mod tests {
    use alloc::{format, vec};

    use super::*;
    use crate::ids::{Key, Keyspace};
    use crate::store::{Content, Type, Version};

    const LONG: Key<'_> = Key { keyspace: Keyspace(0), name: b"long" };

    /// Completes a pass in the smallest steps, and returns their number.
    fn defragment(store: &mut Store, mut partner: Option<&mut Store>) -> usize {
        let mut pass = Pass::default();
        let mut steps = 1;
        while !pass.step(1, |pass| store.defragment(partner.as_deref_mut(), pass)) {
            steps += 1;
        }
        store.check();
        steps
    }

    fn addresses(store: &Store, key: Key<'_>) -> Vec<*const u8> {
        match store.get(key).unwrap().content {
            Content::Text(text) => text.chunks().map(<[u8]>::as_ptr).collect(),
            Content::Items(items) => {
                (0..items.len()).map(|rank| items.at(rank).unwrap().as_ptr()).collect()
            }
        }
    }

    fn have_all_moved(before: &[*const u8], after: &[*const u8]) -> bool {
        before.len() == after.len() && before.iter().zip(after).all(|(old, new)| old != new)
    }

    #[test]
    fn a_pass_moves_every_part_in_small_steps_and_changes_nothing() {
        let mut store = Store::with_layout(7, 64, 64);
        let names: Vec<_> = (0..6).map(|number| format!("{number}")).collect();
        let keys: Vec<_> = names.iter().map(|name| Key { name: name.as_bytes(), ..LONG }).collect();
        for (key, len) in keys.iter().zip([10, 5_000, 100_000]) {
            store.set(*key, &vec![1; len], None, Version(1));
        }
        for (key, kind) in keys[3..].iter().zip([Type::Set, Type::Set, Type::SortedSet]) {
            store.edit(*key, kind, None, Version(2), &mut |items| {
                (0..500).for_each(|number| items.put(format!("{number:012}").as_bytes()));
            });
        }
        let state = |store: &Store| {
            let each: Vec<_> = keys.iter().map(|key| store.memory_of(*key)).collect();
            (store.digest(), store.live_memory(), each)
        };
        let places = |store: &Store| keys.iter().flat_map(|key| addresses(store, *key)).collect();
        let (before, old): (_, Vec<_>) = (state(&store), places(&store));
        assert!(defragment(&mut store, None) > 300);
        assert_eq!(state(&store), before);
        assert!(have_all_moved(&old, &places(&store)));
    }

    #[test]
    fn shared_blocks_move_only_together() {
        let mut store = Store::new(7);
        let mut partner = Store::new(7);
        partner.set(LONG, &vec![1; 100_000], None, Version(1));
        store.share(LONG, &partner, None, Version(1));
        let old = addresses(&store, LONG);
        defragment(&mut store, None);
        assert_eq!(addresses(&store, LONG), old);
        defragment(&mut store, Some(&mut partner));
        assert!(have_all_moved(&old, &addresses(&store, LONG)));
        assert_eq!(addresses(&store, LONG), addresses(&partner, LONG));
    }
}
