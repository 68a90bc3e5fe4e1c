//! The commands of an EXEC that run one by one, while one of them holds its client.

use alloc::collections::VecDeque;

use crate::command::connection::Other;
use crate::config::Flaw;
use crate::ids::ClientId;
use crate::message::Ticket;
use crate::session::{Client, Sessions};

/// The commands of an EXEC that have not begun, each with its place among the replies.
#[derive(Debug, Default)]
pub(super) struct Rest {
    commands: VecDeque<(Other, Ticket)>,
    pub(super) bytes: usize,
}

impl Client {
    /// Whether its further commands wait for one that has begun.
    #[inline]
    pub(crate) fn is_parked(&self) -> bool {
        self.held || !self.rest.commands.is_empty()
    }
}

impl Sessions {
    /// Takes the commands of an EXEC that run one by one.
    pub(crate) fn leave_rest(&mut self, id: ClientId, commands: VecDeque<(Other, Ticket)>) {
        let bytes = commands.iter().map(|(other, _)| other.args.len()).sum();
        self.client_mut(id).expect("its EXEC is open").rest = Rest { commands, bytes };
        self.stopped.insert(id);
    }

    /// A client whose EXEC can go on.
    #[inline]
    pub(crate) fn resumed(&self) -> Option<ClientId> {
        self.stopped.iter().copied().find(|id| self.client(*id).is_some_and(|it| !it.held))
    }

    /// The next command of a client's EXEC, unless an earlier one holds it.
    pub(crate) fn next_in_exec(&mut self, id: ClientId, flaw: Flaw) -> Option<(Other, Ticket)> {
        let passes = Flaw::ExecPassesParkedCommand.active(flaw);
        let rest = &mut self.client_mut(id).filter(|it| !it.held || passes)?.rest;
        let next = rest.commands.pop_front();
        rest.bytes -= next.as_ref().map_or(0, |(other, _)| other.args.len());
        if rest.commands.is_empty() {
            *rest = Rest::default();
            self.stopped.remove(&id);
        }
        next
    }
}
