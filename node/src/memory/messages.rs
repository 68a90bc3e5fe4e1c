//! Lets the engines of a node keep one copy of a large published message.
//!
//! Engines share no memory, so each one that has subscribers makes a copy. Its driver replaces
//! that by the copy of another engine, before the message waits for any subscriber.

use std::sync::{Arc, Mutex, Weak};

use xxhash_rust::xxh3::xxh3_64;

use super::lock;

/// A copy of a smaller message for each engine costs less than the search for it.
const MIN_BYTES: usize = 256 << 10;

type Message = Arc<Vec<u8>>;

/// The large messages that wait for subscribers of any engine, each with its hash.
#[derive(Debug, Default)]
pub(crate) struct Messages(Mutex<Vec<(u64, Weak<Vec<u8>>)>>);

/// The search for the messages of one turn.
#[derive(Debug)]
pub(crate) struct Search<'m> {
    messages: &'m Messages,
    /// The engine's copies, each with the one that the node keeps.
    found: Vec<(Message, Message)>,
}

impl Messages {
    pub(crate) fn search(&self) -> Search<'_> {
        Search { messages: self, found: Vec::new() }
    }

    /// An equal message that the node holds already, or else this one.
    fn find_or_add(&self, own: &Message) -> Message {
        let hash = xxh3_64(own);
        let mut all = lock(&self.0);
        all.retain(|(_, other)| other.strong_count() > 0);
        let other = all.iter().filter(|it| it.0 == hash).find_map(|it| it.1.upgrade());
        if other.is_none() {
            all.push((hash, Arc::downgrade(own)));
        }
        drop(all);
        other.filter(|other| other == own).unwrap_or_else(|| Arc::clone(own))
    }
}

impl Search<'_> {
    /// Replaces an engine's copy of a message by the one that the node keeps.
    pub(crate) fn replace(&mut self, message: &mut Message) {
        if message.len() < MIN_BYTES {
            return;
        }
        let at = self.found.iter().position(|(own, _)| Arc::ptr_eq(own, message));
        let at = at.unwrap_or_else(|| {
            self.found.push((Arc::clone(message), self.messages.find_or_add(message)));
            self.found.len() - 1
        });
        *message = Arc::clone(&self.found[at].1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn engines_keep_one_copy_of_equal_messages() {
        let messages = Messages::default();
        let [first, equal, other] = [1, 1, 2].map(|byte| {
            let mut message = Arc::new(vec![byte; MIN_BYTES]);
            messages.search().replace(&mut message);
            message
        });
        assert_eq!([&first, &equal, &other].map(Arc::strong_count), [2, 2, 1]);
        drop((first, equal));
        messages.search().replace(&mut other.clone());
        assert_eq!(lock(&messages.0).len(), 1, "a message that nobody holds is forgotten");
    }
}
