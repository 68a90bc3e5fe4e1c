//! The clients of dialogs. Their commands and answers bypass the history and its checkers.

use driftless_core::ClientId;
use driftless_core::resp::{Proto, Reply};

use crate::connections::Clients;
use crate::machines::node::Input;
use crate::machines::reports::{Report, Reported};

impl Clients<'_> {
    /// Connects a new client to an engine of a node. Returns its number.
    pub(crate) fn add_unchecked(
        &mut self,
        (node, thread): (usize, usize),
        in_cluster_mode: bool,
    ) -> usize {
        let client = self.add_client();
        self.open_unchecked(client, (node, thread));
        if in_cluster_mode {
            self.machines.input(node, thread, Input::InClusterMode(ClientId(client as u32)));
        }
        client
    }

    /// Connects such a client.
    pub(crate) fn open_unchecked(&mut self, client: usize, (node, thread): (usize, usize)) {
        let boot = self.machines.nodes[node].boot;
        let id = ClientId(client as u32);
        let state = &mut self.connections.clients[client];
        state.node = node;
        state.thread = thread;
        state.boot = boot;
        state.connected = true;
        state.listens = true;
        state.inbox = Some(Vec::new());
        self.machines.input(node, thread, Input::Opened(id));
    }

    /// Such a client sends a command, unless its connection has ended.
    pub(crate) fn send_unchecked(&mut self, client: usize, words: &[&[u8]], is_reported: bool) {
        if self.connections.clients[client].connected {
            let (node, thread) = self.connections.place_of(client);
            let bytes = self.encode(words);
            self.trace_command((client, node), None, words);
            self.machines.input(node, thread, Input::Request(ClientId(client as u32), bytes));
            if is_reported {
                let mut sent = Vec::new();
                let mut resp = Reply::new(&mut sent, Proto::Resp2);
                resp.array(words.len());
                for word in words {
                    resp.bulk(word);
                }
                self.report(client, Report::Sent(sent));
            }
        }
    }

    /// The driver reports something to the engine of a client.
    pub(crate) fn report(&mut self, client: usize, report: Report) {
        if self.connections.clients[client].connected {
            let (node, thread) = self.connections.place_of(client);
            let report = Reported(ClientId(client as u32), report);
            self.machines.input(node, thread, Input::Report(Box::new(report)));
        }
    }
}
