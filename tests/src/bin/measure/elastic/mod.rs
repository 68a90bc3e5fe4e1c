//! `measure elastic`: nodes join, are drained and die. Each story is a run of the harness with
//! events of its own, and with a client at each node that counts.

mod clients;
mod failures;
mod large;
mod planned;
mod speed;

use std::time::Duration;

use clap::ValueEnum;
use driftless_tests::cluster::{Cluster, binary};
use driftless_tests::counting::{Counted, fill, missing};
use driftless_tests::ring;

use crate::Failure;
use crate::harness::workloads::Counters;
use crate::harness::{Event, Launch, Pace, Program, Run};
use crate::table::goal;

const SEVERAL: &str = "--partitions 16";
/// Keys that each cluster holds besides the counters.
const KEYS: u64 = 10_000;
/// The goal for the longest wait of a command during a planned change.
const LONGEST: Duration = Duration::from_secs(1);

#[derive(clap::Args, Debug)]
pub(crate) struct Elastic {
    #[command(flatten)]
    pub(crate) program: Program,
    /// Plays only this story.
    #[arg(long)]
    only: Option<Story>,
    /// Instead of the stories: kills nodes at the steps of moves, in this many rounds.
    #[arg(long, value_name = "ROUNDS", conflicts_with_all = ["only", "clients"])]
    kill: Option<usize>,
    /// Instead of the stories: copies a node with this many megabytes while clients write.
    #[arg(long, value_name = "MB", conflicts_with_all = ["only", "clients"])]
    copy: Option<u32>,
    /// Adds redis-py, ioredis, and with Go also go-redis. Installs them in target/clients.
    #[arg(long)]
    clients: bool,
}

#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Story {
    /// Three nodes found a cluster.
    Found,
    /// From one node to three.
    Grow,
    /// From three nodes to seven, and back to three.
    Replace,
    /// Clients follow `SMIGRATED` and `MOVING`. Needs --clients.
    Notices,
    /// A node dies for good.
    Death,
    /// The replication factor changes.
    Factor,
    /// Nine nodes in three zones.
    Zones,
    /// Nodes of different weights.
    Weights,
    /// Three gateways and three stores.
    Gateways,
    /// From 16 partitions to 256 and back, with a million keys.
    Partitions,
    /// From three nodes with one partition to twenty nodes.
    Nodes,
    /// A large partition reaches a new node while a client writes 30 MB a second.
    Writes,
}

pub(crate) fn run(wanted: &Elastic) -> Result<(), Failure> {
    if wanted.only == Some(Story::Notices) && !wanted.clients {
        return Err("this story needs --clients".into());
    }
    let program = &wanted.program;
    let mut report = Report::default();
    if let Some(rounds) = wanted.kill {
        let launch = Launch { events: vec![Event::KillInMove], ..Launch::new(program, 4, "") };
        let mut run = filled(launch, KEYS)?;
        (0..rounds).try_for_each(|_| run.play(Event::KillInMove).report())?;
        report.complete(&run.nodes, KEYS);
    }
    if let Some(megabytes) = wanted.copy {
        speed::run(program, megabytes, &mut report)?;
    }
    let plays = wanted.kill.is_none() && wanted.copy.is_none();
    let chosen = |it: &&Story| plays && wanted.only.is_none_or(|only| only == **it);
    // The first cluster must not wait for the compiler.
    binary();
    for story in Story::value_variants().iter().filter(chosen) {
        println!("{story:?}");
        match story {
            Story::Found => planned::found(program)?,
            Story::Writes => speed::under_writes(program, &mut report)?,
            Story::Grow => planned::grow(program, &mut report)?,
            Story::Replace => planned::replace(program, wanted.clients, &mut report)?,
            Story::Notices if wanted.clients => planned::notices(program, &mut report)?,
            Story::Notices => println!("  skipped without --clients"),
            Story::Death => failures::death(program, &mut report)?,
            Story::Factor => planned::factor(program, &mut report)?,
            Story::Zones => failures::zones(program, &mut report)?,
            Story::Weights => planned::weights(program, &mut report)?,
            Story::Partitions => large::partitions(program, &mut report)?,
            Story::Nodes => large::nodes(program, &mut report)?,
            Story::Gateways => failures::gateways(program, &mut report)?,
        }
    }
    if report.broken.is_empty() { Ok(()) } else { Err(report.broken.join("; ").into()) }
}

/// Prints results, and remembers those that are wrong.
#[derive(Default)]
struct Report {
    broken: Vec<String>,
}

impl Report {
    fn check(&mut self, holds: bool, result: String) {
        println!("  {result}{}", if holds { "" } else { "  <- BROKEN" });
        self.broken.extend((!holds).then_some(result));
    }

    /// Prints a time, or a speed, beside its goal.
    fn time(result: &str, wanted: &str, is_met: bool) {
        println!("  {result}; goal {}", goal(wanted, is_met));
    }

    /// Prints how long something has taken, beside its goal.
    fn took(what: &str, took: Duration, max: Duration) {
        Self::time(&format!("{what} {took:.1?}"), &format!("{max:?}"), took <= max);
    }

    /// A client must not notice planned changes.
    fn undisturbed(&mut self, name: &str, counted: &Counted) {
        let Counted { replied, errors, wrong, longest } = counted;
        let first = errors.first().map_or_default(|error| format!(" ({error})"));
        let result =
            format!("{name}: {replied} INCRs, {} errors{first}, {wrong} wrong", errors.len());
        self.check(errors.is_empty() && *wrong == 0, result);
        Self::took("its longest wait is", *longest, LONGEST);
    }

    fn complete(&mut self, cluster: &Cluster, keys: u64) {
        let running = cluster.running();
        let lost = missing(&cluster.url(running[0]), keys);
        let nodes: Vec<_> = running.iter().map(|at| at + 1).collect();
        self.check(lost == 0, format!("with nodes {nodes:?}: {lost} of {keys} keys lost"));
    }

    /// Compares the replicas that have moved since `before` with the least possible number.
    fn moved(&mut self, cluster: &Cluster, what: &str, before: u64, bound: usize) {
        let moved = ring::number(cluster, "moved") - before;
        let result = format!("{what}: {moved} replicas moved, lower bound {bound}");
        self.check(moved == bound as u64, result);
    }
}

/// A settled cluster with this many keys, and clients that count.
fn filled(launch: Launch, keys: u64) -> Result<Run, Failure> {
    let nodes = launch.start()?;
    fill(&nodes.url(0), keys);
    let pace = Pace { pause: Duration::from_millis(5), operations: 200 };
    Ok(Run::new(nodes, vec![Box::new(Counters::new(None, false))], pace))
}
