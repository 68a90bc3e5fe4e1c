//! Hooks for what clients of eventual keyspaces send and receive.

use std::collections::BTreeMap;

use driftless_core::ring::Ack;
use driftless_core::{Key, Keyspace};

use super::copies::{self, Claim, Set};
use super::ledger::Place;
use super::sums::Outcome;
use super::{EventualCheckers, deadlines, last_write_wins, no_false_miss};
use crate::check::Moment;
use crate::check::history::Reply;
use crate::check::model::database::Expected;

/// The names of keys that are set, and never deleted, begin with this.
pub(crate) const KEPT: &str = "kept";
/// The names of keys in a keyspace whose kind may change begin with this. Each is set once.
pub(crate) const OPEN: &str = "open";
/// Values that are written only once begin with this.
pub const UNIQUE: char = '#';

/// The connection on which a command is sent.
#[derive(Clone, Copy, Debug)]
pub struct Sender {
    /// The client.
    pub client: u32,
    /// The keyspace that it has selected.
    pub keyspace: Keyspace,
    /// Its acknowledgement level.
    pub level: Ack,
}

/// Names a command until its reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CommandId(pub(super) usize);

#[derive(Debug)]
pub(super) struct Command {
    pub(super) sender: Sender,
    pub(super) sent: Moment,
    pub(super) line: String,
    /// The reply of the model, if the checkers have seen it run.
    pub(super) right: Option<Expected>,
    /// Its number, if it increments a counter of [`super::sums`].
    increment: Option<usize>,
}

/// The commands of a run.
#[derive(Debug, Default)]
pub(super) struct Commands {
    pub(super) all: Vec<Command>,
    /// By client: the answered writes of its connection, each with the highest reply to WAIT since.
    written: BTreeMap<u32, Vec<(Set, i64)>>,
    /// The keys and values of the answered writes that are [`UNIQUE`], and when each was answered.
    pub(super) replied: BTreeMap<(Place, Vec<u8>), Moment>,
    /// The answered writes of keys that begin with [`OPEN`].
    pub(super) open: Vec<Set>,
}

impl EventualCheckers {
    /// A client sends a command. Its words have one space between them.
    pub(crate) fn sent(&mut self, at: Moment, sender: Sender, line: String) -> CommandId {
        // These may store the value of an earlier SET once more.
        let edits = ["SETRANGE", "SETBIT", "BITFIELD", "APPEND"];
        if let [command, name, ..] = line.split(' ').collect::<Vec<_>>()[..]
            && edits.iter().any(|edit| edit.eq_ignore_ascii_case(command))
        {
            let edited = Place { keyspace: sender.keyspace, name: Some(name.into()) };
            self.commands.replied.retain(|(place, _), _| *place != edited);
        }
        self.commands.all.push(Command { sender, sent: at, line, right: None, increment: None });
        CommandId(self.commands.all.len() - 1)
    }

    /// A client is about to increment a counter. This chooses the command.
    pub(crate) fn next_increment(&mut self, at: Moment, sender: Sender) -> CommandId {
        let (number, line) = self.sums.next();
        let id = self.sent(at, sender, line);
        self.commands.all[id.0].increment = Some(number);
        id
    }

    /// The words of a command.
    pub(crate) fn line(&self, id: CommandId) -> &str {
        &self.commands.all[id.0].line
    }

    /// A client has disconnected.
    pub(crate) fn gone(&mut self, client: u32) {
        self.commands.written.remove(&client);
    }

    /// A reply leaves a node. Call this after [`EventualCheckers::after_turn`] of that turn.
    pub(crate) fn concluded(&mut self, at: Moment, id: CommandId, reply: &Reply) {
        self.found.at = at;
        let Command { sender, sent, increment, .. } = self.commands.all[id.0];
        let line = std::mem::take(&mut self.commands.all[id.0].line);
        let outcome = match reply {
            Reply::Refused => Outcome::Refused,
            Reply::Unknown | Reply::Error => Outcome::Unknown,
            _ => Outcome::Done,
        };
        if let Some(number) = increment {
            return self.sums.replied(number, outcome);
        }
        let place =
            |name: &str| Place::of_key(Key { keyspace: sender.keyspace, name: name.as_bytes() });
        match line.split(' ').collect::<Vec<_>>()[..] {
            _ if outcome != Outcome::Done => {}
            ["SET", key, value, ref options @ ..] if *reply == Reply::Ok => {
                let set = Set { place: place(key), value: value.into(), sent };
                if let ["PX", ttl] = options
                    && value.starts_with(UNIQUE)
                {
                    let ttl = ttl.parse().expect("it was accepted");
                    for id in self.partitions_of(&set.place) {
                        let partition = &self.partitions[&id];
                        deadlines::check(partition, &set, ttl, &self.walls, &mut self.found);
                    }
                }
                self.set(sender, set);
            }
            ["MSET", ref pairs @ ..] => {
                for key in pairs.iter().step_by(2) {
                    self.replaced(&place(key), sent);
                }
            }
            ["DEL", ref keys @ ..] => keys.iter().for_each(|key| self.replaced(&place(key), sent)),
            ["FLUSHDB"] => self.replaced(&Place { keyspace: sender.keyspace, name: None }, sent),
            ["GET", key] if key.starts_with(KEPT) && *reply == Reply::Nil => {
                let place = place(key);
                for id in self.partitions_of(&place) {
                    no_false_miss::check(&self.partitions[&id], &place, sent, &mut self.found);
                }
            }
            ["WAIT", ..] => self.waited(sender, reply),
            _ => {}
        }
    }

    fn set(&mut self, sender: Sender, set: Set) {
        if set.place.name.as_ref().is_some_and(|name| name.starts_with(OPEN.as_bytes())) {
            return self.commands.open.push(set);
        }
        self.replaced(&set.place, set.sent);
        if set.value.starts_with(&[UNIQUE as u8]) {
            for id in self.partitions_of(&set.place) {
                let claim = Claim::Level(sender.level);
                copies::check(&self.partitions[&id], &set, claim, &mut self.found);
            }
            self.commands.replied.insert((set.place.clone(), set.value.clone()), self.found.at);
            self.commands.written.entry(sender.client).or_default().push((set, 0));
        }
    }

    fn replaced(&mut self, place: &Place, sent: Moment) {
        for id in self.partitions_of(place) {
            last_write_wins::replied(&self.partitions[&id], place, sent, &mut self.found);
        }
    }

    fn waited(&mut self, sender: Sender, reply: &Reply) {
        let Reply::Integer(count @ 1..) = *reply else { return };
        let mut written = self.commands.written.remove(&sender.client).unwrap_or_default();
        for (set, highest) in written.iter_mut().filter(|it| it.1 < count) {
            *highest = count;
            for id in self.partitions_of(&set.place) {
                let claim = Claim::Others(count as usize);
                copies::check(&self.partitions[&id], set, claim, &mut self.found);
            }
        }
        self.commands.written.insert(sender.client, written);
    }
}
