//! The stories and models of all commands also run in an eventual keyspace.

use super::*;
use crate::command::{Spec, keys_of, patterns, refusal_in_eventual};
use crate::config::EngineConfig;
use crate::crdt::{Crdt, Writing};
use crate::dots::Actor;
use crate::ids::{ClusterId, KEYSPACES, Key, NodeId};
use crate::resp::Args;
use crate::store::{Content, Type};

/// Two eventual replicas that follow a leader. One runs the commands, and the other one takes its
/// batches.
pub(super) struct Mirror {
    replicas: [Crdt; 2],
    /// The number of commands that were compared.
    compared: usize,
}

impl Mirror {
    pub(super) fn new() -> Self {
        let config = EngineConfig::new(ClusterId(7), NodeId(1));
        Self { replicas: [1, 2].map(|actor| Crdt::new(&config, Actor(actor))), compared: 0 }
    }

    /// Runs a command at the leader, and returns its reply. The command must do the same here,
    /// unless it is refused, or a refused one has changed its keys before.
    pub(super) fn run(&mut self, leader: &mut Leader, words: &[&[u8]]) -> String {
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, words);
        let spec = resolve(&args).unwrap_or_else(|_| panic!("{words:?} is no command"));
        let keys: Vec<Key<'_>> = keys_of(spec, &args, leader.keyspace).collect();
        let view = self.replicas[0].view();
        let store = &leader.store;
        let is_equal = |key: &Key<'_>| {
            let [one, other] = [view, store].map(|store| store.get(*key));
            one.map(|it| (it.content, it.expires_at)) == other.map(|it| (it.content, it.expires_at))
        };
        let reads_all = keys.is_empty() || !patterns(spec, &args).is_empty();
        let is_comparable = refusal_in_eventual(spec, &args).is_none()
            && leader.log == leader.clock
            && keys.iter().all(is_equal)
            && (!reads_all || all_keys(view).chain(all_keys(store)).all(|key| is_equal(&key)))
            // These show how a key is stored, or a setting of consensus partitions.
            && !spec.name.contains('|');
        let reply = leader.raw(words);
        if is_comparable {
            let now = WallTime(leader.log);
            assert_eq!(self.carry_out(spec, leader.keyspace, &args, now), reply, "{words:?}");
            for (replica, key) in
                self.replicas.iter().flat_map(|it| keys.iter().map(move |key| (it, key)))
            {
                assert_eq!(
                    live(replica.view(), *key, now),
                    live(&leader.store, *key, now),
                    "{words:?}"
                );
            }
            self.compared += 1;
        }
        String::from_utf8_lossy(&reply).trim_end().replace("\r\n", " ")
    }

    fn carry_out(
        &mut self,
        spec: &'static Spec,
        keyspace: Keyspace,
        args: &Args<'_>,
        now: WallTime,
    ) -> Vec<u8> {
        let [first, second] = &mut self.replicas;
        let mut out = Vec::new();
        let reply = &mut Reply::new(&mut out, Proto::Resp2);
        let steps = usize::MAX;
        if let Run::Read(_) = spec.run {
            let found = &Cell::default();
            let reading = Reading { log: now, clock: now, seed: 5, found, steps };
            assert_eq!(read(spec, keyspace, args, reading, first.view(), reply), Outcome::Done);
        } else if let Err(refusal) = check(spec, args) {
            refusal.put(reply);
        } else {
            let at = Writing { now, keyspaces: u16::MAX, visited: &Cell::new(0), steps };
            first.write(spec, keyspace, args, at, reply);
            first.close_batch(usize::MAX, &mut |batch| {
                assert_eq!(second.take_batch(batch, None), Ok(true));
            });
        }
        out
    }
}

fn all_keys(store: &Store) -> impl Iterator<Item = Key<'_>> {
    (0..KEYSPACES).map(Keyspace).flat_map(|keyspace| {
        store.keys_from(keyspace, 0).map(move |(_, name, _)| Key { keyspace, name })
    })
}

/// The type, deadline and sorted items of a key that has not ended.
fn live(
    store: &Store,
    key: Key<'_>,
    now: WallTime,
) -> Option<(Type, Option<WallTime>, Vec<Vec<u8>>)> {
    let value = store.get(key).filter(|value| value.ends_at().is_none_or(|at| at > now))?;
    let mut items: Vec<_> = match value.content {
        Content::Text(text) => alloc::vec![text.to_vec()],
        Content::Items(items) => items.read().map(|item| item.to_vec()).collect(),
    };
    items.sort_unstable();
    Some((value.content.value_type(), value.expires_at, items))
}

#[test]
fn only_refused_commands_and_their_keys_are_left_out() {
    let mut leader = Leader::new();
    let mut mirror = Mirror::new();
    for (line, compared) in [
        ("SET a 1", 1),
        ("DBSIZE", 2),
        ("LPUSH l x", 2),
        ("TYPE l", 2),
        ("DBSIZE", 2),
        ("INCR a", 3),
        ("DEL l", 3),
        ("FLUSHALL", 4),
    ] {
        mirror.run(&mut leader, &words_of(line));
        assert_eq!(mirror.compared, compared, "{line}");
    }
}
