//! The clients of a drill. Their commands and answers bypass the history and its checkers.

use driftless_core::ClientId;

use crate::world::World;
use crate::world::node::Input;

impl World {
    /// Connects a new client to an engine of a node. Returns its number.
    pub(in crate::world) fn add_drilling_client(
        &mut self,
        (node, thread): (usize, usize),
        in_cluster_mode: bool,
    ) -> usize {
        let (client, boot) = (self.add_client(), self.nodes[node].boot);
        let (id, state) = (ClientId(client as u32), &mut self.clients[client]);
        (state.node, state.thread, state.boot) = (node, thread, boot);
        (state.connected, state.listens, state.inbox) = (true, true, Some(Vec::new()));
        self.input(node, thread, Input::Opened(id));
        if in_cluster_mode {
            self.input(node, thread, Input::InClusterMode(id));
        }
        client
    }

    /// Such a client sends a command, unless its connection has ended.
    pub(in crate::world) fn send_unchecked(&mut self, client: usize, words: &[&[u8]]) {
        if self.clients[client].connected {
            let ((node, thread), bytes) = (self.place_of(client), self.encode(words));
            self.trace_command((client, node), None, words);
            self.input(node, thread, Input::Request(ClientId(client as u32), bytes));
        }
    }
}
