//! Writes the values of a backup or an RDB file [whole](crate::app::data::values).
//!
//! A thread with a connection of its own writes one batch, while the file is read for the next.
//! If it loses that connection, it goes on at the same node or another listed one.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use super::sender::{Refused, Window, stopped};
use super::value::Value;
use crate::app::connect::candidates::Candidates;
use crate::app::data::progress::Progress;
use crate::app::data::values::large::{Emit, Large, Mode};
use crate::app::data::values::{Refusal, Session, small};
use crate::app::shell::cli::TIMEOUT;

/// A batch takes no further value after this many bytes.
const BATCH_BYTES: usize = 4 << 20;

/// Where values go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Destination {
    pub(super) keyspace: u64,
    pub(super) kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Consensus,
    /// It has no RENAME, and only a short transaction in one partition is atomic.
    Eventual,
    /// A database of another server.
    Foreign,
    /// SELECT, functions and scripts, which belong in no transaction.
    Keyless,
}

pub(super) struct Writer {
    batch: Option<Batch>,
    batches: SyncSender<Batch>,
    thread: JoinHandle<io::Result<()>>,
}

struct Batch {
    destination: Destination,
    values: Vec<Value>,
    bytes: usize,
}

impl Writer {
    /// The outcomes of each batch become a window.
    pub(super) fn start(
        nodes: Candidates,
        windows: SyncSender<Window>,
        progress: Arc<Progress>,
    ) -> Self {
        let (batches, received) = sync_channel(0);
        let thread = std::thread::spawn(move || run(&nodes, &received, &windows, &progress));
        Self { batch: None, batches, thread }
    }

    /// Takes a value that has all its commands.
    pub(super) fn add(&mut self, destination: Destination, value: Value) -> io::Result<()> {
        if self.batch.as_ref().is_some_and(|batch| batch.destination != destination) {
            self.flush()?;
        }
        let batch = self.batch.get_or_insert(Batch { destination, values: Vec::new(), bytes: 0 });
        batch.bytes += value.bytes;
        batch.values.push(value);
        if batch.bytes >= BATCH_BYTES { self.flush() } else { Ok(()) }
    }

    /// Waits until all values are written. Fails with the error that has stopped the thread.
    pub(super) fn finish(mut self) -> io::Result<()> {
        let flushed = self.flush();
        drop(self.batches);
        self.thread.join().map_err(|_| stopped())?.and(flushed)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.batch.take().map_or(Ok(()), |batch| self.batches.send(batch).map_err(|_| stopped()))
    }
}

/// A session that begins at the current node.
pub(super) fn session_at(nodes: &Candidates) -> Session<'_> {
    let addresses = nodes.in_order().map(|it| (it.host.as_str(), it.port));
    Session::new(nodes.current.access(TIMEOUT), addresses.collect())
}

fn run(
    nodes: &Candidates,
    batches: &Receiver<Batch>,
    windows: &SyncSender<Window>,
    progress: &Progress,
) -> io::Result<()> {
    let mut session = session_at(nodes);
    for batch in batches {
        progress.wait_for("the server");
        let place = batch.values[0].place;
        let mut window = Window::default();
        let written = write(&mut session, batch, &mut window);
        progress.wait_for("the input");
        windows.send(window).map_err(|_| stopped())?;
        written.map_err(|error| {
            let rest = "keys from here on may be missing, so run the load again";
            io::Error::other(format!("{place}: {error}; {rest}"))
        })?;
    }
    Ok(())
}

/// Adds each outcome to `window` at once, so that it counts even if the load gives up.
fn write(session: &mut Session<'_>, batch: Batch, window: &mut Window) -> io::Result<()> {
    let Destination { keyspace, kind } = batch.destination;
    let (large, mut rest): (Vec<_>, Vec<_>) = batch.values.into_iter().partition(Value::is_large);
    let values: Vec<_> = rest.iter_mut().map(Value::take_small).collect();
    // A pipeline of single commands is quicker without transactions.
    let shares = kind == Kind::Consensus && values.iter().any(|value| value.commands.len() > 1);
    let mut settled = |at: usize, outcome: &Result<(), Refusal>| note(window, &rest[at], outcome);
    small::write(session, keyspace, &values, shares, &mut settled)?;
    for value in &large {
        note(window, value, &write_large(session, batch.destination, value)?);
    }
    Ok(())
}

fn note(window: &mut Window, value: &Value, outcome: &Result<(), Refusal>) {
    let commands = value.commands();
    match outcome {
        Ok(()) => window.written += commands,
        Err(problem) => window.refused.push(Refused {
            place: value.place,
            name: value.name.clone(),
            commands,
            problem: problem.clone(),
        }),
    }
}

fn write_large(
    session: &mut Session<'_>,
    Destination { keyspace, kind }: Destination,
    value: &Value,
) -> io::Result<Result<(), Refusal>> {
    let commands = |name: &[u8], emit: &mut Emit<'_>| value.replay(name, emit);
    let large =
        Large { keyspace, name: &value.name, expires_at: value.expires_at, commands: &commands };
    if kind != Kind::Eventual {
        let outcome = large.write(session, Mode::Replace)?;
        if !outcome.as_ref().is_err_and(|error| forbids_drafts(error)) {
            return Ok(outcome.map(drop));
        }
    }
    Ok(large.write(session, Mode::InPlace)?.map(drop))
}

/// Whether the user lacks the right to a draft or to RENAME. It may still have that to the key.
fn forbids_drafts(error: &str) -> bool {
    let names_command = error.contains(" to run the '");
    error.starts_with("NOPERM") && (!names_command || error.contains("'rename'"))
}
