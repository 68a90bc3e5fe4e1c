//! `measure transfers`: tellers move money between accounts in different partitions, while nodes
//! are killed and paused, partitions move, and their number changes. The sum must never change.

mod bank;

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::info::connect;
use driftless_tests::ring::settled;
use redis::{Commands as _, cmd};
use rustix::process::{Pid, Signal, kill_process};

use crate::Failure;
use crate::table::{Table, pause};
use bank::{Bank, Receipts};

const NODES: usize = 5;
/// How long a node stays dead or paused. The others elect new leaders meanwhile.
const AWAY: Duration = Duration::from_millis(1_500);

#[derive(clap::Args, Debug)]
pub(crate) struct Transfers {
    /// The node's program [default: a build of this checkout]
    #[arg(long)]
    program: Option<PathBuf>,
    /// Least number of transfers
    #[arg(long = "transfers", default_value_t = 100_000)]
    count: u64,
    /// Number of clients that make them
    #[arg(long, default_value_t = 16)]
    clients: usize,
    /// Number of faults. Twenty kill, pause and drain each node, and reshard five times
    #[arg(long, default_value_t = 20)]
    faults: usize,
    /// Number of partitions at the start
    #[arg(long, default_value_t = 16)]
    partitions: usize,
    /// Give all keys one hash tag, so that no transfer crosses partitions
    #[arg(long)]
    tagged: bool,
}

/// Ends all threads when it is dropped, also by a panic.
struct Closing<'b>(&'b Bank);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        _ = self.0.outcome.set(Ok(()));
    }
}

pub(crate) fn run(arguments: &Transfers) -> Result<(), Failure> {
    let program = arguments.program.as_deref().unwrap_or_else(|| binary());
    let flags = ["--partitions", &arguments.partitions.to_string()];
    let mut cluster = Cluster::start_program(program, NODES, &flags);
    settled(&cluster, 0);
    let nodes = (0..NODES).map(|at| cluster.address(at)).collect();
    let bank = &Bank::new(nodes, if arguments.tagged { "{bank}" } else { "" });
    let begun = Instant::now();
    let receipts: Vec<Receipts> = std::thread::scope(|scope| {
        let closing = Closing(bank);
        let start = |teller| scope.spawn(move || bank.run_teller(teller));
        let tellers: Vec<_> = (0..arguments.clients).map(start).collect();
        scope.spawn(|| bank.run_auditor());
        scope.spawn(|| bank.run_backups(program));
        cause_faults(&mut cluster, bank, arguments);
        drop(closing);
        tellers.into_iter().map(|teller| teller.join().expect("no teller panics")).collect()
    });
    bank.outcome.get().expect("the threads have ended").clone()?;
    let open = || connect(&cluster.url(0)).ok();
    let sum = until("no account is locked", || bank.touch_all(&mut open()?).ok());
    if sum != 0 {
        return Err(format!("the last sum is off by {sum}").into());
    }
    for Receipts { key, acknowledged, unknown } in &receipts {
        let applied: u64 = until("no teller is locked", || open()?.incr(key, 0).ok());
        if !(*acknowledged..=acknowledged + unknown).contains(&applied) {
            let known = format!("{acknowledged} were acknowledged and {unknown} unknown");
            return Err(format!("{applied} transfers of {key} are applied, but {known}").into());
        }
    }
    let ([transfers, audits, backups], seconds) = (counts(bank), begun.elapsed().as_secs());
    let unknown: u64 = receipts.iter().map(|it| it.unknown).sum();
    println!("{transfers} transfers in {seconds} s, and {unknown} with an unknown outcome");
    println!("the sum is right in {audits} transactions and {backups} backups; no lock remains");
    Ok(())
}

/// Spreads the faults over the transfers. A transfer, an audit and a backup succeed after each.
fn cause_faults(cluster: &mut Cluster, bank: &Bank, arguments: &Transfers) {
    let steps = arguments.faults as u64 + 1;
    let table = Table::new(&["transfers", "audits", "backups", "              next fault"], steps);
    for number in 0..=arguments.faults {
        let [transfers, audits, backups] = counts(bank);
        let due = arguments.count * (number as u64 + 1) / steps;
        reach(bank, ("a transfer succeeds", &bank.transfers), due.max(transfers + 1));
        reach(bank, ("an audit succeeds", &bank.audits), audits + 1);
        reach(bank, ("a backup succeeds", &bank.backups), backups + 1);
        if let Some(at) = (0..NODES).find(|at| cluster.has_ended(*at)) {
            _ = bank.outcome.set(Err(format!("node {} has ended:\n{}", at + 1, cluster.log(at))));
        }
        if number < arguments.faults && bank.outcome.get().is_none() {
            let [transfers, audits, backups] = counts(bank).map(|count| count.to_string());
            let fault = cause_fault(cluster, number, arguments.partitions);
            table.row(&[transfers, audits, backups, fault]);
        }
        table.step();
    }
}

/// Causes a fault and ends it. Returns its description.
fn cause_fault(cluster: &mut Cluster, number: usize, partitions: usize) -> String {
    let (at, node) = (number % NODES, (number % NODES + 1).to_string());
    match number % 4 {
        0 => {
            cluster.kill(at);
            pause(AWAY);
            cluster.restart(at);
            format!("kill -9 of node {node}")
        }
        1 => {
            let process = Pid::from_raw(cluster.process(at).cast_signed()).expect("it is not 0");
            kill_process(process, Signal::STOP).expect("a child can be signalled");
            pause(AWAY);
            kill_process(process, Signal::CONT).expect("a child can be signalled");
            format!("pause of node {node}")
        }
        2 => {
            change_ring(cluster, &["DRAIN", &node]);
            change_ring(cluster, &["UNDRAIN", &node]);
            format!("moves from and to node {node}")
        }
        _ => {
            let count = (partitions + 1 + number / 4).to_string();
            change_ring(cluster, &["SET", "partitions", &count]);
            format!("resharding to {count}")
        }
    }
}

fn change_ring(cluster: &Cluster, words: &[&str]) {
    let ask = || cmd("RING").arg(words).query(&mut connect(&cluster.url(0)).ok()?).ok();
    settled(cluster, until("the ring takes a change", ask));
}

fn counts(bank: &Bank) -> [u64; 3] {
    [&bank.transfers, &bank.audits, &bank.backups].map(|count| count.load(Ordering::Relaxed))
}

/// Waits until a count has reached a goal, or the run has failed.
fn reach(bank: &Bank, (what, count): (&str, &AtomicU64), goal: u64) {
    let now = || if bank.outcome.get().is_some() { goal } else { count.load(Ordering::Relaxed) };
    let mut before = now();
    while before < goal {
        before = until(what, || Some(now()).filter(|now| *now > before));
    }
}
