//! One client changes a user, a setting and the pause at any node. Clients at all nodes try
//! whether the state before still holds. [`HoldsEverywhere`] judges them.

use driftless_core::NodeId;
use driftless_core::ring::Level;

use crate::check::holds_everywhere::{self, Change, HoldsEverywhere, Outcome};
use crate::connections::Clients;
use crate::coverage::rare::Rare;
use crate::hardware::queue::MS;
use crate::machines::rngs::Indices as _;
use crate::workload::Workload;
use crate::workload::per_client::PerClient;

const PROBERS: usize = 5;
/// A setting that has no effect in the simulator.
const SETTING: &str = "tcp-keepalive";
/// Values begin above the default of that setting.
const FIRST_VALUE: u64 = 1_000;
const PAUSE_MS: u64 = 1_500;

/// The state of these clients.
#[derive(Debug, Default)]
pub(crate) struct Admins {
    admin: usize,
    probers: PerClient<Prober>,
    changes: u64,
    checker: HoldsEverywhere,
}

#[derive(Clone, Copy, Debug, Default)]
struct Prober {
    is_logged_in: bool,
    /// Whether its last write was acknowledged.
    has_written: bool,
    /// What had been acknowledged when it sent its open commands.
    known: HoldsEverywhere,
}

/// The command that a reply belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Sent {
    Rights(Change),
    Setting(Change),
    Pause(Change),
    Login,
    Read,
    Write,
    Show,
}

impl Workload for Admins {
    type Tag = Sent;

    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        if !clients.options.workload.admins {
            return;
        }
        self.admin = clients.add_listener();
        for _ in 0..PROBERS {
            self.probers[clients.add_listener()] = Some(Prober::default());
        }
    }

    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        let rng = &mut clients.machines.rngs.workload;
        let is_admin = client == self.admin;
        let pause = rng.between(1, if is_admin { 1_000 } else { 300 }) * MS;
        let moves = rng.chance(1, if is_admin { 4 } else { 40 });
        let node = rng.index(clients.machines.nodes.len());
        if clients.machines.settling {
            return clients.disconnect_client(client);
        } else if let Some(since) = clients.connections[client].oldest_pending() {
            clients.time_out(client, since);
        } else if clients.machines.now < clients.machines.quiet_until {
            // A fault of many steps is under way.
        } else if clients.connections[client].connected && !moves {
            if is_admin { self.change(clients) } else { self.probe(client, clients) }
        } else if clients.machines.nodes[node].takes_clients() {
            clients.disconnect_client(client);
            if clients.open(client, node) {
                self.connected(client, clients);
            }
        }
        clients.act_after(client, pause);
    }

    fn connected(&mut self, client: usize, _: &mut Clients<'_>) {
        if let Some(prober) = &mut self.probers[client] {
            *prober = Prober::default();
        }
    }

    fn replied(&mut self, client: usize, sent: Sent, reply: &[u8], clients: &mut Clients<'_>) {
        let is_done = reply[0] != b'-';
        match sent {
            Sent::Write => {
                self.prober(client).has_written = is_done;
                if is_done {
                    self.judge(client, Outcome::Wrote(clients.machines.now), clients);
                }
            }
            _ if !is_done => {}
            Sent::Rights(change) => {
                self.checker.change_rights(change);
                self.probe_all(clients);
            }
            Sent::Setting(change) => {
                self.checker.setting = Some(change);
                self.probe_all(clients);
            }
            Sent::Pause(change) => {
                self.checker.pause = Some(change);
                self.probe_all(clients);
            }
            Sent::Login => self.prober(client).is_logged_in = true,
            Sent::Read => self.judge(client, Outcome::ReadRevokedKey, clients),
            Sent::Show if self.prober(client).has_written => {
                let text = String::from_utf8_lossy(reply);
                let value = text.lines().last().and_then(|it| it.parse().ok());
                self.judge(client, Outcome::Showed(value.expect("it is a number")), clients);
            }
            Sent::Show => {}
        }
    }
}

impl Admins {
    fn prober(&mut self, client: usize) -> &mut Prober {
        self.probers[client].as_mut().expect("only these clients send such commands")
    }

    /// Sends the next change, once the cluster has the level for it.
    fn change(&mut self, clients: &mut Clients<'_>) {
        let node = clients.connections[self.admin].node;
        if clients.machines.engines_at(node).any(|it| it.ring().level() < Level::RELEASE_0_8) {
            return;
        }
        self.changes += 1;
        let value = FIRST_VALUE + self.changes;
        let change = Change { node, sent_at: clients.machines.now, value };
        let dice = clients.machines.rngs.workload.up_to(7);
        // A pause would hold the clients of other workloads longer than their checkers allow.
        if dice == 0 && clients.options.workload.clients == 0 {
            // A clock may run fast.
            let change = Change { value: change.sent_at + PAUSE_MS * MS * 9 / 10, ..change };
            let line = format!("CLIENT PAUSE {PAUSE_MS} WRITE");
            send(self.admin, &line, Sent::Pause(change), clients);
        } else if dice < 4 {
            let line = format!("CONFIG SET {SETTING} {value}");
            send(self.admin, &line, Sent::Setting(change), clients);
        } else {
            let line = format!("ACL SETUSER prober reset on nopass +@all ~probe ~probe:{value}");
            send(self.admin, &line, Sent::Rights(change), clients);
        }
    }

    /// The moment after a reply is the most likely one to show an older state.
    fn probe_all(&mut self, clients: &mut Clients<'_>) {
        for client in (self.admin + 1..).take(PROBERS) {
            let connection = &clients.connections[client];
            if connection.connected && connection.oldest_pending().is_none() {
                self.probe(client, clients);
            }
        }
    }

    fn probe(&mut self, client: usize, clients: &mut Clients<'_>) {
        let known = self.checker;
        let prober = self.prober(client);
        prober.known = known;
        if !prober.is_logged_in {
            return send(client, "AUTH prober any", Sent::Login, clients);
        }
        if let Some(key) = known.revoked_key {
            send(client, &format!("GET probe:{key}"), Sent::Read, clients);
        }
        send(client, "SET probe x PX 200", Sent::Write, clients);
        send(client, &format!("CONFIG GET {SETTING}"), Sent::Show, clients);
    }

    fn judge(&mut self, client: usize, outcome: Outcome, clients: &mut Clients<'_>) {
        let node = clients.connections[client].node;
        let known = self.prober(client).known;
        let is_bound = |change: &Change| is_bound_since(node, change, clients);
        let has_been_away = |it: &Change| clients.has_missed_node(it.node, it.sent_at);
        Rare::AbsentNodeHasChange.count_if(
            known
                .setting
                .filter(is_bound)
                .is_some_and(|it| matches!(outcome, Outcome::Showed(_)) && has_been_away(&it)),
        );
        if let Some(change) = known.ignored_by(outcome).filter(is_bound) {
            let what = format!("client {client} at n{}: {outcome:?} after {change:?}", node + 1);
            clients.report_violation(holds_everywhere::NAME, what);
        }
    }
}

/// Whether a node has to know of a change: it is a member, no partition can do with it alone, and
/// all other members have been in touch with the node of the change.
fn is_bound_since(node: usize, change: &Change, clients: &Clients<'_>) -> bool {
    let ring = clients.machines.rings.newest();
    ring.nodes().any(|it| it == NodeId(node as u32 + 1))
        && ring.rows().all(|(_, row)| row.voters().len() > 1)
        && !clients.has_missed_node_but(Some(node), change.node, change.sent_at)
}

fn send(client: usize, line: &str, sent: Sent, clients: &mut Clients<'_>) {
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    clients.send_unrecorded(client, &words, sent);
}
