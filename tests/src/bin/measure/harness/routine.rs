//! `measure routine`: every workload under every routine event, in every configuration.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;

use super::conditions::Conditions;
use super::configuration::Configuration;
use super::excuses::Excuse;
use super::run::{Outcome, catch};
use super::tally::Tally;
use super::workloads::Kind;
use super::{Event, Launch, Pace, Program, Run};
use crate::Failure;
use crate::table::Table;

#[derive(clap::Args, Debug)]
pub(crate) struct Routine {
    #[command(flatten)]
    program: Program,
    /// The older program of a rolling upgrade [default: the last release, built from git]
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// The workloads, which run at once [default: all]
    #[arg(long, value_delimiter = ',')]
    workloads: Vec<Kind>,
    /// The events, which pass over one cluster in this order [default: all routine ones]
    #[arg(long, value_delimiter = ',')]
    events: Vec<Event>,
    /// Mean pause of a client between two operations
    #[arg(long, default_value_t = 100)]
    pause_ms: u64,
    #[command(flatten)]
    configuration: Option<Configuration>,
    #[command(flatten)]
    conditions: Conditions,
}

/// The sums of all runs.
#[derive(Default)]
struct Summary {
    cells: usize,
    failures: usize,
    excused: BTreeMap<Excuse, u64>,
}

pub(crate) fn run(arguments: &Routine) -> Result<(), Failure> {
    // An upgrade has a cluster of its own, so that the other events meet a new one.
    let sequences: &[&[Event]] = match &arguments.events[..] {
        [] => &[&Event::ROUTINE, &[Event::Upgrade]],
        events => &[events],
    };
    let older = match &arguments.from {
        None if sequences.concat().contains(&Event::Upgrade) => {
            Some(crate::upgrade::last_release()?)
        }
        given => given.clone(),
    };
    println!("A cell counts operations; * marks excused harm.");
    let mut summary = Summary::default();
    let chosen = arguments.configuration.clone();
    let mut all = Configuration::all();
    // The memory limits of these configurations leave no room for a fill.
    all.retain(|it| arguments.conditions.size_mb.is_none() || it.capacity().is_none());
    let configurations = chosen.map_or(all, |it| vec![it]);
    for (configuration, kinds) in configurations.iter().flat_map(|it| arguments.runs(it)) {
        for events in sequences {
            println!("\n{configuration}{}", arguments.conditions);
            let older = older.clone().filter(|_| events.contains(&Event::Upgrade));
            let launch = Launch {
                older,
                events: events.to_vec(),
                conditions: arguments.conditions,
                ..configuration.launch(&arguments.program)
            };
            let program = arguments.program.path();
            let workloads = kinds.iter().map(|it| it.workload(&configuration, program)).collect();
            let pace = Pace { pause: Duration::from_millis(arguments.pause_ms), operations: 0 };
            let mut run = Run::new(catch(|| launch.start())?, workloads, pace);
            if let Some(last) = summary.play(&mut run, &kinds, events) {
                println!("  repeat it: {}", arguments.command(&configuration, &events[..=last]));
                run.keep_logs()?;
            }
        }
    }
    summary.finish()
}

impl Routine {
    /// The workloads that share a cluster, each list with the configuration of that.
    fn runs(&self, configuration: &Configuration) -> Vec<(Configuration, Vec<Kind>)> {
        let mut kinds = Kind::value_variants().to_vec();
        kinds.retain(|kind| self.workloads.is_empty() || self.workloads.contains(kind));
        kinds.retain(|kind| *kind == Kind::Cache || !configuration.is_only_a_cache());
        kinds.retain(|kind| !kind.is_migration());
        let shared = (!kinds.is_empty()).then(|| (configuration.clone(), kinds));
        let migrations = self.workloads.iter().filter(|kind| kind.is_migration());
        let alone = migrations.map(|kind| (configuration.for_migration(), vec![*kind]));
        shared.into_iter().chain(alone).collect()
    }

    /// The command line of one run.
    fn command(&self, configuration: &Configuration, events: &[Event]) -> String {
        let own = std::env::args().next().unwrap_or_default();
        let events = names(events);
        let pause_ms = self.pause_ms;
        let settings = format!("{configuration}{}", self.conditions);
        let words = [
            Some(format!("{own} routine {settings} --events {events} --pause-ms {pause_ms}")),
            self.workloads.first().map(|_| format!("--workloads {}", names(&self.workloads))),
            self.program.given.as_ref().map(|it| format!("--program {}", it.display())),
            self.from.as_ref().map(|it| format!("--from {}", it.display())),
        ];
        words.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }
}

impl Summary {
    /// Prints the table of one run, and its harm. Returns the place of the last harmful event.
    fn play(&mut self, run: &mut Run, kinds: &[Kind], events: &[Event]) -> Option<usize> {
        let columns = names(kinds);
        let headings: Vec<_> = ["       event"].into_iter().chain(columns.split(',')).collect();
        let table = Table::new(&headings, events.len() as u64);
        let mut harms = Vec::new();
        for (at, event) in events.iter().enumerate() {
            let name = names(&[*event]);
            let Outcome { event, tallies } = run.play(*event);
            let cells = tallies.iter().map(|tally| self.cell(tally, event.is_ok()));
            table.row(&[name.clone()].into_iter().chain(cells).collect::<Vec<_>>());
            table.step();
            let what = event.as_ref().unwrap_or(&name);
            for (kind, tally) in columns.split(',').zip(&tallies) {
                harms.extend(tally.harms().map(|harm| (at, format!("{what}: {kind} {harm}"))));
            }
            if let Err(error) = event {
                harms.push((at, format!("{name} has failed, which ends this run: {error}")));
                break;
            }
        }
        drop(table);
        for (_, harm) in &harms {
            println!("  {harm}");
        }
        harms.last().map(|(at, _)| *at)
    }

    fn cell(&mut self, tally: &Tally, is_finished: bool) -> String {
        self.cells += 1;
        for (excuse, count) in &tally.excused {
            *self.excused.entry(*excuse).or_default() += count;
        }
        if tally.is_harmed() || !is_finished {
            self.failures += 1;
            return "FAIL".to_owned();
        }
        format!("{}{}", tally.operations, if tally.excused.is_empty() { " " } else { "*" })
    }

    fn finish(&self) -> Result<(), Failure> {
        println!();
        for (excuse, count) in &self.excused {
            println!("* {count} times: {}", excuse.reason());
        }
        match (self.failures, self.cells) {
            (_, 0) => return Err("with this policy, only the cache can run".into()),
            (0, cells) => println!("all {cells} cells pass"),
            (failures, cells) => return Err(format!("{failures} of {cells} cells").into()),
        }
        Ok(())
    }
}

/// Values as the command line takes them.
pub(super) fn names(values: &[impl ValueEnum]) -> String {
    let values = values.iter().filter_map(ValueEnum::to_possible_value);
    values.map(|value| value.get_name().to_owned()).collect::<Vec<_>>().join(",")
}
