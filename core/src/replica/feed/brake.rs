//! The follower's side of a feed. A leader may send gigabytes as fast as they are synced, while the
//! follower applies or compacts them more slowly. Its node would then report that it is full, and
//! writes would wait at all nodes. So the follower stops acknowledging, which stops its leader.
//!
//! **Invariant: it waits only for work that ends without further entries, and for its disk only
//! while the other replicas can commit.**

use crate::context::Context;
use crate::ids::NodeId;
use crate::raft::Raft;
use crate::replica::base::Base;
use crate::replica::memory::Memory;
use crate::replica::repair::scrub::Scrub;
use crate::time::{Instant, Span};

/// A follower that holds back looks again after this part of
/// [`resend_every`](crate::config::Timing).
const LOOK_PART: u64 = 4;

/// Ends a follower's turn: acknowledges its entries, unless that has to wait.
#[inline]
pub(in crate::replica) fn acknowledge(
    base: &mut Base,
    memory: &Memory,
    scrub: &Scrub,
    context: &mut Context<'_>,
) {
    if !holds_back(base, memory, scrub, context) {
        base.raft.acknowledge(&mut context.raft());
    } else if base.raft.leads() {
        // As a follower, it can keep further entries off this disk.
        base.raft.transfer(&mut context.raft());
    }
}

/// When to look again at an acknowledgement that waits.
#[inline]
pub(in crate::replica) fn deadline(
    base: &Base,
    memory: &Memory,
    scrub: &Scrub,
    context: &Context<'_>,
) -> Option<Instant> {
    let pause = Span(context.config.timing.resend_every.0 / LOOK_PART);
    (!base.raft.leads() && holds_back(base, memory, scrub, context))
        .then(|| context.now.mono.plus(pause))
}

/// Whether the disk or the applier needs a rest from further entries.
#[inline]
fn holds_back(base: &Base, memory: &Memory, scrub: &Scrub, context: &Context<'_>) -> bool {
    let waits_for_disk = context.wal.has_snapshot_under_way() && spares_disk(&base.raft, context);
    if waits_for_disk {
        return true;
    }
    base.raft.trails() && has_much_to_apply(base, memory, scrub, context)
}

/// Whether further entries would fill the disk before a snapshot has made room. A partition that
/// takes a copy cannot compact, so its old entries may keep the log of all others.
fn spares_disk(raft: &Raft, context: &Context<'_>) -> bool {
    if !has_long_log(context.config.node, context) {
        return false;
    }
    let is_catching_up = raft.trails() || context.wal.awaits_leader();
    is_catching_up && !is_needed(raft, context)
}

/// Whether the other voters cannot commit by themselves: too few run, or they seem to hold back
/// too.
fn is_needed(raft: &Raft, context: &Context<'_>) -> bool {
    let stands = raft.commit_age(context.now.mono) >= context.config.timing.resend_every;
    let holds_back = |node| stands && Some(node) != raft.leader() && has_long_log(node, context);
    let helps = |node| node != context.config.node && context.peers.fit(node) && !holds_back(node);
    !raft.config().quorum(helps)
}

/// Whether a node has reported a log beyond its limit.
fn has_long_log(node: NodeId, context: &Context<'_>) -> bool {
    context
        .peers
        .headrooms
        .of(node)
        .is_some_and(|headroom| headroom.used.log > headroom.log_limit())
}

/// Whether the committed entries that wait to be applied exceed their share of memory.
fn has_much_to_apply(base: &Base, memory: &Memory, scrub: &Scrub, context: &Context<'_>) -> bool {
    let log = &base.raft.log;
    let max = memory.portion.open_log;
    let waiting = log.position(base.raft.commit()) - log.position(base.applied);
    // Without its keys, it applies nothing until a copy has come.
    waiting > max.min(context.config.limits.log_bytes) as u64 && !scrub.has_dropped_keys()
}
