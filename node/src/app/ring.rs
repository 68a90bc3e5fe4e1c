//! `driftless ring`: shows and changes the members of a cluster, through any of its nodes.

use std::io::{self, Write as _};
use std::time::{Duration, Instant};

use driftless::settings::find;
use serde_json::Value;

use super::Failure;
use super::naming::ClusterFlags;
use super::resp::{Answer, Connection};
use super::status::table;

/// Time limit for an answer. A change may wait for an election.
const PATIENCE: Duration = Duration::from_secs(30);
/// Time limit for a new ring to reach the node that is asked.
const RING_ARRIVES: Duration = Duration::from_secs(10);
/// Pause between two looks at the ring.
const LOOK: Duration = Duration::from_millis(200);
const COLUMNS: [&str; 8] =
    ["node", "state", "heard", "role", "zone", "weight", "replicas", "ring-voter"];

/// The request, and the node to ask.
#[derive(Debug, clap::Args)]
#[command(mut_args = |argument| argument.global(true))]
pub(crate) struct Ring {
    #[command(subcommand)]
    action: Action,
    /// Show this help
    #[arg(long, action = clap::ArgAction::Help)]
    help: Option<bool>,
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Show the progress until all partitions are where they should be
    #[arg(long)]
    wait: bool,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Show the settings, the live copies and the moves under way
    Status,
    /// List the members
    Nodes,
    /// Move all replicas away from a node; it serves clients until it is stopped
    Drain { node: u32 },
    /// Give a drained node its share again
    Undrain { node: u32 },
    /// Remove a node that has stopped for good
    Remove { node: u32 },
    /// Finish an upgrade: turn on all features of this release, which rules out a downgrade
    Upgrade,
    /// Change factor (1 to 15, or auto), partitions (1 to 16384, or auto), grace-s, leaders-zone (a
    /// zone, or any), move-mb, third-replica (on or off), ack.KEYSPACE (local, majority or all),
    /// kind.KEYSPACE (eventual, while it is empty), colocate (key prefixes with commas, or none),
    /// atomic-multi-key (yes or no), or virtual-nodes (1 to 1024)
    Set { name: String, value: String },
}

/// Carries out the request.
pub(crate) fn run(wanted: &Ring) -> Result<(), Failure> {
    let Ring { cluster, action, .. } = wanted;
    let mut nodes = cluster.candidates()?;
    let connected = nodes.connect(PATIENCE);
    let to = &mut connected.map_err(|error| format!("{}: {error}", nodes.current.address()))?;
    let epoch = match action {
        Action::Status | Action::Nodes => Value::Null,
        Action::Upgrade => {
            ask(to, &["upgrade"])?;
            ask(to, &["status"])?["epoch"].take()
        }
        Action::Drain { node } => ask(to, &["drain", &node.to_string()])?,
        Action::Undrain { node } => ask(to, &["undrain", &node.to_string()])?,
        Action::Remove { node } => ask(to, &["remove", &node.to_string()])?,
        Action::Set { name, value } if name == "grace-s" => {
            ask(to, &["set", name, &find(name).plain(value)?])?
        }
        Action::Set { name, value } => ask(to, &["set", name, value])?,
    };
    if !epoch.is_null() {
        say!("accepted at epoch {epoch}");
    }
    if let Action::Remove { node } = action {
        warn_if_needed(to, *node, &epoch);
    }
    if wanted.wait {
        wait(to, &epoch)?;
    }
    if matches!(action, Action::Status) {
        for (name, value) in ask(to, &["status"])?.as_object().into_iter().flatten() {
            for line in items(value) {
                say!("{name:<12} {}", plain(line));
            }
        }
    } else if matches!(action, Action::Nodes) {
        let row = |node: &Value| COLUMNS.map(|name| plain(&node[name]));
        let rows: Vec<_> = items(&ask(to, &["nodes"])?).iter().map(row).collect();
        say!("{}", table(&COLUMNS, &rows).trim_end());
    }
    Ok(())
}

/// Runs RING with these words. The connection speaks RESP3 afterwards.
pub(super) fn ask(connection: &mut Connection, words: &[&str]) -> Result<Value, Failure> {
    connection.call(&["HELLO", "3"])?;
    match connection.call(&[&["RING"], words].concat())? {
        Answer::Error(why) => Err(why.strip_prefix("ERR ").unwrap_or(&why).into()),
        answer => Ok(answer.to_json()),
    }
}

/// Warns if partitions have no majority without a node that was removed at an epoch. The removal is
/// done, so a failure here is no error.
fn warn_if_needed(connection: &mut Connection, node: u32, epoch: &Value) {
    let (name, until) = (format!("removed node {node},"), Instant::now() + RING_ARRIVES);
    while let Ok(status) = ask(connection, &["status"]) {
        if status["epoch"].as_u64() >= epoch.as_u64() || Instant::now() >= until {
            let notes = items(&status["notes"]).iter().map(plain);
            for note in notes.filter(|note| note.contains(&name)) {
                let _ = writeln!(io::stderr(), "Warning: {note}");
            }
            return;
        }
        std::thread::sleep(LOOK);
    }
}

/// Whether RING STATUS shows that the change of an epoch is done.
pub(super) fn is_done(status: &Value, epoch: &Value) -> bool {
    status["state"] == "settled" && status["epoch"].as_u64() >= epoch.as_u64()
}

/// Prints each new move and note, until the change of an epoch is done.
fn wait(connection: &mut Connection, epoch: &Value) -> Result<(), Failure> {
    let mut shown = Vec::new();
    loop {
        let status = ask(connection, &["status"])?;
        let lines = [items(&status["moves"]), items(&status["notes"])].concat();
        for line in lines.iter().filter(|line| !shown.contains(*line)) {
            say!("{}", plain(line));
        }
        if is_done(&status, epoch) {
            say!("settled at epoch {}", status["epoch"]);
            return Ok(());
        }
        shown = lines;
        std::thread::sleep(LOOK);
    }
}

/// The items of a list, or else the value alone.
fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

fn plain(value: &Value) -> String {
    match value.as_str() {
        Some("") => "-".to_owned(),
        Some(text) => text.to_owned(),
        None => value.to_string(),
    }
}
