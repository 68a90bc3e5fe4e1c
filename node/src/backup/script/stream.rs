//! A stream as commands: its groups with their pending entries, its entries, and its counters.
//!
//! XCLAIM takes only entries that exist, but a pending entry may be gone. So each is claimed as a
//! *stand-in*, and the stream is emptied again before its true entries come. That way, no part has
//! to wait for another. Only the times at which consumers were last seen are lost, because no
//! command sets them.

use driftless_core::rdb::{Holder, Pending, StreamId, StreamPart, StreamState};

use super::{ELEMENTS, Fault, Script};

/// How far a stream is.
#[derive(Debug, Default)]
pub(super) struct Progress {
    state: StreamState,
    exists: bool,
    /// The name, the last id and the count of read entries of each group that has such a count.
    counts: Vec<(Vec<u8>, StreamId, u64)>,
    stand_ins: usize,
    last_stand_in: StreamId,
}

impl Script<'_, '_> {
    /// Adds the next part of a stream.
    pub(in crate::backup) fn stream_part(&mut self, part: StreamPart<'_>) -> Result<(), Fault> {
        self.begin()?;
        let stream = self.stream();
        match part {
            StreamPart::State(state) => {
                stream.state = state;
                Ok(())
            }
            StreamPart::Group(group) => {
                let count = |count| (group.name.to_vec(), group.last_id, count);
                stream.counts.extend(group.entries_read.map(count));
                stream.exists = true;
                self.command("XGROUP CREATE", &[group.name, &text(group.last_id), b"MKSTREAM"])
            }
            StreamPart::Consumer(group, consumer) => {
                self.command("XGROUP CREATECONSUMER", &[group, consumer.name])
            }
            StreamPart::Pending(holder, entry) => self.claim(holder, entry),
            StreamPart::Held(..) => Ok(()),
            StreamPart::Entry(id, fields) => {
                stream.exists = true;
                self.remove_stand_ins()?;
                let id = [text(id)];
                self.command("XADD", &id.iter().chain(fields.as_flattened()).collect::<Vec<_>>())
            }
        }
    }

    /// Emits the last commands of the stream, if the value is one.
    pub(super) fn finish_stream(&mut self) -> Result<(), Fault> {
        if self.progress.stream.is_none() {
            return Ok(());
        }
        self.remove_stand_ins()?;
        let Progress { state, exists, counts, .. } = std::mem::take(self.stream());
        if !exists {
            self.command("XGROUP CREATE", &["none", "0", "MKSTREAM"])?;
            self.command("XGROUP DESTROY", &["none"])?;
        }
        let last = text(state.last_id);
        let added = number(state.entries_added);
        let deleted = text(state.max_deleted_id);
        self.command("XSETID", &[&last[..], b"ENTRIESADDED", &added, b"MAXDELETEDID", &deleted])?;
        // A group cannot have read more entries than were added, so its count comes last.
        counts.into_iter().try_for_each(|(name, last_id, count)| {
            let rest = [name, text(last_id), b"ENTRIESREAD".to_vec(), number(count)];
            self.command("XGROUP SETID", &rest)
        })
    }

    fn claim(
        &mut self,
        Holder { group, consumer }: Holder<'_>,
        entry: Pending,
    ) -> Result<(), Fault> {
        self.add_stand_in(entry.id)?;
        let id = text(entry.id);
        let count = number(entry.deliveries);
        let Some(consumer) = consumer else {
            let rest = [group, b"FAIL", b"IDS", b"1", &id, b"RETRYCOUNT", &count, b"FORCE"];
            return self.command("XNACK", &rest);
        };
        let time = number(entry.delivered_at);
        let options: [&[u8]; 6] = [b"TIME", &time, b"RETRYCOUNT", &count, b"FORCE", b"JUSTID"];
        self.command("XCLAIM", &[&[group, consumer, b"0", &id][..], &options].concat())
    }

    fn add_stand_in(&mut self, id: StreamId) -> Result<(), Fault> {
        let stream = self.stream();
        if id <= stream.last_stand_in || stream.stand_ins == ELEMENTS {
            self.remove_stand_ins()?;
        }
        let stream = self.stream();
        stream.stand_ins += 1;
        stream.last_stand_in = id;
        self.command("XADD", &[text(id), Vec::new(), Vec::new()])
    }

    /// A trim keeps the pending entries. An empty stream may then go back to the first id.
    fn remove_stand_ins(&mut self) -> Result<(), Fault> {
        if std::mem::take(&mut self.stream().stand_ins) == 0 {
            return Ok(());
        }
        self.command("XTRIM", &["MAXLEN", "0"])?;
        self.command("XSETID", &["0-0"])
    }

    fn stream(&mut self) -> &mut Progress {
        self.progress.stream.get_or_insert_default()
    }
}

fn text(id: StreamId) -> Vec<u8> {
    format!("{}-{}", id.millis, id.sequence).into_bytes()
}

fn number(number: u64) -> Vec<u8> {
    number.to_string().into_bytes()
}
