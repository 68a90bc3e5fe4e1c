//! `driftless cli --load`: checks a file, and then sends its commands without waiting for each
//! reply.
//!
//! One thread reads the file and sends commands, the other receives answers. So a slow server or a
//! slow file causes no deadlock. At most a few megabytes of commands wait for their replies.
//! A backup or an RDB file takes another way, through a [`writer`], which can repeat its commands.

pub(crate) mod admission;
mod indexes;
mod ring;
pub(crate) mod rules;
mod sender;
mod tally;
mod users;
mod value;
mod writer;

use std::io::{self, Write as _};
use std::net::Shutdown;
use std::path::Path;
use std::process::ExitCode;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use driftless::backup::{Contents, Input};
use driftless::reply::put_command;
use indicatif::HumanDuration;
use serde_json::json;

use super::evictions::{Evicted, Evictions};
use super::progress::{Progress, Unit};
use super::replay;
use crate::app::connect::resp::{Connection, Replies};
use crate::app::connect::secure::Link;
use crate::app::data::export::INCOMPLETE;
use crate::app::data::migrate::checkpoint;
use crate::app::shell::cli::{Cli, connect_to_any};
use admission::Admission;
use sender::{Sender, Window};
use tally::Tally;

/// Largest number of windows without replies: as many bytes as a leader commits at once. A server
/// that takes fewer stops reading.
const WINDOWS: usize = 64;
/// While the input keeps the load waiting, this command keeps its connection from timing out.
const PING: [&str; 2] = ["PING", "load"];
const PING_EVERY: Duration = Duration::from_millis(500);

const ONCE: &str = "the input can be read only once, so it was not checked before the load";

/// Loads a file; `-` is the standard input. Fails if the file is damaged or a command fails. Ends
/// with [`INCOMPLETE`] if it has left out a key or an index, or may have.
pub(crate) fn run(cli: &Cli, mut connection: Connection, path: &Path) -> ExitCode {
    let begun = Instant::now();
    let is_node = connection.info("server").is_ok_and(|it| it.contains_key("driftless_version"));
    let request_bytes = is_node.then(|| replay::request_limit(&mut connection).ok()).flatten();
    let mut admission = Admission::new(cli.keyspace, request_bytes);
    admission.skips = indexes::skips(cli);
    let input =
        match keeping_alive(&mut connection, || open_and_check(cli, path, admission.clone())) {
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
    let mut losses = Vec::new();
    let outcome = load(cli, connection, input, admission, &progress, &mut tally, &mut losses);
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
    // It comes last, because the summary alone reads like a complete load.
    if !losses.is_empty() {
        eprintln!("Error: the load is incomplete. {}", losses.join(" "));
    }
    if outcome.is_err() || failed > 0 {
        return ExitCode::FAILURE;
    }
    if losses.is_empty() { ExitCode::SUCCESS } else { INCOMPLETE.into() }
}

/// Opens a further connection. The node at which the load has begun may be gone.
fn connect(cli: &Cli) -> io::Result<Connection> {
    let mut cli = cli.clone();
    connect_to_any(&mut cli).map_err(|error| {
        let address = cli.nodes.current.address();
        io::Error::new(error.kind(), format!("{address}: {error}, so run the load again"))
    })
}

/// Does some work while the connection has no other use.
fn keeping_alive<T>(connection: &mut Connection, work: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_running, ended) = channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(PING_EVERY) == Err(RecvTimeoutError::Timeout)
                && connection.call(&PING).is_ok()
            {}
        });
        work()
    })
}

fn open_and_check(cli: &Cli, path: &Path, mut admission: Admission) -> io::Result<Input> {
    let progress = Progress::new("opening", Unit::Nothing, "the file");
    let mut input = Input::open_via(cli.s3_endpoint.as_deref(), path)?;
    drop(progress);
    if input.bytes().is_some() {
        let progress = Progress::new("checking", Unit::Bytes(input.bytes()), "the file");
        let contents = input.inspect(&mut admission, &|bytes| progress.advance(bytes))?;
        if admission.is_for_node() && contents.keys.is_some() {
            ring::check_writable(cli)?;
        }
        if admission.is_for_node() && !cli.keys_only {
            rules::check(&contents)?;
        }
        admission.indexes.map_or(Ok(()), |indexes| indexes.check(cli))?;
    }
    Ok(input)
}

/// Adds a sentence to `losses` for each kind of thing that it leaves out.
fn load(
    cli: &Cli,
    mut connection: Connection,
    mut input: Input,
    admission: Admission,
    progress: &Arc<Progress>,
    tally: &mut Tally,
    losses: &mut Vec<String>,
) -> io::Result<Contents> {
    let memory = connection.info("memory").unwrap_or_default();
    let evictions =
        keeping_alive(&mut connection, || Evictions::begin(&cli.nodes.current, &memory));
    let (link, mut replies) = connection.split()?;
    let link = Arc::new(Mutex::new(link));
    let (tell, told) = sync_channel(WINDOWS);
    let shown = Arc::clone(progress);
    let is_for_node = admission.is_for_node();
    let mut sender =
        Sender::new(Arc::clone(&link), admission, tell, cli.clone(), Arc::clone(progress));
    let reader = std::thread::spawn(move || {
        let outcome = input.load(&mut sender, &|bytes| shown.advance(bytes));
        let sent = sender.finish(outcome.is_ok());
        (outcome, sent)
    });
    while let Some(window) = next_window(&told, &link, &mut replies, tally) {
        tally.take(window, &mut replies)?;
    }
    // The thread has sent its last window, so it ends soon.
    let (contents, sent) =
        reader.join().map_err(|_| io::Error::other("the file could not be read"))?;
    progress.end();
    // The session of the file may end in any state, so what follows has a connection of its own.
    let Admission { postponed, indexes, .. } = sent?;
    if let Some(postponed) = postponed.filter(|it| it.has_any()) {
        connect(cli).and_then(|mut it| postponed.restore(&mut it)).map_err(|error| {
            io::Error::other(format!("{error}; some TTLs are still postponed: load the AOF again"))
        })?;
    }
    let mut contents = contents.map_err(|error| {
        let sent =
            if tally.has_done_any() { "; the commands before that place were sent" } else { "" };
        io::Error::other(format!("{error}{sent}"))
    })?;
    let Evicted { count: evicted, is_certain } = evictions.finish();
    let fits = check_fit(evicted);
    let lost_indexes = indexes.map_or(Ok(0), |indexes| indexes.create(cli, tally))?;
    losses.extend(lost_of(cli, &contents, lost_indexes));
    losses.extend((!is_certain).then(|| Evicted::DOUBT.to_owned()));
    let is_backup = is_for_node && contents.keys.is_some();
    if is_backup && connect(cli).is_ok_and(|mut it| checkpoint::is_unfinished(&mut it)) {
        eprintln!(
            "Warning: the keys are those of an unfinished migration, and may not expire: follow \
             its source again, or run `driftless follow --finish`"
        );
    }
    if cli.keys_only {
        (contents.users, contents.settings) = Default::default();
    }
    if !contents.users.is_empty() || !contents.settings.is_empty() {
        check_users(cli, &contents, is_for_node, tally)
            .map_err(|error| io::Error::other(format!("{error}; no user was changed")))?;
        users::restore(
            &mut connect(cli)?,
            cli.nodes.current.login.user.as_deref(),
            &cli.keep_passwords,
            &contents,
            tally,
        )?;
    }
    fits.map(|()| contents)
}

/// The last check before the users change. For a pipe, it is the first.
fn check_users(cli: &Cli, contents: &Contents, is_for_node: bool, tally: &Tally) -> io::Result<()> {
    // A line of an ACL file that does not begin with `user` has been taken for a command.
    if contents.keys.is_none() && tally.has_only_failed() {
        return Err(io::Error::other("the file has lines that are neither users nor commands"));
    }
    if is_for_node && contents.keys.is_some() {
        ring::check_writable(cli)?;
    }
    if is_for_node { rules::check(contents) } else { Ok(()) }
}

/// Waits for the next window, and pings while no reply is due. `None` after the last window.
fn next_window(
    told: &Receiver<Window>,
    link: &Mutex<Link>,
    replies: &mut Replies,
    tally: &Tally,
) -> Option<Window> {
    loop {
        match told.recv_timeout(PING_EVERY) {
            Err(RecvTimeoutError::Timeout) => (),
            window => return window.ok(),
        }
        let Some(mut link) = link.try_lock().ok().filter(|_| !tally.is_in_transaction()) else {
            continue;
        };
        if let Ok(window) = told.try_recv() {
            return Some(window);
        }
        let mut ping = Vec::new();
        put_command(&mut ping, &PING);
        if link.write_all(&ping).and_then(|()| replies.next()).is_err() {
            // Only a further command fails for this, and a late reply must not count as its own.
            _ = replies.socket().shutdown(Shutdown::Both);
        }
    }
}

/// Fails if keys were evicted.
fn check_fit(evicted: u64) -> io::Result<()> {
    if evicted == 0 {
        return Ok(());
    }
    Err(io::Error::other(format!("keys were evicted during the load ({evicted}): raise maxmemory")))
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

/// A sentence for each kind of thing in a file that has not reached the server.
fn lost_of(cli: &Cli, contents: &Contents, indexes: usize) -> Vec<String> {
    let mut losses = Vec::new();
    if let count @ 1.. = contents.lost_keys() {
        losses.push(format!("Keys that were skipped: {count}."));
    }
    if contents.is_cut {
        losses.push("The AOF lacks its end.".to_owned());
    }
    if !cli.keys_only && indexes > 0 {
        losses.push(format!("Search indexes that were left out: {indexes}."));
    }
    losses
}

/// What a backup or an RDB file holds, and its age.
fn describe(contents: &Contents) -> Option<String> {
    let keys = contents.keys?;
    let users = contents.users.len();
    let age = driftless::system::clock::wall().0.saturating_sub(contents.taken_at_ms?);
    let age = HumanDuration(Duration::from_millis(age));
    Some(format!("The file is {age} old. Keys: {keys}. Users: {users}."))
}
