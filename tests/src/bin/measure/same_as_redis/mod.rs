//! `measure same-as-redis`: random commands, sent to Driftless and to redis-server. Their replies
//! must be the same, byte for byte. With one node, the events of keys are compared as well.
//! Before that, it compares random choices, and the replies to connections that wait.

mod avoided;
mod commands;
mod encoded;
mod kills;
mod meant;
mod partitions;
mod replies;
mod scripts;
mod servers;
mod spread;
mod streams;
mod version;
mod waiters;
pub(crate) mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use driftless_core::rng::{Rng, Seed};
use driftless_tests::cluster::{Cluster, binary, until};

use crate::Failure;
use crate::redis_server::{RedisServer, version_of};
use crate::same_as_redis::commands::{Command, Maker};
use crate::same_as_redis::kills::Kills;
use crate::same_as_redis::servers::{Both, Difference};
use crate::same_as_redis::version::Known;
use crate::table::Table;

/// Number of commands in an episode. Each episode has its own seed and starts without keys.
const EPISODE: u64 = 200;
/// Connections wait in one of this many episodes.
const WAITS_EVERY: usize = 10;
/// The comparison stops at this number of differences.
const MAX_DIFFERENCES: usize = 20;

#[derive(clap::Args, Debug)]
pub(crate) struct SameAsRedis {
    /// Number of commands
    #[arg(long, default_value_t = 1_000_000)]
    commands: u64,
    /// Seed of the first 200 commands; the next 200 have the next seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of nodes
    #[arg(long, default_value_t = 1)]
    nodes: usize,
    /// Number of partitions. The keys have no hash tags
    #[arg(long, default_value_t = 1)]
    partitions: u32,
    /// The node's program [default: a build of this checkout]
    #[arg(long)]
    program: Option<PathBuf>,
    /// Time between two kills of the leader, such as 10s
    #[arg(long, value_parser = seconds)]
    kill_every: Option<Duration>,
}

fn seconds(text: &str) -> Result<Duration, String> {
    let number = text.strip_suffix('s').unwrap_or(text).parse();
    number.map(Duration::from_secs).map_err(|_| "this is not a number of seconds".to_owned())
}

pub(crate) fn run(arguments: &SameAsRedis) -> Result<(), Failure> {
    let version = version_of("redis-server")?;
    let mut redis = RedisServer::start()?;
    let beside = redis.address();
    let cluster = start(arguments)?;
    let is_whole = arguments.partitions == 1;
    let nodes: Vec<SocketAddr> = (0..arguments.nodes).map(|at| cluster.address(at)).collect();
    let mut next = nodes.iter().cycle();
    let mut connect = |resp3| {
        let node = next.next().expect("there are nodes");
        Both::connect(beside, *node, resp3)
    };
    let mut listeners = [connect(false)?, connect(true)?];
    println!("nodes: {}; beside {version}, with RESP2 and RESP3 in turns", arguments.nodes);
    let episodes = arguments.commands.div_ceil(EPISODE);
    let seeds = (arguments.seed..).take(episodes as usize);
    let waiting = seeds.clone().step_by(WAITS_EVERY).filter(|_| is_whole);
    let others = spread::compare(&mut listeners[0])? + waiters::compare(beside, &nodes, waiting)?;
    if let (&[own], true) = (&nodes[..], is_whole) {
        // The events of several leaders would have no common order.
        for both in &mut listeners {
            both.hear_events(beside, own)?;
        }
    }
    let known = Known::ask(&mut listeners[0])?;
    let (mut kills, _cluster) = match arguments.kill_every {
        Some(every) => (Some(Kills::begin(cluster, every)), None),
        None => (None, Some(cluster)),
    };
    let mut outcome = Outcome { partitions: arguments.partitions, ..Outcome::default() };
    let table = Table::new(&["command               ", "answers", "errors"], episodes);
    for seed in seeds {
        let rng = Rng::new(Seed::from_number(seed), 0);
        let mut commands = Maker { rng, known: &known }.commands(EPISODE as usize);
        if !is_whole {
            partitions::adapt(&mut commands);
        }
        let resp3 = seed % 2 == 1;
        let both = &mut listeners[usize::from(resp3)];
        match both.play(&commands) {
            Ok(None) => {}
            Ok(Some(found)) if kills.is_some() && found.own.starts_with(b"-TRYAGAIN") => {
                outcome.cut_short += 1;
            }
            Ok(Some(found)) => outcome.note(seed, commands, &found, both),
            Err(_) if redis.has_ended() => return Err("redis-server has ended".into()),
            Err(_) if kills.is_some() => {
                outcome.cut_short += 1;
                both.go_on_with(until("a node takes connections", || connect(resp3).ok()));
            }
            Err(error) => return Err(error.into()),
        }
        if outcome.known.len() >= MAX_DIFFERENCES {
            break;
        }
        table.step();
    }
    show(&table, &listeners);
    drop(table);
    if let Some(kills) = &mut kills {
        let killed = kills.end();
        let cut_short = outcome.cut_short;
        println!("{killed} leaders killed, which cut {cut_short} of {episodes} series short");
    }
    match outcome.known.len() + others {
        0 => Ok(()),
        count => Err(format!("{count} differences").into()),
    }
}

fn start(arguments: &SameAsRedis) -> Result<Cluster, Failure> {
    if arguments.kill_every.is_some() && arguments.nodes < 3 {
        return Err("--kill-every needs --nodes 3, or more".into());
    }
    let program = arguments.program.as_deref().unwrap_or_else(|| binary());
    let flags = ["--fsync", "never", "--partitions", &arguments.partitions.to_string()];
    let cluster = Cluster::start_program(program, arguments.nodes, &flags);
    if arguments.partitions > 1 {
        partitions::prepare(&cluster);
    }
    Ok(cluster)
}

/// Prints how often each command was compared, and why some replies may differ.
fn show(table: &Table, listeners: &[Both]) {
    let mut counts: BTreeMap<&str, [u64; 2]> = BTreeMap::new();
    for (name, [replies, errors]) in listeners.iter().flat_map(|both| &both.counts) {
        let sum = counts.entry(name).or_default();
        *sum = [sum[0] + replies, sum[1] + errors];
    }
    for (name, [replies, errors]) in counts {
        table.row(&[format!("{name:<22}"), replies.to_string(), errors.to_string()]);
    }
    for why in listeners.iter().flat_map(|both| &both.meant).collect::<BTreeSet<_>>() {
        println!("intended difference: {why}");
    }
}

/// The results of the comparison.
#[derive(Default)]
struct Outcome {
    partitions: u32,
    /// Differences that were printed. Similar ones count once.
    known: BTreeSet<(&'static str, Vec<u8>, Vec<u8>)>,
    /// Series of commands that ended early because a leader was killed.
    cut_short: u64,
}

impl Outcome {
    /// Prints a difference, unless a similar one is known.
    fn note(&mut self, seed: u64, mut commands: Vec<Command>, found: &Difference, both: &mut Both) {
        let name = commands[found.at].spec.name;
        let start = |reply: &[u8]| reply[..reply.len().min(16)].to_vec();
        if !self.known.insert((name, start(&found.redis), start(&found.own))) {
            return;
        }
        commands.truncate(found.at + 1);
        let commands = both.shorten(commands);
        let again = both.play(&commands).ok().flatten();
        println!("\n{name} differs:");
        // If the difference cannot be repeated, the commands that cause it are unknown.
        let from = if again.is_some() { 0 } else { commands.len() - 1 };
        for command in &commands[from..] {
            println!("  {command}");
        }
        let shown = again.as_ref().unwrap_or(found);
        println!("  redis-server: {}", shown.redis.escape_ascii());
        println!("  driftless:    {}", shown.own.escape_ascii());
        if again.is_none() {
            println!("  The same commands did not repeat the difference.");
        }
        println!(
            "  cargo run --release -p driftless-tests -- same-as-redis --seed {seed} --commands {EPISODE} \
             --partitions {}",
            self.partitions
        );
    }
}
