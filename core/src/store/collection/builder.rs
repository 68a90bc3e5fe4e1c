//! Builds a collection outside of any key, from items that nearly always have new names.

use xxhash_rust::xxh3::xxh3_64;

use crate::store::collection::{Collection, Edit, Form, Layout, name_of, packed};
use crate::store::waste::Waste;
use crate::store::{Store, Type};

/// A collection that gets its items one by one.
#[derive(Debug)]
pub(crate) struct Builder {
    collection: Collection,
    layout: Layout,
    /// A Bloom filter of the names while they are packed. It saves the search for an older item.
    names: [u64; 16],
}

impl Builder {
    /// An empty collection with the layout of a store.
    pub(crate) fn new(kind: Type, store: &Store) -> Self {
        let layout = store.tables[0].layout;
        Self { collection: Collection::draft(kind, &[]), layout, names: [0; _] }
    }

    /// Adds an element at the end of a list. Any other item replaces the one with its name.
    pub(crate) fn add(&mut self, item: &[u8]) {
        let kind = self.collection.kind;
        if let Form::Packed(bytes) = &mut self.collection.form
            && matches!(kind, Type::Hash | Type::Set)
            && bytes.len() + packed::size_of(item) <= self.layout.packed
            && note_name(&mut self.names, name_of(kind, item))
        {
            let end = bytes.len();
            return packed::put(bytes, end..end, item);
        }
        let mut waste = Waste::default();
        let mut edit = Edit::new(&mut self.collection, self.layout, &mut waste);
        if kind.is_sequence() { edit.push(item) } else { edit.put(item) }
    }

    /// Bytes of memory of the items.
    pub(crate) fn memory(&self) -> usize {
        self.collection.memory()
    }

    pub(crate) fn collection(&self) -> &Collection {
        &self.collection
    }
}

/// Adds a name to a filter. Returns whether it is certainly new.
fn note_name(names: &mut [u64; 16], name: &[u8]) -> bool {
    let hash = xxh3_64(name);
    let word = &mut names[(hash >> 60) as usize];
    let bit = 1 << (hash & 63);
    let is_new = *word & bit == 0;
    *word |= bit;
    is_new
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::vec::Vec;

    use super::*;
    use crate::store::Field;

    #[test]
    fn it_builds_what_edits_build_although_names_repeat() {
        let store = Store::new(7);
        for (count, names) in [(10, 10), (60, 25), (500, 20), (500, 400)] {
            let item = |number: usize| {
                let name = format!("field{}", number % names);
                let value = "v".repeat(number * 7 % 30);
                let mut item = Vec::new();
                Field { name: name.as_bytes(), value: value.as_bytes(), expires_at: None }
                    .put(&mut item);
                item
            };
            let mut builder = Builder::new(Type::Hash, &store);
            (0..count).for_each(|number| builder.add(&item(number)));
            let edited =
                store.collect(Type::Hash, |new| (0..count).for_each(|it| new.put(&item(it))));
            assert_eq!(builder.collection().items(), edited.items(), "{count} of {names} names");
        }
    }
}
