//! Watches which features concern which keys, whatever workload sends the commands.

use std::collections::BTreeMap;

use driftless_core::command::spec::flag;
use driftless_core::command::{self, keys_of};
use driftless_core::engine::keys_of_work;
use driftless_core::ids::KEYSPACES;
use driftless_core::resp::ArgsBuffer;
use driftless_core::store::Content;
use driftless_core::{Key, Keyspace, WorkDone};

use crate::connections::Clients;
use crate::coverage::meetings::{Encounters, Feature};

/// The keys that a command uses if it succeeds.
#[derive(Debug, Default)]
pub(crate) struct Uses {
    /// Each with whether a script declares it.
    keys: Vec<(Keyspace, Vec<u8>, bool)>,
    is_transaction: bool,
    /// The keyspace of its connection.
    keyspace: Keyspace,
    /// Whether it may need more than these keys: by a script, a pattern or `WATCH`, for example.
    needs_more: bool,
}

impl Uses {
    /// Whether a script uses one of them.
    pub(crate) fn has_script(&self) -> bool {
        self.keys.iter().any(|(.., by_script)| *by_script)
    }

    /// Whether it needs nothing but these keys.
    pub(super) fn is_complete(&self) -> bool {
        !self.keys.is_empty() && !self.needs_more
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = Key<'_>> {
        self.keys.iter().map(|(keyspace, name, _)| Key { keyspace: *keyspace, name })
    }

    /// The keyspaces of its keys and of its connection.
    pub(super) fn keyspaces(&self) -> impl Iterator<Item = Keyspace> {
        self.keys().map(|key| key.keyspace).chain([self.keyspace]).filter(|it| it.0 < KEYSPACES)
    }
}

/// What the commands of a connection have set.
#[derive(Debug, Default)]
struct Connection {
    keyspace: Keyspace,
    /// The last reply to `SELECT` was not `OK`, so it may be in another keyspace.
    is_astray: bool,
    has_watched: bool,
    /// Whether it has ever asked for the ack level `all`.
    wants_all: bool,
    /// Its transaction, after MULTI.
    queued: Option<Uses>,
}

/// The features of a run.
#[derive(Debug, Default)]
pub(crate) struct Features {
    encounters: Encounters,
    connections: BTreeMap<usize, Connection>,
    /// The number of evictions that are noted.
    evictions: usize,
}

impl Features {
    /// A client sends a command.
    pub(crate) fn sent(&mut self, client: usize, words: &[&[u8]]) -> Uses {
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, words);
        let Ok(spec) = command::resolve(&args) else { return Uses::default() };
        let connection = self.connections.entry(client).or_default();
        match spec.name {
            "select" if let Ok(Ok(number)) = str::from_utf8(words[1]).map(str::parse) => {
                connection.keyspace = Keyspace(number);
            }
            "client|ack" => {
                connection.wants_all |= words.iter().any(|it| it.eq_ignore_ascii_case(b"all"));
            }
            "watch" => connection.has_watched = true,
            "multi" => {
                let keyspace = connection.keyspace;
                let needs_more = connection.has_watched || connection.queued.is_some();
                connection.queued =
                    Some(Uses { is_transaction: true, keys: Vec::new(), keyspace, needs_more });
                return Uses::default();
            }
            "exec" => return connection.queued.take().unwrap_or_default(),
            "discard" => connection.queued = None,
            "reset" => *connection = Connection::default(),
            _ => {}
        }
        let by_script = spec.name.starts_with("eval") || spec.name.starts_with("fcall");
        let keys = keys_of(spec, &args, connection.keyspace);
        let mut own = Uses { keyspace: connection.keyspace, ..Uses::default() };
        let uses = connection.queued.as_mut().unwrap_or(&mut own);
        uses.keys.extend(keys.map(|key| (key.keyspace, key.name.to_vec(), by_script)));
        uses.needs_more |= by_script
            || spec.keys.is_empty()
            || spec.name.starts_with("sort")
            || spec.has(flag::PUBSUB);
        own
    }

    /// A client gets the reply to `SELECT`.
    pub(super) fn selected(&mut self, client: usize, reply: &[u8]) {
        self.connections.entry(client).or_default().is_astray = !reply.starts_with(b"+OK");
    }

    /// Whether the next reply to a client is from the keyspace that it has asked for.
    pub(super) fn knows_keyspace(&self, client: usize) -> bool {
        self.connections.get(&client).is_none_or(|it| !it.is_astray)
    }

    /// Whether a connection has asked for the ack level `all`.
    pub(super) fn wants_all(&self, client: usize) -> bool {
        self.connections.get(&client).is_some_and(|it| it.wants_all)
    }

    /// A connection has ended.
    pub(crate) fn gone(&mut self, client: usize) {
        self.connections.remove(&client);
    }
}

impl Clients<'_> {
    /// A command has got a reply that is no error.
    pub(crate) fn note_uses(&mut self, uses: &Uses, reply: &[u8]) {
        if uses.is_transaction && (reply.starts_with(b"*-1") || reply.starts_with(b"_")) {
            return;
        }
        for (keyspace, name, by_script) in &uses.keys {
            let all = [(Feature::Transaction, uses.is_transaction), (Feature::Script, *by_script)];
            self.note_key(Key { keyspace: *keyspace, name }, &all);
        }
    }

    /// Another thread has finished some work. Returns whether that was a command.
    pub(crate) fn note_work(&mut self, done: &WorkDone) -> bool {
        let mut is_command = false;
        keys_of_work(done, |key| {
            is_command = true;
            self.note_key(key, &[(Feature::LongCommand, true)]);
        });
        is_command
    }

    /// Notes the evictions that leaders have logged since the last call.
    pub(crate) fn note_evictions(&mut self) {
        let all = self.checkers.losses().evictions();
        let new: Vec<_> = all.iter().skip(self.connections.features.evictions).cloned().collect();
        self.connections.features.evictions += new.len();
        for eviction in new {
            self.note_eviction(eviction.key());
            self.note_key(eviction.key(), &[(Feature::Eviction, true)]);
        }
    }

    /// Notes some features, and those that the state of a key shows at its leader.
    fn note_key(&mut self, key: Key<'_>, own: &[(Feature, bool)]) {
        let ring = self.machines.rings.newest();
        if ring.eventual_keyspaces().has(key.keyspace) {
            return;
        }
        let partition = ring.partitioning().home_of(key);
        let view =
            self.machines.leader(partition).and_then(|node| self.machines.view(node, partition));
        let value = view.and_then(|view| view.store().get(key));
        let is_large = |content| matches!(content, Content::Items(items) if items.pages() > 1);
        let of_state = [
            (Feature::Deadline, value.is_some_and(|it| it.ends_at().is_some())),
            (Feature::LargeCollection, value.is_some_and(|it| is_large(it.content))),
            (Feature::Move, value.is_some() && ring.row(partition).is_moving()),
            (Feature::Resharding, value.is_some() && ring.reshard().is_some()),
        ];
        let met = self.counts.coverage.meetings_mut();
        for (feature, _) in own.iter().chain(&of_state).filter(|(_, concerns)| *concerns) {
            self.connections.features.encounters.note(self.machines.now, key, *feature, met);
        }
    }
}
