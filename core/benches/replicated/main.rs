//! Replicated SET and GET per second of CPU time. Counts the work of all three replicas: engines,
//! log, elections and command parsing, without sockets and disks. Prints one table.
//!
//! `cargo bench -p driftless-core` measures everything. A number after `--` sets the milliseconds
//! of CPU time for each cell; the default is 300.
//!
//! To count instructions, four arguments after `--` run one cell for a fixed number of rounds. The
//! output is the number of operations. For example, `set 16 8 5000` runs SET with 16 partitions, 8
//! commands a turn and 5,000 rounds.
//!
//! `get` is GET, `select` is SELECT, and `mset` is MSET of eight keys of any partitions. `forward`
//! is SET at a node that does not lead the partition. `eventual` is SET in an eventual keyspace.
//! With `--toggle-collect='*rounds*'`, callgrind counts only these rounds.

mod world;

use std::time::Duration;

use cpu_time::ProcessTime;
use driftless_core::placement::KeyspaceSet;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use world::World;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<std::alloc::System> = &INSTRUMENTED_SYSTEM;

const PARTITIONS: [u32; 3] = [1, 16, 300];
const COMMANDS_A_TURN: [u32; 4] = [1, 8, 64, 256];
const KEYS: usize = 20_000;
const VALUE: [u8; 64] = [b'v'; 64];
/// How often each key is set before the measurement.
const FILLS: usize = 18;

/// The result of one cell of the table.
struct Measured {
    per_second: u64,
    /// Allocations for each 1,000 operations.
    allocations: u64,
}

fn main() {
    if cfg!(feature = "simulation") {
        eprintln!(
            "the simulator's probes are compiled in: measure with `cargo bench -p driftless-core`"
        );
        // `cargo test --all-targets` starts benchmarks too, and wants no figures.
        std::process::exit(i32::from(!cfg!(debug_assertions)));
    }
    let words: Vec<String> = std::env::args().skip(1).filter(|word| word != "--bench").collect();
    if let [kind, partitions, count, rounds] = &words[..] {
        let number =
            |word: &String| word.parse().expect("the arguments are a word and three numbers");
        return play(kind, number(partitions), number(count), number(rounds));
    }
    let milliseconds = words.iter().find_map(|word| word.parse().ok()).unwrap_or(300);
    let span = Duration::from_millis(milliseconds);
    println!("operations per second of CPU time (three replicas), and allocations per operation");
    println!(
        "{:>7} {:>15} {:>10} {:>8} {:>10} {:>8} {:>10} {:>8}",
        "partitions", "commands a turn", "SET", "alloc", "GET", "alloc", "forwarded", "alloc"
    );
    for partitions in PARTITIONS {
        let mut world = World::new(partitions);
        let load = Load::new(&world);
        load.fill(&mut world);
        for count in COMMANDS_A_TURN {
            print!("{partitions:>7} {count:>15}");
            for commands in [&load.sets, &load.gets, &load.forwards] {
                let Measured { per_second, allocations } =
                    measure(&mut world, commands, count, span);
                print!(" {per_second:>10} {:>8}", thousandths(allocations));
            }
            println!();
        }
    }
}

/// Runs one cell of the table for a number of rounds.
fn play(kind: &str, partitions: u32, count: u32, rounds: u32) {
    let mut world = World::with_eventual(partitions, KeyspaceSet((kind == "eventual").into()));
    let load = Load::new(&world);
    load.fill(&mut world);
    let commands = match kind {
        "set" | "eventual" => &load.sets,
        "get" => &load.gets,
        "forward" => &load.forwards,
        "mset" => &load.multiple_sets,
        "select" => &load.selects,
        _ => panic!("{kind} is not a kind of command"),
    };
    let mut caller = Caller { commands, count, cursors: [0; 3], asked: world.replied() };
    let before = world.replied();
    caller.rounds(&mut world, rounds);
    println!("{} operations", world.replied() - before);
}

fn thousandths(count: u64) -> String {
    format!("{}.{:03}", count / 1000, count % 1000)
}

/// The commands for each node. It leads the partitions of the keys in `sets` and `gets`, but not of
/// those in `forwards`.
struct Load {
    sets: Vec<Vec<Vec<u8>>>,
    gets: Vec<Vec<Vec<u8>>>,
    forwards: Vec<Vec<Vec<u8>>>,
    multiple_sets: Vec<Vec<Vec<u8>>>,
    selects: Vec<Vec<Vec<u8>>>,
}

impl Load {
    fn new(world: &World) -> Self {
        let leaders = world.leaders().expect("a new world has leaders");
        let empty = || vec![Vec::new(); 3];
        let mut load = Self {
            sets: empty(),
            gets: empty(),
            forwards: empty(),
            multiple_sets: empty(),
            selects: vec![vec![command(&[b"SELECT", b"0"])]; 3],
        };
        for number in 0..KEYS {
            let key = format!("key:{number:012}");
            let node = leaders[world.partition_of(key.as_bytes())];
            load.sets[node].push(command(&[b"SET", key.as_bytes(), &VALUE]));
            load.gets[node].push(command(&[b"GET", key.as_bytes()]));
            load.forwards[(node + 1) % 3].push(command(&[b"SET", key.as_bytes(), &VALUE]));
        }
        for number in 0..KEYS / 8 {
            let keys: Vec<String> =
                (0..8).map(|at| format!("key:{:012}", number * 8 + at)).collect();
            let pairs = keys.iter().flat_map(|key| [key.as_bytes(), &VALUE]);
            let words: Vec<&[u8]> = core::iter::once(&b"MSET"[..]).chain(pairs).collect();
            load.multiple_sets[number % 3].push(command(&words));
        }
        load
    }

    /// Sets every key repeatedly, so that the measured commands overwrite values and memory is
    /// warm. That includes tables, logs, and the history of changes, which holds a third of a
    /// million changes.
    fn fill(&self, world: &mut World) {
        let mut expected = world.replied();
        for _ in 0..FILLS {
            let mut cursors = [0_usize; 3];
            while (0..3).any(|node| cursors[node] < self.sets[node].len()) {
                let mut ends = cursors;
                world.turns(|node, place| {
                    let command = self.sets[node].get(cursors[node] + place as usize)?;
                    (place < 64).then(|| {
                        ends[node] += 1;
                        command.as_slice()
                    })
                });
                cursors = ends;
            }
            expected += KEYS as u64;
            settle(world, expected);
        }
    }
}

/// Takes turns without commands until all commands are answered.
fn settle(world: &mut World, expected: u64) {
    for _ in 0..1_000_000 {
        if world.replied() == expected {
            return;
        }
        world.turns(|_, _| None);
    }
    panic!("{} of {expected} commands were answered", world.replied());
}

fn measure(world: &mut World, commands: &[Vec<Vec<u8>>], count: u32, span: Duration) -> Measured {
    let mut caller = Caller { commands, count, cursors: [0; 3], asked: world.replied() };
    let first = caller.asked;
    // Queues reach their usual length in the first rounds.
    caller.rounds(world, 200);
    let before = world.replied();
    let region = Region::new(ALLOCATOR);
    let begun = ProcessTime::now();
    while begun.elapsed() < span {
        caller.rounds(world, 16);
    }
    let elapsed = begun.elapsed();
    let change = region.change();
    let done = world.replied() - before;
    assert!(done > 0 && before >= first, "commands were answered during the measurement");
    settle(world, caller.asked);
    let nanos = u64::try_from(elapsed.as_nanos()).expect("a bench takes less than centuries");
    let allocations = (change.allocations + change.reallocations) as u64 * 1000 / done;
    let per_second = u64::try_from(u128::from(done) * 1_000_000_000 / u128::from(nanos));
    Measured { per_second: per_second.expect("a rate fits"), allocations }
}

/// A client that sends the same number of commands in each turn of each node.
struct Caller<'c> {
    commands: &'c [Vec<Vec<u8>>],
    count: u32,
    cursors: [usize; 3],
    asked: u64,
}

impl Caller<'_> {
    /// A separate function, so that a profiler can distinguish it from the preparation.
    #[inline(never)]
    fn rounds(&mut self, world: &mut World, count: u32) {
        for _ in 0..count {
            self.round(world);
        }
    }

    fn round(&mut self, world: &mut World) {
        let Self { commands, count, cursors, asked } = self;
        world.turns(|node, place| {
            if place == *count || commands[node].is_empty() {
                return None;
            }
            *asked += 1;
            cursors[node] = (cursors[node] + 1) % commands[node].len();
            Some(commands[node][cursors[node]].as_slice())
        });
    }
}

/// A command as a client sends it.
fn command(arguments: &[&[u8]]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", arguments.len()).into_bytes();
    for argument in arguments {
        bytes.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
        bytes.extend_from_slice(argument);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes
}
