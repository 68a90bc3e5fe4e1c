//! Commands for whole keyspaces, which no other client uses.

use driftless_core::Keyspace;

use super::conversation::{Conversation, Line};
use super::{Outcome, transcript};

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    let place = talk.any_place();
    let line = talk.open(place);
    if talk.world.options.older_node {
        // It knows neither command.
        return talk.expect(line, "SWAPDB 11 12", "-...");
    }
    swaps_within_one_partition(talk, line)?;
    changes_its_kind_once_empty(talk, line)
}

pub(super) fn refuses_what_it_cannot_merge(talk: &mut Conversation<'_>) -> Outcome {
    if !talk.world.machines.rings.newest().eventual_keyspaces().has(Keyspace(8)) {
        return Ok(());
    }
    transcript::play(include_str!("unmergeable.txt"), talk)
}

fn swaps_within_one_partition(talk: &mut Conversation<'_>, line: Line) -> Outcome {
    let [one, other] = [11, 12].map(|it| talk.world.machines.partitioning().whole(Keyspace(it)));
    let swaps = one.is_some() && one == other;
    talk.expect(line, "SELECT 11", "+OK")?;
    talk.expect(line, "SET drilled 1", "+OK")?;
    talk.expect(line, "SWAPDB 11 12", if swaps { "+OK" } else { "-CROSSSLOT ..." })?;
    talk.expect(line, "GET drilled", if swaps { "nil" } else { "1" })?;
    talk.expect(line, "SELECT 12", "+OK")?;
    talk.expect(line, "GETDEL drilled", if swaps { "1" } else { "nil" })
}

fn changes_its_kind_once_empty(talk: &mut Conversation<'_>, line: Line) -> Outcome {
    let ring = talk.world.machines.rings.newest();
    // Other seeds have no checkers for eventual partitions.
    if ring.is_fixed() || talk.world.options.workload.eventual.is_none() {
        return Ok(());
    }
    talk.expect(line, "RING SET kind.12 eventual", ":...")?;
    let has_changed = talk
        .await_that(|world| world.machines.rings.newest().eventual_keyspaces().has(Keyspace(12)));
    has_changed.then_some(()).ok_or("an empty keyspace does not become eventual".into())
}
