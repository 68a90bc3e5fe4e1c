//! `measure beside-redis --threads`: CPU time by thread, with and without I/O threads and TLS.
//! With enough cores, the busiest thread bounds the rate.

use std::path::Path;

use driftless_tests::cluster::{Cluster, free_port};

use super::BesideRedis;
use crate::Failure;
use crate::costs::{Server, Service, ThreadMeter, costs_of};
use crate::machine::issue_certificates;
use crate::redis_server::{RedisServer, version_of};
use crate::table::Table;

/// Threads beside the one that executes commands.
const IO_THREADS: [u8; 2] = [0, 4];
/// GET reads the keys of SET.
const COMMANDS: [&str; 2] = ["set", "get"];
const CLIENTS: u64 = 200;
const LOAD: &str = "-d 64 -r 100000";

pub(super) fn run(arguments: &BesideRedis) -> Result<(), Failure> {
    version_of("redis-benchmark")?;
    // The folder goes with this cluster.
    let owner = Cluster::empty(None);
    let folder = owner.log_path(0).with_file_name("tls");
    issue_certificates(&folder)?;
    println!("one node without syncs; redis-benchmark -c {CLIENTS} {LOAD}");
    println!("microseconds of CPU time for a command; the engine of Redis is its main thread");
    let server = format!("{:>28}", "server");
    let headings = ["command", "TLS", &server, "busiest thread", "engine", "all threads"];
    let table = Table::new(&headings, 2 * COMMANDS.len() as u64);
    for has_tls in [false, true] {
        let mut servers = Servers { has_tls, ..Servers::default() };
        for program in arguments.servers() {
            for io_threads in IO_THREADS {
                servers.start_redis(program, io_threads, &folder)?;
            }
        }
        for io_threads in IO_THREADS {
            servers.start_node(arguments.program.path(), io_threads, &folder);
        }
        for command in COMMANDS {
            servers.compare(command, arguments.requests.div_ceil(10), &table)?;
            table.step();
        }
    }
    Ok(())
}

/// The servers of one comparison.
#[derive(Default)]
struct Servers {
    has_tls: bool,
    named: Vec<(String, Server)>,
    others: Vec<RedisServer>,
    nodes: Vec<Cluster>,
}

impl Servers {
    fn start_redis(
        &mut self,
        program: &Path,
        io_threads: u8,
        folder: &Path,
    ) -> Result<(), Failure> {
        // Redis counts its main thread.
        let mut options = format!("--io-threads {}", io_threads + 1);
        let name = format!("{} {options}", program.file_name().unwrap_or_default().display());
        let tls_port = self.has_tls.then(free_port);
        if let Some(port) = tls_port {
            options = format!(
                "{options} --tls-port {port} --tls-auth-clients no --tls-cert-file node.pem \
                 --tls-key-file node.key"
            );
        }
        let options: Vec<&str> = options.split(' ').collect();
        let redis = RedisServer::start_program(program, &folder.join("dump.rdb"), &options)?;
        let Server { process, port } = redis.server();
        self.named.push((name, Server { process, port: tls_port.unwrap_or(port) }));
        self.others.push(redis);
        Ok(())
    }

    fn start_node(&mut self, program: &Path, io_threads: u8, folder: &Path) {
        let threads = format!("--io-threads={io_threads}");
        let certificate = format!("--tls-cert={}", folder.join("node.pem").display());
        let key = format!("--tls-key={}", folder.join("node.key").display());
        let mut flags = vec!["--fsync=never", threads.as_str()];
        if self.has_tls {
            flags.extend(["--tls-doors", certificate.as_str(), key.as_str()]);
        }
        let node = Cluster::start_program(program, 1, &flags);
        self.named.push((format!("driftless --io-threads {io_threads}"), Server::node(&node, 0)));
        self.nodes.push(node);
    }

    /// Shows a row for each server.
    fn compare(&self, command: &str, requests: u64, table: &Table) -> Result<(), Failure> {
        let options = format!("-c {CLIENTS} {LOAD} -t {command}");
        let mut options: Vec<&str> = options.split(' ').collect();
        if self.has_tls {
            options.extend(["--tls", "--insecure"]);
        }
        let servers = || self.named.iter().map(|(_, server)| *server);
        let services: Vec<Service> = servers().map(Service::from).collect();
        let mut meters: Vec<_> = servers().map(|it| ThreadMeter::start(it.process)).collect();
        // One command for each client shows the cost of the handshakes.
        costs_of(&services, 0, CLIENTS, &options)?;
        for meter in &mut meters {
            meter.tare();
        }
        costs_of(&services, 0, CLIENTS + requests, &options)?;
        for ((name, _), meter) in self.named.iter().zip(meters) {
            let costs = meter.costs(requests);
            table.row(&[
                command.to_owned(),
                if self.has_tls { "yes" } else { "no" }.to_owned(),
                name.clone(),
                format!("{:.1}", costs.busiest),
                format!("{:.1}", costs.engine),
                format!("{:.1}", costs.all),
            ]);
        }
        Ok(())
    }
}
