//! Answers to clients, and how clients react.

use driftless_core::ClientId;
use driftless_core::command::connection::NodeAddress;
use driftless_core::resp::decode;
use driftless_core::ring::Ack;

use super::Pending;
use crate::check::error_fits::{self, Causes};
use crate::check::{self, Moment, OperationId, Reply, retry_is_safe};
use crate::coverage::Situation;
use crate::queue::MS;
use crate::trace::{Kind, Party, Record, on_one_line};
use crate::world::World;
use crate::world::chances::Actor;
use crate::world::clients::other_commands::OnAnswer;
use crate::world::clients::reply::{self, Answer};

impl World {
    /// Bytes leave a node for a client.
    pub(in crate::world) fn answer(&mut self, client: usize, bytes: &[u8]) {
        if let Some(inbox) = &mut self.clients[client].inbox {
            return inbox.extend_from_slice(bytes);
        }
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
                    self.check_retry(client, &rest[..used]);
                    if self.clients[client].name.is_none() && reply::has_lost_outcome(&rest[..used])
                    {
                        // It no longer knows the state of its keys, and begins anew.
                        return self.connection_closed(ClientId(client as u32));
                    }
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

    /// Checks that a library could not apply a write twice because of the next reply to a client.
    fn check_retry(&mut self, client: usize, reply: &[u8]) {
        let state = &mut self.clients[client];
        let Some(Pending { since, sent, .. }) = state.pending.front() else { return };
        let times = (Moment(*since), Moment(self.now));
        if let Some(what) = state.retries.answered(times, sent.spec, reply) {
            let what = format!("client {client} gets an error that libraries retry, but {what}");
            self.report_violation(retry_is_safe::NAME, what);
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
        self.check_outcome(client, &pending, failed, bytes);
        self.check_permanent_keys(client, pending.purpose, &answer);
        self.ask_model(client, &pending, bytes);
        let (first, count) = pending.operations;
        let answer = match pending.on_answer {
            OnAnswer::Executed(sum) => self.outcome_of_exec(sum, answer),
            _ => answer,
        };
        let is_partial = bytes.starts_with(b"-PARTIAL");
        let answer = if is_partial { Answer::One(Reply::Unknown) } else { answer };
        let mut replies = replies_of(answer, count);
        let named = self.clients[client].name.clone();
        if named.is_none() && replies.len() != count as usize {
            let shown = reply::show(bytes);
            return self.report_violation(
                "Protocol",
                format!("client {client} expected {count} answers, got {shown}"),
            );
        }
        let ids = (first.0..first.0 + count).map(OperationId);
        for (id, reply) in ids.clone().zip(&mut replies) {
            self.interpret(client, id, reply);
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
        } else if is_partial {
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

    /// Checks an error, or notes the features of a command that has succeeded.
    fn check_outcome(&mut self, client: usize, pending: &Pending, failed: bool, bytes: &[u8]) {
        if !failed {
            return self.note_uses(&pending.uses, bytes);
        }
        self.check_unnoticed(client, bytes);
        self.check_error(client, pending, bytes);
        let (first, count) = pending.operations;
        for id in (first.0..first.0 + count).filter(|_| pending.uses.has_script()) {
            self.checkers.failed_in_script(OperationId(id));
        }
    }

    /// Gives a reply the meaning that the manual gives it.
    fn interpret(&mut self, client: usize, id: OperationId, reply: &mut Reply) {
        let kind = self.checkers.history().operation(id).kind;
        let is_set = matches!(kind, check::Kind::Set | check::Kind::SetExpiring);
        if *reply == Reply::Error && kind != check::Kind::Increment {
            // A command with an error was not applied. That of INCRBY also shows the value.
            *reply = Reply::Refused;
        } else if *reply == Reply::Ok && is_set && self.ack_of(client) == Ack::Local {
            self.checkers.answered_by_leader(id);
        }
    }

    /// Checks that an error has a cause that the manual names.
    fn check_error(&mut self, client: usize, pending: &Pending, error: &[u8]) {
        let (state, options) = (&self.clients[client], &self.options);
        if state.name.is_some() || state.eventual.is_some() {
            return;
        }
        let fastest = 1_000_000 + options.clocks.ppm.max(options.clocks.fault_ppm);
        // The clients of the model send all commands, some of them with mistakes.
        let sends_all = state.modelled.is_some();
        let causes = Causes {
            has_waited: (self.now - pending.since + MS) * fastest / 1_000_000
                >= options.timing.patience.0,
            may_be_full: options.pressure.is_some(),
            wants_all: sends_all || self.ack_of(client) == Ack::All,
            in_cluster_mode: state.in_cluster_mode,
            has_users: sends_all || options.workload.users > 0,
            publishes: sends_all || matches!(pending.on_answer, OnAnswer::Published(_)),
            is_split: sends_all
                || self.rings.all().any(|ring| ring.partitioning().partitions() > 1),
            is_faultless: pending.operations.1 > 0 && !pending.uses.has_script(),
        };
        if let Some(what) = error_fits::judge(error, causes) {
            self.report_violation(error_fits::NAME, format!("client {client}: {what}"));
        }
    }

    /// Keeps an answer for scenarios, and adds it to the trace.
    fn show_answer(&mut self, client: usize, pending: &Pending, bytes: &[u8]) {
        let is_named = self.clients[client].name.is_some();
        self.clients[client].met_no_leader = bytes.starts_with(b"-CLUSTERDOWN")
            || bytes.starts_with(b"-NORETRY") && reply::show(bytes).contains(": CLUSTERDOWN");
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
                text: format!("{text} -> {} ({took} {name})", on_one_line(&reply::show(bytes))),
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
        Answer::One(reply) => vec![reply; count as usize],
        // EXEC has done nothing, since a watched key has changed.
        Answer::Many(replies) if replies.is_empty() => vec![Reply::Refused; count as usize],
        Answer::Many(replies) => replies,
    }
}
