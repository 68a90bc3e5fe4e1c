//! `driftless cluster start` and `stop`.

mod plan;

use std::path::Path;
use std::process::Child;
use std::time::{Duration, Instant};

use driftless::disk::create_directory;
use driftless::link::REMOVED;
use driftless::settings::{EventualKeyspaces, Value as _, find};
use driftless_core::config::Fsync;
use indicatif::ProgressFinish;
use tokio::runtime::{Builder, Runtime};

use super::local::{LocalCluster, LocalNode};
use super::login::Login;
use super::output::Output;
use super::secure::{LocalFiles, Secure};
use super::{DataDir, Failure, older, removed, status};

/// Time limit for the start of a node, recovery included.
const START: Duration = Duration::from_mins(1);
/// Time limit for the stop of a node.
const STOP: Duration = Duration::from_secs(15);
/// Time limit for the first leaders.
const LEADERS: Duration = Duration::from_secs(10);
/// Pause between two checks of the nodes.
const LOOK: Duration = Duration::from_millis(200);

/// The wanted cluster.
#[derive(Debug, clap::Args)]
pub(crate) struct Start {
    /// Number of nodes; a higher one adds nodes to an existing cluster [default: 3]
    #[arg(long, value_name = "COUNT")]
    nodes: Option<u32>,
    #[arg(long, value_name = "R", help = find("replication-factor").help())]
    replication_factor: Option<u32>,
    #[arg(long, value_name = "P", help = find("partitions").help())]
    partitions: Option<u32>,
    #[arg(long, value_name = "E", help = find("engines").help())]
    engines: Option<u8>,
    #[arg(long, env = find("eventual").variable, value_name = find("eventual").value)]
    #[arg(help = find("eventual").help(), value_parser = EventualKeyspaces::parser())]
    eventual: Option<EventualKeyspaces>,
    #[arg(long, value_name = "WHEN", help = find("fsync").help(), value_parser = Fsync::parser())]
    fsync: Option<Fsync>,
    #[command(flatten)]
    tls: LocalFiles,
    /// Port of the first node for Redis clients; the other nodes use the next ports [default:
    /// 6379]
    #[arg(long, value_name = "PORT")]
    first_port: Option<u16>,
    #[command(flatten)]
    at: DataDir,
    /// Use the recipe `primary`: node 1 leads, and the ports for Redis clients take lines too
    #[arg(long)]
    primary: bool,
    /// Return and leave the nodes running in the background
    #[arg(long)]
    detach: bool,
}

/// Starts a cluster, or those of its nodes that do not run.
pub(crate) fn start(wanted: &Start) -> Result<(), Failure> {
    let dir = &older::folder(&wanted.at.data_dir);
    let mut cluster = plan::find_or_plan(wanted, dir)?;
    LocalCluster::warn_of_variables();
    let nodes = cluster.nodes.len() as u32;
    create_directory(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let secure = cluster.tls.secure();
    let output = Output::new();
    let bar = output.progress("of the nodes serve", nodes.into());
    let bar = bar.with_finish(ProgressFinish::AndClear);
    let say = |colour, text: &str| bar.suspend(|| say!("{}", output.paint(colour, text)));
    let mut children = Vec::new();
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let mut stop = Box::pin(super::signals::stop_or_hangup());
    // A signal takes effect once all nodes are started. Else some of them would stay.
    if !wanted.detach && hold_signal(&runtime, &mut stop)? {
        return Ok(());
    }
    for node in 1..=nodes {
        let started = match cluster.nodes[node as usize - 1].answers(&secure, START) {
            Ok(true) => {
                say("2", &format!("node {node} runs already"));
                bar.inc(1);
                continue;
            }
            Ok(false) if cluster.nodes[node as usize - 1].removed => Err(REMOVED.into()),
            Ok(false) => cluster.start(node, dir, START),
            Err(error) => Err(error),
        };
        match started {
            Ok(child) => children.push((node, child)),
            Err(error) if error.to_string().contains(REMOVED) => {
                cluster.nodes[node as usize - 1].removed = true;
                say("2", &format!("node {node} {REMOVED}; DRIFTLESS_REJOIN=true adds it again"));
                continue;
            }
            Err(error) => {
                stop_all(&cluster, &children);
                return Err(error);
            }
        }
        cluster.write(dir)?;
        let this = &cluster.nodes[node as usize - 1];
        say("32", &format!("node {node} is ready on port {} (process {})", this.port, this.pid));
        bar.inc(1);
    }
    bar.finish_and_clear();
    await_leaders(&cluster, &secure);
    note_removals(&mut cluster, dir);
    announce(&cluster);
    // Nodes that ran before belong to another terminal.
    if wanted.detach || children.is_empty() {
        say!("stop it with: driftless cluster stop --data-dir {}", dir.display());
        return Ok(());
    }
    say!("Ctrl-C stops it; with --detach it runs in the background");
    runtime.block_on(stay(&cluster, &mut children, stop))?;
    stop_all(&cluster, &children);
    for (node, mut child) in children {
        let status = child.wait()?;
        say!("node {node} is stopped: {status}");
    }
    Ok(())
}

/// Prints where clients reach the cluster.
fn announce(cluster: &LocalCluster) {
    let ports: Vec<_> = cluster.members().map(|node| node.port.to_string()).collect();
    let text = format!("cluster of {} nodes: redis-cli -p {}", ports.len(), ports.join(", -p "));
    say!("{}", Output::new().paint("1", &text));
    if let Some(node) = cluster.members().find(|node| node.http_port > 0) {
        say!("page: {}://127.0.0.1:{}", cluster.tls.scheme(), node.http_port);
    }
}

/// Stores which nodes were removed, so that later starts leave them out.
fn note_removals(cluster: &mut LocalCluster, dir: &Path) {
    if removed::refresh(cluster, &Login::default())
        && let Err(error) = cluster.write(dir)
    {
        eprintln!("cannot note the removed nodes: {error}");
    }
}

/// Waits until every partition has a leader, so that the first command finds one.
fn await_leaders(cluster: &LocalCluster, secure: &Secure) {
    let led = || -> u32 { cluster.nodes.iter().filter_map(|node| status::led(secure, node)).sum() };
    let until = Instant::now() + LEADERS;
    let all = status::partitions(cluster, secure, &Login::default());
    while led() < all && Instant::now() < until {
        std::thread::sleep(LOOK);
    }
    // Nodes with a password do not tell.
    let told: Option<u32> = cluster.members().map(|node| status::led(secure, node)).sum();
    if let Some(led) = told.filter(|led| *led < all) {
        eprintln!("{} of {all} partitions have no leader yet: see `driftless status`", all - led);
    }
}

/// Stops all nodes.
pub(crate) fn stop(dir: &Path) -> Result<(), Failure> {
    let mut cluster = LocalCluster::expect(dir)?;
    note_removals(&mut cluster, dir);
    for node in &cluster.nodes {
        node.ask_to_stop()?;
    }
    for node in &cluster.nodes {
        if !node.await_stopped(STOP) {
            return Err(format!("node {} (process {}) does not stop", node.node, node.pid).into());
        }
        say!("node {} is stopped", node.node);
    }
    Ok(())
}

/// From now on, a signal to stop does not end the process. Returns whether one has come already.
fn hold_signal(
    runtime: &Runtime,
    stop: &mut (impl Future<Output = std::io::Result<()>> + Unpin),
) -> std::io::Result<bool> {
    runtime.block_on(async {
        tokio::select! {
            biased;
            asked = stop => asked.map(|()| true),
            () = std::future::ready(()) => Ok(false),
        }
    })
}

/// Waits for a signal, or until no node is left.
async fn stay(
    cluster: &LocalCluster,
    children: &mut Vec<(u32, Child)>,
    mut stop: impl Future<Output = std::io::Result<()>> + Unpin,
) -> std::io::Result<()> {
    loop {
        tokio::select! {
            biased;
            asked = &mut stop => return asked,
            () = tokio::time::sleep(LOOK) => {}
        }
        children.retain_mut(|(node, child)| match child.try_wait() {
            Ok(Some(status)) => {
                eprintln!("node {node} has ended: {status}");
                false
            }
            _ => true,
        });
        if children.is_empty() && !cluster.nodes.iter().any(LocalNode::is_running) {
            return Ok(());
        }
    }
}

fn stop_all(cluster: &LocalCluster, children: &[(u32, Child)]) {
    for (node, _) in children {
        if let Err(error) = cluster.nodes[*node as usize - 1].ask_to_stop() {
            eprintln!("node {node}: {error}");
        }
    }
}
