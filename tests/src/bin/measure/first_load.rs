//! `measure first-load`: processor time until `redis-server` serves the keys of a dump, for Redis
//! and for Driftless. The second start of Driftless reads its own snapshot instead.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use driftless_tests::cluster::Cluster;
use driftless_tests::info::connect;
use redis::cmd;

use crate::Failure;
use crate::harness::Program;
use crate::redis_server::{RedisServer, version_of};
use crate::restart::{TIMEOUT, time_to_serve};
use crate::table::{Table, goal};

/// Each kind of keys, with the script that writes the key number `i`.
const KINDS: [(&str, &str); 2] = [
    (
        "strings of 64 bytes",
        "redis.call('SET', string.format('key:%012d', i),
                    string.sub(redis.sha1hex(i) .. redis.sha1hex(-i), 1, 64))",
    ),
    (
        "hashes of 10 fields",
        "local words = {}
         for field = 0, 9 do
           words[#words + 1] = 'field' .. field
           words[#words + 1] = 'value ' .. (i * 7919 + field * 104729) % 1000003
         end
         redis.call('HSET', 'user:' .. i, unpack(words))",
    ),
];
/// The goal for a first load, relative to Redis.
const MAX_RATIO: f64 = 1.5;
/// With a rule, Driftless stores its keys. No run lasts long enough for a save.
const DURABLE: [&str; 2] = ["--save", "86400 1"];

#[derive(clap::Args, Debug)]
pub(crate) struct FirstLoad {
    /// Number of keys of each kind
    #[arg(long, default_value_t = 1_000_000)]
    keys: u64,
    /// Loads by each server, of which the median counts
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
    #[command(flatten)]
    pub(crate) program: Program,
}

pub(crate) fn run(&FirstLoad { keys, rounds, ref program }: &FirstLoad) -> Result<(), Failure> {
    println!("Seconds of processor time for {keys} keys, beside {}", version_of("redis-server")?);
    // The files go with that cluster.
    let place = Cluster::reserved(1);
    let dir = place.data_dir(0);
    fs::create_dir_all(&dir)?;
    let (dump, own) = (dir.join("dump.rdb"), dir.join("redis-server"));
    symlink(program.path().canonicalize()?, &own)?;
    let headings = ["               keys", "Redis", "first load", "ratio", "next start", "ratio"];
    let table = Table::new(&headings, KINDS.len() as u64);
    let mut worst: f64 = 0.0;
    for (kind, script) in KINDS {
        write_dump(&dump, script, keys)?;
        let mut times = [const { Vec::new() }; 3];
        for _ in 0..rounds {
            for (times, program) in times.iter_mut().zip([Path::new("redis-server"), &own, &own]) {
                let server = RedisServer::start_program(program, &dump, &DURABLE)?;
                let url = format!("redis://{}/", server.address());
                times.push(time_to_serve(&url, server.server().process, keys)?);
            }
            fs::remove_dir_all(dir.join("driftless"))?;
        }
        let [redis, first, next] = times.map(|mut times| {
            times.sort_by(f64::total_cmp);
            times[times.len() / 2]
        });
        let numbers = [redis, first, first / redis, next, next / redis];
        table.row(&[&[kind.to_owned()][..], &numbers.map(|it| format!("{it:.2}"))].concat());
        table.step();
        worst = worst.max(first / redis);
        fs::remove_file(&dump)?;
    }
    println!("The goal for a first load is {}", goal(MAX_RATIO, worst <= MAX_RATIO));
    Ok(())
}

fn write_dump(file: &Path, script: &str, keys: u64) -> Result<(), Failure> {
    let redis = RedisServer::start_with(file)?;
    let mut connection = connect(&format!("redis://{}/", redis.address()))?;
    connection.set_read_timeout(Some(TIMEOUT))?;
    cmd("EVAL").arg(format!("for i = 1, {keys} do {script} end")).arg(0).exec(&mut connection)?;
    Ok(cmd("SAVE").exec(&mut connection)?)
}
