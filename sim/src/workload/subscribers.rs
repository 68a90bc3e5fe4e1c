//! Clients that subscribe to channels, and others that publish there.

use driftless_core::resp::{Value, decode};

use crate::check::strictly_serializable::step::place_of;
use crate::check::{Moment, heard};
use crate::connections::Clients;
use crate::coverage::Situation;
use crate::hardware::queue::MS;
use crate::machines::rngs::Indices as _;
use crate::workload::Workload;
use crate::workload::mixed::collections::TAG;
use crate::workload::mixed::other_commands::OnReply;

pub(crate) const CHANNELS: [&str; 3] = ["c0", "c1", "c2"];
/// The channels and patterns that clients subscribe to.
const NAMES: [&str; 5] = ["c0", "c1", "c2", "c*", EVENTS];
/// The channel for events of sets. It names each key that SADD has changed.
const EVENTS: &str = "__keyevent@0__:sadd";
/// The keys of such events begin with this. The number of the event follows.
const EVENT_KEY: &str = "event:";

/// The subscribers. Their checker is in `Connections`, because other clients publish.
#[derive(Debug, Default)]
pub(crate) struct Subscribers;

/// The client has subscribed to a name, or no longer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Subscribed(&'static str, bool);

impl Workload for Subscribers {
    type Tag = Subscribed;

    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        for _ in 0..clients.options.workload.subscribers {
            clients.add_listener();
        }
    }

    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        listen(self, client, change_subscriptions, clients);
    }

    fn replied(
        &mut self,
        client: usize,
        Subscribed(name, joined): Subscribed,
        reply: &[u8],
        clients: &mut Clients<'_>,
    ) {
        if !reply.starts_with(b"-") {
            clients.connections.heard.confirmed(Moment(clients.machines.now), client, name, joined);
        }
    }

    /// Handles a reply that is a message in a channel. Returns whether it is one.
    fn take_push(&mut self, client: usize, reply: &[u8], clients: &mut Clients<'_>) -> bool {
        if !clients.connections[client].listens {
            return false;
        }
        let Ok(Some((Value::Array(parts), _))) = decode(reply) else { return false };
        let text = |part| match part {
            Value::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
            _ => String::new(),
        };
        let parts: Vec<String> = parts.map(text).collect();
        let [word, name, .., message] = parts.as_slice() else { return false };
        if !word.ends_with("message") {
            return false;
        }
        if clients.connections[client].name().is_some() {
            clients.trace.hears(clients.machines.now, client, &format!("{message} in {name}"));
            return true;
        }
        if message.starts_with(TAG) || place_of(message.as_bytes()).is_some() {
            // An event of a key that no checker follows.
            return true;
        }
        let arrived = match message.trim_start_matches(EVENT_KEY).parse() {
            Ok(number) => {
                let heard = &mut clients.connections.heard;
                heard.arrives(client, name, number).or_else(|_| {
                    heard.forget_lost(clients.checkers.losses());
                    heard.arrives(client, name, number)
                })
            }
            Err(_) => Err(format!("{message} is no message of this run")),
        };
        match arrived {
            Ok(()) => clients.counts.coverage.reach(Situation::MessageHeard),
            Err(what) => clients.report_violation(heard::NAME, what),
        }
        true
    }
}

/// Subscribes to a name, or unsubscribes. That is rare, so that many subscriptions begin while
/// there are faults, and last until the end.
fn change_subscriptions(client: usize, clients: &mut Clients<'_>) {
    let rng = &mut clients.machines.rngs.channels;
    if !rng.chance(1, 12) {
        return;
    }
    let name = NAMES[rng.index(NAMES.len())];
    let joins = !clients.connections.heard.has_subscribed(client, name);
    let word: &[u8] = match (joins, name.ends_with('*')) {
        (true, true) => b"PSUBSCRIBE",
        (true, false) => b"SUBSCRIBE",
        (false, true) => b"PUNSUBSCRIBE",
        (false, false) => b"UNSUBSCRIBE",
    };
    if joins {
        clients.connections.heard.subscribes(client, name);
    } else {
        clients.connections.heard.unsubscribes(client, name);
    }
    clients.send_unrecorded(client, &[word, name.as_bytes()], Subscribed(name, joins));
}

/// An ordinary client publishes a message, or changes a key with the same effect.
pub(super) fn publish(client: usize, clients: &mut Clients<'_>) {
    if !clients.options.workload.mixed_commands && clients.machines.rngs.channels.chance(1, 3) {
        return cause_event(client, clients);
    }
    let first = clients.machines.rngs.channels.up_to(2) as usize;
    // Some clients pipeline messages for all channels.
    let is_pipeline = clients.connections.heard.next_number() % 5 == 4;
    let count = if is_pipeline { CHANNELS.len() } else { 1 };
    for at in first..first + count {
        publish_in(CHANNELS[at % CHANNELS.len()], client, clients);
    }
}

/// The command that has caused a message is answered.
pub(super) fn replied(client: usize, number: usize, reply: &[u8], clients: &mut Clients<'_>) {
    let heard = &mut clients.connections.heard;
    heard.replied(Moment(clients.machines.now), number);
    if let Ok(Some((Value::Integer(count), _))) = decode(reply)
        && clients.connections.has_receipts
    {
        heard.counted(number, client, count.unsigned_abs() as usize);
    }
}

fn publish_in(channel: &'static str, client: usize, clients: &mut Clients<'_>) {
    let partition = clients.machines.partitioning().partition_of(channel.as_bytes());
    let number =
        clients.connections.heard.published(Moment(clients.machines.now), channel, partition);
    let text = number.to_string();
    let parts: [&[u8]; 3] = [b"PUBLISH", channel.as_bytes(), text.as_bytes()];
    clients.send_unrecorded(client, &parts, OnReply::Published(number));
}

/// Creates a key, once the setting asks for events.
fn cause_event(client: usize, clients: &mut Clients<'_>) {
    if clients.connections.heard.events_since(clients.checkers.losses()).is_none() {
        let parts: [&[u8]; 4] = [b"CONFIG", b"SET", b"notify-keyspace-events", b"Es"];
        return clients.send_unrecorded(client, &parts, OnReply::EventsBegun);
    }
    let key = format!("{EVENT_KEY}{}", clients.connections.heard.next_number());
    let partition = clients.machines.partitioning().partition_of(key.as_bytes());
    let number =
        clients.connections.heard.published(Moment(clients.machines.now), EVENTS, partition);
    let parts: [&[u8]; 3] = [b"SADD", key.as_bytes(), b"x"];
    clients.send_unrecorded(client, &parts, OnReply::Published(number));
}

/// A listening client acts. It keeps its connection, unless a reply takes too long.
pub(super) fn listen(
    workload: &mut impl Workload,
    client: usize,
    send: fn(usize, &mut Clients<'_>),
    clients: &mut Clients<'_>,
) {
    let machines = &mut *clients.machines;
    if let Some(since) = clients.connections[client].oldest_pending() {
        clients.time_out(client, since);
    } else if machines.settling {
        return;
    } else if clients.connections.connection(client).is_some() {
        send(client, clients);
    } else if machines.now >= machines.quiet_until {
        let node = machines.rngs.channels.index(machines.nodes.len());
        if machines.nodes[node].takes_clients() && clients.open(client, node) {
            workload.connected(client, clients);
        }
    }
    let pause = clients.machines.rngs.channels.between(1, 200) * MS;
    clients.act_after(client, pause);
}
