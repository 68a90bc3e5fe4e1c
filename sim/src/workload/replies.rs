//! Replies to clients, and how clients react.

use driftless_core::ClientId;
use driftless_core::resp::decode;
use driftless_core::ring::Ack;

use crate::check::error_fits::{self, Causes, PROTOCOL};
use crate::check::{Moment, OperationId, Reply, guarded};
use crate::connections::Clients;
use crate::connections::client::{Pending, role};
use crate::connections::reply::{self, Parsed};
use crate::coverage::Situation;
use crate::workload::Workloads;
use crate::workload::admins;
use crate::workload::mixed::other_commands::OnReply;
use crate::workload::mixed::transactions::outcome_of_exec;
use crate::workload::mixed::users::{check_permissions, name_of};

impl Workloads {
    pub(crate) fn receive(&mut self, client: usize, bytes: &[u8], clients: &mut Clients<'_>) {
        let mut whole = std::mem::take(&mut clients.connections[client].partial);
        let mut rest = bytes;
        if !whole.is_empty() {
            whole.extend_from_slice(bytes);
            rest = &whole;
        }
        while !rest.is_empty() {
            match reply::take(rest) {
                Ok((_, _, used)) if self.take_push(client, &rest[..used], clients) => {
                    rest = &rest[used..];
                }
                Ok((reply, failed, used)) => {
                    let command = clients.begin_judging(client);
                    clients.check_retry(client, &rest[..used]);
                    clients.check_cause(client, &rest[..used]);
                    clients.check_oom(client, &rest[..used]);
                    clients.check_guard(client, &rest[..used]);
                    if clients.connections[client].name.is_none()
                        && reply::has_lost_outcome(&rest[..used])
                    {
                        clients.end_judging(client, command, &rest[..used]);
                        // It no longer knows the state of its keys, and begins anew.
                        return self.connection_closed(ClientId(client as u32), clients);
                    }
                    if lacks_reply_of_applied_write(client, &rest[..used], clients) {
                        clients.end_judging(client, command, &rest[..used]);
                        return self.connection_closed(ClientId(client as u32), clients);
                    }
                    self.replied(client, &rest[..used], clients);
                    self.conclude(client, reply, failed, &rest[..used], clients);
                    clients.end_judging(client, command, &rest[..used]);
                    rest = &rest[used..];
                }
                // The commands of a transaction across eventual partitions answer one by one.
                Err(_) if rest[0] == b'*' && matches!(decode(rest), Ok(None)) => {
                    return rest.clone_into(&mut clients.connections[client].partial);
                }
                Err(what) => {
                    return clients.report_violation(PROTOCOL, format!("client {client}: {what}"));
                }
            }
            if !clients.connections[client].connected {
                return;
            }
        }
    }

    fn conclude(
        &mut self,
        client: usize,
        response: Parsed,
        failed: bool,
        bytes: &[u8],
        clients: &mut Clients<'_>,
    ) {
        let Some(pending) = clients.connections[client].pending.pop_front() else {
            let shown = reply::show(bytes);
            return clients.report_violation(
                PROTOCOL,
                format!("client {client} got an unexpected answer: {shown}"),
            );
        };
        check_outcome(client, &pending, failed, bytes, clients);
        self.mixed.check_permanent_keys(client, &pending, &response, clients);
        clients.ask_model(client, &pending, bytes);
        self.modelled.hear(client, &pending, bytes);
        let (first, count) = pending.operations;
        let response = match pending.tag() {
            Some(OnReply::Executed(sum)) => outcome_of_exec(sum, response, clients),
            _ => response,
        };
        let is_partial = bytes.starts_with(b"-PARTIAL");
        let response = if is_partial { Parsed::One(Reply::Unknown) } else { response };
        let mut replies = replies_of(response, count);
        if clients.connections[client].name.is_none() && replies.len() != count as usize {
            let shown = reply::show(bytes);
            return clients.report_violation(
                PROTOCOL,
                format!("client {client} expected {count} answers, got {shown}"),
            );
        }
        let ids = (first.0..first.0 + count).map(OperationId);
        for (id, reply) in ids.clone().zip(&mut replies) {
            clients.interpret(client, id, reply);
            clients.checkers.replied(Moment(clients.machines.now), id, reply);
        }
        if clients.ack_of(client) == Ack::All {
            clients.checkers.all_have_writes(client as u32);
        }
        let lost = clients.options.workload.lost_replies;
        if clients.machines.faulty && lost > 0 && clients.machines.rngs.workload.chance(lost, 1_000)
        {
            // The server has sent the reply, but the client never gets it.
            clients.connections[client]
                .pending
                .push_front(Pending { text: String::new(), ..pending });
            clients.disconnect_client(client);
            return;
        }
        for (id, reply) in ids.zip(replies) {
            clients.checkers.completed(Moment(clients.machines.now), id, reply);
        }
        if !failed {
            clients.counts.replies += 1;
            if let Some(users) = pending.users {
                check_permissions(client, users, &pending, clients);
            }
            clients.connections[client].served.extend(pending.partition);
            clients.note_read(client, pending.operations, pending.partition, true);
            clients.note_overwritten(pending.operations);
        } else if is_partial {
            clients.counts.coverage.reach(Situation::OnePartitionFailed);
        }
        self.react(client, &pending, bytes, clients);
    }

    /// A client follows a redirect, hangs up, or keeps its connection.
    fn react(&mut self, client: usize, pending: &Pending, bytes: &[u8], clients: &mut Clients<'_>) {
        if clients.connections[client].name.is_none() && bytes.starts_with(b"-MOVED") {
            return clients.follow(client, bytes);
        }
        let state = &clients.connections[client];
        let expects_refusal = state.has(role::MODELLED)
            || state.has(role::RESTRICTED)
            || matches!(pending.tag(), Some(admins::Sent::Read));
        if state.name.is_none() && !expects_refusal && bytes.starts_with(b"-NOPERM") {
            // It reconnects, and may log in as another user.
            return clients.disconnect_client(client);
        }
        clients.show_reply(client, pending, bytes);
        if self.modelled.is_spent(client, clients) {
            clients.disconnect_client(client);
        }
    }

    /// A node closes a client's connection.
    pub(crate) fn connection_closed(&mut self, client: ClientId, clients: &mut Clients<'_>) {
        let client = client.0 as usize;
        if let Some(number) = clients.connections[client].user
            && let Some((_, digest)) = clients.users_in_force(client)
            && clients.checkers.has_user(digest, &name_of(number)) == Some(false)
        {
            clients.counts.coverage.reach(Situation::UserRemovedInUse);
        }
        if clients.connections[client].works && clients.connections.waits(client) {
            self.queues.popped.outcome_lost();
        }
        clients.disconnect_client(client);
    }
}

/// Whether a generated client gets `PARTIAL` for a write at the level `all`. It has to begin anew
/// then, like one whose outcome is lost. Checks the cause of that error.
fn lacks_reply_of_applied_write(client: usize, bytes: &[u8], clients: &mut Clients<'_>) -> bool {
    let state = &mut clients.connections[client];
    let lacks = state.name.is_none() && bytes.starts_with(b"-PARTIAL The write is applied");
    let Some(pending) = state.pending.pop_front_if(|_| lacks) else { return false };
    clients.check_unnoticed(client, bytes);
    check_error(client, &pending, bytes, clients);
    clients.connections[client].pending.push_front(pending);
    true
}

/// Checks an error, or notes the features of a command that has succeeded.
fn check_outcome(
    client: usize,
    pending: &Pending,
    failed: bool,
    bytes: &[u8],
    clients: &mut Clients<'_>,
) {
    if !failed {
        return clients.note_uses(&pending.uses, bytes);
    }
    clients.check_unnoticed(client, bytes);
    check_error(client, pending, bytes, clients);
    let (first, count) = pending.operations;
    for id in (first.0..first.0 + count).filter(|_| pending.uses.has_script()) {
        clients.checkers.failed_in_script(OperationId(id));
    }
}

/// Checks that an error has a cause that the manual names.
fn check_error(client: usize, pending: &Pending, error: &[u8], clients: &mut Clients<'_>) {
    let state = &clients.connections[client];
    let options = &clients.options;
    // `Guarded` has judged the cause of READONLY.
    if state.name.is_some() || guarded::is_refusal(error) {
        return;
    }
    // The clients of the model send all commands, some of them with mistakes.
    let sends_all = state.has(role::MODELLED);
    let words = pending.sent.words.as_deref().unwrap_or_default();
    let deletes_in_steps = matches!(words, [name, _, _] if name == b"FT.DROPINDEX");
    let causes = Causes {
        has_waited: clients.has_waited(pending),
        may_be_full: clients.may_be_full(client, pending.since),
        wants_all: sends_all || clients.may_wait_for_all(client),
        in_cluster_mode: state.in_cluster_mode,
        has_users: sends_all
            || state.has(role::RESTRICTED)
            || options.workload.users > 0
            || options.workload.admins,
        publishes: sends_all || matches!(pending.tag(), Some(OnReply::Published(_))),
        is_split: sends_all
            || deletes_in_steps
            || state.has(role::EVENTUAL) && clients.machines.eventual_partitions().count() > 1
            || clients.machines.rings.all().any(|ring| ring.partitioning().partitions() > 1),
        is_faultless: pending.operations.1 > 0 && !pending.uses.has_script(),
    };
    if let Some(what) = error_fits::judge(error, causes) {
        clients.report_violation(error_fits::NAME, format!("client {client}: {what}"));
    }
}

/// The replies to the `count` operations of a command.
fn replies_of(response: Parsed, count: u32) -> Vec<Reply> {
    match response {
        _ if count == 0 => Vec::new(),
        Parsed::One(reply) if count == 1 => vec![reply],
        Parsed::One(reply) => vec![reply; count as usize],
        // EXEC has done nothing, since a watched key has changed.
        Parsed::Many(replies) if replies.is_empty() => vec![Reply::Refused; count as usize],
        Parsed::Many(replies) => replies,
    }
}
