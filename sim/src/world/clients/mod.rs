//! Clients: their connections, commands and timeouts.

mod answers;
mod backups;
mod caches;
mod collections;
mod contention;
mod drilling;
pub(super) mod eventual;
mod eventual_commands;
mod handover;
mod journals;
pub(super) mod modelled;
mod notices;
pub(super) mod other_commands;
pub(super) mod permanent_keys;
mod reply;
pub(super) mod scripted;
mod scripts;
mod streams;
mod strings;
mod subscribers;
mod transactions;
mod users;
mod watchers;
mod workers;

use std::collections::{BTreeSet, VecDeque};

use driftless_core::bytes::{put_bytes, put_u32};
use driftless_core::command::connection::NodeAddress;
use driftless_core::{ClientId, Keyspace, NodeId, PartitionId};

use super::chances::Concern;
use super::features::Uses;
use super::node::Input;
use super::{SimEvent, World};
use crate::check::as_modelled::Sent;
use crate::check::retry_is_safe::RetryIsSafe;
use crate::check::{Kind, OperationId};
use crate::queue::{MS, Time};
use crate::trace::{self, Party};

use other_commands::OnAnswer;
use users::UsersInForce;
use watchers::Watch;

/// How long a client waits after a refused connection.
const RECONNECT_AFTER: Time = 50 * MS;

/// A client with at most one connection.
#[derive(Debug)]
pub(super) struct Client {
    /// The node that it is, or was last, connected to.
    node: usize,
    thread: usize,
    connected: bool,
    /// The run of the node's process that it is connected to.
    boot: u32,
    pending: VecDeque<Pending>,
    retries: RetryIsSafe,
    /// The beginning of an answer whose rest has not come yet.
    partial: Vec<u8>,
    /// The name in a scenario, which then decides what this client sends.
    name: Option<String>,
    /// Whether it uses cluster mode.
    pub(super) in_cluster_mode: bool,
    /// Whether it has sent READONLY, and accepts stale reads.
    pub(super) read_only: bool,
    /// Whether it gave up stale reads for one command, and will return to them.
    was_read_only: bool,
    /// Its view of the permanent keys.
    permanent_keys: permanent_keys::Known,
    /// Its transaction, from WATCH to EXEC.
    transaction: transactions::Transaction,
    /// Its position in the changes it watches, if it does.
    pub(super) watch: Option<Watch>,
    /// Whether it listens to channels, or to notices.
    pub(super) listens: bool,
    /// If it wants notices: the ranges of slots that `SMIGRATED` has named on this connection.
    pub(super) notices: Option<Vec<[u16; 2]>>,
    /// Its connection, if it caches keys.
    cache: Option<caches::Cache>,
    /// Its task, if it reads backups or makes transfers.
    banker: Option<backups::Banker>,
    /// The state of its connection, if a model follows its commands.
    pub(super) modelled: Option<modelled::Stage>,
    /// Whether it uses queues.
    pub(super) works: bool,
    /// What it does in eventual keyspaces, if it uses them.
    pub(super) eventual: Option<eventual::EventualClient>,
    /// The keyspace that a scenario has selected for its connection.
    keyspace: Keyspace,
    /// The user that it is logged in as.
    pub(super) user: Option<u8>,
    /// The last answer, for scenarios.
    pub(super) last_answer: Option<String>,
    /// Whether its last answer was `CLUSTERDOWN`.
    pub(super) met_no_leader: bool,
    /// The partitions that have served it since the heal: they gave an answer that was no error.
    pub(super) served: BTreeSet<PartitionId>,
    /// The bytes that have arrived, if it takes part in a drill.
    pub(super) inbox: Option<Vec<u8>>,
    /// Whether it has stopped sending commands.
    pub(super) done: bool,
}

impl Client {
    /// Whether it waits for nothing and has no special task.
    fn is_idle(&self) -> bool {
        let ordinary = self.name.is_none() && self.watch.is_none() && !self.listens && !self.works;
        self.pending.is_empty() && ordinary && self.eventual.is_none() && self.modelled.is_none()
    }

    /// A number for its kind of task.
    fn role(&self) -> u32 {
        let tasks = [
            self.modelled.is_some(),
            self.name.is_some(),
            self.watch.is_some(),
            self.listens,
            self.cache.is_some(),
            self.banker.is_some(),
            self.works,
            self.eventual.is_some(),
        ];
        tasks.into_iter().fold(0, |role, has| role << 1 | u32::from(has))
    }

    /// When it sent the oldest command that waits for its answer.
    pub(super) fn oldest_pending(&self) -> Option<Time> {
        self.pending.front().map(|pending| pending.since)
    }

    /// The commands that wait for their answers: node, time of sending, partition and text.
    pub(super) fn open_commands(
        &self,
    ) -> impl Iterator<Item = (usize, Time, Option<PartitionId>, &str)> {
        self.pending.iter().map(|it| (self.node, it.since, it.partition, it.text.as_str()))
    }

    /// Whether it is connected to this run of its node.
    pub(super) fn connected_to(&self, boot: u32) -> bool {
        self.connected && self.boot == boot
    }

    /// Its name in a scenario.
    pub(super) fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }
}

/// A command that waits for its answer.
#[derive(Debug)]
struct Pending {
    since: Time,
    /// Its operations in the history: one for each key.
    operations: (OperationId, u32),
    /// The partition of its key, if it has one key.
    partition: Option<PartitionId>,
    /// The command as text, for the trace.
    text: String,
    /// Its purpose, if it is about permanent keys.
    purpose: Option<permanent_keys::Purpose>,
    /// How to handle the answer, if the history does not record it.
    on_answer: OnAnswer,
    /// The users in force at its node when it was sent.
    users: Option<UsersInForce>,
    /// The command for the model.
    sent: Sent,
    /// The keys that it uses.
    uses: Uses,
}

impl World {
    /// Adds a client. Returns its number.
    pub(super) fn add_client(&mut self) -> usize {
        let node = self.clients.len() % self.nodes.len();
        let thread = self.clients.len() / self.nodes.len() % self.options.engines as usize;
        let (workload, chance) = (&self.options.workload, self.streams.of(Concern::Modes));
        let in_cluster_mode = chance.chance(workload.in_cluster_mode, 100);
        let read_only = chance.chance(workload.read_only, 100);
        self.clients.push(Client {
            node,
            thread,
            connected: false,
            boot: 0,
            pending: VecDeque::new(),
            retries: RetryIsSafe::default(),
            partial: Vec::new(),
            name: None,
            in_cluster_mode,
            read_only,
            was_read_only: false,
            permanent_keys: permanent_keys::Known::default(),
            transaction: transactions::Transaction::default(),
            watch: None,
            listens: false,
            notices: None,
            cache: None,
            banker: None,
            modelled: None,
            works: false,
            eventual: None,
            keyspace: Keyspace(0),
            user: None,
            last_answer: None,
            met_no_leader: false,
            served: BTreeSet::new(),
            inbox: None,
            done: false,
        });
        self.clients.len() - 1
    }

    /// The key of a client's random numbers: its role, and its place among the clients with that
    /// role. Clients with other roles do not change it.
    pub(super) fn client_key(&self, client: usize) -> u32 {
        let role = self.clients[client].role();
        role << 16 | self.clients[..client].iter().filter(|it| it.role() == role).count() as u32
    }

    /// The client with this name in a scenario, added if it is new.
    pub fn named_client(&mut self, name: &str) -> usize {
        let known = self.clients.iter().position(|client| client.name.as_deref() == Some(name));
        known.unwrap_or_else(|| {
            let client = self.add_client();
            let state = &mut self.clients[client];
            (state.name, state.in_cluster_mode, state.read_only) =
                (Some(name.into()), false, false);
            self.trace.name_client(client as u32, name);
            client
        })
    }

    /// Connects a client to a node, and disconnects it from another one. Returns whether the node
    /// is up.
    pub fn connect(&mut self, client: usize, node: usize) -> bool {
        if self.clients[client].connected {
            if self.clients[client].node == node {
                return true;
            }
            self.disconnect_client(client);
        }
        if !self.nodes[node].up {
            return false;
        }
        let state = &mut self.clients[client];
        (state.node, state.connected, state.boot) = (node, true, self.nodes[node].boot);
        let (id, thread) = (ClientId(client as u32), self.clients[client].thread);
        self.input(node, thread, Input::Opened(id));
        if self.clients[client].in_cluster_mode {
            self.input(node, thread, Input::InClusterMode(id));
        }
        if self.clients[client].read_only {
            self.send_command(client, &[b"READONLY"], (OperationId(0), 0), String::new());
        }
        self.choose_ack(client);
        self.ask_for_notices(client);
        self.select_eventual(client);
        if self.clients[client].watch.is_some() {
            self.select_watched_keyspace(client);
        }
        true
    }

    /// The node that a client is connected to.
    pub fn connection(&self, client: usize) -> Option<usize> {
        self.clients[client].connected.then_some(self.clients[client].node)
    }

    /// The node and engine that a client is, or was last, connected to.
    pub(super) fn place_of(&self, client: usize) -> (usize, usize) {
        let state = &self.clients[client];
        (state.node, state.thread)
    }

    /// Whether a client waits for an answer.
    pub fn waits(&self, client: usize) -> bool {
        !self.clients[client].pending.is_empty()
    }

    /// Takes the last answer to a client.
    pub fn take_answer(&mut self, client: usize) -> Option<String> {
        self.clients[client].last_answer.take()
    }

    /// How to handle the next answer to a client, and when it sent the command.
    pub(super) fn next_on_answer(&self, client: usize) -> Option<(OnAnswer, Time)> {
        self.clients[client].pending.front().map(|pending| (pending.on_answer, pending.since))
    }

    /// Sends a command that the history does not record.
    pub(super) fn send_unrecorded(&mut self, client: usize, parts: &[&[u8]], on_answer: OnAnswer) {
        self.send_command(client, parts, (OperationId(0), 0), String::new());
        let pending = self.clients[client].pending.back_mut();
        pending.expect("it was just sent").on_answer = on_answer;
    }

    /// Sends a command of a scenario. The history records it if it knows its kind.
    pub fn send_words(&mut self, client: usize, words: &[&str]) {
        let parts: Vec<_> = words.iter().map(|word| word.as_bytes()).collect();
        match words[0].to_ascii_uppercase().as_str() {
            "READONLY" => self.clients[client].read_only = true,
            "READWRITE" => self.clients[client].read_only = false,
            "SUBSCRIBE" | "PSUBSCRIBE" | "SSUBSCRIBE" => self.clients[client].listens = true,
            "SELECT" if let Some(Ok(number)) = words.get(1).map(|word| word.parse()) => {
                self.clients[client].keyspace = Keyspace(number);
            }
            _ => (),
        }
        // Eventual keys have no linearization.
        let keyspace = self.clients[client].keyspace;
        let is_eventual = self.rings.newest().eventual_keyspaces().has(keyspace);
        let operations =
            if is_eventual { (OperationId(0), 0) } else { self.operations_of(client, words) };
        let shown = |word: &&str| match word.len() {
            0..=1_000 => (*word).to_owned(),
            bytes => format!("({bytes} bytes)"),
        };
        let text: Vec<String> = words.iter().map(shown).collect();
        self.send_command(client, &parts, operations, text.join(" "));
        let on_answer =
            self.on_bank_answer(client, words).unwrap_or_else(|| self.on_stream_answer(words));
        self.clients[client].pending.back_mut().expect("it was just sent").on_answer = on_answer;
    }

    /// From its next connection on, a client of a scenario uses cluster mode.
    pub fn in_cluster_mode(&mut self, client: usize) {
        self.clients[client].in_cluster_mode = true;
    }

    /// A client of the workload acts.
    pub(super) fn client_acts(&mut self, client: usize) {
        if self.clients[client].cache.is_some() {
            return self.cache_acts(client);
        }
        if self.clients[client].banker.is_some() {
            return self.banker_acts(client);
        }
        if self.clients[client].modelled.is_some() {
            return self.modelled_client_acts(client);
        }
        if self.clients[client].listens {
            return self.subscriber_acts(client);
        }
        if self.clients[client].works {
            return self.worker_acts(client);
        }
        if self.clients[client].eventual.is_some() {
            return self.eventual_client_acts(client);
        }
        let now = self.now;
        let unserved = self.settling.then(|| self.not_served(&self.clients[client])).flatten();
        let state = &mut self.clients[client];
        state.done |= self.settling && unserved.is_none();
        if state.done && state.pending.is_empty() {
            return;
        }
        let mut pause = 1 + self.chances.workload.up_to(self.options.workload.think);
        let state = &self.clients[client];
        if let Some(oldest) = state.pending.front() {
            if now >= oldest.since + self.options.workload.patience {
                self.disconnect_client(client);
            }
        } else if now < self.quiet_until
            || !self.ensure_connected(client)
            || self.settling && self.stop_watching(client)
        {
            pause = RECONNECT_AFTER;
        } else if let Some(partition) = unserved {
            let key = self.key_of(partition);
            self.ask_one(client, Kind::Get, &key, false, 0);
        } else {
            for _ in 0..=self.chances.workload.up_to(self.options.workload.burst - 1) {
                self.ask(client);
            }
        }
        self.queue.push(now + pause, SimEvent::Client { client: client as u32 });
    }

    /// New partitions have to serve the clients too.
    pub(super) fn wake_finished_clients(&mut self) {
        for (client, state) in (0..).zip(&mut self.clients) {
            if !state.listens
                && !state.works
                && state.modelled.is_none()
                && state.name.is_none()
                && std::mem::take(&mut state.done)
            {
                self.queue.push(self.now + 1, SimEvent::Client { client });
            }
        }
    }

    /// A partition that has not served a client since the heal.
    pub(super) fn not_served(&self, client: &Client) -> Option<PartitionId> {
        self.partitions().find(|partition| !client.served.contains(partition))
    }

    /// A key of a partition.
    fn key_of(&self, partition: PartitionId) -> String {
        let mut names = (0..).map(|number| format!("s{number}"));
        names
            .find(|name| self.partitioning().partition_of(name.as_bytes()) == partition)
            .expect("it has keys")
    }

    /// Connects a client if necessary. Returns whether it is connected.
    fn ensure_connected(&mut self, client: usize) -> bool {
        let roams = self.chances.workload.chance(self.options.workload.roaming, 100);
        let state = &self.clients[client];
        if state.connected && !roams {
            return true;
        }
        let mut node = state.node;
        let was_read_only = std::mem::take(&mut self.clients[client].was_read_only);
        self.clients[client].read_only |= was_read_only;
        let reachable = |world: &Self, node: usize| {
            let machine = &world.nodes[node];
            machine.up && !machine.retiring && !machine.abandoned
        };
        if roams || !reachable(self, node) {
            node = self.chances.workload.up_to(self.nodes.len() as u64 - 1) as usize;
        }
        reachable(self, node) && self.connect(client, node)
    }

    /// An idle client connects to a node and sends a few commands.
    pub(super) fn visit(&mut self, node: usize) {
        let Some(client) = self.clients.iter().position(Client::is_idle) else { return };
        if self.connect(client, node) {
            for _ in 0..=self.chances.workload.up_to(2) {
                self.ask(client);
            }
        }
    }

    pub(super) fn send_command(
        &mut self,
        client: usize,
        parts: &[&[u8]],
        operations: (OperationId, u32),
        text: String,
    ) {
        self.counts.commands += 1;
        self.note_generated(client, parts);
        self.caches.sent(parts);
        let sent = self.tell_model(client, parts);
        let bytes = self.encode(parts);
        let mut text = text;
        if self.trace.enabled() && text.is_empty() {
            text = trace::show_words(parts.iter().copied());
        }
        let since = self.now;
        let key = parts.get(1).filter(|_| operations.1 == 1);
        let partition = key.map(|key| self.partitioning().partition_of(key));
        let (on_answer, users) = (OnAnswer::Nothing, self.users_in_force(client));
        let (state, uses) = (&mut self.clients[client], self.features.sent(client, parts));
        let pending = Pending {
            since,
            operations,
            partition,
            text,
            purpose: None,
            on_answer,
            users,
            sent,
            uses,
        };
        state.pending.push_back(pending);
        let (node, thread, boot) = (state.node, state.thread, state.boot);
        self.trace_command((client, node), partition, parts);
        self.note_read(client, operations, partition, false);
        // A connection to a machine that lost power still looks open to the client. Commands sent
        // there are lost.
        if self.nodes[node].up && self.nodes[node].boot == boot {
            self.input(node, thread, Input::Request(ClientId(client as u32), bytes));
        } else {
            self.pool.give(bytes);
        }
    }

    fn encode(&mut self, parts: &[&[u8]]) -> Vec<u8> {
        let mut bytes = self.pool.take();
        put_u32(&mut bytes, parts.len() as u32);
        for part in parts {
            put_bytes(&mut bytes, part);
        }
        self.counts.longest_command = self.counts.longest_command.max(bytes.len());
        bytes
    }

    /// Ends a client's connection, whichever side closes it. Pending commands get no answer.
    pub(super) fn disconnect_client(&mut self, client: usize) {
        let state = &mut self.clients[client];
        if !state.connected {
            return;
        }
        (state.connected, state.user, state.keyspace) = (false, None, Keyspace(0));
        if state.name.is_some() || self.trace.is_detailed() {
            let kind = if state.name.is_some() { trace::Kind::Note } else { trace::Kind::Hangup };
            self.trace.tell(self.now, Party::client(client), kind, format_args!("is disconnected"));
        }
        let pops = |pending: &Pending| pending.on_answer == OnAnswer::Popped;
        if state.pending.iter().any(pops) {
            self.popped.hung_up(state.node, state.boot);
        }
        state.pending.clear();
        state.partial.clear();
        state.permanent_keys = permanent_keys::Known::default();
        state.transaction = transactions::Transaction::default();
        let (node, thread, boot) = (state.node, state.thread, state.boot);
        self.checkers.gone(client as u32);
        self.leave_model(client);
        self.eventual.gone(client as u32);
        self.heard.gone(client);
        self.features.gone(client);
        self.journals.gone(client);
        self.caches.drop(client, None);
        if self.nodes[node].boot == boot {
            self.input(node, thread, Input::Gone(ClientId(client as u32)));
        }
    }

    /// A node's process has ended. Its clients see their connections closed, unless the machine
    /// lost power.
    pub(super) fn server_stopped(&mut self, node: usize, notified: bool) {
        for client in 0..self.clients.len() {
            if self.clients[client].connected && self.clients[client].node == node && notified {
                self.disconnect_client(client);
            }
        }
    }

    /// A node's process answers again. Clients of its earlier runs learn that their connections are
    /// gone.
    pub(super) fn server_restarted(&mut self, node: usize) {
        let boot = self.nodes[node].boot;
        for client in 0..self.clients.len() {
            let state = &self.clients[client];
            if state.connected && state.node == node && state.boot != boot {
                self.disconnect_client(client);
            }
        }
    }
}

/// The address of a node for clients.
pub(super) fn address_of(node: u32) -> NodeAddress {
    NodeAddress {
        node: NodeId(node),
        host: format!("n{node}"),
        port: 7_378 + node as u16,
        clients: 6_379,
        node_port: 0,
    }
}
