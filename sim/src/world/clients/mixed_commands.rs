//! A workload of all kinds of commands, in several keyspaces. The checker `Replay` compares it with
//! a model of the whole partition.

use driftless_core::rng::Chance;

use super::reply::Answer;
use crate::check::{Moment, OperationId, Reply};
use crate::world::World;
use crate::world::faults::memory_corruption::CORRUPTIBLE;

/// Number of keyspaces in use.
const KEYSPACES: usize = 3;

/// Number of members and fields that clients name, less one.
const MEMBERS: u64 = 30;

/// The keyspace that a client selects.
pub(super) fn keyspace_of(client: usize) -> u8 {
    (client % KEYSPACES) as u8
}

impl World {
    /// Selects the keyspace of a newly connected client.
    pub(super) fn select(&mut self, client: usize) {
        let keyspace = keyspace_of(client).to_string();
        let words: &[&[u8]] = &[b"SELECT", keyspace.as_bytes()];
        self.send_command(client, words, (OperationId(0), 0), String::new());
    }

    /// Sends a command that reads or changes any number of keys.
    pub(super) fn send_mixed_command(&mut self, client: usize) {
        let value = self.value();
        let value = String::from_utf8_lossy(&value);
        let wall = self.nodes[0].clock.read(self.now).wall.0;
        let (keys, reads) = (self.options.workload.keys.min(8), self.options.workload.reads);
        let chance = &mut self.chances.workload;
        let line = if chance.chance(reads, 100) {
            read(chance, keys, &self.clients[client].cursor)
        } else {
            write(chance, keys, &value, (keyspace_of(client), wall))
        };
        let parts: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        self.send_command(client, &parts, (OperationId(0), 0), String::new());
    }

    /// A client gets an answer.
    pub(super) fn mixed_command_answered(&mut self, client: usize, answer: &Answer) {
        self.checkers.command_answered(Moment(self.now), client as u32, answer.elements());
        if let Answer::Many(elements) = answer
            && let Some(Reply::Value(cursor)) = elements.first()
            && cursor.iter().all(u8::is_ascii_digit)
        {
            // Only the reply to SCAN is an array that begins with a number.
            self.clients[client].cursor = String::from_utf8_lossy(cursor).into_owned();
        }
    }

    /// Compares the keys of a node's replicas with the model.
    pub(in crate::world) fn compare_keys(&mut self, node: usize) {
        let engines = self.nodes[node].threads.iter().filter_map(|thread| thread.engine.as_ref());
        for engine in engines {
            for view in engine.partitions().filter_map(|partition| engine.view(partition)) {
                self.checkers.compare_keys(&view, CORRUPTIBLE);
            }
        }
    }
}

/// The first letters of keys, one for each type of value: strings, lists, sets, hashes, sorted
/// sets.
const TYPES: [char; 5] = ['p', 'L', 'S', 'H', 'Z'];

fn name(chance: &mut Chance, keys: u64) -> String {
    format!("p{}", chance.up_to(keys))
}

/// Two keys that may hold values of the same type.
fn alike(chance: &mut Chance, keys: u64) -> (String, String) {
    let letter = TYPES[chance.up_to(TYPES.len() as u64 - 1) as usize];
    let mut name = || format!("{letter}{}", chance.up_to(keys));
    (name(), name())
}

fn read_collection(chance: &mut Chance, keys: u64) -> String {
    let (key, member) = (chance.up_to(keys), chance.up_to(MEMBERS));
    match chance.up_to(9) {
        0 => format!("LLEN L{key}"),
        1 | 2 => format!("LRANGE L{key} 0 -1"),
        3 => format!("SCARD S{key}"),
        4 => format!("SMEMBERS S{key}"),
        5 => format!("HGET H{key} {member}"),
        6 => format!("HGETALL H{key}"),
        7 => format!("ZSCORE Z{key} {member}"),
        _ => format!("ZRANGE Z{key} 0 -1"),
    }
}

fn write_collection(chance: &mut Chance, keys: u64, value: &str) -> String {
    let (key, member, number) = (chance.up_to(keys), chance.up_to(MEMBERS), chance.up_to(9));
    match chance.up_to(20) {
        0..=2 => format!("RPUSH L{key} {value} {number}"),
        3 => format!("LPUSH L{key} {value}"),
        4 => format!("LPOP L{key}"),
        5 => format!("RPOP L{key}"),
        6 => format!("LREM L{key} 1 {number}"),
        7 => format!("LTRIM L{key} {number} -1"),
        8..=10 => format!("SADD S{key} {member} {value}"),
        11 => format!("SREM S{key} {member} {number}"),
        12..=14 => format!("HSET H{key} {member} {value}"),
        15 => format!("HDEL H{key} {member}"),
        // Other commands set no fields of these names.
        16 => format!("HINCRBY H{key} n{number} {number}"),
        17 | 18 => format!("ZADD Z{key} {number} {member}"),
        19 => format!("ZINCRBY Z{key} {number} {member}"),
        _ => format!("ZREM Z{key} {member}"),
    }
}

fn read(chance: &mut Chance, keys: u64, cursor: &str) -> String {
    if chance.chance(1, 2) {
        return read_collection(chance, keys);
    }
    let (a, b, c) = (name(chance, keys), name(chance, keys), name(chance, keys));
    match chance.up_to(13) {
        0 => "DBSIZE".into(),
        1 => "KEYS *".into(),
        2 => "RANDOMKEY".into(),
        3..=5 => format!("SCAN {cursor} COUNT {}", chance.between(1, 4)),
        6 => format!("EXISTS {a} {b} {c}"),
        7 => format!("PEXPIRETIME {a}"),
        8 => format!("STRLEN {a}"),
        9 => format!("GETRANGE {a} {} -1", chance.up_to(20)),
        10..=12 => format!("MGET {a} {b} {c}"),
        _ => format!("GET {a}"),
    }
}

fn write(chance: &mut Chance, keys: u64, value: &str, (keyspace, wall): (u8, u64)) -> String {
    if chance.chance(1, 2) {
        return write_collection(chance, keys, value);
    }
    let (a, b) = (name(chance, keys), name(chance, keys));
    let (c, d) = alike(chance, keys);
    let span = pick_span(chance);
    let at = wall + span;
    match chance.up_to(39) {
        0 => format!("SET {a} {value} PX {span}"),
        1 => format!("SET {a} {value} PXAT {at}"),
        2 => format!("SET {a} {value} NX PX {span}"),
        3 => format!("SET {a} {value} XX GET"),
        4 => format!("SET {a} {value} KEEPTTL"),
        5 => format!("SETNX {a} {value}"),
        6 => format!("GETSET {a} {value}"),
        7 => format!("GETDEL {a}"),
        8 | 9 => format!("INCRBY {a} {}", chance.between(1, 9)),
        10 => format!("SET {a} {}", chance.up_to(9)),
        11 | 12 => format!("APPEND {a} {value}"),
        13 | 14 => format!("SETRANGE {a} {} {value}", chance.up_to(20)),
        15 => format!("MSET {a} {value} {b} 1"),
        16..=18 => format!("MSETNX {a} {value} {b} {value}"),
        19 | 20 => format!("RENAME {c} {d}"),
        21 => format!("RENAMENX {c} {d}"),
        // `COPY` always goes to another keyspace, so never onto the same key.
        22..=25 => {
            let other = (usize::from(keyspace) + 1) % KEYSPACES;
            let replace = if chance.chance(1, 2) { " REPLACE" } else { "" };
            format!("COPY {c} {d} DB {other}{replace}")
        }
        26 => format!("PERSIST {c}"),
        27 | 28 => format!("PEXPIRE {c} {span}"),
        29 => format!("PEXPIREAT {c} {at}"),
        30 => format!("GETEX {a} PERSIST"),
        31 => format!("GETEX {a} PX {span}"),
        32 => format!("GETEX {a}"),
        33 => format!("DEL {c} {d}"),
        34 if chance.chance(1, 3) => "FLUSHDB".into(),
        35 if chance.chance(1, 3) => "FLUSHALL".into(),
        36..=38 => write_of_a_later_level(chance, (&a, &b), value, span),
        _ => format!("SET {a} {value}"),
    }
}

/// A write for which the cluster must raise its level first.
fn write_of_a_later_level(
    chance: &mut Chance,
    (a, b): (&str, &str),
    value: &str,
    span: u64,
) -> String {
    let number = chance.up_to(9);
    match chance.up_to(6) {
        // These bits leave the value text, but no number.
        0 | 1 => format!("SETBIT {a} {} {}", 8 * (20 + number) + chance.between(1, 7), number % 2),
        2 => format!("SET {a} {value} IFEQ {number}"),
        3 => format!("SET {a} {number} IFNE {number} GET"),
        4 => format!("DELEX {a} IFNE {number}"),
        5 => format!("MSETEX 2 {a} {value} {b} {number} PX {span}"),
        _ => format!("MSETEX 2 {a} {value} {b} {number} XX KEEPTTL"),
    }
}

/// A random time to live, in milliseconds.
fn pick_span(chance: &mut Chance) -> u64 {
    let longest = [200, 4_000, 3_600_000][chance.up_to(2) as usize];
    chance.between(1, longest)
}
