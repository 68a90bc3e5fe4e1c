//! Clients of eventual keyspaces: their connections and tasks.

use driftless_core::Keyspace;
use driftless_core::ring::Ack;

use super::other_commands::OnAnswer;
use super::reply::{self, Answer};
use crate::check::eventual::{CommandId, KEPT, OPEN, Sender};
use crate::check::{Moment, Reply};
use crate::options::EventualWorkload;
use crate::queue::{MS, Time};
use crate::world::{SimEvent, World};

/// The keyspaces of the workload. Only the second one is ever flushed.
pub const KEYSPACES: [Keyspace; 2] = [Keyspace(8), Keyspace(9)];
/// A client writes in this keyspace while the operator changes its kind.
const CHANGING: Keyspace = Keyspace(10);
/// The longest pause of that client.
const CHANGE_EVERY: Time = 300 * MS;

/// What a client does in eventual keyspaces.
#[derive(Clone, Copy, Debug)]
pub(in crate::world) struct EventualClient {
    task: Task,
    keyspace: Keyspace,
    /// The acknowledgement level of its connection.
    level: Ack,
    /// Whether its connection lacks that keyspace or level, because a command has failed.
    is_spoiled: bool,
    /// Whether its last command was answered with OK.
    is_served: bool,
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

impl World {
    /// Adds the clients that the workload asks for.
    pub(in crate::world) fn add_eventual_clients(&mut self) {
        let Some(workload) = self.options.workload.eventual else { return };
        let working = (0..workload.clients).map(|at| (Task::Works, KEYSPACES[at / 2 % 2]));
        let changing = workload.changes_kind.then_some((Task::ChangesKind, CHANGING));
        for (task, keyspace) in working.chain(changing).chain([(Task::Probes, KEYSPACES[0])]) {
            let (client, level) = (self.add_client(), Ack::Local);
            let state =
                EventualClient { task, keyspace, level, is_spoiled: false, is_served: false };
            self.clients[client].eventual = Some(state);
        }
    }

    /// Chooses the keyspace and the level of a new connection, if its client uses them.
    pub(super) fn select_eventual(&mut self, client: usize) {
        let Some(workload) = self.options.workload.eventual else { return };
        let Some(state) = &mut self.clients[client].eventual else { return };
        let chance = &mut self.chances.eventual;
        let is_careful = state.task == Task::Works && chance.chance(workload.levels, 100);
        let careful = if chance.chance(1, 2) { Ack::Majority } else { Ack::All };
        (state.level, state.is_spoiled) = (if is_careful { careful } else { Ack::Local }, false);
        let keyspace = state.keyspace.0.to_string();
        self.send_unrecorded(client, &[b"SELECT", keyspace.as_bytes()], OnAnswer::Prepared);
        if is_careful {
            let words: [&[u8]; 3] = [b"CLIENT", b"ACK", careful.name().as_bytes()];
            self.send_unrecorded(client, &words, OnAnswer::Prepared);
        }
    }

    /// One of those commands is answered.
    pub(super) fn prepared(&mut self, client: usize, failed: bool) {
        self.eventual_client(client).is_spoiled |= failed;
    }

    /// A client of eventual keyspaces acts.
    pub(super) fn eventual_client_acts(&mut self, client: usize) {
        let EventualClient { task, is_spoiled, .. } = *self.eventual_client(client);
        let workload = self.options.workload.eventual;
        let Some(workload) = workload.filter(|_| !self.settling && task != Task::Probes) else {
            return;
        };
        let mut longest = if task == Task::Works { workload.think } else { CHANGE_EVERY };
        let roams = self.chances.eventual.chance(self.options.workload.roaming, 300);
        if let Some(since) = self.clients[client].oldest_pending() {
            if self.now >= since + self.options.workload.patience {
                self.disconnect_client(client);
            }
        } else if is_spoiled || roams || self.connection(client).is_none() {
            self.disconnect_client(client);
            let node = self.chances.eventual.up_to(self.nodes.len() as u64 - 1) as usize;
            if !self.nodes[node].retiring && !self.nodes[node].abandoned {
                self.connect(client, node);
            }
            longest = longest.min(50 * MS);
        } else if task == Task::ChangesKind {
            self.change_kind(client);
        } else {
            self.work_eventually(client, workload);
        }
        let at = self.now + 1 + self.chances.eventual.up_to(longest);
        self.queue.push(at, SimEvent::Client { client: client as u32 });
    }

    fn work_eventually(&mut self, client: usize, workload: EventualWorkload) {
        let sender = self.sender(client);
        if !self.rings.newest().eventual_keyspaces().has(sender.keyspace) {
            return;
        }
        let burst = if self.chances.eventual.chance(1, 3) { 3 } else { 1 };
        for _ in 0..burst {
            self.send_eventual_command(client, sender, workload);
        }
    }

    /// Asks for the next change of a kind, or writes in the keyspace that may be closing.
    fn change_kind(&mut self, client: usize) {
        let eventual = self.rings.newest().eventual_keyspaces();
        let mut wanted = KEYSPACES.into_iter().chain([CHANGING]).filter(|it| !eventual.has(*it));
        let next = wanted.next().filter(|next| self.faulty || *next != CHANGING);
        let writes = next.is_none_or(|next| next == CHANGING) && self.chances.eventual.chance(1, 2);
        if let Some(Keyspace(next)) = next {
            let setting = format!("kind.{next}");
            let words: [&[u8]; 4] = [b"RING", b"SET", setting.as_bytes(), b"eventual"];
            self.send_unrecorded(client, &words, OnAnswer::Nothing);
        }
        if writes && self.faulty {
            let value = self.unique_value(0);
            let line = format!("SET {OPEN}{value} {value}");
            self.send_line(client, line, true);
        }
    }

    /// Sets a key through a node, and waits until `most` for the answer. Returns whether that is
    /// OK.
    pub(in crate::world) fn probe(&mut self, node: usize, most: Time) -> bool {
        let is_prober =
            |client: &super::Client| client.eventual.is_some_and(|it| it.task == Task::Probes);
        let client = self.clients.iter().position(is_prober).expect("the workload has one");
        self.disconnect_client(client);
        let is_ready =
            self.connect(client, node) && self.run_while(most, |world| !world.waits(client));
        if !is_ready || self.connection(client).is_none() || self.eventual_client(client).is_spoiled
        {
            return false;
        }
        self.eventual_client(client).is_served = false;
        let line = format!("SET {KEPT}{node} {}", self.unique_value(0));
        self.send_line(client, line, true);
        self.run_while(most, |world| !world.waits(client));
        self.disconnect_client(client);
        self.eventual_client(client).is_served
    }

    /// Sends a command whose answer the checkers get.
    pub(super) fn send_line(&mut self, client: usize, line: String, writes: bool) {
        let sender = self.sender(client);
        let id = self.eventual.sent(Moment(self.now), sender, line);
        self.send_known(client, id, writes);
    }

    /// Sends a command that the checkers know already.
    pub(super) fn send_known(&mut self, client: usize, id: CommandId, writes: bool) {
        let line = self.eventual.line(id).to_owned();
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        self.send_unrecorded(client, &words, OnAnswer::Eventual { id, writes });
    }

    /// The answer to such a command leaves a node.
    pub(super) fn eventual_answered(&mut self, client: usize, id: CommandId, answer: &[u8]) {
        // After a change of kind, a node with an old ring may still name a leader.
        let keyspace = self.eventual_client(client).keyspace;
        if answer.starts_with(b"-MOVED") && self.options.eventual.has(keyspace) {
            self.report_violation(
                "Protocol",
                format!("client {client} got MOVED for an eventual key"),
            );
        }
        if let Ok((Answer::One(reply), ..)) = reply::take(answer) {
            self.eventual_client(client).is_served = reply == Reply::Ok;
            self.eventual.answered(Moment(self.now), id, &reply);
        }
    }

    /// The write that is the only command of a client to wait for its answer.
    pub(in crate::world) fn only_write(&self, client: usize) -> Option<(Keyspace, CommandId)> {
        let state = self.clients.get(client).filter(|state| state.pending.len() == 1)?;
        let OnAnswer::Eventual { id, writes: true } = state.pending[0].on_answer else {
            return None;
        };
        Some((state.eventual?.keyspace, id))
    }

    fn sender(&mut self, client: usize) -> Sender {
        let EventualClient { keyspace, level, .. } = *self.eventual_client(client);
        Sender { client: client as u32, keyspace, level }
    }

    fn eventual_client(&mut self, client: usize) -> &mut EventualClient {
        self.clients[client].eventual.as_mut().expect("it uses eventual keyspaces")
    }
}
