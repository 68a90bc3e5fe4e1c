//! `measure restart`: processor time until a killed server serves its keys again.

use std::time::{Duration, Instant};

use driftless_tests::cluster::Cluster;
use driftless_tests::info::connect;
use driftless_tests::process::processor_time;
use redis::{RedisResult, cmd, pipe};

use crate::Failure;
use crate::redis_server::{RedisServer, version_of};
use crate::table::{goal, pause};

/// Commands in one pipeline.
const AT_ONCE: usize = 1_000;
/// The longest time that a server may load its keys.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(10);

#[derive(clap::Args, Debug)]
pub(crate) struct Restart {
    /// Number of keys, each with 64 bytes
    #[arg(long, default_value_t = 10_000_000)]
    keys: u64,
}

pub(crate) fn run(&Restart { keys }: &Restart) -> Result<(), Failure> {
    println!("{keys} keys of 64 bytes, beside {}", version_of("redis-server")?);
    let mut node = Cluster::start(1, &["--fsync", "never"]);
    // The file goes with that cluster.
    let file = node.log_path(0).with_file_name("dump.rdb");
    let url_of = |redis: &RedisServer| format!("redis://{}/", redis.address());

    let redis = RedisServer::start_with(&file)?;
    fill(&url_of(&redis), keys)?;
    let mut connection = connect(&url_of(&redis))?;
    connection.set_read_timeout(Some(TIMEOUT))?;
    cmd("SAVE").exec(&mut connection)?;
    drop(redis);
    let redis = RedisServer::start_with(&file)?;
    let theirs = time_to_serve(&url_of(&redis), redis.server().process, keys)?;
    println!("Redis loads its RDB file in {theirs:.1} s of processor time");
    drop(redis);

    fill(&node.url(0), keys)?;
    node.kill(0);
    node.restart(0);
    let own = time_to_serve(&node.url(0), node.process(0), keys)?;
    let less = goal("less", own < theirs);
    println!("a node loads its snapshot and its log in {own:.1} s; the goal is {less}");
    Ok(())
}

fn fill(url: &str, keys: u64) -> RedisResult<()> {
    let mut connection = connect(url)?;
    for first in (0..keys).step_by(AT_ONCE) {
        let mut commands = pipe();
        for key in (first..keys).take(AT_ONCE) {
            let value = format!("{:016x}", key.wrapping_mul(0x9E37_79B9_7F4A_7C15)).repeat(4);
            commands.set(format!("key:{key:012}"), value).ignore();
        }
        commands.exec(&mut connection)?;
    }
    Ok(())
}

/// The seconds of processor time of a process when it first counts its keys.
pub(crate) fn time_to_serve(url: &str, process: u32, keys: u64) -> Result<f64, Failure> {
    let begun = Instant::now();
    loop {
        match connect(url).and_then(|mut it| cmd("DBSIZE").query::<u64>(&mut it)) {
            Ok(count) if count == keys => return Ok(processor_time(process).as_secs_f64()),
            Ok(count) => return Err(format!("{count} of {keys} keys are back").into()),
            Err(error) if begun.elapsed() > TIMEOUT => return Err(error.into()),
            Err(_) => pause(Duration::from_millis(50)),
        }
    }
}
