//! Processor time of commands, measured by `redis-benchmark`.

use std::process::Command;

use driftless_tests::cluster::Cluster;
use driftless_tests::process::processor_time;

use crate::Failure;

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
    /// Measures both servers, Redis and Driftless. They take turns in going first.
    pub(crate) fn measure(
        &mut self,
        [redis, own]: [Server; 2],
        requests: u64,
        arguments: &[&str],
    ) -> Result<[f64; 2], Failure> {
        let redis_first = self.0.len().is_multiple_of(2);
        let measure = |server| cost(server, requests, arguments);
        let costs = if redis_first {
            [measure(redis)?, measure(own)?]
        } else {
            let own = measure(own)?;
            [measure(redis)?, own]
        };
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

/// Runs `redis-benchmark` with 50 clients. Returns the server's processor time for a command, in
/// microseconds.
fn cost(server: Server, requests: u64, arguments: &[&str]) -> Result<f64, Failure> {
    let before = processor_time(server.process);
    let output = Command::new("redis-benchmark")
        .args(["-p", &server.port.to_string(), "-n", &requests.to_string(), "-c", "50", "-q"])
        .args(arguments)
        .output()?;
    let used = processor_time(server.process).checked_sub(before).ok_or("a thread has ended")?;
    let said = [output.stdout, output.stderr].concat();
    let said = String::from_utf8_lossy(&said);
    if !output.status.success() || said.contains("rror") {
        return Err(format!("redis-benchmark at port {}: {said}", server.port).into());
    }
    Ok(used.as_secs_f64() * 1e6 / requests as f64)
}
