//! Writing a stream.

use alloc::vec::Vec;

use crate::bytes::put_u64;
use crate::rdb::packed::Listpack;
use crate::rdb::stream::{NEVER, SAME_NAMES, UNKNOWN};
use crate::rdb::write::put_each;
use crate::rdb::{
    Consumer, ConsumerGroup, Form, Pending, StreamId, StreamState, put_length, put_string,
};

/// A node ends at either of these, as in Redis by default.
const NODE_ENTRIES: i64 = 100;
const NODE_BYTES: usize = 4096;

/// The state of `XADD IDMP` if it was never used: its default limits, and three counts.
const NO_PRODUCERS: [u64; 5] = [100, 100, 0, 0, 0];

/// Collects a stream. Its form is known only at the end.
#[derive(Debug, Default)]
pub struct StreamWriter<'a> {
    /// The complete nodes, and their number.
    nodes: (Vec<u8>, u64),
    open: Option<Node>,
    first_id: Option<StreamId>,
    len: u64,
    /// Each group with its consumers, and its released entries.
    groups: Vec<(ConsumerGroup<'a>, Vec<Owner<'a>>, Vec<Pending>)>,
}

/// A consumer and its pending entries.
type Owner<'a> = (Consumer<'a>, Vec<Pending>);

#[derive(Debug)]
struct Node {
    first: StreamId,
    names: Vec<Vec<u8>>,
    entries: Listpack,
    len: i64,
}

impl<'a> StreamWriter<'a> {
    /// Adds an entry with its names and values. Ids must rise.
    pub fn entry(&mut self, id: StreamId, fields: &[[Vec<u8>; 2]]) {
        let names = || fields.iter().map(|[name, _]| name);
        let new = || Node {
            first: id,
            names: names().cloned().collect(),
            entries: Listpack::new(),
            len: 0,
        };
        let node = self.open.get_or_insert_with(new);
        let entries = &mut node.entries;
        let count = (fields.len() as u64).cast_signed();
        let same_names = names().eq(&node.names);
        entries.push_integer(if same_names { SAME_NAMES } else { 0 });
        entries.push_integer(id.millis.wrapping_sub(node.first.millis).cast_signed());
        entries.push_integer(id.sequence.wrapping_sub(node.first.sequence).cast_signed());
        if !same_names {
            entries.push_integer(count);
        }
        for [name, value] in fields {
            if !same_names {
                entries.push(name);
            }
            entries.push(value);
        }
        entries.push_integer(if same_names { count + 3 } else { 2 * count + 4 });
        node.len += 1;
        if node.len == NODE_ENTRIES || node.entries.bytes_len() >= NODE_BYTES {
            self.close_node();
        }
        self.first_id.get_or_insert(id);
        self.len += 1;
    }

    /// The bytes of its complete nodes. The body has more.
    pub fn bytes_len(&self) -> usize {
        self.nodes.0.len()
    }

    /// Adds a consumer group.
    pub fn group(&mut self, group: ConsumerGroup<'a>) {
        self.groups.push((group, Vec::new(), Vec::new()));
    }

    /// Adds a consumer to the latest group, with its pending entries by id.
    pub fn consumer(&mut self, consumer: Consumer<'a>, pending: Vec<Pending>) {
        self.groups.last_mut().expect("a group comes first").1.push((consumer, pending));
    }

    /// Adds a pending entry without a consumer to the latest group.
    pub(crate) fn released(&mut self, pending: Pending) {
        self.groups.last_mut().expect("a group comes first").2.push(pending);
    }

    /// Appends the body of the stream to `out`, and returns its form.
    pub fn finish(mut self, state: StreamState, out: &mut Vec<u8>) -> Form {
        let mut owners = self.groups.iter().flat_map(|(_, owners, _)| owners);
        let form = self.oldest_form(
            state,
            !self.groups.is_empty(),
            owners.any(|(consumer, _)| consumer.active_at != Some(consumer.seen_at)),
            self.groups.iter().any(|(.., released)| !released.is_empty()),
        );
        put_length(out, self.close_nodes());
        self.put_entries(state, form, out);
        put_each(out, self.groups.len(), self.groups.iter(), |out, (group, owners, released)| {
            put_group(out, form, group, owners, released);
        });
        put_producers(out, form);
        form
    }

    pub(super) fn oldest_form(
        &self,
        state: StreamState,
        has_groups: bool,
        has_active_times: bool,
        has_released: bool,
    ) -> Form {
        let has_all =
            state.entries_added == self.len && state.max_deleted_id == StreamId::default();
        if has_released {
            Form::Stream5
        } else if has_active_times {
            Form::Stream3
        } else if has_all && !has_groups {
            Form::Stream
        } else {
            Form::Stream2
        }
    }

    /// Moves the complete nodes to `out`.
    pub(super) fn move_nodes(&mut self, out: &mut Vec<u8>) {
        out.append(&mut self.nodes.0);
    }

    /// Completes the last node, and returns the number of all.
    pub(super) fn close_nodes(&mut self) -> u64 {
        self.close_node();
        self.nodes.1
    }

    /// Appends the nodes that have not moved, and the state.
    pub(super) fn put_entries(&self, state: StreamState, form: Form, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.nodes.0);
        put_length(out, self.len);
        put_id(out, state.last_id);
        if form >= Form::Stream2 {
            put_id(out, self.first_id.unwrap_or_default());
            put_id(out, state.max_deleted_id);
            put_length(out, state.entries_added);
        }
    }

    fn close_node(&mut self) {
        let Some(Node { first, names, entries, len }) = self.open.take() else { return };
        let mut node = Listpack::new();
        for number in [len, 0, (names.len() as u64).cast_signed()] {
            node.push_integer(number);
        }
        for name in names {
            node.push(&name);
        }
        node.push_integer(0);
        node.append(&entries);
        put_string(&mut self.nodes.0, &bytes_of(first));
        put_string(&mut self.nodes.0, &node.finish());
        self.nodes.1 += 1;
    }
}

fn put_group(
    out: &mut Vec<u8>,
    form: Form,
    group: &ConsumerGroup<'_>,
    owners: &[Owner<'_>],
    released: &[Pending],
) {
    put_group_head(out, group);
    let mut all: Vec<&Pending> =
        owners.iter().flat_map(|(_, pending)| pending).chain(released).collect();
    all.sort_unstable_by_key(|pending| pending.id);
    put_each(out, all.len(), all.into_iter(), put_pending);
    put_each(out, owners.len(), owners.iter(), |out, (consumer, own)| {
        put_consumer(out, form, consumer);
        put_each(out, own.len(), own.iter(), |out, pending| out.extend(bytes_of(pending.id)));
    });
    if form >= Form::Stream5 {
        put_each(out, released.len(), released.iter(), |out, it| out.extend(bytes_of(it.id)));
    }
}

pub(super) fn put_group_head(out: &mut Vec<u8>, group: &ConsumerGroup<'_>) {
    put_string(out, group.name);
    put_id(out, group.last_id);
    put_length(out, group.entries_read.unwrap_or(UNKNOWN));
}

pub(super) fn put_pending(out: &mut Vec<u8>, pending: &Pending) {
    out.extend(bytes_of(pending.id));
    put_u64(out, pending.delivered_at);
    put_length(out, pending.deliveries);
}

pub(super) fn put_consumer(out: &mut Vec<u8>, form: Form, consumer: &Consumer<'_>) {
    put_string(out, consumer.name);
    put_u64(out, consumer.seen_at);
    if form >= Form::Stream3 {
        put_u64(out, consumer.active_at.unwrap_or(NEVER));
    }
}

pub(super) fn put_producers(out: &mut Vec<u8>, form: Form) {
    if form >= Form::Stream4 {
        for number in NO_PRODUCERS {
            put_length(out, number);
        }
    }
}

fn put_id(out: &mut Vec<u8>, id: StreamId) {
    put_length(out, id.millis);
    put_length(out, id.sequence);
}

pub(super) fn bytes_of(id: StreamId) -> [u8; 16] {
    (u128::from(id.millis) << 64 | u128::from(id.sequence)).to_be_bytes()
}
