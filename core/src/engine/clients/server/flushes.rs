//! Notes who sends FLUSHALL or FLUSHDB, for the log of the node.

use alloc::collections::BTreeSet;
use alloc::string::String;

use crate::command::{Scope, Spec, is_flush};
use crate::context::Context;
use crate::engine::clients::Asked;
use crate::event::{Event, Flush};
use crate::ids::ClientId;

/// A turn reports no more flushes than this.
const MAX: usize = 64;

#[derive(Debug, Default)]
pub(in crate::engine::clients) struct Flushes {
    /// The clients whose transactions may hold one.
    queued: BTreeSet<ClientId>,
}

impl Flushes {
    /// A command joins a transaction.
    pub(in crate::engine::clients) fn note_queued(&mut self, client: ClientId, spec: &Spec) {
        if is_flush(spec) {
            self.queued.insert(client);
        }
    }

    /// A command starts.
    #[inline]
    pub(in crate::engine::clients) fn note(
        &mut self,
        asked: &Asked<'_>,
        context: &mut Context<'_>,
    ) {
        if is_flush(asked.spec)
            || (asked.spec.scope == Scope::Exec && self.queued.remove(&asked.ticket.client))
        {
            Self::add(asked, context);
        }
    }

    #[cold]
    fn add(asked: &Asked<'_>, context: &mut Context<'_>) {
        let Some(client) = context.sessions.client(asked.ticket.client) else { return };
        let connection = &client.connection;
        let mut add = |spec: &'static Spec, keyspace| {
            let reported = context.out.events.iter().filter(|it| matches!(it, Event::Flush(_)));
            if is_flush(spec) && reported.count() < MAX {
                let user = String::from_utf8_lossy(connection.user()).into_owned();
                let at = context.now.wall;
                let address = connection.address_or_unknown().into();
                let flush = Flush { command: spec.name, keyspace, at, user, address };
                context.out.events.push(Event::Flush(flush.into()));
            }
        };
        add(asked.spec, asked.keyspace);
        // The commands of a spread transaction start one by one.
        if let Some(own) = connection.transaction.as_ref().filter(|it| !it.failed && !it.spread) {
            own.collected.each(|spec, keyspace, _| add(spec, keyspace));
        }
    }
}
