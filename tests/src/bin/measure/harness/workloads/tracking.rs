//! Client-side caching. Readers keep each value until it is invalidated, and writers raise them.
//!
//! Verdict: no read is stale, and no outdated value stays in a reader's cache.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, channel};
use std::time::Instant;

use driftless_tests::cluster::TIMEOUT;
use redis::{PushInfo, PushKind, cmd, from_redis_value_ref};

use super::ledger::Counts;
use super::{Client, Reply, Workload};
use crate::harness::client::RETRY;
use crate::harness::lock;
use crate::table::pause;

const WRITER: usize = 0;
/// With this many keys, a later write rarely makes up for a lost invalidation.
const KEYS: usize = 100;

#[derive(Default)]
pub(super) struct Tracking {
    /// By key: the greatest acknowledged value.
    newest: Mutex<BTreeMap<String, u64>>,
    counts: Counts,
}

/// The cache of one connection.
struct Cached {
    values: BTreeMap<String, u64>,
    pushes: Receiver<PushInfo>,
}

impl Tracking {
    fn write(&self, client: &mut Client<'_>) -> Reply {
        let key = name(client.draw(KEYS));
        let reply = client.ask::<u64>("INCR", &key);
        self.counts.add(&key, &reply);
        let mut all = lock(&self.newest);
        let newest = all.entry(key).or_default();
        *newest = reply?.max(*newest);
        Ok(())
    }

    fn read(&self, client: &mut Client<'_>) {
        let (sender, pushes) = channel();
        let keys = (0..KEYS).map(name).collect::<Vec<_>>();
        let mut cached = Cached { values: BTreeMap::new(), pushes };
        client.use_resp3();
        client.assist(|client| {
            if !client.is_connected() {
                cached.values.clear();
                client.call("CLIENT TRACKING", |connection| {
                    connection.set_push_sender(sender.clone());
                    cmd("CLIENT").arg(("TRACKING", "ON")).exec(connection)
                })?;
            }
            cached.invalidate(client)?;
            let missing: Vec<_> =
                keys.iter().filter(|it| !cached.values.contains_key(*it)).collect();
            if missing.is_empty() {
                return Ok(());
            }
            let min: Vec<_> = missing.iter().map(|key| self.newest(key)).collect();
            let values: Vec<Option<u64>> = client.ask("MGET", &missing)?;
            for ((key, min), value) in missing.into_iter().zip(min).zip(values) {
                let value = value.unwrap_or(0);
                if value < min {
                    client.harm(format!("{key} is {value} after {min} was acknowledged"));
                }
                cached.values.insert(key.clone(), value);
            }
            Ok(())
        });
        let begun = Instant::now();
        while client.is_connected()
            && cached.invalidate(client).is_ok()
            && let Some((key, _)) = cached.values.iter().find(|(key, it)| **it < self.newest(key))
        {
            if begun.elapsed() > TIMEOUT / 4 {
                return client.harm(format!("{key} has changed, but is not invalidated"));
            }
            pause(RETRY);
        }
    }

    fn newest(&self, key: &str) -> u64 {
        lock(&self.newest).get(key).copied().unwrap_or(0)
    }
}

impl Workload for Tracking {
    fn roles(&self, nodes: usize) -> Vec<usize> {
        vec![nodes, nodes]
    }

    fn run(&self, role: usize, client: &mut Client<'_>) {
        if role == WRITER {
            client.repeat(|client| self.write(client));
        } else {
            self.read(client);
        }
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        self.counts.verify(judges)
    }
}

impl Cached {
    /// Applies the invalidations up to the reply to a PING.
    fn invalidate(&mut self, client: &mut Client<'_>) -> Reply {
        client.call("PING", |connection| cmd("PING").exec(connection))?;
        for push in self.pushes.try_iter().filter(|it| it.kind == PushKind::Invalidate) {
            match from_redis_value_ref::<Option<Vec<String>>>(&push.data[0]) {
                Ok(Some(keys)) => self.values.retain(|key, _| !keys.contains(key)),
                _ => client.harm("an invalidation names no keys, though nothing was flushed"),
            }
        }
        Ok(())
    }
}

fn name(key: usize) -> String {
    format!("price:{key}")
}
