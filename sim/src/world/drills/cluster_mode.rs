//! A client in cluster mode learns the slots from one node, and uses them.

use driftless_core::NodeId;
use driftless_core::placement::slot_of;

use super::Outcome;
use super::conversation::{Conversation, Line};
use super::said::Said;

const SLOTS: u64 = 16_384;

/// The first and last slot of a range, and its node.
type Range = (u64, u64, usize);

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    let place = talk.any_place();
    let line = talk.open_in_cluster_mode(place);
    let ranges = ranges(talk, line)?;
    describes_nodes(talk, line, place.0, &ranges)?;
    for number in 0..6 {
        let key = format!("drilled{number}");
        let slot = u64::from(slot_of(key.as_bytes()));
        let partition = talk.world.machines.partitioning().partition_of(key.as_bytes());
        let leader = talk.world.leader(partition).ok_or("a partition has no leader")?;
        let me = NodeId(place.0 as u32 + 1);
        if !talk.world.machines.rings.newest().row(partition).voters().contains(&me) {
            // This node may know an earlier leader, or none.
            continue;
        }
        if !ranges.iter().any(|it| (it.0..=it.1).contains(&slot) && it.2 == leader) {
            return Err(format!("node {} leads slot {slot}, but is not in {ranges:?}", leader + 1));
        }
        let moved = format!("-MOVED {slot} {}", address(talk, leader));
        let here_or_moved = |answer| if leader == place.0 { answer } else { moved.as_str() };
        talk.expect(line, &format!("SET {key} 1"), here_or_moved("+OK"))?;
        talk.expect(line, &format!("SPUBLISH {key} 1"), here_or_moved(":0"))?;
        talk.expect(line, "MULTI", "+OK")?;
        let queued = talk.ask(line, &format!("GET {key}"))?;
        // Another engine may have no link to the leader. Then it forwards the transaction.
        let may_queue = leader == place.0 || talk.world.machines.engine_of(partition) != place.1;
        if may_queue && queued.fits("+QUEUED") {
            talk.expect(line, "EXEC", if leader == place.0 { "[1]" } else { "[nil]" })?;
        } else if leader != place.0 && queued.fits(&moved) {
            talk.expect(line, "EXEC", "-EXECABORT...")?;
        } else {
            return Err(format!("in a transaction, `GET {key}` gets {queued}"));
        }
    }
    talk.expect(line, "SSUBSCRIBE a b", "-CROSSSLOT...")?;
    talk.expect(line, "CONFIG GET cluster-enabled", "[cluster-enabled, yes]")?;
    talk.expect(line, "HELLO", "[...mode, cluster...]")?;
    talk.expect(line, "INFO", "...redis_mode:cluster...cluster_enabled:1...")?;
    lists_the_other_sentinels(talk)?;
    counts_all_keys_once(talk)
}

/// A node that stands in for Sentinel names all other nodes.
fn lists_the_other_sentinels(talk: &mut Conversation<'_>) -> Outcome {
    let place = talk.any_place();
    let line = talk.open(place);
    let answer = talk.ask(line, "SENTINEL SENTINELS mymaster")?;
    let is_named = |node: usize| answer.fits(&format!("...ip, n{}, ...", node + 1));
    let is_right = talk.nodes.iter().all(|node| is_named(*node) == (*node != place.0));
    is_right.then_some(()).ok_or_else(|| format!("node {} names {answer}", place.0 + 1))
}

/// The answer to CLUSTER SLOTS. It has each slot once, in as few ranges as possible.
fn ranges(talk: &mut Conversation<'_>, line: Line) -> Outcome<Vec<Range>> {
    let answer = talk.ask(line, "CLUSTER SLOTS")?;
    let range = |parts: &[Said]| {
        let [first, last, node] = parts else { return None };
        let node = (0..talk.world.machines.nodes.len())
            .find(|it| node.fits(&format!("[{}, ...]", address(talk, *it).replace(':', ", :"))));
        Some((first.number()?, last.number()?, node?))
    };
    let ranges: Option<Vec<Range>> = answer.parts.iter().map(|it| range(&it.parts)).collect();
    let is_whole = |all: &Vec<Range>| {
        let ends = all.first().zip(all.last()).map(|(first, last)| (first.0, last.1 + 1));
        let follows = |two: &[Range]| two[0].1 + 1 == two[1].0 && two[0].2 != two[1].2;
        ends == Some((0, SLOTS)) && all.windows(2).all(follows)
    };
    ranges.filter(is_whole).ok_or_else(|| format!("CLUSTER SLOTS gets {answer}"))
}

/// CLUSTER NODES, SHARDS and INFO agree with the ranges.
fn describes_nodes(talk: &mut Conversation<'_>, line: Line, own: usize, all: &[Range]) -> Outcome {
    let (nodes, shards) = (talk.ask(line, "CLUSTER NODES")?, talk.ask(line, "CLUSTER SHARDS")?);
    let (id, mut leaders) = (talk.ask(line, "CLUSTER MYID")?, 0);
    for node in talk.nodes.clone() {
        let led = || all.iter().filter(|it| it.2 == node);
        leaders += usize::from(led().count() > 0);
        let (address, flags) = (address(talk, node), if node == own { "myself," } else { "" });
        let name = if node == own { id.text() } else { "" };
        let spans: Vec<_> = led().map(|it| format!(" {}-{}", it.0, it.1)).collect();
        let (start, end) = (format!("{name} {address}@0 {flags}master - "), spans.concat());
        let is_own = |it: &str| it.contains(&start) && it.ends_with(&format!(" connected{end}"));
        let bounds: Vec<_> = led().map(|it| format!(":{}, :{}", it.0, it.1)).collect();
        let (bounds, host) = (bounds.join(", "), node + 1);
        let shard = format!("[slots, [{bounds}], nodes, [[id, ..., ip, n{host}, ...online]]]");
        if !nodes.text().lines().any(is_own) || !shards.parts.iter().any(|it| it.fits(&shard)) {
            return Err(format!("node {host} has {all:?}, but not in {nodes} and {shards}"));
        }
    }
    talk.expect(line, "CLUSTER INFO", &format!("...state:ok...cluster_size:{leaders}\r\n..."))?;
    talk.expect(line, &format!("CLUSTER REPLICAS {id}"), "[]")?;
    talk.expect(line, "CLUSTER REPLICAS none", "-ERR Unknown node none")
}

/// In cluster mode, each node counts the keys of the partitions that it leads.
fn counts_all_keys_once(talk: &mut Conversation<'_>) -> Outcome {
    let place = talk.any_place();
    let (plain, mut sum) = (talk.open(place), 0);
    talk.expect(plain, "MSET shared1 1 shared2 2 shared3 3 shared4 4", "+OK")?;
    for node in 0..talk.world.machines.nodes.len() {
        let place = talk.place_at(node);
        let line = talk.open_in_cluster_mode(place);
        sum += talk.ask(line, "KEYS shared?")?.parts.len();
    }
    (sum == 4).then_some(()).ok_or_else(|| format!("all nodes list {sum} of 4 keys"))
}

fn address(talk: &Conversation<'_>, node: usize) -> String {
    let address = &talk.world.machines.addresses[node];
    format!("{}:{}", address.host, address.port)
}
