//! Clients behind a load balancer: each connects to any node, and names the connections of the
//! others by their numbers. [`OneServer`] judges what comes of it.

use std::collections::BTreeMap;

use driftless_core::NodeId;

use crate::check::one_server::{self, OneServer, Presence};
use crate::connections::Clients;
use crate::coverage::rare::Rare;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::machines::rngs::Indices as _;
use crate::workload::Workload;
use crate::workload::per_client::PerClient;

const TASKS: [Task; 6] =
    [Task::Listens, Task::Listens, Task::Reads, Task::Reads, Task::Waits, Task::Operates];
const KEY_PREFIX: &str = "redirected:";

/// The state of these clients.
#[derive(Debug, Default)]
pub(crate) struct Balanced {
    states: PerClient<State>,
    /// All their connections so far, by number.
    known: BTreeMap<u64, Known>,
    last_key: u64,
    checker: OneServer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Task {
    /// It gets the invalidations of others.
    Listens,
    /// It redirects its invalidations, and reads and writes new keys.
    Reads,
    /// It blocks.
    Waits,
    /// It lists, kills and unblocks the others.
    Operates,
}

#[derive(Clone, Copy, Debug)]
struct State {
    task: Task,
    /// The number of its connection.
    id: Option<u64>,
    /// The connection that gets its invalidations.
    target: Option<u64>,
    /// A key that it has read, and not written yet.
    cached: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Known {
    client: usize,
    node: usize,
    named_at: Time,
}

/// The command that a reply belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Sent {
    Hello,
    Id,
    Redirect { target: u64 },
    Read { key: u64 },
    Write { key: u64 },
    Wait,
    List { since: Time },
    Kill { victim: u64, is_at_member: bool },
    Unblock { victim: u64 },
}

impl Workload for Balanced {
    type Tag = Sent;

    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        let workload = &clients.options.workload;
        if workload.cluster_wide && workload.clients > 0 {
            for task in TASKS {
                let client = clients.add_listener();
                self.states[client] = Some(State { task, id: None, target: None, cached: None });
            }
        }
    }

    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        self.review(clients);
        let rng = &mut clients.machines.rngs.workload;
        let pause = rng.between(1, 150) * MS;
        let moves = rng.chance(1, 40);
        let node = rng.index(clients.machines.nodes.len());
        let state = *self.state(client);
        if clients.machines.settling {
            return clients.disconnect_client(client);
        } else if let Some(since) = clients.connections[client].oldest_pending() {
            if state.task == Task::Waits && since + SECOND < clients.machines.now {
                clients.disconnect_client(client);
            }
            clients.time_out(client, since);
        } else if clients.machines.now < clients.machines.quiet_until {
            // A fault of many steps is under way.
        } else if let Some(id) =
            state.id.filter(|_| clients.connections[client].connected && !moves)
        {
            self.work(client, id, clients);
        } else if clients.machines.nodes[node].takes_clients() {
            clients.disconnect_client(client);
            if clients.open(client, node) {
                self.connected(client, clients);
            }
        }
        clients.act_after(client, pause);
    }

    fn connected(&mut self, client: usize, clients: &mut Clients<'_>) {
        let state = self.state(client);
        *state = State { task: state.task, id: None, target: None, cached: None };
        send(client, "HELLO 3", Sent::Hello, clients);
    }

    fn replied(&mut self, client: usize, sent: Sent, reply: &[u8], clients: &mut Clients<'_>) {
        let text = String::from_utf8_lossy(reply);
        if let Err(what) = self.take_reply(client, sent, text.trim_end(), clients) {
            clients.report_violation(one_server::NAME, format!("client {client}: {what}"));
        }
    }

    fn take_push(&mut self, client: usize, value: &[u8], clients: &mut Clients<'_>) -> bool {
        let text = String::from_utf8_lossy(value);
        if text.starts_with(">2\r\n$10\r\ninvalidate\r\n")
            && let Err(what) = self.take_invalidation(client, &text)
        {
            clients.report_violation(one_server::NAME, format!("client {client}: {what}"));
        }
        text.starts_with('>')
    }
}

impl Balanced {
    fn state(&mut self, client: usize) -> &mut State {
        self.states[client].as_mut().expect("it is a client of this workload")
    }

    /// Sends the next command of a client whose connection has its number.
    fn work(&mut self, client: usize, id: u64, clients: &mut Clients<'_>) {
        let State { task, target, cached, .. } = *self.state(client);
        match (task, target, cached) {
            (Task::Listens, ..) => clients.send_untagged(client, &[b"PING"]),
            (Task::Reads, None, _) => {
                let Some(target) = self.choose(Some(Task::Listens), clients) else { return };
                if let Some(listener) = self.client_of(target, clients) {
                    clients.expect_redirect(listener);
                }
                let line = format!("CLIENT TRACKING ON REDIRECT {target}");
                send(client, &line, Sent::Redirect { target }, clients);
            }
            (Task::Reads, Some(target), _) if self.client_of(target, clients).is_none() => {
                clients.disconnect_client(client);
            }
            (Task::Reads, Some(target), None) => {
                self.last_key += 1;
                let key = self.last_key;
                self.checker.reads(&name_of(key), id, target);
                send(client, &format!("GET {}", name_of(key)), Sent::Read { key }, clients);
            }
            (Task::Reads, Some(_), Some(key)) => {
                self.state(client).cached = None;
                send(
                    client,
                    &format!("SET {} x PX 200", name_of(key)),
                    Sent::Write { key },
                    clients,
                );
            }
            (Task::Waits, ..) => {
                // Only a client that has written waits.
                clients.send_untagged(client, &[b"SET", b"needed", b"x", b"PX", b"200"]);
                send(client, "WAIT 99 0", Sent::Wait, clients);
            }
            (Task::Operates, ..) => self.operate(client, id, clients),
        }
    }

    fn operate(&mut self, client: usize, id: u64, clients: &mut Clients<'_>) {
        let dice = clients.machines.rngs.workload.up_to(7);
        if dice == 0 {
            let Some(victim) = self.choose(None, clients).filter(|it| *it != id) else { return };
            if let Some(other) = self.client_of(victim, clients) {
                clients.expect_kill(other);
            }
            let is_at_member = self.is_at_member(victim, client, clients);
            let sent = Sent::Kill { victim, is_at_member };
            send(client, &format!("CLIENT KILL ID {victim}"), sent, clients);
        } else if dice < 4 {
            let Some(victim) = self.choose(Some(Task::Waits), clients) else { return };
            self.checker.unblocks(victim);
            send(
                client,
                &format!("CLIENT UNBLOCK {victim} ERROR"),
                Sent::Unblock { victim },
                clients,
            );
        } else {
            send(client, "CLIENT LIST", Sent::List { since: clients.machines.now }, clients);
        }
    }

    /// The number of a connection with a task. Mostly it is open.
    fn choose(&self, task: Option<Task>, clients: &mut Clients<'_>) -> Option<u64> {
        let may_be_closed = clients.machines.rngs.workload.chance(1, 8);
        let fits = |(id, known): &(&u64, &Known)| {
            let own = self.states[known.client].map(|it| it.task);
            (task.is_none() || task == own)
                && (may_be_closed || self.client_of(**id, clients).is_some())
        };
        let ids: Vec<u64> = self.known.iter().filter(fits).map(|(id, _)| *id).collect();
        (!ids.is_empty()).then(|| ids[clients.machines.rngs.workload.index(ids.len())])
    }

    fn take_reply(
        &mut self,
        client: usize,
        sent: Sent,
        reply: &str,
        clients: &mut Clients<'_>,
    ) -> Result<(), String> {
        let now = clients.machines.now;
        let node = clients.connections[client].node;
        let count = reply.strip_prefix(':').and_then(|digits| digits.parse::<u64>().ok());
        match sent {
            Sent::Wait if reply.starts_with("-UNBLOCKED") => {
                let id = self.state(client).id.expect("it had its number before");
                self.checker.unblocked(id)?;
            }
            Sent::Kill { .. } | Sent::Unblock { .. } if reply.starts_with("-PARTIAL") => {
                Rare::KillMissedNode.count();
            }
            Sent::List { .. } if reply.starts_with("-PARTIAL") => {
                return Err(format!("CLIENT LIST fails: {reply}"));
            }
            _ if reply.starts_with('-') => {}
            Sent::Hello => send(client, "CLIENT ID", Sent::Id, clients),
            Sent::Id => {
                let id = count.ok_or(format!("CLIENT ID gets {reply}"))?;
                self.checker.named(id)?;
                self.known.insert(id, Known { client, node, named_at: now });
                self.state(client).id = Some(id);
            }
            Sent::Redirect { target } => self.state(client).target = Some(target),
            Sent::Read { key } => self.state(client).cached = Some(key),
            Sent::Write { key } => self.checker.written(&name_of(key), now),
            Sent::Wait => {}
            Sent::List { since } => self.check_list(client, since, reply, clients)?,
            Sent::Kill { .. } | Sent::Unblock { .. } if !matches!(count, Some(0 | 1)) => {
                return Err(format!("a command for one connection gets {reply}"));
            }
            Sent::Kill { victim, is_at_member } => {
                Rare::KilledAcrossNodes
                    .count_if(count == Some(1) && self.known[&victim].node != node);
                if count == Some(1) || is_at_member && self.is_at_member(victim, client, clients) {
                    self.checker.killed(victim, now);
                }
            }
            Sent::Unblock { victim } => {
                let is_across = self.known[&victim].node != node;
                Rare::UnblockedAcrossNodes.count_if(count == Some(1) && is_across);
            }
        }
        Ok(())
    }

    /// A list has each connection once. It lacks an open one only if a node was out of reach.
    fn check_list(
        &self,
        client: usize,
        since: Time,
        list: &str,
        clients: &Clients<'_>,
    ) -> Result<(), String> {
        let node = clients.connections[client].node;
        let is_complete = !clients.has_missed_node(node, since);
        for (id, known) in &self.known {
            let is_due = known.named_at < since
                && self.client_of(*id, clients).is_some_and(|it| !clients.may_be_killed(it))
                && (known.node == node || is_complete && self.is_at_member(*id, client, clients));
            let lines = list.matches(&format!("id={id} ")).count();
            if lines > 1 || is_due && lines == 0 {
                return Err(format!("CLIENT LIST has {lines} lines for {id}"));
            }
        }
        Ok(())
    }

    fn take_invalidation(&mut self, client: usize, push: &str) -> Result<(), String> {
        let id =
            self.state(client).id.ok_or("a connection that nobody knows gets an invalidation")?;
        if push.ends_with("_\r\n") {
            self.checker.flushed(id);
        }
        for key in push.lines().filter(|line| line.starts_with(KEY_PREFIX)) {
            let reader = self.checker.invalidated(id, key)?;
            Rare::RedirectedAcrossNodes.count_if(self.known[&reader].node != self.known[&id].node);
        }
        Ok(())
    }

    fn review(&mut self, clients: &mut Clients<'_>) {
        let mut checker = std::mem::take(&mut self.checker);
        let presence = |id| match self.client_of(id, clients) {
            None => Presence::Closed,
            Some(_) if clients.machines.nodes[self.known[&id].node].paused => Presence::Stalled,
            Some(_) => Presence::Open,
        };
        match checker.review(clients.machines.now, presence) {
            Ok(has_closed) => _ = Rare::RedirectTargetClosed.count_if(has_closed),
            Err(what) => clients.report_violation(one_server::NAME, what),
        }
        self.checker = checker;
    }

    /// The client of a connection, if that is open.
    fn client_of(&self, id: u64, clients: &Clients<'_>) -> Option<usize> {
        let Known { client, node, .. } = self.known[&id];
        let machine = &clients.machines.nodes[node];
        let is_open = self.states[client].is_some_and(|it| it.id == Some(id))
            && machine.up
            && clients.connections[client].connected_to(machine.boot);
        is_open.then_some(client)
    }

    /// Whether all engines of a client's node count the node of a connection as a member.
    fn is_at_member(&self, id: u64, client: usize, clients: &Clients<'_>) -> bool {
        let member = NodeId(self.known[&id].node as u32 + 1);
        clients.machines.nodes[clients.connections[client].node].threads.iter().all(|thread| {
            thread.engine.as_ref().is_some_and(|it| it.ring().nodes().any(|node| node == member))
        })
    }
}

fn name_of(key: u64) -> String {
    format!("{KEY_PREFIX}{key}")
}

fn send(client: usize, line: &str, sent: Sent, clients: &mut Clients<'_>) {
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    clients.send_unrecorded(client, &words, sent);
}
