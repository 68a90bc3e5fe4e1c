//! The ways in which a client ends, and how its engine learns of them.

use std::sync::Arc;

use driftless_core::{ClientId, Standing};
use driftless_recording::{Input, RecordedTurn};

use super::{Client, Clients};
use crate::engine::connection::State;
use crate::engine::stream::Ending;
use crate::inbox::Inbox;
use crate::log::Eviction;

impl Clients {
    /// Tells the engine of the clients that send no more, and of those that are gone.
    pub(super) fn submit_ends(&mut self, turn: &mut RecordedTurn<'_>) {
        if let Some(disconnects) = &mut self.disconnects {
            for id in disconnects.take() {
                let sends = |client: &Client| client.connection.is_some() && !client.ended;
                if turn.ask().standing(ClientId(id)) == Standing::Waiting
                    && self.open.get(id as usize).is_some_and(sends)
                    && !self.ended.contains(&id)
                {
                    self.ended.push(id);
                }
            }
        }
        for id in std::mem::take(&mut self.ended) {
            if self.open.get(id as usize).is_some_and(Client::is_broken) {
                turn.give(&Input::ClientUnreachable(ClientId(id)));
            }
            match self.open.get(id as usize) {
                // The engine puts back an element that it is taking for a client that is gone.
                Some(client)
                    if client.is_broken()
                        && turn.ask().standing(ClientId(id)) == Standing::Waiting =>
                {
                    self.lose(id);
                }
                Some(client) if !client.is_through() => {
                    turn.give(&Input::ClientWaitsNoLonger(ClientId(id)));
                    self.ended.push(id);
                }
                Some(_) => turn.give(&Input::ClientEnded(ClientId(id), None)),
                None => (),
            }
        }
        for id in self.gone.drain(..) {
            turn.give(&Input::ClientGone(ClientId(id)));
            self.open.remove(id as usize);
        }
    }

    pub(in crate::engine) fn send_rdb_file_at_close(&mut self, id: u32, engine: &Arc<Inbox>) {
        if let Some(Client { connection: Some(it), .. }) = self.open.get_mut(id as usize) {
            it.rdb_source = Some(Arc::clone(engine));
        }
    }

    /// Disconnects a client: at once if it was killed, else once its replies are sent.
    pub(in crate::engine) fn close(&mut self, id: u32, standing: Standing) {
        let Some(client) = self.open.get_mut(id as usize) else { return };
        client.closing = true;
        let Some(connection) = &mut client.connection else { return };
        if standing == Standing::Killed || connection.has_sent_all() {
            self.lose(id);
        } else {
            self.stalls_due.get_or_insert_default();
        }
    }

    /// The connection of a client has failed. The commands that have arrived still run, up to one
    /// that blocks, and their replies are dropped.
    pub(super) fn hang_up(&mut self, id: u32, state: State) {
        let client = &mut self.open[id as usize];
        let Some(connection) = client.connection.as_mut().filter(|_| !client.closing) else {
            return self.lose(id);
        };
        connection.degrade(state);
        connection.ready().notify();
        self.resume = true;
        if !self.ended.contains(&id) {
            self.ended.push(id);
        }
    }

    pub(super) fn evict(&mut self, id: u32, why: Eviction) {
        if let Some(connection) = &self.open[id as usize].connection {
            why.log(&self.peer(id), connection.input_capacity() + connection.unsent_len());
        }
        self.lose(id);
    }

    pub(super) fn lose(&mut self, id: u32) {
        let client = &mut self.open[id as usize];
        if let Some(connection) = client.connection.take() {
            if client.is_refused && connection.unsent_len() == 0 {
                connection.end(Ending::Linger);
            } else {
                connection.close();
            }
            self.gone.push(id);
        }
        self.ended.retain(|&ended| ended != id);
        if client.halted {
            client.halted = false;
            self.halted.retain(|&halted| halted != id);
        }
    }
}
