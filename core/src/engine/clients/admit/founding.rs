//! All data commands wait here for the founded ring. Only that ring says where their keys
//! lie, and which features the cluster has.

use core::fmt;

use crate::command::Scope;
use crate::context::Context;
use crate::engine::clients::admit::{Bar, Offered, Stop, Verdict};
use crate::eventual::is_founded;
use crate::resp::Reply;
use crate::ring::Level;
use crate::time::{Instant, Span};

/// How long commands are refused after a wait in vain. Later ones wait again.
const REFUSES_FOR: Span = Span::millis(1_000);
/// The most founders that an error names.
const MOST_NAMED: usize = 3;

/// The wait that all data commands of an engine share.
#[derive(Debug, Default)]
pub(super) struct Founding {
    until: Option<Instant>,
}

impl Founding {
    /// A data command waits, and is refused if the ring has not come in time.
    #[inline(always)]
    pub(super) fn check(&mut self, command: &Offered<'_>, context: &Context<'_>) -> Verdict {
        if is_founded(context.ring) { Ok(()) } else { self.hold(command, context) }
    }

    #[cold]
    fn hold(&mut self, command: &Offered<'_>, context: &Context<'_>) -> Verdict {
        let needs_no_data = matches!(
            command.spec.scope,
            Scope::Connection | Scope::Unsubscribe(_) | Scope::WriteRing
        );
        // Only the founded ring tells whether this level still needs an upgrade.
        let needs_level = command.spec.level >= Level::RELEASE_0_7;
        if needs_no_data && !needs_level {
            return Ok(());
        }
        let now = context.now.mono;
        self.until.take_if(|until| until.plus(REFUSES_FOR) <= now);
        let waits = now < *self.until.get_or_insert(now.plus(context.config.timing.patience));
        Err(if waits { Stop::Wait } else { Stop::Refuse(Bar::Unfounded(Missing::of(context))) })
    }
}

/// Whether this node is a founder that has never heard of a founded ring.
pub(in crate::engine::clients) fn awaits_founding(context: &Context<'_>) -> bool {
    !is_founded(context.ring) && !context.ring.is_for_newcomer()
}

/// The founders that an engine does not hear.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine::clients) struct Missing {
    /// The lowest numbers. Each verdict has room for them, so they are short.
    first: [u16; MOST_NAMED],
    count: u16,
}

impl Missing {
    #[cold]
    pub(in crate::engine::clients) fn of(context: &Context<'_>) -> Self {
        assert!(!is_founded(context.ring), "only the first ring lists the founders alone");
        let mut missing = Self { first: [0; MOST_NAMED], count: 0 };
        let others = context.ring.nodes().filter(|it| *it != context.config.node);
        for node in others.filter(|it| !context.peers.alive(*it)) {
            if let Some(place) = missing.first.get_mut(usize::from(missing.count)) {
                *place = u16::try_from(node.0).unwrap_or(u16::MAX);
            }
            missing.count = missing.count.saturating_add(1);
        }
        missing
    }

    /// Replies with an error of this code.
    pub(super) fn put(self, code: &str, reply: &mut Reply<'_>) {
        reply.error_format(format_args!("{code} the cluster is still being founded{self}"));
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = usize::from(self.count);
        let Some((first, further)) = self.first[..count.min(MOST_NAMED)].split_first() else {
            return Ok(());
        };
        write!(out, ": it waits for {} {first}", if count == 1 { "node" } else { "nodes" })?;
        for node in further {
            write!(out, ", {node}")?;
        }
        if count > MOST_NAMED { write!(out, " and {} more", count - MOST_NAMED) } else { Ok(()) }
    }
}
