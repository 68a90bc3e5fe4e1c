//! Processor time of commands, measured by `redis-benchmark`.

use std::collections::BTreeMap;
use std::fs;
use std::io::read_to_string;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use driftless_tests::cluster::Cluster;
use driftless_tests::process::{processor_time, thread_times, time_of_children};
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

/// Processes that serve together, and the port that clients use.
#[derive(Clone, Debug)]
pub(crate) struct Service {
    pub(crate) port: u16,
    pub(crate) processes: Vec<u32>,
}

impl Service {
    /// Redis rewrites its log in a child.
    pub(crate) fn processor_time(&self) -> Duration {
        self.processes.iter().map(|it| processor_time(*it) + time_of_children(*it)).sum()
    }
}

impl From<Server> for Service {
    fn from(server: Server) -> Self {
        Self { port: server.port, processes: vec![server.process] }
    }
}

/// Measures the CPU time of each thread of a process.
pub(crate) struct ThreadMeter {
    process: u32,
    before: BTreeMap<PathBuf, Duration>,
}

/// Microseconds of CPU time for a command.
#[derive(Default)]
pub(crate) struct ThreadCosts {
    pub(crate) busiest: f64,
    /// In the first engine, or else in the main thread.
    pub(crate) engine: f64,
    pub(crate) all: f64,
}

impl ThreadMeter {
    pub(crate) fn start(process: u32) -> Self {
        Self { process, before: thread_times(process) }
    }

    /// Starts again, and leaves out as much time as each thread has used since the last start.
    pub(crate) fn tare(&mut self) {
        for (thread, now) in thread_times(self.process) {
            let before = self.before.entry(thread).or_default();
            *before = now + now.saturating_sub(*before);
        }
    }

    /// Divides the time since the start among this many commands.
    pub(crate) fn costs(&self, requests: u64) -> ThreadCosts {
        let now = thread_times(self.process);
        let main = now.keys().find(|thread| thread.ends_with(self.process.to_string()));
        let engine = now.keys().find(|thread| {
            fs::read_to_string(thread.join("comm")).is_ok_and(|name| name.trim() == "engine-0")
        });
        let mut costs = ThreadCosts::default();
        for (thread, time) in &now {
            let used = time.saturating_sub(self.before.get(thread).copied().unwrap_or_default());
            let cost = used.as_secs_f64() * 1e6 / requests as f64;
            costs.busiest = costs.busiest.max(cost);
            costs.all += cost;
            if engine.or(main) == Some(thread) {
                costs.engine = cost;
            }
        }
        costs
    }
}

/// What the clients see.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Speed {
    pub(crate) per_second: f64,
    pub(crate) p99_ms: f64,
}

/// Runs one load without a pause.
pub(crate) fn speed_of(port: u16, requests: u64, arguments: &[&str]) -> Result<Speed, Failure> {
    let output = benchmark(port, requests, &[&["--csv"], arguments].concat()).output()?;
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    // A row has the test, the rate, and the mean, least, p50, p95, p99 and greatest latency.
    let numbers: Vec<f64> = said.split(['"', ',']).filter_map(|it| it.parse().ok()).collect();
    match numbers[..] {
        [per_second, .., p99_ms, _] if !said.contains("rror") => Ok(Speed { per_second, p99_ms }),
        _ => Err(format!("redis-benchmark at port {port}: {said}").into()),
    }
}

/// Microseconds of processor time for a command, in each service. All loads begin at once, but only
/// one runs at a time, in short slices, so a slow phase of the machine affects all. In each
/// `round`, another one goes first.
pub(crate) fn costs_of(
    services: &[Service],
    round: usize,
    requests: u64,
    arguments: &[&str],
) -> Result<Vec<f64>, Failure> {
    let loads = services.iter().map(|service| Load::start(service, requests, arguments));
    let mut loads = loads.collect::<Result<Vec<_>, _>>()?;
    let mut next = round;
    while loads.iter().any(|load| !load.has_ended) {
        loads[next % services.len()].run_a_slice()?;
        next += 1;
    }
    loads.into_iter().map(|load| load.cost(requests)).collect()
}

/// The command that sends a load.
pub(crate) fn benchmark(port: u16, requests: u64, arguments: &[&str]) -> Command {
    let mut command = Command::new("redis-benchmark");
    command.args(["-p", &port.to_string(), "-n", &requests.to_string(), "-c", "50", "-q"]);
    command.args(arguments);
    command
}

impl Costs {
    /// Measures one round at both servers, Redis and Driftless.
    pub(crate) fn measure(
        &mut self,
        servers: [Server; 2],
        requests: u64,
        arguments: &[&str],
    ) -> Result<[f64; 2], Failure> {
        let services = servers.map(Service::from);
        let costs = costs_of(&services, self.0.len(), requests, arguments)?;
        self.0.push([costs[0], costs[1]]);
        Ok([costs[0], costs[1]])
    }

    /// The round with the median ratio. Other work on the machine slows both servers of a round
    /// down, so their ratio varies less than their times.
    pub(crate) fn median(&self) -> [f64; 2] {
        let mut rounds = self.0.clone();
        rounds.sort_by(|one, other| (one[1] / one[0]).total_cmp(&(other[1] / other[0])));
        rounds[rounds.len() / 2]
    }
}

/// `redis-benchmark` at work. It is stopped between its slices; its connections stay open.
struct Load<'a> {
    service: &'a Service,
    benchmark: Child,
    /// The processor time of the service at the start.
    before: Duration,
    has_ended: bool,
}

impl<'a> Load<'a> {
    fn start(service: &'a Service, requests: u64, arguments: &[&str]) -> Result<Self, Failure> {
        let before = service.processor_time();
        let mut benchmark = benchmark(service.port, requests, arguments);
        let benchmark = benchmark.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let load = Self { service, benchmark, before, has_ended: false };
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
        let port = self.service.port;
        let used =
            self.service.processor_time().checked_sub(self.before).ok_or("a thread has ended")?;
        let output = read_to_string(self.benchmark.stdout.take().expect("it is piped"))?;
        let said = output + &read_to_string(self.benchmark.stderr.take().expect("it is piped"))?;
        if !self.benchmark.wait()?.success() || said.contains("rror") {
            return Err(format!("redis-benchmark at port {port}: {said}").into());
        }
        Ok(used.as_secs_f64() * 1e6 / requests as f64)
    }
}

impl Drop for Load<'_> {
    /// After an error, a stopped process would stay for ever.
    fn drop(&mut self) {
        let _ = self.benchmark.kill();
        let _ = self.benchmark.wait();
    }
}
