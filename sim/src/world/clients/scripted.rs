//! The commands of scenarios, as operations of the history. The history knows only some commands
//! on strings. After any other write, it cannot tell what a key holds, and no longer follows it.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::Keyspace;
use driftless_core::command::lookup;
use driftless_core::command::spec::flag;

use crate::check::{Call, Kind, Moment, OperationId, Reply};
use crate::world::World;
use crate::world::scenario_api::single;

/// The operations of a command that the history does not record.
const NONE: (OperationId, u32) = (OperationId(0), 0);
/// The commands that may write keys that they do not name.
const WRITE_ANY_KEY: [&str; 6] = ["flushall", "flushdb", "swapdb", "eval", "evalsha", "fcall"];

/// The keys whose operations the history records.
#[derive(Debug, Default)]
pub(in crate::world) struct Followed {
    /// The history knows a key by its name alone, so it follows each name in one keyspace.
    keyspaces: BTreeMap<Vec<u8>, Keyspace>,
    dropped: BTreeSet<Vec<u8>>,
    has_dropped_all: bool,
}

impl Followed {
    fn is_dropped(&self, key: &[u8]) -> bool {
        self.has_dropped_all || self.dropped.contains(key)
    }

    fn follows(&mut self, keyspace: Keyspace, key: &[u8]) -> bool {
        !self.is_dropped(key) && *self.keyspaces.entry(key.into()).or_insert(keyspace) == keyspace
    }

    /// Drops the keys that a command may write. Any of its arguments may be one.
    fn drop_keys_of(&mut self, command: &[&[u8]]) {
        let Some(spec) = lookup(command[0]) else { return };
        self.has_dropped_all |= WRITE_ANY_KEY.iter().any(|it| it.eq_ignore_ascii_case(spec.name));
        if spec.has(flag::WRITE) {
            self.dropped.extend(command[1..].iter().map(|word| word.to_vec()));
        }
    }
}

impl World {
    /// Records commands that take effect together: a single one, or those of a transaction.
    pub(super) fn record_scripted(
        &mut self,
        client: usize,
        commands: &[Vec<&[u8]>],
        is_transaction: bool,
    ) -> (OperationId, u32) {
        let calls = match commands {
            [command] if !is_transaction => calls_of(command),
            _ => commands.iter().map(|command| single(command)).collect(),
        };
        let keyspace = self.clients[client].keyspace;
        let follows = |calls: &Vec<Call<'_>>| {
            calls.iter().all(|call| self.followed.follows(keyspace, call.key))
        };
        let Some(calls) = calls.filter(follows) else {
            for command in commands {
                self.followed.drop_keys_of(command);
            }
            self.give_up_dropped();
            return NONE;
        };
        let first = OperationId(self.checkers.history().operations().len() as u32);
        let count = calls.len() as u32;
        for mut call in calls {
            call.number = self.allow_stale(client, &mut call.kind, call.number);
            self.invoke(client, &call);
        }
        (first, count)
    }

    /// The commands on dropped keys that still wait may see the write that dropped them. So their
    /// answers tell the history nothing.
    fn give_up_dropped(&mut self) {
        let scripted = self.clients.iter_mut().filter(|client| client.name.is_some());
        for pending in scripted.flat_map(|client| &mut client.pending) {
            let (first, count) = pending.operations;
            let (ids, history) =
                ((first.0..first.0 + count).map(OperationId), self.checkers.history());
            let mut keys = ids.clone().map(|id| history.name(history.operation(id).key));
            if keys.any(|key| self.followed.is_dropped(key.as_bytes())) {
                ids.for_each(|id| self.checkers.completed(Moment(self.now), id, Reply::Unknown));
                pending.operations = NONE;
            }
        }
    }
}

/// The operations of a command, one for each of its keys, if the history knows their kind.
fn calls_of<'a>(command: &[&'a [u8]]) -> Option<Vec<Call<'a>>> {
    let call = |kind, key, argument| Call { kind, key, argument, number: 0 };
    let (name, arguments) = command.split_first().filter(|(_, rest)| !rest.is_empty())?;
    if name.eq_ignore_ascii_case(b"MGET") {
        Some(arguments.iter().map(|key| call(Kind::Get, *key, &[][..])).collect())
    } else if name.eq_ignore_ascii_case(b"MSET") && arguments.len().is_multiple_of(2) {
        Some(arguments.chunks(2).map(|pair| call(Kind::Set, pair[0], pair[1])).collect())
    } else {
        single(command).map(|call| vec![call])
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::replay;

    #[test]
    fn no_write_of_a_scenario_raises_a_false_violation() {
        let check = |lines: &str, answer: &str| {
            let lines = lines.replace("; ", "\nclient c1: ");
            let text = format!(
                "cluster nodes=1\nclient c1: SET a 1\n{lines}\nclient c2: GET a\nexpect c2 says {answer}"
            );
            assert_eq!(replay(&text).map(|report| report.failed), Ok(None), "{text}");
        };
        check("; MSET a 2 b 3; MGET a b", "2");
        check("; SET a 2 EX 100", "2");
        check("; DECRBY a 5; INCR a", "-3");
        check("; SET b 2; RENAME b a", "2");
        check("; FLUSHALL; SETNX a 2", "2");
        check("; EVAL \"return redis.call('SET', 'a', 2)\" 0", "2");
        check("; MULTI; SET a 2; STRLEN a; EXEC", "2");
        check("; SELECT 1; SET a 2", "1");
        check("send c3: SETRANGE a 0 3\nsend c3: GET a\nsend c3: SETRANGE a 0 2\nrun 1s", "2");
    }

    #[test]
    fn the_history_follows_mset() {
        let text = "cluster nodes=3 seed=7 bug=ReadWithoutLease\nname old = leader\n\
                    client c1 at old: MSET a 1 b 1\npause old\npartition old | rest\nrun 3s\n\
                    client c2 at follower: MSET a 2 b 2\nsend c1: MGET b a\nresume old\nrun 10ms";
        let failed = replay(text).expect("it parses").failed.unwrap_or_default();
        assert!(failed.starts_with("Linearizable"), "{failed}");
    }
}
