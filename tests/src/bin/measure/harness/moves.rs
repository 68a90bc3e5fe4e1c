//! Kills nodes as soon as a log shows a step of a move.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::time::{Duration, Instant};

use driftless::disk::parse_name;
use driftless_core::FileId;
use driftless_tests::cluster::{Cluster, TIMEOUT, until};
use driftless_tests::info::Info;
use driftless_tests::ring::{self, Layout};

use super::Nodes;
use crate::Failure;

/// The steps in the words of the log. The leader reports a move between the last two.
const STEPS: [&str; 5] =
    ["created a replica", "step=\"learners", "step=\"joint", "step=\"final", "deleted a replica"];
const VICTIMS: [Victim; 4] = [Victim::Leader, Victim::Newcomer, Victim::Planner, Victim::All];

#[derive(Clone, Copy, Debug)]
enum Victim {
    /// The leader of the moving partition.
    Leader,
    /// The node that receives it.
    Newcomer,
    /// The leader of partition 0.
    Planner,
    All,
}

/// Drains or undrains a node, and kills. Forty rounds have each victim at each step of both.
pub(super) fn kill_at_a_step(nodes: &mut Nodes, round: usize) -> Result<String, Failure> {
    let step = STEPS[round / 2 % 5];
    let victim = VICTIMS[round / 10 % 4];
    let change = format!("{} {}", ["drain", "undrain"][round % 2], round / 2 % nodes.len() + 1);
    let earlier: Vec<_> = (0..nodes.len()).map(|at| nodes.log(at)).collect();
    let mut logs = Logs::from_now(nodes)?;
    let epoch = nodes.begin_change(&change)?;
    let (at, partition) = logs.wait_for(step, None)?;
    let victims = match victim {
        Victim::Leader if step.starts_with("step") => vec![at],
        Victim::Leader => vec![leader(&earlier, partition)],
        Victim::Newcomer => vec![logs.wait_for(STEPS[0], Some(partition))?.0],
        Victim::Planner => vec![leader(&earlier, 0)],
        Victim::All => nodes.running(),
    };
    nodes.kill(&victims);
    let begun = Instant::now();
    nodes.start(&victims);
    let layout = ring::settled(nodes, epoch);
    let is_tidy = |at| is_tidy(nodes, &layout, at);
    until("no replica is left over", || (0..nodes.len()).all(is_tidy).then_some(()));
    let step = step.trim_start_matches("step=\"");
    let took = begun.elapsed();
    Ok(format!("{change}, {victim:?} killed at `{step}`, at rest after {took:.1?}"))
}

/// Whether a node has just the replicas of the ring, and no snapshot of others.
fn is_tidy(cluster: &Cluster, layout: &Layout, at: usize) -> bool {
    let held = layout.held(at);
    let files = fs::read_dir(cluster.data_dir(at).join("engine-0")).expect("an engine has files");
    let mut files = files.flatten().filter_map(|file| parse_name(file.file_name().to_str()?));
    let moved =
        |id: u32| (1..=layout.partitions()).contains(&id.into()) && !held.contains(&id.into());
    !files.any(|file| matches!(file, FileId::Snapshot { partition, .. } if moved(partition.0)))
        && Info::ask(&cluster.url(at))
            .is_ok_and(|info| info.number("driftless_partitions") == held.len() as u64)
}

/// The node that has won the last election of a partition.
fn leader(logs: &[String], partition: usize) -> usize {
    let won = format!("won an election engine=0 partition={partition} ");
    let term = |at: &usize| field(logs[*at].rsplit_once(&won)?.1, "term=");
    (0..logs.len()).max_by_key(term).expect("there are nodes")
}

fn field(text: &str, name: &str) -> Option<usize> {
    text.split_once(name)?.1.split_whitespace().next()?.parse().ok()
}

/// The log of each node, and its new lines.
struct Logs(Vec<(File, String)>);

impl Logs {
    fn from_now(cluster: &Cluster) -> io::Result<Self> {
        let open = |at| {
            let mut file = File::open(cluster.log_path(at))?;
            file.seek(SeekFrom::End(0)).map(|_| (file, String::new()))
        };
        (0..cluster.len()).map(open).collect::<Result<_, _>>().map(Self)
    }

    /// Waits for a step of a partition, or of any. Returns the node and the partition.
    fn wait_for(&mut self, step: &str, of: Option<usize>) -> Result<(usize, usize), Failure> {
        let begun = Instant::now();
        while begun.elapsed() < TIMEOUT {
            for (at, (file, text)) in self.0.iter_mut().enumerate() {
                file.read_to_string(text)?;
                let lines = text.lines().filter(|line| line.contains(step));
                let mut partitions = lines.filter_map(|line| field(line, "partition="));
                if let Some(partition) = partitions.find(|it| of.is_none_or(|of| of == *it)) {
                    return Ok((at, partition));
                }
            }
            // A step takes only a few syncs.
            std::thread::park_timeout(Duration::from_micros(200));
        }
        Err(format!("no log shows `{step}`").into())
    }
}
