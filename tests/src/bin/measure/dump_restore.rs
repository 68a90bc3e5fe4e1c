//! `measure dump-restore`: values travel by DUMP and RESTORE to redis-server and back.

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use redis::{Connection, RedisResult, Value, cmd};

use crate::Failure;
use crate::redis_server::{RedisServer, version_of};
use crate::table::Table;

#[derive(clap::Args, Debug)]
pub(crate) struct DumpRestore {
    /// Number of elements of a large value
    #[arg(long, default_value_t = 100_000)]
    large: usize,
}

/// A kind of value.
struct Case {
    name: &'static str,
    /// Commands that add an element. `#` stands for its number, and `?` for one of [`words`].
    each: &'static [&'static str],
    /// Commands that follow the last element.
    then: &'static [&'static str],
    /// Commands that show the whole value.
    reads: &'static [&'static str],
}

const HASH: &[&str] = &["HGETALL k", "HPEXPIRETIME k FIELDS 3 f1 f2 f3"];
const ENTRIES: &[&str] = &["XADD k #-1 a ? b #", "XADD k #-2 f# ?"];
const STREAM: &[&str] = &["XINFO STREAM k FULL COUNT 0"];

const CASES: &[Case] = &[
    Case { name: "string", each: &["APPEND k ?"], then: &[], reads: &["GET k"] },
    Case { name: "integer", each: &["INCRBY k -#"], then: &[], reads: &["GET k"] },
    Case { name: "list", each: &["RPUSH k ?"], then: &[], reads: &["LRANGE k 0 -1"] },
    Case { name: "set", each: &["SADD k m# ?"], then: &[], reads: &["SMEMBERS k"] },
    Case { name: "set of integers", each: &["SADD k -#"], then: &[], reads: &["SMEMBERS k"] },
    Case {
        name: "sorted set",
        each: &["ZADD k #.1 m# -# ?"],
        then: &["ZADD k -inf low inf high 1e-300 tiny"],
        reads: &["ZRANGE k 0 -1 WITHSCORES"],
    },
    Case { name: "hash", each: &["HSET k f# ?"], then: &[], reads: HASH },
    Case {
        name: "hash with deadlines",
        each: &["HSET k f# ?", "HPEXPIREAT k 4000000000000 FIELDS 1 f#"],
        then: &["HPERSIST k FIELDS 1 f2", "HPEXPIREAT k 4000000000707 FIELDS 1 f3"],
        reads: HASH,
    },
    Case { name: "stream", each: ENTRIES, then: &[], reads: STREAM },
    Case { name: "empty stream", each: ENTRIES, then: &["XTRIM k MAXLEN 0"], reads: STREAM },
    Case {
        name: "stream with groups",
        each: ENTRIES,
        then: &[
            "XGROUP CREATE k idle $",
            "XGROUP CREATE k busy 0",
            "XREADGROUP GROUP busy one COUNT 3 STREAMS k >",
            "XREADGROUP GROUP busy two COUNT 50000 STREAMS k >",
            "XGROUP CREATECONSUMER k busy three",
            "XCLAIM k busy two 0 1-1 RETRYCOUNT 7",
            "XACK k busy 2-1",
            "XDEL k 1-2 3-1",
        ],
        reads: STREAM,
    },
];

/// Elements of a small value, which Redis packs.
const SMALL: usize = 5;

pub(crate) fn run(arguments: &DumpRestore) -> Result<(), Failure> {
    println!("beside {}", version_of("redis-server")?);
    let server = RedisServer::start()?;
    let cluster = Cluster::start(1, &["--fsync", "never"]);
    let mut redis = connect(&format!("redis://{}/", server.address()))?;
    let mut own = until("the node serves", || connect(&cluster.url(0)).ok());
    // By default, Redis believes the packed parts of a payload.
    send(&mut redis, "CONFIG SET sanitize-dump-payload yes")?;
    let headings = ["value              ", "elements", "bytes to Redis", "bytes from Redis"];
    let table = Table::new(&headings, 2 * CASES.len() as u64);
    for (case, count) in CASES.iter().flat_map(|case| [(case, SMALL), (case, arguments.large)]) {
        let failed =
            |way: &str, why: Failure| format!("{} of {count} {way} Redis: {why}", case.name);
        let to = case.carry(count, &mut own, &mut redis).map_err(|why| failed("to", why))?;
        let from = case.carry(count, &mut redis, &mut own).map_err(|why| failed("from", why))?;
        table.row(&[
            format!("{:<19}", case.name),
            count.to_string(),
            to.to_string(),
            from.to_string(),
        ]);
        table.step();
    }
    drop(table);
    println!("all values are equal");
    Ok(())
}

impl Case {
    /// Makes the value at one server, and restores it at the other. Returns the payload's length.
    fn carry(
        &self,
        count: usize,
        from: &mut Connection,
        to: &mut Connection,
    ) -> Result<usize, Failure> {
        send(from, "DEL k")?;
        let mut pipeline = redis::pipe();
        for (number, word) in (1..=count).zip(words(count).iter().cycle()) {
            for line in self.each {
                let line = line.replace('#', &number.to_string()).replace('?', word);
                pipeline.add_command(command(&line));
            }
            if number % 1000 == 0 || number == count {
                std::mem::take(&mut pipeline).exec(from)?;
            }
        }
        self.then.iter().try_for_each(|line| send(from, line).map(drop))?;
        let payload: Vec<u8> = command("DUMP k").query(from)?;
        command("RESTORE k 0").arg(&payload).arg("REPLACE").exec(to)?;
        for line in self.reads {
            if comparable(line, send(from, line)?) != comparable(line, send(to, line)?) {
                return Err(format!("the answers to {line} differ").into());
            }
        }
        Ok(payload.len())
    }
}

/// Words of each encoding. Long ones would keep Redis from packing a small value.
fn words(count: usize) -> Vec<String> {
    let mut words = ["7", "word", "-70000", "\0\r\né", "9223372036854775807", "", "01"]
        .map(String::from)
        .to_vec();
    if count > SMALL {
        words.extend((0..200).map(|number| (number * number * number).to_string()));
        words.extend([64, 4096, 20_000].map(|len| "long".repeat(len / 4)));
    }
    words
}

/// Drops the parts of XINFO that show how a stream is stored, or that only Redis 8 has.
fn without_internals(reply: Value) -> Value {
    const INTERNAL: [&str; 5] = ["radix-tree-", "idmp-", "pids-", "iids-", "nacked-"];
    let Value::Array(values) = reply else { return reply };
    let mut values = values.into_iter();
    let mut kept = Vec::new();
    while let Some(value) = values.next() {
        match &value {
            Value::BulkString(name)
                if INTERNAL.iter().any(|it| name.starts_with(it.as_bytes())) =>
            {
                values.next();
            }
            _ => kept.push(without_internals(value)),
        }
    }
    Value::Array(kept)
}

pub(crate) fn command(line: &str) -> redis::Cmd {
    let mut words = line.split(' ');
    let mut command = cmd(words.next().expect("a command has a name"));
    command.arg(words.collect::<Vec<_>>());
    command
}

fn send(connection: &mut Connection, line: &str) -> RedisResult<Value> {
    command(line).query(connection)
}

/// A reply without what may differ: the order of sets and hashes.
pub(crate) fn comparable(line: &str, reply: Value) -> Vec<String> {
    let together = match line {
        "SMEMBERS k" => 1,
        "HGETALL k" => 2,
        _ => return vec![format!("{:?}", without_internals(reply))],
    };
    let elements = reply.into_sequence().unwrap_or_default();
    let mut all: Vec<String> = elements.chunks(together).map(|it| format!("{it:?}")).collect();
    all.sort_unstable();
    all
}
