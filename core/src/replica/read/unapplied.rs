//! The writes that a follower has received and not yet applied.
//!
//! **Invariant: a follower answers no read of a key that an unapplied entry of its log may write.**
//! WAIT counts a follower once it has the entry, which is before it hears of the commit. So without
//! this rule, a read there could miss a write that WAIT has confirmed. The leader answers such
//! reads.
//!
//! Only a read looks at the entries, and at each of them once.

use crate::bytes::Reader;
use crate::command::{self, Spec};
use crate::entry::{self, Kind};
use crate::ids::{Index, Term};
use crate::raft::Log;
use crate::replica::read::touched::Touched;
use crate::resp::{Args, ArgsBuffer};

/// A read looks at no more bytes of entries. Beyond that, any key may be written.
const MAX_BYTES: u64 = 1 << 20;

#[derive(Debug, Default)]
pub(crate) struct Unapplied {
    touched: Touched,
    /// The last entry that `touched` covers. With another term there, entries were replaced.
    noted: Index,
    noted_term: Term,
}

impl Unapplied {
    /// Whether an entry after `applied` may change the reply to a read.
    pub(crate) fn concerns(
        &mut self,
        spec: &Spec,
        args: &Args<'_>,
        log: &Log,
        applied: Index,
    ) -> bool {
        if log.last() <= applied {
            return false;
        }
        self.follow(log, applied);
        let is_written =
            |name: Option<&[u8]>| name.is_none_or(|name| self.touched.last_write(name) > applied);
        self.touched.last_write_of_all() > applied
            || !command::names_its_keys(spec, args)
            || command::reads_any(spec, args, is_written)
    }

    /// Notes the keys of the entries that have arrived since the last read.
    fn follow(&mut self, log: &Log, applied: Index) {
        assert!(log.before() <= applied, "a log keeps the entries that are not applied");
        let is_intact = log.term(self.noted) == Some(self.noted_term);
        let after = if is_intact { self.noted.max(applied) } else { applied };
        if log.bytes_after(after) > MAX_BYTES {
            self.touched.note_all(log.last());
        } else {
            for index in (after.next().0..=log.last().0).map(Index) {
                let (_, bytes) = log.entry(index).expect("it is not applied");
                self.note(index, bytes);
            }
        }
        self.noted = log.last();
        self.noted_term = log.last_term();
    }

    fn note(&mut self, index: Index, bytes: &[u8]) {
        let entry = entry::decode(bytes).expect("entries are read before they enter the log");
        match entry.kind {
            Kind::Open | Kind::Config | Kind::Check => {}
            // An operation may lie across parts.
            Kind::Part | Kind::Rest => self.touched.note_all(index),
            Kind::Batch => {
                let mut reader = Reader::new(entry.body);
                let mut buffer = ArgsBuffer::default();
                while let Ok(Some(operation)) = entry::take_operation(&mut reader) {
                    command::written_in(operation.bytes, &mut buffer, |name| match name {
                        Some(name) => self.touched.note(name, index),
                        None => self.touched.note_all(index),
                    });
                }
            }
        }
    }
}
