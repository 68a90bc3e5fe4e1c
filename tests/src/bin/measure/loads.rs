//! The loads of `beside-redis` and `instructions`.

use driftless_tests::info::connect;

use crate::Failure;

/// The number of different keys or members.
pub(crate) const KEYS: u64 = 100_000;
/// Stands for a random number of 12 digits below [`KEYS`].
pub(crate) const RANDOM: &str = "__rand_int__";
const KEY: &str = "key:__rand_int__";

/// A fixed window, as rate limiters use it.
const LIMIT: &str = "
local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return {count, redis.call('PTTL', KEYS[1])}";

/// Adds a job, as queues do.
pub(crate) const JOB: &str = "
local id = redis.call('INCR', KEYS[1])
redis.call('HSET', KEYS[2], 'id', id, 'name', 'mail', 'data', ARGV[1])
redis.call('LPUSH', KEYS[3], id)
redis.call('XADD', KEYS[4], 'MAXLEN', '~', 10000, '*', 'event', 'waiting', 'id', id)
return id";

const LOOP: &str = "local sum = 0 for i = 1, 1000 do sum = sum + i % 7 end return sum";

/// Commands of one kind, on 100,000 keys or members.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    /// A test of `redis-benchmark`, or one that [`Load::arguments`] adds.
    pub(crate) name: &'static str,
    pub(crate) pipeline: u64,
    pub(crate) value_bytes: u64,
}

impl Load {
    pub(crate) const fn new(name: &'static str, pipeline: u64, value_bytes: u64) -> Self {
        Self { name, pipeline, value_bytes }
    }

    /// A read needs the keys of an earlier SET.
    pub(crate) fn is_read(self) -> bool {
        self.name.ends_with("get")
    }

    /// About how many plain commands cost as much as one of these.
    pub(crate) fn weight(self) -> u64 {
        match self.name {
            "job" | "loop" => 10,
            "limit" | "mget" => 4,
            _ => 1,
        }
    }

    /// Prepares the server at a port, and returns the arguments of `redis-benchmark` for it.
    pub(crate) fn arguments(self, port: u16) -> Result<Vec<String>, Failure> {
        let mut client = connect(&format!("redis://127.0.0.1:{port}/"))?;
        if !self.is_read() {
            redis::cmd("FLUSHALL").exec(&mut client)?;
        }
        let command = match self.name {
            "limit" | "job" | "loop" | "xadd" | "mget" => self.command(&mut client)?,
            test => format!("-t {test} -d {}", self.value_bytes),
        };
        let all = format!("-r {KEYS} -P {} {command}", self.pipeline);
        Ok(all.split(' ').map(str::to_owned).collect())
    }

    /// Loads its script, if any, and returns its command. A word may end with [`RANDOM`].
    pub(crate) fn command(self, client: &mut redis::Connection) -> Result<String, Failure> {
        let mut sha = |text| redis::cmd("SCRIPT").arg("LOAD").arg(text).query::<String>(client);
        let value = "x".repeat(self.value_bytes as usize);
        Ok(match self.name {
            "set" => format!("SET {KEY} {value}"),
            "get" => format!("GET {KEY}"),
            "incr" => format!("INCR counter:{RANDOM}"),
            "hset" => format!("HSET myhash element:{RANDOM} {value}"),
            "lpush" => format!("LPUSH mylist {value}"),
            "zadd" => format!("ZADD myzset {RANDOM} element:{RANDOM}"),
            "limit" => format!("EVALSHA {} 1 {KEY} 60000", sha(LIMIT)?),
            "job" => format!("EVALSHA {} 4 id {KEY} waiting events {value}", sha(JOB)?),
            "loop" => format!("EVALSHA {} 0", sha(LOOP)?),
            "xadd" => format!("XADD events MAXLEN ~ 10000 * data {value}"),
            "mget" => format!("MGET {}", [KEY; 10].join(" ")),
            other => return Err(format!("the load {other} has no command").into()),
        })
    }
}
