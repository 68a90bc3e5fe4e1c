//! `measure proxied`: what a command costs on the path that `driftless init` sets up, with TLS, a
//! password and its `HAProxy`. A second proxy knows only the leader, to show what that would gain.

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use driftless_tests::cluster::{Cluster, free_port, until};
use driftless_tests::launched::ports_in_a_row;
use driftless_tests::process::processor_time;

use crate::Failure;
use crate::costs::{ThreadMeter, speed_of};
use crate::harness::Program;
use crate::redis_server::version_of;
use crate::table::Table;

/// The first one leads.
const HOSTS: [&str; 3] = ["127.94.0.1", "127.94.0.2", "127.94.0.3"];
/// Each node gets a third of them.
const CLIENTS: [u64; 2] = [3, 48];

#[derive(clap::Args, Debug)]
pub(crate) struct Proxied {
    /// Number of commands in a measurement
    #[arg(long, default_value_t = 30_000)]
    requests: u64,
    #[command(flatten)]
    pub(crate) program: Program,
}

/// A process that ends with this value.
struct Running(Child);

impl Running {
    fn start(command: &mut Command) -> Result<Self, Failure> {
        let program = command.get_program().display().to_string();
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        Ok(Self(child.map_err(|error| format!("`{program}` cannot be started: {error}"))?))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The folder that `init` has written.
struct Site {
    program: PathBuf,
    folder: PathBuf,
}

struct Proxy {
    name: &'static str,
    process: Running,
    port: u16,
}

pub(crate) fn run(arguments: &Proxied) -> Result<(), Failure> {
    version_of("redis-benchmark")?;
    // The folder goes with this cluster.
    let owner = Cluster::empty(None);
    let site = Site::init(arguments.program.path(), owner.log_path(0).with_file_name("site"))?;
    let nodes = HOSTS.iter().map(|host| site.serve(host)).collect::<Result<Vec<_>, _>>()?;
    site.run("init --found")?;
    let info = || site.run("cli --url cluster/connection.toml info").ok();
    until("node 1 leads", || info().filter(|it| it.contains("driftless_partitions_led:1")));
    let proxies = [site.proxy("all nodes", &HOSTS)?, site.proxy("the leader", &HOSTS[..1])?];
    let login = format!("--tls --insecure --user app -a {}", site.password()?);

    println!("three nodes and HAProxy as `driftless init` sets them up; no pipelines");
    println!("microseconds of CPU time for a command, and its mean latency");
    let headings =
        ["      load", "connections to", "all nodes", "leader's engine", "HAProxy", "latency"];
    let table = Table::new(&headings, 0);
    for command in ["set", "get"] {
        for clients in CLIENTS {
            let options = format!("{login} -t {command} -c {clients} -d 64 -r 10000");
            let options: Vec<&str> = options.split(' ').collect();
            for proxy in &proxies {
                let mut cells = vec![format!("{command} -c {clients}"), proxy.name.to_owned()];
                let figures = measure(&nodes, proxy, &options, clients, arguments.requests)?;
                cells.extend(figures.map(|figure| format!("{figure:.1}")));
                table.row(&cells);
            }
        }
    }
    Ok(())
}

/// The figures of a row, in the order of the columns.
fn measure(
    nodes: &[Running],
    proxy: &Proxy,
    options: &[&str],
    clients: u64,
    requests: u64,
) -> Result<[f64; 4], Failure> {
    let mut meters: Vec<_> = nodes.iter().map(|it| ThreadMeter::start(it.0.id())).collect();
    // One command for each client shows the cost of the handshakes and logins.
    speed_of(proxy.port, clients, options)?;
    meters.iter_mut().for_each(ThreadMeter::tare);
    let before = processor_time(proxy.process.0.id());
    let speed = speed_of(proxy.port, requests, options)?;
    let in_proxy = processor_time(proxy.process.0.id()).saturating_sub(before);
    Ok([
        meters.iter().map(|meter| meter.costs(requests).all).sum(),
        meters[0].costs(requests).engine,
        in_proxy.as_secs_f64() * 1e6 / requests as f64,
        clients as f64 * 1e6 / speed.per_second,
    ])
}

impl Site {
    fn init(program: &Path, folder: PathBuf) -> Result<Self, Failure> {
        fs::create_dir_all(&folder)?;
        let site = Self { program: fs::canonicalize(program)?, folder };
        site.run(&format!("init {} --first-port {}", HOSTS.join(" "), ports_in_a_row(1)))?;
        Ok(site)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.args(line.split(' ')).current_dir(&self.folder).env_clear();
        command
    }

    fn run(&self, line: &str) -> Result<String, Failure> {
        let output = self.command(line).output()?;
        if !output.status.success() {
            return Err(format!("{line}: {}", String::from_utf8_lossy(&output.stderr)).into());
        }
        Ok(String::from_utf8(output.stdout)?)
    }

    fn read(&self, name: &str) -> Result<String, Failure> {
        Ok(fs::read_to_string(self.folder.join("cluster").join(name))?)
    }

    /// Starts a node with the settings of its machine. Its leader does not follow the clients.
    fn serve(&self, host: &str) -> Result<Running, Failure> {
        let files = format!("cluster/{host}");
        let mut serve = self.command(&format!(
            "serve --data-dir data/{host} --backup-dir backups --tls-key {files}/node.key \
             --tls-cert {files}/node.pem --tls-ca {files}/ca.pem --rebalance-ms 86400000"
        ));
        let variables = self.read(&format!("{host}/driftless.env"))?;
        let variables = variables.lines().filter(|line| !line.starts_with('#'));
        Running::start(serve.envs(variables.filter_map(|line| line.split_once('='))))
    }

    /// The password of the user for applications.
    fn password(&self) -> Result<String, Failure> {
        let urls = self.read("application.env")?;
        let rest = urls.split_once("://app:").ok_or("application.env has no URL")?.1;
        Ok(rest.split_once('@').ok_or("that URL has no host")?.0.to_owned())
    }

    /// Starts a proxy with the generated file, for these nodes and at a port of its own.
    fn proxy(&self, name: &'static str, hosts: &[&str]) -> Result<Proxy, Failure> {
        let port = free_port();
        let mut lines = Vec::new();
        for line in self.read("haproxy.cfg")?.lines().map(str::trim) {
            if line.starts_with("bind ") {
                lines.push(format!("bind 127.0.0.1:{port}\n"));
            } else if !line.starts_with("server ") || hosts.iter().any(|it| line.contains(it)) {
                lines.push(format!("{line}\n"));
            }
        }
        let file = self.folder.join(format!("cluster/haproxy-{port}.cfg"));
        fs::write(&file, lines.concat())?;
        let process = Running::start(Command::new("haproxy").arg("-f").arg(file))?;
        until("HAProxy listens", || TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok());
        Ok(Proxy { name, process, port })
    }
}
