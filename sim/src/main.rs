//! `driftless-sim`: plays seeds and scenarios from the command line.
#![allow(
    clippy::cast_possible_wrap,
    clippy::cast_sign_loss,
    clippy::cast_precision_loss,
    reason = "virtual times and counts stay far below 2^52"
)]

mod cli;
mod memory;

use std::io::{self, IsTerminal as _, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use driftless_sim::fault::Fault;
use driftless_sim::hardware::queue::SECOND;
use driftless_sim::options::Options;
use driftless_sim::recording::is_recording;
use driftless_sim::run::{Outcome, run_traced};
use driftless_sim::settings::{self, Setting};
use driftless_sim::{draw, experiment, planted, scenario};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use cli::shrink::Shrink;
use cli::small::Small;
use cli::starts::Starts;
use cli::swarm::Swarm;
use cli::unfair::UnfairDisks;

use cli::replay;
use cli::swarm;
use cli::view::View;

/// Like `println!`, but it ignores errors, such as a closed pipe.
macro_rules! say {
    ($($line:tt)*) => { _ = writeln!(io::stdout(), $($line)*) };
}
pub(crate) use say;

/// Plays Driftless in a deterministic simulation, with faults and checkers.
#[derive(Parser, Debug)]
#[command(version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// Plays with this planted bug. Only the simulator of `sim/mutants.py play` has them.
    #[arg(long, global = true, value_name = "NAME")]
    bug: Option<String>,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Plays one seed. Fails if a checker reports a violation.
    Run {
        /// The seed.
        #[arg(long)]
        seed: u64,
        #[command(flatten)]
        changes: Changes,
        /// Prints the trace: what changed, in virtual milliseconds.
        #[arg(long)]
        trace: bool,
        #[command(flatten)]
        view: View,
    },
    /// Plays many seeds. Stops once one breaks safety, or more than one in 5,000 breaks a bound.
    Swarm(Swarm),
    /// Plays one state machine against an adversary. Shrinks and prints the first violation.
    Small(Small),
    /// Plays the starts of nodes: foundings, joins and wiped disks. Stops at the first violation.
    Starts(Starts),
    /// Plays stories in which disks are lost, late, rotten or old, in any order.
    UnfairDisks(UnfairDisks),
    /// Plays a scenario, or the recordings of real nodes, and prints the trace.
    Replay {
        /// The scenario, a file of `scenarios/`. Or directories of `driftless serve --record`.
        #[arg(required = true, value_name = "PATH")]
        paths: Vec<PathBuf>,
        /// Plays the scenario with this seed instead of its own.
        #[arg(long)]
        seed: Option<u64>,
        #[command(flatten)]
        view: View,
    },
    /// Writes a short scenario that fails in the same way as a seed.
    Shrink(Shrink),
    /// Measures one part of the core. Fails on counts; times only inform.
    #[command(subcommand)]
    Experiment(Experiment),
}

#[derive(Subcommand, Debug)]
enum Experiment {
    /// Adds nodes one by one, and compares the replicas moved with a lower bound.
    Placement {
        /// The number of nodes at the end.
        #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(4..=10_000))]
        nodes: u32,
    },
    /// Runs large clusters: counts idle messages, changes the ring, and kills a zone.
    Scale {
        /// The sizes of the clusters. One of 3,000 nodes needs about 10 GB of memory.
        #[arg(long, default_value = "100,1000", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(18..=10_000))]
        nodes: Vec<u32>,
        /// The number of partitions.
        #[arg(long, default_value_t = 8_192, value_parser = clap::value_parser!(u32).range(1..=16_384))]
        partitions: u32,
    },
    /// Counts the round trips between nodes that requests wait for.
    Trips,
}

/// Changes to the configuration of a seed from the command line.
#[derive(clap::Args, Clone, Debug)]
struct Changes {
    /// Number of nodes, instead of what the seed draws.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=8))]
    nodes: Option<u64>,
    /// Virtual seconds of faults, instead of what the seed draws.
    #[arg(long)]
    seconds: Option<u64>,
    /// Makes this fault frequent in every seed. May be given several times.
    #[arg(long = "fault", value_parser = fault_name)]
    faults: Vec<Fault>,
}

/// Weight of a fault from the command line: that of the most frequent drawn ones.
const FREQUENT: u32 = 10;

impl Changes {
    /// The configuration of a seed, with these changes.
    fn world(&self, seed: u64) -> Options {
        let mut options = draw::draw(seed);
        if let Some(nodes) = self.nodes {
            let founders = options.founders();
            options.nodes = nodes as usize;
            options.factor = options.factor.clamp(options.nodes.min(3), options.nodes);
            if options.elastic.gap == 0 {
                options.elastic.factor = Some(options.factor);
            } else {
                options.elastic.joiners = options.nodes.saturating_sub(founders);
                options.factor = options.factor.min(founders);
            }
            options.phases.core_only &= options.nodes >= 3;
            options.phases.datagram_loss &= options.nodes >= 3;
        }
        if let Some(seconds) = self.seconds {
            options.phases.faults = seconds * SECOND;
        }
        for &fault in &self.faults {
            options.faults.weights[fault as usize] = FREQUENT;
            // A calm cluster may give no error, because it has no faults.
            if std::mem::take(&mut options.elastic.calm) {
                options.faults.gap = SECOND;
            }
        }
        options
    }

    /// The same changes as command-line arguments.
    fn words(&self) -> String {
        let nodes = self.nodes.map(|nodes| format!(" --nodes {nodes}"));
        let seconds = self.seconds.map(|seconds| format!(" --seconds {seconds}"));
        let faults = self.faults.iter().map(|fault| format!(" --fault {}", fault.name()));
        nodes.into_iter().chain(seconds).chain(faults).collect()
    }
}

fn fault_name(text: &str) -> Result<Fault, String> {
    let found = Fault::ALL.into_iter().find(|fault| fault.name() == text);
    found.ok_or_else(|| {
        let names: Vec<_> = Fault::ALL.iter().map(|fault| fault.name()).collect();
        format!("unknown fault; known faults: {}", names.join(", "))
    })
}

fn main() -> ExitCode {
    memory::keep_freed();
    let Arguments { command, bug } = Arguments::parse();
    let planted = bug.as_deref().map_or(Ok(()), planted::plant);
    planted.and_then(|()| carry_out(command)).unwrap_or_else(|what| {
        eprintln!("driftless-sim: {what}");
        ExitCode::from(2)
    })
}

fn carry_out(command: Command) -> Result<ExitCode, String> {
    match command {
        Command::Run { seed, changes, trace, view } => one(seed, &changes, trace, &view),
        Command::Swarm(swarm) => Ok(swarm.run()),
        Command::Small(small) => Ok(small.run()),
        Command::UnfairDisks(stories) => Ok(stories.run()),
        Command::Starts(starts) => Ok(starts.run()),
        Command::Replay { paths, seed, view } => match paths.as_slice() {
            [file] if !is_recording(file) => replay(file, seed, &view),
            _ if planted::chosen().is_some() => Err("--bug needs one scenario".into()),
            _ if seed.is_some() => Err("--seed needs one scenario".into()),
            _ if paths.iter().any(|it| it.extension().is_some_and(|it| it == "scn")) => {
                Err("replay takes one scenario at a time".into())
            }
            _ => replay::recordings(&paths, &view),
        },
        Command::Shrink(shrink) => shrink.run(),
        Command::Experiment(Experiment::Placement { nodes }) => Ok(placement(nodes)),
        Command::Experiment(Experiment::Scale { nodes, partitions }) => {
            Ok(scale(&nodes, partitions))
        }
        Command::Experiment(Experiment::Trips) => Ok(trips()),
    }
}

fn one(seed: u64, changes: &Changes, prints: bool, view: &View) -> Result<ExitCode, String> {
    let options = changes.world(seed);
    let settings = settings::changed(&options);
    print_settings(&settings);
    let (outcome, trace) = run_traced(options, view.trace(prints));
    view.print(&trace, prints);
    print_counts(seed, &outcome);
    let with = planted::chosen().map_or_default(|name| format!(" --bug {name}"));
    view.draw(&trace, &format!("run --seed {seed}{}{with}", changes.words()), &pairs(settings))?;
    let Some(finding) = outcome.failed else { return Ok(ExitCode::SUCCESS) };
    say!("the run breaks {}:", if finding.is_of_bound() { "a bound" } else { "safety" });
    say!("VIOLATION {}: {}", finding.checker, finding.what);
    Ok(ExitCode::FAILURE)
}

/// Prints settings as the first line of a scenario would have them, in lines of 100 columns.
fn print_settings(settings: &[Setting]) {
    let mut line = String::from("settings");
    for word in settings.iter().map(|setting| format!(" {setting}")) {
        if line.len() + word.len() > 100 {
            say!("{line}");
            line = String::from("        ");
        }
        line += &word;
    }
    say!("{line}");
}

fn pairs(settings: Vec<Setting>) -> Vec<(String, String)> {
    settings.into_iter().map(|setting| (setting.name.to_owned(), setting.value)).collect()
}

fn print_counts(seed: u64, outcome: &Outcome) {
    let counts = &outcome.counts;
    say!(
        "seed {seed} hash {:016x}: {:.3} virtual s, {} events, {} turns, {} messages, {} of {} commands \
         answered, {} faults, {} elections, {} snapshots, {} received, {} torn tails, {} damaged, {} repaired",
        outcome.hash,
        outcome.took as f64 / SECOND as f64,
        counts.events,
        counts.turns,
        counts.messages,
        counts.replies,
        counts.commands,
        counts.faults,
        counts.elections,
        counts.snapshots,
        counts.installs,
        counts.torn,
        counts.damage,
        counts.repairs,
    );
    swarm::print_excuses(&counts.coverage);
}

fn placement(nodes: u32) -> ExitCode {
    let mut code = ExitCode::SUCCESS;
    for zones in experiment::placement::ZONES {
        let bar = progress(u64::from(nodes), "nodes");
        let growth =
            experiment::placement::grow(zones, nodes, &|nodes| bar.set_position(u64::from(nodes)));
        bar.finish_and_clear();
        say!("{growth}");
        if let Some(slowness) = growth.slowness() {
            say!("below its goal: {slowness}");
        }
        if let Some(failure) = growth.failure() {
            say!("FAILED: {failure}");
            code = ExitCode::FAILURE;
        }
    }
    code
}

fn scale(sizes: &[u32], partitions: u32) -> ExitCode {
    use experiment::scale::{Figures, STEPS, measure};
    let mut code = ExitCode::SUCCESS;
    for &nodes in sizes {
        let bar = progress(STEPS, "steps");
        let result = measure(nodes, partitions, &|| bar.inc(1));
        bar.finish_and_clear();
        let result = result.inspect(|figures| say!("{figures}"));
        if let Ok(Err(slowness)) = result.as_ref().map(Figures::check_turns) {
            say!("below its goal: {slowness}");
        }
        if let Err(failure) = result.and_then(|figures| figures.check()) {
            say!("FAILED with {nodes} nodes: {failure}");
            code = ExitCode::FAILURE;
        }
    }
    code
}

fn trips() -> ExitCode {
    match experiment::trips::measure() {
        Ok(tables) => {
            say!("{tables}");
            ExitCode::SUCCESS
        }
        Err(failure) => {
            say!("FAILED: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn threads(jobs: Option<usize>) -> usize {
    jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from)).max(1)
}

fn progress(length: u64, what: &str) -> ProgressBar {
    let target = if io::stderr().is_terminal() {
        ProgressDrawTarget::stderr()
    } else {
        ProgressDrawTarget::hidden()
    };
    let style = "{msg} {wide_bar} {pos}/{len} {per_sec} {eta}";
    let bar = ProgressBar::with_draw_target(Some(length), target);
    bar.set_style(ProgressStyle::with_template(style).unwrap_or(ProgressStyle::default_bar()));
    bar.set_message(what.to_string());
    bar
}

fn replay(file: &PathBuf, seed: Option<u64>, view: &View) -> Result<ExitCode, String> {
    let text =
        std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
    let text = seed.map(|seed| scenario::reseeded(&text, seed)).unwrap_or(text);
    let in_file = |error| format!("{}: {error}", file.display());
    let settings = scenario::settings_of(&text).map_err(in_file)?;
    let (report, trace) = scenario::replay_traced(&text, view.trace(true)).map_err(in_file)?;
    view.print(&trace, true);
    say!("hash {:016x}", report.hash);
    view.draw(&trace, &file.display().to_string(), &pairs(settings))?;
    let Some(what) = report.failed else {
        _ = writeln!(io::stderr(), "passed");
        return Ok(ExitCode::SUCCESS);
    };
    say!("FAILED {what}");
    Ok(ExitCode::FAILURE)
}
