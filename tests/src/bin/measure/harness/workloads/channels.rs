//! Pub/Sub, with subscribers of channels and of patterns.
//!
//! Verdict: a subscriber gets each message once, all get those of a channel in one order, and
//! PUBLISH counts them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use driftless_tests::cluster::TIMEOUT;
use redis::{Connection, Msg, RedisResult, cmd};

use super::{Client, Reply, Workload};
use crate::harness::client::{Failed, RETRY};
use crate::harness::excuses::Excuse;
use crate::harness::lock;
use crate::table::pause;

const SUBSCRIBER: usize = 0;
/// One in this many subscribers has a pattern, and a pattern has at most this many channels.
const TEN: usize = 10;

#[derive(Default)]
pub(crate) struct Channels {
    count: usize,
    subscribers: Option<usize>,
    /// Message `n` goes to channel `n % count`.
    next: AtomicUsize,
    published: Mutex<BTreeMap<usize, Message>>,
    subscriptions: Mutex<Vec<Subscription>>,
    /// Each round has its own channels, so that PUBLISH counts no earlier subscriber.
    round: usize,
}

#[derive(Clone, Copy)]
struct Message {
    sent: Instant,
    replied: Instant,
    receivers: Reply<usize>,
}

/// What one connection has received.
struct Subscription {
    channels: std::ops::Range<usize>,
    /// The first message that was sent after SUBSCRIBE was answered.
    first: usize,
    received: Vec<usize>,
}

impl Channels {
    /// Without a number of subscribers, each node has two.
    pub(crate) fn new(count: usize, subscribers: Option<usize>) -> Self {
        Self { count, subscribers, ..Self::default() }
    }

    fn name(&self, channel: usize) -> String {
        format!("news:{}:{}:{channel}", self.round, channel / TEN)
    }

    fn publish(&self, client: &mut Client<'_>) -> Reply {
        let number = self.next.fetch_add(1, Ordering::SeqCst);
        let sent = Instant::now();
        let receivers = client.ask("PUBLISH", (self.name(number % self.count), number));
        lock(&self.published).insert(number, Message { sent, replied: Instant::now(), receivers });
        receivers.map(drop)
    }

    fn subscribe(&self, client: &mut Client<'_>) -> Reply<Subscription> {
        let tens = client.number / TEN;
        let channels = if client.number.is_multiple_of(TEN) {
            let pattern = tens % self.count.div_ceil(TEN);
            client.ask::<()>("PSUBSCRIBE", format!("news:{}:{pattern}:*", self.round))?;
            pattern * TEN..self.count.min((pattern + 1) * TEN)
        } else {
            let channel = (client.number - tens) % self.count;
            client.ask::<()>("SUBSCRIBE", self.name(channel))?;
            channel..channel + 1
        };
        Ok(Subscription { channels, first: self.next.load(Ordering::SeqCst), received: Vec::new() })
    }

    fn listen(&self, client: &mut Client<'_>) {
        let mut all: Vec<Subscription> = Vec::new();
        client.assist(|client| {
            if let Some(open) = all.last_mut().filter(|_| client.is_connected()) {
                client.call("SUBSCRIBE", |connection| open.receive(connection))?;
                pause(RETRY);
                return Ok(());
            }
            self.subscribe(client).map(|new| all.push(new))
        });
        let end = self.next.load(Ordering::SeqCst);
        let begun = Instant::now();
        let mut open = all.pop_if(|_| client.is_connected());
        // A connection that has ended owes only the messages before its last one of a channel.
        for ended in &all {
            for channel in ended.channels.clone() {
                let last = ended.received.iter().rfind(|it| *it % self.count == channel);
                let last = last.and_then(|it| lock(&self.published).get(it).map(|it| it.sent));
                let mut missing = self.missing(ended, end);
                missing.retain(|(at, it)| at % self.count == channel && Some(it.replied) < last);
                report(client, &missing);
            }
        }
        while let Some(open) = &mut open
            && client.call("SUBSCRIBE", |connection| open.receive(connection)).is_ok()
        {
            let missing = self.missing(open, end);
            let is_excused = missing.iter().all(|(_, it)| it.met_failure(client));
            if is_excused || begun.elapsed() > TIMEOUT / 4 {
                report(client, &missing);
                break;
            }
            pause(Duration::from_millis(200));
        }
        lock(&self.subscriptions).extend(all.into_iter().chain(open));
    }

    /// The acknowledged messages before `end` that a subscription has not received.
    fn missing(&self, subscription: &Subscription, end: usize) -> Vec<(usize, Message)> {
        let received: BTreeSet<_> = subscription.received.iter().collect();
        let due = subscription.channels.clone().flat_map(|it| (it..end).step_by(self.count));
        let missing = due.filter(|it| *it >= subscription.first && !received.contains(it));
        let missing = missing.filter_map(|it| Some((it, *lock(&self.published).get(&it)?)));
        missing.filter(|(_, message)| message.receivers.is_ok()).collect()
    }

    fn check_channel(&self, judge: &Client<'_>, channel: usize) {
        let subscriptions = lock(&self.subscriptions);
        let published = lock(&self.published);
        let mut orders = Vec::<BTreeMap<_, _>>::new();
        let mut copies = BTreeMap::new();
        for subscription in subscriptions.iter().filter(|it| it.channels.contains(&channel)) {
            let received = || subscription.received.iter().filter(|it| *it % self.count == channel);
            let places: BTreeMap<_, _> = received().zip(0_usize..).collect();
            if places.len() < received().count() {
                judge.harm(format!("a message of channel {channel} came twice"));
            }
            if !orders.iter().all(|other| received().filter_map(|it| other.get(it)).is_sorted()) {
                judge.harm(format!("the messages of channel {channel} came in two orders"));
            }
            for number in received().filter(|it| **it >= subscription.first) {
                *copies.entry(number).or_insert(0) += 1;
            }
            orders.push(places);
        }
        for (number, copies) in copies {
            match published[number].receivers {
                // The leader has given up on the receipt of a silent node, which had the message.
                Ok(count) if count < copies && published[number].met_failure(judge) => {
                    judge.excuse(Excuse::MessageInFailure);
                }
                Ok(count) if count < copies || count > orders.len() => {
                    judge.harm(format!("PUBLISH counts {count} subscribers, but reached {copies}"));
                }
                Err(Failed::Refused) => judge.harm("a refused message came"),
                _ => (),
            }
        }
    }
}

impl Workload for Channels {
    fn roles(&self, nodes: usize) -> Vec<usize> {
        vec![self.subscribers.unwrap_or(2 * nodes), nodes]
    }

    fn prepare(&mut self, _client: &mut Client<'_>) -> Reply {
        *self = Self { round: self.round + 1, ..Self::new(self.count, self.subscribers) };
        Ok(())
    }

    fn run(&self, role: usize, client: &mut Client<'_>) {
        if role == SUBSCRIBER {
            self.listen(client);
        } else {
            client.repeat(|client| self.publish(client));
        }
    }

    fn verdict(&mut self, judges: &mut [Client<'_>]) -> Reply {
        (0..self.count).for_each(|channel| self.check_channel(&judges[0], channel));
        Ok(())
    }
}

impl Message {
    fn met_failure(&self, client: &Client<'_>) -> bool {
        client.round().met_failure(self.sent, self.replied)
    }
}

impl Subscription {
    /// Reads the messages up to the reply to a PING.
    fn receive(&mut self, connection: &mut Connection) -> RedisResult<()> {
        connection.send_packed_command(&cmd("PING").get_packed_command())?;
        while let Some(message) =
            Msg::from_owned_value(connection.recv_response()?.extract_error()?)
        {
            self.received.push(message.get_payload()?);
        }
        Ok(())
    }
}

fn report(client: &Client<'_>, missing: &[(usize, Message)]) {
    for (number, message) in missing {
        if message.met_failure(client) {
            client.excuse(Excuse::MessageInFailure);
        } else {
            client.harm(format!("a connected subscriber has missed message {number}"));
        }
    }
}
