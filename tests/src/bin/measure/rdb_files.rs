//! `measure rdb-files`: keys of all types go from Redis into three nodes by an RDB file, and back.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use driftless::system::memory_of;
use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::info::connect;
use redis::{Connection, Value};

use crate::Failure;
use crate::dump_restore::{command, comparable};
use crate::redis_server::{RedisServer, version_of};

#[derive(clap::Args, Debug)]
pub(crate) struct RdbFiles {
    /// Number of keys
    #[arg(long, default_value_t = 1_000_000)]
    keys: usize,
}

/// For each type: the commands that make a key, and those that show it. `k` stands for the key, and
/// `#` for its number.
const TYPES: [(&[&str], &[&str]); 6] = [
    (&["SET k value-#"], &["GET k"]),
    (&["RPUSH k a # c"], &["LRANGE k 0 -1"]),
    (&["SADD k # m#"], &["SMEMBERS k"]),
    (&["ZADD k #.1 m -inf n"], &["ZRANGE k 0 -1 WITHSCORES"]),
    (
        &["HSET k a # b v", "HPEXPIREAT k 4000000000000 FIELDS 1 a"],
        &["HGETALL k", "HPEXPIRETIME k FIELDS 2 a b"],
    ),
    (
        &["XADD k 1-# a #", "XGROUP CREATE k g 0", "XCLAIM k g ann 0 1-# FORCE"],
        &["XINFO STREAM k FULL"],
    ),
];
/// Keys in one pipeline.
const BATCH: usize = 500;
/// By this much, the client's memory may grow with ten times the keys.
const GROWTH_BYTES: u64 = 4 << 20;

pub(crate) fn run(arguments: &RdbFiles) -> Result<(), Failure> {
    println!("beside {}", version_of("redis-server")?);
    let cluster = Cluster::start(3, &["--fsync", "never", "--partitions", "4"]);
    let mut own = until("the nodes serve", || {
        connect(&cluster.url(0))
            .ok()
            .and_then(|mut it| command("FLUSHALL").exec(&mut it).ok().map(|()| it))
    });
    let file = cluster.log_path(0).with_file_name("dump.rdb");
    let port = cluster.address(0).port();
    let source = RedisServer::start_with(&file)?;
    let mut redis = connect(&format!("redis://{}/", source.address()))?;
    let mut peaks = Vec::new();
    for keys in [arguments.keys / 10, arguments.keys] {
        command("FLUSHALL").exec(&mut redis)?;
        ask(&mut redis, 0..keys, making)?;
        command("SAVE").exec(&mut redis)?;
        let bytes = fs::metadata(&file)?.len();
        let peak = client(port, "--load", &file)?;
        println!("{keys} keys in {bytes} bytes are loaded with {} KB of memory", peak >> 10);
        peaks.push(peak);
    }
    compare(&mut redis, &mut own, arguments.keys)?;
    client(port, "--save", &file)?;
    let target = RedisServer::start_with(&file)?;
    let mut back = until("Redis has read the file", || {
        connect(&format!("redis://{}/", target.address()))
            .ok()
            .and_then(|mut it| command("DBSIZE").exec(&mut it).ok().map(|()| it))
    });
    compare(&mut redis, &mut back, arguments.keys)?;
    println!("all keys and deadlines are equal, in the nodes and back in Redis");
    if peaks[1] > peaks[0] + GROWTH_BYTES {
        return Err("the memory of the client grows with the keys".into());
    }
    Ok(())
}

pub(crate) fn making(number: usize) -> Vec<&'static str> {
    let deadline = number.is_multiple_of(5).then_some("PEXPIREAT k 4000000000707");
    TYPES[number % TYPES.len()].0.iter().copied().chain(deadline).collect()
}

fn showing(number: usize) -> Vec<&'static str> {
    [TYPES[number % TYPES.len()].1, &["PEXPIRETIME k"]].concat()
}

/// Runs the lines of some keys, and passes on no reply.
pub(crate) fn ask(
    connection: &mut Connection,
    numbers: std::ops::Range<usize>,
    lines: fn(usize) -> Vec<&'static str>,
) -> Result<(), Failure> {
    numbers.clone().step_by(BATCH).try_for_each(|first| {
        replies(connection, first..numbers.end.min(first + BATCH), lines).map(drop)
    })
}

/// The replies to the lines of some keys, each with the number of its key.
fn replies(
    connection: &mut Connection,
    numbers: std::ops::Range<usize>,
    lines: fn(usize) -> Vec<&'static str>,
) -> Result<Vec<(usize, Vec<String>)>, Failure> {
    let all: Vec<_> =
        numbers.flat_map(|at| lines(at).into_iter().map(move |it| (at, it))).collect();
    let mut pipeline = redis::pipe();
    for (number, line) in &all {
        let line = line.replacen(" k", " key:#", 1).replace('#', &number.to_string());
        pipeline.add_command(command(&line));
    }
    let replies: Vec<Value> = pipeline.query(connection)?;
    Ok(all.iter().zip(replies).map(|((at, line), it)| (*at, comparable(line, it))).collect())
}

fn compare(one: &mut Connection, other: &mut Connection, keys: usize) -> Result<(), Failure> {
    for first in (0..keys).step_by(BATCH) {
        let numbers = first..keys.min(first + BATCH);
        let wanted = replies(one, numbers.clone(), showing)?;
        let found = replies(other, numbers, showing)?;
        if let Some((wanted, found)) = wanted.iter().zip(&found).find(|(a, b)| a != b) {
            return Err(format!("key:{} has {:?}, not {:?}", wanted.0, found.1, wanted.1).into());
        }
    }
    let found: usize = command("DBSIZE").query(other)?;
    if found == keys { Ok(()) } else { Err(format!("there are {found} keys, not {keys}").into()) }
}

/// Runs the client, and returns its peak memory in bytes.
fn client(port: u16, flag: &str, file: &Path) -> Result<u64, Failure> {
    let mut child =
        Command::new(binary()).args(["cli", "-p", &port.to_string(), flag]).arg(file).spawn()?;
    let mut peak = 0;
    loop {
        peak = memory_of(child.id()).map_or(peak, |memory| memory.peak);
        match child.try_wait()? {
            Some(status) if status.success() => return Ok(peak),
            Some(_) => return Err(format!("cli {flag} has failed").into()),
            None => std::thread::park_timeout(Duration::from_millis(10)),
        }
    }
}
