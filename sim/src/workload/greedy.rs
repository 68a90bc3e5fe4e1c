//! Clients that make their node hold as much as they can, for as long as faults go on. The checkers
//! of the other workloads show that modest clients are still served, and correctly.

use std::collections::BTreeMap;
use std::convert::Infallible;

use driftless_core::command::connection::Buffered;
use driftless_core::rng::{Rng, Seed};

use crate::check::within_budget;
use crate::connections::Clients;
use crate::draw::stream;
use crate::hardware::queue::MS;
use crate::machines::reports::Report;
use crate::machines::rngs::Indices;
use crate::options::Options;
use crate::workload::Workload;

const CLIENTS: usize = 4;
/// No other workload uses this keyspace.
const KEYSPACE: &[u8] = b"11";
const KEY: &[u8] = b"greedy";
const VALUE: &[u8] = &[b'g'; 4_200];
/// Its result is too large to be built at once.
const SCRIPT: &[u8] = b"return string.rep(redis.call('GET', KEYS[1]), 25)";
const QUEUED: &[u8] = b"+QUEUED\r\n";
/// The commands of one act, and the copies of the value in each command or reply.
const BURST: usize = 6;
const COPIES: usize = 4;

/// What a client does on its present connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Greed {
    ReadsMuch,
    ReadsInTransactions,
    ReadsAcross,
    ReadsByScripts,
    GetsByWrites,
    LeavesRepliesUnread,
    /// It publishes to a channel that all such clients subscribe to.
    LeavesMessagesUnread,
    NeverExecutes,
    Subscribes,
    Watches,
    Blocks,
}

const GREEDS: [Greed; 12] = [
    Greed::ReadsMuch,
    Greed::ReadsInTransactions,
    Greed::ReadsAcross,
    Greed::GetsByWrites,
    Greed::LeavesRepliesUnread,
    Greed::LeavesMessagesUnread,
    Greed::NeverExecutes,
    Greed::NeverExecutes,
    Greed::Subscribes,
    Greed::Watches,
    Greed::Blocks,
    Greed::ReadsByScripts,
];

/// The greedy clients.
#[derive(Debug)]
pub(crate) struct Greedy {
    rng: Rng,
    greeds: BTreeMap<usize, Greed>,
    /// By client: the bytes in its inbox that it may share with others.
    shared: BTreeMap<usize, usize>,
    /// The number of unique names so far.
    names: u64,
}

impl Workload for Greedy {
    type Tag = Infallible;

    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        if within_budget::applies(&clients.options.limits) {
            for _ in 0..CLIENTS {
                let client = clients.add_listener();
                self.greeds.insert(client, Greed::ReadsMuch);
            }
        }
    }

    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        if !clients.machines.faulty || clients.machines.settling || self.rng.chance(1, 12) {
            clients.disconnect_client(client);
        } else if clients.connections[client].connected {
            self.check(client, clients);
            self.take_more(client, clients);
        } else {
            self.connect(client, clients);
        }
        if !clients.machines.settling {
            clients.act_after(client, (100 + self.rng.up_to(200)) * MS);
        }
    }
}

impl Greedy {
    pub(crate) fn new(options: &Options) -> Self {
        let rng = Rng::new(Seed::from_number(options.seed), stream::GREEDS);
        Self { rng, greeds: BTreeMap::new(), shared: BTreeMap::new(), names: 0 }
    }

    /// Shared bytes are about to reach a client. Returns whether they stay in the node.
    pub(crate) fn leaves_unread(&mut self, client: usize, bytes: usize) -> bool {
        self.shared.get_mut(&client).map(|shared| *shared += bytes).is_some()
    }

    /// The part of a client's inbox that it may share with others.
    fn shared_by(&self, client: usize) -> usize {
        self.shared.get(&client).copied().unwrap_or(0)
    }

    /// Replies have reached the inbox of a client. The driver reports those that stay unread.
    pub(crate) fn note_inbox(&self, client: usize, clients: &mut Clients<'_>) {
        let inbox = clients.connections[client].inbox.as_mut().expect("it has got replies");
        match self.greeds.get(&client) {
            Some(Greed::LeavesRepliesUnread | Greed::LeavesMessagesUnread) => {
                let output = inbox.len();
                let output_capacity = output - self.shared_by(client);
                let buffered = Buffered { output, output_capacity, ..Buffered::default() };
                clients.report(client, Report::Buffered(buffered));
            }
            None | Some(Greed::NeverExecutes) => {}
            Some(_) => inbox.clear(),
        }
    }

    /// Connects to one of the first two nodes, so that greedy clients meet.
    fn connect(&mut self, client: usize, clients: &mut Clients<'_>) {
        let node = self.rng.index(clients.machines.nodes.len().min(2));
        if !clients.machines.nodes[node].up {
            return;
        }
        let greed = GREEDS[self.rng.index(GREEDS.len())];
        self.greeds.insert(client, greed);
        clients.open_unchecked(client, (node, clients.connections[client].thread));
        clients.send_unchecked(client, &[b"SELECT", KEYSPACE], false);
        self.shared.remove(&client);
        if greed == Greed::LeavesMessagesUnread {
            self.shared.insert(client, 0);
            clients.send_unchecked(client, &[b"HELLO", b"3"], false);
        }
        let first: &[&[u8]] = match greed {
            Greed::LeavesMessagesUnread => &[b"SUBSCRIBE", KEY],
            Greed::NeverExecutes => &[b"MULTI"],
            _ => &[b"SETRANGE", KEY, b"4199", b"g"],
        };
        clients.send_unchecked(client, first, false);
    }

    fn take_more(&mut self, client: usize, clients: &mut Clients<'_>) {
        for _ in 0..BURST {
            self.names += 1;
            let name = [format!("{{greedy}}{}", self.names).as_bytes(), VALUE].concat();
            let words: &[&[u8]] = match self.greeds[&client] {
                Greed::ReadsMuch | Greed::LeavesRepliesUnread => &[b"MGET", KEY, KEY, KEY, KEY],
                Greed::LeavesMessagesUnread => &[b"PUBLISH", KEY, &VALUE.repeat(COPIES)],
                Greed::ReadsInTransactions => queue(client, &[&[b"GET", KEY][..]; COPIES], clients),
                Greed::ReadsAcross => {
                    // Only the first keyspace has keys in all partitions.
                    let last: [&[&[u8]]; 3] =
                        [&[b"SELECT", b"0"], &[b"EXISTS", &name[8..12]], &[b"SELECT", KEYSPACE]];
                    queue(client, &[&[&[b"GET", KEY][..]; COPIES][..], &last].concat(), clients)
                }
                Greed::ReadsByScripts => &[b"EVAL_RO", SCRIPT, b"1", KEY],
                Greed::GetsByWrites => queue(client, &[&[b"GETEX", KEY][..]; COPIES], clients),
                Greed::NeverExecutes => &[b"ECHO", &VALUE.repeat(COPIES)],
                Greed::Subscribes => &[b"SUBSCRIBE", &name],
                Greed::Watches => &[b"WATCH", &name],
                Greed::Blocks => &[b"BLPOP", &name, b"0.05"],
            };
            clients.send_unchecked(client, words, false);
        }
    }

    /// Judges what the engine of a client must hold by the replies that it has given.
    fn check(&self, client: usize, clients: &mut Clients<'_>) {
        let connections = &*clients.connections;
        let mut bytes = 0;
        let mut shared = 0;
        let place = connections.place_of(client);
        for (other, greed) in self.greeds.iter().filter(|it| connections.place_of(*it.0) == place) {
            let state = &connections[*other];
            let Some(inbox) = state.inbox.as_ref().filter(|_| state.connected) else { continue };
            // After an error, a transaction keeps no further commands.
            bytes += if *greed == Greed::NeverExecutes && !inbox.contains(&b'-') {
                inbox.windows(QUEUED.len()).filter(|it| *it == QUEUED).count()
                    * COPIES
                    * VALUE.len()
            } else if matches!(greed, Greed::LeavesRepliesUnread | Greed::LeavesMessagesUnread) {
                shared = shared.max(self.shared_by(*other));
                inbox.len() - self.shared_by(*other)
            } else {
                0
            };
        }
        if let Some(what) = within_budget::judge(place.0, bytes + shared) {
            clients.report_violation(within_budget::NAME, what);
        }
    }
}

/// Begins a transaction with these commands. Returns the command that ends it.
fn queue(
    client: usize,
    commands: &[&[&[u8]]],
    clients: &mut Clients<'_>,
) -> &'static [&'static [u8]] {
    clients.send_unchecked(client, &[b"MULTI"], false);
    for words in commands {
        clients.send_unchecked(client, words, false);
    }
    &[b"EXEC"]
}
