//! `measure beside-redis --ordinary`: what a command costs if its client waits for each reply.

use std::process::Command;

use driftless_tests::info::Info;
use driftless_tests::process::wake_ups;

use super::setting::{Contenders, Setting};
use super::{BesideRedis, median_costs, ratio};
use crate::Failure;
use crate::costs::{Service, benchmark, speed_of};
use crate::redis_server::version_of;
use crate::table::{Table, goal};

/// The commands of each client, up to [`MAX_REQUESTS`] in all.
const REQUESTS: u64 = 2_000;
const MAX_REQUESTS: u64 = 30_000;
/// The event of `perf` for a system call.
const SYSTEM_CALL: &str = "raw_syscalls:sys_enter";

/// A load, and its goals: the CPU time as a multiple of that of Redis.
struct Row {
    command: &'static str,
    clients: u64,
    at_leader: f64,
    at_follower: f64,
}

/// GET reads the keys of SET.
const ROWS: [Row; 5] = [
    Row { command: "set", clients: 1, at_leader: 1.2, at_follower: 1.5 },
    Row { command: "set", clients: 8, at_leader: 1.0, at_follower: 1.2 },
    Row { command: "set", clients: 50, at_leader: 0.9, at_follower: 1.1 },
    Row { command: "get", clients: 1, at_leader: 1.0, at_follower: 3.5 },
    Row { command: "get", clients: 50, at_leader: 0.9, at_follower: 1.2 },
];

impl Row {
    fn options(&self) -> String {
        format!("-t {} -c {} -d 64 -r 10000", self.command, self.clients)
    }
}

pub(super) fn run(arguments: &BesideRedis) -> Result<(), Failure> {
    version_of("redis-benchmark")?;
    version_of("perf").map_err(|_| "the count of system calls needs `perf`")?;
    for setting in [Setting::Replicated, Setting::AtFollower] {
        let contenders = Contenders::start(setting, arguments)?;
        println!("\n{}", setting.description());
        show_counts(&contenders)?;
        show_costs(&contenders, setting, arguments)?;
    }
    Ok(())
}

/// Shows the counts of all processes together, for a command of a lone client.
fn show_counts(contenders: &Contenders) -> Result<(), Failure> {
    let headings = ["lone command", "          server", "system calls", "wake-ups", "messages"];
    let table = Table::new(&headings, 0);
    let each = |count: u64| format!("{:.1}", count as f64 / REQUESTS as f64);
    for row in ROWS.iter().filter(|row| row.clients == 1) {
        let options = row.options();
        let options: Vec<&str> = options.split(' ').collect();
        let servers = contenders.names().into_iter().zip(contenders.services());
        for ((name, service), urls) in servers.zip(contenders.node_urls()) {
            // This also shows that the server answers without errors.
            speed_of(service.port, REQUESTS / 10, &options)?;
            let woken = || service.processes.iter().map(|it| wake_ups(*it)).sum::<u64>();
            let messages_before = messages(&urls)?;
            let woken_before = woken();
            let calls = system_calls(&service, &benchmark(service.port, REQUESTS, &options))?;
            let woken = woken().saturating_sub(woken_before);
            let messages = messages(&urls)? - messages_before;
            let messages = if urls.is_empty() { String::new() } else { each(messages) };
            table.row(&[row.command, name, &each(calls), &each(woken), &messages]);
        }
    }
    Ok(())
}

/// The messages that nodes of Driftless have received from each other, with their heartbeats.
fn messages(urls: &[String]) -> Result<u64, Failure> {
    urls.iter().map(|url| Ok(Info::ask(url)?.number("driftless_messages_received"))).sum()
}

/// Runs a load, and returns the system calls of the service. The kernel counts them: `strace` would
/// slow the load down, so that timers would cause more calls for each command.
fn system_calls(service: &Service, load: &Command) -> Result<u64, Failure> {
    let processes: Vec<String> = service.processes.iter().map(u32::to_string).collect();
    let mut perf = Command::new("perf");
    perf.args(["stat", "-x,", "-e", SYSTEM_CALL, "-p", &processes.join(","), "--"]);
    let output = perf.arg(load.get_program()).args(load.get_args()).output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    let row = said.lines().find(|line| output.status.success() && line.contains(SYSTEM_CALL));
    let calls = row.and_then(|row| row.split(',').next()?.parse().ok());
    calls.ok_or_else(|| format!("perf cannot count system calls, which needs root: {said}").into())
}

/// Shows the CPU times of each load, in the round with the median ratio.
fn show_costs(
    contenders: &Contenders,
    setting: Setting,
    arguments: &BesideRedis,
) -> Result<(), Failure> {
    let names: Vec<String> = contenders.names().iter().map(|it| format!("{it:>12}")).collect();
    let mut headings = vec!["CPU us of a command"];
    headings.extend(names.iter().map(String::as_str).chain(["ratio", "goal"]));
    let table = Table::new(&headings, ROWS.len() as u64);
    for row in &ROWS {
        let options = row.options();
        let options: Vec<&str> = options.split(' ').collect();
        let requests = (REQUESTS * row.clients).min(MAX_REQUESTS);
        let costs = median_costs(&contenders.services(), requests, &options, arguments.rounds)?;
        let max = if setting == Setting::AtFollower { row.at_follower } else { row.at_leader };
        let ratio = ratio(&costs);
        let mut cells = vec![format!("{} -c {}", row.command, row.clients)];
        cells.extend(costs.iter().map(|cost| format!("{cost:.1}")));
        cells.push(format!("{ratio:.2}"));
        cells.push(match arguments.baseline {
            Some(_) => String::new(),
            None => goal(format!("{max:.1}"), ratio <= max),
        });
        table.row(&cells);
        table.step();
    }
    Ok(())
}
