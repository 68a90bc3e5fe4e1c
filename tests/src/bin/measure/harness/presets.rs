//! Commands that run one workload at full speed, under a fixed list of events.

use std::num::NonZeroUsize;
use std::time::Duration;

use super::conditions::Conditions;
use super::workloads::{self, Workload};
use super::{Event, Launch, Pace, Program, Run};
use crate::{Failure, publish_cost};

#[derive(clap::Args, Debug)]
pub(crate) struct Crashes {
    #[command(flatten)]
    pub(crate) program: Program,
    /// Number of crashes of each kind
    #[arg(long, default_value_t = 10)]
    tries: usize,
    /// Number of clients that write
    #[arg(long, default_value = "4")]
    writers: NonZeroUsize,
    #[command(flatten)]
    conditions: Conditions,
}

impl Crashes {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        let events = [Event::Kill, Event::KillAll].repeat(self.tries);
        let counters = workloads::Counters::new(Some(self.writers.get()), false);
        let launch = Launch::new(&self.program, 3, "--partitions 16");
        play(
            Launch { conditions: self.conditions, ..launch },
            counters,
            &events,
            1_000 * events.len() as u64,
        )
    }
}

#[derive(clap::Args, Debug)]
pub(crate) struct Counters {
    #[command(flatten)]
    pub(crate) program: Program,
    /// Least number of additions, each of 1
    #[arg(long, default_value_t = 100_000)]
    additions: u64,
    /// Number of clients
    #[arg(long, default_value = "16")]
    clients: NonZeroUsize,
    #[command(flatten)]
    conditions: Conditions,
}

impl Counters {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        // A killed process loses nothing that it has written, synced or not.
        let launch = Launch::new(&self.program, 3, "--partitions 1 --fsync never");
        let watches = workloads::Watches::new(Some(self.clients.get()));
        play(
            Launch { conditions: self.conditions, ..launch },
            watches,
            &[Event::Kill; 3],
            self.additions,
        )
    }
}

#[derive(clap::Args, Debug)]
pub(crate) struct FullSource {
    #[command(flatten)]
    program: Program,
    /// The memory limit of the source
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(50..))]
    size_mb: u32,
    /// An event that the target meets before each cutover
    #[arg(long)]
    event: Option<Event>,
}

impl FullSource {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        crate::redis_server::version_of("redis-server")?;
        for (way, is_scan) in [("PSYNC", false), ("SCAN", true)] {
            println!("by {way}");
            let events = self.event.into_iter().collect();
            let nodes = Launch { events, ..Launch::new(&self.program, 3, "") }.start()?;
            let following = workloads::Following::new(self.program.path(), is_scan)
                .with_full_source((self.size_mb as usize) << 20);
            let pace = Pace { pause: Duration::from_millis(100), operations: 0 };
            let mut run = Run::new(nodes, vec![Box::new(following)], pace);
            match self.event {
                Some(event) => run.play(event).report()?,
                None => run.during("all nodes run", |_| Ok(()))?,
            }
        }
        println!("both sides are equal, and the source has evicted no key and given no error");
        Ok(())
    }
}

#[derive(clap::Args, Debug)]
pub(crate) struct Queue {
    #[command(flatten)]
    pub(crate) program: Program,
    /// Least number of elements in all tries together
    #[arg(long, default_value_t = 100_000)]
    elements: u64,
    /// Number of clients that take elements
    #[arg(long, default_value = "16")]
    workers: NonZeroUsize,
    /// Number of leaders to kill
    #[arg(long, default_value_t = 10)]
    tries: usize,
    #[command(flatten)]
    conditions: Conditions,
}

impl Queue {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        let queues = workloads::Queues::new(Some(self.workers.get()));
        let launch = Launch { conditions: self.conditions, ..Launch::new(&self.program, 3, "") };
        play(launch, queues, &vec![Event::Kill; self.tries], self.elements)
    }
}

#[derive(clap::Args, Debug)]
pub(crate) struct Channels {
    #[command(flatten)]
    pub(crate) program: Program,
    /// Least number of messages before a leader is killed
    #[arg(long, default_value_t = 100_000)]
    messages: u64,
    /// Number of subscribers: one in ten has a pattern, the others have a channel
    #[arg(long, default_value_t = 1_000)]
    subscribers: usize,
    /// Number of measurements of the processor time; the median counts
    #[arg(long, default_value_t = 5)]
    rounds: u32,
}

impl Channels {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        let nodes = Launch::new(&self.program, 3, "--partitions 16").start()?;
        let channels = Box::new(workloads::Channels::new(100, Some(self.subscribers)));
        let pace = Pace { operations: self.messages, ..Pace::default() };
        let mut run = Run::new(nodes, vec![channels], pace);
        run.during("all nodes run", |_| Ok(()))?;
        run.pace.operations /= 5;
        run.play(Event::Kill).report()?;
        drop(run);
        if self.rounds == 0 { Ok(()) } else { publish_cost::run(&self.program, self.rounds) }
    }
}

#[derive(clap::Args, Debug)]
pub(crate) struct Transfers {
    #[command(flatten)]
    program: Program,
    /// Least number of transfers
    #[arg(long = "transfers", default_value_t = 100_000)]
    count: u64,
    /// Number of clients that make them
    #[arg(long, default_value = "16")]
    clients: NonZeroUsize,
    /// Number of faults: in turn a kill, a pause, a drain and a resharding
    #[arg(long, default_value_t = 20)]
    faults: usize,
    /// Number of partitions at the start
    #[arg(long, default_value_t = 16)]
    partitions: usize,
    /// Give all keys one hash tag, so that no transfer crosses partitions
    #[arg(long)]
    tagged: bool,
    #[command(flatten)]
    conditions: Conditions,
}

impl Transfers {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        let events = [Event::Kill, Event::Pause, Event::Drain, Event::Reshard];
        let events: Vec<_> = events.into_iter().cycle().take(self.faults).collect();
        let flags = format!("--partitions {} --patience-ms 20s", self.partitions);
        let tag = if self.tagged { "{bank}" } else { "" };
        let saver = self.program.path().into();
        let transfers = workloads::Transfers::new(Some(self.clients.get()), tag, Some(saver));
        let launch =
            Launch { conditions: self.conditions, ..Launch::new(&self.program, 5, &flags) };
        play(launch, transfers, &events, self.count)
    }
}

/// Spreads the operations over the events, and stops at the first harm.
fn play(
    launch: Launch,
    workload: impl Workload + 'static,
    events: &[Event],
    operations: u64,
) -> Result<(), Failure> {
    let nodes = Launch { events: events.to_vec(), ..launch }.start()?;
    let operations = operations.div_ceil(events.len().max(1) as u64);
    let mut run = Run::new(nodes, vec![Box::new(workload)], Pace { operations, ..Pace::default() });
    let played = match events {
        [] => run.during("all nodes run", |_| Ok(())),
        _ => events.iter().try_for_each(|event| run.play(*event).report()),
    };
    played.or_else(|error| run.keep_logs().and(Err(error)))?;
    println!("no client of a running node got an error, and no write is lost or applied twice");
    Ok(())
}
