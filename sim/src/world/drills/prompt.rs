//! Each kind of command is tried a few times. Most tries must take no longer than their messages
//! and syncs do.

use driftless_core::Role;
use driftless_core::config::Reads;

use super::Outcome;
use super::conversation::{Conversation, Line};
use crate::queue::{MS, Time};

const TRIES: usize = 5;
/// The size of the message that forwards a short script.
const SCRIPT_BYTES: usize = 220;

/// What one client waits for; the commands of another; the hops and syncs until the last answer. A
/// read of any key waits for the entry that renews the lease.
const KINDS: [(&str, &str, u64, u64); 14] = [
    ("", "GET drilled", 4, 0),
    ("", "SET drilled 1", 4, 1),
    ("", "SET drilled 1; GET drilled", 8, 1),
    ("", "SET drilled 1; WAIT 1 1000", 10, 2),
    ("", "MSET drilled 1 drilled2 2", 4, 1),
    ("", "DBSIZE", 4, 1),
    ("", "WATCH drilled; MULTI; INCR drilled; EXEC", 8, 1),
    ("", "EVAL \"return redis.call('GET', KEYS[1])\" 1 drilled", 4, 1),
    ("", "EVAL \"return redis.call('INCR', KEYS[1])\" 1 drilled", 4, 1),
    ("", "READONLY; GET drilled; READWRITE", 4, 0),
    ("", "PUBLISH drilled 1", 4, 0),
    ("BLPOP queue 0", "RPUSH queue 1", 8, 2),
    ("BZPOPMIN ranking 0", "ZADD ranking 1 a", 8, 2),
    ("XREAD BLOCK 0 STREAMS log $", "XADD log * a 1", 10, 1),
];

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    let mut rows = talk.world.machines.rings.newest().rows();
    let has_replicas = rows.all(|(_, row)| row.voters().len() > 1);
    drop(rows);
    for (wait, commands, hops, syncs) in KINDS {
        if commands.contains("WAIT") && !has_replicas {
            continue;
        }
        let mut times = try_often(talk, wait, commands)?;
        times.sort_unstable();
        // A long command goes in pieces, one each millisecond.
        let pieces = (SCRIPT_BYTES / talk.world.options.limits.chunk_bytes) as Time;
        let most = hops * talk.hop() + syncs * talk.sync() + pieces * MS;
        let took = times[TRIES / 2];
        if took > most {
            let (took, most) = (took / 1_000, most / 1_000);
            return Err(format!("`{commands}` takes {took} us, and {most} would do"));
        }
    }
    reads_need_no_message(talk)?;
    followers_answer_stale_reads(talk)
}

/// While READONLY clients read at a follower, it keeps itself fresh and answers most of them.
fn followers_answer_stale_reads(talk: &mut Conversation<'_>) -> Outcome {
    let (world, partition) =
        (&*talk.world, talk.world.machines.partitioning().partition_of(b"drilled"));
    let stale = world.options.timing.max_staleness.0;
    let is_possible = stale > 8 * talk.hop() && world.options.limits.changes_bytes > 0;
    let follows = |node: &usize| {
        world.machines.view(*node, partition).is_some_and(|it| it.role == Role::Follower)
    };
    let follower = talk.nodes.iter().copied().find(follows);
    let Some(node) = follower.filter(|_| is_possible && !world.options.settings_differ) else {
        return Ok(());
    };
    let line = talk.open((node, talk.world.machines.engine_of(partition)));
    talk.expect(line, "READONLY", "+OK")?;
    let before = stale_reads(talk, line);
    for _ in 0..12 {
        talk.ask(line, "GET drilled")?;
        talk.pass(stale / 8);
    }
    (stale_reads(talk, line) > before).then_some(()).ok_or("a follower answers no read".into())
}

fn stale_reads(talk: &Conversation<'_>, line: Line) -> Option<u64> {
    let (node, thread) = talk.place_of(line);
    Some(talk.world.machines.nodes[node].threads[thread].engine.as_ref()?.counts().stale_reads)
}

fn try_often(talk: &mut Conversation<'_>, wait: &str, commands: &str) -> Outcome<Vec<Time>> {
    let [waiter, sender] = [talk.any_place(), talk.any_place()].map(|place| talk.open(place));
    let try_once = |_| {
        if !wait.is_empty() {
            talk.send(waiter, wait);
            talk.rest();
        }
        let begun = talk.world.machines.now;
        for command in commands.split("; ") {
            let answer = talk.ask(sender, command)?;
            if answer.fits("-...") {
                return Err(format!("`{command}` gets {answer}"));
            }
        }
        if !wait.is_empty() {
            talk.answer(waiter)?;
        }
        Ok(talk.world.machines.now - begun)
    };
    (0..TRIES).map(try_once).collect()
}

/// A leader whose clients keep reading renews its lease in time.
fn reads_need_no_message(talk: &mut Conversation<'_>) -> Outcome {
    let (options, write) = (&talk.world.options, 2 * talk.hop() + talk.sync());
    let (lease, turns) = (options.timing.lease.0, 4 * options.turn_cost);
    if options.reads != Reads::Lease || options.settings_differ || write > lease / 8 {
        return Ok(());
    }
    let partition = talk.world.machines.partitioning().partition_of(b"drilled");
    let leader = talk.world.leader(partition).ok_or("a partition has no leader")?;
    let line = talk.open((leader, talk.world.machines.engine_of(partition)));
    talk.expect(line, "SET drilled 1", "+OK")?;
    for _ in 0..24 {
        let begun = talk.world.machines.now;
        talk.expect(line, "GET drilled", "1")?;
        if talk.world.machines.now > begun + turns + talk.hop() / 4 {
            return Err("a read at the leader waits for a round, although reads go on".into());
        }
        talk.pass(lease / 8);
    }
    Ok(())
}
