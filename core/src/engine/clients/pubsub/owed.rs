//! The messages of a script or a transaction leave its client's engine only after its commit. Until
//! then that engine *owes* them, and no other one has them.
//!
//! **Invariant: if owed messages may be lost, their subscribers are closed.**
//!
//! * Heartbeats tell whether an engine owes any. A node that loses it closes its own subscribers.
//! * The engine closes all subscribers if such a command has no outcome, or its client is gone.
//!
//! No engine knows what a script will do. Once one has published, it expects that of all.

use crate::command::Scope;
use crate::context::Context;
use crate::engine::clients::pubsub::publishers::Publishers;
use crate::engine::clients::{Asked, Clients};
use crate::ids::ClientId;
use crate::replica::lose_events;
use crate::ring::Level;

impl Publishers {
    /// A script or a transaction is about to leave.
    pub(in crate::engine::clients) fn expect_messages(&self, context: &mut Context<'_>) {
        if self.has_owed {
            announce(true, context);
        }
    }

    /// Any command is about to leave.
    #[inline]
    pub(in crate::engine::clients) fn note(
        &mut self,
        asked: &Asked<'_>,
        context: &mut Context<'_>,
    ) {
        if asked.spec.scope == Scope::Exec {
            let client = context.sessions.client(asked.ticket.client).expect("it has just asked");
            self.has_owed |= client.connection.transaction.as_ref().is_some_and(|it| it.publishes);
        }
        if asked.spec.scope == Scope::Exec || asked.spec.runs_script() {
            self.expect_messages(context);
        }
    }

    /// At each heartbeat.
    pub(in crate::engine::clients) fn tick(&self, context: &mut Context<'_>) {
        if !self.has_owed {
            return;
        }
        let mut owes = self.has_script_message();
        let mut has_lost = false;
        for (_, client) in context.sessions.iter_mut() {
            owes |= client.may_have_open_script();
            has_lost |= core::mem::take(&mut client.has_lost_script);
        }
        announce(owes, context);
        if has_lost {
            lose_messages(context);
        }
    }
}

impl Clients {
    /// A client is gone, and with it the commands that its EXEC has yet to run.
    pub(in crate::engine::clients) fn drop_messages(
        &self,
        id: ClientId,
        context: &mut Context<'_>,
    ) {
        let Some(client) = context.sessions.client(id).filter(|_| self.publishers.has_owed) else {
            return;
        };
        let transaction = client.connection.transaction.as_ref();
        if client.has_lost_script || transaction.is_some_and(|it| it.awaits_reply() && it.publishes)
        {
            lose_messages(context);
        }
    }
}

fn lose_messages(context: &mut Context<'_>) {
    if !context.sessions.channels.audience.is_empty() {
        lose_events(context);
    }
}

/// Other nodes hear of a new debt in the turn in which its command leaves.
fn announce(owes: bool, context: &mut Context<'_>) {
    let has_audience = !context.sessions.channels.audience.is_empty();
    let owes = owes && has_audience && context.ring.level() >= Level::RELEASE_0_8;
    if !core::mem::replace(&mut context.peers.owes_messages, owes) && owes {
        context.ring.nodes().for_each(|node| context.peers.heartbeat_now(node));
    }
}
