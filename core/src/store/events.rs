//! Events of keys, for the subscribers of `__keyspace@N__:key` and `__keyevent@N__:event`.
//!
//! **Invariant: while the setting asks for a class of events, each of them is noted here once, in
//! the order of the log.**
//!
//! The setting is a key of a hidden keyspace, in each partition. So it survives restarts, and the
//! log decides which writes leave events. All replicas note the same events, and the leader
//! publishes them (see `replica::pubsub::notifications`). Without the setting, a write only
//! checks whether the hidden keyspace is empty.

use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::store::{Store, Text, Type, Version};

/// The name of the setting.
pub const EVENTS: &str = "notify-keyspace-events";
/// The setting, as each partition stores it.
pub(crate) const EVENTS_SETTING: Key<'_> =
    Key { keyspace: Keyspace::SETTINGS, name: EVENTS.as_bytes() };

/// The letters of the setting, in the order in which CONFIG GET shows them.
const LETTERS: &str = "g$lshzxetdnKEm";
/// The classes of the letter `A`: the first ten letters.
const ALL: u16 = (1 << 10) - 1;
/// Events in the channel of their key.
const BY_KEY: u16 = 1 << 11;
/// Events in the channel of their name.
const BY_NAME: u16 = 1 << 12;

/// A class of events. The number is the place of its letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventClass {
    /// Commands for keys of any type.
    Generic = 0,
    /// Strings.
    String = 1,
    /// Lists.
    List = 2,
    /// Sets.
    Set = 3,
    /// Hashes.
    Hash = 4,
    /// Sorted sets.
    SortedSet = 5,
    /// Keys that expire.
    Expired = 6,
    /// Keys that are evicted.
    Evicted = 7,
    /// Streams.
    Stream = 8,
    /// The types of modules.
    Module = 9,
    /// Keys that are created.
    New = 10,
}

impl From<Type> for EventClass {
    fn from(kind: Type) -> Self {
        match kind {
            Type::String => Self::String,
            Type::List => Self::List,
            Type::Set => Self::Set,
            Type::Hash => Self::Hash,
            Type::SortedSet => Self::SortedSet,
            Type::Stream => Self::Stream,
            Type::Json => Self::Module,
        }
    }
}

/// The events that the setting asks for: a bit for each letter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EventClasses(u16);

impl EventClasses {
    /// Reads the value of the setting; `None` if it has an unknown letter.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let add = |all: u16, letter: &u8| match letter {
            b'A' => Some(all | ALL),
            _ => LETTERS.bytes().position(|known| known == *letter).map(|at| all | 1 << at),
        };
        text.iter().try_fold(0, add).map(Self)
    }

    /// The value as CONFIG GET shows it.
    pub(crate) fn text(self) -> String {
        let all = self.0 & ALL == ALL;
        let letters = LETTERS.char_indices().filter(|(at, _)| self.0 & 1 << at != 0);
        let single = letters.filter(|(at, _)| !all || 1 << at & ALL == 0).map(|(_, letter)| letter);
        all.then_some('A').into_iter().chain(single).collect()
    }

    /// Whether events go to the channel of their key.
    pub(crate) fn by_key(self) -> bool {
        self.0 & BY_KEY != 0
    }

    /// Whether events go to the channel of their name.
    pub(crate) fn by_name(self) -> bool {
        self.0 & BY_NAME != 0
    }
}

/// An event of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyEvent {
    /// The keyspace of the key.
    pub(crate) keyspace: Keyspace,
    /// The name of the key.
    pub(crate) name: Vec<u8>,
    /// The name of the event, as in Redis.
    pub(crate) event: &'static str,
    /// The write that has caused it.
    pub(crate) version: Version,
    /// Its place among the events of that write.
    pub(crate) place: u32,
    /// The setting at that time.
    pub(crate) classes: EventClasses,
}

/// The events that were not taken yet.
#[derive(Debug, Default)]
pub(super) struct Events {
    pub(super) noted: Vec<KeyEvent>,
    /// The last write with events, and their number.
    last: (Version, u32),
}

impl Events {
    /// Adds an event at the next place of its write.
    pub(super) fn push(&mut self, event: KeyEvent) {
        let place = if self.last.0 == event.version { self.last.1 + 1 } else { 0 };
        self.last = (event.version, place);
        self.noted.push(KeyEvent { place, ..event });
    }

    /// Adds the events of another store, which are later. Their write may have begun here.
    pub(super) fn append(&mut self, other: &mut Self) {
        other.noted.drain(..).for_each(|event| self.push(event));
    }
}

impl Store {
    /// Whether writes may leave events.
    #[inline]
    pub(crate) fn has_event_setting(&self) -> bool {
        self.len(Keyspace::SETTINGS) > 0
    }

    /// The events that writes leave.
    pub(crate) fn event_classes(&self) -> EventClasses {
        let text = self.get(EVENTS_SETTING).and_then(|value| value.text().ok());
        let text = text.map_or_else(Vec::new, Text::to_vec);
        // Only a later version writes letters that are unknown here.
        EventClasses::parse(&text).unwrap_or_default()
    }

    /// Notes an event, if the setting asks for its class.
    #[inline]
    pub fn note_event(
        &mut self,
        class: EventClass,
        event: &'static str,
        key: Key<'_>,
        version: Version,
    ) {
        if self.has_event_setting() {
            self.note_wanted(1 << class as u16, event, key, version);
        }
    }

    /// `class` is the bit of a letter.
    #[cold]
    fn note_wanted(&mut self, class: u16, event: &'static str, key: Key<'_>, version: Version) {
        let classes = self.event_classes();
        // Users and settings have no events.
        if classes.0 & class == 0 || key.keyspace.0 >= KEYSPACES {
            return;
        }
        let keyspace = key.keyspace;
        let name = key.name.to_vec();
        self.events.push(KeyEvent { keyspace, name, event, version, place: 0, classes });
    }

    /// Whether there are events to take.
    #[inline]
    pub(crate) fn has_events(&self) -> bool {
        !self.events.noted.is_empty()
    }

    /// Takes the events, oldest first.
    pub(crate) fn take_events(&mut self) -> Vec<KeyEvent> {
        core::mem::take(&mut self.events.noted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, shown: Option<&str>) {
        let found = EventClasses::parse(text.as_bytes()).map(EventClasses::text);
        assert_eq!(found.as_deref(), shown, "{text}");
    }

    #[test]
    fn the_setting_is_shown_as_in_redis() {
        check("", Some(""));
        check("KEA", Some("AKE"));
        check("Ex", Some("xE"));
        check("g$lshzxetdK", Some("AK"));
        check("EKzn$", Some("$znKE"));
        check("KEa", None);
        check("K E", None);
    }
}
