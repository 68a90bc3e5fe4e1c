//! `driftless cli --load`: checks a file, and then sends its commands without waiting for each
//! answer.
//!
//! One thread reads the file and sends commands, the other receives answers. So a slow server or a
//! slow file causes no deadlock. At most a few windows of commands wait for their answers.

mod deadlines;
mod ring;
mod sender;
mod tally;
mod users;

use std::io;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

use driftless::backup::{Contents, Input};
use indicatif::HumanDuration;
use serde_json::json;

use super::super::resp::Connection;
use super::progress::{Progress, Unit};
use super::{Cli, connect};
use sender::Sender;
use tally::Tally;

/// Largest number of windows without answers.
const WINDOWS: usize = 4;

const ONCE: &str = "the input can be read only once, so it was not checked before the load";

/// Loads a file; `-` is the standard input. Fails if the file is damaged or a command fails.
pub(super) fn run(cli: &Cli, connection: Connection, path: &Path) -> ExitCode {
    let begun = Instant::now();
    let input = match open_and_check(path) {
        Ok(input) => input,
        Err(error) => {
            eprintln!("Error: {}: {error}; no key was changed", path.display());
            return ExitCode::FAILURE;
        }
    };
    if input.bytes().is_none() {
        eprintln!("Warning: {ONCE}");
    }
    let progress = Arc::new(Progress::new("loading", Unit::Bytes(input.bytes()), "the input"));
    let mut tally = Tally::new(Arc::clone(&progress));
    let outcome = load(cli, connection, input, &progress, &mut tally);
    progress.end();
    let (done, failed) = tally.finish();
    let mut summary = json!({"commands": done + failed, "done": done, "failed": failed});
    match &outcome {
        Ok(contents) => report(contents, &mut summary),
        Err(error) => eprintln!("Error: {error}"),
    }
    if cli.json {
        say!("{summary}");
    } else {
        let seconds = begun.elapsed().as_secs_f64();
        say!("{} commands: {done} done, {failed} failed, in {seconds:.1} s", done + failed);
        if let Some(holds) = outcome.as_ref().ok().and_then(describe) {
            say!("{holds}");
        }
    }
    if outcome.is_ok() && failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn open_and_check(path: &Path) -> io::Result<Input> {
    let progress = Progress::new("opening", Unit::Bytes(None), "the file");
    let mut input = Input::open(path)?;
    drop(progress);
    if input.bytes().is_some() {
        let progress = Progress::new("checking", Unit::Bytes(input.bytes()), "the file");
        input.check(&|bytes| progress.advance(bytes))?;
    }
    Ok(input)
}

fn load(
    cli: &Cli,
    connection: Connection,
    mut input: Input,
    progress: &Arc<Progress>,
    tally: &mut Tally,
) -> io::Result<Contents> {
    let (link, mut answers) = connection.split()?;
    let (tell, told) = sync_channel(WINDOWS);
    let shown = Arc::clone(progress);
    let mut sender = Sender::new(link, tell, cli.clone(), Arc::clone(progress));
    let reader = std::thread::spawn(move || {
        let outcome = input.load(&mut sender, &|bytes| shown.advance(bytes));
        (outcome, sender.finish())
    });
    for window in told {
        progress.wait_for("the server");
        tally.take(window, &mut answers)?;
        progress.wait_for("the input");
    }
    // The thread has sent its last window, so it ends soon.
    let (contents, postponed) =
        reader.join().map_err(|_| io::Error::other("the file could not be read"))?;
    progress.end();
    // The session of the file may end in any state, so what follows has a connection of its own.
    let postponed = postponed?;
    if postponed.has_any() {
        postponed.restore(&mut connect(cli)?)?;
    }
    let mut contents = contents.map_err(|error| {
        let sent =
            if tally.has_done_any() { "; the commands before that place were sent" } else { "" };
        io::Error::other(format!("{error}{sent}"))
    })?;
    if cli.keys_only {
        (contents.users, contents.settings) = Default::default();
    }
    if !contents.users.is_empty() || !contents.settings.is_empty() {
        users::restore(&mut connect(cli)?, cli.login.user.as_deref(), &mut contents, tally)?;
    }
    Ok(contents)
}

/// Shows warnings and what was skipped, and adds the contents to the summary.
fn report(contents: &Contents, summary: &mut serde_json::Value) {
    for warning in &contents.warnings {
        eprintln!("Warning: {warning}");
    }
    for (kind, skipped) in &contents.skipped {
        let first = skipped.first.iter().map(|key| format!(", such as \"{}\"", key.escape_ascii()));
        eprintln!("Skipped {kind}: {}{}", skipped.count, first.collect::<String>());
        summary["skipped"][kind] = skipped.count.into();
    }
    if let Some(keys) = contents.keys {
        summary["keys"] = keys.into();
    }
    if !contents.users.is_empty() {
        summary["users"] = contents.users.len().into();
    }
}

/// What a backup or an RDB file holds, and its age.
fn describe(contents: &Contents) -> Option<String> {
    let (keys, users) = (contents.keys?, contents.users.len());
    let age = driftless::clock::wall().0.saturating_sub(contents.taken_at_ms?);
    let age = HumanDuration(Duration::from_millis(age));
    Some(format!("The file is {age} old. Keys: {keys}. Users: {users}."))
}
