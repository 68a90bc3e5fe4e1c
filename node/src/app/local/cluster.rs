//! `driftless cluster start` and `stop`.

mod memory;
mod plan;

use std::path::Path;
use std::process::Child;
use std::time::{Duration, Instant};

use driftless::disk::create_directory;
use driftless::link::REMOVED;
use driftless::settings::{EventualKeyspaces, Value as _, find};
use driftless_core::config::Fsync;
use driftless_core::placement::KeyspaceSet;
use indicatif::ProgressFinish;
use tokio::runtime::{Builder, Runtime};

use super::{removed, status};
use crate::app::DataDir;
use crate::app::connect::local_cluster::{LocalCluster, LocalNode};
use crate::app::connect::login::Login;
use crate::app::connect::older;
use crate::app::connect::secure::{LocalFiles, Secure};
use crate::app::process::Failure;
use crate::app::process::output::Output;
pub(crate) use memory::memory_share;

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
    /// Number of the one node to start again, in the background [default: all nodes]
    #[arg(conflicts_with = "nodes")]
    node: Option<u32>,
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
    #[arg(long, value_name = find("ordered-keyspaces").value)]
    #[arg(help = find("ordered-keyspaces").help(), value_parser = KeyspaceSet::parser())]
    ordered_keyspaces: Option<KeyspaceSet>,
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

/// The nodes to stop.
#[derive(Debug, clap::Args)]
pub(crate) struct Stop {
    /// Number of the one node to stop [default: all nodes]
    node: Option<u32>,
    /// Simulate a crash: send SIGKILL, so that a leader cannot hand over first
    #[arg(long)]
    kill: bool,
    #[command(flatten)]
    at: DataDir,
}

/// The result of an attempt to start a node.
enum Launch {
    Started(Child),
    RunsAlready,
    Removed,
}

/// Starts a cluster, those of its nodes that do not run, or one of them.
pub(crate) fn start(wanted: &Start) -> Result<(), Failure> {
    crate::app::process::debug_build::tell_person();
    let dir = &older::folder(&wanted.at.data_dir);
    match wanted.node {
        Some(node) => start_one(node, wanted, dir),
        None => start_all(wanted, dir),
    }
}

fn start_all(wanted: &Start, dir: &Path) -> Result<(), Failure> {
    let mut cluster = plan::find_or_plan(wanted, dir)?;
    cluster.warn_of_variables();
    let nodes = cluster.nodes.len() as u32;
    create_directory(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let output = Output::new();
    let bar = output.progress("of the nodes serve", nodes.into());
    let bar = bar.with_finish(ProgressFinish::AndClear);
    let say = |colour, text: &str| bar.suspend(|| say!("{}", output.paint(colour, text)));
    let mut children = Vec::new();
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let mut stop = Box::pin(crate::app::process::signals::stop_or_hangup());
    // A signal takes effect once all nodes are started. Else some of them would stay.
    if !wanted.detach && hold_signal(&runtime, &mut stop)? {
        return Ok(());
    }
    for node in 1..=nodes {
        let launched = launch(&mut cluster, node, dir);
        let launched = launched.inspect_err(|_| stop_all(&cluster, &children))?;
        let text = launched.describe(cluster.node(node)?);
        if let Launch::Started(child) = launched {
            children.push((node, child));
            cluster.write(dir)?;
            say("32", &text);
        } else {
            say("2", &text);
        }
        bar.inc(1);
    }
    bar.finish_and_clear();
    await_leaders(&cluster, &cluster.tls.secure());
    // A founder claims its directory only once all nodes run, and may fail then.
    if let Some((node, _)) =
        children.iter().find(|it| !cluster.nodes[it.0 as usize - 1].is_running())
    {
        stop_all(&cluster, &children);
        return Err(format!("node {node}: it ended during the start; see its log").into());
    }
    note_removals(&mut cluster, dir);
    announce(&cluster);
    // Nodes that ran before belong to another terminal.
    if wanted.detach || children.is_empty() {
        say!("stop it with: driftless cluster stop --data-dir {}", quoted(dir));
        return Ok(());
    }
    say!("Ctrl-C stops it; with --detach it runs in the background");
    let own: Vec<u32> = children.iter().map(|(node, _)| *node).collect();
    runtime.block_on(stay(&cluster, &mut children, stop))?;
    stop_all(&cluster, &children);
    for (node, mut child) in children {
        let status = child.wait()?;
        say!("node {node} is stopped: {status}");
    }
    // A node that was started again meanwhile has another process, which the file names.
    let now = LocalCluster::read(dir)?.unwrap_or_default();
    let left = now.nodes.iter().filter(|it| own.contains(&it.node) && it.is_running());
    end(&left.collect::<Vec<_>>(), LocalNode::ask_to_stop)
}

/// Starts one node of an existing cluster, and leaves it running in the background.
fn start_one(node: u32, wanted: &Start, dir: &Path) -> Result<(), Failure> {
    let Some(before) = LocalCluster::read(dir)? else {
        let dir = dir.display();
        let advice = "leave the number out, or give a count with --nodes";
        return Err(format!("no cluster in {dir} has a node {node} to start: {advice}").into());
    };
    before.node(node)?;
    // Nodes prove themselves to each other by their password.
    let secure = before.tls.secure();
    if let Some(other) = before.nodes.iter().find(|it| status::rejects_password(&secure, it)) {
        return Err(format!(
            "node {} rejects DRIFTLESS_PASSWORD, so node {node} could not join it. If the password \
             has changed since its start, leave the number out",
            other.node
        )
        .into());
    }
    let mut cluster = plan::find_or_plan(wanted, dir)?;
    cluster.warn_of_variables();
    let launched = launch(&mut cluster, node, dir)?;
    cluster.write(dir)?;
    let text = launched.describe(cluster.node(node)?);
    if matches!(launched, Launch::Removed) {
        return Err(text.into());
    }
    say!("{text}");
    Ok(())
}

/// Starts a node, unless it runs or was removed.
fn launch(cluster: &mut LocalCluster, node: u32, dir: &Path) -> Result<Launch, Failure> {
    let this = cluster.node(node)?;
    if this.replies(&cluster.tls.secure(), START)? {
        return Ok(Launch::RunsAlready);
    } else if this.removed {
        return Ok(Launch::Removed);
    }
    match cluster.start(node, dir, START) {
        Err(error) if error.to_string().contains(REMOVED) => {
            cluster.nodes[node as usize - 1].removed = true;
            Ok(Launch::Removed)
        }
        started => started.map(Launch::Started),
    }
}

impl Launch {
    fn describe(&self, LocalNode { node, port, pid, .. }: &LocalNode) -> String {
        match self {
            Self::Started(_) => format!("node {node} is ready on port {port} (process {pid})"),
            Self::RunsAlready => format!("node {node} runs already"),
            Self::Removed => format!("node {node} {REMOVED}; DRIFTLESS_REJOIN=true adds it again"),
        }
    }
}

/// A path as a shell reads it.
fn quoted(path: &Path) -> String {
    let text = path.to_string_lossy();
    let is_plain = text.chars().all(|it| it.is_alphanumeric() || "/._-".contains(it));
    if is_plain { text.into_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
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
    if removed::refresh(cluster, &Login::inherited())
        && let Err(error) = cluster.write(dir)
    {
        eprintln!("cannot note the removed nodes: {error}");
    }
}

/// Waits until every partition has a leader, so that the first command finds one.
fn await_leaders(cluster: &LocalCluster, secure: &Secure) {
    let led = || -> u32 { cluster.nodes.iter().filter_map(|node| status::led(secure, node)).sum() };
    let until = Instant::now() + LEADERS;
    let all = status::partitions(cluster, secure, &Login::inherited());
    while led() < all && Instant::now() < until {
        std::thread::sleep(LOOK);
    }
    // Nodes with another password do not tell.
    let told: Option<u32> = cluster.members().map(|node| status::led(secure, node)).sum();
    if let Some(led) = told.filter(|led| *led < all) {
        eprintln!("{} of {all} partitions have no leader yet: see `driftless status`", all - led);
    }
}

/// Stops all nodes, or one.
pub(crate) fn stop(wanted: &Stop) -> Result<(), Failure> {
    let dir = &older::folder(&wanted.at.data_dir);
    let mut cluster = LocalCluster::expect(dir)?;
    note_removals(&mut cluster, dir);
    let nodes = match wanted.node {
        Some(node) => vec![cluster.node(node)?],
        None => cluster.nodes.iter().collect(),
    };
    end(&nodes, if wanted.kill { LocalNode::kill } else { LocalNode::ask_to_stop })
}

/// Sends a signal to each node, and waits until all of them have ended.
fn end(nodes: &[&LocalNode], signal: fn(&LocalNode) -> Result<(), Failure>) -> Result<(), Failure> {
    nodes.iter().copied().try_for_each(signal)?;
    for node in nodes {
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
