//! Long commands run on threads of their own, so that they delay neither other clients nor the
//! heartbeats of the engine.
//!
//! Each pool of work has its own threads. A partition's writes wait for some long commands, so
//! those must not wait for queries. Nor may quick queries wait for slow ones.

use std::sync::Arc;
#[cfg(not(madsim))]
use std::sync::{
    Mutex, PoisonError,
    mpsc::{Receiver, Sender, channel},
};

#[cfg(not(madsim))]
use driftless_core::Pool;
use driftless_core::Work;

use crate::inbox::{Inbox, Note};

/// Commands of one kind that run at a time. More would take the processors from the engines.
#[cfg(not(madsim))]
const THREADS: usize = 2;
#[cfg(not(madsim))]
const SLOW_THREADS: usize = 1;

/// The threads of a node that run long commands.
#[derive(Clone, Debug)]
pub(crate) struct LongCommands {
    #[cfg(not(madsim))]
    commands: Sender<Job>,
    #[cfg(not(madsim))]
    queries: Sender<Job>,
    #[cfg(not(madsim))]
    slow_queries: Sender<Job>,
}

/// Work, and the inbox for its result.
#[cfg(not(madsim))]
type Job = (Arc<Inbox>, Work);

#[cfg(not(madsim))]
impl LongCommands {
    /// Starts the threads. They end when the last copy of this value is dropped.
    pub(crate) fn start() -> std::io::Result<Self> {
        Ok(Self {
            commands: start_threads("long", THREADS)?,
            queries: start_threads("search", THREADS)?,
            slow_queries: start_threads("slow-search", SLOW_THREADS)?,
        })
    }

    /// Runs a command. The engine gets a note with the result.
    pub(crate) fn run(&self, from: &Arc<Inbox>, work: Work) {
        let jobs = match work.pool() {
            Pool::Queries => &self.queries,
            Pool::SlowQueries => &self.slow_queries,
            Pool::Commands => &self.commands,
        };
        // The threads end only after this value.
        let sent = jobs.send((from.clone(), work));
        debug_assert!(sent.is_ok(), "the threads wait for more");
    }
}

#[cfg(not(madsim))]
fn start_threads(name: &str, count: usize) -> std::io::Result<Sender<Job>> {
    // Engines limit the number of their waiting commands.
    let (jobs, waiting) = channel();
    let waiting = Arc::new(Mutex::new(waiting));
    for number in 0..count {
        let waiting = waiting.clone();
        std::thread::Builder::new().name(format!("{name}-{number}")).spawn(move || {
            let _guard = EndNodeOnPanic;
            while let Some((from, work)) = next(&waiting) {
                from.push(Note::Worked(work.run()));
            }
        })?;
    }
    Ok(jobs)
}

/// Ends the node if a command breaks an invariant, as an engine does. Without its result, the
/// partition of the command would wait for ever.
#[cfg(not(madsim))]
struct EndNodeOnPanic;

#[cfg(not(madsim))]
impl Drop for EndNodeOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            std::process::abort();
        }
    }
}

#[cfg(not(madsim))]
fn next(waiting: &Mutex<Receiver<Job>>) -> Option<Job> {
    waiting.lock().unwrap_or_else(PoisonError::into_inner).recv().ok()
}

/// A simulation has no threads, and its time stands still while a command runs.
#[cfg(madsim)]
impl LongCommands {
    /// Needs no thread.
    pub(crate) fn start() -> std::io::Result<Self> {
        Ok(Self {})
    }

    /// Runs a command at once.
    pub(crate) fn run(&self, from: &Arc<Inbox>, work: Work) {
        from.push(Note::Worked(work.run()));
    }
}
