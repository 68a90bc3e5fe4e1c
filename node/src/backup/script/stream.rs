//! A stream as commands: its entries, its counters, and its groups with their pending entries.
//!
//! Only the times at which consumers were last seen are lost, because no command sets them.

use std::collections::BTreeSet;

use driftless_core::rdb::{Form, Pending, Piece, Sink, StreamId, StreamState};

use super::{Fault, Script, Survey, allow, decode};

/// Emits the commands that create a stream.
pub(super) fn add(script: &mut Script<'_, '_>, form: Form, body: &[u8]) -> Result<(), Fault> {
    let mut pending = BTreeSet::new();
    let mut survey = Survey(|piece: Piece<'_>| {
        if let Piece::Pending(entry) | Piece::Released(entry) = piece {
            pending.insert(entry.id);
        }
    });
    decode(form, body, &mut survey)?;
    let mut stream = Stream {
        script,
        pending,
        entries: 0,
        trimmed: 0,
        deleted: Vec::new(),
        state: StreamState::default(),
        groups: Vec::new(),
        consumer: Vec::new(),
    };
    decode(form, body, &mut stream)?;
    stream.finish()
}

/// XCLAIM takes only entries that exist. So pending entries that are gone come back for a moment.
struct Stream<'s, 'a, 'e> {
    script: &'s mut Script<'a, 'e>,
    /// The pending ids behind the latest entry.
    pending: BTreeSet<StreamId>,
    /// The number of entries that stay.
    entries: usize,
    /// The number of entries that have come back before the first one that stays.
    trimmed: usize,
    /// The entries that have come back behind it.
    deleted: Vec<StreamId>,
    state: StreamState,
    /// The name, the last id and the count of read entries of each group.
    groups: Vec<(Vec<u8>, StreamId, Option<u64>)>,
    consumer: Vec<u8>,
}

impl Stream<'_, '_, '_> {
    /// Brings back the pending entries before an id, or all that are left.
    fn bring_back(&mut self, before: Option<StreamId>) -> Result<(), Fault> {
        while let Some(&id) = self.pending.first().filter(|id| before.is_none_or(|it| **id < it)) {
            self.pending.remove(&id);
            self.script.command("XADD", &[text(id), Vec::new(), Vec::new()])?;
            if self.entries == 0 {
                self.trimmed += 1;
            } else {
                self.deleted.push(id);
            }
        }
        Ok(())
    }

    fn claim(&mut self, consumer: &[u8], entry: Pending) -> Result<(), Fault> {
        let (group, ..) = self.groups.last().ok_or(Fault::Malformed)?;
        let id = text(entry.id);
        let time = number(entry.delivered_at);
        let count = number(entry.deliveries);
        let options: [&[u8]; 6] = [b"TIME", &time, b"RETRYCOUNT", &count, b"FORCE", b"JUSTID"];
        self.script.command("XCLAIM", &[&[&group[..], consumer, b"0", &id][..], &options].concat())
    }

    fn finish(self) -> Result<(), Fault> {
        let Self { script, entries, trimmed, deleted, state, groups, .. } = self;
        if entries == 0 && groups.is_empty() {
            script.command("XGROUP CREATE", &["none", "0", "MKSTREAM"])?;
            script.command("XGROUP DESTROY", &["none"])?;
        }
        if trimmed > 0 {
            script.command("XTRIM", &["MAXLEN", &(entries + deleted.len()).to_string()])?;
        }
        deleted.into_iter().try_for_each(|id| script.command("XDEL", &[text(id)]))?;
        let last = text(state.last_id);
        let added = number(state.entries_added);
        let deleted = text(state.max_deleted_id);
        script
            .command("XSETID", &[&last[..], b"ENTRIESADDED", &added, b"MAXDELETEDID", &deleted])?;
        // A group cannot have read more entries than were added, so its count comes last.
        for (name, last_id, entries_read) in groups {
            if let Some(count) = entries_read {
                let rest = [name, text(last_id), b"ENTRIESREAD".to_vec(), number(count)];
                script.command("XGROUP SETID", &rest)?;
            }
        }
        Ok(())
    }
}

impl Sink for Stream<'_, '_, '_> {
    type Error = Fault;

    fn take(&mut self, piece: Piece<'_>) -> Result<(), Fault> {
        match piece {
            Piece::Entry(id, fields) => {
                self.bring_back(Some(id))?;
                self.pending.remove(&id);
                self.entries += 1;
                let words = fields.pairs().flatten().map(|word| word.to_vec());
                self.script
                    .command("XADD", &[text(id)].into_iter().chain(words).collect::<Vec<_>>())
            }
            Piece::Stream(state) => {
                self.state = state;
                self.bring_back(None)
            }
            Piece::ConsumerGroup(group) => {
                self.groups.push((group.name.to_vec(), group.last_id, group.entries_read));
                self.script
                    .command("XGROUP CREATE", &[group.name, &text(group.last_id), b"MKSTREAM"])
            }
            Piece::Consumer(consumer) => {
                self.consumer = consumer.name.to_vec();
                let (group, ..) = self.groups.last().ok_or(Fault::Malformed)?;
                self.script.command("XGROUP CREATECONSUMER", &[&group[..], consumer.name])
            }
            Piece::Pending(entry) => self.claim(&self.consumer.clone(), entry),
            Piece::Released(entry) => {
                let (group, ..) = self.groups.last().ok_or(Fault::Malformed)?;
                let id = text(entry.id);
                let count = number(entry.deliveries);
                self.script.command(
                    "XNACK",
                    &[&group[..], b"FAIL", b"IDS", b"1", &id, b"RETRYCOUNT", &count, b"FORCE"],
                )
            }
            _ => unreachable!("a stream has no other pieces"),
        }
    }

    fn allow(&mut self, bytes: usize) -> Result<(), Fault> {
        allow(bytes)
    }
}

fn text(id: StreamId) -> Vec<u8> {
    format!("{}-{}", id.millis, id.sequence).into_bytes()
}

fn number(number: u64) -> Vec<u8> {
    number.to_string().into_bytes()
}
