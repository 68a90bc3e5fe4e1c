//! `driftless-sim swarm`: which seeds it plays, when it fails, and its summary.

use std::fmt::Debug;
use std::io::{self, Write as _};
use std::ops::{ControlFlow, Range};
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Mutex;

use driftless_sim::coverage::meetings::{ENOUGH_SEEDS, Feature};
use driftless_sim::coverage::rows;
use driftless_sim::coverage::{Coverage, Situation};
use driftless_sim::hardware::queue::SECOND;
use driftless_sim::options::Options;
use driftless_sim::planted;
use driftless_sim::run::Finding;
use driftless_sim::swarm::{Cause, Reports, Summary, causes, swarm_until, usage};
use serde_json::{Map, Value, json};

use crate::{Changes, progress, say, threads};

/// The most operations, in percent, for which the search for a linearization may run out of steps.
const MAX_GIVEN_UP: f64 = 1.0;
/// The most seeds of one cause that the summary names. Its JSON has all.
const MAX_NAMED: usize = 20;
/// The exit code of a swarm that is safe, but exceeds the budget of bounds or reaches too little.
const SAFE_BUT_FAILED: u8 = 3;

/// The arguments of `swarm`.
#[derive(clap::Args, Debug)]
pub(crate) struct Swarm {
    /// The seeds, as `A..B`; B is not played.
    #[arg(long, value_parser = seed_range)]
    seeds: Range<u64>,
    /// Plays only one of N parts of the seeds, as `I/N`. I counts from 1.
    #[arg(long)]
    shard: Option<Shard>,
    /// Prints the summary as one line of JSON.
    #[arg(long)]
    json: bool,
    /// Also prints how often the seeds have reached each state and used each excuse.
    #[arg(long, conflicts_with = "json")]
    coverage: bool,
    /// Goes on after a violation, prints each one to standard error, and sums them up by cause.
    #[arg(long)]
    keep_going: bool,
    /// Threads; by default one for each processor.
    #[arg(long)]
    jobs: Option<usize>,
    /// Plays only the seeds in which nodes run short of memory and disk.
    #[arg(long)]
    full_nodes: bool,
    /// Plays only the seeds in which a node catches up over slow links.
    #[arg(long)]
    slow_links: bool,
    /// Plays only the seeds in which workers use a stream.
    #[arg(long)]
    streams: bool,
    /// Plays only the seeds in which clients cache keys with CLIENT TRACKING.
    #[arg(long)]
    caches: bool,
    /// Plays only the seeds in which clients read backups.
    #[arg(long)]
    backups: bool,
    /// Plays only the seeds in which clients use scripts.
    #[arg(long)]
    scripts: bool,
    /// Plays only the seeds in which a model follows clients of all commands
    #[arg(long)]
    modelled: bool,
    /// Plays only the seeds in which those clients also use JSON documents.
    #[arg(long)]
    documents: bool,
    /// Plays only the seeds in which clients search indexes.
    #[arg(long)]
    search: bool,
    /// Plays only the seeds in which nodes accept a loss, and most lose their disks.
    #[arg(long)]
    accepted_loss: bool,
    /// Plays only the seeds with eventual keyspaces.
    #[arg(long)]
    eventual: bool,
    /// Plays only the seeds with nodes of an older release.
    #[arg(long)]
    older_nodes: bool,
    /// Plays only the seeds in which power cuts may lose acknowledged writes.
    #[arg(long)]
    lost_writes: bool,
    /// Plays only the seeds whose faults may exceed what the cluster can bear.
    #[arg(long)]
    unfair: bool,
    #[command(flatten)]
    changes: Changes,
}

/// Every `of`th seed, so that all parts take about the same time.
#[derive(Clone, Copy, Debug)]
struct Shard {
    number: u64,
    of: u64,
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let numbers = text.split_once('/').map(|(number, of)| (number.parse(), of.parse()));
        match numbers {
            Some((Ok(number), Ok(of))) if (1..=of).contains(&number) => Ok(Self { number, of }),
            _ => Err("expected I/N, with I from 1 to N"),
        }
    }
}

impl Swarm {
    pub(crate) fn run(&self) -> ExitCode {
        let count = self.seeds.end - self.seeds.start;
        let bar = progress(count, "seeds");
        let before = usage().0;
        let reports = Mutex::new(Reports::new(count / self.shard.map_or(1, |it| it.of)));
        let on_failure = |seed, finding: &Finding| {
            let mut reports = reports.lock().expect("no thread panics while it reports");
            reports.failed.insert(seed, finding.clone());
            if self.keep_going {
                bar.suspend(|| eprintln!("seed {seed}: {}", finding.what));
            } else if reports.decisive().is_some() {
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        };
        let seeds = self.seeds.clone();
        let jobs = threads(self.jobs);
        let sum = swarm_until(seeds, jobs, &|seed| self.draw(seed), &|_| bar.inc(1), &on_failure);
        bar.finish_and_clear();
        let (after, peak) = usage();
        let reports = reports.into_inner().expect("no thread panics while it reports");
        let failure = self.verdict(&sum, &reports).err();
        if self.json {
            say!("{}", self.as_json(&sum, after - before, failure.as_deref(), &reports));
        } else {
            print_sum(&sum, after - before, peak);
            if self.coverage {
                print_coverage(&sum);
            }
            say!("{}", failure.clone().unwrap_or_else(|| passed(&reports)));
            if self.keep_going || failure.is_none() {
                for cause in causes(&reports.failed) {
                    self.print_cause(&cause);
                }
            }
        }
        match reports.decisive() {
            Some((_, finding)) if !finding.is_of_bound() => ExitCode::FAILURE,
            _ if failure.is_some() => SAFE_BUT_FAILED.into(),
            _ => ExitCode::SUCCESS,
        }
    }

    /// The configuration of a seed, if it is to be played.
    fn draw(&self, seed: u64) -> Option<Options> {
        let is_own = self.shard.is_none_or(|Shard { number, of }| seed % of == number - 1);
        is_own.then(|| self.changes.world(seed)).filter(|options| {
            (!self.full_nodes || options.pressure.is_some())
                && (!self.slow_links || options.has_slow_links())
                && (!self.eventual || options.workload.eventual.is_some())
                && (!self.older_nodes || options.older_node)
                && (!self.streams || options.workload.stream)
                && (!self.caches || options.workload.caches > 0)
                && (!self.accepted_loss || options.phases.accepts_loss)
                && (!self.backups || options.workload.backups > 0)
                && (!self.modelled || options.workload.modelled > 0)
                && (!self.documents || options.workload.documents)
                && (!self.search || options.workload.search)
                && (!self.lost_writes || options.may_lose_writes())
                && (!self.unfair || options.unfair)
                && (!self.scripts || options.workload.scripts > 0)
        })
    }

    /// `Err` says why the swarm fails.
    fn verdict(&self, sum: &Summary, reports: &Reports) -> Result<(), String> {
        if let Some((seed, finding)) = reports.decisive() {
            let kind = if finding.is_of_bound() { "BOUND OVER BUDGET" } else { "VIOLATION" };
            let checker = &finding.checker;
            let what = details(finding);
            let command = self.reproduce(seed);
            return Err(format!(
                "{kind} in seed {seed}, {checker}: {what}\nto reproduce it: {command}"
            ));
        }
        if sum.seeds == 0 {
            return Err("FAILED: no seed of the range fits the flags; widen `--seeds`".into());
        }
        // Among fewer seeds, one long history may exceed the limit.
        if sum.seeds >= 1_000 && sum.searched.percent_given_up() > MAX_GIVEN_UP {
            return Err(format!(
                "FAILED: the search gave up more than {MAX_GIVEN_UP} % of the operations"
            ));
        }
        if self.plays_seeds_as_drawn() { check_coverage(sum) } else { Ok(()) }
    }

    /// Whether no flag changes the seeds, or chooses some of a kind.
    fn plays_seeds_as_drawn(&self) -> bool {
        let Self { full_nodes, streams, caches, accepted_loss, backups, scripts, modelled, .. } =
            *self;
        let chooses = [full_nodes, streams, caches, accepted_loss, backups, scripts, modelled];
        self.changes.words().is_empty()
            && !chooses.contains(&true)
            && !self.documents
            && !self.search
            && !self.lost_writes
            && !self.unfair
            && !self.eventual
            && !self.older_nodes
            && !self.slow_links
    }

    fn reproduce(&self, seed: u64) -> String {
        planted::command(&format!("run --seed {seed} --trace{}", self.changes.words()))
    }

    fn print_cause(&self, Cause { seeds, finding, .. }: &Cause) {
        let named: Vec<_> = seeds.iter().take(MAX_NAMED).map(u64::to_string).collect();
        let count = seeds.len();
        let more = if seeds.len() > MAX_NAMED { " ..." } else { "" };
        let plural = if count == 1 { "" } else { "s" };
        let kind = kind_of(finding);
        say!("\n{} ({kind}) in {count} seed{plural}: {}{more}", finding.checker, named.join(" "));
        say!("  {}\n  {}", details(finding), self.reproduce(seeds[0]));
    }

    /// The hashes of all shards add up to that of the whole range, modulo 2^64.
    fn as_json(&self, sum: &Summary, cpu: f64, failure: Option<&str>, reports: &Reports) -> Value {
        let met = |(one, other)| {
            (format!("{one:?}+{other:?}"), sum.coverage.meetings().on_key(one, other).into())
        };
        let violation = reports.decisive().map(|(seed, finding)| {
            json!({
                "seed": seed,
                "kind": kind_of(finding),
                "checker": finding.checker,
                "what": finding.what,
                "reproduce": self.reproduce(seed),
            })
        });
        let cause = |Cause { seeds, finding, .. }: &Cause| {
            json!({
                "count": seeds.len(),
                "seeds": seeds,
                "kind": kind_of(finding),
                "checker": finding.checker,
                "what": finding.what,
                "reproduce": self.reproduce(seeds[0]),
            })
        };
        json!({
            "seeds": sum.seeds,
            "virtual_seconds": sum.took / SECOND,
            "cpu_seconds": cpu,
            "commands": sum.commands.0,
            "faults": sum.faults,
            "hash": format!("{:016x}", sum.hash),
            "situations": by_name(sum.coverage.iter()),
            "rare_states": by_name(sum.coverage.rare_states()),
            "requests": sum.coverage.requests().named().collect::<Value>(),
            "windows": sum.coverage.windows().named().collect::<Value>(),
            "never_reached": sum.coverage.never_reached(),
            "excuses": by_name(sum.coverage.excuses()),
            "commands_applied": sum.rows.iter().map(|(name, count)| (name.into(), count.into())).collect::<Map<_, _>>(),
            "pairs": Feature::pairs().map(met).collect::<Map<_, _>>(),
            "failure": failure,
            "violation": violation,
            "budget": reports.budget,
            "causes": causes(&reports.failed).iter().map(cause).collect::<Value>(),
        })
    }
}

fn passed(reports: &Reports) -> String {
    match reports.of_bounds() {
        0 => "no violation".into(),
        count => format!("no violation of safety; bounds: {count}, of {} allowed", reports.budget),
    }
}

fn kind_of(finding: &Finding) -> &'static str {
    if finding.is_of_bound() { "bound" } else { "safety" }
}

/// Enough seeds together reach each pair of features, command, window and situation.
fn check_coverage(sum: &Summary) -> Result<(), String> {
    let never = sum.coverage.meetings().never();
    if sum.seeds >= ENOUGH_SEEDS && !never.is_empty() {
        return Err(format!("FAILED: these features have never met on a key: {never:?}"));
    }
    let situations = sum.coverage.iter().filter(|(_, count)| *count == 0);
    let mut missed: Vec<_> = situations.map(|(situation, _)| format!("{situation:?}")).collect();
    missed.extend(sum.coverage.windows().missed());
    missed.extend(sum.rows.missing().iter().map(ToString::to_string));
    if sum.seeds >= rows::ENOUGH_SEEDS && !missed.is_empty() {
        return Err(format!("FAILED: no seed has reached {}", missed.join(", ")));
    }
    Ok(())
}

/// The text of a violation, without the name of its checker in front.
fn details(Finding { checker, what, .. }: &Finding) -> &str {
    what.strip_prefix(format!("{checker} ").as_str()).unwrap_or(what.as_str())
}

fn by_name(counts: impl Iterator<Item = (impl Debug, u64)>) -> Map<String, Value> {
    counts.map(|(name, count)| (format!("{name:?}"), count.into())).collect()
}

/// Prints the number of excuses, and a line for each reason that has any.
pub(crate) fn print_excuses(coverage: &Coverage) {
    say!("excuses: {}", coverage.excuses().map(|(_, count)| count).sum::<u64>());
    for (reason, count) in coverage.excuses().filter(|(_, count)| *count > 0) {
        say!("  {:<24} {count:>10}", format!("{reason:?}"));
    }
}

pub(crate) fn seed_range(text: &str) -> Result<Range<u64>, String> {
    let (first, last) = text.split_once("..").ok_or("expected seeds as A..B")?;
    let number = |text: &str| text.parse::<u64>().map_err(|_| format!("`{text}` is not a seed"));
    let first = number(first)?;
    let last = number(last)?;
    if first < last { Ok(first..last) } else { Err("the range is empty".into()) }
}

fn print_sum(sum: &Summary, cpu: f64, peak: f64) {
    let cpu = cpu.max(0.01);
    let virtual_seconds = sum.took as f64 / SECOND as f64;
    let memory = if peak > 0.0 { format!("; peak memory {peak:.0} MiB") } else { String::new() };
    say!(
        "{} seeds, {virtual_seconds:.0} virtual s, {cpu:.1} CPU s: {:.1} seeds, {:.0} virtual s, {:.2} M \
         events and {:.2} M turns a CPU second{memory}",
        sum.seeds,
        sum.seeds as f64 / cpu,
        virtual_seconds / cpu,
        sum.events as f64 / cpu / 1e6,
        sum.turns as f64 / cpu / 1e6,
    );
    let [elections, snapshots, installs, torn, damage, repairs, corrupted] = sum.protocol;
    say!(
        "{} commands, {} answered, {} faults, {elections} elections, {snapshots} snapshots, {installs} \
         received, {torn} torn tails, {damage} damaged, {repairs} repaired, {corrupted} keys corrupted \
         in memory; hash {:016x}",
        sum.commands.0,
        sum.commands.1,
        sum.faults,
        sum.hash
    );
}

fn print_coverage(sum: &Summary) {
    let count = |situation| sum.coverage.count(situation);
    say!(
        "{} seeds with eventual keyspaces: {} handovers, {} stand-ins, {} early sweeps, {} restored disks",
        count(Situation::EventualKeyspace),
        count(Situation::HandedOver),
        count(Situation::StandIn),
        count(Situation::EarlySweep),
        count(Situation::DiskRestored),
    );
    say!(
        "the search for a linearization gave up {:.2} % of {} operations",
        sum.searched.percent_given_up(),
        sum.searched.operations
    );
    let all = sum.rows.iter().count();
    let missing = sum.rows.missing().len();
    say!(
        "{} of {all} rows of the command table were applied; \
         the model was unsure after {} of {} writes",
        all - missing,
        sum.rows.unsure,
        sum.rows.modelled
    );
    for (situation, count) in sum.coverage.iter() {
        say!("  {:<24} {count:>10}", format!("{situation:?}"));
    }
    for (state, count) in sum.coverage.rare_states() {
        say!("  {:<24} {count:>10}", format!("{state:?}"));
    }
    say!("{}", sum.coverage.requests());
    say!("{}", sum.coverage.windows());
    let never = sum.coverage.never_reached();
    say!("never reached: {}", if never.is_empty() { "none".into() } else { never.join(", ") });
    say!("{}", sum.coverage.meetings());
    print_excuses(&sum.coverage);
}
