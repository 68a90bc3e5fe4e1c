//! Processor time of commands, measured by `redis-benchmark`.

use std::io::read_to_string;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use driftless_tests::cluster::Cluster;
use driftless_tests::process::processor_time;
use rustix::process::{Pid, Signal, kill_process};

use crate::Failure;
use crate::table::pause;

/// How long one load runs before the other goes on.
const SLICE: Duration = Duration::from_millis(50);

/// Processor time of a command in microseconds: that of Redis and of Driftless, for each round.
#[derive(Clone, Debug, Default)]
pub(crate) struct Costs(Vec<[f64; 2]>);

/// The process of a server, and its port for Redis clients.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Server {
    pub(crate) process: u32,
    pub(crate) port: u16,
}

impl Server {
    /// A node of a cluster.
    pub(crate) fn node(cluster: &Cluster, at: usize) -> Self {
        Self { process: cluster.process(at), port: cluster.address(at).port() }
    }
}

impl Costs {
    /// Measures one round at both servers, Redis and Driftless. Both loads begin at once, but only
    /// one runs at a time, in short slices, so a slow phase of the machine affects both.
    pub(crate) fn measure(
        &mut self,
        [redis, own]: [Server; 2],
        requests: u64,
        arguments: &[&str],
    ) -> Result<[f64; 2], Failure> {
        let start = |server| Load::start(server, requests, arguments);
        let mut loads = [start(redis)?, start(own)?];
        // The other server goes first in the next round.
        let mut next = self.0.len();
        while loads.iter().any(|load| !load.has_ended) {
            loads[next % 2].run_a_slice()?;
            next += 1;
        }
        let [redis, own] = loads;
        let costs = [redis.cost(requests)?, own.cost(requests)?];
        self.0.push(costs);
        Ok(costs)
    }

    /// The round with the median ratio. Other work on the machine slows both servers of a round
    /// down, so their ratio varies less than their times.
    pub(crate) fn median(&self) -> [f64; 2] {
        let mut rounds = self.0.clone();
        rounds.sort_by(|one, other| (one[1] / one[0]).total_cmp(&(other[1] / other[0])));
        rounds[rounds.len() / 2]
    }
}

/// `redis-benchmark` with 50 clients. It is stopped between its slices; its connections stay open.
struct Load {
    server: Server,
    benchmark: Child,
    /// The server's processor time at the start.
    before: Duration,
    has_ended: bool,
}

impl Load {
    fn start(server: Server, requests: u64, arguments: &[&str]) -> Result<Self, Failure> {
        let before = processor_time(server.process);
        let benchmark = Command::new("redis-benchmark")
            .args(["-p", &server.port.to_string(), "-n", &requests.to_string(), "-c", "50", "-q"])
            .args(arguments)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let load = Self { server, benchmark, before, has_ended: false };
        load.signal(Signal::STOP)?;
        Ok(load)
    }

    fn signal(&self, signal: Signal) -> Result<(), Failure> {
        Ok(kill_process(Pid::from_child(&self.benchmark), signal)?)
    }

    fn run_a_slice(&mut self) -> Result<(), Failure> {
        if !self.has_ended {
            self.signal(Signal::CONT)?;
            pause(SLICE);
            self.signal(Signal::STOP)?;
            self.has_ended = self.benchmark.try_wait()?.is_some();
        }
        Ok(())
    }

    /// The server's processor time for a command, in microseconds.
    fn cost(mut self, requests: u64) -> Result<f64, Failure> {
        let Server { process, port } = self.server;
        let used = processor_time(process).checked_sub(self.before).ok_or("a thread has ended")?;
        let output = read_to_string(self.benchmark.stdout.take().expect("it is piped"))?;
        let said = output + &read_to_string(self.benchmark.stderr.take().expect("it is piped"))?;
        if !self.benchmark.wait()?.success() || said.contains("rror") {
            return Err(format!("redis-benchmark at port {port}: {said}").into());
        }
        Ok(used.as_secs_f64() * 1e6 / requests as f64)
    }
}

impl Drop for Load {
    /// After an error, a stopped process would stay for ever.
    fn drop(&mut self) {
        let _ = self.benchmark.kill();
        let _ = self.benchmark.wait();
    }
}
