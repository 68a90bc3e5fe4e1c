//! Turns the records of a stream into the parts of a backup, one record at a time.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::rdb::{self, Holder, StreamPart, StreamState};
use crate::store::stream::record::{
    self, CONSUMER, CONSUMER_NAME, GROUP, HEAD, PENDING, SHAPE, WITHIN_GROUP,
};
use crate::store::stream::{NOBODY, StreamEntry, Word};
use crate::time::WallTime;

/// What later records of a stream refer to.
#[derive(Debug, Default)]
pub(crate) struct RecordReader {
    /// The records of the shapes, by their numbers.
    shapes: BTreeMap<u64, Vec<u8>>,
    /// The names of the groups and consumers, by their numbers.
    names: BTreeMap<u64, Vec<u8>>,
    /// The latest entry.
    fields: Vec<[Vec<u8>; 2]>,
}

impl RecordReader {
    /// The part in the next record, if it has one. Records must come in their order.
    pub(crate) fn read<'a>(
        &'a mut self,
        record: &'a [u8],
        unix_time: impl Fn(WallTime) -> u64,
    ) -> Result<Option<StreamPart<'a>>, Malformed> {
        Ok(Some(match record[0] {
            HEAD => {
                let head = record::head(record).ok_or(Malformed)?;
                StreamPart::State(StreamState {
                    last_id: head.last_id.into(),
                    max_deleted_id: head.max_deleted_id.into(),
                    entries_added: head.entries_added,
                })
            }
            SHAPE => {
                let (number, ..) = record::shape(record).ok_or(Malformed)?;
                self.shapes.insert(number, record.to_vec());
                return Ok(None);
            }
            GROUP => {
                let (name, group) = record::group(record).ok_or(Malformed)?;
                self.names.insert(group.number, name.to_vec());
                let last_id = group.last_id.into();
                let entries_read = group.entries_read;
                StreamPart::Group(rdb::ConsumerGroup { name, last_id, entries_read })
            }
            WITHIN_GROUP => return self.within_group(record, unix_time),
            _ => self.entry(record).ok_or(Malformed)?,
        }))
    }

    fn within_group<'a>(
        &'a mut self,
        record: &'a [u8],
        unix_time: impl Fn(WallTime) -> u64,
    ) -> Result<Option<StreamPart<'a>>, Malformed> {
        let (group, part) = record::place_in_group(record).ok_or(Malformed)?;
        Ok(Some(match part {
            CONSUMER => {
                let (name, consumer) = record::consumer(record).ok_or(Malformed)?;
                self.names.insert(consumer.number, name.to_vec());
                let seen_at = unix_time(consumer.seen_at);
                let active_at = consumer.active_at.map(unix_time);
                StreamPart::Consumer(self.name(group)?, rdb::Consumer { name, seen_at, active_at })
            }
            CONSUMER_NAME => return Ok(None),
            PENDING => {
                let pending = record::pending(record).ok_or(Malformed)?;
                let entry = rdb::Pending {
                    id: pending.id.into(),
                    delivered_at: if pending.is_released() {
                        0
                    } else {
                        unix_time(pending.delivered_at)
                    },
                    deliveries: pending.deliveries,
                };
                StreamPart::Pending(self.holder(group, pending.owner)?, entry)
            }
            _ => {
                let (owner, id) = record::owner_and_id(record).ok_or(Malformed)?;
                StreamPart::Held(self.holder(group, owner)?, id.into())
            }
        }))
    }

    fn entry(&mut self, record: &[u8]) -> Option<StreamPart<'_>> {
        let (id, shape, values) = record::entry(record)?;
        let fields = match shape.number {
            0 => None,
            number => Some(record::shape(self.shapes.get(&number)?)?.2),
        };
        let entry = StreamEntry { id, fields, values, ends_bare: shape.ends_bare };
        self.fields.clear();
        self.fields.extend(entry.pairs().map(|pair| pair.map(Word::to_vec)));
        Some(StreamPart::Entry(id.into(), &self.fields))
    }

    fn holder(&self, group: u64, owner: u64) -> Result<Holder<'_>, Malformed> {
        let consumer = (owner != NOBODY).then(|| self.name(owner)).transpose()?;
        Ok(Holder { group: self.name(group)?, consumer })
    }

    fn name(&self, number: u64) -> Result<&[u8], Malformed> {
        self.names.get(&number).map(Vec::as_slice).ok_or(Malformed)
    }
}
