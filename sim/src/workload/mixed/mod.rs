//! The ordinary clients. Each mixes strings, transactions, scripts, collections, journals and
//! users on one connection, or watches changes.

pub(crate) mod collections;
pub(crate) mod journals;
pub(super) mod other_commands;
mod permanent_keys;
pub(crate) mod scripts;
mod strings;
pub(super) mod transactions;
pub(super) mod users;
mod watchers;

use driftless_core::PartitionId;

use crate::check::Kind;
use crate::check::one_holder::OneHolder;
use crate::check::watch_guarantees::WatchedChanges;
use crate::check::whole_reply::WholeReply;
use crate::connections::Clients;
use crate::connections::client::Client;
use crate::hardware::queue::{MS, Time};
use crate::machines::Machines;
use crate::machines::rngs::Indices as _;
use crate::workload::mixed::collections::{check_bounded, check_field};
use crate::workload::mixed::journals::journal_replied;
use crate::workload::mixed::other_commands::{OnReply, check_wait};
use crate::workload::mixed::scripts::undone;
use crate::workload::mixed::strings::ask_one;
use crate::workload::mixed::transactions::{counted, read_whole, watched};
use crate::workload::mixed::watchers::{Watch, count_many_keys};
use crate::workload::per_client::PerClient;
use crate::workload::{Workload, subscribers};

/// How long a client waits after a refused connection.
const RECONNECT_AFTER: Time = 50 * MS;

/// The state and the checkers of the ordinary clients.
#[derive(Debug, Default)]
pub(crate) struct Mixed {
    watches: PerClient<Watch>,
    locks: OneHolder,
    whole_reply: WholeReply,
}

impl Workload for Mixed {
    type Tag = OnReply;

    /// Adds the ordinary clients. The last ones watch changes.
    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        let count = clients.options.workload.clients;
        let watchers = clients.options.workload.watchers;
        for number in 0..count {
            let client = clients.add_client();
            if number >= count - watchers {
                self.start_watching(client, clients);
            }
        }
    }

    /// A client of the workload acts.
    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        let now = clients.machines.now;
        let unserved = clients
            .machines
            .settling
            .then(|| not_served(&clients.connections[client], clients.machines))
            .flatten();
        let state = &mut clients.connections[client];
        state.done |= clients.machines.settling && unserved.is_none();
        if state.done && state.pending.is_empty() {
            return;
        }
        let mut pause = 1 + clients.machines.rngs.workload.up_to(clients.options.workload.think);
        let state = &clients.connections[client];
        if let Some(oldest) = state.pending.front() {
            clients.time_out(client, oldest.since);
        } else if now < clients.machines.quiet_until
            || !self.ensure_connected(client, clients)
            || clients.machines.settling && self.stop_watching(client, clients)
        {
            pause = RECONNECT_AFTER;
        } else if let Some(partition) = unserved {
            let key = key_of(partition, clients);
            ask_one(client, Kind::Get, &key, false, 0, clients);
        } else {
            for _ in 0..=clients.machines.rngs.workload.up_to(clients.options.workload.burst - 1) {
                self.ask(client, clients);
            }
        }
        clients.act_after(client, pause);
    }

    /// Selects the watched keyspace after a client has connected.
    fn connected(&mut self, client: usize, clients: &mut Clients<'_>) {
        if self.watches[client].is_none() {
            return;
        }
        let keyspace = WatchedChanges::WATCHED.0.to_string();
        clients.send_untagged(client, &[b"SELECT", keyspace.as_bytes()]);
    }

    /// Handles a reply that leaves a node for a client.
    fn replied(
        &mut self,
        client: usize,
        on_reply: OnReply,
        reply: &[u8],
        clients: &mut Clients<'_>,
    ) {
        let Some(since) = clients.connections[client].oldest_pending() else { return };
        let failed = reply.starts_with(b"-");
        match on_reply {
            OnReply::Nothing | OnReply::Executed(_) => {}
            OnReply::Watched => watched(client, reply, clients),
            OnReply::Counted => counted(client, reply, clients),
            OnReply::Together => read_whole(client, reply, clients),
            OnReply::Locked(token) => self.locked(token, reply, clients),
            OnReply::Undone => undone(reply, clients),
            OnReply::Items => check_bounded(reply, clients),
            OnReply::FieldSet => check_field(reply, clients),
            OnReply::Journal(number) => journal_replied(number, reply, clients),
            OnReply::LoggedIn(_) | OnReply::Published(_) | OnReply::EventsBegun if failed => {}
            OnReply::LoggedIn(user) => clients.connections[client].user = user,
            OnReply::Changes(request) => self.check_changes(client, request, reply, clients),
            OnReply::Published(number) => subscribers::replied(client, number, reply, clients),
            OnReply::EventsBegun => {
                let flight = clients.flight(client);
                clients.connections.heard.events_begun(flight);
            }
            OnReply::ManyKeys => count_many_keys(reply, clients),
            OnReply::Replicas => check_wait(client, since, reply, clients),
        }
    }
}

impl Mixed {
    /// An idle client connects to a node and reads or writes a key. It gives up stale reads for
    /// this command.
    pub(crate) fn contend(
        &mut self,
        node: usize,
        key: u8,
        writes: bool,
        clients: &mut Clients<'_>,
    ) {
        if clients.options.workload.mixed_commands {
            // The history records nothing in such a run.
            return self.visit(node, clients);
        }
        let exacting = |client: &Client| client.is_idle() && !client.read_only;
        let found = clients.connections.clients.iter().position(exacting);
        let Some(client) =
            found.or_else(|| clients.connections.clients.iter().position(Client::is_idle))
        else {
            return;
        };
        if std::mem::take(&mut clients.connections[client].read_only) {
            clients.disconnect_client(client);
            clients.connections[client].was_read_only = true;
        }
        if clients.open(client, node) {
            let kind = if writes { Kind::Set } else { Kind::Get };
            ask_one(client, kind, &format!("s{key}"), writes, 0, clients);
        }
    }

    /// Connects a client if necessary. Returns whether it is connected.
    fn ensure_connected(&mut self, client: usize, clients: &mut Clients<'_>) -> bool {
        let roams = clients.machines.rngs.workload.chance(clients.options.workload.roaming, 100);
        let state = &clients.connections[client];
        if state.connected && !roams {
            return true;
        }
        let mut node = state.node;
        let was_read_only = std::mem::take(&mut clients.connections[client].was_read_only);
        clients.connections[client].read_only |= was_read_only;
        if roams || !clients.machines.nodes[node].takes_clients() {
            node = clients.machines.rngs.workload.index(clients.machines.nodes.len());
        }
        if !clients.machines.nodes[node].takes_clients() {
            return false;
        }
        if clients.connections.connection(client) != Some(node) && clients.open(client, node) {
            self.connected(client, clients);
        }
        true
    }

    /// An idle client connects to a node and sends a few commands.
    pub(crate) fn visit(&mut self, node: usize, clients: &mut Clients<'_>) {
        let Some(client) = clients.connections.clients.iter().position(Client::is_idle) else {
            return;
        };
        if clients.open(client, node) {
            for _ in 0..=clients.machines.rngs.workload.up_to(2) {
                self.ask(client, clients);
            }
        }
    }
}

/// A partition that has not served a client since the heal.
pub(crate) fn not_served(client: &Client, machines: &Machines) -> Option<PartitionId> {
    machines.partitions().find(|partition| !client.served.contains(partition))
}

/// A key of a partition.
fn key_of(partition: PartitionId, clients: &Clients<'_>) -> String {
    let mut names = (0..).map(|number| format!("s{number}"));
    names
        .find(|name| clients.machines.partitioning().partition_of(name.as_bytes()) == partition)
        .expect("it has keys")
}
