//! Commands that the history does not record, such as WAIT and large values, and what happens with
//! their answers.

use driftless_core::resp::{Value, decode};
use driftless_core::ring::Ack;

use crate::check::eventual::CommandId;
use crate::check::watch_guarantees::ChangesRequest;
use crate::check::{Moment, OperationId};
use crate::coverage::Situation;
use crate::queue::{SECOND, Time};
use crate::world::World;

/// How to handle the answer to a command that the history does not record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::world) enum OnAnswer {
    /// Nothing.
    Nothing,
    /// Check the number of replicas that have the client's writes.
    Replicas,
    /// Check the changes that it lists.
    Changes(ChangesRequest),
    /// Count it, if many keys have changed.
    ManyKeys,
    /// The message with this number was published.
    Published(usize),
    /// The setting asks for events of keys.
    EventsBegun,
    /// The client has subscribed to a name, or no longer.
    Subscribed(&'static str, bool),
    /// It concerns the cache of the client.
    Cache(super::caches::CacheAnswer),
    /// It concerns accounts or a backup.
    Bank(super::backups::BankAnswer),
    /// The element with this number was pushed.
    Pushed(usize),
    /// The client gets an element, if there is one.
    Popped,
    /// Check the answer to the command on the stream that has this number.
    Stream(usize),
    /// The client waits until the end, when it gets an element.
    Woken,
    /// Compare it with the answer of Redis, once the handover of an element is over.
    HandedOver,
    /// From now on the client is logged in as this user, or as none.
    LoggedIn(Option<u8>),
    /// The client watches a counter.
    Watched,
    /// Set the watched counter to the next number.
    Counted,
    /// The counter has this number, if no other client has changed it.
    Executed(i64),
    /// Check the keys that are written together.
    Together,
    /// The client has the lock with this token, if no other has it.
    Locked(usize),
    /// Count it, if the script has passed its limit.
    Undone,
    /// Check the number of items in the answer.
    Items,
    /// Check the deadline of a field that was just set.
    FieldSet,
    /// Check the answer to the command on a journal that has this number.
    Journal(usize),
    /// The connection may be used in its eventual keyspace, if this was its last preparation.
    Prepared,
    /// The checkers of eventual keyspaces know the command.
    Eventual { id: CommandId, writes: bool },
}

impl World {
    /// Sends such a command, if it is time for one.
    pub(super) fn send_other_command(&mut self, client: usize) -> bool {
        if self.clients[client].watch.is_some() {
            self.watch(client);
            return true;
        }
        if self.options.workload.subscribers > 0 && self.chances.channels.chance(1, 4) {
            self.publish(client);
            return true;
        }
        if self.wants_script() {
            self.use_scripts(client);
            return true;
        }
        let collections = self.options.workload.collections;
        if collections > 0 && self.chances.collections.chance(collections, 100) {
            self.use_collection(client);
            return true;
        }
        let waits = self.options.workload.waits;
        let asks = waits > 0 && self.chances.extras.chance(waits, 100);
        if asks {
            self.send_wait(client);
            return true;
        }
        let transactions = self.options.workload.transactions;
        // A user may lack the right to MULTI. The commands behind it would then run at once.
        let transacts = transactions > 0
            && self.clients[client].user.is_none()
            && self.chances.extras.chance(transactions, 100);
        if transacts {
            self.send_transaction(client);
        }
        transacts
    }

    /// The acknowledgement level of a client.
    pub(super) fn ack_of(&self, client: usize) -> Ack {
        if client < self.options.workload.clients.min(2) {
            self.options.workload.ack
        } else {
            Ack::Majority
        }
    }

    /// Sets it for a new connection.
    pub(super) fn choose_ack(&mut self, client: usize) {
        let level = self.ack_of(client);
        if level != Ack::Majority {
            self.send_unrecorded(
                client,
                &[b"CLIENT", b"ACK", level.name().as_bytes()],
                OnAnswer::Nothing,
            );
        }
    }

    /// Sends WAIT or WAITAOF. The timeout is shorter than the client's patience.
    fn send_wait(&mut self, client: usize) {
        let chance = &mut self.chances.extras;
        let replicas = chance.up_to(self.options.factor as u64).to_string();
        let longest = [5, 50, 500][chance.up_to(2) as usize];
        let timeout = chance.between(1, longest).to_string();
        let (replicas, timeout) = (replicas.as_bytes(), timeout.as_bytes());
        let parts: &[&[u8]] = if chance.chance(1, 4) {
            &[b"WAITAOF", b"1", replicas, timeout]
        } else {
            &[b"WAIT", replicas, timeout]
        };
        self.send_unrecorded(client, parts, OnAnswer::Replicas);
    }

    /// Handles an answer that leaves a node for a client.
    pub(super) fn handle_unrecorded(&mut self, client: usize, answer: &[u8]) {
        let Some((on_answer, since)) = self.next_on_answer(client) else { return };
        let failed = answer.starts_with(b"-");
        match on_answer {
            OnAnswer::Nothing | OnAnswer::Woken | OnAnswer::Executed(_) => {}
            OnAnswer::Watched => self.watched(client, answer),
            OnAnswer::Counted => self.counted(client, answer),
            OnAnswer::Together => self.read_whole(client, answer),
            OnAnswer::Locked(token) => self.locked(token, answer),
            OnAnswer::Undone => self.undone(answer),
            OnAnswer::Items => self.check_bounded(answer),
            OnAnswer::Cache(meaning) => self.cache_answered(client, meaning, answer),
            OnAnswer::Bank(meaning) => self.bank_answered(client, meaning, answer),
            OnAnswer::FieldSet => self.check_field(answer),
            OnAnswer::Journal(number) => self.journal_answered(number, answer),
            OnAnswer::Prepared => self.prepared(client, failed),
            OnAnswer::Eventual { id, .. } => self.eventual_answered(client, id, answer),
            OnAnswer::HandedOver => self.waiter_first.answered(client, super::reply::show(answer)),
            OnAnswer::Stream(number) => self.check_delivery(number, answer),
            OnAnswer::Popped => self.take_element(client, answer),
            OnAnswer::LoggedIn(_)
            | OnAnswer::Published(_)
            | OnAnswer::EventsBegun
            | OnAnswer::Subscribed(..)
            | OnAnswer::Pushed(_)
                if failed => {}
            OnAnswer::Pushed(number) => self.popped.pushed(number),
            OnAnswer::LoggedIn(user) => self.clients[client].user = user,
            OnAnswer::Changes(request) => self.check_changes(client, request, answer),
            OnAnswer::Published(number) => self.heard.answered(Moment(self.now), number),
            OnAnswer::EventsBegun => self.has_events = true,
            OnAnswer::Subscribed(name, joined) => {
                self.heard.confirmed(Moment(self.now), client, name, joined);
            }
            OnAnswer::ManyKeys => self.count_many_keys(answer),
            OnAnswer::Replicas => self.check_wait(client, since, answer),
        }
    }

    fn check_wait(&mut self, client: usize, since: Time, answer: &[u8]) {
        let count = match decode(answer) {
            Ok(Some((Value::Integer(count), _))) => count,
            Ok(Some((Value::Array(mut parts), _))) => match (parts.next(), parts.next()) {
                (Some(Value::Integer(1)), Some(Value::Integer(count))) => count,
                _ => return,
            },
            _ => return,
        };
        let (at, since) = (Moment(self.now), Moment(since));
        if self.checkers.waited(at, client as u32, since, count) {
            self.counts.coverage.reach(Situation::WaitAnswered);
        }
    }

    /// Creates, changes or reads a large value.
    pub(super) fn send_large_value(&mut self, client: usize) {
        let (most, chance) = (self.options.workload.large_bytes, &mut self.chances.workload);
        let name = format!("l{}", chance.up_to(1));
        let byte = chance.up_to(most);
        let (offset, bit) = (byte.to_string(), (8 * byte).to_string());
        let value = |part: u64| "v".repeat((most / part) as usize);
        let words: &[&str] = match chance.up_to(9) {
            0 | 1 => &["SETRANGE", &name, &offset, "x"],
            2 => &["SETBIT", &name, &bit, "1"],
            3 | 4 => &["SET", &name, &value(2)],
            5 => &["APPEND", &name, &value(20)],
            6 => &["GET", &name],
            7 => &["GETRANGE", &name, &offset, "-1"],
            8 => &["STRLEN", &name],
            _ => &["DEL", &name],
        };
        let parts: Vec<_> = words.iter().map(|word| word.as_bytes()).collect();
        self.send_command(client, &parts, (OperationId(0), 0), words[..2].join(" "));
    }
}

impl World {
    /// Sends a command, and sends it again if it meets no leader. Over broken links, a node may
    /// need longer than its patience to find one.
    pub(super) fn insist(&mut self, client: usize, send: impl Fn(&mut Self)) {
        for _ in 0..3 {
            send(self);
            self.run_while(self.now + 2 * SECOND, |world| !world.waits(client));
            if !self.clients[client].met_no_leader || self.connection(client).is_none() {
                return;
            }
        }
    }
}
