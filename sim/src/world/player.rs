//! Plays the inputs that wait for an engine into its turn.

use driftless_core::command::connection::NodeAddress;
use driftless_core::resp::ArgsBuffer;
use driftless_core::ring::Level;
use driftless_core::{Admission, ClientId, NodeId, Turn};

use crate::check::wire::Wire;
use crate::hash::{ByteHash, TraceHash};
use crate::machines::node::Input;
use crate::machines::releases::Releases;
use crate::machines::wake_ups::tag;
use crate::pool::Pool;

/// Plays inputs into a turn.
pub(super) struct Player<'w, 't> {
    pub(super) node: NodeId,
    pub(super) turn: &'w mut Turn<'t>,
    pub(super) wire: &'w mut Wire,
    pub(super) hash: &'w mut TraceHash,
    pub(super) pool: &'w mut Pool,
    pub(super) args: &'w mut ArgsBuffer,
    pub(super) stalled: &'w mut std::collections::VecDeque<(ClientId, Vec<u8>)>,
    pub(super) partial: &'w mut [Vec<u8>],
    pub(super) addresses: &'w [NodeAddress],
    pub(super) releases: &'w Releases,
}

impl Player<'_, '_> {
    /// Retries commands that a full queue refused, keeping the order of each client.
    #[inline(never)]
    pub(super) fn play_stalled(&mut self) {
        for left in (0..self.stalled.len()).rev() {
            let (client, bytes) = self.stalled.pop_front().expect("it was counted");
            // Commands that were refused again are behind those still to be tried.
            let refused = self.stalled.iter().skip(left).any(|(other, _)| *other == client);
            self.try_request(client, bytes, refused);
        }
    }

    pub(super) fn play(&mut self, input: Input) {
        match input {
            Input::Synced(token) => {
                self.hash.number(tag::INPUT, token.0);
                self.turn.disk_synced(token);
            }
            Input::Read(token, bytes) => {
                self.hash.bytes(tag::READ, (0, 0), &bytes);
                self.turn.disk_read(token, &bytes);
            }
            Input::Failed => {
                self.hash.number(tag::INPUT, 1 << 56);
                self.turn.disk_failed();
            }
            Input::Liveness(node, liveness) => {
                self.hash.number(tag::INPUT, 2 << 56 | u64::from(node.0) << 8 | liveness as u64);
                self.turn.liveness(node, liveness);
            }
            Input::Reset(node) => {
                self.hash.number(tag::INPUT, 3 << 56 | u64::from(node.0));
                self.wire.resets(node);
                self.turn.peer_reset(node);
            }
            Input::Refused(node) => {
                self.hash.number(tag::INPUT, 11 << 56 | u64::from(node.0));
                self.turn.peer_refused(node);
            }
            Input::Bytes(from, bytes, sum) => self.play_bytes(from, bytes, sum),
            Input::Handoff(from, bytes) => {
                self.hash.bytes(tag::BYTES_IN, (1, u32::from(from.0)), &bytes);
                self.turn.handoff(from, &bytes);
                self.pool.give(bytes);
            }
            Input::Secrets(number, outcomes) => {
                self.hash.number(tag::INPUT, 7 << 56 | number);
                self.turn.secrets_done(number, Some(&outcomes));
            }
            Input::Worked(done) => {
                self.hash.number(tag::INPUT, 10 << 56);
                self.turn.work_done(done);
            }
            Input::Opened(client) => {
                self.hash.number(tag::INPUT, 4 << 56 | u64::from(client.0));
                self.turn.client_opened(client);
            }
            Input::InClusterMode(client) => {
                self.hash.number(tag::INPUT, 8 << 56 | u64::from(client.0));
                self.turn.client_in_cluster_mode(client);
            }
            Input::Addresses => {
                self.hash.number(tag::INPUT, 9 << 56);
                self.turn.addresses(self.addresses);
                let levels = self.levels();
                self.turn.levels(&levels);
            }
            Input::Request(client, bytes) => {
                self.hash.bytes(tag::BYTES_IN, (2, client.0), &bytes);
                self.request(client, bytes);
            }
            Input::Gone(client) => {
                self.hash.number(tag::INPUT, 5 << 56 | u64::from(client.0));
                self.stalled.retain(|(other, _)| *other != client);
                self.turn.client_gone(client);
            }
            Input::Retire => {
                self.hash.number(tag::INPUT, 6 << 56);
                self.turn.retire();
            }
            Input::Report(report) => report.play(self.turn),
        }
    }

    fn play_bytes(&mut self, from: NodeId, bytes: Vec<u8>, sum: Option<ByteHash>) {
        match sum {
            Some(sum) => self.hash.again(tag::BYTES_IN, (0, from.0), sum),
            None => _ = self.hash.bytes(tag::BYTES_IN, (0, from.0), &bytes),
        }
        self.receive(from, bytes);
    }

    /// The highest level that each node announces.
    fn levels(&self) -> Vec<(NodeId, Level)> {
        self.addresses.iter().map(|it| (it.node, self.releases.level_of(it.node))).collect()
    }

    fn receive(&mut self, from: NodeId, bytes: Vec<u8>) {
        let partial = &mut self.partial[from.0 as usize - 1];
        if partial.is_empty() {
            let used = self.turn.receive(from, &bytes);
            self.wire.receives(self.node, from, &bytes[..used]);
            partial.extend_from_slice(&bytes[used..]);
        } else {
            partial.extend_from_slice(&bytes);
            let used = self.turn.receive(from, partial);
            self.wire.receives(self.node, from, &partial[..used]);
            partial.drain(..used);
        }
        self.pool.give(bytes);
    }

    fn request(&mut self, client: ClientId, bytes: Vec<u8>) {
        let waits = self.stalled.iter().any(|(other, _)| *other == client);
        self.try_request(client, bytes, waits);
    }

    /// Tries a command, unless an earlier one of the same client waits.
    fn try_request(&mut self, client: ClientId, bytes: Vec<u8>, waits: bool) {
        if !waits {
            let args = self.args.decode(&bytes).expect("simulated clients encode correctly");
            if self.turn.request(client, &args) == Admission::Taken {
                self.pool.give(bytes);
                return;
            }
        }
        self.stalled.push_back((client, bytes));
    }
}
