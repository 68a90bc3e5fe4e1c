//! Sends commands, and shows each one to the checkers that observe all clients.

use driftless_core::bytes::{put_bytes, put_u32};
use driftless_core::ring::Ack;
use driftless_core::{ClientId, Epoch, Index, NodeId, PartitionId, Span};

use crate::check::{Call, Kind, Moment, OperationId};
use crate::connections::Clients;
use crate::connections::client::{Pending, Tag, role};
use crate::connections::exchange::Excerpt;
use crate::hardware::queue::Time;
use crate::machines::node::Input;
use crate::trace::{self, Party, Record};

/// A command of a generated client, as a scenario would state it.
#[derive(Debug)]
pub(crate) struct Generated {
    pub(crate) at: Time,
    pub(crate) client: String,
    pub(crate) node: usize,
    pub(crate) words: Vec<String>,
}

/// The partition and log index that some users are from, and their digest.
pub(crate) type UsersInForce = ((PartitionId, Index), u128);

impl Clients<'_> {
    /// Sends a command whose reply no workload needs.
    pub(crate) fn send_untagged(&mut self, client: usize, parts: &[&[u8]]) {
        self.send_command(client, parts, (OperationId(0), 0), String::new());
    }

    /// Sends a command that the history does not record. The tag returns with its reply.
    pub(crate) fn send_unrecorded(&mut self, client: usize, parts: &[&[u8]], tag: impl Tag) {
        self.send_untagged(client, parts);
        self.connections.clients[client].pending.back_mut().expect("it was just sent").tag =
            Box::new(tag);
    }

    pub(crate) fn send_command(
        &mut self,
        client: usize,
        parts: &[&[u8]],
        operations: (OperationId, u32),
        text: String,
    ) {
        self.counts.commands += 1;
        self.note_generated(client, parts);
        let sent = self.connections.model.sent(Moment(self.machines.now), client as u32, parts);
        self.note_request(client, sent.spec);
        self.connections.observed.may_be_flushed |=
            sent.spec.is_some_and(|it| matches!(it.name, "flushall" | "flushdb" | "swapdb"));
        let bytes = self.encode(parts);
        let harm = &mut self.connections.harm;
        harm.longest = harm.longest.max(bytes.len());
        sent.spec.inspect(|spec| harm.closes.sent(client, spec, parts));
        let mut text = text;
        if self.trace.enabled() && text.is_empty() {
            text = trace::show_words(parts.iter().copied());
        }
        let since = self.machines.now;
        self.connections[client].sent_at = since;
        let key = parts.get(1).filter(|_| operations.1 == 1);
        let partition = key.map(|key| self.machines.partitioning().partition_of(key));
        let tag = Box::new(());
        let users = self.users_in_force(client);
        let epoch = self.epoch_at(client).unwrap_or(Epoch(0));
        let state = &mut self.connections.clients[client];
        let uses = self.connections.features.sent(client, parts);
        let pending = Pending {
            since,
            operations,
            partition,
            text,
            place: None,
            excerpt: Excerpt::of(parts),
            purpose: None,
            tag,
            users,
            epoch,
            sent,
            uses,
        };
        state.pending.push_back(pending);
        state.guard.sent(parts);
        let node = state.node;
        let thread = state.thread;
        let boot = state.boot;
        self.trace_command((client, node), partition, parts);
        self.note_read(client, operations, partition, false);
        // A connection to a machine that lost power still looks open to the client. Commands sent
        // there are lost.
        if self.machines.nodes[node].up && self.machines.nodes[node].boot == boot {
            self.machines.input(node, thread, Input::Request(ClientId(client as u32), bytes));
        } else {
            self.machines.pool.give(bytes);
        }
    }

    pub(super) fn encode(&mut self, parts: &[&[u8]]) -> Vec<u8> {
        self.machines.releases.note_command(parts);
        let mut bytes = self.machines.pool.take();
        put_u32(&mut bytes, parts.len() as u32);
        for part in parts {
            put_bytes(&mut bytes, part);
        }
        self.counts.longest_command = self.counts.longest_command.max(bytes.len());
        bytes
    }

    /// The acknowledgement level of a client.
    pub(crate) fn ack_of(&self, client: usize) -> Ack {
        let has_timers = self.connections[client].has(role::TIMERS);
        if client < self.options.workload.clients.min(2)
            || has_timers && self.options.workload.ack == Ack::All
        {
            self.options.workload.ack
        } else {
            Ack::Majority
        }
    }

    /// Sets it for a new connection.
    pub(crate) fn choose_ack(&mut self, client: usize) {
        let level = self.ack_of(client);
        if level != Ack::Majority {
            self.send_untagged(client, &[b"CLIENT", b"ACK", level.name().as_bytes()]);
        }
    }

    /// Turns a read of a READONLY client into a stale one. Its number is the largest staleness in
    /// nanoseconds, as measured by the slowest possible clock.
    pub(crate) fn allow_stale(&self, client: usize, kind: &mut Kind, number: i64) -> i64 {
        match self.staleness(client) {
            Some(bound) if *kind == Kind::Get => {
                *kind = Kind::GetStale;
                bound.0.cast_signed()
            }
            _ => number,
        }
    }

    /// The largest staleness that a client accepts, if it accepts stale reads.
    pub(crate) fn staleness(&self, client: usize) -> Option<Span> {
        let bound = self.options.timing.max_staleness.0;
        let slowest = 1_000_000 - self.options.clocks.ppm.max(self.options.clocks.fault_ppm);
        let state = &self.connections.clients[client];
        let is_chosen = || {
            let settings = self.machines.client_settings(state.node, self.options);
            settings.is_some_and(|it| it.cluster_stale_reads)
        };
        let allow_stale = state.read_only && bound > 0 && (!state.in_cluster_mode || is_chosen());
        allow_stale.then(|| Span(bound * 1_000_000 / slowest + 1))
    }

    pub(crate) fn invoke(&mut self, client: usize, call: &Call<'_>) -> OperationId {
        let id = self.checkers.invoked(Moment(self.machines.now), client as u32, call);
        if call.kind == Kind::GetStale {
            let node = self.connections.clients[client].node;
            self.checkers.reads_at(id, NodeId(node as u32 + 1));
        }
        id
    }

    /// The epoch of the ring that the engine of a client follows, if that runs.
    pub(super) fn epoch_at(&self, client: usize) -> Option<Epoch> {
        let (node, thread) = self.connections.place_of(client);
        Some(self.machines.nodes[node].threads[thread].engine.as_ref()?.ring().epoch())
    }

    /// The users in force at the node of a client. `None` if the workload has no users.
    pub(crate) fn users_in_force(&self, client: usize) -> Option<UsersInForce> {
        if self.options.workload.users == 0 {
            return None;
        }
        let (node, thread) = self.connections.place_of(client);
        let engine = self.machines.nodes[node].threads[thread].engine.as_ref()?;
        engine.users_known()
    }

    /// Notes a command of a generated client as an action, if shrinking wants that and a scenario
    /// can state its words.
    fn note_generated(&mut self, client: usize, parts: &[&[u8]]) {
        let (node, _) = self.connections.place_of(client);
        let is_plain = |byte: &u8| (b' '..=b'~').contains(byte) && !b"#\"".contains(byte);
        if let Some(generated) = &mut self.connections.generated
            && self.connections.clients[client].name().is_none()
            && parts.iter().all(|part| part.iter().all(is_plain))
        {
            let words = parts.iter().map(|part| String::from_utf8_lossy(part).into()).collect();
            let client = format!("c{}", client + 1);
            generated.push(Generated { at: self.machines.now, client, node, words });
        }
    }

    /// Adds a command that a client sends to a node.
    pub(super) fn trace_command(
        &mut self,
        (client, node): (usize, usize),
        partition: Option<PartitionId>,
        words: &[&[u8]],
    ) {
        if self.trace.is_detailed() {
            let party = Party::client(client);
            let peer = Some(Party::node(node));
            let text = trace::show_words(words.iter().copied());
            self.trace.add(Record {
                at: self.machines.now,
                party,
                kind: trace::Kind::Command,
                partition,
                peer,
                text,
            });
        }
    }
}
