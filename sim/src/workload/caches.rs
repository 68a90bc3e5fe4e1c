//! Clients that cache counters with CLIENT TRACKING, and increment them.

use driftless_core::resp::{Value, decode};

use crate::check::{Moment, cache_is_fresh};
use crate::connections::Clients;
use crate::connections::client::role;
use crate::coverage::Situation;
use crate::excuse::Excuse;
use crate::queue::MS;
use crate::workload::Workload;
use crate::workload::per_client::PerClient;

/// The number of counters, and the start of their names.
const COUNTERS: u64 = 6;
const PREFIX: &str = "cached:";
/// The options that a connection chooses from.
const MODES: [&[&str]; 5] =
    [&[], &["NOLOOP"], &["OPTIN"], &["BCAST", "PREFIX", PREFIX], &["BCAST", "NOLOOP"]];

/// The caching clients. Their checker is in `Connections`, because any client may flush.
#[derive(Debug, Default)]
pub(crate) struct Caches {
    states: PerClient<Cache>,
}

/// The connection of a caching client.
#[derive(Clone, Copy, Debug, Default)]
struct Cache {
    opts_in: bool,
    /// Whether its node has turned tracking on.
    is_tracked: bool,
}

/// The meaning of an answer to a caching client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CacheAnswer {
    Tracked,
    Read(u8),
    Incremented(u8),
}

impl Workload for Caches {
    type Tag = CacheAnswer;

    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        for _ in 0..clients.options.workload.caches {
            let client = clients.add_client();
            clients.connections.start_listening(client);
            clients.connections[client].tasks |= role::CACHES;
            self.states[client] = Some(Cache::default());
        }
    }

    /// A caching client acts. It keeps its connection, unless an answer takes too long.
    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        check_cache(client, clients);
        let (now, state) = (clients.machines.now, &clients.connections[client]);
        let is_tracked = self.states[client].is_some_and(|cache| cache.is_tracked);
        if let Some(since) = state.oldest_pending() {
            if now >= since + clients.options.workload.patience {
                clients.disconnect_client(client);
            }
        } else if clients.machines.settling {
            return;
        } else if now < clients.machines.quiet_until {
            // A fault of many steps decides what clients do.
        } else if clients.connections.connection(client).is_some() && is_tracked {
            self.use_counters(client, clients);
        } else {
            self.connect_cache(client, clients);
        }
        let pause = clients.machines.chances.caches.between(1, 40) * MS;
        clients.act_after(client, pause);
    }

    fn replied(
        &mut self,
        client: usize,
        meaning: CacheAnswer,
        answer: &[u8],
        clients: &mut Clients<'_>,
    ) {
        let at = Moment(clients.machines.now);
        match (meaning, number_in(answer)) {
            (CacheAnswer::Tracked, _) => {
                let cache = self.states[client].as_mut().expect("it caches");
                cache.is_tracked = answer == b"+OK\r\n";
            }
            (CacheAnswer::Read(counter), Some(value)) => {
                clients.connections.caches.read(at, client, counter, value);
            }
            (CacheAnswer::Incremented(counter), Some(value)) => {
                let flight = clients.flight(client);
                clients.connections.caches.acknowledged(flight, client, counter, value);
            }
            (CacheAnswer::Read(counter) | CacheAnswer::Incremented(counter), None) => {
                clients.connections.caches.drop(client, Some(counter));
            }
        }
    }

    /// Handles an invalidation. Returns whether it is one.
    fn take_push(&mut self, client: usize, answer: &[u8], clients: &mut Clients<'_>) -> bool {
        let Ok(Some((Value::Push(mut parts), _))) = decode(answer) else { return false };
        clients.counts.coverage.reach(Situation::KeyInvalidated);
        let Some(Value::Array(names)) = parts.nth(1) else {
            if !Excuse::Flushed.count_if(clients.connections.caches.may_be_flushed()) {
                let what = format!("client {client} gets an invalidation without keys or a flush");
                clients.report_violation(cache_is_fresh::NAME, what);
            }
            clients.connections.caches.drop(client, None);
            return true;
        };
        for name in names {
            if let Value::Bulk(name) = name
                && let Some([digit]) = name.strip_prefix(PREFIX.as_bytes())
            {
                clients.connections.caches.drop(client, Some(digit - b'0'));
            }
        }
        true
    }
}

impl Caches {
    fn connect_cache(&mut self, client: usize, clients: &mut Clients<'_>) {
        clients.disconnect_client(client);
        let chance = &mut clients.machines.chances.caches;
        let node = chance.up_to(clients.machines.nodes.len() as u64 - 1) as usize;
        let mode = MODES[chance.up_to(MODES.len() as u64 - 1) as usize];
        let state = &mut clients.connections[client];
        self.states[client] = Some(Cache { opts_in: mode == ["OPTIN"], is_tracked: false });
        state.read_only = chance.chance(1, 4);
        if clients.machines.nodes[node].takes_clients() && clients.open(client, node) {
            let words = ["CLIENT", "TRACKING", "ON"].iter().chain(mode);
            let words: Vec<&[u8]> = words.map(|word| word.as_bytes()).collect();
            clients.send_untagged(client, &[b"HELLO", b"3"]);
            clients.send_unrecorded(client, &words, CacheAnswer::Tracked);
        }
    }

    /// Sends a few commands at once, so that the answers of reads wait behind writes. Like a real
    /// cache, the client reads only what it lacks.
    fn use_counters(&mut self, client: usize, clients: &mut Clients<'_>) {
        for _ in 0..=clients.machines.chances.caches.up_to(3) {
            let counter = clients.machines.chances.caches.up_to(COUNTERS - 1) as u8;
            let name = format!("{PREFIX}{counter}");
            let (name, read) = (name.as_bytes(), CacheAnswer::Read(counter));
            if clients.machines.chances.caches.chance(1, 3) {
                let meaning = CacheAnswer::Incremented(counter);
                clients.send_unrecorded(client, &[b"INCR", name], meaning);
            } else if !clients.connections.caches.has(client, counter) {
                if self.states[client].is_some_and(|cache| cache.opts_in) {
                    clients.send_untagged(client, &[b"CLIENT", b"CACHING", b"YES"]);
                }
                if clients.machines.chances.caches.chance(1, 4) {
                    clients.send_untagged(client, &[b"MULTI"]);
                    clients.send_untagged(client, &[b"GET", name]);
                    clients.send_unrecorded(client, &[b"EXEC"], read);
                } else {
                    clients.send_unrecorded(client, &[b"GET", name], read);
                }
            }
        }
    }
}

pub(crate) fn check_cache(client: usize, clients: &mut Clients<'_>) {
    let (at, state) = (Moment(clients.machines.now), &clients.connections[client]);
    let machine = &clients.machines.nodes[state.node];
    if !machine.up || machine.paused || machine.boot != state.boot {
        clients.connections.caches.excuse(at, client);
    }
    if clients.connections.caches.overdue(at, client).is_none() {
        return;
    }
    clients.connections.caches.forget(|flight| clients.checkers.losses().excuses(PREFIX, flight));
    if let Some(what) = clients.connections.caches.overdue(at, client) {
        clients.report_violation(cache_is_fresh::NAME, what);
    }
}

/// The value of a counter in the answer to GET, INCR, or a transaction with GET.
fn number_in(answer: &[u8]) -> Option<i64> {
    let value = match decode(answer).ok()??.0 {
        Value::Array(mut answers) => answers.next()?,
        value => value,
    };
    match value {
        Value::Null => Some(0),
        Value::Integer(number) => Some(number),
        Value::Bulk(text) => str::from_utf8(text).ok()?.parse().ok(),
        _ => None,
    }
}
