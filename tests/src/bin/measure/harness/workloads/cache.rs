//! A full cache. Clients read pages, and write those that they miss.
//!
//! Verdict: a hit has the right value, and the cache holds as many pages after an event as before.

use std::time::Duration;

use redis::pipe;

use super::{Client, Reply, Workload, ttl_ms};
use crate::harness::excuses::Excuse;
use crate::table::pause;

const PAGE_BYTES: usize = 5_000;
/// The size of the cache on nodes without a limit.
const UNLIMITED_BYTES: usize = 1 << 20;
/// Eviction works in batches, and other workloads take some memory too.
const MIN_KEPT: f64 = 0.9;

pub(super) struct Cache {
    keys: Vec<String>,
    is_limited: bool,
    is_eventual: bool,
    /// The number of pages at the start of the round.
    held: usize,
}

impl Cache {
    pub(super) fn new(capacity: Option<usize>, is_eventual: bool) -> Self {
        // A limited cache is offered more pages than fit.
        let pages = capacity.map_or(UNLIMITED_BYTES, |bytes| bytes * 3 / 2) / PAGE_BYTES;
        let keys = (0..pages).map(|page| format!("page:{page:05}")).collect();
        Self { keys, is_limited: capacity.is_some(), is_eventual, held: 0 }
    }

    fn count(&self, client: &mut Client<'_>) -> Reply<usize> {
        client.ask("EXISTS", &self.keys)
    }

    fn write(&self, client: &mut Client<'_>, keys: &[&String]) -> Reply {
        let mut writes = pipe();
        for key in keys {
            writes.cmd("SET").arg((key, page(key), "PX", ttl_ms(4, self.is_eventual)));
        }
        client.send("SET", &writes)
    }
}

impl Workload for Cache {
    fn is_eventual(&self) -> bool {
        self.is_eventual
    }

    fn prepare(&mut self, client: &mut Client<'_>) -> Reply {
        let mut held: Vec<String> = client.ask("KEYS", "page:*")?;
        held.sort_unstable();
        let missing: Vec<_> =
            self.keys.iter().filter(|it| held.binary_search(it).is_err()).collect();
        // It is full once most writes evict a page.
        self.held = held.len();
        for keys in missing.chunks(self.keys.len().div_ceil(20)) {
            keys.chunks(20).try_for_each(|keys| self.write(client, keys))?;
            let without_eviction = self.held + keys.len();
            self.held = if self.is_limited { self.count(client)? } else { without_eviction };
            if self.held + keys.len() / 2 < without_eviction {
                break;
            }
        }
        // Eviction lags behind the writes.
        while self.is_limited {
            pause(Duration::from_millis(400));
            let now = self.count(client)?;
            if std::mem::replace(&mut self.held, now) == now {
                break;
            }
        }
        Ok(())
    }

    fn run(&self, _role: usize, client: &mut Client<'_>) {
        client.repeat(|client| {
            let key = &self.keys[client.draw(self.keys.len())];
            match client.ask::<Option<String>>("GET", key)? {
                Some(value) if value == page(key) => (),
                Some(_) => client.harm(format!("{key} has a value that was never written")),
                None if self.is_limited => self.write(client, &[key])?,
                // The read may be stale.
                None if self.is_eventual => (),
                None => client.harm(format!("{key} is gone")),
            }
            Ok(())
        });
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        let held = self.held;
        let headroom = judges[0].round().headroom.get().copied().unwrap_or(1.0);
        judges[0].verify(|judge| {
            let now = self.count(judge)?;
            let keeps = |part: f64| self.is_limited && now as f64 >= held as f64 * part * MIN_KEPT;
            if keeps(headroom) && !keeps(1.0) {
                judge.excuse(Excuse::FurtherCopies);
            }
            let fit = if self.is_limited { held as f64 * headroom } else { held as f64 };
            let is_wrong = now < held && !keeps(headroom);
            Ok(is_wrong.then(|| format!("{now} of {held} pages are left, though {fit:.0} fit")))
        })
    }
}

fn page(key: &str) -> String {
    key.repeat(PAGE_BYTES / key.len())
}
