//! The keys that a command makes warmer for LRU and LFU, however it arrives.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::command::across::{CALLS_RO, accessed_by_calls};
use crate::command::long::keys_of;
use crate::command::run::Run;
use crate::command::sort::formed_names;
use crate::command::spec::Spec;
use crate::command::transaction::Queued;
use crate::ids::Key;
use crate::store::Store;

/// The most keys that the patterns of one SORT make warmer. A turn has no time for more.
const MAX_FORMED: usize = 10_000;

/// All that a table of accesses needs of a key. It is the same on each node.
pub(crate) fn access_hash(key: Key<'_>, secret: u64) -> u32 {
    xxh3_64_with_seed(key.name, !secret ^ u64::from(key.keyspace.0)) as u32
}

/// Visits the keys that a command or a transaction finds in a store, or may create there. A script
/// has none, but each of its calls has.
pub(crate) fn accessed_by(command: &Queued<'_>, store: &Store, visit: &mut dyn FnMut(Key<'_>)) {
    if command.spec.name == CALLS_RO.name {
        return accessed_by_calls(command.args.at(command.args.len() - 1), store, visit);
    }
    command.each_within(|&Queued { spec, keyspace, ref args }| {
        if !counts_as_access(spec) {
            return;
        }
        let exists = |key: &Key<'_>| store.get(*key).is_some();
        let writes = matches!(spec.run, Run::Write(_));
        keys_of(spec, args, keyspace).filter(|key| writes || exists(key)).for_each(&mut *visit);
        if spec.is_plain {
            return;
        }
        let source = || store.get(Key { keyspace, name: args.at(1) });
        for name in formed_names(spec, args, source).take(MAX_FORMED) {
            let key = Key { keyspace, name: &name };
            if exists(&key) {
                visit(key);
            }
        }
    });
}

/// Whether a command makes its keys warmer. As in Redis, questions about a key do not.
pub(crate) fn counts_as_access(spec: &Spec) -> bool {
    const QUESTIONS: [&str; 9] =
        ["del", "exists", "expiretime", "pexpiretime", "pttl", "ttl", "type", "unlink", "watch"];
    match spec.name.split_once('|') {
        Some((container, _)) => matches!(container, "xgroup" | "xinfo"),
        None => !spec.runs_script() && !QUESTIONS.contains(&spec.name),
    }
}
