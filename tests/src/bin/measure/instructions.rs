//! `measure instructions`: counts the instructions of the main loads, and compares them with
//! `instructions.txt`. Unlike times, these counts hardly depend on other work of the machine.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use driftless_tests::cluster::Cluster;

use crate::Failure;
use crate::copies::under_valgrind;
use crate::costs::speed_of;
use crate::loads::Load;
use crate::redis_server::version_of;

/// A load and its count on each line, for x86-64.
const BASELINE: &str = include_str!("instructions.txt");
/// Batches and timers differ from run to run, so a count may be this many percent higher.
const TOLERANCE: f64 = 5.0;
const REQUESTS: u64 = 96_000;

#[derive(clap::Args, Debug)]
pub(crate) struct Instructions {
    /// Keeps the profile of each load in this folder, for `callgrind_annotate`
    #[arg(long, value_name = "FOLDER")]
    profiles: Option<PathBuf>,
}

pub(crate) fn run(arguments: &Instructions) -> Result<(), Failure> {
    version_of("redis-benchmark")?;
    version_of("valgrind").map_err(|_| "this count needs `valgrind`")?;
    // The script and the profiles go with this cluster.
    let owner = Cluster::start(1, &[]);
    let script = owner.log_path(0).with_file_name("counted");
    let node = under_valgrind(r#"--tool=callgrind --callgrind-out-file="$0.out""#, &script)?;
    println!("instructions per command; one node with --fsync never; redis-benchmark -c 50 -P 16");
    let mut dearer = Vec::new();
    for (line, dump) in BASELINE.lines().zip(1_u32..) {
        let (name, before) = line.split_once(' ').ok_or("a line of the baseline has no count")?;
        let profile = script.with_extension(format!("out.{dump}"));
        let now = count(Load::new(name, 16, 64), &node, &profile)?;
        let change = 100.0 * (now as f64 / before.parse::<f64>()? - 1.0);
        println!("{name:<6} {now:>7} {change:>+6.1}%");
        dearer.extend((change > TOLERANCE).then_some(name));
        if let Some(folder) = &arguments.profiles {
            fs::create_dir_all(folder)?;
            fs::copy(profile, folder.join(name))?;
        }
    }
    let problem = format!("over {TOLERANCE}% above the baseline: {}", dearer.join(", "));
    if dearer.is_empty() { Ok(()) } else { Err(problem.into()) }
}

/// Instructions per command. `profile` is the file of the next dump.
fn count(load: Load, node: &Cluster, profile: &Path) -> Result<u64, Failure> {
    let (port, requests) = (node.address(0).port(), REQUESTS / load.weight());
    let control = |flag: &str| {
        Command::new("callgrind_control").args([flag, &node.process(0).to_string()]).output()
    };
    let arguments = load.arguments(port)?;
    control("--zero")?;
    speed_of(port, requests, &arguments.iter().map(String::as_str).collect::<Vec<_>>())?;
    control("--dump")?;
    let text = fs::read_to_string(profile)?;
    let total = text.lines().find_map(|line| line.strip_prefix("summary: "));
    Ok(total.ok_or("Valgrind has written no total")?.parse::<u64>()? / requests)
}
