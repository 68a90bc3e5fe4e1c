//! Clients that use lists as queues: some push elements, others wait for them.

pub(crate) mod streams;

use driftless_core::resp::{Value, decode};

use crate::check::Moment;
use crate::check::delivered::Delivered;
use crate::check::losses::{Flight, Losses};
use crate::check::popped::{self, Popped};
use crate::check::waiter_first::WaiterFirst;
use crate::connections::client::Hangup;
use crate::connections::{Clients, Connections, reply};
use crate::coverage::Situation;
use crate::hardware::queue::MS;
use crate::machines::Machines;
use crate::machines::rngs::Indices as _;
use crate::workload::Workload;

/// The start of the names of all lists.
const TAG: &str = "{q}";
/// The lists. They are in one partition.
pub(crate) const LISTS: [&str; 2] = ["{q}0", "{q}1"];
/// A list in the same partition that stays empty until the end.
pub(crate) const LAST: &str = "{q}2";
/// Number of clients that wait for its elements.
const LAST_WAITERS: usize = 3;

/// The checkers of the workers. The final checks of a run use them too.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    pub(crate) popped: Popped,
    pub(crate) delivered: Delivered,
    pub(crate) waiter_first: WaiterFirst,
    /// By element: when it was sent, and when a client first got it.
    lifetimes: Vec<Flight>,
    transcript: streams::Transcript,
}

/// The meaning of a reply to a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueueReply {
    /// No checker needs it.
    Nothing,
    /// The element with this number was pushed.
    Pushed(usize),
    /// The client gets an element, if there is one.
    Popped,
    /// Check the reply to the command on the stream that has this number.
    Stream(usize),
    /// The client waits until the end, when it gets an element.
    Woken,
    /// Compare it with the reply of Redis, once the handover of an element is over.
    HandedOver,
}

impl Workload for Queues {
    type Tag = QueueReply;

    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        for _ in 0..clients.options.workload.workers {
            let client = clients.add_client();
            clients.connections.start_working(client);
        }
    }

    /// A worker acts. Sometimes it disconnects while it waits.
    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        let now = clients.machines.now;
        if let Some(since) = clients.connections[client].oldest_pending() {
            let late = now >= since + clients.options.workload.timeout;
            if !waits_until_end(client, clients.machines, clients.connections)
                && (late
                    || (!clients.machines.settling && clients.machines.rngs.queues.chance(1, 20)))
            {
                clients.disconnect_client(client);
            }
        } else if clients.machines.settling {
            return;
        } else if clients.connections.connection(client).is_some() {
            self.use_queue(client, clients);
        } else if now >= clients.machines.quiet_until {
            let node = clients.machines.rngs.queues.index(clients.machines.nodes.len());
            if clients.machines.nodes[node].takes_clients() {
                clients.open(client, node);
            }
        }
        let pause = clients.machines.rngs.queues.between(1, 40) * MS;
        clients.act_after(client, pause);
    }

    fn replied(&mut self, client: usize, tag: QueueReply, reply: &[u8], clients: &mut Clients<'_>) {
        match tag {
            QueueReply::Pushed(number) if !reply.starts_with(b"-") => self.popped.pushed(number),
            QueueReply::Popped => self.take_element(client, reply, clients),
            QueueReply::Stream(number) => self.check_delivery(client, number, reply, clients),
            QueueReply::HandedOver => self.waiter_first.replied(client, reply::show(reply)),
            QueueReply::Nothing | QueueReply::Woken | QueueReply::Pushed(_) => {}
        }
    }

    fn disconnected(&mut self, hangup: &Hangup) {
        if hangup.unanswered.iter().any(|it| it.tag() == Some(QueueReply::Popped)) {
            self.popped.hung_up(hangup.node, hangup.boot);
        }
    }
}

impl Queues {
    /// Forgets the elements that were on their way or in a list while its entries were lost.
    pub(crate) fn forget_lost_elements(&mut self, losses: &Losses) {
        for (number, lifetime) in self.lifetimes.iter().enumerate() {
            if losses.excuses(TAG, *lifetime) {
                self.popped.forget(number);
            }
        }
    }

    fn use_queue(&mut self, client: usize, clients: &mut Clients<'_>) {
        if clients.options.workload.stream {
            return self.use_stream(client, clients);
        }
        if client + LAST_WAITERS >= clients.connections.clients.len() {
            // The last workers do nothing else.
            let parts: [&[u8]; 3] = [b"BLPOP", LAST.as_bytes(), b"0"];
            return clients.send_unrecorded(client, &parts, QueueReply::Woken);
        }
        let rng = &mut clients.machines.rngs.queues;
        let list = LISTS[rng.up_to(1) as usize].as_bytes();
        if rng.chance(1, 2) {
            let number = self.popped.sent();
            self.lifetimes.push((Moment(clients.machines.now), Moment(u64::MAX)));
            let text = number.to_string();
            let parts: [&[u8]; 3] = [b"RPUSH", list, text.as_bytes()];
            clients.send_unrecorded(client, &parts, QueueReply::Pushed(number));
            // The leader holds these back while the push wakes a client.
            let parts: &[&[u8]] = match clients.machines.rngs.queues.up_to(3) {
                0 => &[b"LLEN", list],
                1 => &[b"RPOPLPUSH", list, LISTS[0].as_bytes()],
                _ => return,
            };
            return clients.send_untagged(client, parts);
        }
        let timeout: &[u8] = [b"0.002".as_slice(), b"0.05", b"1"][rng.up_to(2) as usize];
        let [one, two] = LISTS.map(str::as_bytes);
        let parts: &[&[u8]] = match rng.up_to(3) {
            0 => &[b"BRPOP", one, two, timeout],
            1 => &[b"BLMPOP", timeout, b"2", two, one, b"LEFT"],
            _ => &[b"BLPOP", one, two, timeout],
        };
        clients.send_unrecorded(client, parts, QueueReply::Popped);
    }

    /// A worker gets the reply to a command that waits for an element.
    fn take_element(&mut self, client: usize, reply: &[u8], clients: &mut Clients<'_>) {
        let Ok(Some((Value::Array(mut parts), _))) = decode(reply) else { return };
        let element = match (parts.next(), parts.next()) {
            (_, Some(Value::Array(mut elements))) => elements.next(),
            (_, element) => element,
        };
        let Some(Value::Bulk(text)) = element else { return };
        let number = str::from_utf8(text).ok().and_then(|text| text.parse().ok());
        let taken = number.map_or(Ok(()), |number| self.popped.taken(client, number));
        let lifetime = number.and_then(|number| self.lifetimes.get_mut(number)).map(|lifetime| {
            lifetime.1 = lifetime.1.min(Moment(clients.machines.now));
            *lifetime
        });
        match taken {
            Err(_)
                if lifetime
                    .is_some_and(|lifetime| clients.checkers.losses().excuses(TAG, lifetime)) => {}
            Ok(()) => clients.counts.coverage.reach(Situation::ElementTaken),
            Err(what) => clients.report_violation(popped::NAME, what),
        }
    }
}

/// Whether a client waits for the element that it gets at the end, at a node that still runs.
pub(crate) fn waits_until_end(
    client: usize,
    machines: &Machines,
    connections: &Connections,
) -> bool {
    let state = &connections[client];
    let machine = &machines.nodes[connections.place_of(client).0];
    state.connected_to(machine.boot)
        && machine.up
        && !machine.abandoned
        && connections.next_tag(client) == Some(QueueReply::Woken)
}
