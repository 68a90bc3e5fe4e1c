//! Clients that send commands of the whole command table, in keyspaces of their own. `AsModelled`
//! compares their replies and their keys with a model.

use std::convert::Infallible;

use driftless_core::command::Spec;
use driftless_core::command::spec::flag;
use driftless_core::rng::{Rng, Seed};

use crate::connections::Clients;
use crate::connections::client::Pending;
use crate::draw::stream;
use crate::generate::{Command, Generator, KEYSPACES};
use crate::hardware::queue::MS;
use crate::machines::rngs::Indices as _;
use crate::options::Options;
use crate::workload::Workload;
use crate::workload::per_client::PerClient;

/// A script may loop until its step limit, if that is no higher than this.
pub(super) const MAX_STEPS: u64 = 100_000;

/// The limit of results that the rule `outgrowing` oversteps.
const TIGHT_RESULTS: usize = 64 << 10;

/// The generator of these clients, and the state of their connections.
#[derive(Debug)]
pub(crate) struct Modelled {
    generator: Generator,
    stages: PerClient<Stage>,
    /// The ACL SETUSER of each user. Its rules never change, so all nodes that know it agree.
    users: Vec<Command>,
    /// The rule of the grammar for commands that block.
    awaiting: Option<&'static str>,
    /// The clients that only use queues. The first one feeds them, and the others block.
    of_queues: Vec<usize>,
    /// Chooses the commands that wait inside transactions.
    parking: Rng,
    /// The number of users that transactions have created and removed.
    guests: u64,
}

/// The state of such a client's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// It has not selected its keyspace.
    New,
    Ready,
    /// It has sent its last command.
    Spent,
    /// It has sent a command such as SUBSCRIBE or AUTH, and needs a RESET.
    Changed,
    /// It has had that RESET.
    Reset,
}

impl Workload for Modelled {
    type Tag = Infallible;

    /// Adds these clients.
    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        let workload = &clients.options.workload;
        let count = workload.modelled.max(workload.mixed_commands.into());
        for at in 0..count + self.awaiting.map_or(0, |_| 3 * count.min(1)) {
            let client = clients.add_modelled_client();
            self.of_queues.extend((at >= count).then_some(client));
            self.stages[client] = Some(Stage::New);
        }
    }

    /// Such a client acts.
    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        let now = clients.machines.now;
        let state = &clients.connections[client];
        let mut pause = clients.machines.rngs.workload.between(1, 150) * MS;
        if let Some(since) = state.oldest_pending() {
            // Such a client may block without a timeout.
            let leaves = self.of_queues.contains(&client)
                && (clients.machines.settling || now >= since + 1_200 * MS);
            if leaves || now >= since + clients.options.workload.timeout {
                clients.disconnect_client(client);
            }
        } else if clients.machines.settling {
            return clients.disconnect_client(client);
        } else if now < clients.machines.quiet_until {
            // A fault of many steps is under way.
        } else if state.connected && self.stages[client] == Some(Stage::Ready) {
            self.send_burst(client, clients);
        } else if state.connected && self.stages[client] == Some(Stage::Changed) {
            clients.send_untagged(client, &[b"RESET"]);
        } else {
            self.connect_modelled(client, clients);
            pause /= 4;
        }
        clients.act_after(client, pause);
    }

    /// Messages and the lines of MONITOR may come until the reply to RESET, and no longer.
    fn take_push(&mut self, client: usize, value: &[u8], clients: &mut Clients<'_>) -> bool {
        let next = clients.connections[client].pending.front();
        self.stages[client] == Some(Stage::Changed)
            && next.is_none_or(|it| it.sent.spec.is_some_and(|spec| spec.name == "reset"))
            && !value.starts_with(b"+RESET")
            && !value.starts_with(b"-")
    }
}

impl Modelled {
    pub(crate) fn new(options: &Options) -> Self {
        let mut rng = Rng::new(Seed::from_number(options.seed), stream::MIXED_COMMANDS + 1_000);
        let workload = &options.workload;
        let admits = |spec: &Spec| match spec.name {
            "flushall" => workload.mixed_commands,
            // A node with subscribers stays in contact with all nodes, so they never fall silent.
            _ => !spec.has(flag::PUBSUB) || options.nodes <= options.limits.mesh_nodes,
        };
        let rng = &mut rng;
        let mut generator = Generator::new(rng, admits);
        if workload.documents {
            generator.add_documents(admits);
        }
        generator.meets_0_7 = options.may_have_level_16();
        generator.goes_on = workload.goes_on;
        generator.crosses = workload.crossing > 0;
        generator.add_bodies(rng, options.limits.script_steps <= MAX_STEPS);
        let awaiting = rng.chance(1, 2).then(|| generator.add_queues(rng));
        let users = (0..if rng.chance(1, 3) { 8 } else { 0 }).map(|number| {
            let head = ["ACL", "SETUSER", &format!("m{number}"), "reset", "on", "nopass"];
            let rule = if workload.search { "searching_user" } else { "user" };
            [head.map(Vec::from).to_vec(), generator.of_rule(rule, rng, 0)].concat()
        });
        let users = users.collect();
        let stages = PerClient::default();
        let of_queues = Vec::new();
        let parking = Rng::new(Seed::from_number(options.seed), stream::PARKING);
        Self { generator, stages, users, awaiting, of_queues, parking, guests: 0 }
    }

    /// A client in cluster mode stays with the node that MOVED has named, unless that is gone.
    fn connect_modelled(&mut self, client: usize, clients: &mut Clients<'_>) {
        let rng = &mut clients.machines.rngs.workload;
        let other = rng.up_to(clients.machines.nodes.len() as u64 - 1);
        let keyspace = rng.chance(1, 6);
        let is_reset = self.stages[client] == Some(Stage::Reset);
        let stays = is_reset || clients.connections[client].in_cluster_mode && rng.chance(3, 4);
        let node = if stays { clients.connections[client].node } else { other as usize };
        if !is_reset {
            clients.disconnect_client(client);
        }
        self.stages[client] = Some(Stage::New);
        let machine = &clients.machines.nodes[node];
        if !machine.retiring && !machine.abandoned && clients.open(client, node) {
            let keyspace = KEYSPACES[usize::from(keyspace)].to_string();
            clients.send_untagged(client, &[b"SELECT", keyspace.as_bytes()]);
        }
    }

    fn send_burst(&mut self, client: usize, clients: &mut Clients<'_>) {
        let is_in_rush = clients.is_in_rush();
        let generator = &self.generator;
        let rng = &mut clients.machines.rngs.workload;
        let node = clients.connections[client].node;
        let now = clients.machines.nodes[node].clock.read(clients.machines.now).wall.0;
        let commands = if !self.users.is_empty() && rng.chance(1, 6) {
            let define = &self.users[rng.index(self.users.len())];
            let log_in = |name: &[u8]| vec!["AUTH".into(), name.to_vec(), "any".into()];
            let dry_run = vec!["ACL".into(), "DRYRUN".into(), define[2].clone()];
            let tried = if clients.options.workload.search && rng.chance(1, 2) {
                generator.of_rule("on_index", rng, now)
            } else {
                generator.on_keys(rng, now)
            };
            let dry_run = [dry_run, tried].concat();
            vec![log_in(b"default"), define.clone(), dry_run, log_in(&define[2])]
        } else if self.of_queues.first() == Some(&client) {
            if rng.chance(1, 2) { generator.feed(rng, now) } else { Vec::new() }
        } else if let Some(rule) = self.awaiting.filter(|_| self.of_queues.contains(&client)) {
            commands_in(&generator.of_rule(rule, rng, now))
        } else if is_in_rush && rng.chance(1, 8) {
            // It conflicts with all other commands, and bursts have it too rarely to hit a window.
            vec![vec!["FLUSHDB".into()]]
        } else if generator.goes_on && rng.chance(1, 16) {
            let is_tight = clients.options.limits.result_bytes == TIGHT_RESULTS;
            let rule = if is_tight && rng.chance(1, 2) { "outgrowing" } else { "going_on" };
            commands_in(&generator.of_rule(rule, rng, now))
        } else {
            let mut burst = generator.burst(rng, now);
            self.add_parking(&mut burst.commands, clients.options);
            if burst.is_last {
                let quits = burst.commands.iter().any(|it| it[0].eq_ignore_ascii_case(b"QUIT"));
                let stays = self.generator.goes_on && !quits;
                self.stages[client] = Some(if stays { Stage::Changed } else { Stage::Spent });
            }
            burst.commands
        };
        for command in &commands {
            let words: Vec<_> = command.iter().map(Vec::as_slice).collect();
            clients.send_untagged(client, &words);
        }
    }

    /// Puts commands that wait at their engine into some transactions. The reply to the command
    /// behind such a one shows whether it has waited too.
    fn add_parking(&mut self, commands: &mut Vec<Command>, options: &Options) {
        let rng = &mut self.parking;
        let end = commands.iter().position(|command| command[0] == b"EXEC");
        let Some(end) = end.filter(|_| rng.chance(1, 4)) else { return };
        let has_users = !self.users.is_empty();
        let line = match rng.up_to(2) {
            0 if has_users && !options.may_lose_writes() => {
                self.guests += 1;
                format!("ACL SETUSER guest{0} on >any , ACL DELUSER guest{0}", self.guests)
            }
            1 if has_users => format!("AUTH m{} any , ACL WHOAMI", rng.index(self.users.len())),
            _ => String::new(),
        };
        let mut words = if line.is_empty() {
            self.generator.of_rule("parking", rng, 0)
        } else {
            line.split(' ').map(Vec::from).collect()
        };
        if has_users && words[0].starts_with(b"WAIT") {
            // A user may lack the right to MULTI, and would then wait for ever.
            *words.last_mut().expect("it has a timeout") = "1".into();
        }
        let start = commands[..end].iter().rposition(|command| command[0] == b"MULTI");
        let at = rng.between(start.expect("EXEC ends a transaction") as u64 + 1, end as u64);
        commands.splice(at as usize..at as usize, commands_in(&words));
    }

    /// The generator learns from the replies to these clients.
    pub(crate) fn hear(&mut self, client: usize, pending: &Pending, reply: &[u8]) {
        if let (Some(stage), Some(words)) = (&mut self.stages[client], &pending.sent.words) {
            self.generator.hear(words, reply);
            if *stage == Stage::New && reply == b"+OK\r\n" {
                *stage = Stage::Ready;
            } else if *stage != Stage::Spent && reply == b"+RESET\r\n" {
                *stage = Stage::Reset;
            }
        }
    }

    /// Whether such a client has got the reply to its last command. More may follow, such as the
    /// lines of MONITOR.
    pub(super) fn is_spent(&self, client: usize, clients: &Clients<'_>) -> bool {
        self.stages[client] == Some(Stage::Spent) && !clients.connections.waits(client)
    }
}

/// The commands in some words. A comma ends a command.
fn commands_in(words: &Command) -> Vec<Command> {
    words.split(|word| word == b",").map(<[_]>::to_vec).collect()
}
