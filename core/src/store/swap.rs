//! Exchanging the keys of two keyspaces.

use alloc::vec::Vec;

use crate::ids::{Key, Keyspace};
use crate::store::{Store, Version};

impl Store {
    /// Exchanges all keys of two keyspaces. Each key counts as written, so watchers, snapshots and
    /// reshardings notice it. Large values are shared, not copied.
    pub fn swap(&mut self, first: Keyspace, second: Keyspace, version: Version) {
        assert_ne!(first, second, "a keyspace is not swapped with itself");
        let mut names = Vec::new();
        for keyspace in [first, second] {
            self.scan(keyspace, 0, usize::MAX, &mut |name, _| names.push(name.to_vec()));
        }
        names.sort_unstable();
        names.dedup();
        for name in &names {
            let [one, other] = [first, second].map(|keyspace| Key { keyspace, name });
            let taken = |key| self.get(key).map(|it| (it.content.to_body(), it.expires_at));
            for (key, value) in [(one, taken(other)), (other, taken(one))] {
                match value {
                    Some((body, deadline)) => {
                        self.set_content(key, body.content(), deadline, version);
                    }
                    None => _ = self.remove(key, version),
                }
            }
        }
    }
}
