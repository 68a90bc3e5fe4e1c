//! Clients that send commands of the whole command table, in keyspaces of their own. `AsModelled`
//! compares their answers and their keys with a model.

use std::convert::Infallible;

use driftless_core::command::Spec;
use driftless_core::command::spec::flag;
use driftless_core::rng::{Chance, Seed};

use crate::connections::Clients;
use crate::connections::client::{Pending, role};
use crate::draw::stream;
use crate::generate::{Generator, KEYSPACES};
use crate::options::Options;
use crate::queue::MS;
use crate::workload::Workload;
use crate::workload::per_client::PerClient;

/// The generator of these clients, and the state of their connections.
#[derive(Debug)]
pub(crate) struct Modelled {
    generator: Generator,
    stages: PerClient<Stage>,
}

/// The state of such a client's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// It has not selected its keyspace.
    New,
    Ready,
    /// It has sent its last command.
    Spent,
}

impl Workload for Modelled {
    type Tag = Infallible;

    /// Adds these clients.
    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        let workload = &clients.options.workload;
        for _ in 0..workload.modelled.max(workload.mixed_commands.into()) {
            let client = clients.add_client();
            clients.connections[client].tasks |= role::MODELLED;
            self.stages[client] = Some(Stage::New);
        }
    }

    /// Such a client acts.
    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        let (now, state) = (clients.machines.now, &clients.connections[client]);
        let mut pause = clients.machines.chances.workload.between(1, 150) * MS;
        if let Some(since) = state.oldest_pending() {
            if now >= since + clients.options.workload.patience {
                clients.disconnect_client(client);
            }
        } else if clients.machines.settling {
            return clients.disconnect_client(client);
        } else if now < clients.machines.quiet_until {
            // A fault of many steps is under way.
        } else if state.connected && self.stages[client] == Some(Stage::Ready) {
            self.send_burst(client, clients);
        } else {
            self.connect_modelled(client, clients);
            pause /= 4;
        }
        clients.act_after(client, pause);
    }
}

impl Modelled {
    pub(crate) fn new(options: &Options) -> Self {
        let mut chance =
            Chance::new(Seed::from_number(options.seed), stream::MIXED_COMMANDS + 1_000);
        let workload = &options.workload;
        let admits = |spec: &Spec| match spec.name {
            "flushall" => workload.mixed_commands,
            // The leader of a channel stays in contact with all nodes, so they never fall silent.
            _ => !spec.has(flag::PUBSUB) || options.nodes <= options.limits.mesh_nodes,
        };
        Self { generator: Generator::new(&mut chance, admits), stages: PerClient::default() }
    }

    /// A client in cluster mode stays with the node that MOVED has named, unless that is gone.
    fn connect_modelled(&mut self, client: usize, clients: &mut Clients<'_>) {
        let chance = &mut clients.machines.chances.workload;
        let (other, keyspace) =
            (chance.up_to(clients.machines.nodes.len() as u64 - 1), chance.chance(1, 6));
        let stays = clients.connections[client].in_cluster_mode && chance.chance(3, 4);
        let node = if stays { clients.connections[client].node } else { other as usize };
        clients.disconnect_client(client);
        self.stages[client] = Some(Stage::New);
        let machine = &clients.machines.nodes[node];
        if !machine.retiring && !machine.abandoned && clients.open(client, node) {
            let keyspace = KEYSPACES[usize::from(keyspace)].to_string();
            clients.send_untagged(client, &[b"SELECT", keyspace.as_bytes()]);
        }
    }

    fn send_burst(&mut self, client: usize, clients: &mut Clients<'_>) {
        let (generator, chance) = (&self.generator, &mut clients.machines.chances.workload);
        let node = clients.connections[client].node;
        let burst = generator
            .burst(chance, clients.machines.nodes[node].clock.read(clients.machines.now).wall.0);
        for command in &burst.commands {
            let words: Vec<_> = command.iter().map(Vec::as_slice).collect();
            clients.send_untagged(client, &words);
        }
        if burst.is_last {
            self.stages[client] = Some(Stage::Spent);
        }
    }

    /// The generator learns from the answers to these clients.
    pub(crate) fn hear(&mut self, client: usize, pending: &Pending, answer: &[u8]) {
        if let (Some(stage), Some(words)) = (&mut self.stages[client], &pending.sent.words) {
            self.generator.hear(words, answer);
            if *stage == Stage::New && answer == b"+OK\r\n" {
                *stage = Stage::Ready;
            }
        }
    }

    /// Whether such a client has got the answer to its last command. More may follow, such as the
    /// lines of MONITOR.
    pub(super) fn is_spent(&self, client: usize, clients: &Clients<'_>) -> bool {
        self.stages[client] == Some(Stage::Spent) && !clients.connections.waits(client)
    }
}
