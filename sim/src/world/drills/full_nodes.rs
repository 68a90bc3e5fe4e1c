//! One node runs out of memory. It refuses writes, or keys are evicted, as its policy says.

use driftless_core::room::Policy;

use super::Outcome;
use super::conversation::{Conversation, Line};
use crate::queue::{SECOND, Time};

/// Within this time, all nodes know how full the others are.
const KNOWN_WITHIN: Time = 3 * SECOND / 2;

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    let partition = talk.world.machines.partitioning().partition_of(b"drilled");
    let leader = talk.world.leader(partition).ok_or("a partition has no leader")?;
    let place = talk.any_place();
    let line = talk.open(place);
    talk.expect(line, "SET drilled 1", "+OK")?;

    limit(talk, leader, 1, Policy::NoEviction);
    talk.expect(line, "SET drilled 2", "-OOM ...")?;
    talk.expect(line, "GET drilled", "1")?;
    talk.expect(line, "DEL drilled", ":1")?;

    limit(talk, leader, u64::MAX, Policy::AllKeysLru);
    knows_the_last_use(talk, line)?;
    if talk.world.options.older_node {
        // It cannot read evictions.
        return Ok(());
    }
    let before = talk.world.checkers.losses().evictions().len();
    limit(talk, leader, 1, Policy::AllKeysLru);
    let evicts = talk.await_that(|world| world.checkers.losses().evictions().len() > before);
    evicts.then_some(()).ok_or("a full node evicts nothing".into())
}

fn knows_the_last_use(talk: &mut Conversation<'_>, line: Line) -> Outcome {
    talk.expect(line, "SET drilled 1", "+OK")?;
    for using in ["GET drilled", "INCR drilled"] {
        talk.pass(2 * SECOND);
        let idle = talk.ask(line, "OBJECT IDLETIME drilled")?;
        if !matches!(idle.number(), Some(1..=3)) {
            return Err(format!("after 2 s, OBJECT IDLETIME gets {idle}"));
        }
        talk.ask(line, using)?;
        talk.expect(line, "OBJECT IDLETIME drilled", ":0")?;
    }
    Ok(())
}

fn limit(talk: &mut Conversation<'_>, node: usize, memory: u64, policy: Policy) {
    talk.world.limit_memory(node, memory, policy);
    talk.pass(KNOWN_WITHIN);
}
