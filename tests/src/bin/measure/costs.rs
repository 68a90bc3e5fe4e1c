//! Processor time of commands, measured by `redis-benchmark`.

use std::process::Command;

use driftless_tests::cluster::Cluster;
use driftless_tests::process::processor_time;

use crate::Failure;

/// Requests that a server gets before it is the other one's turn. The speed of a shared machine
/// changes several times a second, and both should meet the same speeds.
const AT_A_TIME: u64 = 25_000;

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
    /// Measures both servers, Redis and Driftless, for one round. They take turns, also in going
    /// first. All time that a server uses within the round counts, even while it has no clients.
    pub(crate) fn measure(
        &mut self,
        servers: [Server; 2],
        requests: u64,
        arguments: &[&str],
    ) -> Result<[f64; 2], Failure> {
        let before = servers.map(|server| processor_time(server.process));
        for (number, sent) in (0..requests).step_by(AT_A_TIME as usize).enumerate() {
            let first = (self.0.len() + number) % 2;
            for at in [first, 1 - first] {
                benchmark(servers[at], AT_A_TIME.min(requests - sent), arguments)?;
            }
        }
        let mut costs = [0.0; 2];
        for ((server, before), cost) in servers.iter().zip(before).zip(&mut costs) {
            let used = processor_time(server.process).checked_sub(before);
            *cost = used.ok_or("a thread has ended")?.as_secs_f64() * 1e6 / requests as f64;
        }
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

/// Runs `redis-benchmark` with 50 clients.
fn benchmark(server: Server, requests: u64, arguments: &[&str]) -> Result<(), Failure> {
    let output = Command::new("redis-benchmark")
        .args(["-p", &server.port.to_string(), "-n", &requests.to_string(), "-c", "50", "-q"])
        .args(arguments)
        .output()?;
    let said = [output.stdout, output.stderr].concat();
    let said = String::from_utf8_lossy(&said);
    if !output.status.success() || said.contains("rror") {
        return Err(format!("redis-benchmark at port {}: {said}", server.port).into());
    }
    Ok(())
}
