//! **`ScriptsCount`**: once subscriptions have settled, PUBLISH in a script counts as many
//! receivers as it does outside of scripts.
//!
//! Finds: `AudienceNotLogged`.

use crate::coverage::excuse::Excuse;
use crate::hardware::queue::SECOND;
use crate::workload::mixed::collections::TAG;
use crate::workload::subscribers::CHANNELS;
use crate::world::World;

/// A subscriber may still time out between the two commands.
const ATTEMPTS: usize = 3;
const SCRIPT: &[u8] = b"return redis.call('PUBLISH', ARGV[1], ARGV[2])";

/// Publishes in each channel, both ways.
pub(in crate::world) fn check_audience(world: &mut World) {
    if world.options.workload.subscribers == 0 || !world.machines.is_whole() {
        return;
    }
    for channel in CHANNELS {
        let all: Option<Vec<_>> = (0..ATTEMPTS).map(|_| difference(world, channel)).collect();
        if let Some(what) = all.and_then(|mut all| all.pop()) {
            return world.report_violation("ScriptsCount", what);
        }
    }
}

/// Describes two counts that differ, after a pause for the next attempt.
fn difference(world: &mut World, channel: &str) -> Option<String> {
    // Subscribers ignore this message. The key leads to another partition than the channel's.
    let name = channel.as_bytes();
    let message = TAG.as_bytes();
    let key = format!("beside {channel}");
    clients!(world).expect_late_messages();
    let inside = count(world, &[b"EVAL", SCRIPT, b"1", key.as_bytes(), name, message])?;
    let outside = count(world, &[b"PUBLISH", name, message])?;
    (inside != outside).then(|| {
        world.run_until(world.machines.now + SECOND);
        format!("a script counts {inside} receivers in {channel}, and PUBLISH {outside}")
    })
}

/// The reply to a command, if that is a number.
fn count(world: &mut World, words: &[&[u8]]) -> Option<u64> {
    let node = world.machines.core().find(|node| world.machines.nodes[*node].takes_clients())?;
    let client = clients!(world).add_unchecked((node, 0), false);
    clients!(world).send_unchecked(client, words, false);
    let reply = |world: &World| world.connections[client].inbox.clone().unwrap_or_default();
    world.run_while(world.machines.now + 5 * SECOND, |world| reply(world).ends_with(b"\n"));
    let reply = reply(world);
    clients!(world).disconnect_client(client);
    Excuse::FinalProbeFailed.count_if(!reply.starts_with(b":"));
    str::from_utf8(&reply).ok()?.strip_prefix(':')?.trim_end().parse().ok()
}
