//! Blocking queues: a list and a sorted set, taken by BLPOP, BLMOVE and BZPOPMIN.
//!
//! Verdict: each job is delivered once, and no pop calls a full list empty.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use driftless_tests::cluster::TIMEOUT;
use redis::{from_redis_value, parse_redis_value, pipe};

use super::ledger::Jobs;
use super::{Client, Reply, Workload};
use crate::harness::client::Failed;
use crate::table::pause;

const PRODUCER: usize = 0;
const WORKER: usize = 1;
const BUSY_WORKER: usize = 2;

const LIST: &str = "jobs";
const SET: &str = "scored-jobs";
/// BLMOVE puts its jobs here.
const DONE: &str = "jobs:done";
const TIMEOUT_S: f64 = 0.2;

#[derive(Default)]
pub(crate) struct Queues {
    workers: Option<usize>,
    jobs: Jobs,
    /// Pops without a reply. Each may have taken a job.
    unanswered: AtomicUsize,
}

impl Queues {
    /// Without a number of workers, each node has two.
    pub(crate) fn new(workers: Option<usize>) -> Self {
        Self { workers, ..Self::default() }
    }

    fn produce(&self, client: &mut Client<'_>) -> Reply {
        self.jobs.produce(|job| match job % 3 {
            0 => client.ask("ZADD", (SET, job, job)),
            _ => client.ask("RPUSH", (LIST, job)),
        })
    }

    fn work(&self, client: &mut Client<'_>) -> Reply {
        self.record(match client.draw(3) {
            0 => client.ask("BLPOP", (LIST, TIMEOUT_S)),
            1 => client.ask("BZPOPMIN", (SET, TIMEOUT_S)),
            _ => return client.ask("BLMOVE", (LIST, DONE, "LEFT", "RIGHT", TIMEOUT_S)),
        })
    }

    /// Waits for a job on a connection of its own, and hangs up after a moment.
    fn visit(&self, client: &mut Client<'_>) -> Reply {
        let address = client.address();
        let stay = Duration::from_millis(client.draw(5) as u64);
        self.record(client.call("BLPOP and a hang-up", |usual| {
            let mut stream = TcpStream::connect(address)?;
            let mut reply = Vec::new();
            stream.set_read_timeout(Some(TIMEOUT))?;
            stream.write_all(format!("BLPOP {LIST} 0\r\n").as_bytes())?;
            pause(stay);
            stream.shutdown(Shutdown::Write)?;
            if stream.read_to_end(&mut reply)? == 0 {
                // Silence means that no job was taken, unless the node has stopped.
                return redis::cmd("PING").exec(usual).map(|()| Vec::new());
            }
            Ok(from_redis_value(parse_redis_value(&reply)?.extract_error()?)?)
        }))
    }

    /// Records the reply to a pop: a key and a job, or nothing.
    fn record(&self, popped: Reply<Vec<String>>) -> Reply {
        self.unanswered.fetch_add(usize::from(popped == Err(Failed::Unknown)), Ordering::Relaxed);
        if let Some(job) = popped?.get(1) {
            self.jobs.deliver(job.parse().expect("jobs are numbers"));
        }
        Ok(())
    }
}

impl Workload for Queues {
    fn roles(&self, nodes: usize) -> Vec<usize> {
        vec![nodes, self.workers.unwrap_or(2 * nodes), nodes, 2]
    }

    fn run(&self, role: usize, client: &mut Client<'_>) {
        match role {
            PRODUCER => client.repeat(|client| self.produce(client)),
            WORKER => client.assist(|client| self.work(client)),
            BUSY_WORKER => work_off_backlog(client),
            _ => client.assist(|client| self.visit(client)),
        }
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        for (read, key) in [("LRANGE", LIST), ("LRANGE", DONE), ("ZRANGE", SET)] {
            let (left, ()): (Vec<usize>, ()) =
                judges[0].send(read, pipe().atomic().cmd(read).arg((key, 0, -1)).del(key))?;
            for job in left {
                self.jobs.deliver(job);
            }
        }
        for wrong in self.jobs.settle(std::mem::take(self.unanswered.get_mut())) {
            judges[0].harm(wrong);
        }
        Ok(())
    }
}

/// Pops from a list that only this client uses, and that is never empty.
fn work_off_backlog(client: &mut Client<'_>) {
    const BATCH: [&str; 20] = ["job"; _];
    let key = format!("backlog:{}", client.number);
    let mut min = 0;
    client.assist(|client| {
        if min == 0 {
            client.ask::<()>("RPUSH", (&key, &BATCH))?;
            min = BATCH.len();
        }
        min -= 1;
        match client.ask("BLPOP", (&key, TIMEOUT_S))? {
            Some(()) => (),
            None => client.harm("BLPOP returns nil for a list with elements"),
        }
        Ok(())
    });
}
