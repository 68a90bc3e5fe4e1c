//! The usual workload: commands on a few contended strings, which the history records.

use crate::check::{Call, Kind, OperationId, token};
use crate::connections::Clients;
use crate::fault::Fault;
use crate::machines::memory_corruption::CORRUPTIBLE;
use crate::workload::mixed::Mixed;
use crate::workload::mixed::journals::{use_journal, wants_journal};
use crate::workload::mixed::other_commands::send_large_value;
use crate::workload::mixed::permanent_keys::{wants_permanent_keys, write_one_of};
use crate::workload::mixed::scripts::{send_in_script, wants_script};
use crate::workload::mixed::users::send_user_command;

impl Mixed {
    /// Sends a command, or several.
    pub(crate) fn ask(&mut self, client: usize, clients: &mut Clients<'_>) {
        if self.send_other_command(client, clients) {
            return;
        }
        let workload = &clients.options.workload;
        let rng = &mut clients.machines.rngs.workload;
        if workload.users > 0 && rng.chance(workload.users, 100) {
            return send_user_command(client, clients);
        }
        if clients.options.may(Fault::MemoryCorruption) && rng.chance(1, 20) {
            // These keys are written once and never read: wrong values of them do not disturb the
            // history.
            let name = format!("{CORRUPTIBLE}{}", clients.connections.tokens);
            return ask_one(client, Kind::Set, &name, true, 0, clients);
        }
        if workload.large_bytes > 0 && rng.chance(1, 20) {
            return send_large_value(client, clients);
        }
        if workload.mixed_commands {
            // The history could not explain a key that FLUSHALL or an eviction removes.
            let words: &[&[u8]] = if rng.chance(1, 2) { &[b"INCR", b"n"] } else { &[b"GET", b"n"] };
            return clients.send_command(client, words, (OperationId(0), 0), String::new());
        }
        if wants_journal(clients) {
            return use_journal(client, clients);
        }
        if wants_permanent_keys(client, clients) {
            return self.use_permanent_keys(client, clients);
        }
        let workload = &clients.options.workload;
        let rng = &mut clients.machines.rngs.workload;
        let key = rng.up_to(workload.keys - 1);
        let reading = rng.chance(workload.reads, 100);
        let multi = workload.multi;
        let expiring = workload.expiring;
        if rng.chance(multi, 100) {
            return ask_many(client, key, reading, clients);
        }
        let dice = rng.up_to(99);
        if rng.chance(expiring, 100) {
            let name = format!("e{key}");
            let longest = [200, 400, 4_000, 60_000, 3_600_000][rng.up_to(4) as usize];
            let milliseconds = rng.between(20, longest) as i64;
            return match (reading, dice) {
                (true, _) => ask_one(client, Kind::Get, &name, false, 0, clients),
                (_, 0..35) => {
                    ask_one(client, Kind::SetExpiring, &name, true, milliseconds, clients);
                }
                (_, 35..75) => ask_one(client, Kind::Lock, &name, true, milliseconds, clients),
                (_, 75..88) => ask_one(client, Kind::Expire, &name, false, milliseconds, clients),
                _ => ask_one(client, Kind::Set, &name, true, 0, clients),
            };
        }
        let counting = rng.chance(1, 4);
        let name = format!("{}{key}", if counting { 'c' } else { 's' });
        match (reading, counting, dice) {
            (true, ..) => ask_one(client, Kind::Get, &name, false, 0, clients),
            (_, true, 0..90) => ask_one(client, Kind::Increment, &name, false, 1, clients),
            (_, false, 0..45) => ask_one(client, Kind::Set, &name, true, 0, clients),
            (_, false, 45..60) => ask_one(client, Kind::Append, &name, true, 0, clients),
            (_, false, 60..75) => ask_one(client, Kind::GetSet, &name, true, 0, clients),
            (_, false, 75..88) => ask_one(client, Kind::SetIfAbsent, &name, true, 0, clients),
            _ => ask_one(client, Kind::Delete, &name, true, 0, clients),
        }
    }
}

pub(super) fn ask_one(
    client: usize,
    kind: Kind,
    key: &str,
    valued: bool,
    number: i64,
    clients: &mut Clients<'_>,
) {
    let value = if valued { value(clients) } else { Vec::new() };
    let digits = number.to_string();
    let mut kind = kind;
    let number = clients.allow_stale(client, &mut kind, number);
    let call = Call { kind, key: key.as_bytes(), argument: &value, number };
    let first = clients.invoke(client, &call);
    let key = key.as_bytes();
    let digits = digits.as_bytes();
    // A second key, which never exists, makes each DEL unique in the log.
    let never = if kind == Kind::Delete { [b"{", key, b"}", &value].concat() } else { Vec::new() };
    let parts: &[&[u8]] = match kind {
        Kind::Get | Kind::GetStale => &[b"GET", key],
        Kind::Set => &[b"SET", key, &value],
        Kind::SetExpiring => &[b"SET", key, &value, b"PX", digits],
        Kind::Lock => &[b"SET", key, &value, b"NX", b"PX", digits],
        Kind::Expire => &[b"PEXPIRE", key, digits],
        Kind::Delete => &[b"DEL", key, &never],
        Kind::SetIfAbsent => &[b"SETNX", key, &value],
        Kind::GetSet => &[b"GETSET", key, &value],
        Kind::Increment => &[b"INCRBY", key, digits],
        Kind::Append => &[b"APPEND", key, &value],
    };
    if wants_script(clients) {
        send_in_script(client, parts, (first, 1), clients);
    } else {
        clients.send_command(client, parts, (first, 1), String::new());
    }
    clients.machines.pool.give(value);
}

/// Sends MGET or MSET. The history has one operation for each key.
fn ask_many(client: usize, key: u64, reading: bool, clients: &mut Clients<'_>) {
    let names: Vec<_> = (key..=key + 2).map(|key| format!("s{key}")).collect();
    if reading {
        write_one_of(client, &names, clients);
    }
    let mut values = Vec::new();
    let mut parts: Vec<&[u8]> = vec![if reading { b"MGET" } else { b"MSET" }];
    let mut first = None;
    for name in &names {
        let value = if reading { Vec::new() } else { value(clients) };
        let mut kind = if reading { Kind::Get } else { Kind::Set };
        let number = clients.allow_stale(client, &mut kind, 0);
        let call = Call { kind, key: name.as_bytes(), argument: &value, number };
        first = Some(first.unwrap_or(clients.invoke(client, &call)));
        values.push(value);
    }
    for (name, value) in names.iter().zip(&values) {
        parts.push(name.as_bytes());
        if !reading {
            parts.push(value);
        }
    }
    let operations = (first.expect("there are names"), names.len() as u32);
    clients.send_command(client, &parts, operations, String::new());
}

/// A value that is unique in the whole run.
pub(super) fn value(clients: &mut Clients<'_>) -> Vec<u8> {
    let mut value = clients.machines.pool.take();
    value.extend_from_slice(&token(clients.connections.tokens));
    clients.connections.tokens += 1;
    let more = clients.machines.rngs.workload.up_to(clients.options.workload.value_bytes);
    value.resize(value.len() + more as usize, b'x');
    value
}
