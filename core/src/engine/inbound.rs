//! Bounds the memory of the large commands that other nodes forward here without a permit. They do
//! so if they have so much memory that the command is not large there.
//!
//! Each node may always send a command of its part of the links' share. For a larger one, the first
//! fragment decides. Without room, its partition refuses it at once, and its other fragments are
//! skipped. Its sender tries again, and keeps its place in line.
//!
//! **Invariant: the larger commands take at most that share and one command of the largest size,
//! however many nodes send them.** The command of a sender that has fallen silent does not count.

use alloc::collections::BTreeMap;

use crate::context::Context;
use crate::ids::NodeId;
use crate::message::{self, Fragment, Message};
use crate::time::Instant;

/// The large commands that are on their way in, or wait for room, by sender.
#[derive(Debug, Default)]
pub(super) struct Inbound(BTreeMap<NodeId, Transfer>);

#[derive(Debug)]
struct Transfer {
    /// The number of its frame.
    number: u64,
    bytes: usize,
    heard_at: Instant,
    /// The first of its refusals; `None` once it has room.
    refused_since: Option<Instant>,
}

/// What becomes of a fragment.
pub(super) enum Verdict<'a> {
    Keep,
    Skip,
    /// Its partition gets this command without arguments, and refuses it.
    Refuse(Message<'a>),
}

impl Inbound {
    pub(super) fn screen<'a>(
        &mut self,
        from: NodeId,
        fragment: &Fragment<'a>,
        context: &Context<'_>,
    ) -> Verdict<'a> {
        let now = context.now.mono;
        if fragment.from > 0 {
            return self.follow(from, fragment, now);
        }
        let bytes = message::length_of(fragment.bytes);
        let is_large = !fragment.last && bytes > context.peer_bytes().min(context.link_share());
        let Some(command) = message::head_of_command(fragment.bytes).filter(|_| is_large) else {
            // A node that has restarted uses its numbers again.
            self.0.retain(|node, it| *node != from || it.number != fragment.number);
            return Verdict::Keep;
        };
        let since = self.0.remove(&from).and_then(|it| it.refused_since).unwrap_or(now);
        let ahead = self.bytes_ahead_of(since, context);
        let max = context.link_share().saturating_add(context.config.limits.command_bytes);
        let fits = ahead == 0 || ahead + bytes <= max;
        let refused_since = (!fits).then_some(since);
        self.0.insert(
            from,
            Transfer { number: fragment.number, bytes, heard_at: now, refused_since },
        );
        if fits { Verdict::Keep } else { Verdict::Refuse(command) }
    }

    /// The commands that have room, or were refused before a time. A sender that has fallen silent
    /// keeps nobody out.
    fn bytes_ahead_of(&self, since: Instant, context: &Context<'_>) -> usize {
        let silence = context.config.timing.usual_silence();
        let live = self.0.values().filter(|it| context.now.mono.since(it.heard_at) < silence);
        live.filter(|it| it.refused_since.is_none_or(|at| at < since)).map(|it| it.bytes).sum()
    }

    /// A later fragment shares the fate of the first.
    fn follow(&mut self, from: NodeId, fragment: &Fragment<'_>, now: Instant) -> Verdict<'static> {
        let Some(transfer) = self.0.get_mut(&from).filter(|it| it.number == fragment.number) else {
            return Verdict::Keep;
        };
        transfer.heard_at = now;
        if transfer.refused_since.is_some() {
            return Verdict::Skip;
        }
        if fragment.last {
            self.0.remove(&from);
        }
        Verdict::Keep
    }
}
