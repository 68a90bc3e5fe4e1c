//! The events that a write leaves for subscribers.
//!
//! **Invariant: a write leaves the events that Redis sends for it, in the same order.**
//!
//! The row of a command has the name of its event. The methods that change keys note it, with what
//! follows from the change: a key is new, or its last element went. A function only notes the
//! events that these methods cannot know.

use crate::command::run::Keys;
use crate::ids::Key;
use crate::store::{Collection, EventClass, Type};
use crate::time::WallTime;

impl Keys<'_> {
    /// Notes an event of a key, if the setting asks for it.
    #[inline]
    pub(super) fn note(&mut self, class: EventClass, event: &'static str, key: Key<'_>) {
        self.store.note_event(class, event, key, self.applying.version);
    }

    /// A string is about to be set.
    #[cold]
    pub(super) fn note_set(&mut self, key: Key<'_>) {
        self.note_creation(key, false);
        self.note(EventClass::String, self.spec.event, key);
    }

    /// A collection is about to replace the value of a key. An empty one removes the key.
    #[cold]
    pub(super) fn note_replacement(&mut self, key: Key<'_>, with: &Collection) {
        if with.items().is_empty() {
            return self.note_removal(key);
        }
        self.note_creation(key, false);
        let value_type = with.items().value_type();
        self.store.note_event(value_type.into(), self.spec.event, key, self.applying.version);
    }

    /// A key is about to get a value. `anew`: Redis removes the old value first.
    #[cold]
    pub(super) fn note_creation(&mut self, key: Key<'_>, anew: bool) {
        let exists = self.get_at(key).is_some();
        if !exists {
            self.note_removal(key);
        }
        if !exists || anew {
            self.note(EventClass::New, "new", key);
        }
    }

    /// A key is about to be removed, if it exists. It may have ended before.
    #[cold]
    pub(super) fn note_removal(&mut self, key: Key<'_>) {
        if self.get_at(key).is_some() {
            self.note(EventClass::Generic, "del", key);
        } else if self.store.get(key).is_some() {
            self.note(EventClass::Expired, "expired", key);
        }
    }

    /// A collection has changed.
    #[cold]
    pub(super) fn note_edit(&mut self, event: &'static str, key: Key<'_>, kind: Type, new: bool) {
        if new {
            self.note(EventClass::New, "new", key);
        }
        self.note(kind.into(), event, key);
        if self.store.get(key).is_none() {
            self.note(EventClass::Generic, "del", key);
        }
    }

    /// A key that exists is about to get a deadline, or to lose it.
    #[cold]
    pub(super) fn note_end(&mut self, key: Key<'_>, deadline: Option<WallTime>) {
        let event = match deadline {
            None => "persist",
            Some(at) if at <= self.now() => "del",
            Some(_) => "expire",
        };
        self.note(EventClass::Generic, event, key);
    }

    /// A string was set with a deadline, which may have passed.
    pub(super) fn note_deadline(&mut self, name: &[u8], deadline: WallTime) {
        let key = self.key(name);
        self.note(EventClass::Generic, "expire", key);
        if deadline <= self.now() {
            self.note(EventClass::Expired, "expired", key);
        }
    }
}
