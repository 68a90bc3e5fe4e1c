//! Processor time of commands for collections of 100,000 elements.

use super::fill::Filler;
use super::{Both, Types};
use crate::Failure;
use crate::costs::Costs;
use crate::table::{Table, goal};

/// Number of elements of each collection.
const ELEMENTS: u64 = 100_000;

/// The key for SADD. It is deleted before each round, because SADD ignores existing members.
const NEW: &str = "new";

/// A command, and the goal for the ratio to Redis. `__rand_int__` becomes a number of 12 digits.
/// LPOP comes after RPUSH, so the list keeps its length. XREADGROUP reads what XADD has added.
const LOADS: [(&str, f64); 11] = [
    ("HSET hash field:__rand_int__ 0123456789abcdef", 0.95),
    ("HGET hash field:__rand_int__", 0.95),
    ("SADD new member__rand_int__", 0.95),
    ("SISMEMBER set member__rand_int__", 0.95),
    ("ZADD zset __rand_int__ member__rand_int__", 0.95),
    ("ZSCORE zset member__rand_int__", 0.95),
    ("ZRANGE zset 50000 50099", 0.95),
    ("RPUSH list 0123456789abcdef", 1.15),
    ("LPOP list", 1.15),
    ("XADD stream * field 0123456789abcdef", 1.0),
    ("XREADGROUP GROUP readers reader COUNT 1 STREAMS stream >", 1.0),
];

/// Prints a table.
pub(super) fn run(arguments: &Types) -> Result<(), Failure> {
    println!("\nredis-benchmark -c 50 -P 16; microseconds of the server's processor time");
    let headings = ["command   ", "redis", "driftless", "ratio", "goal"];
    let table = Table::new(&headings, u64::from(arguments.rounds) * LOADS.len() as u64);
    let both = Both::start()?;
    let servers = both.servers();
    table.doing("filling");
    let mut fillers = [Filler::new(servers[0])?, Filler::new(servers[1])?];
    for filler in &mut fillers {
        filler.hash("hash", ELEMENTS)?;
        filler.set("set", ELEMENTS)?;
        filler.list("list", ELEMENTS)?;
        filler.sorted("zset", ELEMENTS, 0)?;
        filler.add("XGROUP", "CREATE", 1, |_, command| {
            command.arg(&["stream", "readers", "0", "MKSTREAM"]);
        })?;
        filler.flush()?;
    }
    let mut costs = LOADS.map(|_| Costs::default());
    for _ in 0..arguments.rounds {
        for ((command, _), costs) in LOADS.iter().zip(&mut costs) {
            table.doing(command);
            let words: Vec<&str> = command.split(' ').collect();
            let requests = arguments.requests / if words[0] == "ZRANGE" { 10 } else { 1 };
            let range = if words[1] == NEW { 2 * requests } else { ELEMENTS }.to_string();
            for filler in &mut fillers {
                filler.remove(NEW)?;
            }
            let options = ["-P", "16", "-r", &range];
            costs.measure(servers, requests, &[&options, &words[..]].concat())?;
            table.step();
        }
    }
    for ((command, max), costs) in LOADS.iter().zip(&costs) {
        let name = command.split(' ').next().unwrap_or_default();
        let [redis, own] = costs.median();
        let ratio = own / redis;
        table.row(&[
            format!("{name:<10}"),
            format!("{redis:.2}"),
            format!("{own:.2}"),
            format!("{ratio:.2}"),
            goal(format!("{max:.2}"), ratio <= *max),
        ]);
    }
    Ok(())
}
