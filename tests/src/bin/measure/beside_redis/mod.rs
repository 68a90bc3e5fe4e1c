//! `measure beside-redis`: processor time, throughput and latency of commands, compared with other
//! servers on the same machine.

mod ordinary;
mod promises;
mod setting;
mod threads;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use crate::Failure;
use crate::costs::{Service, Speed, costs_of, speed_of};
use crate::harness::Program;
use crate::loads::Load;
use crate::redis_server::version_of;
use crate::table::{Table, goal};
use setting::{Contenders, Setting};

#[derive(clap::Args, Debug)]
pub(crate) struct BesideRedis {
    /// A server to compare with, such as valkey-server. May be given several times
    #[arg(long = "server", value_name = "PROGRAM", default_value = "redis-server")]
    servers: Vec<PathBuf>,
    /// Measures only this setting. May be given several times
    #[arg(long = "setting", value_name = "SETTING")]
    settings: Vec<Setting>,
    /// Measures only the rows that begin with these words, such as `zadd` or `set -P 1`. May be
    /// given several times
    #[arg(long = "load", value_name = "WORDS")]
    loads: Vec<String>,
    /// Number of measurements of each server; the median counts
    #[arg(long, default_value_t = 5)]
    rounds: u32,
    /// Number of commands in a measurement with 16 in flight and without syncs; others have fewer
    #[arg(long, default_value_t = 1_000_000)]
    requests: u64,
    #[command(flatten)]
    pub(crate) program: Program,
    /// Compares with this other build of Driftless, instead of any server
    #[arg(long, value_name = "FILE", conflicts_with = "servers")]
    baseline: Option<PathBuf>,
    /// Compares only the CPU time by thread, with and without I/O threads and TLS
    #[arg(long, conflicts_with_all = ["settings", "loads", "rounds", "baseline"])]
    threads: bool,
    /// Compares only commands without pipelines, at the leader and at a follower. Counts their
    /// system calls, wake-ups and messages, which needs `perf`
    #[arg(long, conflicts_with_all = ["settings", "loads", "requests", "threads", "is_wanted"])]
    ordinary: bool,
    #[command(flatten)]
    promises: promises::Promises,
}

impl BesideRedis {
    fn servers(&self) -> &[PathBuf] {
        if self.baseline.is_some() { &[] } else { &self.servers }
    }

    fn wants(&self, label: &str) -> bool {
        self.loads.is_empty() || self.loads.iter().any(|words| begins_with(label, words))
    }

    /// The chosen rows of a setting. A chosen read brings along the SET that writes its keys.
    fn rows(&self, setting: Setting) -> Vec<Row> {
        let all = rows_of(setting);
        let is_needed = |at: &usize| {
            let wants = |(load, _): &Row| self.wants(&label(*load));
            let mut reads = all[at + 1..].iter().take_while(|(load, _)| load.is_read());
            wants(&all[*at]) || (!all[*at].0.is_read() && reads.any(wants))
        };
        (0..all.len()).filter(is_needed).map(|at| all[at]).collect()
    }
}

fn begins_with(label: &str, words: &str) -> bool {
    format!("{label} ").starts_with(&format!("{words} "))
}

fn label(load: Load) -> String {
    format!("{} -P {} -d {}", load.name, load.pipeline, load.value_bytes)
}

/// A load, and its goal: the CPU time as a multiple of that of the cheapest other server.
type Row = (Load, f64);

const fn row(name: &'static str, pipeline: u64, value_bytes: u64, goal: f64) -> Row {
    (Load::new(name, pipeline, value_bytes), goal)
}

/// Each read follows a SET of its size.
const UNSYNCED: &[Row] = &[
    row("set", 1, 64, 0.9),
    row("get", 1, 64, 0.9),
    row("set", 16, 64, 0.7),
    row("get", 16, 64, 0.7),
    row("mget", 16, 64, 0.9),
    row("incr", 16, 64, 0.9),
    row("hset", 16, 64, 0.9),
    row("lpush", 16, 64, 0.9),
    row("zadd", 16, 64, 0.9),
    row("xadd", 16, 64, 0.9),
    row("limit", 16, 64, 0.9),
    row("job", 16, 64, 0.9),
    row("loop", 16, 64, 1.2),
    row("set", 16, 4096, 2.0),
    row("get", 16, 4096, 0.9),
];
const SYNCED: &[Row] =
    &[row("set", 1, 64, 0.9), row("set", 16, 64, 0.5), row("set", 16, 4096, 0.8)];
const REPLICATED: &[Row] = &[
    row("set", 1, 64, 1.0),
    row("get", 1, 64, 1.0),
    row("set", 16, 64, 0.6),
    row("get", 16, 64, 0.8),
    row("limit", 16, 64, 0.9),
    row("job", 16, 64, 0.9),
    row("set", 16, 4096, 0.7),
];

/// The tests of a single client, and their labels.
const LONE: [(&str, &str); 2] = [("set", "set -c 1"), ("get", "get -c 1")];

fn rows_of(setting: Setting) -> &'static [Row] {
    match setting {
        Setting::Unsynced => UNSYNCED,
        Setting::Synced => SYNCED,
        Setting::Replicated | Setting::AtFollower => REPLICATED,
    }
}

/// The figures of one server under one load.
#[derive(Clone, Copy, Debug)]
struct Figures {
    /// Microseconds of processor time for a command.
    cost: f64,
    speed: Speed,
}

pub(crate) fn run(arguments: &BesideRedis) -> Result<(), Failure> {
    for program in arguments.baseline.as_deref().into_iter().chain([arguments.program.path()]) {
        let file = program.display();
        let output = Command::new(program).arg("--version").output();
        let output = output.map_err(|error| format!("{file} cannot be started: {error}"))?;
        println!("{}: {file}", String::from_utf8_lossy(&output.stdout).trim());
    }
    for program in arguments.servers() {
        println!("{}", version_of(&program.to_string_lossy())?);
    }
    if arguments.promises.is_wanted {
        return promises::run(arguments);
    }
    if arguments.threads {
        return threads::run(arguments);
    }
    if arguments.ordinary {
        return ordinary::run(arguments);
    }
    let is_chosen = |it: &Setting| arguments.settings.is_empty() || arguments.settings.contains(it);
    let settings: Vec<Setting> = Setting::ALL.into_iter().filter(is_chosen).collect();
    check_loads(&arguments.loads, &settings)?;
    version_of("redis-benchmark")?;
    println!("redis-benchmark -c 50 -r 100000. Each server has its microseconds of processor time");
    println!("for a command, its thousands of commands a second, and its p99 in milliseconds.");
    settings.into_iter().try_for_each(|setting| compare(setting, arguments))
}

/// Each `--load` must choose a row.
fn check_loads(loads: &[String], settings: &[Setting]) -> Result<(), Failure> {
    let rows = settings.iter().flat_map(|setting| rows_of(*setting));
    let lone = LONE.map(|(_, label)| label.to_owned());
    let labels: BTreeSet<String> = rows.map(|(load, _)| label(*load)).chain(lone).collect();
    match loads.iter().find(|words| !labels.iter().any(|label| begins_with(label, words))) {
        Some(words) => Err(format!("no row begins with `{words}`: there are {labels:?}").into()),
        None => Ok(()),
    }
}

/// Shows the table of one setting.
fn compare(setting: Setting, arguments: &BesideRedis) -> Result<(), Failure> {
    let rows = arguments.rows(setting);
    let wants_lone = LONE.iter().any(|(_, label)| arguments.wants(label));
    if rows.is_empty() && !wants_lone {
        return Ok(());
    }
    let contenders = Contenders::start(setting, arguments)?;
    println!("\n{}", setting.description());
    let names: Vec<String> = contenders.names().iter().map(|name| format!("{name:>22}")).collect();
    // The goals are ratios to other servers.
    let has_goals = arguments.baseline.is_none();
    let mut headings = vec!["                load"];
    headings.extend(names.iter().map(String::as_str).chain(["ratio"]));
    headings.extend(has_goals.then_some("goal"));
    let table = Table::new(&headings, rows.len() as u64);
    // Later, snapshots of the large values would disturb it.
    if wants_lone {
        show_lone_client(&table, &contenders.services())?;
    }
    for (load, max) in rows {
        table.doing(load.name);
        let requests = arguments.requests / share(load, setting);
        let figures = measure(load, &contenders.services(), requests, arguments.rounds)?;
        show(&table, load, has_goals.then_some(max), &figures);
        table.step();
    }
    Ok(())
}

/// Slow loads have fewer commands, by this factor.
fn share(load: Load, setting: Setting) -> u64 {
    let is_synced = setting != Setting::Unsynced && !load.is_read();
    match (load.pipeline, load.value_bytes) {
        (1, _) if is_synced => 20,
        (1, _) | (_, 1000..) => 5,
        _ => load.weight() + u64::from(is_synced),
    }
}

/// Shows the mean and the p99 latency of one client, which no batching may raise.
fn show_lone_client(table: &Table, all: &[Service]) -> Result<(), Failure> {
    for (test, label) in LONE {
        let mut cells = vec![format!("{label}: mean, p99")];
        let mut means = Vec::new();
        for service in all {
            let speed = speed_of(service.port, 2_000, &["-c", "1", "-t", test])?;
            means.push(1e6 / speed.per_second);
            cells.push(format!("{:.0} us, {:.0} us", 1e6 / speed.per_second, 1e3 * speed.p99_ms));
        }
        cells.extend([format!("{:.2}", ratio(&means)), String::new()]);
        table.row(&cells);
    }
    Ok(())
}

/// The figures of each service, in the round with the median ratio.
fn measure(
    load: Load,
    all: &[Service],
    requests: u64,
    rounds: u32,
) -> Result<Vec<Figures>, Failure> {
    let options = all.iter().try_fold(Vec::new(), |_, service| load.arguments(service.port))?;
    let options: Vec<&str> = options.iter().map(String::as_str).collect();
    let costs = median_costs(all, requests, &options, rounds)?;
    let figures = |(service, cost): (&Service, f64)| {
        Ok(Figures { cost, speed: speed_of(service.port, requests, &options)? })
    };
    all.iter().zip(costs).map(figures).collect()
}

/// The cost of a command in each service, in the round with the median ratio.
fn median_costs(
    all: &[Service],
    requests: u64,
    options: &[&str],
    rounds: u32,
) -> Result<Vec<f64>, Failure> {
    let rounds = (0..rounds.max(1) as usize).map(|round| costs_of(all, round, requests, options));
    let mut rounds = rounds.collect::<Result<Vec<_>, _>>()?;
    rounds.sort_by(|one, other| ratio(one).total_cmp(&ratio(other)));
    Ok(rounds.swap_remove(rounds.len() / 2))
}

/// The last cost, as a multiple of the least of the others.
fn ratio(costs: &[f64]) -> f64 {
    let (own, others) = costs.split_last().expect("Driftless is the last server");
    own / others.iter().copied().fold(f64::INFINITY, f64::min)
}

fn show(table: &Table, load: Load, max: Option<f64>, all: &[Figures]) {
    let ratio = ratio(&all.iter().map(|figures| figures.cost).collect::<Vec<_>>());
    let mut cells = vec![label(load)];
    cells.extend(all.iter().map(|Figures { cost, speed }| {
        format!("{cost:6.2} {:6.0} {:6.1}", speed.per_second / 1000.0, speed.p99_ms)
    }));
    cells.push(format!("{ratio:.2}"));
    cells.extend(max.map(|max| goal(format!("{max:.1}"), ratio <= max)));
    table.row(&cells);
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches as _};

    use super::*;

    fn chosen(words: &str) -> Vec<String> {
        let command = BesideRedis::augment_args(clap::Command::new("beside-redis"));
        let matches = command.get_matches_from(["beside-redis", "--load", words]);
        let rows = BesideRedis::from_arg_matches(&matches).unwrap().rows(Setting::Unsynced);
        rows.into_iter().map(|(load, _)| label(load)).collect()
    }

    #[test]
    fn loads_are_chosen_by_whole_words_and_reads_get_their_keys() {
        assert_eq!(chosen("zadd"), ["zadd -P 16 -d 64"]);
        assert_eq!(chosen("set -P 1"), ["set -P 1 -d 64"]);
        assert_eq!(chosen("mget"), ["set -P 16 -d 64", "mget -P 16 -d 64"]);
        assert!(check_loads(&["zadd".to_owned()], &[Setting::Unsynced]).is_ok());
        assert!(check_loads(&["zadd".to_owned()], &[Setting::Synced]).is_err());
    }
}
