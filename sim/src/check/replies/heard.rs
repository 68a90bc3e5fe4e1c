//! **`Heard`**: a client whose SUBSCRIBE was answered gets every message that is published later,
//! once. All subscribers of a channel get its messages in one order, and those of one publisher in
//! the order in which it has sent them. Otherwise the connection ends. The same holds for the
//! events of keys, with one order for each partition.
//!
//! A leader that crashes may take its latest events with it, but no message for a subscriber that
//! PUBLISH has counted.
//!
//! Finds: `UnansweredHasNoSubscribers`, `LostMessageUnnoticed`, `EventsRepeated`.

use std::collections::BTreeMap;

use driftless_core::PartitionId;

use crate::check::losses::{Flight, Losses};
use crate::check::observe::Moment;
use crate::coverage::excuse::Excuse;

/// The name in violations.
pub(crate) const NAME: &str = "Heard";
/// The name of the checker that compares keyspace notifications with the model.
pub(crate) const NOTIFIED: &str = "Notified";

/// A message in a channel. It contains its own number.
#[derive(Debug)]
struct Sent {
    channel: &'static str,
    /// `None` if new partitions have taken over before its reply.
    partition: Option<PartitionId>,
    at: Moment,
    /// When PUBLISH was answered without an error.
    replied: Option<Moment>,
    /// The client that has got a reply to PUBLISH, and the number in it. `None` in a cluster that
    /// has begun below the feature level of that promise.
    counted: Option<(usize, usize)>,
    /// Whether it is an event whose write, or whose setting, a power cut may have taken.
    is_void: bool,
}

impl Sent {
    fn is_event(&self) -> bool {
        self.channel.starts_with("__key")
    }

    /// The command that has caused the message with this number.
    fn show(&self, number: usize) -> String {
        if self.is_event() {
            format!("`SADD event:{number} x`")
        } else {
            format!("`PUBLISH {} {number}`", self.channel)
        }
    }
}

/// A client's subscription to a channel or a pattern.
#[derive(Debug)]
struct Subscription {
    client: usize,
    name: &'static str,
    /// When SUBSCRIBE was answered.
    told: Option<Moment>,
    state: State,
    /// The messages that arrived, in order.
    heard: Vec<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Open,
    /// UNSUBSCRIBE was sent. Messages may still arrive.
    Leaving,
    Over,
}

/// A period in which a node led a partition.
#[derive(Debug)]
struct Leadership {
    partition: PartitionId,
    node: usize,
    from: Moment,
    until: Option<Moment>,
    /// Whether the node has crashed since.
    crashed: bool,
}

/// All messages and subscriptions of a run.
#[derive(Debug, Default)]
pub(crate) struct Heard {
    messages: Vec<Sent>,
    subscriptions: Vec<Subscription>,
    /// By client: the messages on its present connection, in the order of their arrival.
    arrivals: BTreeMap<usize, Vec<usize>>,
    leaderships: Vec<Leadership>,
    /// The commands that have turned the events of keys on.
    settings: Vec<Flight>,
}

impl Heard {
    /// A client publishes a message. Returns its number.
    pub(crate) fn published(
        &mut self,
        at: Moment,
        channel: &'static str,
        partition: PartitionId,
    ) -> usize {
        self.messages.push(Sent {
            channel,
            partition: Some(partition),
            at,
            replied: None,
            counted: None,
            is_void: false,
        });
        self.messages.len() - 1
    }

    /// A command has turned the events of keys on.
    pub(crate) fn events_begun(&mut self, flight: Flight) {
        self.settings.push(flight);
    }

    /// Since when they are surely on.
    pub(crate) fn events_since(&self, losses: &Losses) -> Option<Moment> {
        self.settings.iter().find(|it| !losses.has_lost_between("", it.0, it.1)).map(|it| it.1)
    }

    /// Voids the events whose writes or settings may be lost. Such a write may run again.
    pub(crate) fn forget_lost(&mut self, losses: &Losses) {
        let since = self.events_since(losses);
        for (number, event) in
            self.messages.iter_mut().enumerate().filter(|(_, it)| it.is_event() && !it.is_void)
        {
            let flight = (event.at, event.replied.unwrap_or(Moment(u64::MAX)));
            if Excuse::LostWrite.count_if(
                since.is_none_or(|since| event.at <= since)
                    && since != self.settings.first().map(|it| it.1),
            ) || losses.excuses(&format!("event:{number}"), flight)
            {
                event.is_void = true;
                event.partition = None;
            }
        }
    }

    /// New partitions have replaced the old ones.
    pub(crate) fn resharded(&mut self) {
        self.messages
            .iter_mut()
            .filter(|it| it.replied.is_none())
            .for_each(|it| it.partition = None);
    }

    /// The number of the next message.
    pub(crate) fn next_number(&self) -> usize {
        self.messages.len()
    }

    /// PUBLISH was answered with a number of clients.
    pub(crate) fn replied(&mut self, at: Moment, number: usize) {
        self.messages[number].replied = Some(at);
    }

    /// The reply to the PUBLISH of a client has counted these subscribers.
    pub(crate) fn counted(&mut self, number: usize, publisher: usize, subscribers: usize) {
        let message = &mut self.messages[number];
        message.counted = (!message.is_event()).then_some((publisher, subscribers));
    }

    /// Whether a client has subscribed, or has asked for it.
    pub(crate) fn has_subscribed(&self, client: usize, name: &str) -> bool {
        let open = |one: &&Subscription| one.state == State::Open;
        self.subscriptions.iter().filter(open).any(|one| one.client == client && one.name == name)
    }

    /// A client sends SUBSCRIBE.
    pub(crate) fn subscribes(&mut self, client: usize, name: &'static str) {
        let told = None;
        let state = State::Open;
        let heard = Vec::new();
        self.subscriptions.push(Subscription { client, name, told, state, heard });
    }

    /// A client sends UNSUBSCRIBE.
    pub(crate) fn unsubscribes(&mut self, client: usize, name: &str) {
        if let Some(found) = self.latest(client, name) {
            found.state = State::Leaving;
        }
    }

    /// SUBSCRIBE or UNSUBSCRIBE was answered.
    pub(crate) fn confirmed(&mut self, at: Moment, client: usize, name: &str, subscribed: bool) {
        if let Some(found) = self.latest(client, name) {
            if subscribed {
                found.told = Some(at);
            } else {
                found.state = State::Over;
            }
        }
    }

    /// The connection of a client has ended.
    pub(crate) fn gone(&mut self, client: usize) {
        let own = self.subscriptions.iter_mut().filter(|one| one.client == client);
        own.for_each(|one| one.state = State::Over);
        self.arrivals.remove(&client);
    }

    fn latest(&mut self, client: usize, name: &str) -> Option<&mut Subscription> {
        let mut own = self.subscriptions.iter_mut().rev();
        own.find(|one| one.client == client && one.name == name && one.state != State::Over)
    }

    /// A message reaches a client. `Err` says what is wrong.
    pub(crate) fn arrives(
        &mut self,
        client: usize,
        name: &str,
        number: usize,
    ) -> Result<(), String> {
        let Sent { channel, partition, is_void, .. } =
            *self.messages.get(number).ok_or("a message that was never sent")?;
        let of = |one: &Subscription| one.client == client && one.name == name;
        let subscribed = |one: &Subscription| one.told.is_some() && one.state != State::Over;
        let found = self.subscriptions.iter().rposition(|one| of(one) && subscribed(one));
        let own = found.ok_or_else(|| format!("client {client} has not subscribed to {name}"))?;
        let heard = &self.subscriptions[own].heard;
        let show = |number: usize| self.messages[number].show(number);
        if heard.contains(&number) && !is_void {
            return Err(format!("client {client} hears {} twice", show(number)));
        }
        for other in &self.subscriptions {
            let place = other.heard.iter().position(|one| *one == number);
            let later = place.map_or(&[][..], |place| &other.heard[place + 1..]);
            let same = |one: &&usize| {
                let other = &self.messages[**one];
                (other.channel, other.partition) == (channel, partition) && partition.is_some()
            };
            if let Some(first) = later.iter().filter(same).find(|one| heard.contains(one)) {
                return Err(format!(
                    "client {client} hears {} before {}, and client {} after it",
                    show(*first),
                    show(number),
                    other.client
                ));
            }
        }
        self.subscriptions[own].heard.push(number);
        self.arrivals.entry(client).or_default().push(number);
        Ok(())
    }

    /// A node leads a partition from now on.
    pub(crate) fn leads(&mut self, at: Moment, partition: PartitionId, node: usize) {
        let until = None;
        let crashed = false;
        self.leaderships.push(Leadership { partition, node, from: at, until, crashed });
    }

    /// Whether a node has ever led any partition.
    pub(crate) fn has_led(&self, node: usize) -> bool {
        self.leaderships.iter().any(|one| one.node == node)
    }

    /// A node no longer leads a partition.
    pub(crate) fn stepped_down(&mut self, at: Moment, partition: PartitionId, node: usize) {
        let led = self.leaderships.iter_mut().filter(|one| one.partition == partition);
        led.filter(|one| one.node == node).for_each(|one| _ = one.until.get_or_insert(at));
    }

    /// A node has crashed, or is lost.
    pub(crate) fn crashed(&mut self, at: Moment, node: usize) {
        for one in self.leaderships.iter_mut().filter(|one| one.node == node) {
            one.until.get_or_insert(at);
            one.crashed = true;
        }
    }

    /// Whether a node that led a partition between two moments has crashed.
    pub(crate) fn has_leader_crashed(
        &self,
        partition: PartitionId,
        [from, until]: [Moment; 2],
    ) -> bool {
        let mut crashed =
            self.leaderships.iter().filter(|it| it.crashed && it.partition == partition);
        crashed.any(|it| it.from <= until && it.until >= Some(from))
    }

    /// At the end of a run: a message that a subscriber should have, and does not.
    pub(crate) fn missing(&self) -> Option<String> {
        let open = self.subscriptions.iter().filter(|one| one.state == State::Open);
        for subscription in open {
            let Some(told) = subscription.told else { continue };
            let concerns = |message: &Sent| {
                let channel = message.channel;
                let matches = subscription.name.strip_suffix('*').map_or_else(
                    || subscription.name == channel,
                    |prefix| channel.starts_with(prefix),
                );
                matches && message.at > told && message.replied.is_some() && !message.is_void
            };
            let mut due = self.messages.iter().enumerate().filter(|(_, sent)| concerns(sent));
            if let Some((number, sent)) = due.find(|(number, _)| {
                !subscription.heard.contains(number)
                    && !Excuse::LeaderCrashed.count_if(self.may_be_lost(*number, subscription))
            }) {
                let Subscription { client, name, .. } = subscription;
                return Some(format!(
                    "client {client}, subscribed to `{name}` at {} us, never hears {} of {} us",
                    told.0 / 1_000,
                    sent.show(number),
                    sent.at.0 / 1_000
                ));
            }
        }
        None
    }

    /// At the end of a run: two messages of one publisher that a connected client has swapped.
    pub(crate) fn swapped(&self) -> Option<String> {
        for (client, numbers) in &self.arrivals {
            let mut latest = BTreeMap::new();
            for &number in numbers {
                let Some((publisher, _)) = self.messages[number].counted else { continue };
                if let Some(later) = latest.insert(publisher, number).filter(|it| *it > number) {
                    let [later, earlier] = [later, number].map(|it| self.messages[it].show(it));
                    return Some(format!(
                        "client {client} hears {later} before {earlier}, both of client {publisher}"
                    ));
                }
            }
        }
        None
    }

    /// Whether a message may be among the last ones of a leader that has crashed. It is not if the
    /// subscriber has a later one of that leader, or if PUBLISH has counted more subscribers than
    /// have it. Events may also come from the next leader.
    fn may_be_lost(&self, number: usize, subscription: &Subscription) -> bool {
        let message = &self.messages[number];
        let reached = self.subscriptions.iter().filter(|it| it.heard.contains(&number)).count();
        if message.counted.is_some_and(|(_, counted)| counted > reached) {
            return false;
        }
        let heard = subscription.heard.iter().map(|number| &self.messages[*number]);
        let later = heard.filter(|it| {
            it.channel == message.channel && !it.is_event() && Some(it.at) > message.replied
        });
        self.leaders_of(message).any(|leader| {
            self.leaderships[leader].crashed
                && !later.clone().any(|it| self.leaders_of(it).eq([leader]))
        })
    }

    /// The numbers of the leaderships that may have sent a message.
    fn leaders_of(&self, message: &Sent) -> impl Iterator<Item = usize> {
        (0..self.leaderships.len()).filter(move |number| {
            let one = &self.leaderships[*number];
            message.partition.is_none_or(|partition| partition == one.partition)
                && message.replied.is_none_or(|replied| one.from <= replied)
                && one.until.is_none_or(|until| until >= message.at)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: PartitionId = PartitionId(1);

    /// A leader, and a client that has subscribed at 1.
    fn subscribed() -> Heard {
        let mut heard = Heard::default();
        heard.leads(Moment(0), PARTITION, 0);
        heard.subscribes(7, "c0");
        heard.confirmed(Moment(1), 7, "c0", true);
        heard
    }

    fn publish(heard: &mut Heard, at: u64) -> usize {
        let number = heard.published(Moment(at), "c0", PARTITION);
        heard.replied(Moment(at + 1), number);
        number
    }

    #[test]
    fn a_missing_message_is_found_unless_its_leader_has_crashed() {
        let mut heard = subscribed();
        let first = publish(&mut heard, 2);
        assert!(heard.missing().is_some());
        assert_eq!(heard.arrives(7, "c0", first), Ok(()));
        assert_eq!(heard.missing(), None);
        publish(&mut heard, 4);
        heard.crashed(Moment(6), 0);
        assert_eq!(heard.missing(), None);
        heard.leads(Moment(7), PARTITION, 1);
        publish(&mut heard, 8);
        assert!(heard.missing().is_some());
        heard.gone(7);
        assert_eq!(heard.missing(), None);
    }

    #[test]
    fn no_crash_excuses_a_counted_message() {
        let mut heard = subscribed();
        let number = publish(&mut heard, 2);
        heard.crashed(Moment(6), 0);
        heard.counted(number, 9, 0);
        assert_eq!(heard.missing(), None);
        heard.counted(number, 9, 1);
        assert!(heard.missing().is_some());
    }

    #[test]
    fn swapped_messages_of_one_publisher_are_found() {
        for (publishers, is_wrong) in [([8, 8], true), ([8, 9], false)] {
            let mut heard = subscribed();
            let numbers = [2, 4].map(|at| publish(&mut heard, at));
            for (number, publisher) in numbers.into_iter().zip(publishers).rev() {
                heard.counted(number, publisher, 1);
                assert_eq!(heard.arrives(7, "c0", number), Ok(()));
            }
            assert_eq!(heard.swapped().is_some(), is_wrong);
        }
    }

    #[test]
    fn a_message_that_comes_twice_or_out_of_order_is_found() {
        let mut heard = subscribed();
        heard.subscribes(8, "c*");
        heard.confirmed(Moment(1), 8, "c*", true);
        let numbers = [2, 4].map(|at| publish(&mut heard, at));
        for number in numbers {
            assert_eq!(heard.arrives(7, "c0", number), Ok(()));
        }
        assert!(heard.arrives(7, "c0", numbers[0]).is_err(), "twice");
        assert_eq!(heard.arrives(8, "c*", numbers[1]), Ok(()));
        assert!(heard.arrives(8, "c*", numbers[0]).is_err(), "in another order");
        assert!(heard.arrives(9, "c0", numbers[0]).is_err(), "not subscribed");
    }
}
