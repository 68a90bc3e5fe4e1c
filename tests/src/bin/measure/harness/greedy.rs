//! `measure greedy`: waves of greedy clients at three nodes with little memory, beside modest
//! clients. A seed chooses the cluster and the waves, but not the timing.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::ValueEnum;
use driftless_core::rng::{Rng, Seed};
use driftless_tests::process::processor_time;
use driftless_tests::ulimit::write_script;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::routine::names;
use super::run::catch;
use super::workloads::greedy::{
    self, ALL, AT_LIMITS, Behaviour, Greed, HANDS, Wave, Wrapping, pick,
};
use super::workloads::{Modest, Workload};
use super::{Event, Launch, Nodes, Pace, Program, Run};
use crate::Failure;
use crate::table::pause;

const NODES: usize = 3;
/// Written behaviours in one wave.
const MIXED: usize = 4;
const CLIENTS: [usize; 6] = [1, 10, 100, 300, 1_000, 1_000];

#[derive(clap::Args, Debug)]
pub(crate) struct Greedy {
    /// The first seed. Odd seeds have 16 partitions, and every other pair an eventual keyspace 0.
    /// Twenty seeds in a row send each command in each wrapping.
    #[arg(long, default_value_t = 0)]
    seed: u32,
    /// Number of seeds.
    #[arg(long, default_value_t = 1)]
    seeds: u32,
    #[command(flatten)]
    program: Program,
    /// Plays these waves instead: a behaviour such as `slow-readers`, a wrapping (alone, forwarded,
    /// multi, script, protocol, across), or commands in a wrapping such as `get+hgetall:multi`.
    #[arg(long, value_delimiter = ',', value_parser = |name: &str| greed(name, 0).map(|_| name.to_owned()))]
    only: Vec<String>,
    /// Clients in each wave, instead of 1 to 1,000.
    #[arg(long)]
    clients: Option<usize>,
    /// CPU seconds that the nodes spend on a wave. It lasts at most three times as long.
    #[arg(long, default_value_t = 2)]
    seconds: u32,
    /// The allocator of the nodes [default: each for four seeds in turn]
    #[arg(long)]
    allocator: Option<Allocator>,
    /// Number of I/O threads [default: 2 in every third seed]
    #[arg(long)]
    io_threads: Option<u8>,
    /// Number of engines [default: 1 in eight seeds, then 4 in the next eight]
    #[arg(long)]
    engines: Option<u8>,
    /// The memory of a node, in MB.
    #[arg(long, default_value_t = 256)]
    memory: u64,
    /// The result limit of the nodes, in MB [default: by their memory]
    #[arg(long)]
    result_limit: Option<u64>,
}

/// The kind of limit decides which allocator a node uses.
#[derive(ValueEnum, Clone, Copy, Debug)]
enum Allocator {
    /// That of the system, under `ulimit -d`, which the kernel enforces
    System,
    /// The usual one, under `ulimit -m`, which only the node heeds
    Shipped,
}

impl Greedy {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
        let mut failures = 0;
        let mut waits = Vec::new();
        for seed in (self.seed..).take(self.seeds as usize) {
            let usual = [Allocator::System, Allocator::Shipped][seed as usize / 4 % 2];
            let allocator = self.allocator.unwrap_or(usual);
            let program = capped(self.program.path(), allocator, self.cap())?;
            println!("seed {seed}, with the {} allocator", names(&[allocator]));
            let begun = Instant::now();
            match catch(|| self.play(seed, &Program { given: Some(program.clone()) })) {
                Ok(wait) => waits.push(wait),
                Err(cause) => {
                    println!("  FAILED: {cause}\n  reproduce: {}", self.command_for(seed));
                    failures += 1;
                }
            }
            println!("  the seed took {:.0?}", begun.elapsed());
            fs::remove_file(program)?;
        }
        waits.sort();
        if let Some(worst) = waits.last() {
            let median = waits[waits.len() / 2];
            println!(
                "the longest wait of a modest client: {median:.1?} in the median seed, and \
                 {worst:.1?} in the worst (goal: 1 s)"
            );
        }
        if failures > 0 {
            Err(format!("{failures} of {} seeds", self.seeds).into())
        } else {
            Ok(())
        }
    }

    fn command_for(&self, seed: u32) -> String {
        let mut words = Vec::from_iter(std::env::args().next());
        words.push(format!("greedy --seed {seed} --seconds {}", self.seconds));
        words.extend(self.program.given.iter().map(|it| format!("--program {}", it.display())));
        words.extend(self.only.iter().map(|name| format!("--only '{name}'")));
        words.extend(self.clients.map(|clients| format!("--clients {clients}")));
        words.extend(self.allocator.map(|it| format!("--allocator {}", names(&[it]))));
        words.extend(self.io_threads.map(|count| format!("--io-threads {count}")));
        words.extend(self.engines.map(|count| format!("--engines {count}")));
        words.push(format!("--memory {}", self.memory));
        words.extend(self.result_limit.map(|limit| format!("--result-limit {limit}")));
        words.join(" ")
    }

    /// The memory of a node, in bytes.
    fn cap(&self) -> u64 {
        self.memory << 20
    }

    /// Three generated waves and those at the limits, between two written ones. Behaviours that
    /// fill the nodes come last, because full nodes refuse the writes of others.
    fn greeds(&self, seed: u32, rng: &mut Rng) -> Result<Vec<Greed>, String> {
        if !self.only.is_empty() {
            return self.only.iter().map(|name| greed(name, seed)).collect();
        }
        let mut drawn = ALL.to_vec();
        drawn.sort_by_cached_key(|_| rng.bits());
        drawn.truncate(2 * MIXED);
        drawn.sort_by_key(|behaviour| behaviour.fills);
        let [first, last] = [&drawn[..MIXED], &drawn[MIXED..]].map(|it| Greed::Written(it.into()));
        let generated = wrappings(seed).into_iter().map(|wrapping| hand(wrapping, seed));
        let at_limits = AT_LIMITS.map(|it| Greed::Written(it.into()));
        Ok([first].into_iter().chain(generated).chain(at_limits).chain([last]).collect())
    }

    /// Returns the longest wait of a modest client.
    fn play(&self, seed: u32, program: &Program) -> Result<Duration, Failure> {
        let rng = &mut Rng::new(Seed::from_number(seed.into()), 0);
        // Only greedy keys have a TTL, so eviction excuses no loss.
        // By default, only keyspace 0 has keys in several partitions.
        let engines = self.engines.unwrap_or([1, 4][seed as usize / 8 % 2]);
        let flags = format!(
            "--engines {engines} --partitions {} --whole-keyspaces 1,3-15 --eventual {} \
             --maxmemory-policy {} --max-result-bytes {}",
            [1, 16][seed as usize % 2].max(engines),
            ["3", "0,3"][seed as usize / 2 % 2],
            pick(&["noeviction", "volatile-lru"], rng),
            self.result_limit.unwrap_or(0) << 20,
        );
        let io_threads = self.io_threads.unwrap_or([0, 0, 2][seed as usize % 3]);
        println!("  {flags} --io-threads {io_threads}");
        // The last node may miss half of the last wave, and then has to catch up under load.
        let steady = NODES - usize::from(self.only.is_empty() && rng.chance(1, 3));
        let mut waves = Vec::new();
        for greed in self.greeds(seed, rng)? {
            let counts = match greed {
                _ if greed.is_at_limits() => &[2, 10],
                Greed::Written(_) => &CLIENTS[..],
                Greed::Generated(..) => &CLIENTS[2..],
            };
            let clients = self.clients.unwrap_or(pick(counts, rng));
            waves.push(Wave { greed, clients, node: rng.up_to(steady as u64 - 1) as usize });
        }
        let switch = Arc::default();
        let workloads: Vec<Box<dyn Workload>> = vec![
            Box::new(greedy::Greedy::new(seed, &waves, &switch)),
            Box::new(Modest::new(1, false)),
            Box::new(Modest::new(3, true)),
        ];
        let nodes = Launch { io_threads, ..Launch::new(program, NODES, &flags) }.start()?;
        let mut run = Run::new(nodes, workloads, Pace::default());
        let played = self.pass(&mut run, &waves, &switch, steady < NODES);
        played.or_else(|error| run.keep_logs().and(Err(error)))
    }

    /// Passes the waves over the nodes. Then it kills them all, and starts them again.
    fn pass(
        &self,
        run: &mut Run,
        waves: &[Wave],
        switch: &AtomicBool,
        misses_last: bool,
    ) -> Result<Duration, Failure> {
        let mut longest = Duration::ZERO;
        let mut harms = Vec::new();
        for (number, wave) in (1..).zip(waves) {
            let is_missed = misses_last && number == waves.len();
            let absence = if is_missed { ", while node 3 is down for a time" } else { "" };
            println!("  {} clients: {}{absence}", wave.clients, name_of(&wave.greed));
            let mut outcome = run.round(|nodes| {
                switch.store(true, Ordering::SeqCst);
                let worked = self.let_work(nodes, is_missed);
                switch.store(false, Ordering::SeqCst);
                worked.and_then(|()| peaks(nodes, self.cap())).map(|peaks| format!("  {peaks}"))
            });
            // The first workload is the greedy one.
            let greedy = &mut outcome.tallies[0];
            (greedy.operations, greedy.longest) = <_>::default();
            let waits = outcome.tallies.iter().map(|tally| tally.longest);
            longest = waits.fold(longest, Duration::max);
            // After a long wait, the other waves and the restart can still be judged.
            let is_finished = outcome.event.is_ok();
            match outcome.report() {
                Err(harm) if is_finished => {
                    println!("    harm: {harm}");
                    harms.push(number.to_string());
                }
                reported => reported?,
            }
        }
        peaks(&run.nodes, self.cap())?;
        run.play(Event::KillAll).report()?;
        println!("    {}, and no write is lost", peaks(&run.nodes, self.cap())?);
        if harms.is_empty() {
            Ok(longest)
        } else {
            Err(format!("clients were harmed in wave {}", harms.join(" and ")).into())
        }
    }

    fn let_work(&self, nodes: &mut Nodes, is_missed: bool) -> Result<(), Failure> {
        let half = Duration::from_secs(self.seconds.into()) / 2;
        if is_missed {
            peaks(nodes, self.cap())?;
            nodes.kill(&[NODES - 1]);
        }
        spend(half, nodes)?;
        if is_missed {
            nodes.start(&[NODES - 1]);
        }
        spend(half, nodes)
    }
}

/// The wrappings of a seed. Each pair of seeds has all, and the odd one has several partitions.
fn wrappings(seed: u32) -> Vec<Wrapping> {
    let mut all = Wrapping::value_variants().to_vec();
    let across = all.iter().position(|it| *it == Wrapping::Across).expect("it is a variant");
    all[..across].rotate_left(seed as usize / 2 % across);
    all.chunks(all.len() / 2).nth(seed as usize % 2).expect("there are two halves").to_vec()
}

/// The part of the table that a seed sends in a wrapping.
fn hand(wrapping: Wrapping, seed: u32) -> Greed {
    let rows = wrapping.rows().skip(seed as usize / 2 % HANDS).step_by(HANDS);
    Greed::Generated(wrapping, rows.collect())
}

/// Reads a name of `--only`.
fn greed(name: &str, seed: u32) -> Result<Greed, String> {
    if let Some((rows, wrapping)) = name.split_once(':') {
        let wrapping = Wrapping::from_str(wrapping, true)?;
        let row = |name| {
            let row = wrapping.rows().find(|row| row.spec.name == name);
            row.ok_or_else(|| format!("this wrapping carries no command {name}"))
        };
        return Ok(Greed::Generated(wrapping, rows.split('+').map(row).collect::<Result<_, _>>()?));
    }
    Wrapping::from_str(name, true).map(|wrapping| hand(wrapping, seed)).or_else(|_| {
        let known = || ALL.iter().chain(AT_LIMITS.into_iter().flatten());
        let all = || known().map(|it| it.name).collect::<Vec<_>>().join(", ");
        let behaviour = |name| known().copied().find(|it| it.name == name);
        let behaviours: Option<Vec<Behaviour>> = name.split('+').map(behaviour).collect();
        behaviours.map(Greed::Written).ok_or_else(|| format!("the behaviours are {}", all()))
    })
}

/// The name for `--only`.
fn name_of(greed: &Greed) -> String {
    match greed {
        Greed::Written(all) => all.iter().map(|it| it.name).collect::<Vec<_>>().join("+"),
        Greed::Generated(wrapping, rows) => {
            let rows: Vec<_> = rows.iter().map(|row| row.spec.name).collect();
            format!("{}:{}", rows.join("+"), names(&[*wrapping]))
        }
    }
}

/// Writes a script that runs a program within `cap` bytes.
fn capped(program: &Path, allocator: Allocator, cap: u64) -> Result<PathBuf, Failure> {
    let program = program.canonicalize().map_err(|it| format!("{}: {it}", program.display()))?;
    let path = std::env::temp_dir().join(format!("driftless-capped-{}", std::process::id()));
    let flag = if matches!(allocator, Allocator::System) { "-d" } else { "-m" };
    write_script(&program, &format!("{flag} {}", cap >> 10), &path)?;
    Ok(path)
}

/// Waits until the nodes have spent some CPU time, so that a busy machine does not weaken a wave.
fn spend(time: Duration, nodes: &mut Nodes) -> Result<(), Failure> {
    let processes: Vec<_> = nodes.running().into_iter().map(|at| nodes.process(at)).collect();
    let spent = || processes.iter().copied().map(processor_time).sum::<Duration>();
    let enough = spent() + time;
    let begun = Instant::now();
    while spent() < enough && begun.elapsed() < 3 * time {
        pause(Duration::from_millis(100));
        nodes.check_processes()?;
    }
    Ok(())
}

/// Describes the peak resident memory of the nodes. Fails if one has passed its limit.
fn peaks(nodes: &Nodes, cap: u64) -> Result<String, Failure> {
    let peaks: Vec<_> = (0..NODES).map(|at| nodes.max_memory(at)).collect();
    let text = format!("peak memory {:?} MB", peaks.iter().map(|it| it >> 20).collect::<Vec<_>>());
    if peaks.iter().all(|peak| *peak <= cap) {
        Ok(text)
    } else {
        Err(format!("a node has passed its limit: {text}").into())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn twenty_seeds_send_each_command_in_each_wrapping() {
        let mut sent = BTreeSet::new();
        for seed in 40..60 {
            for wrapping in wrappings(seed) {
                assert!(wrapping != Wrapping::Across || seed % 2 == 1, "it needs partitions");
                let Greed::Generated(_, rows) = hand(wrapping, seed) else { unreachable!() };
                sent.extend(rows.iter().map(|row| (wrapping as u8, row.spec.name)));
            }
        }
        let all: usize = Wrapping::value_variants().iter().map(|it| it.rows().count()).sum();
        assert_eq!(sent.len(), all);
    }
}
