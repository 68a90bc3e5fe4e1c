//! Clients that change collections in many ways. No model follows them. But all replicas must
//! agree, and a turn must not read a long collection.

use driftless_core::resp::{Value, decode};
use driftless_core::store::Content;
use driftless_core::{Key, Keyspace};

use crate::check::{bounded, ttl_bounds};
use crate::connections::Clients;
use crate::coverage::Situation;
use crate::workload::mixed::other_commands::OnReply;
use crate::workload::mixed::transactions::is_counting;

/// All keys begin with this, so they are in one partition.
pub(crate) const TAG: &str = "{c}";
/// The keys: two for each type, so that commands may combine them.
const KEYS: [[&str; 2]; 4] =
    [["{c}L0", "{c}L1"], ["{c}S0", "{c}S1"], ["{c}H0", "{c}H1"], ["{c}Z0", "{c}Z1"]];
/// Members and fields have numbers up to this one.
const MEMBERS: u64 = 40;

/// Sends a command on a collection.
pub(super) fn use_collection(client: usize, clients: &mut Clients<'_>) {
    // EXEC would forget a watched counter.
    let may_transact = clients.connections[client].user.is_none() && !is_counting(client, clients);
    let rng = &mut clients.machines.rngs.collections;
    let mut pick = |keys: [&'static str; 2]| {
        if rng.chance(1, 2) { (keys[0], keys[1]) } else { (keys[1], keys[0]) }
    };
    let [(list, list2), (set, set2), (hash, hash2), (sorted, sorted2)] = KEYS.map(&mut pick);
    let some = rng.up_to(MEMBERS);
    let other = rng.up_to(MEMBERS);
    let few = rng.between(1, 3);
    let line = match rng.up_to(29) {
        0 if may_transact => return set_field_again(client, hash, some, clients),
        1..=3 => return read_collection(client, [list, set, sorted][few as usize - 1], clients),
        4 | 5 => format!("RPUSH {list} {some} {other} {some}"),
        6 => format!("LINSERT {list} BEFORE {some} {other}"),
        7 => format!("LMOVE {list} {list2} LEFT RIGHT"),
        8 => format!("LTRIM {list} {few} 50"),
        9 => format!("SORT {set} STORE {list}"),
        10..=12 => format!("SADD {set} {some} {other} {}", some * other),
        13 | 14 => format!("SPOP {set}"),
        15 => format!("SPOP {set} {few}"),
        16 => format!("SMOVE {set} {set2} {some}"),
        17 => format!("SUNIONSTORE {set} {set} {set2}"),
        18 | 19 => format!("HSET {hash} {some} {other} {other} {some}"),
        20 => format!("HINCRBY {hash} {some} {few}"),
        21 => format!("HPEXPIRE {hash} {} FIELDS 2 {some} {other}", few * 100),
        22 => format!("HDEL {hash} {some}"),
        23 | 24 => format!("ZADD {sorted} {other} {some} {some} {other}"),
        25 => format!("ZPOPMIN {sorted} {few}"),
        26 => format!("ZRANGESTORE {sorted2} {sorted} 0 {other}"),
        27 => format!("COPY {hash} {hash2} REPLACE"),
        28 => format!("RENAME {set} {set2}"),
        _ => format!("DEL {list} {set}"),
    };
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    clients.send_untagged(client, &words);
}

fn read_collection(client: usize, key: &str, clients: &mut Clients<'_>) {
    let name = key.as_bytes();
    let words: &[&[u8]] = match name[3] {
        b'L' => &[b"LRANGE", name, b"0", b"-1"],
        b'S' => &[b"SMEMBERS", name],
        _ => &[b"ZRANGE", name, b"0", b"-1"],
    };
    // A reply that waits behind earlier ones may leave in a later turn than the one that made
    // it.
    let on_reply =
        if clients.connections.waits(client) { OnReply::Nothing } else { OnReply::Items };
    clients.send_unrecorded(client, words, on_reply);
}

/// A client has read a collection.
pub(super) fn check_bounded(reply: &[u8], clients: &mut Clients<'_>) {
    let wrong = bounded::judge(reply, clients.options.limits.steps);
    if let Some(what) = wrong.filter(|_| clients.machines.only_requests) {
        clients.report_violation(bounded::NAME, what);
    }
}

/// Sets a field that may have a deadline, and asks for the deadline at the same moment.
fn set_field_again(client: usize, hash: &str, field: u64, clients: &mut Clients<'_>) {
    let hash = hash.as_bytes();
    let field = field.to_string();
    let field = field.as_bytes();
    clients.send_untagged(client, &[b"MULTI"]);
    clients.send_untagged(client, &[b"HSET", hash, field, b"x"]);
    let words: &[&[u8]] = &[b"HPTTL", hash, b"FIELDS", b"1", field];
    clients.send_untagged(client, words);
    clients.send_unrecorded(client, &[b"EXEC"], OnReply::FieldSet);
}

/// The field that was just set must have no deadline.
pub(super) fn check_field(reply: &[u8], clients: &mut Clients<'_>) {
    let Ok(Some((Value::Array(mut parts), _))) = decode(reply) else { return };
    let Some(Value::Array(mut left)) = parts.nth(1) else { return };
    if let Some(Value::Integer(left)) = left.next()
        && left != -1
    {
        let what = format!("HSET leaves a field {left} ms to live");
        clients.report_violation(ttl_bounds::NAME, what);
    }
}

/// Counts pages that were split or joined since the last look at a node.
pub(crate) fn count_pages(node: usize, thread: usize, clients: &mut Clients<'_>) {
    let state = &mut clients.machines.nodes[node].threads[thread];
    let Some(engine) = &state.engine else { return };
    let views = engine.partitions().filter_map(|partition| engine.view(partition));
    let pages: Vec<usize> = views
        .flat_map(|view| KEYS.as_flattened().iter().map(move |name| pages_of(&view, name)))
        .collect();
    let before = std::mem::replace(&mut state.pages, pages);
    for (now, before) in state.pages.iter().zip(before).filter(|(_, before)| *before > 0) {
        let situation = match now.cmp(&before) {
            std::cmp::Ordering::Greater => Situation::PageSplit,
            std::cmp::Ordering::Less if *now > 0 => Situation::PageJoined,
            _ => continue,
        };
        clients.counts.coverage.reach(situation);
    }
}

/// The number of pages of a collection.
fn pages_of(view: &driftless_core::engine::ReplicaView<'_>, name: &str) -> usize {
    let key = Key { keyspace: Keyspace(0), name: name.as_bytes() };
    match view.store().get(key).map(|value| value.content) {
        Some(Content::Items(items)) => items.pages(),
        _ => 0,
    }
}
