//! The connections of all clients, their pending commands, and the checkers that observe them all.

mod ambush;
mod causes;
pub(crate) mod client;
pub(crate) mod commands;
mod crowds;
pub(crate) mod exchange;
mod features;
mod full_refuses;
mod harm;
mod idle;
mod loads;
mod model;
mod outages;
mod rare_states;
mod readiness;
mod replies;
mod route;
mod scripted;
mod situations;
mod unchecked;
mod unix_time;

use driftless_core::placement::Placement;
use driftless_core::{ClientId, Keyspace};

use crate::check::appended_once::AppendedOnce;
use crate::check::as_modelled::AsModelled;
use crate::check::as_modelled::observers::Observed;
use crate::check::heard::Heard;
use crate::check::incidents::Incidents;
pub(crate) use crate::check::resp as reply;
use crate::check::strictly_serializable::StrictlySerializable;
use crate::check::victims::Victims;
use crate::check::{Checkers, Moment, OperationId, Violation};
use crate::connections::ambush::Ambush;
use crate::connections::client::{Client, Hangup, Known, Tag, role};
use crate::connections::commands::Generated;
use crate::connections::features::Features;
use crate::connections::scripted::Followed;
use crate::hardware::queue::Time;
use crate::machines::Machines;
use crate::machines::counts::Counts;
use crate::machines::event::SimEvent;
use crate::machines::findings::Findings;
use crate::machines::node::Input;
use crate::machines::rngs::Concern;
use crate::options::Options;
use crate::trace::{self, Party, Trace, tell};

/// All clients, whichever workload they belong to.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    pub(crate) clients: Vec<Client>,
    /// The connections that have ended since the workloads were last told.
    pub(crate) hangups: Vec<Hangup>,
    /// The number of unique values so far.
    pub(crate) tokens: u32,
    /// The commands of generated clients, if shrinking wants them.
    pub(crate) generated: Option<Vec<Generated>>,
    pub(crate) heard: Heard,
    /// Whether PUBLISH awaits receipts throughout. An upgrade of the nodes does not raise the ring.
    pub(crate) has_receipts: bool,
    pub(crate) observed: Observed,
    pub(crate) victims: Victims,
    pub(crate) journals: AppendedOnce,
    pub(crate) serializable: StrictlySerializable,
    harm: harm::Harm,
    incidents: Incidents,
    readiness: readiness::Readiness,
    loads: crate::check::load_holds_writes::Loads,
    followed: Followed,
    ambush: Ambush,
    features: Features,
    pub(crate) model: AsModelled,
    /// Whether the model follows the logs.
    pub(crate) follows_logs: bool,
}

/// The handle through which a workload connects, sends and reports violations.
pub(crate) struct Clients<'w> {
    pub(crate) options: &'w Options,
    pub(crate) checkers: &'w mut Checkers,
    pub(crate) trace: &'w mut Trace,
    pub(crate) counts: &'w mut Counts,
    pub(crate) findings: &'w mut Findings,
    pub(crate) machines: &'w mut Machines,
    pub(crate) connections: &'w mut Connections,
}

impl std::ops::Index<usize> for Connections {
    type Output = Client;

    fn index(&self, client: usize) -> &Client {
        &self.clients[client]
    }
}

impl std::ops::IndexMut<usize> for Connections {
    fn index_mut(&mut self, client: usize) -> &mut Client {
        &mut self.clients[client]
    }
}

impl Clients<'_> {
    /// Reports a violation.
    pub(crate) fn report_violation(&mut self, checker: &'static str, what: String) {
        self.findings.report(Violation { checker, at: Moment(self.machines.now), what });
    }

    /// Adds a client at the ordinary port, which no fault borrows for other commands.
    pub(crate) fn add_listener(&mut self) -> usize {
        let client = self.add_client();
        self.connections.start_listening(client);
        client
    }

    /// Adds a client. Returns its number.
    pub(crate) fn add_client(&mut self) -> usize {
        let node = self.connections.clients.len() % self.machines.nodes.len();
        let thread = self.connections.clients.len() / self.machines.nodes.len()
            % self.options.engines as usize;
        let workload = &self.options.workload;
        let rng = self.machines.streams.of(Concern::Modes);
        let in_cluster_mode = rng.chance(workload.in_cluster_mode, 100);
        let read_only = rng.chance(workload.read_only, 100);
        self.connections.clients.push(Client {
            node,
            thread,
            in_cluster_mode,
            read_only,
            ..Client::default()
        });
        self.connections.clients.len() - 1
    }

    /// The client with this name in a scenario, added if it is new.
    pub(crate) fn named_client(&mut self, name: &str) -> usize {
        let known =
            self.connections.clients.iter().position(|client| client.name.as_deref() == Some(name));
        known.unwrap_or_else(|| {
            let client = self.add_client();
            let state = &mut self.connections.clients[client];
            state.name = Some(name.into());
            state.in_cluster_mode = false;
            state.read_only = false;
            self.trace.name_client(client as u32, name);
            client
        })
    }

    /// Connects a client to a node, and disconnects it from another one. Returns whether the node
    /// is up.
    pub(crate) fn open(&mut self, client: usize, node: usize) -> bool {
        let node = self.connections.ambush.node(node);
        if self.connections.clients[client].connected {
            if self.connections.clients[client].node == node {
                return true;
            }
            self.disconnect_client(client);
        }
        if !self.machines.nodes[node].up {
            return false;
        }
        let state = &mut self.connections.clients[client];
        state.node = node;
        state.connected = true;
        state.boot = self.machines.nodes[node].boot;
        state.sent_at = self.machines.now;
        let id = ClientId(client as u32);
        let thread = self.connections.clients[client].thread;
        self.machines.input(node, thread, Input::Opened(id));
        if self.connections.clients[client].in_cluster_mode {
            self.machines.input(node, thread, Input::InClusterMode(id));
        }
        if self.connections.clients[client].read_only {
            self.send_command(client, &[b"READONLY"], (OperationId(0), 0), String::new());
        }
        self.choose_ack(client);
        true
    }

    /// A client hangs up if it has waited too long for the reply to a command of that moment.
    pub(crate) fn time_out(&mut self, client: usize, since: Time) {
        if self.machines.now >= since + self.options.workload.timeout {
            self.show_no_reply(client);
            self.disconnect_client(client);
        }
    }

    /// Schedules the next act of a client.
    pub(crate) fn act_after(&mut self, client: usize, pause: Time) {
        let pause = self.connections.ambush.pause(client, pause);
        self.machines
            .queue
            .push(self.machines.now + pause, SimEvent::Client { client: client as u32 });
    }

    /// New partitions have to serve the clients too.
    pub(crate) fn wake_finished_clients(&mut self) {
        for (client, state) in (0..).zip(&mut self.connections.clients) {
            if !state.listens
                && !state.works
                && !state.has(role::MODELLED)
                && state.name.is_none()
                && std::mem::take(&mut state.done)
            {
                self.machines.queue.push(self.machines.now + 1, SimEvent::Client { client });
            }
        }
    }

    /// Ends a client's connection, whichever side closes it. Pending commands get no reply.
    pub(crate) fn disconnect_client(&mut self, client: usize) {
        let state = &mut self.connections.clients[client];
        if !state.connected {
            return;
        }
        state.connected = false;
        state.user = None;
        state.keyspace = Keyspace(0);
        if state.name.is_some() || self.trace.is_detailed() {
            let kind = if state.name.is_some() { trace::Kind::Note } else { trace::Kind::Hangup };
            tell!(self, Party::client(client), kind, "is disconnected");
        }
        let unanswered = std::mem::take(&mut state.pending);
        self.connections.hangups.push(Hangup { node: state.node, boot: state.boot, unanswered });
        state.partial.clear();
        state.permanent_keys = Known::default();
        (state.transaction, state.guard) = Default::default();
        let node = state.node;
        let thread = state.thread;
        let boot = state.boot;
        self.checkers.gone(client as u32);
        self.connections.model.gone(client as u32);
        self.findings.eventual.gone(client as u32);
        self.connections.heard.gone(client);
        self.connections.harm.closes.gone(self.machines.now, client);
        self.connections.features.gone(client);
        self.connections.journals.gone(client);
        self.connections.observed.gone(client);
        if self.machines.nodes[node].boot == boot {
            self.machines.input(node, thread, Input::Gone(ClientId(client as u32)));
        }
    }

    /// A node's process has ended. Its clients see their connections closed, unless the machine
    /// lost power.
    pub(crate) fn server_stopped(&mut self, node: usize, notified: bool) {
        for client in 0..self.connections.clients.len() {
            if self.connections.clients[client].connected
                && self.connections.clients[client].node == node
                && notified
            {
                self.disconnect_client(client);
            }
        }
    }

    /// A node's process answers again. Clients of its earlier runs learn that their connections are
    /// gone.
    pub(crate) fn server_restarted(&mut self, node: usize) {
        let boot = self.machines.nodes[node].boot;
        for client in 0..self.connections.clients.len() {
            let state = &self.connections.clients[client];
            if state.connected && state.node == node && state.boot != boot {
                self.disconnect_client(client);
            }
        }
    }
}

impl Connections {
    pub(crate) fn new(options: &Options, placement: &Placement) -> Self {
        let workload = &options.workload;
        Self {
            has_receipts: options.begins_at_newest_level(),
            model: AsModelled::new(*placement.partitioning()),
            // A run without a workload is a scenario, whose clients may select those keyspaces.
            follows_logs: workload.modelled + workload.caches > 0
                || workload.mixed_commands
                || workload.search
                || workload.clients == 0,
            ..Self::default()
        }
    }

    /// The key of a client's random numbers: its role, and its place among the clients with that
    /// role. Clients with other roles do not change it.
    pub(crate) fn client_key(&self, client: usize) -> u32 {
        let role = self.clients[client].role();
        role << 16 | self.clients[..client].iter().filter(|it| it.role() == role).count() as u32
    }

    /// The node that a client is connected to.
    pub(crate) fn connection(&self, client: usize) -> Option<usize> {
        self.clients[client].connected.then_some(self.clients[client].node)
    }

    /// The node and engine that a client is, or was last, connected to.
    pub(crate) fn place_of(&self, client: usize) -> (usize, usize) {
        let state = &self.clients[client];
        (state.node, state.thread)
    }

    /// Whether a client waits for a reply.
    pub(crate) fn waits(&self, client: usize) -> bool {
        !self.clients[client].pending.is_empty()
    }

    /// Takes the last reply to a client.
    pub(crate) fn take_reply(&mut self, client: usize) -> Option<String> {
        self.clients[client].last_reply.take()
    }

    /// The tag of the next reply to a client, if it has this type.
    pub(crate) fn next_tag<T: Tag + Copy>(&self, client: usize) -> Option<T> {
        self.clients[client].pending.front()?.tag()
    }

    /// From its next connection on, a client of a scenario uses cluster mode.
    pub(crate) fn in_cluster_mode(&mut self, client: usize) {
        self.clients[client].in_cluster_mode = true;
    }

    /// Makes a client a subscriber.
    pub(crate) fn start_listening(&mut self, client: usize) {
        let state = &mut self.clients[client];
        state.listens = true;
        state.in_cluster_mode = false;
        state.read_only = false;
    }

    /// Makes a client a worker.
    pub(crate) fn start_working(&mut self, client: usize) {
        let state = &mut self.clients[client];
        state.works = true;
        state.in_cluster_mode = false;
        state.read_only = false;
    }
}
