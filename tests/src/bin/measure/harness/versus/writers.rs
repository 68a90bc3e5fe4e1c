//! Clients that find the primary through Sentinel, and write a new key each time.
//!
//! A writer runs on one of the machines, so a cut separates it from the servers of the other side.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

use driftless_tests::cluster::{TIMEOUT, until};
use redis::{Connection, RedisResult, Value, cmd, pipe};

use super::MACHINES;
use crate::harness::client::RETRY;
use crate::harness::lock;
use crate::harness::network::host_of;
use crate::table::pause;

pub(super) const MASTER_NAME: &str = "mymaster";
const WRITERS_PER_MACHINE: usize = 2;
/// The pause after an acknowledged write.
const PAUSE: Duration = Duration::from_millis(5);
/// The time limit of each request. It is short, so that it adds little to an outage.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(250);

/// The ports of one machine.
#[derive(Clone, Copy)]
pub(super) struct Ports {
    pub(super) server: u16,
    pub(super) sentinel: u16,
}

/// The writers of all machines. Dropping them stops them.
pub(super) struct Writers {
    all: Vec<Arc<Writer>>,
    threads: Vec<JoinHandle<()>>,
}

struct Writer {
    machine: usize,
    ports: [Ports; MACHINES],
    waits_for_replica: bool,
    /// The acknowledged keys, each with the time of its reply.
    written: Mutex<Vec<(String, Instant)>>,
    is_stopped: AtomicBool,
}

impl Writers {
    pub(super) fn start(ports: [Ports; MACHINES], waits_for_replica: bool) -> Self {
        let mut writers = Self { all: Vec::new(), threads: Vec::new() };
        for number in 0..MACHINES * WRITERS_PER_MACHINE {
            let writer = Arc::new(Writer {
                machine: number % MACHINES,
                ports,
                waits_for_replica,
                written: Mutex::default(),
                is_stopped: AtomicBool::new(false),
            });
            writers.all.push(writer.clone());
            writers.threads.push(spawn(move || writer.run(number)));
        }
        writers
    }

    /// Waits until each writer has another write acknowledged, except those of a failed machine.
    pub(super) fn await_writes(&self, failed: Option<usize>) {
        let now = Instant::now();
        for writer in self.all.iter().filter(|it| Some(it.machine) != failed) {
            let latest = || lock(&writer.written).last().map(|(_, time)| *time);
            until("a write is acknowledged", || latest().filter(|time| *time > now));
        }
    }

    /// The machine of the primary, if all Sentinels name the same one.
    pub(super) fn agreed_primary(&self) -> Option<usize> {
        let mut named = self.all.iter().map(|it| it.ask_sentinel(it.machine));
        let first = named.next()??;
        named.all(|it| it == Some(first)).then_some(first)
    }

    pub(super) fn stop(&mut self) {
        for writer in &self.all {
            writer.is_stopped.store(true, Ordering::SeqCst);
        }
        for thread in self.threads.drain(..) {
            // A panic has printed its message, and the wait for its writes has run out.
            _ = thread.join();
        }
    }

    pub(super) fn acknowledged(&self) -> usize {
        self.all.iter().map(|it| lock(&it.written).len()).sum()
    }

    /// The number of acknowledged keys that the server of a machine lacks.
    pub(super) fn missing_at(&self, machine: usize) -> RedisResult<usize> {
        let judge = &self.all[0];
        let mut server = judge.connect(judge.ports[machine].server, TIMEOUT)?;
        let mut missing = 0;
        for writer in &self.all {
            let keys: Vec<_> = lock(&writer.written).iter().map(|(key, _)| key.clone()).collect();
            missing += keys.len() - cmd("EXISTS").arg(&keys).query::<usize>(&mut server)?;
        }
        Ok(missing)
    }

    /// The longest time between two acknowledgements of one writer that ended after `since`. The
    /// writers of the failed machine do not count, because no system can serve them in a cut.
    pub(super) fn longest_gap(&self, since: Instant, failed: usize) -> Duration {
        let longest = |writer: &Arc<Writer>| {
            let written = lock(&writer.written);
            let pairs = written.windows(2).filter(|pair| pair[1].1 > since);
            pairs.map(|pair| pair[1].1 - pair[0].1).max()
        };
        let others = self.all.iter().filter(|it| it.machine != failed);
        others.filter_map(longest).max().unwrap_or_default()
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Writer {
    /// After any error it looks for the primary again. It never repeats a write.
    fn run(&self, number: usize) {
        let mut primary = None;
        for attempt in (0_u64..).take_while(|_| !self.is_stopped.load(Ordering::SeqCst)) {
            let key = format!("written:{number}:{attempt}");
            primary = primary.or_else(|| self.find_primary());
            if primary.as_mut().is_some_and(|it| self.write(it, &key).is_ok()) {
                lock(&self.written).push((key, Instant::now()));
                pause(PAUSE);
            } else {
                primary = None;
                pause(RETRY);
            }
        }
    }

    fn write(&self, primary: &mut Connection, key: &str) -> RedisResult<()> {
        let mut write = pipe();
        write.set(key, 1);
        if self.waits_for_replica {
            // Without a time limit of its own, WAIT replies only once a replica has the write.
            write.cmd("WAIT").arg(1).arg(0);
        }
        write.exec(primary)
    }

    /// Asks the Sentinels in turn, the nearest first, and then checks the role of the server.
    fn find_primary(&self) -> Option<Connection> {
        let mut sentinels = (0..MACHINES).map(|step| (self.machine + step) % MACHINES);
        let named = sentinels.find_map(|machine| self.ask_sentinel(machine))?;
        let mut server = self.connect(self.ports[named].server, CONNECT_TIMEOUT).ok()?;
        let role: Vec<Value> = cmd("ROLE").query(&mut server).ok()?;
        (*role.first()? == Value::BulkString(b"master".into())).then_some(server)
    }

    /// The machine that the Sentinel of a machine takes for the primary.
    fn ask_sentinel(&self, machine: usize) -> Option<usize> {
        let mut sentinel = self.connect(self.ports[machine].sentinel, CONNECT_TIMEOUT).ok()?;
        let question = ("GET-MASTER-ADDR-BY-NAME", MASTER_NAME);
        let (_, port): (String, u16) = cmd("SENTINEL").arg(question).query(&mut sentinel).ok()?;
        self.ports.iter().position(|it| it.server == port)
    }

    fn connect(&self, port: u16, timeout: Duration) -> RedisResult<Connection> {
        let client = redis::Client::open(format!("redis://{}:{port}/", host_of(self.machine)))?;
        let connection = client.get_connection_with_timeout(timeout)?;
        connection.set_read_timeout(Some(timeout)).map(|()| connection)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_is_the_longest_gap_of_one_writer_on_a_sound_machine() {
        let begun = Instant::now();
        let at = |seconds: u64| begun + Duration::from_secs(seconds);
        let writer = |(machine, times): (usize, [u64; 4])| Writer {
            machine,
            ports: [Ports { server: 0, sentinel: 0 }; MACHINES],
            waits_for_replica: false,
            written: Mutex::new(times.map(|time| (String::new(), at(time))).to_vec()),
            is_stopped: AtomicBool::new(false),
        };
        let times = [[0, 9, 18, 19], [0, 9, 12, 13], [0, 9, 11, 13]];
        let all = times.into_iter().enumerate().map(writer).map(Arc::new).collect();
        let writers = Writers { all, threads: Vec::new() };
        let outages = [0, 1].map(|failed| writers.longest_gap(at(10), failed).as_secs());
        assert_eq!(outages, [3, 9]);
    }
}
