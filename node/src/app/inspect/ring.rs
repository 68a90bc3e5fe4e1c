//! `driftless ring`: shows and changes the members of a cluster, through any of its nodes.

use std::io::{self, Write as _};
use std::time::{Duration, Instant};

use driftless::settings::find;
use driftless_core::Keyspace;
use driftless_core::ring::{Kind, Setting};
use serde_json::Value;

use crate::app::connect::naming::ClusterFlags;
use crate::app::connect::resp::{Connection, Reply};
use crate::app::process::Failure;
use crate::app::process::table::table;

/// Time limit for a reply. A change may wait for an election.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Time limit for a new ring to reach the node that is asked.
const RING_ARRIVES: Duration = Duration::from_secs(10);
/// Time limit for the ring's decision on the kind of a keyspace, which takes up to 10 s.
const KIND_IS_DECIDED: Duration = Duration::from_secs(30);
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
    /// zone, or any), move-mb, third-replica (on or off), ack.KEYSPACE (local, reachable, majority
    /// or all), kind.KEYSPACE (eventual, while it is empty), colocate (key prefixes with commas, or
    /// none), atomic-multi-key (yes or no), or virtual-nodes (1 to 1024)
    Set { name: String, value: String },
}

/// Carries out the request.
pub(crate) fn run(wanted: &Ring) -> Result<(), Failure> {
    let Ring { cluster, action, .. } = wanted;
    let mut nodes = cluster.candidates()?;
    let connected = nodes.connect(TIMEOUT);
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
    match action {
        // Partitions may have no majority without it.
        Action::Remove { node } => warn_of_notes(to, &format!("removed node {node},"), &epoch),
        Action::Drain { .. } if !wanted.wait => warn_of_notes(to, "need both nodes", &epoch),
        _ => {}
    }
    let setting = match action {
        Action::Set { name, value } => Some((name.to_ascii_lowercase(), value)),
        _ => None,
    };
    if let Some((name, value)) = &setting
        && let Ok(Setting::Kind(keyspace, Kind::Eventual)) = Setting::parse(name, value)
    {
        await_kind(to, keyspace, &epoch)?;
    }
    if wanted.wait {
        let status = wait(to, &epoch)?;
        if let Some(why) = setting.and_then(|(name, _)| given_up(&name, &status)) {
            return Err(why.into());
        }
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
pub(crate) fn ask(connection: &mut Connection, words: &[&str]) -> Result<Value, Failure> {
    connection.call(&["HELLO", "3"])?;
    match connection.call(&[&["RING"], words].concat())? {
        Reply::Error(why) => Err(why.strip_prefix("ERR ").unwrap_or(&why).into()),
        reply => Ok(reply.to_json()),
    }
}

/// Warns with the notes that have these words after the change of an epoch. The change is accepted,
/// so a failure here is no error.
fn warn_of_notes(connection: &mut Connection, words: &str, epoch: &Value) {
    let until = Instant::now() + RING_ARRIVES;
    while let Ok(status) = ask(connection, &["status"]) {
        if status["epoch"].as_u64() >= epoch.as_u64() || Instant::now() >= until {
            let notes = items(&status["notes"]).iter().map(plain);
            for note in notes.filter(|note| note.contains(words)) {
                let _ = writeln!(io::stderr(), "Warning: {note}");
            }
            return;
        }
        std::thread::sleep(LOOK);
    }
}

/// Fails if the ring has accepted the request at an epoch, but does not make the keyspace eventual.
pub(crate) fn await_kind(
    connection: &mut Connection,
    keyspace: Keyspace,
    epoch: &Value,
) -> Result<(), Failure> {
    let until = Instant::now() + KIND_IS_DECIDED;
    // The request stands, even if this user may not look, or the node has stopped.
    while let Ok(status) = ask(connection, &["status"]) {
        if status["epoch"].as_u64() >= epoch.as_u64()
            && let Some(verdict) = verdict_on_kind(keyspace, &status)
        {
            return Ok(verdict?);
        }
        if Instant::now() >= until {
            break;
        }
        std::thread::sleep(LOOK);
    }
    eprintln!("Warning: the ring may still refuse this: see `driftless ring status`");
    Ok(())
}

/// `None` while the partitions close the keyspace.
fn verdict_on_kind(Keyspace(number): Keyspace, status: &Value) -> Option<Result<(), String>> {
    if items(&status["kinds"]).contains(&format!("kind.{number} eventual").into()) {
        return Some(Ok(()));
    }
    match note(status, &format!("keyspace {number} ")) {
        Some(note) if note.contains("becomes eventual") => None,
        Some(note) => Some(Err(note)),
        None => Some(Err(format!("keyspace {number} keeps its kind: another change came first"))),
    }
}

/// Why a settled ring has withdrawn a setting that moves all keys. Setting either clears that note.
pub(crate) fn given_up(name: &str, status: &Value) -> Option<String> {
    let moves_all = matches!(name, "partitions" | "colocate");
    note(status, "the resharding to ").filter(|note| moves_all && note.contains("gave up"))
}

fn note(status: &Value, start: &str) -> Option<String> {
    items(&status["notes"]).iter().map(plain).find(|note| note.starts_with(start))
}

/// Whether RING STATUS shows that the change of an epoch is done.
pub(crate) fn is_done(status: &Value, epoch: &Value) -> bool {
    status["state"] == "settled" && status["epoch"].as_u64() >= epoch.as_u64()
}

/// Prints each new move and note, until the change of an epoch is done. Returns the last status.
fn wait(connection: &mut Connection, epoch: &Value) -> Result<Value, Failure> {
    let mut shown = Vec::new();
    loop {
        let status = ask(connection, &["status"])?;
        // The notes of an earlier ring may ask for the change that is under way.
        let has_change = status["epoch"].as_u64() >= epoch.as_u64();
        let notes = if has_change { items(&status["notes"]) } else { &[] };
        let lines = [items(&status["moves"]), notes].concat();
        for line in lines.iter().filter(|line| !shown.contains(*line)) {
            say!("{}", plain(line));
        }
        if is_done(&status, epoch) {
            say!("settled at epoch {}", status["epoch"]);
            return Ok(status);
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_resharding_that_gave_up_fails_only_the_settings_that_ask_for_one() {
        let why = "the resharding to 8 partitions gave up, because partition 1 did not copy";
        let status = json!({"notes": ["with two copies, writes need both nodes", why]});
        assert_eq!(given_up("partitions", &status).as_deref(), Some(why));
        assert_eq!(given_up("colocate", &status).as_deref(), Some(why));
        assert_eq!(given_up("factor", &status), None);
        assert_eq!(given_up("partitions", &json!({"notes": []})), None);
    }
}
