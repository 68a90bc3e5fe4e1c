//! Follows the changes of one partition, and knows which clients have read its keys.
//!
//! The poller asks the leader for the keys that have changed since its place in the history. The
//! leader answers as soon as there are any, or after a while. It answers like a linearizable read,
//! so the reply has every write that was acknowledged before the question. Questions and answers
//! may be lost or come twice: only a reply that begins at the present place counts.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Bound;

use crate::context::Context;
use crate::engine::clients::tracking::trackers::Reader;
use crate::ids::{PartitionId, Term};
use crate::message::{ChangedKeys, Query, Question};
use crate::replica::CHANGES_HOLD;
use crate::ring::Level;
use crate::time::{Instant, Span};

/// A poller gives up its place if no question as young as this was answered.
pub(super) const SILENCE: Span = Span::millis(1_000);
/// How long commands wait for the first place of a poller.
pub(super) const TIMEOUT: Span = Span::millis(200);
/// A question is repeated if its reply is this late.
const LATE: Span = Span::millis(100);
/// A poller without keys ends if no command has used it for this long.
const LINGER: Span = Span::millis(10_000);

/// Bytes of a key in the table besides its name, and bytes of each reader.
const KEY_BYTES: usize = 128;
const READER_BYTES: usize = 2 * size_of::<Reader>();

const _: () = assert!(3 * CHANGES_HOLD.0 + LATE.0 < SILENCE.0, "one lost answer costs no place");

/// The changes of one partition.
#[derive(Debug)]
pub(super) struct Poller {
    /// The term of the leader, and the version up to which all changes are known.
    place: Option<(Term, u64)>,
    /// All writes that were acknowledged before are known. Without a place: when that was lost.
    as_of: Instant,
    /// When the last question was asked, and when the next one is due.
    asked_at: Instant,
    ask_at: Instant,
    begun_at: Instant,
    /// A PING waits until `as_of` has reached this time.
    awaited: Instant,
    pub(super) used_at: Instant,
    /// The clients that may have cached each key, sorted. As in Redis, the keyspace does not count.
    readers: BTreeMap<Vec<u8>, Vec<Reader>>,
    /// The writes behind the place whose clients want no invalidation for them.
    authors: BTreeMap<u64, Reader>,
}

/// The meaning of a reply.
pub(super) enum News<'a> {
    /// None: it answers an earlier question.
    Late,
    /// The poller has a new place, and may have missed changes.
    Gap,
    /// A keyspace was flushed.
    Flush,
    /// These keys have changed, some by a client that wants no invalidation.
    Keys(Vec<(&'a [u8], Option<Reader>)>),
}

/// The history.
impl Poller {
    pub(super) fn new(now: Instant) -> Self {
        let readers = BTreeMap::new();
        let authors = BTreeMap::new();
        Self {
            place: None,
            as_of: now,
            asked_at: now,
            ask_at: now,
            begun_at: now,
            awaited: now,
            used_at: now,
            readers,
            authors,
        }
    }

    pub(super) fn has_place(&self) -> bool {
        self.place.is_some()
    }

    /// Whether commands wait for its first place.
    pub(super) fn is_starting(&self, now: Instant) -> bool {
        self.place.is_none() && now.since(self.begun_at) < TIMEOUT
    }

    pub(super) fn is_silent(&self, now: Instant) -> bool {
        now.since(self.as_of) >= SILENCE
    }

    pub(super) fn is_used(&self, now: Instant) -> bool {
        !self.readers.is_empty() || now.since(self.used_at) < LINGER
    }

    pub(super) fn give_up_place(&mut self, now: Instant) {
        self.place = None;
        self.as_of = now;
        self.ask_at = now;
    }

    /// The next question differs from the last one, so it is due at once.
    pub(super) fn ask_now(&mut self, now: Instant) {
        self.ask_at = now;
    }

    /// A PING waits for the writes that were acknowledged until now.
    pub(super) fn hurry(&mut self, now: Instant) {
        self.awaited = now;
        self.ask_now(now);
    }

    /// The time up to which it has brought all changes, if some client may cache its keys.
    pub(super) fn known_until(&self, has_listeners: bool) -> Option<Instant> {
        (self.has_place() && (has_listeners || !self.readers.is_empty())).then_some(self.as_of)
    }

    /// When it needs a turn.
    pub(super) fn wake(&self, now: Instant) -> Instant {
        let due = self.ask_at.min(self.as_of.plus(SILENCE));
        if self.is_starting(now) { due.min(self.begun_at.plus(TIMEOUT)) } else { due }
    }

    /// The question to send now, if one is due.
    pub(super) fn next_query(
        &mut self,
        partition: PartitionId,
        wants_authors: bool,
        context: &Context<'_>,
    ) -> Option<Query<'static>> {
        let asked = context.now.mono;
        if asked < self.ask_at {
            return None;
        }
        let is_overdue = asked.since(self.as_of).0 > 2 * CHANGES_HOLD.0;
        let is_awaited = self.has_place() && self.as_of < self.awaited;
        let is_urgent = is_awaited && context.ring.level() >= Level::RELEASE_0_8;
        let hold =
            if self.has_place() && !is_overdue && !is_urgent { CHANGES_HOLD } else { Span(0) };
        self.asked_at = asked;
        self.ask_at = asked.plus(hold).plus(LATE);
        let after = self.place.map(|(_, version)| version);
        let question = Question::Changes { asked, after, wants_authors, is_urgent };
        Some(Query { partition, engine: context.config.engine, boot: context.boot, question })
    }

    /// Takes a reply, and moves on to its end.
    pub(super) fn take<'a>(
        &mut self,
        changed: &ChangedKeys<'a>,
        context: &Context<'_>,
    ) -> News<'a> {
        if changed.after != self.place.map(|(_, version)| version) {
            return News::Late;
        }
        let before = self.place.replace((changed.term, changed.last));
        self.as_of = if before.is_some() { self.as_of.max(changed.asked) } else { changed.asked };
        // Otherwise the reply to a later question from this place is on its way.
        if before != self.place || changed.asked == self.asked_at {
            self.ask_at = context.now.mono;
        }
        if before.is_none_or(|(term, _)| !continues(term, changed.term, context)) {
            self.authors.clear();
            return News::Gap;
        }
        let with_author = |(version, name)| (name, self.authors.get(&version).copied());
        let news = match changed.each() {
            Some(keys) => News::Keys(keys.into_iter().map(with_author).collect()),
            None if changed.is_flush => News::Flush,
            None => News::Gap,
        };
        self.authors.retain(|version, _| *version > changed.last);
        news
    }

    /// A client wants no invalidation for the write with this term and version.
    pub(super) fn note_author(&mut self, (term, version): (Term, u64), client: Reader) {
        if self.place.is_some_and(|place| place.0 == term && place.1 < version) {
            self.authors.insert(version, client);
        }
    }
}

/// The readers.
impl Poller {
    pub(super) fn keys(&self) -> usize {
        self.readers.len()
    }

    pub(super) fn has_readers(&self, name: &[u8]) -> bool {
        self.readers.contains_key(name)
    }

    /// Notes that a client may cache a key. Returns the bytes that this takes.
    pub(super) fn add_reader(&mut self, name: &[u8], reader: Reader) -> usize {
        assert!(self.has_place(), "a read before the first place could miss a change");
        let Some(readers) = self.readers.get_mut(name) else {
            self.readers.insert(name.to_vec(), alloc::vec![reader]);
            return bytes_of(name, 1);
        };
        match readers.binary_search_by_key(&reader.client, |known| known.client) {
            Ok(at) => readers[at] = reader,
            Err(at) => {
                readers.insert(at, reader);
                return READER_BYTES;
            }
        }
        0
    }

    /// Takes out the readers of a key, and reduces `bytes`. The author of a change knows the new
    /// value, and stays.
    pub(super) fn take_readers(
        &mut self,
        name: &[u8],
        author: Option<Reader>,
        bytes: &mut usize,
    ) -> Vec<Reader> {
        let Some(mut readers) = self.readers.remove(name) else { return Vec::new() };
        *bytes -= bytes_of(name, readers.len());
        if let Some(at) = readers.iter().position(|reader| Some(*reader) == author) {
            *bytes += self.add_reader(name, readers.remove(at));
        }
        readers
    }

    /// Takes out all keys with their readers, and reduces `bytes`.
    pub(super) fn take_all_readers(&mut self, bytes: &mut usize) -> BTreeMap<Vec<u8>, Vec<Reader>> {
        for (name, readers) in &self.readers {
            *bytes -= bytes_of(name, readers.len());
        }
        core::mem::take(&mut self.readers)
    }

    /// The key that follows a name, or else the first one.
    pub(super) fn key_after(&self, name: &[u8]) -> Option<Vec<u8>> {
        let later = self.readers.range::<[u8], _>((Bound::Excluded(name), Bound::Unbounded));
        later.chain(&self.readers).next().map(|(name, _)| name.clone())
    }
}

/// Whether the leader of a term has all that an earlier one has committed. Without syncs or after
/// an accepted loss, it may lack entries, and give their versions to other writes.
fn continues(before: Term, term: Term, context: &Context<'_>) -> bool {
    let is_kept = context.all_sync() && before.generation() == term.generation();
    before == term || is_kept
}

fn bytes_of(name: &[u8], readers: usize) -> usize {
    KEY_BYTES + name.len() + readers * READER_BYTES
}
