//! Reading a stream.

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::rdb::packed::Packed;
use crate::rdb::stream::{DELETED, NEVER, SAME_NAMES, UNKNOWN};
use crate::rdb::{
    Chunk, Consumer, ConsumerGroup, EntryFields, Form, Pending, Sink, Source, StreamId,
    StreamState, ensure,
};

/// Reads the body of a stream.
pub(in crate::rdb) fn read<S: Sink>(
    source: &mut Source<'_>,
    form: Form,
    sink: &mut S,
) -> Result<(), S::Error> {
    let mut entries = StreamNodes::default();
    (0..source.length()?).try_for_each(|_| entries.read(source, sink))?;
    let len = source.length()?;
    let last_id = take_id(source)?;
    let mut state = StreamState { last_id, entries_added: len, ..StreamState::default() };
    if form >= Form::Stream2 {
        // The id of the first entry is known already.
        take_id(source)?;
        state.max_deleted_id = take_id(source)?;
        state.entries_added = source.length()?;
    }
    let is_count = (len..=i64::MAX.cast_unsigned()).contains(&state.entries_added);
    ensure(len == entries.count && entries.last <= last_id && is_count)?;
    sink.take(Chunk::Stream(state))?;
    (0..source.length()?).try_for_each(|_| read_group(source, form, sink))?;
    if form >= Form::Stream4 { skip_producers(source, sink) } else { Ok(()) }
}

/// Reads the nodes of a stream, one at a time.
#[derive(Debug, Default)]
pub struct StreamNodes {
    count: u64,
    last: StreamId,
}

impl StreamNodes {
    /// Reads the next node, and passes its live entries to a sink.
    pub fn read<S: Sink>(&mut self, source: &mut Source<'_>, sink: &mut S) -> Result<(), S::Error> {
        let first = id_of(&source.string(sink)?)?;
        let node = source.string(sink)?;
        self.read_node(first, Packed::listpack(&node)?, sink)
    }

    /// The number of live entries so far.
    pub fn count(&self) -> u64 {
        self.count
    }

    fn read_node<S: Sink>(
        &mut self,
        first: StreamId,
        mut node: Packed<'_>,
        sink: &mut S,
    ) -> Result<(), S::Error> {
        let live = node.natural()?;
        let deleted = node.natural()?;
        let shared = node.natural()?;
        let names = node;
        let before = self.count;
        node.skip(shared)?;
        ensure(node.integer()? == 0)?;
        for _ in 0..live + deleted {
            let flags = node.integer()?;
            let millis = first.millis.wrapping_add_signed(node.integer()?);
            let id =
                StreamId { millis, sequence: first.sequence.wrapping_add_signed(node.integer()?) };
            let names = (flags & SAME_NAMES != 0).then_some(names);
            let count = if names.is_some() { shared } else { node.natural()? };
            let fields = EntryFields { count, names, values: node };
            let (words, others) = if names.is_some() { (count, 3) } else { (2 * count, 4) };
            node.skip(words)?;
            ensure(node.natural()? == words + others)?;
            if flags & DELETED == 0 {
                ensure(count > 0 && id > self.last)?;
                self.count += 1;
                self.last = id;
                sink.take(Chunk::Entry(id, fields))?;
            }
        }
        Ok(ensure(node.is_empty() && self.count - before == live)?)
    }
}

fn read_group<S: Sink>(source: &mut Source<'_>, form: Form, sink: &mut S) -> Result<(), S::Error> {
    let name = source.string(sink)?;
    let last_id = take_id(source)?;
    let read = if form >= Form::Stream2 { source.length()? } else { UNKNOWN };
    ensure(read == UNKNOWN || i64::try_from(read).is_ok())?;
    let entries_read = (read != UNKNOWN).then_some(read);
    sink.take(Chunk::ConsumerGroup(ConsumerGroup { name: &name, last_id, entries_read }))?;
    let mut unowned = Unowned::read(source)?;
    for _ in 0..source.length()? {
        let name = source.string(sink)?;
        let seen_at = source.millis()?;
        let active = if form >= Form::Stream3 { source.millis()? } else { seen_at };
        let active_at = (active != NEVER).then_some(active);
        sink.take(Chunk::Consumer(Consumer { name: &name, seen_at, active_at }))?;
        (0..source.length()?).try_for_each(|_| sink.take(Chunk::Pending(unowned.take(source)?)))?;
    }
    if form >= Form::Stream5 {
        (0..source.length()?)
            .try_for_each(|_| sink.take(Chunk::Released(unowned.take(source)?)))?;
    }
    Ok(ensure(unowned.0.iter().all(|(_, is_taken)| *is_taken))?)
}

/// The pending entries of a group by id, and whether each has found its owner.
struct Unowned(Vec<(Pending, bool)>);

impl Unowned {
    fn read(source: &mut Source<'_>) -> Result<Self, Malformed> {
        let mut all = Vec::new();
        for _ in 0..source.length()? {
            let id = id_of(source.bytes(16)?)?;
            let delivered_at = source.millis()?;
            let deliveries = source.length()?;
            all.push((Pending { id, delivered_at, deliveries }, false));
        }
        ensure(all.is_sorted_by(|one, next| one.0.id < next.0.id)).map(|()| Self(all))
    }

    /// The entry whose id comes next in the source. Each has one owner.
    fn take(&mut self, source: &mut Source<'_>) -> Result<Pending, Malformed> {
        let id = id_of(source.bytes(16)?)?;
        let at = self.0.binary_search_by_key(&id, |(pending, _)| pending.id);
        let (pending, is_taken) = &mut self.0[at.map_err(|_| Malformed)?];
        ensure(!core::mem::replace(is_taken, true)).map(|()| *pending)
    }
}

/// Skips what `XADD IDMP` remembers: two limits, the latest ids of each producer, and two counters.
fn skip_producers<S: Sink>(source: &mut Source<'_>, sink: &mut S) -> Result<(), S::Error> {
    source.length()?;
    source.length()?;
    for _ in 0..source.length()? {
        source.string(sink)?;
        for _ in 0..source.length()? {
            source.string(sink)?;
            take_id(source)?;
        }
    }
    source.length()?;
    source.length()?;
    Ok(())
}

/// An id as two lengths.
fn take_id(source: &mut Source<'_>) -> Result<StreamId, Malformed> {
    Ok(StreamId { millis: source.length()?, sequence: source.length()? })
}

/// An id as 16 bytes, the highest first.
fn id_of(bytes: &[u8]) -> Result<StreamId, Malformed> {
    let both = u128::from_be_bytes(bytes.try_into().map_err(|_| Malformed)?);
    Ok(StreamId { millis: (both >> 64) as u64, sequence: both as u64 })
}
