//! Clients of eventual keyspaces: their connections and tasks.

pub(crate) mod commands;

use std::iter;

use driftless_core::resp::{Value, decode};
use driftless_core::ring::Ack;
use driftless_core::{Key, Keyspace};

use crate::check::error_fits::PROTOCOL;
use crate::check::eventual::{CommandId, OPEN, Sender};
use crate::check::{Moment, Reply};
use crate::connections::client::role;
use crate::connections::reply::{self, Parsed};
use crate::connections::{Clients, Connections};
use crate::generate::Generator;
use crate::hardware::queue::{MS, Time};
use crate::machines::rngs::Indices as _;
use crate::options::EventualWorkload;
use crate::workload::Workload;
use crate::workload::eventual::commands::unique_value;
use crate::workload::per_client::PerClient;

/// The keyspaces of the workload. Only the second one is ever flushed.
pub(crate) const KEYSPACES: [Keyspace; 2] = [Keyspace(8), Keyspace(9)];
/// A client writes in this keyspace while the operator changes its kind.
const CHANGING: Keyspace = Keyspace(10);
/// The longest pause of that client.
const CHANGE_EVERY: Time = 300 * MS;

/// The clients of eventual keyspaces.
#[derive(Debug, Default)]
pub(crate) struct Eventual {
    states: PerClient<EventualClient>,
    /// With `goes_on`, the source of half of their commands.
    generator: Option<Generator>,
}

/// The meaning of a reply to such a client.
#[derive(Clone, Copy, Debug)]
pub(crate) enum EventualReply {
    /// The connection may be used in its eventual keyspace, if this was its last preparation.
    Prepared,
    /// The checkers of eventual keyspaces know the command.
    Known { id: CommandId, writes: bool },
    /// They know the commands of this transaction.
    Executed([CommandId; 4]),
}

/// What a client does in eventual keyspaces.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventualClient {
    task: Task,
    keyspace: Keyspace,
    /// The acknowledgement level of its connection.
    level: Ack,
    /// Whether its connection lacks that keyspace or level, because a command has failed.
    pub(crate) is_spoiled: bool,
    /// Whether its last command was answered with OK.
    pub(crate) is_served: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Task {
    /// It sends all kinds of commands.
    Works,
    /// It makes keyspaces eventual, and writes in one of them meanwhile.
    ChangesKind,
    /// It writes only when a check of availability says so.
    Probes,
}

impl Workload for Eventual {
    type Tag = EventualReply;

    /// Adds the clients that the workload asks for.
    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        let Some(workload) = clients.options.workload.eventual else { return };
        let rng = &mut clients.machines.rngs.eventual;
        let generator = || Generator::of_eventual(rng, clients.options.may_have_level_16());
        self.generator = clients.options.workload.goes_on.then(generator);
        let working = (0..workload.clients).map(|at| (Task::Works, KEYSPACES[at / 2 % 2]));
        let changing = workload.changes_kind.then_some((Task::ChangesKind, CHANGING));
        for (task, keyspace) in working.chain(changing).chain([(Task::Probes, KEYSPACES[0])]) {
            let client = clients.add_client();
            let level = Ack::Reachable;
            let state =
                EventualClient { task, keyspace, level, is_spoiled: false, is_served: false };
            self.states[client] = Some(state);
            clients.connections[client].tasks |= role::EVENTUAL;
        }
    }

    /// A client of eventual keyspaces acts.
    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        let EventualClient { task, is_spoiled, .. } = *self.eventual_client(client);
        let workload = clients.options.workload.eventual;
        let Some(workload) =
            workload.filter(|_| !clients.machines.settling && task != Task::Probes)
        else {
            return;
        };
        let mut longest = if task == Task::Works { workload.think } else { CHANGE_EVERY };
        let roams = clients.machines.rngs.eventual.chance(clients.options.workload.roaming, 300);
        if let Some(since) = clients.connections[client].oldest_pending() {
            clients.time_out(client, since);
        } else if is_spoiled || roams || clients.connections.connection(client).is_none() {
            clients.disconnect_client(client);
            let node = clients.machines.rngs.eventual.index(clients.machines.nodes.len());
            if !clients.machines.nodes[node].retiring
                && !clients.machines.nodes[node].abandoned
                && clients.open(client, node)
            {
                self.connected(client, clients);
            }
            longest = longest.min(50 * MS);
        } else if task == Task::ChangesKind {
            self.change_kind(client, clients);
        } else {
            self.work_eventually(client, workload, clients);
        }
        let pause = 1 + clients.machines.rngs.eventual.up_to(longest);
        clients.act_after(client, pause);
    }

    /// Chooses the keyspace and the level of a new connection, if its client uses them.
    fn connected(&mut self, client: usize, clients: &mut Clients<'_>) {
        let Some(workload) = clients.options.workload.eventual else { return };
        let Some(state) = &mut self.states[client] else { return };
        let rng = &mut clients.machines.rngs.eventual;
        let chooses = state.task == Task::Works && rng.chance(workload.levels, 100);
        let chosen = [Ack::Local, Ack::Majority, Ack::All][rng.index(3)];
        state.level = if chooses { chosen } else { Ack::Reachable };
        state.is_spoiled = false;
        let keyspace = state.keyspace.0.to_string();
        clients.send_unrecorded(client, &[b"SELECT", keyspace.as_bytes()], EventualReply::Prepared);
        if chooses {
            let words: [&[u8]; 3] = [b"CLIENT", b"ACK", chosen.name().as_bytes()];
            clients.send_unrecorded(client, &words, EventualReply::Prepared);
        }
    }

    fn replied(
        &mut self,
        client: usize,
        tag: EventualReply,
        response: &[u8],
        clients: &mut Clients<'_>,
    ) {
        match tag {
            EventualReply::Prepared => {
                self.eventual_client(client).is_spoiled |= response.starts_with(b"-");
            }
            EventualReply::Known { id, .. } => self.eventual_replied(client, id, response, clients),
            EventualReply::Executed(ids) => {
                let Ok(Some((Value::Array(mut replies), _))) = decode(response) else { return };
                for (id, reply) in ids.into_iter().zip(iter::from_fn(|| replies.next_encoded())) {
                    self.judge(client, id, reply, clients);
                }
            }
        }
    }
}

impl Eventual {
    /// The client that checks availability.
    pub(crate) fn prober(&self) -> usize {
        self.states.position(|it| it.task == Task::Probes).expect("the workload has one")
    }

    fn work_eventually(
        &mut self,
        client: usize,
        workload: EventualWorkload,
        clients: &mut Clients<'_>,
    ) {
        let sender = self.sender(client);
        if !clients.machines.rings.newest().eventual_keyspaces().has(sender.keyspace) {
            return;
        }
        let burst = if clients.machines.rngs.eventual.chance(1, 3) { 3 } else { 1 };
        for _ in 0..burst {
            self.send_eventual_command(client, sender, workload, clients);
        }
    }

    /// Asks for the next change of a kind, or writes in the keyspace that may be closing.
    fn change_kind(&mut self, client: usize, clients: &mut Clients<'_>) {
        let eventual = clients.machines.rings.newest().eventual_keyspaces();
        let mut wanted = KEYSPACES.into_iter().chain([CHANGING]).filter(|it| !eventual.has(*it));
        let next = wanted.next().filter(|next| clients.machines.faulty || *next != CHANGING);
        let writes =
            next.is_none_or(|next| next == CHANGING) && clients.machines.rngs.eventual.chance(1, 2);
        if let Some(Keyspace(next)) = next {
            let setting = format!("kind.{next}");
            let words: [&[u8]; 4] = [b"RING", b"SET", setting.as_bytes(), b"eventual"];
            clients.send_untagged(client, &words);
        }
        if writes && clients.machines.faulty {
            let value = unique_value(0, clients);
            let line = format!("SET {OPEN}{value} {value}");
            self.send_line(client, line, true, clients);
        }
    }

    /// Sends a command whose reply the checkers get.
    pub(crate) fn send_line(
        &mut self,
        client: usize,
        line: String,
        writes: bool,
        clients: &mut Clients<'_>,
    ) {
        let sender = self.sender(client);
        let id = clients.findings.eventual.sent(Moment(clients.machines.now), sender, line);
        send_known(client, id, writes, clients);
    }

    /// The reply to such a command leaves a node.
    fn eventual_replied(
        &mut self,
        client: usize,
        id: CommandId,
        reply: &[u8],
        clients: &mut Clients<'_>,
    ) {
        // After a change of kind, a node with an old ring may still name a leader.
        let keyspace = self.eventual_client(client).keyspace;
        if reply.starts_with(b"-MOVED") && clients.options.eventual.has(keyspace) {
            clients.report_violation(
                PROTOCOL,
                format!("client {client} got MOVED for an eventual key"),
            );
        }
        self.eventual_client(client).is_served = reply == b"+OK\r\n";
        self.judge(client, id, reply, clients);
    }

    /// Shows the checkers the reply to one command, which may be part of a transaction.
    fn judge(&mut self, client: usize, id: CommandId, response: &[u8], clients: &mut Clients<'_>) {
        clients.findings.eventual.replied(Moment(clients.machines.now), id, response);
        let Ok((Parsed::One(ref reply), ..)) = reply::take(response) else { return };
        let mut words = clients.findings.eventual.line(id).split(' ');
        if let (Some("SET"), Some(name), Reply::Ok) = (words.next(), words.next(), reply) {
            let keyspace = self.eventual_client(client).keyspace;
            let name = name.to_owned();
            clients.check_growth(client, Key { keyspace, name: name.as_bytes() });
        }
        clients.findings.eventual.concluded(Moment(clients.machines.now), id, reply);
    }

    /// The write that is the only command of a client to wait for its reply.
    pub(crate) fn only_write(
        &self,
        client: usize,
        connections: &Connections,
    ) -> Option<(Keyspace, CommandId)> {
        let state = connections.clients.get(client).filter(|state| state.pending.len() == 1)?;
        let EventualReply::Known { id, writes: true } = state.pending[0].tag()? else {
            return None;
        };
        Some((self.states[client]?.keyspace, id))
    }

    fn sender(&mut self, client: usize) -> Sender {
        let EventualClient { keyspace, level, .. } = *self.eventual_client(client);
        Sender { client: client as u32, keyspace, level }
    }

    pub(crate) fn eventual_client(&mut self, client: usize) -> &mut EventualClient {
        self.states[client].as_mut().expect("it uses eventual keyspaces")
    }
}

/// Sends a command that the checkers know already.
fn send_known(client: usize, id: CommandId, writes: bool, clients: &mut Clients<'_>) {
    let line = clients.findings.eventual.line(id).to_owned();
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    clients.send_unrecorded(client, &words, EventualReply::Known { id, writes });
}
