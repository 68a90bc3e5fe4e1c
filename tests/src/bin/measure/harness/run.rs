//! Plays rounds on one cluster.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use driftless_tests::cluster::TIMEOUT;

use super::client::{Client, RETRY, Seat};
use super::round::Round;
use super::tally::Tally;
use super::workloads::Workload;
use super::{Event, Nodes, lock};
use crate::Failure;
use crate::table::pause;

/// Operations that each client begins before an event, and after it.
const ATTEMPTS: u64 = 3;

/// How hard clients work.
#[derive(Clone, Copy, Default)]
pub(crate) struct Pace {
    /// The mean pause of a client between two operations.
    pub(crate) pause: Duration,
    /// The least number of operations of each workload in a round. Half precede the event.
    pub(crate) operations: u64,
}

/// A cluster with its workloads.
pub(crate) struct Run {
    pub(crate) nodes: Nodes,
    pub(super) pace: Pace,
    workloads: Vec<Box<dyn Workload>>,
    past: Vec<Event>,
}

/// The result of a round.
pub(crate) struct Outcome {
    /// The description of the event, or why the round could not be finished.
    pub(super) event: Result<String, Failure>,
    /// By workload.
    pub(super) tallies: Vec<Tally>,
}

impl Run {
    pub(crate) fn new(nodes: Nodes, workloads: Vec<Box<dyn Workload>>, pace: Pace) -> Self {
        Self { nodes, pace, workloads, past: Vec::new() }
    }

    /// Plays a round with this event.
    pub(crate) fn play(&mut self, event: Event) -> Outcome {
        let earlier = self.past.iter().filter(|it| **it == event).count();
        self.past.push(event);
        self.round(|nodes| event.cause(nodes, earlier))
    }

    /// Plays a round with an event of the caller's own. Prints the outcome, and fails on any harm.
    pub(crate) fn during(
        &mut self,
        what: &str,
        event: impl FnOnce(&mut Nodes) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        self.round(|nodes| event(nodes).map(|()| what.to_owned())).report()
    }

    /// Plays a round with an event that describes itself.
    pub(super) fn round(
        &mut self,
        event: impl FnOnce(&mut Nodes) -> Result<String, Failure>,
    ) -> Outcome {
        let round = self.nodes.begin_round();
        let tallies: Vec<Mutex<Tally>> = self.workloads.iter().map(|_| Mutex::default()).collect();
        for (at, tally) in tallies.iter().enumerate() {
            let seats = self.seats(at, 1, &round, tally);
            // The client has recorded a failure as harm.
            _ = self.workloads[at].prepare(&mut Client::new(0, &seats[0], 0));
        }
        let event = self.run_clients(&round, &tallies, event);
        let event = self.nodes.check_processes().and(event);
        for (at, tally) in tallies.iter().enumerate().filter(|_| event.is_ok()) {
            let seats = self.seats(at, self.nodes.running().len(), &round, tally);
            let mut judges: Vec<_> = seats.iter().map(|seat| Client::new(0, seat, 0)).collect();
            if self.workloads[at].verdict(&mut judges).is_err() {
                judges[0].harm("an error has prevented the verdict");
            }
        }
        let tallies = tallies.iter().map(|tally| std::mem::take(&mut *lock(tally))).collect();
        Outcome { event, tallies }
    }

    fn run_clients(
        &mut self,
        round: &Round,
        tallies: &[Mutex<Tally>],
        event: impl FnOnce(&mut Nodes) -> Result<String, Failure>,
    ) -> Result<String, Failure> {
        let count = self.nodes.running().len();
        let seed = self.past.len() as u64;
        let roles: Vec<_> = self.workloads.iter().map(|it| it.roles(count)).collect();
        let seats = |at: usize| self.seats(at, roles[at].iter().sum(), round, &tallies[at]);
        let seats: Vec<_> = (0..roles.len()).map(seats).collect();
        std::thread::scope(|scope| {
            for ((workload, roles), seats) in self.workloads.iter().zip(&roles).zip(&seats) {
                let roles = roles.iter().enumerate().flat_map(|(role, count)| vec![role; *count]);
                for (number, (role, seat)) in roles.zip(seats).enumerate() {
                    scope.spawn(move || workload.run(role, &mut Client::new(number, seat, seed)));
                }
            }
            let described = catch(|| {
                await_progress(&seats, self.pace.operations.div_ceil(2))?;
                let described = event(&mut self.nodes)?;
                await_progress(&seats, self.pace.operations / 2).map(|()| described)
            });
            round.end();
            described
        })
    }

    /// Spreads the clients of a workload over the running nodes.
    fn seats<'r>(
        &self,
        workload: usize,
        count: usize,
        round: &'r Round,
        tally: &'r Mutex<Tally>,
    ) -> Vec<Seat<'r>> {
        let is_eventual = self.workloads[workload].is_eventual();
        let pause = self.pace.pause;
        let seat = |(node, server)| Seat {
            node,
            server,
            round,
            tally,
            is_eventual,
            is_slow: self.workloads[workload].is_slow(),
            keyspace: self.workloads[workload].keyspace(),
            pause,
            attempts: AtomicU64::new(0),
        };
        self.nodes.servers().into_iter().cycle().take(count).map(seat).collect()
    }

    /// Copies the logs of the nodes to a folder that outlives the cluster, and names it.
    pub(super) fn keep_logs(&self) -> Result<(), Failure> {
        let folder = self.nodes.log_path(0).parent().expect("it has one").with_extension("logs");
        fs::create_dir_all(&folder)?;
        for at in 0..self.nodes.len() {
            fs::write(folder.join(format!("node{}.log", at + 1)), self.nodes.log(at))?;
        }
        println!("  the logs are in {}", folder.display());
        Ok(())
    }
}

impl Outcome {
    /// Prints one line, and fails on any harm.
    pub(crate) fn report(self) -> Result<(), Failure> {
        let operations: u64 = self.tallies.iter().map(|it| it.operations).sum();
        let excused: u64 = self.tallies.iter().flat_map(|it| it.excused.values()).sum();
        let longest = self.tallies.iter().map(|it| it.longest).max().unwrap_or_default();
        let event = self.event?;
        let longest = longest.as_millis();
        println!(
            "  {event}: {operations} operations, {excused} excused, longest wait {longest} ms"
        );
        let harms: Vec<_> = self.tallies.iter().flat_map(Tally::harms).collect();
        if harms.is_empty() { Ok(()) } else { Err(harms.join("; ").into()) }
    }
}

/// Turns the panic of a wait that has run out into a failure, so that other runs go on.
pub(super) fn catch<T>(work: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        Err(panic.downcast_ref::<String>().map_or("a panic", String::as_str).into())
    })
}

/// Waits until each client of a running node has gone on, and each unharmed workload has completed
/// further operations. A slow workload only has to have begun.
fn await_progress(seats: &[Vec<Seat<'_>>], operations: u64) -> Result<(), Failure> {
    let counts =
        |seat: &Seat<'_>| (seat.attempts.load(Ordering::SeqCst), lock(seat.tally).operations);
    let before: Vec<_> = seats.iter().flatten().map(|seat| (seat, counts(seat))).collect();
    let missing = |(seat, before): &(&Seat<'_>, (u64, u64))| {
        let now = counts(seat);
        let matters = seat.server.incarnation().is_some() && !lock(seat.tally).is_harmed();
        if seat.is_slow {
            return u64::from(matters && now.0 == 0);
        }
        let attempts = (before.0 + ATTEMPTS).saturating_sub(now.0);
        u64::from(matters) * (attempts + (before.1 + operations.max(1)).saturating_sub(now.1))
    };
    let mut min = u64::MAX;
    let mut since = Instant::now();
    // A client's own time limit runs out first, and names the command.
    while since.elapsed() < 2 * TIMEOUT {
        match before.iter().map(missing).sum() {
            0 => return Ok(()),
            now if now < min => {
                min = now;
                since = Instant::now();
            }
            _ => (),
        }
        pause(RETRY);
    }
    Err("the clients make no progress".into())
}
