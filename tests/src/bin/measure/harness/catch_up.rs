//! `measure catch-up`: a node that was away must catch up while the writes go on.

use std::collections::BTreeMap;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use clap::ValueEnum as _;
use driftless_tests::http::Kept;
use driftless_tests::info::connect;
use redis::pipe;
use rustix::process::Signal;

use super::client::RETRY;
use super::conditions::{Conditions, MB};
use super::routine::names;
use super::run::{Outcome, catch};
use super::tally::Tally;
use super::workloads::bulk::{Bulk, Meter};
use super::{Launch, Nodes, Pace, Program, Run, lock};
use crate::Failure;
use crate::table::{goal, pause};

const NODES: usize = 3;
/// The goal for the longest gap between acknowledged writes.
const GAP: Duration = Duration::from_millis(200);
/// A node has caught up if it confirms a new write within this time.
const LAG: Duration = Duration::from_secs(2);
/// The length of a pause of the wiped node.
const PAUSE: Duration = Duration::from_secs(1);

#[derive(clap::Args, Debug)]
pub(crate) struct CatchUp {
    #[command(flatten)]
    pub(crate) program: Program,
    /// The rows to play. Other flags replace their values [default: all]
    #[arg(value_delimiter = ',')]
    rows: Vec<Row>,
    /// The rate of writes
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    write_mb_s: Option<u64>,
    /// How long each node of `restart` stays down
    #[arg(long, default_value_t = 60)]
    absence_s: u64,
    /// The time from one pause of `wipe` to the next
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(2..))]
    pause_every_s: u64,
    /// How long a node may take to catch up [default: 60, and 1 for each 10 MB]
    #[arg(long)]
    limit_s: Option<u64>,
    /// Further flags of the nodes, such as "--partitions 16"
    #[arg(long, default_value = "", allow_hyphen_values = true, hide_default_value = true)]
    flags: String,
    #[command(flatten)]
    conditions: Conditions,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Row {
    /// A rolling restart needs no full copy: 2000 MB, disks of 125 MB/s, writes of 5 MB/s
    Restart,
    /// In the same cluster, one copy refills a wiped node that pauses for 1 s every 10 s
    Wipe,
    /// One copy refills a wiped node between regions: 200 MB, 70 ms, 1 Gbit/s, writes of 16 MB/s
    Far,
}

impl Row {
    fn conditions(self) -> Conditions {
        let (size_mb, round_trip_ms, link_mbit_s) = match self {
            Self::Restart | Self::Wipe => (Some(2_000), Some(1), Some(5_000)),
            Self::Far => (Some(200), Some(70), Some(1_000)),
        };
        let disk_mb_s = Some(125);
        Conditions { size_mb, disk_mb_s, round_trip_ms, link_mbit_s, ..Conditions::default() }
    }

    fn write_mb_s(self) -> u64 {
        if self == Self::Far { 16 } else { 5 }
    }

    fn allowed_copies(self) -> usize {
        usize::from(self != Self::Restart)
    }
}

/// A filled cluster with its clients. Rows with the same conditions share it.
struct Stage {
    conditions: Conditions,
    run: Run,
    meter: Arc<Mutex<Meter>>,
}

/// What a row has seen. Times and memory are the worst of all returns of a node.
#[derive(Default)]
struct Report {
    longest_gap: Duration,
    written_mb_s: f64,
    copies: usize,
    /// To nodes that were catching up.
    sent_bytes: u64,
    catch_up: Duration,
    leader_peak_bytes: u64,
    faults: Vec<String>,
}

impl CatchUp {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        let rows = if self.rows.is_empty() { Row::value_variants() } else { &self.rows };
        let mut last = None::<Stage>;
        let mut failed = Vec::new();
        for &row in rows {
            let conditions = self.conditions.or(row.conditions());
            let write_mb_s = self.write_mb_s.unwrap_or(row.write_mb_s());
            println!("{}{conditions} --write-mb-s {write_mb_s}", names(&[row]));
            let shared = last.take().filter(|it| it.conditions == conditions);
            let mut stage = shared.map_or_else(|| catch(|| self.stage(conditions)), Ok)?;
            let faults = self.play(row, &mut stage, write_mb_s);
            if faults.is_empty() {
                println!("  passed: no error, and each replica has every acknowledged write");
                last = Some(stage);
            } else {
                println!("  FAILED: {}", faults.join("\n  FAILED: "));
                stage.run.keep_logs()?;
                failed.push(row);
            }
        }
        if failed.is_empty() { Ok(()) } else { Err(names(&failed).into()) }
    }

    fn stage(&self, conditions: Conditions) -> Result<Stage, Failure> {
        let begun = Instant::now();
        let launch = Launch { conditions, ..Launch::new(&self.program, NODES, &self.flags) };
        let meter = Arc::new(Mutex::new(Meter::new(MB)));
        let bulk = Bulk::new(conditions.keys().expect("each row has a size"), meter.clone());
        let pace = Pace { pause: Duration::from_millis(50), operations: 0 };
        let run = Run::new(launch.start()?, vec![Box::new(bulk)], pace);
        println!("  filled in {:.1?}", begun.elapsed());
        Ok(Stage { conditions, run, meter })
    }

    /// Prints the figures of a row, and returns its faults.
    fn play(&self, row: Row, stage: &mut Stage, write_mb_s: u64) -> Vec<String> {
        let Stage { conditions, run, meter } = stage;
        let limit_s = self.limit_s.unwrap_or(60 + conditions.size_mb.unwrap_or(0) / 10);
        let limit = Duration::from_secs(limit_s);
        let mut report = Report::default();
        let Outcome { event, tallies } = run.round(|nodes| {
            *lock(meter) = Meter::new(write_mb_s * MB);
            let copies_before = copies(nodes);
            for at in 0..NODES {
                // Resets the peak memory, which is that of the fill.
                fs::write(format!("/proc/{}/clear_refs", nodes.process(at)), "5")?;
            }
            pause(Duration::from_secs(3));
            match row {
                Row::Restart => self.restart_all(nodes, limit, &mut report)?,
                Row::Wipe | Row::Far => self.refill(row, nodes, limit, &mut report)?,
            }
            report.copies = max_new(&copies_before, &copies(nodes));
            report.longest_gap = lock(meter).longest_gap();
            report.written_mb_s = lock(meter).acknowledged_bytes_per_s() / MB as f64;
            Ok(String::new())
        });
        match event {
            Ok(_) => report.finish(row, write_mb_s, &tallies[0]),
            Err(error) => report.faults.push(error.to_string()),
        }
        report.faults.into_iter().chain(tallies[0].harms()).collect()
    }

    /// As the manual says: the next node stops as soon as the last one reports that it may.
    fn restart_all(
        &self,
        nodes: &mut Nodes,
        limit: Duration,
        report: &mut Report,
    ) -> Result<(), Failure> {
        for at in (0..NODES).rev() {
            nodes.stop(at)?;
            pause(Duration::from_secs(self.absence_s));
            let comeback = Comeback::begin(nodes, at, limit);
            let has_reported = comeback.await_report(nodes, report);
            if has_reported && at == 0 {
                comeback.await_confirmation(nodes, report);
            }
            comeback.record(nodes, report);
            if !has_reported {
                break;
            }
        }
        Ok(())
    }

    fn refill(
        &self,
        row: Row,
        nodes: &mut Nodes,
        limit: Duration,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let at = (nodes.leader() + 1) % NODES;
        nodes.stop(at)?;
        nodes.wipe(at);
        let comeback = Comeback::begin(nodes, at, limit);
        let nodes = &*nodes;
        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            if row == Row::Wipe {
                scope.spawn(|| comeback.interrupt(nodes, self.pause_every_s, &is_over));
            }
            if comeback.await_report(nodes, report) {
                comeback.await_confirmation(nodes, report);
            }
            is_over.store(true, Ordering::SeqCst);
        });
        comeback.record(nodes, report);
        Ok(())
    }
}

/// The return of one node, from its start until it has caught up.
struct Comeback {
    at: usize,
    begun: Instant,
    limit: Duration,
    received_before: u64,
}

impl Comeback {
    fn begin(nodes: &mut Nodes, at: usize, limit: Duration) -> Self {
        let comeback =
            Self { at, begun: Instant::now(), limit, received_before: nodes.received(at) };
        nodes.spawn(at);
        comeback
    }

    /// Waits until the node says that it has caught up, and checks that. Its clients return once it
    /// is ready, as they do behind a load balancer. Returns false at the limit.
    fn await_report(&self, nodes: &Nodes, report: &mut Report) -> bool {
        let status = |path| {
            let mut connection = Kept::connect(nodes.http_address(self.at)).ok()?;
            Some(connection.ask("GET", path, &[], b"").ok()?.status)
        };
        if !self.wait("is not ready", report, || status("/health/ready") == Some(200)) {
            return false;
        }
        nodes.admit_clients(self.at);
        // Release 0.4.0 lacks this route, and its manual waits only until a node is ready.
        let says_so = || matches!(status("/health/caught-up"), Some(200 | 404));
        if !self.wait("does not report that it has caught up", report, says_so) {
            return false;
        }
        if !all_confirm_a_write(nodes, self.at) {
            let number = self.at + 1;
            report
                .faults
                .push(format!("node {number} lets a rollout go on, but a replica is behind"));
        }
        true
    }

    fn await_confirmation(&self, nodes: &Nodes, report: &mut Report) {
        self.wait("has not caught up", report, || all_confirm_a_write(nodes, self.at));
    }

    fn wait(&self, fault: &str, report: &mut Report, holds: impl Fn() -> bool) -> bool {
        while !holds() {
            if self.begun.elapsed() > self.limit {
                report.faults.push(format!("node {} {fault} after {:?}", self.at + 1, self.limit));
                return false;
            }
            pause(2 * RETRY);
        }
        true
    }

    /// Pauses the node again and again. The first pause hits the copy, however small that is.
    fn interrupt(&self, nodes: &Nodes, every_s: u64, is_over: &AtomicBool) {
        let mut next = Instant::now();
        while !is_over.load(Ordering::SeqCst) && self.begun.elapsed() < self.limit {
            if Instant::now() >= next && nodes.received(self.at) > self.received_before + MB {
                next = Instant::now() + Duration::from_secs(every_s);
                nodes.signal(self.at, Signal::STOP);
                pause(PAUSE);
                nodes.signal(self.at, Signal::CONT);
            }
            pause(RETRY / 5);
        }
    }

    fn record(&self, nodes: &Nodes, report: &mut Report) {
        report.catch_up = report.catch_up.max(self.begun.elapsed());
        report.sent_bytes += nodes.received(self.at) - self.received_before;
        report.leader_peak_bytes = report.leader_peak_bytes.max(nodes.max_memory(nodes.leader()));
    }
}

impl Report {
    /// Prints the figures, and judges the counts.
    fn finish(&mut self, row: Row, write_mb_s: u64, tally: &Tally) {
        let Self { longest_gap, written_mb_s, copies, catch_up, .. } = *self;
        let gap_goal = goal(format_args!("{GAP:?}"), longest_gap <= GAP);
        println!("  longest gap between writes  {} ms, goal {gap_goal}", longest_gap.as_millis());
        println!("  acknowledged writes         {written_mb_s:.1} MB/s");
        println!("  errors                      {}", tally.harm_count());
        println!("  copies begun                {copies}");
        println!("  sent to catch up            {} MB", self.sent_bytes / MB);
        println!("  time to catch up            {:.1} s", catch_up.as_secs_f64());
        println!("  peak memory of the leader   {} MB", self.leader_peak_bytes / MB);
        if copies > row.allowed_copies() {
            self.faults.push(format!("{copies} full copies instead of {}", row.allowed_copies()));
        }
        // Any replica catches up with a cluster that stands still.
        if written_mb_s < write_mb_s as f64 / 2.0 {
            self.faults.push("less than half of the writes were acknowledged".to_owned());
        }
    }
}

/// Whether all replicas confirm new writes within [`LAG`]. It asks another node than `returning`.
fn all_confirm_a_write(nodes: &Nodes, returning: usize) -> bool {
    let mut probe = pipe();
    // Enough keys to reach each of 16 partitions.
    for key in 0..128 {
        probe.set(format!("probe:{key}"), key).ignore();
    }
    probe.cmd("WAIT").arg(NODES - 1).arg(LAG.as_millis() as u64);
    let confirmed =
        connect(&nodes.url((returning + 1) % NODES)).and_then(|mut it| probe.query(&mut it));
    confirmed.is_ok_and(|(followers,): (usize,)| followers == NODES - 1)
}

/// The number of full copies that have begun, by partition.
fn copies(nodes: &Nodes) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    let logs: String = (0..NODES).map(|at| nodes.log(at)).collect();
    for line in logs.lines().filter(|line| line.contains("sends a snapshot")) {
        let partition = line.split(' ').find(|word| word.starts_with("partition="));
        *counts.entry(partition.unwrap_or_default().to_owned()).or_default() += 1;
    }
    counts
}

/// The most copies that one partition has begun in between.
fn max_new(before: &BTreeMap<String, usize>, after: &BTreeMap<String, usize>) -> usize {
    let new = after.iter().map(|(partition, count)| count - before.get(partition).unwrap_or(&0));
    new.max().unwrap_or(0)
}
