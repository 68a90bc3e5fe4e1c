//! Optimistic transactions. Rivals add to one sum by WATCH and EXEC. Others have no rival.
//!
//! Verdict: the sum is exact, and EXEC aborts only if a watched key was written.

use std::sync::atomic::{AtomicU64, Ordering};

use redis::pipe;

use super::ledger::Counts;
use super::{Client, Reply, Workload};
use crate::harness::excuses::Excuse;

const RIVAL: usize = 0;
const SUM: &str = "{sum}";

#[derive(Default)]
pub(crate) struct Watches {
    rivals: Option<usize>,
    /// Each rival also counts its additions in a key of its own.
    counts: Counts,
    next_draft: AtomicU64,
}

impl Watches {
    /// Without a number of rivals, each node has one.
    pub(crate) fn new(rivals: Option<usize>) -> Self {
        Self { rivals, ..Self::default() }
    }

    /// Returns whether the addition has counted.
    fn add(&self, client: &mut Client<'_>) -> Reply<bool> {
        let own = format!("{SUM}:{}", client.number);
        let (sum,): (Option<u64>,) =
            client.send("WATCH", pipe().cmd("WATCH").arg(SUM).ignore().get(SUM))?;
        let reply: Reply<Option<((), u64)>> =
            client.send("EXEC", pipe().atomic().set(SUM, sum.unwrap_or(0) + 1).incr(&own, 1));
        if reply != Ok(None) {
            self.counts.add(&own, &reply);
        }
        Ok(reply?.inspect(|((), count)| self.counts.observe(client, &own, *count)).is_some())
    }

    /// Watches a new key during each pause.
    fn edit_alone(&self, client: &mut Client<'_>) {
        let mut watched = None::<String>;
        let mut aborts = 0;
        client.assist(|client| {
            if let Some(key) = watched.take()
                && client.send::<Option<()>>("EXEC", pipe().atomic().del(&key))?.is_none()
            {
                aborts += 1;
                if aborts <= client.round().reshardings.load(Ordering::SeqCst) {
                    client.excuse(Excuse::WatchAcrossCutover);
                } else {
                    client.harm(format!("EXEC is aborted, though nobody has written {key}"));
                }
            }
            let key = format!("draft:{}", self.next_draft.fetch_add(1, Ordering::Relaxed));
            client.send::<()>("SET, WATCH", pipe().set(&key, 1).cmd("WATCH").arg(&key))?;
            watched = Some(key);
            Ok(())
        });
    }
}

impl Workload for Watches {
    fn roles(&self, nodes: usize) -> Vec<usize> {
        vec![self.rivals.unwrap_or(nodes), nodes]
    }

    fn run(&self, role: usize, client: &mut Client<'_>) {
        if role == RIVAL {
            client.assist(|client| self.add(client).map(|added| client.count(added.into())));
        } else {
            self.edit_alone(client);
        }
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        let rivals = 0..self.rivals.unwrap_or(judges.len());
        let keys: Vec<_> = rivals.map(|number| format!("{SUM}:{number}")).collect();
        let values: Vec<Option<u64>> = judges[0].ask("MGET", (SUM, keys))?;
        let sum = values[0].unwrap_or(0);
        let added = values[1..].iter().flatten().sum::<u64>();
        if sum != added {
            judges[0].harm(format!("the sum is {sum} after {added} additions"));
        }
        self.counts.verify(judges)
    }
}
