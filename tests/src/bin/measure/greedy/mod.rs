//! Waves of greedy clients at three nodes with a memory cap. A seed chooses the cluster and the
//! waves, but not the timing.

mod behaviours;
mod crowd;
mod modest;

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, panic, thread};

use clap::Args;
use clap::builder::PossibleValuesParser;
use driftless_core::rng::{Chance, Seed};
use driftless_tests::cluster::{Cluster, PATIENCE, binary};
use driftless_tests::process::processor_time;
use redis::cmd;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::Failure;
use behaviours::{ALL, Behaviour};
use crowd::Crowd;
use modest::{Modest, Served, connect, retry};

/// The memory of a node, as `ulimit -d` counts it.
const CAP: usize = 256 << 20;
const NODES: usize = 3;
const WAVES: usize = 4;
/// Behaviours in one wave.
const MIXED: usize = 3;
const CLIENTS: [usize; 6] = [1, 10, 100, 300, 1_000, 1_000];

#[derive(Args, Debug)]
pub(super) struct Greedy {
    /// The first seed. Odd seeds have 16 partitions, and every other pair an eventual keyspace 0.
    #[arg(long, default_value_t = 0)]
    seed: u32,
    /// Number of seeds.
    #[arg(long, default_value_t = 1)]
    seeds: u32,
    /// The program of the nodes, instead of that of this checkout.
    #[arg(long)]
    program: Option<PathBuf>,
    /// Plays these behaviours one by one, instead of a mix.
    #[arg(long, value_delimiter = ',')]
    #[arg(value_parser = PossibleValuesParser::new(ALL.iter().map(|it| it.name)))]
    only: Vec<String>,
    /// Clients in each wave, instead of 1 to 1,000.
    #[arg(long)]
    clients: Option<usize>,
    /// CPU seconds that the nodes spend on a wave. It lasts at most three times as long.
    #[arg(long, default_value_t = 3)]
    seconds: u32,
}

pub(super) fn run(arguments: &Greedy) -> Result<(), Failure> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    let program = capped(arguments.program.as_deref().unwrap_or_else(|| binary()))?;
    let mut failures = 0;
    for seed in (arguments.seed..).take(arguments.seeds as usize) {
        let outcome = panic::catch_unwind(|| play(seed, &program, arguments));
        if let Err(cause) = outcome.unwrap_or_else(|_| Err("see the panic above".into())) {
            println!("  FAILED: {cause}\n  reproduce: {}", arguments.command_for(seed));
            failures += 1;
        }
    }
    fs::remove_file(program)?;
    if failures > 0 {
        Err(format!("{failures} of {} seeds", arguments.seeds).into())
    } else {
        Ok(())
    }
}

impl Greedy {
    fn command_for(&self, seed: u32) -> String {
        let mut words = Vec::from_iter(std::env::args().next());
        words.push(format!("greedy --seed {seed} --seconds {}", self.seconds));
        words.extend(self.program.iter().map(|path| format!("--program {}", path.display())));
        words.extend(self.only.iter().map(|name| format!("--only {name}")));
        words.extend(self.clients.map(|clients| format!("--clients {clients}")));
        words.join(" ")
    }

    /// Behaviours that fill the nodes come last, because full nodes refuse the writes of others.
    fn waves(&self, chance: &mut Chance) -> Vec<Vec<Behaviour>> {
        if !self.only.is_empty() {
            let named = |name| ALL.iter().copied().filter(|it| it.name == name).collect();
            return self.only.iter().map(String::as_str).map(named).collect();
        }
        let mut drawn = ALL.to_vec();
        drawn.sort_by_cached_key(|_| chance.bits());
        drawn.truncate(WAVES * MIXED);
        drawn.sort_by_key(|behaviour| behaviour.fills);
        drawn.chunks(MIXED).map(<[_]>::to_vec).collect()
    }
}

/// Writes a script that runs a program within [`CAP`].
fn capped(program: &Path) -> Result<PathBuf, Failure> {
    let program = program.canonicalize().map_err(|it| format!("{}: {it}", program.display()))?;
    let path = std::env::temp_dir().join(format!("driftless-capped-{}", std::process::id()));
    let limits = format!("ulimit -c 0 && ulimit -d {}", CAP >> 10);
    fs::write(&path, format!("#!/bin/sh\n{limits} && exec '{}' \"$@\"\n", program.display()))?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
    Ok(path)
}

fn play(seed: u32, program: &Path, arguments: &Greedy) -> Result<(), Failure> {
    let chance = &mut Chance::new(Seed::from_number(seed.into()), 0);
    // Only greedy keys have a TTL, so eviction excuses no loss.
    let settings = [
        ["--partitions", ["1", "16"][seed as usize % 2]],
        ["--eventual", ["3", "0,3"][seed as usize / 2 % 2]],
        ["--maxmemory-policy", pick(&["noeviction", "volatile-lru"], chance)],
    ];
    println!("seed {seed}: {}", settings.as_flattened().join(" "));
    let cluster = &mut Cluster::start_program(program, NODES, settings.as_flattened());
    let outcome = load(cluster, arguments, chance).and_then(|served| restart(cluster, &served));
    // The end of a node explains what its clients have seen.
    thread::park_timeout(Duration::from_millis(if outcome.is_ok() { 0 } else { 500 }));
    all_run(cluster).and(outcome)
}

fn load(
    cluster: &mut Cluster,
    arguments: &Greedy,
    chance: &mut Chance,
) -> Result<Vec<Served>, Failure> {
    store_large_values(&cluster.url(0))?;
    // The last node may miss half of the last wave, and then has to catch up under load.
    let steady = NODES - usize::from(arguments.only.is_empty() && chance.chance(1, 3));
    let modest: Vec<_> = (0..steady).map(|at| Modest::start(cluster, at)).collect();
    let (waves, half) =
        (arguments.waves(chance), Duration::from_secs(arguments.seconds.into()) / 2);
    for (number, wave) in (1..).zip(&waves) {
        let clients = arguments.clients.unwrap_or(pick(&CLIENTS, chance));
        let (each, at) = ((clients / wave.len()).max(1), chance.up_to(steady as u64 - 1) as usize);
        let names: Vec<_> = wave.iter().map(|behaviour| behaviour.name).collect();
        println!("  node {} gets {each} of each: {}", at + 1, names.join(","));
        let (crowd, is_missed) = (Crowd::new()?, steady < NODES && number == waves.len());
        if is_missed {
            println!("  node {NODES} is down for a while");
            cluster.kill(steady);
        }
        for behaviour in wave {
            crowd.add(*behaviour, each, cluster, at);
        }
        let_work(&crowd, half, cluster)?;
        if is_missed {
            cluster.restart(steady);
        }
        let_work(&crowd, half, cluster)?;
        println!("    peak memory so far: {:?} MB", peaks(cluster));
        if modest.iter().any(Modest::has_failed) {
            break;
        }
    }
    Ok(modest.into_iter().map(Modest::finish).collect::<Result<_, _>>()?)
}

fn store_large_values(url: &str) -> Result<(), String> {
    let page = "x".repeat(1 << 20);
    for keyspace in [0, 2] {
        retry(PATIENCE, || cmd("SET").arg("page").arg(&page).exec(&mut connect(url, keyspace)?))?;
    }
    let fields: Vec<_> = (0..21_000).map(|field| (field, &page[..40])).collect();
    retry(PATIENCE, || cmd("HSET").arg("fields").arg(&fields).exec(&mut connect(url, 2)?))
}

/// Waits until the nodes have spent some CPU time, so that a busy machine does not weaken a wave.
fn let_work(crowd: &Crowd, time: Duration, cluster: &mut Cluster) -> Result<(), Failure> {
    let processes: Vec<_> = cluster.running().into_iter().map(|at| cluster.process(at)).collect();
    let spent = || processes.iter().copied().map(processor_time).sum::<Duration>();
    let (enough, begun) = (spent() + time, Instant::now());
    while spent() < enough && begun.elapsed() < 3 * time {
        crowd.run_for(Duration::from_millis(100));
        all_run(cluster)?;
    }
    Ok(())
}

/// Kills all nodes, starts them again, and looks for the acknowledged writes.
fn restart(cluster: &mut Cluster, served: &[Served]) -> Result<(), Failure> {
    all_run(cluster)?;
    let writes: usize = served.iter().map(|it| it.written.len()).sum();
    let wait = served.iter().map(|it| it.longest_wait).max().unwrap_or_default();
    println!("  modest clients: {writes} writes, longest wait {wait:.1?}");
    if writes == 0 {
        return Err("no write of a modest client was acknowledged".into());
    }
    (0..NODES).for_each(|at| cluster.kill(at));
    (0..NODES).for_each(|at| cluster.restart(at));
    for at in 0..NODES {
        let url = cluster.url(at);
        retry(PATIENCE, || cmd("DBSIZE").exec(&mut connect(&url, 2)?))
            .and_then(|()| served.get(at).map_or(Ok(()), |served| served.check(&url)))
            .map_err(|cause| format!("node {} after the restart: {cause}", at + 1))?;
    }
    all_run(cluster)?;
    println!("  restarted within {:?} MB, and no write is lost", peaks(cluster));
    Ok(())
}

fn all_run(cluster: &mut Cluster) -> Result<(), Failure> {
    let Some(at) = (0..NODES).find(|at| cluster.has_ended(*at)) else { return Ok(()) };
    let log = cluster.log(at);
    let lines: Vec<_> = log.lines().collect();
    let last = lines[lines.len().saturating_sub(4)..].join("\n    ");
    Err(format!("node {} has ended:\n    {last}", at + 1).into())
}

fn peaks(cluster: &Cluster) -> Vec<u64> {
    (0..NODES).map(|at| cluster.most_memory(at) >> 20).collect()
}

fn pick<T: Copy>(choices: &[T], chance: &mut Chance) -> T {
    choices[chance.up_to(choices.len() as u64 - 1) as usize]
}
