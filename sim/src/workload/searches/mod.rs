//! Clients that write hashes and JSON documents in keyspace 0, define indexes on them, and search.
//! The model follows those keys, and `QueryEqualsScan` judges the replies.

mod aggregates;
mod changes;
mod queries;
mod writes;

use driftless_core::ring::Level;
use driftless_core::rng::Rng;

use crate::check::as_modelled::searches;
use crate::check::model::search::vectors::Shape;
use crate::connections::Clients;
use crate::connections::client::role;
use crate::draw::pick;
use crate::generate::Command;
use crate::hardware::queue::MS;
use crate::machines::rngs::Indices as _;
use crate::workload::Workload;
use aggregates::{Aggregates, Cursor, Visit};
use queries::{INDEXES, NAMES};
use writes::Writer;

const CLIENTS: usize = 3;
/// How one more client logs in. Its user may read the keys of half of the definitions.
const LOGIN: [&str; 2] =
    ["ACL SETUSER searcher on nopass +@all ~doc:a* ~doc:b*", "AUTH searcher any"];

/// What these clients know together.
#[derive(Debug, Default)]
pub(crate) struct Searches {
    /// By name: whether its last reply has shown that it exists.
    exists: [bool; NAMES.len()],
    /// By index: its last FT.CREATE.
    created: [Option<Command>; INDEXES.len()],
    aggregates: Aggregates,
    /// Whether the restricted client has sent its login on its present connection.
    has_sent_login: bool,
}

/// The place in [`NAMES`] of the index that a command is about, and the cursor that it may use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct About(usize, Option<Cursor>);

impl Workload for Searches {
    type Tag = About;

    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        if !clients.options.workload.search {
            return;
        }
        for tasks in [0; CLIENTS].into_iter().chain([role::RESTRICTED]) {
            let client = clients.add_listener();
            clients.connections[client].tasks |= tasks;
        }
    }

    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        let rng = &mut clients.machines.rngs.workload;
        let pause = rng.between(1, 60) * MS;
        let roams = rng.chance(1, 10);
        let node = rng.index(clients.machines.nodes.len());
        let is_restricted = clients.connections[client].has(role::RESTRICTED);
        if let Some(since) = clients.connections[client].oldest_pending() {
            clients.time_out(client, since);
        } else if clients.machines.settling {
            return clients.disconnect_client(client);
        } else if clients.machines.now < clients.machines.quiet_until {
            // A fault of many steps is under way.
        } else if roams || !clients.connections[client].connected {
            if clients.machines.nodes[node].takes_clients() {
                clients.open(client, node);
                self.has_sent_login &= !is_restricted;
            }
        } else if is_restricted {
            self.send_restricted(client, clients);
        } else {
            self.send_burst(client, clients);
        }
        clients.act_after(client, pause);
    }

    fn replied(&mut self, client: usize, about: About, reply: &[u8], clients: &mut Clients<'_>) {
        let About(index, cursor) = about;
        let visit = (client, visit_of(client, clients));
        if let Some(Err(what)) = cursor.map(|it| self.aggregates.replied(visit, it, reply)) {
            clients.report_violation(searches::NAME, what.into());
        }
        let text = String::from_utf8_lossy(reply);
        if text.ends_with("no such index\r\n") || text.starts_with("-Unknown") {
            self.exists[index] = false;
        } else if !text.starts_with('-') || text.starts_with("-Index already exists") {
            self.exists[index] = true;
        }
    }
}

impl Searches {
    /// Moves or uses an alias, or reads a cursor, as a user who lacks the rights on some indexes.
    fn send_restricted(&mut self, client: usize, clients: &mut Clients<'_>) {
        if !is_upgraded(clients.connections[client].node, clients) {
            return;
        }
        if !std::mem::replace(&mut self.has_sent_login, true) {
            for line in LOGIN {
                clients.send_untagged(client, &borrow(&words(line)));
            }
            return;
        }
        let rng = &mut clients.machines.rngs.workload;
        let is_logged_in = clients.connections.model.user_of(client).is_some();
        if let Some((about, read)) =
            self.aggregates.of_stranger().filter(|_| is_logged_in && rng.chance(1, 4))
        {
            return clients.send_unrecorded(client, &borrow(&read), about);
        }
        let command = changes::draw(Writer::new(clients.options).shape, rng);
        clients.send_untagged(client, &borrow(&command));
    }

    /// Sends some writes, and often a command on an index right behind them.
    fn send_burst(&mut self, client: usize, clients: &mut Clients<'_>) {
        let writer @ Writer { shape, .. } = Writer::new(clients.options);
        let is_upgraded = is_upgraded(clients.connections[client].node, clients);
        // The leader chooses the rules of a write by its own ring, and the model knows the newest.
        let has_patterns = all_are_upgraded(clients);
        let visit = (client, visit_of(client, clients));
        let rng = &mut clients.machines.rngs.workload;
        let mut writes: Vec<_> = (0..rng.up_to(3)).flat_map(|_| writer.draw(rng)).collect();
        if has_patterns && rng.chance(1, 8) {
            writes.push(writes::with_pattern(rng));
        }
        let index = rng.index(INDEXES.len());
        if writer.may_flush && rng.chance(1, 50) {
            // A replica often applies both in one turn, and then sees no other definition.
            writes.push(words("FLUSHDB"));
            writes.extend(self.created[index].clone());
        }
        let may_aggregate = is_upgraded && self.exists[index];
        let (about, last) = match may_aggregate
            .then(|| self.aggregates.draw(visit, (index, shape), rng))
        {
            Some(Some((about, command))) => (about, Some(command)),
            _ => (About(index, None), rng.chance(3, 4).then(|| self.on_index(index, shape, rng))),
        };
        // The reply to such a command does not show whether an index of its own name exists.
        writes.extend((is_upgraded && rng.chance(1, 2)).then(|| changes::draw(shape, rng)));
        if is_upgraded && rng.chance(1, 10) {
            writes.extend([
                words("MULTI"),
                queries::search(pick(rng, &NAMES), shape, rng),
                words("EXEC"),
            ]);
        }
        let rush = rng.chance(1, 16).then(|| rng.bits());
        for command in &writes {
            clients.send_untagged(client, &borrow(command));
        }
        match last {
            Some(command) if command.len() == 1 => clients.send_untagged(client, &borrow(&command)),
            Some(command) => clients.send_unrecorded(client, &borrow(&command), about),
            None => {}
        }
        // A query takes several round trips, and the other clients act between those.
        if let Some(dice) = rush {
            clients.rush(clients.connections[client].node, dice);
        }
    }

    fn on_index(&mut self, index: usize, shape: Shape, rng: &mut Rng) -> Command {
        let name = INDEXES[index];
        match rng.index(60) {
            dice if dice == 0 || dice < 40 && !self.exists[index] => {
                self.created[index].insert(queries::create(name, shape, rng)).clone()
            }
            1 | 2 => words(&format!("FT.DROPINDEX {name}")),
            3 => words(&format!("FT.DROPINDEX {name} DD")),
            4 | 5 => words("FT._LIST"),
            6..12 => words(&format!("FT.INFO {name}")),
            _ => queries::search(name, shape, rng),
        }
    }
}

/// Whether a node has the level of release 0.8.
fn is_upgraded(node: usize, clients: &Clients<'_>) -> bool {
    clients.machines.engines_at(node).all(|engine| engine.ring().level() >= Level::RELEASE_0_8)
}

fn all_are_upgraded(clients: &Clients<'_>) -> bool {
    (0..clients.machines.nodes.len()).all(|node| is_upgraded(node, clients))
}

fn visit_of(client: usize, clients: &Clients<'_>) -> Visit {
    let state = &clients.connections[client];
    let mono = clients.machines.nodes[state.node].clock.read(clients.machines.now).mono.0;
    Visit { run: (state.node, state.boot), mono }
}

fn words(line: &str) -> Command {
    line.split_whitespace().map(Vec::from).collect()
}

fn borrow(command: &Command) -> Vec<&[u8]> {
    command.iter().map(Vec::as_slice).collect()
}

/// Two small whole numbers, so that distances are exact and often tie.
fn vector(rng: &mut Rng) -> [u8; 2] {
    [rng.index(4) as u8, rng.index(4) as u8]
}
