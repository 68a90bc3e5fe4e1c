//! Plays the inputs that wait for an engine into its turn.

use driftless_core::command::connection::NodeAddress;
use driftless_core::resp::{Args, ArgsBuffer, Proto, Reply, STRANGER_ARGUMENTS, STRANGER_BULK};
use driftless_core::ring::Level;
use driftless_core::{Admission, ClientId, NodeId, Standing, Turn};

use crate::check::wire::Wire;
use crate::coverage::calls::call;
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
    /// The setting `whole_driver`.
    pub(super) is_whole_driver: bool,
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
                call!(Turn::disk_synced(self.turn, token));
            }
            Input::Read(token, bytes) => {
                self.hash.bytes(tag::READ, (0, 0), &bytes);
                call!(Turn::disk_read(self.turn, token, &bytes));
            }
            Input::Failed => {
                self.hash.number(tag::INPUT, 1 << 56);
                call!(Turn::disk_failed(self.turn));
            }
            Input::Liveness(node, liveness) => {
                self.hash.number(tag::INPUT, 2 << 56 | u64::from(node.0) << 8 | liveness as u64);
                call!(Turn::liveness(self.turn, node, liveness));
            }
            Input::Reset(node) => {
                self.hash.number(tag::INPUT, 3 << 56 | u64::from(node.0));
                self.wire.resets(node);
                call!(Turn::peer_reset(self.turn, node));
            }
            Input::Refused(node) => {
                self.hash.number(tag::INPUT, 11 << 56 | u64::from(node.0));
                call!(Turn::peer_refused(self.turn, node));
            }
            Input::Bytes(from, bytes, sum) => self.play_bytes(from, bytes, sum),
            Input::Handoff(from, bytes) => {
                self.hash.bytes(tag::BYTES_IN, (1, u32::from(from.0)), &bytes);
                call!(Turn::handoff(self.turn, from, &bytes));
                self.wire.takes_handoff(self.node, &bytes);
                self.pool.give(bytes);
            }
            Input::Secrets(number, outcomes) => {
                self.hash.number(tag::INPUT, 7 << 56 | number);
                call!(Turn::secrets_done(self.turn, number, Some(&outcomes)));
            }
            Input::Worked(done) => {
                self.hash.number(tag::INPUT, 10 << 56);
                call!(Turn::work_done(self.turn, done));
            }
            Input::Opened(client) => {
                self.hash.number(tag::INPUT, 4 << 56 | u64::from(client.0));
                call!(Turn::client_opened(self.turn, client));
            }
            Input::InClusterMode(client) => {
                self.hash.number(tag::INPUT, 8 << 56 | u64::from(client.0));
                call!(Turn::client_in_cluster_mode(self.turn, client));
            }
            Input::Addresses => {
                self.hash.number(tag::INPUT, 9 << 56);
                call!(Turn::addresses(self.turn, self.addresses));
                let levels = self.levels();
                call!(Turn::levels(self.turn, &levels));
            }
            Input::Request(client, bytes) => {
                self.hash.bytes(tag::BYTES_IN, (2, client.0), &bytes);
                self.request(client, bytes);
            }
            Input::Gone(client) => {
                self.hash.number(tag::INPUT, 5 << 56 | u64::from(client.0));
                self.stalled.retain(|(other, _)| *other != client);
                if self.is_whole_driver {
                    call!(Turn::client_unreachable(self.turn, client));
                }
                call!(Turn::client_gone(self.turn, client));
            }
            Input::Retire => {
                self.hash.number(tag::INPUT, 6 << 56);
                call!(Turn::retire(self.turn));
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
        self.addresses.iter().map(|it| (it.node, self.releases.announced_by(it.node))).collect()
    }

    fn receive(&mut self, from: NodeId, bytes: Vec<u8>) {
        let partial = &mut self.partial[from.0 as usize - 1];
        if partial.is_empty() {
            let used = call!(Turn::receive(self.turn, from, &bytes));
            self.wire.receives(self.node, from, &bytes[..used]);
            partial.extend_from_slice(&bytes[used..]);
        } else {
            partial.extend_from_slice(&bytes);
            let used = call!(Turn::receive(self.turn, from, partial));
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
            if self.is_whole_driver {
                look_ahead(self.turn, client, &args);
            }
            if call!(Turn::request(self.turn, client, &args)) == Admission::Taken {
                self.pool.give(bytes);
                return;
            }
        }
        self.stalled.push_back((client, bytes));
    }
}

/// Shows a turn the bytes of a command before it is parsed, as a node does.
fn look_ahead(turn: &mut Turn<'_>, client: ClientId, args: &Args<'_>) {
    let mut bytes = Vec::new();
    let mut resp = Reply::new(&mut bytes, Proto::Resp2);
    resp.array(args.len());
    for word in args.iter() {
        resp.bulk(word);
    }
    let is_large =
        args.len() > STRANGER_ARGUMENTS || args.iter().any(|it| it.len() > STRANGER_BULK);
    let passes = matches!(call!(Turn::check_stranger(turn, client, &bytes)), Ok(Admission::Taken));
    match call!(Turn::standing(turn, client)) {
        Standing::Killed => {}
        Standing::Stranger => assert_ne!(passes, is_large, "a stranger sends only small commands"),
        _ => assert!(passes, "a client that has logged in sends commands of any size"),
    }
    let covered = call!(Turn::prefetch(turn, client, &bytes));
    assert_eq!(covered, bytes.len(), "a prefetch covers whole commands");
}
