//! Keyed hashes of keys, for the table, and of entries, for the digest.

use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed, xxh3_128_with_seed};

use crate::ids::Keyspace;
use crate::store::Type;

/// Hash functions of one keyspace. The cluster's secret seeds them, so that clients cannot choose
/// keys that collide. The keyspace does as well, so that the same key hashes differently in each
/// keyspace.
#[derive(Clone, Copy, Debug)]
pub(super) struct Hasher {
    key_seed: u64,
    entry_seed: u64,
    /// Tests clear bits of the mask to make hashes collide.
    #[cfg(test)]
    pub(super) mask: u64,
}

impl Hasher {
    pub(super) fn new(secret: u64, keyspace: Keyspace) -> Self {
        Self {
            key_seed: xxh3_64_with_seed(&[keyspace.0, b'p'], secret),
            entry_seed: xxh3_64_with_seed(&[keyspace.0, b'i'], secret),
            #[cfg(test)]
            mask: u64::MAX,
        }
    }

    /// The hash of a key. Tables and scans are ordered by it.
    #[inline(always)]
    pub(super) fn hash_key(&self, name: &[u8]) -> u64 {
        let hash = xxh3_64_with_seed(name, self.key_seed);
        #[cfg(test)]
        let hash = hash & self.mask;
        hash
    }

    /// The hash of an entry whose header, key and value are contiguous.
    #[inline(never)]
    pub(super) fn hash_entry(&self, kind: Type, key_len: usize, whole: &[u8]) -> u128 {
        xxh3_128_with_seed(whole, self.seed_for(kind, key_len))
    }

    /// The same hash for an entry in separate parts.
    pub(super) fn hash_parts(&self, kind: Type, header: &[u8], key: &[u8], value: &[u8]) -> u128 {
        hash_joined(self.seed_for(kind, key.len()), [header, key, value])
    }

    /// The hash of an entry with a large collection, from the hash of its items.
    pub(super) fn hash_items(&self, kind: Type, header: &[u8], key: &[u8], items: u128) -> u128 {
        hash_joined(!self.seed_for(kind, key.len()), [header, key, &items.to_le_bytes()])
    }

    /// The hash of an entry with a large string. It covers the hashes of its parts, so a small
    /// change does not hash the whole value again.
    pub(super) fn hash_large(
        &self,
        kind: Type,
        header: &[u8],
        key: &[u8],
        hashes: impl Iterator<Item = [u8; 16]>,
    ) -> u128 {
        let mut state = Xxh3::with_seed(!self.seed_for(kind, key.len()));
        state.update(header);
        state.update(key);
        hashes.for_each(|hash| state.update(&hash));
        state.digest128()
    }

    /// The header holds only 16 bits of the key's length; higher bits go into the seed. So moving
    /// the boundary between key and value always changes the hash. So does another kind.
    #[inline]
    fn seed_for(&self, kind: Type, key_len: usize) -> u64 {
        let other = (key_len as u64 >> 16) << 3 | kind as u64;
        self.entry_seed.wrapping_add(other.wrapping_mul(0x9E37_79B9_7F4A_7C15))
    }
}

/// Parts up to this length together are copied before they are hashed, which is quicker.
const SHORT: usize = 128;

/// The hash of three parts, as if they were contiguous.
fn hash_joined(seed: u64, parts: [&[u8]; 3]) -> u128 {
    let mut joined = [0; SHORT];
    let mut len = 0;
    for part in parts {
        let Some(place) = joined.get_mut(len..len + part.len()) else {
            let mut state = Xxh3::with_seed(seed);
            for part in parts {
                state.update(part);
            }
            return state.digest128();
        };
        place.copy_from_slice(part);
        len += part.len();
    }
    xxh3_128_with_seed(&joined[..len], seed)
}
