//! Sorts writes into classes that probably cost about the same.

use alloc::collections::BTreeSet;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::command::long::keys_of;
use crate::command::scope::Scope;
use crate::command::spec::flag::FAST;
use crate::command::transaction::Queued;
use crate::store::Store;

/// Values of fewer bytes are all alike.
const SMALL_BYTES: usize = 4 << 10;

/// A hash of what the cost of a write tends to depend on: its command or script, the size of its
/// values, and the size of the numbers among its arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Likeness(u64);

impl Likeness {
    /// Transactions vary endlessly. So only their length counts, and the commands that stand out.
    pub(crate) fn of(write: &Queued<'_>, store: &Store) -> Self {
        if write.spec.scope != Scope::Exec {
            return Self(hash(write, size_of_values(write, store)));
        }
        let mut notable = BTreeSet::new();
        write.each_within(|command @ Queued { spec, .. }| {
            let size = if spec.has(FAST) { 0 } else { size_of_values(command, store) };
            if size > 0 || spec.runs_script() || spec.keys.is_empty() {
                notable.insert(hash(command, size));
            }
        });
        Self(notable.into_iter().fold(magnitude(write.args.len()), u64::wrapping_add))
    }
}

fn hash(Queued { spec, args, .. }: &Queued<'_>, size: u64) -> u64 {
    let name = if spec.runs_script() { args.at(1) } else { spec.name.as_bytes() };
    // Shorter numbers count few things, and longer ones are times or ids.
    let is_count =
        |word: &&[u8]| (4..10).contains(&word.len()) && word.iter().all(u8::is_ascii_digit);
    let digits = args.iter().filter(is_count).fold(0, |all, word| all | 1 << word.len());
    xxh3_64_with_seed([size, digits].map(u64::to_le_bytes).as_flattened(), xxh3_64(name))
}

fn size_of_values(Queued { spec, keyspace, args }: &Queued<'_>, store: &Store) -> u64 {
    let values = keys_of(spec, args, *keyspace).filter_map(|key| store.get(key));
    magnitude(values.map(|value| value.content.bytes()).sum::<usize>() / SMALL_BYTES)
}

/// The number of hexadecimal digits.
fn magnitude(count: usize) -> u64 {
    count.bit_width().div_ceil(4).into()
}
