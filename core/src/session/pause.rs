//! CLIENT PAUSE: an operator holds back the commands of all clients, or only their writes.

use crate::command::connection::Connection;
use crate::command::{Scope, Spec};
use crate::time::Instant;

/// The commands that CLIENT PAUSE holds back. By default, the pause is long over.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pause {
    pub(crate) until: Instant,
    /// Whether it holds back reads as well as writes.
    pub(crate) reads: bool,
}

impl Pause {
    /// Begins a pause. As in Redis, one that still lasts becomes no shorter and no weaker.
    pub(crate) fn extend(&mut self, until: Instant, reads: bool, now: Instant) {
        self.reads = reads || (self.reads && self.lasts(now));
        self.until = self.until.max(until);
    }

    pub(crate) fn lasts(self, now: Instant) -> bool {
        now < self.until
    }

    /// When the pause ends, if it still lasts.
    pub(crate) fn end(self, now: Instant) -> Option<Instant> {
        self.lasts(now).then_some(self.until)
    }

    /// Whether a command has to wait. If so, its connection counts as blocked until the pause ends.
    /// `only_reads`: it is a script that has declared so.
    #[inline]
    pub(crate) fn holds(
        self,
        spec: &Spec,
        only_reads: impl FnOnce() -> bool,
        connection: &mut Connection,
        now: Instant,
    ) -> bool {
        let holds =
            self.lasts(now) && self.concerns(spec, connection) && (self.reads || !only_reads());
        if holds {
            connection.paused_until = self.until;
        }
        holds
    }

    #[cold]
    fn concerns(self, spec: &Spec, connection: &Connection) -> bool {
        if self.reads {
            // An operator must be able to end the pause. A second pause waits for the first one.
            return !spec.name.starts_with("client") || spec.name == "client|pause";
        }
        match spec.scope {
            Scope::Exec => connection.transaction.as_ref().is_some_and(|it| it.replicates),
            _ => spec.replicates() && !spec.name.starts_with("script|"),
        }
    }
}
