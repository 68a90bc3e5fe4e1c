//! Answers to clients, and how clients react.

use driftless_core::command::connection::NodeAddress;
use driftless_core::resp::decode;
use driftless_core::ring::Ack;

use super::Pending;
use crate::check::{Moment, OperationId, Reply};
use crate::coverage::Situation;
use crate::queue::MS;
use crate::trace::{Kind, Party, Record};
use crate::world::World;
use crate::world::chances::Actor;
use crate::world::clients::other_commands::OnAnswer;
use crate::world::clients::reply::{self, Answer};

impl World {
    /// Bytes leave a node for a client.
    pub(in crate::world) fn answer(&mut self, client: usize, bytes: &[u8]) {
        self.act_as(Actor::Answer(self.client_key(client)), |world| world.receive(client, bytes));
    }

    fn receive(&mut self, client: usize, bytes: &[u8]) {
        let mut whole = std::mem::take(&mut self.clients[client].partial);
        let mut rest = bytes;
        if !whole.is_empty() {
            whole.extend_from_slice(bytes);
            rest = &whole;
        }
        while !rest.is_empty() {
            match reply::take(rest) {
                Ok((_, _, used)) if self.take_message(client, &rest[..used]) => {
                    rest = &rest[used..];
                }
                Ok((answer, failed, used)) => {
                    self.handle_unrecorded(client, &rest[..used]);
                    self.answered(client, answer, failed, &rest[..used]);
                    rest = &rest[used..];
                }
                // The commands of a transaction across eventual partitions answer one by one.
                Err(_) if rest[0] == b'*' && matches!(decode(rest), Ok(None)) => {
                    return rest.clone_into(&mut self.clients[client].partial);
                }
                Err(what) => {
                    return self.report_violation("Protocol", format!("client {client}: {what}"));
                }
            }
            if !self.clients[client].connected {
                return;
            }
        }
    }

    fn answered(&mut self, client: usize, answer: Answer, failed: bool, bytes: &[u8]) {
        let Some(pending) = self.clients[client].pending.pop_front() else {
            let shown = reply::show(bytes);
            return self.report_violation(
                "Protocol",
                format!("client {client} got an unexpected answer: {shown}"),
            );
        };
        if failed {
            self.check_unnoticed(client, bytes);
        }
        self.check_permanent_keys(client, pending.purpose, &answer);
        self.ask_model(client, &pending, bytes);
        let (first, count) = pending.operations;
        let answer = match pending.on_answer {
            OnAnswer::Executed(sum) => self.outcome_of_exec(sum, answer),
            _ => answer,
        };
        let replies = replies_of(answer, count);
        let named = self.clients[client].name.clone();
        if named.is_none() && replies.len() != count as usize {
            let shown = reply::show(bytes);
            return self.report_violation(
                "Protocol",
                format!("client {client} expected {count} answers, got {shown}"),
            );
        }
        let ids = (first.0..first.0 + count).map(OperationId);
        for (id, reply) in ids.clone().zip(&replies) {
            self.checkers.answered(Moment(self.now), id, reply);
        }
        if self.ack_of(client) == Ack::All {
            self.checkers.all_have_writes(client as u32);
        }
        let lost = self.options.workload.lost_answers;
        if self.faulty && lost > 0 && self.chances.workload.chance(lost, 1_000) {
            // The server has sent the answer, but the client never gets it.
            self.clients[client].pending.push_front(Pending { text: String::new(), ..pending });
            self.disconnect_client(client);
            return;
        }
        for (id, reply) in ids.zip(replies) {
            self.checkers.completed(Moment(self.now), id, reply);
        }
        if !failed {
            self.counts.answers += 1;
            if let Some(users) = pending.users {
                self.check_permissions(client, users, &pending);
            }
            self.clients[client].served.extend(pending.partition);
            self.note_read(client, pending.operations, pending.partition, true);
            self.note_overwritten(pending.operations);
        } else if bytes.starts_with(b"-PARTIAL") {
            self.counts.coverage.reach(Situation::OnePartitionFailed);
        }
        if named.is_none() && bytes.starts_with(b"-MOVED") {
            return self.follow(client, bytes);
        }
        if named.is_none() && bytes.starts_with(b"-NOPERM") {
            // It reconnects, and may log in as another user.
            return self.disconnect_client(client);
        }
        self.show_answer(client, &pending, bytes);
        if self.is_spent(client) {
            self.disconnect_client(client);
        }
    }

    /// Keeps an answer for scenarios, and adds it to the trace.
    fn show_answer(&mut self, client: usize, pending: &Pending, bytes: &[u8]) {
        let is_named = self.clients[client].name.is_some();
        if is_named {
            self.clients[client].last_answer = Some(reply::show(bytes));
        }
        if self.trace.shows_answers() || (self.trace.enabled() && !is_named) {
            let Pending { since, partition, ref text, .. } = *pending;
            let (unit, name) = if is_named { (MS, "ms") } else { (1_000, "us") };
            let took = (self.now - since) / unit;
            self.trace.add(Record {
                at: self.now,
                party: Party::client(client),
                kind: Kind::Answer { since },
                partition,
                peer: Some(Party::node(self.clients[client].node)),
                text: format!("{text} -> {} ({took} {name})", reply::show(bytes)),
            });
        }
    }

    /// A client follows MOVED to another node.
    fn follow(&mut self, client: usize, moved: &[u8]) {
        let text = String::from_utf8_lossy(moved);
        let is_target = |address: &NodeAddress| {
            let NodeAddress { host, port, .. } = address;
            text.trim_end().ends_with(&format!(" {host}:{port}"))
        };
        let Some(node) = self.addresses.iter().position(is_target) else {
            return self.report_violation(
                "Protocol",
                format!("client {client} got MOVED to an unknown address: {text}"),
            );
        };
        if node == self.clients[client].node {
            return self.report_violation(
                "Protocol",
                format!("client {client} got MOVED to the same node: {text}"),
            );
        }
        if !self.heard.has_led(node) {
            let what = format!("client {client} got MOVED to a node that has never led: {text}");
            return self.report_violation("Protocol", what);
        }
        self.disconnect_client(client);
        self.clients[client].node = node;
    }
}

/// The replies to the `count` operations of a command.
fn replies_of(answer: Answer, count: u32) -> Vec<Reply> {
    match answer {
        _ if count == 0 => Vec::new(),
        Answer::One(reply) if count == 1 => vec![reply],
        // An error of one partition says nothing about the writes of the other partitions.
        Answer::One(Reply::Refused | Reply::Error) => vec![Reply::Unknown; count as usize],
        Answer::One(reply) => vec![reply; count as usize],
        // EXEC has done nothing, since a watched key has changed.
        Answer::Many(replies) if replies.is_empty() => vec![Reply::Refused; count as usize],
        Answer::Many(replies) => replies,
    }
}
