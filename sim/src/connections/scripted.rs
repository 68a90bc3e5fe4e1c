//! The commands of scenarios, as operations of the history. The history knows only some commands
//! on strings. After any other write, it cannot tell what a key holds, and no longer follows it.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::Keyspace;
use driftless_core::command::lookup;
use driftless_core::command::spec::flag;

use crate::check::{Call, Kind, Moment, OperationId, Reply};
use crate::connections::Clients;

/// The operations of a command that the history does not record.
const NONE: (OperationId, u32) = (OperationId(0), 0);
/// The commands that may write keys that they do not name.
const WRITE_ANY_KEY: [&str; 6] = ["flushall", "flushdb", "swapdb", "eval", "evalsha", "fcall"];

/// The keys whose operations the history records.
#[derive(Debug, Default)]
pub(crate) struct Followed {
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

impl Clients<'_> {
    /// Whether a scenario may have written a key with a command that the history does not know.
    pub(crate) fn is_dropped(&self, key: &[u8]) -> bool {
        self.connections.followed.is_dropped(key)
    }

    /// Records commands that take effect together: a single one, or those of a transaction.
    fn record_scripted(
        &mut self,
        client: usize,
        commands: &[Vec<&[u8]>],
        is_transaction: bool,
    ) -> (OperationId, u32) {
        let calls = match commands {
            [command] if !is_transaction => calls_of(command),
            _ => commands.iter().map(|command| single(command)).collect(),
        };
        let keyspace = self.connections.clients[client].keyspace;
        let follows = |calls: &Vec<Call<'_>>| {
            calls.iter().all(|call| self.connections.followed.follows(keyspace, call.key))
        };
        let Some(calls) = calls.filter(follows) else {
            for command in commands {
                self.connections.followed.drop_keys_of(command);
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
    /// replies tell the history nothing.
    fn give_up_dropped(&mut self) {
        let scripted = self.connections.clients.iter_mut().filter(|client| client.name.is_some());
        for pending in scripted.flat_map(|client| &mut client.pending) {
            let (first, count) = pending.operations;
            let ids = (first.0..first.0 + count).map(OperationId);
            let history = self.checkers.history();
            let mut keys = ids.clone().map(|id| history.name(history.operation(id).key));
            if keys.any(|key| self.connections.followed.is_dropped(key.as_bytes())) {
                ids.for_each(|id| {
                    self.checkers.completed(Moment(self.machines.now), id, Reply::Unknown);
                });
                pending.operations = NONE;
            }
        }
    }

    /// The operations of a scenario's command in the history, if it knows their kind. Those of a
    /// transaction begin with EXEC.
    pub(crate) fn operations_of(&mut self, client: usize, words: &[&str]) -> (OperationId, u32) {
        let queued = &mut self.connections.clients[client].transaction.queued;
        let commands = match (words[0].to_ascii_uppercase().as_str(), &mut *queued) {
            ("MULTI", None) => {
                *queued = Some(Vec::new());
                Vec::new()
            }
            ("EXEC" | "DISCARD" | "RESET", _) => {
                let commands = queued.take().unwrap_or_default();
                if words[0].eq_ignore_ascii_case("EXEC") { commands } else { Vec::new() }
            }
            (_, Some(queued)) => {
                queued.push(words.iter().map(ToString::to_string).collect());
                Vec::new()
            }
            (_, None) => vec![words.iter().map(ToString::to_string).collect()],
        };
        let parts: Vec<Vec<&[u8]>> =
            commands.iter().map(|words| words.iter().map(String::as_bytes).collect()).collect();
        self.record_scripted(client, &parts, words[0].eq_ignore_ascii_case("EXEC"))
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

/// A command of a scenario as an operation of the history, if the history knows its kind.
pub(crate) fn single<'a>(parts: &[&'a [u8]]) -> Option<Call<'a>> {
    let name = parts.first()?.to_ascii_uppercase();
    let key = *parts.get(1)?;
    let second = || parts.get(2).copied();
    let number = |at: usize| std::str::from_utf8(parts.get(at)?).ok()?.parse::<i64>().ok();
    let known = |kind, argument, number| Some(Call { kind, key, argument, number });
    match (name.as_slice(), parts.len()) {
        (b"GET", 2) => known(Kind::Get, &[], 0),
        (b"SET", 3) => known(Kind::Set, second()?, 0),
        (b"SET", 5) if parts[3].eq_ignore_ascii_case(b"PX") => {
            known(Kind::SetExpiring, second()?, number(4)?)
        }
        (b"SET", 6) if [parts[3], parts[4]] == [&b"NX"[..], b"PX"] => {
            known(Kind::Lock, second()?, number(5)?)
        }
        (b"PEXPIRE", 3) => known(Kind::Expire, &[], number(2)?),
        (b"DEL", 2) => known(Kind::Delete, &[], 0),
        (b"SETNX", 3) => known(Kind::SetIfAbsent, second()?, 0),
        (b"GETSET", 3) => known(Kind::GetSet, second()?, 0),
        (b"INCR", 2) => known(Kind::Increment, &[], 1),
        (b"INCRBY", 3) => known(Kind::Increment, &[], number(2)?),
        (b"APPEND", 3) => known(Kind::Append, second()?, 0),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::replay;

    #[test]
    fn no_write_of_a_scenario_raises_a_false_violation() {
        let check = |lines: &str, reply: &str| {
            let lines = lines.replace("; ", "\nclient c1: ");
            let text = format!(
                "cluster nodes=1\nclient c1: SET a 1\n{lines}\nclient c2: GET a\nexpect c2 says {reply}"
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
}
