//! A stream with a consumer group.
//!
//! Verdict: each entry is delivered once. It stays pending unseen only if a reply was lost.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use redis::{Value, from_redis_value_ref};

use super::ledger::Jobs;
use super::{Client, Reply, Workload};
use crate::harness::client::Failed;
use crate::harness::lock;

const PRODUCER: usize = 0;
const STREAM: &str = "orders";
const GROUP: &str = "shipping";
/// The most entries in a reply.
const COUNT: usize = 2;

#[derive(Default)]
pub(super) struct Streams {
    exists: bool,
    jobs: Jobs,
    /// The ids of the entries that consumers have received, but not acknowledged.
    open: Mutex<BTreeSet<String>>,
    unanswered: AtomicUsize,
}

impl Streams {
    /// Returns whether there were new entries.
    fn consume(&self, client: &mut Client<'_>) -> Reply<bool> {
        let words =
            ("GROUP", GROUP, client.number, "COUNT", COUNT, "BLOCK", 200, "STREAMS", STREAM, ">");
        let reply: Reply<Vec<Vec<Value>>> = client.ask("XREADGROUP", words);
        self.unanswered.fetch_add(usize::from(reply == Err(Failed::Unknown)), Ordering::Relaxed);
        let Some(stream) = reply?.pop() else { return Ok(false) };
        let (ids, jobs): (Vec<_>, Vec<_>) = entries(&stream[1]).unzip();
        for job in jobs {
            self.jobs.deliver(job);
        }
        lock(&self.open).extend(ids.clone());
        if client.ask::<usize>("XACK", (STREAM, GROUP, &ids))? != ids.len() {
            client.harm("a delivered entry was not pending");
        }
        lock(&self.open).retain(|id| !ids.contains(id));
        Ok(true)
    }
}

impl Workload for Streams {
    fn roles(&self, nodes: usize) -> Vec<usize> {
        vec![nodes, nodes]
    }

    fn prepare(&mut self, client: &mut Client<'_>) -> Reply {
        if std::mem::replace(&mut self.exists, true) {
            return client.ask("XTRIM", (STREAM, "MAXLEN", 100));
        }
        client.ask("XGROUP", ("CREATE", STREAM, GROUP, 0, "MKSTREAM"))
    }

    fn run(&self, role: usize, client: &mut Client<'_>) {
        if role == PRODUCER {
            client.repeat(|it| self.jobs.produce(|job| it.ask("XADD", (STREAM, "*", "job", job))));
        } else {
            client.assist(|client| self.consume(client).map(drop));
        }
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        let judge = &mut judges[0];
        let mut unseen = 0;
        while self.consume(judge)? {}
        let claimed: Vec<Value> =
            judge.ask("XAUTOCLAIM", (STREAM, GROUP, "judge", 0, 0, "COUNT", 10_000))?;
        for (id, job) in entries(&claimed[1]) {
            judge.ask::<()>("XACK", (STREAM, GROUP, &id))?;
            if !lock(&self.open).remove(&id) {
                self.jobs.deliver(job);
                unseen += 1;
            }
        }
        if unseen > COUNT * std::mem::take(self.unanswered.get_mut()) {
            judge.harm(format!("{unseen} entries are pending that no consumer has received"));
        }
        for wrong in self.jobs.settle(0) {
            judge.harm(wrong);
        }
        Ok(())
    }
}

/// The id and the job of each entry.
fn entries(list: &Value) -> impl Iterator<Item = (String, usize)> {
    list.as_sequence().unwrap_or_default().iter().map(|entry| {
        let (id, ((), job)) = from_redis_value_ref(entry).expect("an entry has one field");
        (id, job)
    })
}
