//! Clients that cache counters with CLIENT TRACKING, and increment them.

use driftless_core::resp::{Value, decode};

use super::other_commands::OnAnswer;
use crate::check::{Moment, cache_is_fresh};
use crate::coverage::Situation;
use crate::queue::MS;
use crate::world::{SimEvent, World};

/// The number of counters, and the start of their names.
const COUNTERS: u64 = 6;
const PREFIX: &str = "cached:";

/// The options that a connection chooses from.
const MODES: [&[&str]; 5] =
    [&[], &["NOLOOP"], &["OPTIN"], &["BCAST", "PREFIX", PREFIX], &["BCAST", "NOLOOP"]];

/// The connection of a caching client.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::world) struct Cache {
    opts_in: bool,
    /// Whether its node has turned tracking on.
    is_tracked: bool,
}

/// The meaning of an answer to a caching client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::world) enum CacheAnswer {
    Tracked,
    Read(u8),
    Incremented(u8),
}

impl World {
    /// Makes a client cache counters.
    pub(in crate::world) fn start_caching(&mut self, client: usize) {
        self.start_listening(client);
        self.clients[client].cache = Some(Cache::default());
    }

    /// A caching client acts. It keeps its connection, unless an answer takes too long.
    pub(super) fn cache_acts(&mut self, client: usize) {
        self.check_cache(client);
        let (now, state) = (self.now, &self.clients[client]);
        let is_tracked = state.cache.is_some_and(|cache| cache.is_tracked);
        if let Some(since) = state.oldest_pending() {
            if now >= since + self.options.workload.patience {
                self.disconnect_client(client);
            }
        } else if self.settling {
            return;
        } else if now < self.quiet_until {
            // A fault of many steps decides what clients do.
        } else if self.connection(client).is_some() && is_tracked {
            self.use_counters(client);
        } else {
            self.connect_cache(client);
        }
        let pause = self.chances.caches.between(1, 40) * MS;
        self.queue.push(now + pause, SimEvent::Client { client: client as u32 });
    }

    /// Handles an invalidation. Returns whether it is one.
    pub(super) fn take_invalidation(&mut self, client: usize, answer: &[u8]) -> bool {
        let Ok(Some((Value::Push(mut parts), _))) = decode(answer) else { return false };
        self.counts.coverage.reach(Situation::KeyInvalidated);
        let Some(Value::Array(names)) = parts.nth(1) else {
            if !self.caches.may_be_flushed() {
                let what = format!("client {client} gets an invalidation without keys or a flush");
                self.report_violation(cache_is_fresh::NAME, what);
            }
            self.caches.drop(client, None);
            return true;
        };
        for name in names {
            if let Value::Bulk(name) = name
                && let Some([digit]) = name.strip_prefix(PREFIX.as_bytes())
            {
                self.caches.drop(client, Some(digit - b'0'));
            }
        }
        true
    }

    pub(super) fn cache_answered(&mut self, client: usize, meaning: CacheAnswer, answer: &[u8]) {
        let at = Moment(self.now);
        match (meaning, number_in(answer)) {
            (CacheAnswer::Tracked, _) => {
                let cache = self.clients[client].cache.as_mut().expect("it caches");
                cache.is_tracked = answer == b"+OK\r\n";
            }
            (CacheAnswer::Read(counter), Some(value)) => {
                self.caches.read(at, client, counter, value);
            }
            (CacheAnswer::Incremented(counter), Some(value)) => {
                self.caches.incremented(at, client, counter, value);
            }
            (CacheAnswer::Read(counter) | CacheAnswer::Incremented(counter), None) => {
                self.caches.drop(client, Some(counter));
            }
        }
    }

    /// Once the cluster has settled, no cache has a stale value.
    pub(in crate::world) fn check_caches(&mut self) {
        if self.options.workload.caches == 0 || self.violation().is_some() {
            return;
        }
        for client in 0..self.clients.len() {
            self.caches.excuse(Moment(self.now), client);
        }
        self.run_until(self.now + cache_is_fresh::TOLD_WITHIN + MS);
        (0..self.clients.len()).for_each(|client| self.check_cache(client));
    }

    fn check_cache(&mut self, client: usize) {
        let (at, state) = (Moment(self.now), &self.clients[client]);
        let machine = &self.nodes[state.node];
        if !machine.up || machine.paused || machine.boot != state.boot {
            self.caches.excuse(at, client);
        }
        if let Some(what) = self.caches.overdue(at, client) {
            self.report_violation(cache_is_fresh::NAME, what);
        }
    }

    fn connect_cache(&mut self, client: usize) {
        self.disconnect_client(client);
        let chance = &mut self.chances.caches;
        let node = chance.up_to(self.nodes.len() as u64 - 1) as usize;
        let mode = MODES[chance.up_to(MODES.len() as u64 - 1) as usize];
        let state = &mut self.clients[client];
        state.cache = Some(Cache { opts_in: mode == ["OPTIN"], is_tracked: false });
        state.read_only = chance.chance(1, 4);
        let machine = &self.nodes[node];
        if machine.up && !machine.retiring && !machine.abandoned && self.connect(client, node) {
            let words = ["CLIENT", "TRACKING", "ON"].iter().chain(mode);
            let words: Vec<&[u8]> = words.map(|word| word.as_bytes()).collect();
            self.send_unrecorded(client, &[b"HELLO", b"3"], OnAnswer::Nothing);
            self.send_unrecorded(client, &words, OnAnswer::Cache(CacheAnswer::Tracked));
        }
    }

    /// Sends a few commands at once, so that the answers of reads wait behind writes. Like a real
    /// cache, the client reads only what it lacks.
    fn use_counters(&mut self, client: usize) {
        for _ in 0..=self.chances.caches.up_to(3) {
            let counter = self.chances.caches.up_to(COUNTERS - 1) as u8;
            let name = format!("{PREFIX}{counter}");
            let (name, read) = (name.as_bytes(), OnAnswer::Cache(CacheAnswer::Read(counter)));
            if self.chances.caches.chance(1, 3) {
                let meaning = OnAnswer::Cache(CacheAnswer::Incremented(counter));
                self.send_unrecorded(client, &[b"INCR", name], meaning);
            } else if !self.caches.has(client, counter) {
                if self.clients[client].cache.is_some_and(|cache| cache.opts_in) {
                    self.send_unrecorded(
                        client,
                        &[b"CLIENT", b"CACHING", b"YES"],
                        OnAnswer::Nothing,
                    );
                }
                if self.chances.caches.chance(1, 4) {
                    self.send_unrecorded(client, &[b"MULTI"], OnAnswer::Nothing);
                    self.send_unrecorded(client, &[b"GET", name], OnAnswer::Nothing);
                    self.send_unrecorded(client, &[b"EXEC"], read);
                } else {
                    self.send_unrecorded(client, &[b"GET", name], read);
                }
            }
        }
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
