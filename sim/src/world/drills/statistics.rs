//! Clients of all engines of a node send commands, and INFO has counted them.

use std::collections::BTreeMap;

use super::Outcome;
use super::conversation::{Conversation, Line};
use super::said::Said;
use crate::queue::MS;

/// A command, the start of its answer, and whether it is refused before it runs.
const COMMANDS: [(&str, &str, bool); 9] = [
    ("get drilled", "1", false),
    ("get missing", "nil", false),
    ("set drilled 1", "+OK", false),
    ("ping", "+PONG", false),
    ("client getname", "nil", false),
    ("lpush drilled 1", "-WRONGTYPE", false),
    ("incrby drilled x", "-ERR", false),
    ("get", "-ERR", true),
    ("select 99", "-ERR", false),
];

/// The calls of a command: all that ran, those that were rejected, and those that failed.
type Calls = [u64; 3];

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    let (node, _) = talk.any_place();
    let lines = [(); 3].map(|()| talk.place_at(node)).map(|place| talk.open(place));
    talk.expect(lines[0], "SET drilled 1", "+OK")?;
    let admins =
        (0..talk.world.machines.nodes.len()).map(|node| talk.open((node, 0))).collect::<Vec<_>>();
    admins.iter().try_for_each(|admin| talk.expect(*admin, "CONFIG RESETSTAT", "+OK"))?;
    let (mut calls, mut counts) = (BTreeMap::<String, Calls>::new(), BTreeMap::<&str, u64>::new());
    for _ in 0..30 {
        let (line, (command, answer, is_rejected)) = (talk.pick(&lines), talk.pick(&COMMANDS));
        talk.expect(line, command, &format!("{answer}..."))?;
        let name = command.replace("client ", "client|");
        let own = calls.entry(name.split(' ').next().unwrap_or_default().into()).or_default();
        own[usize::from(is_rejected)] += 1;
        own[2] += u64::from(!is_rejected && answer.starts_with('-'));
        *counts.entry(if answer == "nil" { command } else { answer }).or_default() += 1;
    }
    let info = talk.ask(lines[1], "INFO all")?;
    let count = |of: &str| counts.get(of).copied().unwrap_or(0);
    for (name, [calls, rejected, failed]) in &calls {
        let right =
            format!("calls={calls},usec=...rejected_calls={rejected},failed_calls={failed}");
        has(&info, &format!("cmdstat_{name}"), &right)?;
    }
    for error in ["-ERR", "-WRONGTYPE"].into_iter().filter(|error| count(error) > 0) {
        has(&info, &format!("errorstat_{}", &error[1..]), &format!("count={}", count(error)))?;
    }
    has(&info, "total_error_replies", &(count("-ERR") + count("-WRONGTYPE")).to_string())?;
    has(&info, "connected_clients", "4")?;
    has(&info, "node_id", &(node + 1).to_string())?;
    for name in ["blocked_clients", "pubsub_clients", "tracking_clients", "watching_clients"] {
        has(&info, name, "0")?;
    }
    sizes_are_readable(&info)?;
    for (name, right) in [("keyspace_hits", count("1")), ("keyspace_misses", count("get missing"))]
    {
        has_sum(talk, &admins, name, right)?;
    }
    let partitions = talk.world.machines.partitioning().partitions();
    has_sum(talk, &admins, "driftless_partitions_led", partitions.into())?;
    counts_keys(talk, lines[2])
}

/// Checks a field of INFO.
fn has(info: &Said, name: &str, pattern: &str) -> Outcome {
    let (start, end) = pattern.split_once("...").unwrap_or((pattern, pattern));
    let fits = |got: &&str| got.starts_with(start) && got.ends_with(end);
    let got = info.field(name);
    got.filter(fits).map(drop).ok_or_else(|| format!("INFO has {got:?} as {name}, not {pattern}"))
}

/// Checks the sum of a field over all nodes.
fn has_sum(talk: &mut Conversation<'_>, admins: &[Line], name: &str, right: u64) -> Outcome {
    let mut sum = 0;
    for admin in admins {
        sum += number(&talk.ask(*admin, "INFO stats replication")?, name)?;
    }
    (sum == right).then_some(()).ok_or_else(|| format!("all nodes have {sum} {name}, not {right}"))
}

fn number(info: &Said, name: &str) -> Outcome<u64> {
    info.field(name).and_then(|text| text.parse().ok()).ok_or(format!("INFO has no {name}"))
}

/// A size for people has the largest unit that fits, and two decimals.
fn sizes_are_readable(info: &Said) -> Outcome {
    for name in ["used_memory", "used_memory_peak"] {
        let right = match number(info, name)? {
            bytes @ ..1_024 => format!("{bytes}B"),
            bytes => {
                let unit = bytes.ilog(1_024);
                let hundredths = bytes * 100 / 1_024_u64.pow(unit);
                let letter = ["K", "M", "G"][unit as usize - 1];
                format!("{}.{:02}{letter}", hundredths / 100, hundredths % 100)
            }
        };
        has(info, &format!("{name}_human"), &right)?;
    }
    Ok(())
}

/// INFO counts the keys of the whole cluster, also those without a replica on its node.
fn counts_keys(talk: &mut Conversation<'_>, line: Line) -> Outcome {
    // It waits 200 ms for the other nodes, and may have to ask for one keyspace at a time.
    if talk.hop() > 2 * MS {
        return Ok(());
    }
    let count = talk.chance.between(1, 9);
    talk.expect(line, "SELECT 7", "+OK")?;
    talk.expect(line, "FLUSHDB", "+OK")?;
    (0..count).try_for_each(|number| talk.expect(line, &format!("SET k{number} 1"), "+OK"))?;
    talk.rest();
    has(&talk.ask(line, "INFO keyspace")?, "db7", &format!("keys={count},expires=0"))
}
