//! MONITOR: shows the commands that the clients of this node send, on all its engines.
//!
//! The driver treats a monitor like a subscriber, and disconnects it if it does not read.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::command::Spec;
use crate::command::connection::monitor_line;
use crate::command::spec::flag;
use crate::context::Context;
use crate::ids::{ClientId, EngineId};
use crate::message::{Memo, Ticket};
use crate::resp::Args;

/// The monitors that an engine knows of.
#[derive(Debug, Default)]
pub(in crate::engine::clients) struct Monitors {
    /// Those of this engine, each with the number of its MONITOR.
    clients: BTreeMap<ClientId, u64>,
    /// The other engines that have some.
    engines: BTreeSet<EngineId>,
}

impl Monitors {
    pub(in crate::engine::clients) fn is_empty(&self) -> bool {
        self.clients.is_empty() && self.engines.is_empty()
    }

    /// The client of a command becomes a monitor.
    pub(in crate::engine::clients) fn add(&mut self, ticket: Ticket) {
        self.clients.entry(ticket.client).or_insert(ticket.sequence);
    }

    /// A client is no monitor, or no longer.
    pub(in crate::engine::clients) fn remove(
        &mut self,
        client: ClientId,
        context: &mut Context<'_>,
    ) {
        if self.clients.remove(&client).is_some() && self.clients.is_empty() {
            let own = context.config.engine;
            for engine in (0..context.config.engines).map(EngineId).filter(|it| *it != own) {
                context.send_memo(engine, Memo::Unmonitored);
            }
        }
    }

    /// Notes whether another engine has monitors.
    pub(super) fn note_engine(&mut self, engine: EngineId, has_monitors: bool) {
        if has_monitors {
            self.engines.insert(engine);
        } else {
            self.engines.remove(&engine);
        }
    }

    /// Shows a command to all monitors of the node. As in Redis, they see none for operators.
    pub(super) fn show(
        &self,
        client: ClientId,
        (spec, args): (&Spec, &Args<'_>),
        context: &mut Context<'_>,
    ) {
        let is_shown = !self.is_empty() && !spec.has(flag::ADMIN);
        let Some(client) = context.sessions.client(client).filter(|_| is_shown) else { return };
        let line = monitor_line(args, &client.connection, context.now.wall);
        self.show_line(&line, context);
    }

    /// Shows a line to all monitors of the node.
    pub(super) fn show_line(&self, line: &[u8], context: &mut Context<'_>) {
        for engine in &self.engines {
            context.send_memo(*engine, Memo::Line(line));
        }
        self.deliver(line, context);
    }

    /// Sends a line to the monitors of this engine that have got the reply to MONITOR.
    pub(in crate::engine::clients) fn deliver(&self, line: &[u8], context: &mut Context<'_>) {
        for (id, since) in &self.clients {
            if context.sessions.client(*id).is_some_and(|client| client.has_replied(*since)) {
                let max = context.config.limits.result_bytes;
                context.sessions.send_message(*id, line, max, context.out);
            }
        }
    }
}
