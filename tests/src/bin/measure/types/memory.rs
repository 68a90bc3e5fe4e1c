//! Memory of collections: the growth of the resident memory of a new server.

use std::time::Duration;

use driftless_tests::process::resident_bytes;
use redis::ToRedisArgs;

use super::Both;
use super::fill::Filler;
use crate::Failure;
use crate::costs::Server;
use crate::table::{Table, goal, pause};

/// Number of elements of a large collection, and number of small ones in a copy.
const COUNT: u64 = 100_000;
/// Copies that are written before the measurement.
const EARLY: u64 = 5;
/// Bytes that are then written to one string. Buffers and the history of changes have their full
/// size from then on.
const WARM_UP: usize = 100 << 20;
/// Bytes of this string.
const STRING: usize = 10_000;
/// The first id in a medium collection.
const FIRST_ID: u64 = 100_000_000;
/// Its score, a Unix time.
const FIRST_SCORE: u64 = 1_767_225_600;

/// A kind of collection.
struct Load {
    /// One chunk of it.
    chunk: &'static str,
    /// Number of copies that are measured, each with [`COUNT`] chunks. They outweigh buffers, which
    /// vary by up to 10 MB.
    copies: u64,
    /// Writes a copy.
    fill: fn(&mut Filler, u64) -> Result<(), Failure>,
    /// Limit of the bytes for a chunk.
    max_bytes: f64,
    /// Goal for the ratio to Redis 7.0. Other versions need other amounts.
    max_ratio: f64,
}

const LOADS: [Load; 10] = [
    Load {
        chunk: "hash: a field of 18 + 16 bytes",
        copies: 50,
        fill: |filler, copy| filler.hash(&format!("hash{copy}"), COUNT),
        max_bytes: 52.0,
        max_ratio: 0.55,
    },
    Load {
        chunk: "set: a member of 18 bytes",
        copies: 80,
        fill: |filler, copy| filler.set(&format!("set{copy}"), COUNT),
        max_bytes: 33.0,
        max_ratio: 0.5,
    },
    Load {
        chunk: "sorted set: a member of 18 bytes",
        copies: 20,
        fill: |filler, copy| filler.sorted(&format!("zset{copy}"), COUNT, 1_000_000),
        max_bytes: 82.0,
        max_ratio: 0.7,
    },
    Load {
        chunk: "list: an element of 16 bytes",
        copies: 120,
        fill: |filler, copy| filler.list(&format!("list{copy}"), COUNT),
        max_bytes: 21.0,
        max_ratio: 1.2,
    },
    Load {
        chunk: "stream: an entry of three fields",
        copies: 40,
        fill: |filler, copy| filler.stream(&format!("stream{copy}"), COUNT),
        max_bytes: 44.0,
        max_ratio: 1.1,
    },
    Load {
        chunk: "a key with ten fields of 7 + 8 bytes",
        copies: 15,
        fill: |filler, copy| {
            (copy * COUNT..(copy + 1) * COUNT).try_for_each(|key| {
                filler.add("HSET", &format!("key:{key:08}"), 10, |at, command| {
                    command.arg(format!("field{at:02}")).arg(format!("{key:08}"));
                })
            })
        },
        max_bytes: 235.0,
        max_ratio: 0.95,
    },
    Load {
        chunk: "sorted set of 100: an id of 9 digits",
        copies: 80,
        fill: |filler, copy| {
            medium(filler, "ZADD", copy, 100, |at| (FIRST_SCORE + at, FIRST_ID + at))
        },
        max_bytes: 24.0,
        max_ratio: 1.2,
    },
    Load {
        chunk: "set of 500: an id of 9 digits",
        copies: 160,
        fill: |filler, copy| medium(filler, "SADD", copy, 500, |at| FIRST_ID + at),
        max_bytes: 8.0,
        max_ratio: 1.2,
    },
    Load {
        chunk: "list of 200: an id of 9 digits",
        copies: 160,
        fill: |filler, copy| medium(filler, "RPUSH", copy, 200, |at| FIRST_ID + at),
        max_bytes: 14.0,
        max_ratio: 1.2,
    },
    Load {
        chunk: "hash of 200: a field of 8 + 8 bytes",
        copies: 80,
        fill: |filler, copy| {
            medium(filler, "HSET", copy, 200, |at| (format!("field{at:03}"), "value123"))
        },
        max_bytes: 23.0,
        max_ratio: 1.2,
    },
];

/// Prints a table of the rows that contain `text`. Returns the results above their limits.
pub(super) fn run(text: &str) -> Result<Vec<String>, Failure> {
    let loads: Vec<_> = LOADS.into_iter().filter(|load| load.chunk.contains(text)).collect();
    if loads.is_empty() {
        return Err(format!("no row contains `{text}`").into());
    }
    println!("\nbytes of memory; the sorted sets have had ten changes of each score");
    let headings =
        ["                                    ", "redis", "driftless", "limit", "ratio", "goal"];
    let table = Table::new(&headings, 2 * loads.len() as u64);
    let mut over = Vec::new();
    for load in loads {
        table.doing(load.chunk);
        let both = Both::start()?;
        let mut bytes = [0.0; 2];
        for (server, bytes) in both.servers().into_iter().zip(&mut bytes) {
            *bytes = growth(server, &load)? as f64 / (load.copies * COUNT) as f64;
            table.step();
        }
        let [redis, own] = bytes;
        table.row(&[
            format!("{:<36}", load.chunk),
            format!("{redis:.1}"),
            format!("{own:.1}"),
            format!("{:.0}", load.max_bytes),
            format!("{:.2}", own / redis),
            goal(format!("{:.2}", load.max_ratio), own / redis <= load.max_ratio),
        ]);
        if own > load.max_bytes {
            over.push(format!("memory of a {}", load.chunk));
        }
    }
    Ok(over)
}

/// Writes a copy that consists of collections with `len` elements each.
fn medium<E: ToRedisArgs>(
    filler: &mut Filler,
    command: &str,
    copy: u64,
    len: u64,
    element: fn(u64) -> E,
) -> Result<(), Failure> {
    (0..COUNT / len).try_for_each(|key| {
        filler.add(command, &format!("key:{copy}:{key}"), len, |at, command| {
            command.arg(element(at));
        })
    })
}

/// The growth of a server's memory by the copies that are measured.
fn growth(server: Server, load: &Load) -> Result<u64, Failure> {
    let mut filler = Filler::new(server)?;
    (0..EARLY).try_for_each(|copy| (load.fill)(&mut filler, copy))?;
    let text = "x".repeat(STRING);
    for _ in 0..WARM_UP / STRING {
        filler.add("SET", "string", 1, |_, command| {
            command.arg(&text);
        })?;
    }
    filler.flush()?;
    let before = settled_bytes(server);
    (EARLY..EARLY + load.copies).try_for_each(|copy| (load.fill)(&mut filler, copy))?;
    filler.flush()?;
    Ok(settled_bytes(server).saturating_sub(before))
}

/// The memory of a server once it no longer falls. Both return freed memory after a delay.
fn settled_bytes(server: Server) -> u64 {
    loop {
        let before = resident_bytes(server.process);
        pause(Duration::from_secs(1));
        if resident_bytes(server.process) >= before {
            return before;
        }
    }
}
