//! The standing of a client: how much its driver buffers for it, and how its connection ends.

use alloc::vec::Vec;

use crate::command::connection::Buffered;
use crate::ids::ClientId;
use crate::message::Ticket;
use crate::session::{Client, Pause, Sessions};
use crate::time::Instant;

/// The facts about a client that matter once bytes of it wait in the driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It has not logged in, although it has to.
    Stranger,
    /// None of the others.
    Ordinary,
    /// It waits for an element, for replicas or for the end of a pause. That may take any time.
    Waiting,
    /// It gets messages that it has not asked for one by one.
    Subscriber,
    /// It is closed at once, without its unread answers.
    Killed,
}

impl Client {
    /// Its standing. `is_admitted`: it needs no further login.
    pub(crate) fn standing(&self, is_admitted: bool, now: Instant) -> Standing {
        if self.killed {
            Standing::Killed
        } else if !is_admitted {
            Standing::Stranger
        } else if self.connection.is_listening() {
            Standing::Subscriber
        } else if self.connection.is_blocked(now) {
            Standing::Waiting
        } else {
            Standing::Ordinary
        }
    }

    /// Closes the client at once, even if it reads nothing. No further command of it runs.
    pub(crate) fn kill(&mut self, closes: &mut Vec<ClientId>) {
        self.closing = true;
        self.killed = true;
        self.messages = <_>::default();
        closes.push(ClientId(self.number));
    }
}

impl Sessions {
    /// The engine has refused a command for now, and the driver keeps it.
    #[cold]
    pub(crate) fn note_refused(&mut self, client: ClientId, now: Instant) {
        if let Some(client) = self.client_mut(client) {
            client.refused = true;
            client.pipeline.offer(client.slots.is_empty(), false, now);
            client.active_until = client.active_until.max(now);
        }
    }

    /// Takes the sizes of a client's buffers. A client that has read some replies is not silent.
    pub(crate) fn note_buffered(&mut self, client: ClientId, buffered: Buffered, now: Instant) {
        let Some(client) = self.client_mut(client) else { return };
        if buffered.drained != client.connection.buffered.drained {
            client.active_until = client.active_until.max(now);
        }
        if buffered.input > 0 {
            client.pipeline.offer(client.slots.is_empty(), false, now);
        }
        let before = core::mem::replace(&mut client.connection.buffered, buffered);
        self.headroom.take(buffered.output_capacity.saturating_sub(before.output_capacity));
    }

    /// Ends a pause. The next turn takes the commands that it has held back.
    pub(crate) fn unpause(&mut self) {
        self.pause = Pause::default();
        self.urgent = true;
        for (_, client) in self.iter_mut() {
            client.connection.paused_until = Instant::default();
        }
    }

    /// The number of clients that a pause holds back.
    pub(crate) fn paused(&self, now: Instant) -> usize {
        let is_paused = |(_, client): &(ClientId, &Client)| client.connection.is_paused(now);
        if self.pause.lasts(now) { self.iter().filter(is_paused).count() } else { 0 }
    }

    /// The client does not get the reply to a command.
    pub(crate) fn mute(&mut self, ticket: Ticket) {
        self.slot(ticket).expect("it was just opened").mute = true;
    }

    /// The client gets the reply to a command even if it has turned replies off.
    pub(crate) fn unmute(&mut self, ticket: Ticket) {
        if let Some(slot) = self.slot(ticket) {
            slot.mute = false;
        }
    }
}
