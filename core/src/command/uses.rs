//! What a command may do to the keys for which clients wait.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::command::long::keys_of;
use crate::command::operation::names_its_keys;
use crate::command::scope::Scope;
use crate::command::spec::Spec;
use crate::command::spec::access::{INSERT, UPDATE};
use crate::command::transaction::{Queued, may_join, queued_in};
use crate::ids::{Key, Keyspace};
use crate::resp::Args;
use crate::store::Type;

/// What a command does with one key, as far as its arguments show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Use<'a> {
    /// It adds this many elements, unless the key has another type. It does nothing else.
    Adds(Key<'a>, Type, usize),
    /// The key may have new elements afterwards.
    MayAdd(Key<'a>),
    /// It reads the key, or takes from it.
    Sees(Key<'a>),
    /// It reads or removes keys that it does not name.
    SeesAll,
}

/// Visits the uses of keys by a command or a transaction.
pub(crate) fn uses<'a>(
    spec: &'static Spec,
    keyspace: Keyspace,
    args: &Args<'a>,
    mut visit: impl FnMut(Use<'a>),
) {
    if spec.scope != Scope::Exec {
        return uses_of_one(&Queued { spec, keyspace, args: *args }, visit);
    }
    let mut all = Vec::new();
    for command in queued_in(args).unwrap_or_default() {
        uses_of_one(&command, |one| all.push(one));
    }
    // Another command of the transaction may take the elements away again.
    let sees_all = all.contains(&Use::SeesAll);
    let other = |one: &Use<'a>| match *one {
        Use::MayAdd(key) | Use::Sees(key) => Some(key),
        Use::Adds(..) | Use::SeesAll => None,
    };
    let others: BTreeSet<Key<'a>> = all.iter().filter_map(other).collect();
    for one in all {
        visit(match one {
            Use::Adds(key, ..) if sees_all || others.contains(&key) => Use::MayAdd(key),
            one => one,
        });
    }
}

fn uses_of_one<'a>(command: &Queued<'a>, mut visit: impl FnMut(Use<'a>)) {
    let Queued { spec, keyspace, ref args } = *command;
    if !may_join(spec) {
        return;
    }
    if spec.runs_script() {
        // A claim for each script that may push would let one script through for each commit.
        return keys_of(spec, args, keyspace).map(Use::Sees).for_each(visit);
    }
    if !names_its_keys(spec, args) {
        visit(Use::SeesAll);
    }
    // The one argument of MOVE names two keys.
    for (key, (_, keys)) in keys_of(spec, args, keyspace).zip(spec.keys_in(args).cycle()) {
        visit(match (spec.name, args.len()) {
            ("lpush" | "rpush", count) => Use::Adds(key, Type::List, count - 2),
            ("zadd", 4) => Use::Adds(key, Type::SortedSet, 1),
            _ if keys.access & (INSERT | UPDATE) != 0 => Use::MayAdd(key),
            _ => Use::Sees(key),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::table::resolve;
    use crate::command::transaction::Collected;
    use crate::resp::ArgsBuffer;

    const A: Key<'_> = Key { keyspace: Keyspace(0), name: b"a" };
    const B: Key<'_> = Key { keyspace: Keyspace(0), name: b"b" };

    /// Checks one command, or a transaction of several.
    fn check(lines: &[&str], wanted: &[Use<'_>]) {
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let mut last = Vec::new();
        let mut all = Collected::default();
        for line in lines {
            let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            let args = buffer.compose(&mut bytes, &words);
            all.add(Keyspace(0), &args);
            args.put(&mut last);
        }
        let bytes = if lines.len() == 1 { last } else { all.finish() };
        let args = buffer.decode(&bytes).expect("arguments");
        let mut found = Vec::new();
        uses(resolve(&args).expect("a command"), Keyspace(0), &args, |one| found.push(one));
        assert_eq!(found, wanted, "{lines:?}");
    }

    #[test]
    fn only_plain_pushes_surely_add_elements() {
        check(&["RPUSH a 1 2"], &[Use::Adds(A, Type::List, 2)]);
        check(&["ZADD a 1 m"], &[Use::Adds(A, Type::SortedSet, 1)]);
        check(&["ZADD a XX 1 m"], &[Use::MayAdd(A)]);
        check(&["RENAME a b"], &[Use::Sees(A), Use::MayAdd(B)]);
        let moved = Key { keyspace: Keyspace(1), ..A };
        check(&["MOVE a 1"], &[Use::MayAdd(A), Use::MayAdd(moved)]);
        check(&["LPOP a"], &[Use::Sees(A)]);
        check(&["FLUSHDB"], &[Use::SeesAll]);
        check(&["PUBLISH a b"], &[]);
        check(&["GET b", "LPUSH a 1"], &[Use::Sees(B), Use::Adds(A, Type::List, 1)]);
        check(&["LPUSH a 1", "DEL a"], &[Use::MayAdd(A), Use::Sees(A)]);
    }
}
