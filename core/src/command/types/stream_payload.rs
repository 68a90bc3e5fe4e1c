//! Streams in the payloads of DUMP and RESTORE.

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::dump::Skew;
use crate::command::edition::Edition;
use crate::command::types::streams::counts::Counts;
use crate::rdb::{self, Chunk, Form, Sink, StreamState, StreamWriter};
use crate::store::{Consumer, ConsumerGroup, Stream, StreamEdit, StreamId, Word};

/// The consumer that gets released entries in the earlier edition of RESTORE.
const NOBODY: &[u8] = b"";

/// Appends the body of a stream to `out`, and returns its form. The body may repeat names that the
/// store has once. So the entries end once the reply no longer `takes` their bytes.
pub(in crate::command) fn put_stream(
    stream: Stream<'_>,
    skew: Skew,
    mut takes: impl FnMut(usize) -> bool,
    out: &mut Vec<u8>,
) -> Form {
    let mut writer = StreamWriter::default();
    for entry in stream.entries(0..stream.len()) {
        let fields: Vec<_> = entry.pairs().map(|pair| pair.map(Word::to_vec)).collect();
        writer.entry(entry.id.into(), &fields);
        if !takes(writer.bytes_len()) {
            break;
        }
    }
    for (name, group) in stream.groups() {
        let last_id = group.last_id.into();
        let entries_read = group.entries_read;
        writer.group(rdb::ConsumerGroup { name, last_id, entries_read });
        for it in stream.pending_of(group.nobody(), StreamId::MIN, StreamId::MAX) {
            writer.released(rdb::Pending {
                id: it.id.into(),
                delivered_at: 0,
                deliveries: it.deliveries,
            });
        }
        for (name, consumer) in stream.consumers(group) {
            let pending = stream.pending_of(consumer, StreamId::MIN, StreamId::MAX);
            let pending = pending.map(|it| rdb::Pending {
                id: it.id.into(),
                delivered_at: skew.unix_time(it.delivered_at),
                deliveries: it.deliveries,
            });
            let seen_at = skew.unix_time(consumer.seen_at);
            let active_at = consumer.active_at.map(|at| skew.unix_time(at));
            writer.consumer(rdb::Consumer { name, seen_at, active_at }, pending.collect());
        }
    }
    let head = stream.head();
    let last_id = head.last_id.into();
    let max_deleted_id = head.max_deleted_id.into();
    writer.finish(StreamState { last_id, max_deleted_id, entries_added: head.entries_added }, out)
}

/// Builds a stream from its chunks.
pub(in crate::command) struct StreamFilling<'e, 'c> {
    new: StreamEdit<'e, 'c>,
    skew: Skew,
    form: Form,
    edition: Edition,
    /// The latest group and consumer.
    group: Option<ConsumerGroup>,
    consumer: Option<Consumer>,
}

impl<'e, 'c> StreamFilling<'e, 'c> {
    pub(in crate::command) fn new(
        new: StreamEdit<'e, 'c>,
        skew: Skew,
        form: Form,
        edition: Edition,
    ) -> Self {
        Self { new, skew, form, edition, group: None, consumer: None }
    }

    fn add_consumer(&mut self, from: rdb::Consumer<'_>) -> Result<Consumer, Malformed> {
        let group = self.group.expect("a group comes before its consumers");
        if self.new.stream().consumer(group, from.name).is_some() {
            return Err(Malformed);
        }
        let mut consumer =
            self.new.add_consumer(group, from.name, self.skew.log_time(from.seen_at));
        consumer.active_at = from.active_at.map(|at| self.skew.log_time(at));
        self.new.set_consumer(from.name, consumer);
        Ok(consumer)
    }

    fn nobody(&mut self) -> Result<Consumer, Malformed> {
        let known = self.group.and_then(|group| self.new.stream().consumer(group, NOBODY));
        let new = rdb::Consumer { name: NOBODY, seen_at: 0, active_at: None };
        known.map_or_else(|| self.add_consumer(new), Ok)
    }

    fn assign(&mut self, consumer: Consumer, pending: rdb::Pending) {
        let delivered_at = self.skew.log_time(pending.delivered_at);
        self.new.assign(consumer, pending.id.into(), delivered_at, pending.deliveries);
    }
}

impl Sink for StreamFilling<'_, '_> {
    type Error = Malformed;

    fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Malformed> {
        match chunk {
            Chunk::Entry(id, fields) => {
                let pairs: Vec<_> = fields.pairs().collect();
                self.new.add(id.into(), pairs.iter().map(|[name, value]| [&**name, &**value]));
            }
            Chunk::Stream(state) => self.new.change_head(|head| {
                head.last_id = state.last_id.into();
                head.max_deleted_id = state.max_deleted_id.into();
                head.entries_added = state.entries_added;
            }),
            Chunk::ConsumerGroup(rdb::ConsumerGroup { name, last_id, entries_read }) => {
                if self.new.stream().group(name).is_some() {
                    return Err(Malformed);
                }
                // The oldest form has no such count, and Redis derives it.
                let entries_read = match (self.form, self.edition) {
                    (Form::Stream, Edition::Current) => {
                        Counts::of(self.new.stream()).added_up_to(last_id.into())
                    }
                    _ => entries_read,
                };
                self.group = Some(self.new.add_group(name, last_id.into(), entries_read));
            }
            Chunk::Consumer(consumer) => self.consumer = Some(self.add_consumer(consumer)?),
            Chunk::Pending(pending) => {
                self.assign(self.consumer.expect("a consumer comes before its entries"), pending);
            }
            Chunk::Released(pending) if self.edition == Edition::Current => {
                let group = self.group.expect("a group comes before its entries");
                self.new.release(group, pending.id.into(), pending.deliveries);
            }
            Chunk::Released(pending) => {
                let nobody = self.nobody()?;
                self.assign(nobody, pending);
            }
            _ => unreachable!("the first reading found a stream"),
        }
        Ok(())
    }
}

impl From<StreamId> for rdb::StreamId {
    fn from(StreamId { millis, sequence }: StreamId) -> Self {
        Self { millis, sequence }
    }
}

impl From<rdb::StreamId> for StreamId {
    fn from(rdb::StreamId { millis, sequence }: rdb::StreamId) -> Self {
        Self { millis, sequence }
    }
}
