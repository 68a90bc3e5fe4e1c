//! `measure beside-redis`: processor time, throughput and latency of commands, compared with other
//! servers on the same machine.

mod setting;

use std::path::PathBuf;

use crate::Failure;
use crate::costs::{Service, Speed, costs_of, speed_of};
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
    /// Number of measurements of each server; the median counts
    #[arg(long, default_value_t = 5)]
    rounds: u32,
    /// Number of commands in a measurement with 16 in flight and without syncs; others have fewer
    #[arg(long, default_value_t = 1_000_000)]
    requests: u64,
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

/// The figures of one server under one load.
#[derive(Clone, Copy, Debug)]
struct Figures {
    /// Microseconds of processor time for a command.
    cost: f64,
    speed: Speed,
}

pub(crate) fn run(arguments: &BesideRedis) -> Result<(), Failure> {
    version_of("redis-benchmark")?;
    for program in &arguments.servers {
        println!("{}", version_of(&program.to_string_lossy())?);
    }
    println!("redis-benchmark -c 50 -r 100000. Each server has its microseconds of processor time");
    println!("for a command, its thousands of commands a second, and its p99 in milliseconds.");
    let is_chosen = |it: &Setting| arguments.settings.is_empty() || arguments.settings.contains(it);
    for setting in Setting::ALL.into_iter().filter(is_chosen) {
        let contenders = Contenders::start(setting, &arguments.servers)?;
        let loads = match setting {
            Setting::Unsynced => UNSYNCED,
            Setting::Synced => SYNCED,
            Setting::Replicated | Setting::AtFollower => REPLICATED,
        };
        println!("\n{}", setting.description());
        let names = arguments.servers.iter().map(|it| it.file_name().unwrap_or_default());
        let names = names.map(|name| name.to_string_lossy()).chain(["driftless".into()]);
        let names: Vec<String> = names.map(|name| format!("{name:>22}")).collect();
        let mut headings = vec!["                load"];
        headings.extend(names.iter().map(String::as_str).chain(["ratio", "goal"]));
        let table = Table::new(&headings, loads.len() as u64);
        // Later, snapshots of the large values would disturb it.
        show_lone_client(&table, &contenders.services())?;
        for &(load, most) in loads {
            table.doing(load.name);
            let requests = arguments.requests / share(load, setting);
            let figures = measure(load, &contenders.services(), requests, arguments.rounds)?;
            show(&table, (load, most), &figures);
            table.step();
        }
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
    for test in ["set", "get"] {
        let (mut cells, mut means) = (vec![format!("{test} -c 1: mean, p99")], Vec::new());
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
    let rounds = (0..rounds.max(1) as usize).map(|round| costs_of(all, round, requests, &options));
    let mut rounds = rounds.collect::<Result<Vec<_>, _>>()?;
    rounds.sort_by(|one, other| ratio(one).total_cmp(&ratio(other)));
    let costs = rounds.swap_remove(rounds.len() / 2);
    let figures = |(service, cost): (&Service, f64)| {
        Ok(Figures { cost, speed: speed_of(service.port, requests, &options)? })
    };
    all.iter().zip(costs).map(figures).collect()
}

/// The last cost, as a multiple of the least of the others.
fn ratio(costs: &[f64]) -> f64 {
    let (own, others) = costs.split_last().expect("Driftless is the last server");
    own / others.iter().copied().fold(f64::INFINITY, f64::min)
}

fn show(table: &Table, (load, most): Row, all: &[Figures]) {
    let ratio = ratio(&all.iter().map(|figures| figures.cost).collect::<Vec<_>>());
    let mut cells = vec![format!("{} -P {} -d {}", load.name, load.pipeline, load.value_bytes)];
    cells.extend(all.iter().map(|Figures { cost, speed }| {
        format!("{cost:6.2} {:6.0} {:6.1}", speed.per_second / 1000.0, speed.p99_ms)
    }));
    cells.extend([format!("{ratio:.2}"), goal(format!("{most:.1}"), ratio <= most)]);
    table.row(&cells);
}
