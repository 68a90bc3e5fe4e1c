//! Clients that subscribe to channels, and others that publish there.

use driftless_core::Event;
use driftless_core::resp::{Value, decode};

use super::collections;
use super::other_commands::OnAnswer;
use crate::check::{Moment, heard};
use crate::coverage::Situation;
use crate::queue::{MS, SECOND};
use crate::trace::{Kind, Party};
use crate::world::{SimEvent, World};

const CHANNELS: [&str; 3] = ["c0", "c1", "c2"];
/// The channels and patterns that clients subscribe to.
const NAMES: [&str; 5] = ["c0", "c1", "c2", "c*", EVENTS];
/// The channel for events of sets. It names each key that SADD has changed.
const EVENTS: &str = "__keyevent@0__:sadd";
/// The keys of such events begin with this. The number of the event follows.
const EVENT_KEY: &str = "event:";

impl World {
    /// Makes a client a subscriber.
    pub(in crate::world) fn start_listening(&mut self, client: usize) {
        let state = &mut self.clients[client];
        (state.listens, state.in_cluster_mode, state.read_only) = (true, false, false);
    }

    /// A subscriber acts. It keeps its connection, unless an answer takes too long.
    pub(super) fn subscriber_acts(&mut self, client: usize) {
        let now = self.now;
        let state = &self.clients[client];
        if let Some(since) = state.oldest_pending() {
            if now >= since + self.options.workload.patience {
                self.disconnect_client(client);
            }
        } else if self.settling {
            return;
        } else if self.connection(client).is_some() && state.notices.is_some() {
            self.read_any_slot(client);
        } else if self.connection(client).is_some() {
            self.change_subscriptions(client);
        } else if now >= self.quiet_until {
            let node = self.chances.channels.up_to(self.nodes.len() as u64 - 1) as usize;
            let machine = &self.nodes[node];
            if machine.up && !machine.retiring && !machine.abandoned {
                self.connect(client, node);
            }
        }
        let pause = self.chances.channels.between(1, 200) * MS;
        self.queue.push(now + pause, SimEvent::Client { client: client as u32 });
    }

    /// Subscribes to a name, or unsubscribes. That is rare, so that many subscriptions begin while
    /// there are faults, and last until the end.
    fn change_subscriptions(&mut self, client: usize) {
        let chance = &mut self.chances.channels;
        if !chance.chance(1, 12) {
            return;
        }
        let name = NAMES[chance.up_to(NAMES.len() as u64 - 1) as usize];
        let joins = !self.heard.has_subscribed(client, name);
        let word: &[u8] = match (joins, name.ends_with('*')) {
            (true, true) => b"PSUBSCRIBE",
            (true, false) => b"SUBSCRIBE",
            (false, true) => b"PUNSUBSCRIBE",
            (false, false) => b"UNSUBSCRIBE",
        };
        if joins {
            self.heard.subscribes(client, name);
        } else {
            self.heard.unsubscribes(client, name);
        }
        self.send_unrecorded(client, &[word, name.as_bytes()], OnAnswer::Subscribed(name, joins));
    }

    /// An ordinary client publishes a message, or changes a key with the same effect.
    pub(super) fn publish(&mut self, client: usize) {
        if !self.options.workload.mixed_commands && self.chances.channels.chance(1, 3) {
            return self.cause_event(client);
        }
        let channel = CHANNELS[self.chances.channels.up_to(2) as usize];
        let partition = self.partitioning().partition_of(channel.as_bytes());
        let number = self.heard.published(Moment(self.now), channel, partition);
        let text = number.to_string();
        let parts: [&[u8]; 3] = [b"PUBLISH", channel.as_bytes(), text.as_bytes()];
        self.send_unrecorded(client, &parts, OnAnswer::Published(number));
    }

    /// Creates a key, once the setting asks for events.
    fn cause_event(&mut self, client: usize) {
        if !self.has_events {
            let parts: [&[u8]; 4] = [b"CONFIG", b"SET", b"notify-keyspace-events", b"Es"];
            return self.send_unrecorded(client, &parts, OnAnswer::EventsBegun);
        }
        let key = format!("{EVENT_KEY}{}", self.heard.next_number());
        let partition = self.partitioning().partition_of(key.as_bytes());
        let number = self.heard.published(Moment(self.now), EVENTS, partition);
        let parts: [&[u8]; 3] = [b"SADD", key.as_bytes(), b"x"];
        self.send_unrecorded(client, &parts, OnAnswer::Published(number));
    }

    /// Handles an answer that is a message in a channel. Returns whether it is one.
    pub(super) fn take_message(&mut self, client: usize, answer: &[u8]) -> bool {
        if let (Some(_), [b'>', ..]) = (self.clients[client].name(), answer) {
            let what = format_args!("hears {}", super::reply::show(answer));
            self.trace.tell(self.now, Party::client(client), Kind::Note, what);
            return true;
        }
        if self.clients[client].banker.is_some() {
            return self.take_page(client, answer);
        }
        if self.clients[client].cache.is_some() {
            return self.take_invalidation(client, answer);
        }
        if self.clients[client].notices.is_some() {
            return self.take_notice(client, answer);
        }
        if !self.clients[client].listens {
            return false;
        }
        let Ok(Some((Value::Array(parts), _))) = decode(answer) else { return false };
        let text = |part| match part {
            Value::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
            _ => String::new(),
        };
        let parts: Vec<String> = parts.map(text).collect();
        let [word, name, .., message] = parts.as_slice() else { return false };
        if !word.ends_with("message") {
            return false;
        }
        if self.clients[client].name().is_some() {
            let what = format_args!("hears {message} in {name}");
            self.trace.tell(self.now, Party::client(client), Kind::Note, what);
            return true;
        }
        if message.starts_with(collections::TAG) {
            // An event of a key that no checker follows.
            return true;
        }
        let arrived = match message.trim_start_matches(EVENT_KEY).parse() {
            Ok(number) => self.heard.arrives(client, name, number),
            Err(_) => Err(format!("{message} is no message of this run")),
        };
        match arrived {
            Ok(()) => self.counts.coverage.reach(Situation::MessageHeard),
            Err(what) => self.report_violation(heard::NAME, what),
        }
        true
    }

    /// Notes which node leads.
    pub(in crate::world) fn note_leadership(&mut self, node: usize, event: &Event) {
        self.check_leader_stays(node, event);
        let at = Moment(self.now);
        match *event {
            Event::Leading { partition, .. } => self.heard.leads(at, partition, node),
            Event::SteppedDown { partition, .. } => self.heard.stepped_down(at, partition, node),
            _ => {}
        }
    }

    /// Once the cluster has settled, subscribers have every message.
    pub(in crate::world) fn check_subscribers(&mut self) {
        if self.options.workload.subscribers == 0 || self.violation().is_some() {
            return;
        }
        // A node learns of lost messages by the next heartbeat.
        self.run_until(self.now + SECOND);
        let lost: Vec<usize> =
            (0..self.nodes.len()).filter(|node| self.nodes[*node].abandoned).collect();
        for node in lost {
            self.heard.crashed(Moment(self.now), node);
        }
        if let Some(what) = self.heard.missing() {
            self.report_violation(heard::NAME, what);
        }
    }
}
