//! Counters. Each client raises its own by INCR, alone and in pipelines.
//!
//! Verdict: each increment counts once, and those of a pipeline count in their order.

use redis::pipe;

use super::ledger::Counts;
use super::{Client, Reply, Workload};
use crate::harness::client::READ_BETWEEN_WRITES;

/// Counters of each client: enough to reach most partitions.
const KEYS: usize = 32;

pub(crate) struct Counters {
    clients: Option<usize>,
    is_eventual: bool,
    counts: Counts,
}

impl Counters {
    /// Without a number of clients, each node has one.
    pub(crate) fn new(clients: Option<usize>, is_eventual: bool) -> Self {
        Self { clients, is_eventual, counts: Counts::default() }
    }

    fn record(&self, client: &Client<'_>, key: &str, reply: Reply<u64>) {
        self.counts.add(key, &reply);
        if let (Ok(value), false) = (reply, self.is_eventual) {
            self.counts.observe(client, key, value);
        }
    }
}

impl Workload for Counters {
    fn roles(&self, nodes: usize) -> Vec<usize> {
        vec![self.clients.unwrap_or(nodes)]
    }

    fn is_eventual(&self) -> bool {
        self.is_eventual
    }

    fn run(&self, _role: usize, client: &mut Client<'_>) {
        client.repeat(|client| {
            let key = &format!("counter:{}:{}", client.draw(KEYS), client.number);
            if client.draw(2) == 0 {
                let reply = client.ask("INCR", key);
                self.record(client, key, reply);
                return reply.map(drop);
            }
            let reply: Reply<[u64; 3]> =
                client.send(READ_BETWEEN_WRITES, pipe().incr(key, 1).get(key).incr(key, 1));
            self.record(client, key, reply.map(|it| it[0]));
            if let (Ok([_, read, _]), false) = (reply, self.is_eventual) {
                self.counts.observe(client, key, read);
            }
            self.record(client, key, reply.map(|it| it[2]));
            reply.map(drop)
        });
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        self.counts.verify(judges)
    }
}
