//! All data commands wait here for the founded ring. Only that ring says where their keys
//! lie, and which features the cluster has. If an earlier release has stored it, consensus commands
//! also wait until it has risen to [`Level::LOWEST`].

use core::fmt;

use crate::command::{CommandId, Scope};
use crate::context::Context;
use crate::engine::clients::admit::{Bar, Offered, Stop, Verdict};
use crate::eventual::is_founded;
use crate::ids::NodeId;
use crate::resp::Reply;
use crate::ring::Level;
use crate::time::{Instant, Span};

/// How long commands are refused after a wait in vain. Later ones wait again.
const REFUSES_FOR: Span = Span::millis(1_000);
/// The most founders that an error names.
const MAX_NAMED: usize = 3;

const REMOVE: CommandId = CommandId::named("ring|remove");

/// The wait that all data commands of an engine share.
#[derive(Debug, Default)]
pub(super) struct Founding {
    until: Option<Instant>,
}

impl Founding {
    /// A data command waits, and is refused if the ring has not come in time.
    #[inline(always)]
    pub(super) fn check(&mut self, command: &Offered<'_>, context: &Context<'_>) -> Verdict {
        if context.ring.is_ready() { Ok(()) } else { self.hold(command, context) }
    }

    #[cold]
    fn hold(&mut self, command: &Offered<'_>, context: &Context<'_>) -> Verdict {
        let is_founded = is_founded(context.ring);
        let goes_on = match command.spec.scope {
            // Only the founded ring tells whether this level still needs an upgrade.
            _ if command.spec.level >= Level::RELEASE_0_7 && !is_founded => false,
            Scope::Connection | Scope::Unsubscribe(_) => true,
            Scope::WriteRing => !is_founded || command.spec.id == REMOVE,
            _ => is_founded && command.eventual.is_some(),
        };
        if goes_on {
            return Ok(());
        }
        let now = context.now.mono;
        self.until.take_if(|until| until.plus(REFUSES_FOR) <= now);
        let waits =
            now < *self.until.get_or_insert(now.plus(context.config.timing.request_timeout));
        Err(if waits { Stop::Wait } else { Stop::Refuse(Bar::Unfounded(Missing::of(context))) })
    }
}

/// Whether this node is a founder that has never heard of a founded ring.
pub(in crate::engine::clients) fn awaits_founding(context: &Context<'_>) -> bool {
    !is_founded(context.ring) && !context.ring.is_for_newcomer()
}

/// The members that an engine waits for while its ring is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine) struct Missing {
    /// The lowest numbers. Each verdict has room for them, so they are short.
    first: [u16; MAX_NAMED],
    count: u16,
    awaited: Awaited,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaited {
    /// Silent founders.
    Founding,
    /// Silent members, without which an old ring has no majority.
    Rise,
    /// Running members that are too old for the rise.
    Stop,
}

impl Missing {
    #[cold]
    pub(in crate::engine::clients) fn of(context: &Context<'_>) -> Self {
        assert!(!context.ring.is_ready(), "a ready ring waits for nobody");
        let is_too_old = |node| context.peers.level(node).is_some_and(|it| it < Level::LOWEST);
        let awaited = if !is_founded(context.ring) {
            Awaited::Founding
        } else if context.ring.nodes().any(is_too_old) {
            Awaited::Stop
        } else {
            Awaited::Rise
        };
        let is_awaited = |node: &NodeId| match awaited {
            Awaited::Founding | Awaited::Rise => !context.peers.alive(*node),
            Awaited::Stop => is_too_old(*node),
        };
        let mut missing = Self { first: [0; MAX_NAMED], count: 0, awaited };
        let others = context.ring.nodes().filter(|it| *it != context.config.node);
        for node in others.filter(is_awaited) {
            if let Some(place) = missing.first.get_mut(usize::from(missing.count)) {
                *place = u16::try_from(node.0).unwrap_or(u16::MAX);
            }
            missing.count = missing.count.saturating_add(1);
        }
        missing
    }

    /// Replies with an error of this code.
    pub(super) fn put(self, code: &str, reply: &mut Reply<'_>) {
        const OLD_DATA: &str = "has yet to upgrade its data from an earlier release";
        let (state, end) = match self.awaited {
            Awaited::Founding => ("is still being founded", ""),
            Awaited::Rise => (OLD_DATA, ""),
            Awaited::Stop => (OLD_DATA, " to stop running a release before 0.7.0"),
        };
        reply.error_format(format_args!("{code} the cluster {state}{self}{end}"));
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = usize::from(self.count);
        let Some((first, further)) = self.first[..count.min(MAX_NAMED)].split_first() else {
            return Ok(());
        };
        write!(out, ": it waits for {} {first}", if count == 1 { "node" } else { "nodes" })?;
        for node in further {
            write!(out, ", {node}")?;
        }
        if count > MAX_NAMED { write!(out, " and {} more", count - MAX_NAMED) } else { Ok(()) }
    }
}
