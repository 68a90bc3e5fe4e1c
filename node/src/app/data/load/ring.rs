//! Restores the settings of the ring. They come before the keys, because only an empty keyspace can
//! become eventual.

use std::io;
use std::thread::sleep;
use std::time::Duration;

use super::connect;
use crate::app::data::progress::Progress;
use crate::app::inspect::ring::{ask, is_done};
use crate::app::process::Failure;
use crate::app::shell::cli::Cli;

/// These describe the machines of the old cluster, so a load only shows them.
const SHOWN: [&str; 4] = ["factor", "partitions", "leaders-zone", "virtual-nodes"];
/// Pause between two looks at the ring.
const LOOK: Duration = Duration::from_millis(100);

/// Fails if the cluster would take the settings and users of a backup, but none of its keys.
pub(super) fn check_writable(cli: &Cli) -> io::Result<()> {
    if ask(&mut connect(cli)?, &["status"]).is_ok_and(|ring| ring["migration"] == "read-only") {
        return Err(io::Error::other("the cluster is read-only during a migration"));
    }
    Ok(())
}

/// Changes a setting. The keys can be loaded without it, so a failure is only a warning.
pub(super) fn restore(cli: &Cli, name: &str, value: &str, progress: &Progress) {
    let command = format!("`driftless ring set {name} {value}`");
    if cli.keys_only || cli.keyspace > 0 || SHOWN.contains(&name) {
        return progress.say(&format!("Note: the saved cluster had {command}"));
    }
    progress.wait_for("a change of the ring");
    if let Err(error) = set(cli, name, value) {
        progress.say(&format!("Warning: {command} has failed: {error}"));
    }
    progress.wait_for("the input");
}

fn set(cli: &Cli, name: &str, value: &str) -> Result<(), Failure> {
    check_writable(cli)?;
    let connection = &mut connect(cli)?;
    let epoch = ask(connection, &["set", name, value])?;
    if !name.starts_with("kind.") {
        return Ok(());
    }
    loop {
        let status = ask(connection, &["status"])?;
        let mut kinds = status["kinds"].as_array().into_iter().flatten();
        if is_done(&status, &epoch) {
            let has_changed = kinds.any(|kind| *kind == format!("{name} {value}"));
            return if has_changed { Ok(()) } else { Err("the keyspace is not empty".into()) };
        }
        sleep(LOOK);
    }
}
