//! Links hold their messages for a moment. That shows which commands wait for other nodes, and
//! lets a new question overtake an old answer.

use driftless_core::PartitionId;

use super::Outcome;
use super::conversation::{Conversation, Line};
use crate::network::Links;
use crate::queue::Time;

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    let options = &talk.world.options;
    let timing = &options.timing;
    let noticed = timing.election_timeout.min(timing.patience).0;
    if options.settings_differ || 8 * round(talk) > noticed {
        return Ok(());
    }
    writes_wait_as_their_level_says(talk)?;
    a_login_sees_a_user_that_was_just_made(talk)
}

fn writes_wait_as_their_level_says(talk: &mut Conversation<'_>) -> Outcome {
    let partition = talk.world.machines.partitioning().partition_of(b"drilled");
    let Some((leader, follower)) = leader_and_follower(talk, partition) else { return Ok(()) };
    let line = talk.open((leader, talk.world.machines.engine_of(partition)));
    let (all, one) =
        (Links::of(leader, talk.world.machines.nodes.len()), Links::one(leader, follower));
    for (level, held, waits) in [
        ("local", all, false),
        ("majority", all, true),
        ("majority", one, false),
        ("all", one, true),
    ] {
        talk.expect(line, &format!("CLIENT ACK {level}"), "+OK")?;
        talk.expect(line, "SET drilled 1", "+OK")?;
        talk.rest();
        talk.world.hold(held);
        talk.send(line, "SET drilled 2");
        talk.pass(2 * round(talk));
        let early = talk.arrived(line).pop();
        talk.world.heal_links();
        if early.is_none() != waits {
            let does = if waits { "does not wait" } else { "waits" };
            return Err(format!("a write of level `{level}` {does} for {held:?}"));
        }
        let answer = early.map_or_else(|| talk.answer(line), Ok)?;
        if !answer.fits("+OK") {
            return Err(format!("a write of level `{level}` gets {answer}"));
        }
    }
    Ok(())
}

/// A node asks the leader before it refuses a login. The answer to an earlier question is too old.
fn a_login_sees_a_user_that_was_just_made(talk: &mut Conversation<'_>) -> Outcome {
    let keeper = talk.world.machines.partitioning().first();
    let Some((leader, follower)) = leader_and_follower(talk, keeper) else { return Ok(()) };
    let engine = talk.world.machines.engine_of(keeper);
    let [admin, early, late] = [leader, follower, follower].map(|node| talk.open((node, engine)));
    talk.world.hold(Links::one(leader, follower));
    let outcome = log_in_around_a_change(talk, [admin, early, late]);
    talk.world.heal_links();
    outcome?;
    talk.gets(late, "+OK")
}

fn log_in_around_a_change(talk: &mut Conversation<'_>, [admin, early, late]: [Line; 3]) -> Outcome {
    talk.send(early, "AUTH nobody any");
    talk.pass(round(talk));
    talk.expect(admin, "ACL SETUSER latecomer on nopass", "+OK")?;
    talk.send(late, "AUTH latecomer any");
    talk.pass(talk.hop());
    Ok(())
}

/// The leader of a partition, and a follower without which it has a majority.
fn leader_and_follower(talk: &Conversation<'_>, partition: PartitionId) -> Option<(usize, usize)> {
    let (leader, ring) = (talk.world.leader(partition)?, talk.world.machines.rings.newest());
    let voters = ring.row(partition).voters();
    let follower = voters.iter().map(|it| it.0 as usize - 1).find(|it| *it != leader)?;
    (voters.len() >= 3).then_some((leader, follower))
}

/// The longest time until a write is on the disk of a follower, and its leader knows.
fn round(talk: &Conversation<'_>) -> Time {
    2 * talk.hop() + talk.sync()
}
