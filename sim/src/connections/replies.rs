//! The checks and reactions that are the same for the replies of all workloads.

use driftless_core::command::connection::NodeAddress;
use driftless_core::ring::Ack;

use crate::check::error_fits::PROTOCOL;
use crate::check::{self, Moment, OperationId, Reply, guarded, retry_is_safe, rings};
use crate::connections::client::Pending;
use crate::connections::{Clients, reply};
use crate::hardware::queue::MS;
use crate::trace::{Kind, Party, Record, on_one_line};

/// Errors that say that a partition has not served a command.
const NOT_SERVED: [&[u8]; 6] =
    [b"-TRYAGAIN", b"-CLUSTERDOWN", b"-UNKNOWN", b"-PARTIAL", b"-LOADING", b"-NORETRY"];

impl Clients<'_> {
    /// Checks the next reply to a client against the marker of a migration.
    pub(crate) fn check_guard(&mut self, client: usize, reply: &[u8]) {
        let last = self.epoch_at(client);
        let state = &mut self.connections.clients[client];
        let Some(Pending { epoch, sent, .. }) = state.pending.front() else { return };
        let Some(spec) = sent.spec else { return };
        let rings = self.machines.rings.since(*epoch);
        let followed = rings.take_while(|ring| last.is_none_or(|last| ring.epoch() <= last));
        if let Some(what) = state.guard.replied(spec, reply, followed.map(|it| it.migration())) {
            self.report_violation(guarded::NAME, format!("client {client} {what}"));
        }
    }

    /// Checks that a library could not apply a write twice because of the next reply to a client.
    pub(crate) fn check_retry(&mut self, client: usize, reply: &[u8]) {
        let state = &mut self.connections.clients[client];
        let Some(Pending { since, sent, .. }) = state.pending.front() else { return };
        let times = (Moment(*since), Moment(self.machines.now));
        if let Some(what) = state.retries.replied(times, sent.spec, reply) {
            let what = format!("client {client} gets an error that libraries retry, but {what}");
            self.report_violation(retry_is_safe::NAME, what);
        }
    }

    /// Gives a reply the meaning that the manual gives it.
    pub(crate) fn interpret(&mut self, client: usize, id: OperationId, reply: &mut Reply) {
        let kind = self.checkers.history().operation(id).kind;
        let is_set = matches!(kind, check::Kind::Set | check::Kind::SetExpiring);
        if *reply == Reply::Error && kind != check::Kind::Increment {
            // A command with an error was not applied. That of INCRBY also shows the value.
            *reply = Reply::Refused;
        } else if *reply == Reply::Ok && is_set && self.ack_of(client) == Ack::Local {
            self.checkers.replied_by_leader(id);
        }
    }

    /// Keeps a reply for scenarios, and adds it to the trace.
    pub(crate) fn show_reply(&mut self, client: usize, pending: &Pending, bytes: &[u8]) {
        let is_named = self.connections.clients[client].name.is_some();
        self.connections.clients[client].met_no_leader = bytes.starts_with(b"-CLUSTERDOWN")
            || bytes.starts_with(b"-NORETRY") && reply::show(bytes).contains(": CLUSTERDOWN");
        if is_named {
            self.connections.clients[client].last_reply = Some(reply::show(bytes));
        }
        if let Some(place) = pending.place {
            let shown = on_one_line(&reply::show(bytes));
            let is_exec = pending.sent.spec.is_some_and(|spec| spec.name == "exec");
            let why = if is_exec && shown == "nil" {
                " (aborted: a watched key has changed)"
            } else {
                ""
            };
            self.trace.transcript.replied(place, shown + why);
        }
        if self.trace.shows_replies() || (self.trace.enabled() && !is_named) {
            let Pending { since, partition, ref text, .. } = *pending;
            let (unit, name) = if is_named { (MS, "ms") } else { (1_000, "us") };
            let took = (self.machines.now - since) / unit;
            self.trace.add(Record {
                at: self.machines.now,
                party: Party::client(client),
                kind: Kind::Reply { since },
                partition,
                peer: Some(Party::node(self.connections.clients[client].node)),
                text: format!("{text} -> {} ({took} {name})", on_one_line(&reply::show(bytes))),
            });
        }
    }

    /// Adds to the trace that a client stops waiting for its oldest command, if it has one.
    pub(crate) fn show_no_reply(&mut self, client: usize) {
        let state = &self.connections.clients[client];
        let now = self.machines.now;
        let Some(&Pending { since, ref text, .. }) = state.pending.front() else { return };
        let what = format_args!("{text} has no answer after {} ms", (now - since) / MS);
        let node = Party::node(state.node);
        self.trace.tell_of(now, Party::client(client), Kind::Reply { since }, node, what);
    }

    /// A client follows MOVED to another node.
    pub(crate) fn follow(&mut self, client: usize, moved: &[u8]) {
        let text = String::from_utf8_lossy(moved);
        let is_target = |address: &NodeAddress| {
            let NodeAddress { host, port, .. } = address;
            text.trim_end().ends_with(&format!(" {host}:{port}"))
        };
        let Some(node) = self.machines.addresses.iter().position(is_target) else {
            return self.report_violation(
                PROTOCOL,
                format!("client {client} got MOVED to an unknown address: {text}"),
            );
        };
        if node == self.connections.clients[client].node {
            return self.report_violation(
                PROTOCOL,
                format!("client {client} got MOVED to the same node: {text}"),
            );
        }
        if !self.connections.heard.has_led(node) {
            let what = format!("client {client} got MOVED to a node that has never led: {text}");
            return self.report_violation(PROTOCOL, what);
        }
        self.disconnect_client(client);
        self.connections.clients[client].node = node;
    }

    /// Checks an error that a client gets.
    pub(crate) fn check_unnoticed(&mut self, client: usize, error: &[u8]) {
        let calm = self.options.is_calm();
        let named = self.connections.clients[client].name().is_some();
        // Partitions may apply the commands of two clients on one library in different orders.
        let is_of_library = error.starts_with(b"-PARTIAL")
            && String::from_utf8_lossy(error).contains(": ERR Library ");
        let is_unserved = NOT_SERVED.iter().any(|start| error.starts_with(start));
        // The connections of a node do not move. `ErrorFits` demands a cause for missing them.
        let is_of_node = error.starts_with(b"-PARTIAL Reached")
            || error.starts_with(b"-TRYAGAIN The node of the client");
        let is_excepted = is_of_library || is_of_node || guarded::is_refusal(error);
        if calm && !named && is_unserved && !is_excepted {
            let what = format!("client {client}: {}", String::from_utf8_lossy(error).trim_end());
            self.report_violation(rings::UNNOTICED, what);
        }
    }
}
