//! `measure instructions`: counts the instructions of the main loads, and compares them with
//! `instructions.txt` or with another build.
//!
//! One client sends the same pipelines in each run, and waits for the replies to each. So other
//! work of the machine does not change how the node batches them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use driftless_core::rng::{Rng, Seed};
use driftless_tests::cluster::{Cluster, TIMEOUT, until};
use driftless_tests::info::connect;
use redis::{Connection, cmd, pipe};

use crate::Failure;
use crate::copies::under_valgrind;
use crate::harness::Program;
use crate::loads::{KEYS, Load, RANDOM};
use crate::redis_server::version_of;

/// A load and its count on each line, for x86-64.
const BASELINE: &str = include_str!("instructions.txt");
/// Processors and system libraries differ, so a count may be this many percent higher.
const TOLERANCE: f64 = 5.0;
const REQUESTS: u64 = 96_000;
/// Commands in a pipeline. The longest one stays below 32 KB, so that it arrives in one piece.
const DEPTH: u64 = 100;
const CALLGRIND: &str = r#"--tool=callgrind --callgrind-out-file="$0.out""#;
/// The work of timers grows with the duration of a run.
const SLOW_TIMERS: &[&str] = &[
    "--heartbeat-ms=1000",
    "--election-timeout-ms=20000",
    "--lease-ms=400",
    "--disk-stall-ms=60000",
    "--anti-entropy-ms=86400000",
];

#[derive(clap::Args, Debug)]
pub(crate) struct Instructions {
    /// Keeps the profile of each load in this folder, for `callgrind_annotate`
    #[arg(long, value_name = "FOLDER")]
    profiles: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) program: Program,
    /// Compares with this other build of Driftless, instead of the recorded counts
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,
}

pub(crate) fn run(arguments: &Instructions) -> Result<(), Failure> {
    version_of("valgrind").map_err(|_| "this count needs `valgrind`")?;
    println!("instructions per command; one node with --fsync never; pipelines of {DEPTH}");
    let mut dearer = Vec::new();
    for line in BASELINE.lines() {
        let (name, recorded) = line.split_once(' ').ok_or("a line of the baseline has no count")?;
        let load = Load::new(name, DEPTH, 64);
        let before = match &arguments.baseline {
            Some(program) => arguments.count(program, load, &format!("{name}.baseline"))?,
            None => recorded.parse::<u64>()?,
        };
        let now = arguments.count(arguments.program.path(), load, name)?;
        let change = 100.0 * (now as f64 / before as f64 - 1.0);
        println!("{name:<6} {now:>7} {change:>+6.1}% from {before}");
        dearer.extend((change > TOLERANCE).then_some(name));
    }
    let problem = format!("over {TOLERANCE}% above the baseline: {}", dearer.join(", "));
    if dearer.is_empty() { Ok(()) } else { Err(problem.into()) }
}

impl Instructions {
    /// Instructions per command. The node is new, because a used one would still free the keys of
    /// earlier loads, or compact their log.
    fn count(&self, program: &Path, load: Load, profile_name: &str) -> Result<u64, Failure> {
        // The script and the profile go with this cluster.
        let owner = Cluster::empty(None);
        let script = owner.log_path(0).with_file_name("counted");
        let node = under_valgrind(CALLGRIND, &script, program, SLOW_TIMERS)?;
        let mut client = until("the node serves", || {
            let mut client = connect(&node.url(0)).ok()?;
            cmd("DEL").arg("none").exec(&mut client).ok().map(|()| client)
        });
        client.set_read_timeout(Some(TIMEOUT))?;
        // Under Valgrind, a busy machine makes every command slow.
        cmd("CONFIG").arg(&["SET", "slowlog-log-slower-than", "60000000"]).exec(&mut client)?;
        let rng = &mut Rng::new(Seed::from_number(1), 0);
        if load.is_read() {
            let fill = Load { name: "set", ..load }.command(&mut client)?;
            send(&mut client, &fill, REQUESTS, rng)?;
        }
        let command = load.command(&mut client)?;
        let requests = REQUESTS / load.weight();
        let control = |flag: &str| {
            Command::new("callgrind_control").args([flag, &node.process(0).to_string()]).output()
        };
        control("--zero")?;
        send(&mut client, &command, requests, rng)?;
        control("--dump")?;
        let profile = fs::read_to_string(script.with_extension("out.1"))?;
        if let Some(folder) = &self.profiles {
            fs::create_dir_all(folder)?;
            fs::write(folder.join(profile_name), &profile)?;
        }
        let total = profile.lines().find_map(|line| line.strip_prefix("summary: "));
        Ok(total.ok_or("Valgrind has written no total")?.parse::<u64>()? / requests)
    }
}

/// Sends a command of [`Load::command`] many times, one pipeline after the other.
fn send(
    client: &mut Connection,
    command: &str,
    requests: u64,
    rng: &mut Rng,
) -> Result<(), Failure> {
    assert!(requests.is_multiple_of(DEPTH), "all pipelines are full");
    for _ in 0..requests / DEPTH {
        let mut pipeline = pipe();
        for _ in 0..DEPTH {
            let words = command.split(' ').map(|word| match word.strip_suffix(RANDOM) {
                Some(prefix) => format!("{prefix}{:012}", rng.up_to(KEYS - 1)),
                None => word.to_owned(),
            });
            let words: Vec<String> = words.collect();
            pipeline.cmd(&words[0]).arg(&words[1..]);
        }
        pipeline.exec(client)?;
    }
    Ok(())
}
