//! Exchanging the keys of two keyspaces.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::ids::{Key, Keyspace};
use crate::store::{Content, Store, Text, Version};

/// Copied bytes that count as a step.
const STEP_BYTES: usize = 2048;

/// An exchange in steps. It lists all names first, and then moves the keys in the order of their
/// names. So the result does not depend on the size of the steps.
#[derive(Debug)]
pub(crate) struct Swap {
    keyspaces: [Keyspace; 2],
    /// Where the listing of each keyspace goes on.
    cursors: [Option<u64>; 2],
    /// The listed names whose keys have not moved yet.
    names: BTreeSet<Vec<u8>>,
}

impl Swap {
    pub(crate) fn new(keyspaces: [Keyspace; 2]) -> Self {
        assert_ne!(keyspaces[0], keyspaces[1], "a keyspace is not swapped with itself");
        Self { keyspaces, cursors: [Some(0); 2], names: BTreeSet::new() }
    }

    /// Goes on until `steps` are used up. Returns whether all keys have moved. Until then, nothing
    /// else may read or change the two keyspaces.
    pub(crate) fn advance(
        &mut self,
        store: &mut Store,
        version: Version,
        steps: &mut usize,
    ) -> bool {
        for (keyspace, cursor) in self.keyspaces.into_iter().zip(&mut self.cursors) {
            if let Some(from) = cursor.filter(|_| *steps > 0) {
                *cursor = store.walk(keyspace, from, *steps, |name, _| {
                    self.names.insert(name.to_vec());
                    *steps = steps.saturating_sub(1);
                });
            }
        }
        if self.cursors != [None; 2] {
            return false;
        }
        while *steps > 0
            && let Some(name) = self.names.pop_first()
        {
            let keys = self.keyspaces.map(|keyspace| Key { keyspace, name: &name });
            *steps = steps.saturating_sub(1 + store.exchange(keys, version) / STEP_BYTES);
        }
        self.names.is_empty()
    }
}

impl Store {
    /// Exchanges all keys of two keyspaces. Each key counts as written, so watchers, snapshots and
    /// reshardings notice it. Large values are shared, not copied.
    pub fn swap(&mut self, first: Keyspace, second: Keyspace, version: Version) {
        let is_done = Swap::new([first, second]).advance(self, version, &mut { usize::MAX });
        assert!(is_done, "it has no limit of steps");
    }

    /// Exchanges the values of two keys. Returns the bytes of the strings that it has copied.
    fn exchange(&mut self, [one, other]: [Key<'_>; 2], version: Version) -> usize {
        let taken = |key| self.get(key).map(|it| (it.content.to_body(), it.expires_at));
        let mut copied = 0;
        for (key, value) in [(one, taken(other)), (other, taken(one))] {
            let Some((body, deadline)) = value else {
                self.remove(key, version);
                continue;
            };
            if let Content::Text(Text::Whole(bytes)) = body.content() {
                copied += bytes.len();
            }
            self.set_content(key, body.content(), deadline, version);
        }
        copied
    }
}
