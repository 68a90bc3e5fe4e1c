//! Notes who sends FLUSHALL or FLUSHDB, for the log of the node.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use crate::command::{Scope, Spec, is_flush};
use crate::context::Context;
use crate::engine::Engine;
use crate::engine::clients::Asked;
use crate::ids::{ClientId, Keyspace};
use crate::time::WallTime;

/// Flushes that wait for the driver. It need not take any.
const MOST: usize = 64;

/// A FLUSHALL or FLUSHDB that an engine has sent to the partitions. It may still fail there.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Flush {
    /// The name of the command, in lower case.
    pub command: &'static str,
    /// The selected keyspace.
    pub keyspace: Keyspace,
    /// When it was sent.
    pub at: WallTime,
    /// The user of the client.
    pub user: String,
    /// The address of the client.
    pub address: String,
}

#[derive(Debug, Default)]
pub(super) struct Flushes {
    sent: Vec<Flush>,
    /// The clients whose transactions may hold one.
    queued: BTreeSet<ClientId>,
}

impl Flushes {
    /// A command joins a transaction.
    pub(super) fn note_queued(&mut self, client: ClientId, spec: &Spec) {
        if is_flush(spec) {
            self.queued.insert(client);
        }
    }

    /// A command starts.
    #[inline]
    pub(super) fn note(&mut self, asked: &Asked<'_>, context: &Context<'_>) {
        if is_flush(asked.spec)
            || (asked.spec.scope == Scope::Exec && self.queued.remove(&asked.ticket.client))
        {
            self.add(asked, context);
        }
    }

    #[cold]
    fn add(&mut self, asked: &Asked<'_>, context: &Context<'_>) {
        let Some(client) = context.sessions.client(asked.ticket.client) else { return };
        let connection = &client.connection;
        let mut add = |spec: &'static Spec, keyspace| {
            if is_flush(spec) && self.sent.len() < MOST {
                let user = String::from_utf8_lossy(connection.user()).into_owned();
                let (at, address) = (context.now.wall, connection.address_or_unknown().into());
                self.sent.push(Flush { command: spec.name, keyspace, at, user, address });
            }
        };
        add(asked.spec, asked.keyspace);
        // The commands of a spread transaction start one by one.
        if let Some(own) = connection.transaction.as_ref().filter(|it| !it.failed && !it.spread) {
            own.collected.each(|spec, keyspace, _| add(spec, keyspace));
        }
    }
}

impl Engine {
    /// The flushes since the last call. They have no effect on later turns.
    #[inline]
    pub fn take_flushes(&mut self) -> Vec<Flush> {
        core::mem::take(&mut self.clients.flushes.sent)
    }
}
