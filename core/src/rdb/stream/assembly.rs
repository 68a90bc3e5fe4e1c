//! Writing a stream that is too large for memory.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

use crate::bytes::Malformed;
use crate::rdb::stream::write::{
    bytes_of, put_consumer, put_group_head, put_pending, put_producers,
};
use crate::rdb::{
    Consumer, ConsumerGroup, Form, StreamId, StreamPart, StreamState, StreamWriter, ensure,
    put_length,
};

/// Turns the parts of a stream into its body.
///
/// The body has counts before the things that they count, and its form is known only at the end. So
/// the caller stores the *bulk*: all nodes, pending entries and ids. It then gets the order in
/// which ranges of the bulk make up the body.
#[derive(Debug, Default)]
pub struct StreamAssembly {
    entries: StreamWriter<'static>,
    state: StreamState,
    groups: BTreeMap<Vec<u8>, GroupDraft>,
    nodes: Run,
    /// Bytes of the bulk so far.
    len: u64,
}

/// Some bytes of a body, and the range of the bulk that follows them.
pub type Section = (Vec<u8>, Range<u64>);

#[derive(Debug, Default)]
struct GroupDraft {
    last_id: StreamId,
    entries_read: Option<u64>,
    pending: Run,
    /// By name: when each last asked, when it last got an entry, and its ids.
    consumers: BTreeMap<Vec<u8>, (u64, Option<u64>, Run)>,
    released: Run,
}

/// Things of one kind that are neighbours in the bulk.
#[derive(Debug, Default)]
struct Run {
    count: u64,
    range: Range<u64>,
}

impl StreamAssembly {
    /// Takes the next part, and appends to the bulk.
    pub fn take(&mut self, part: StreamPart<'_>, bulk: &mut Vec<u8>) -> Result<(), Malformed> {
        let before = bulk.len();
        let run = match part {
            StreamPart::State(state) => {
                self.state = state;
                return Ok(());
            }
            StreamPart::Group(ConsumerGroup { name, last_id, entries_read }) => {
                self.groups
                    .insert(name.to_vec(), GroupDraft { last_id, entries_read, ..<_>::default() });
                return Ok(());
            }
            StreamPart::Consumer(group, Consumer { name, seen_at, active_at }) => {
                let consumers = &mut self.groups.get_mut(group).ok_or(Malformed)?.consumers;
                consumers.insert(name.to_vec(), (seen_at, active_at, Run::default()));
                return Ok(());
            }
            StreamPart::Pending(holder, pending) => {
                put_pending(bulk, &pending);
                &mut self.groups.get_mut(holder.group).ok_or(Malformed)?.pending
            }
            StreamPart::Held(holder, id) => {
                bulk.extend(bytes_of(id));
                let group = self.groups.get_mut(holder.group).ok_or(Malformed)?;
                match holder.consumer {
                    Some(name) => &mut group.consumers.get_mut(name).ok_or(Malformed)?.2,
                    None => &mut group.released,
                }
            }
            StreamPart::Entry(id, fields) => {
                self.entries.entry(id, fields);
                self.entries.move_nodes(bulk);
                &mut self.nodes
            }
        };
        if run.count == 0 {
            run.range.start = self.len;
        } else {
            ensure(run.range.end == self.len)?;
        }
        self.len += (bulk.len() - before) as u64;
        run.range.end = self.len;
        run.count += 1;
        Ok(())
    }

    /// The form and the sections of the body. Without `keeps_active_times`, the time at which a
    /// consumer last got an entry is left out if only that would need a later form.
    pub fn finish(mut self, keeps_active_times: bool) -> (Form, Vec<Section>) {
        let groups = || self.groups.values();
        let mut consumers = groups().flat_map(|group| group.consumers.values());
        let has_active_times = consumers.any(|(seen, active, _)| *active != Some(*seen));
        let form = self.entries.oldest_form(
            self.state,
            !self.groups.is_empty(),
            has_active_times && keeps_active_times,
            groups().any(|group| group.released.count > 0),
        );
        let mut sections = Vec::new();
        let mut end_section = |out: &mut Vec<u8>, Run { count, range }| {
            put_length(out, count);
            sections.push((core::mem::take(out), range));
        };
        let out = &mut Vec::new();
        end_section(out, Run { count: self.entries.close_nodes(), ..self.nodes });
        self.entries.put_entries(self.state, form, out);
        put_length(out, self.groups.len() as u64);
        for (name, GroupDraft { last_id, entries_read, pending, consumers, released }) in
            self.groups
        {
            put_group_head(out, &ConsumerGroup { name: &name, last_id, entries_read });
            end_section(out, pending);
            put_length(out, consumers.len() as u64);
            for (name, (seen_at, active_at, held)) in consumers {
                put_consumer(out, form, &Consumer { name: &name, seen_at, active_at });
                end_section(out, held);
            }
            if form >= Form::Stream5 {
                end_section(out, released);
            }
        }
        put_producers(out, form);
        sections.push((core::mem::take(out), 0..0));
        (form, sections)
    }
}
