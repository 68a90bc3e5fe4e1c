//! Keeps the audience in the log up to date for scripts. A partition without scripts logs none.

use alloc::vec::Vec;

use crate::command::{has_audience, has_script};
use crate::context::{Context, Request};
use crate::ids::Term;
use crate::store::Store;

/// How many changes of its engine's audience a leader has proposed, and in which term.
#[derive(Debug, Default)]
pub(in crate::replica) struct LoggedAudience {
    term: Term,
    changes: u64,
}

impl LoggedAudience {
    /// The update that the leader has to propose ahead of a write. The first one of a term is
    /// whole, because the log may have those of any earlier leader.
    pub(in crate::replica) fn news(
        &mut self,
        write: &Request<'_>,
        term: Term,
        store: &Store,
        context: &Context<'_>,
    ) -> Option<Vec<u8>> {
        let audience = &context.sessions.channels.audience;
        let known = (self.term == term).then_some(self.changes);
        let is_current = match known {
            Some(known) => known == audience.changes(),
            None => audience.is_empty() && !has_audience(store),
        };
        let is_due = !is_current && has_script(write.spec, &write.args);
        is_due.then(|| {
            *self = Self { term, changes: audience.changes() };
            audience.since(known)
        })
    }
}
