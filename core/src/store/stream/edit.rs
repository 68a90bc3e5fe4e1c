//! Changing a stream.

use alloc::vec::Vec;

use crate::store::Edit;
use crate::store::stream::record::{
    self, CONSUMER, CONSUMER_NAME, GROUP, OWNED, PENDING, Record, SHAPE,
};
use crate::store::stream::{Consumer, ConsumerGroup, Pending, Stream, StreamHead, StreamId};
use crate::time::WallTime;

/// Most shapes of a stream. Further lists of fields are stored in their entries.
const SHAPES: usize = 32;
/// Most bytes of the fields of a shape, which may outlast its entries.
const SHAPE_BYTES: usize = 1024;
/// The last millisecond of a shape is rounded up to these bits, so few entries have to move it.
const SHAPE_LASTS: u64 = (1 << 12) - 1;

/// A stream that a command may change.
#[derive(Debug)]
pub(crate) struct StreamEdit<'e, 'c>(&'e mut Edit<'c>);

impl<'e, 'c> StreamEdit<'e, 'c> {
    /// Begins to change a collection of the kind stream. An empty one becomes an empty stream.
    pub(crate) fn new(records: &'e mut Edit<'c>) -> Self {
        if records.items().is_empty() {
            records.put(&Record::of_head(StreamHead::default()));
        }
        Self(records)
    }

    /// The stream.
    pub(crate) fn stream(&self) -> Stream<'_> {
        Stream::of(self.0.items())
    }

    /// Changes the head.
    pub(crate) fn change_head(&mut self, change: impl FnOnce(&mut StreamHead)) {
        let mut head = self.stream().head();
        change(&mut head);
        self.0.put(&Record::of_head(head));
    }

    /// Adds an entry of fields with their values. Its id must be above the last id of the head.
    pub(crate) fn add<'w>(
        &mut self,
        id: StreamId,
        pairs: impl Iterator<Item = [&'w [u8]; 2]> + Clone,
    ) {
        self.change_head(|head| {
            assert!(id > head.last_id, "the ids of a stream rise");
            head.last_id = id;
            head.entries_added = head.entries_added.wrapping_add(1);
        });
        let shape = self.shape_for(id, pairs.clone().map(|[field, _]| field));
        self.0.put(&Record::of_entry(id, shape, pairs));
    }

    /// Removes an entry, as XDEL does. Returns whether it existed.
    pub(crate) fn remove(&mut self, id: StreamId) -> bool {
        let existed = self.trim_one(id);
        if existed {
            self.change_head(|head| head.max_deleted_id = head.max_deleted_id.max(id));
        }
        existed
    }

    /// Removes an entry and leaves the head as it is. Returns whether it existed.
    pub(crate) fn trim_one(&mut self, id: StreamId) -> bool {
        self.0.remove(&Record::new().id(id))
    }

    /// Removes the first `count` entries.
    pub(crate) fn trim(&mut self, count: usize) {
        if count > 0 {
            let start = self.stream().start();
            self.0.remove_at(start..start + count);
        }
    }

    /// Adds a group. No other one may have its name.
    pub(crate) fn add_group(
        &mut self,
        name: &[u8],
        last_id: StreamId,
        entries_read: Option<u64>,
    ) -> ConsumerGroup {
        let group = ConsumerGroup { number: self.next_number(), last_id, entries_read };
        self.set_group(name, group);
        group
    }

    /// Stores the changes of the group with this name.
    pub(crate) fn set_group(&mut self, name: &[u8], group: ConsumerGroup) {
        self.0.put(&Record::of_group(name, group));
    }

    /// Removes the group with this name, with its consumers and pending entries.
    pub(crate) fn remove_group(&mut self, name: &[u8], group: ConsumerGroup) {
        self.0.remove_at(self.stream().within(group));
        self.0.remove(&Record::new().byte(GROUP).name(name));
    }

    /// Adds a consumer to a group. No other one of the group may have its name.
    pub(crate) fn add_consumer(
        &mut self,
        group: ConsumerGroup,
        name: &[u8],
        now: WallTime,
    ) -> Consumer {
        let group = group.number;
        let number = self.next_number();
        let consumer = Consumer { group, number, seen_at: now, active_at: None };
        self.0.put(&Record::within(group, CONSUMER_NAME).number(number).rest(name));
        self.set_consumer(name, consumer);
        consumer
    }

    /// Stores the changes of the consumer with this name.
    pub(crate) fn set_consumer(&mut self, name: &[u8], consumer: Consumer) {
        self.0.put(&Record::of_consumer(name, consumer));
    }

    /// Removes the consumer with this name, and its pending entries.
    pub(crate) fn remove_consumer(&mut self, name: &[u8], consumer: Consumer) {
        let Consumer { group, number, .. } = consumer;
        let owned = || Record::within(group, OWNED).number(number);
        let ranks = self.stream().with_ids(owned, StreamId::MIN, StreamId::MAX);
        let ids: Vec<_> = self.0.items().range(ranks.clone()).filter_map(record::owned).collect();
        self.0.remove_at(ranks);
        for id in ids {
            self.0.remove(&Record::within(group, PENDING).id(id));
        }
        self.0.remove(&Record::within(group, CONSUMER_NAME).number(number));
        self.0.remove(&Record::within(group, CONSUMER).name(name));
    }

    /// Makes an id pending for a consumer. Another consumer of its group loses it.
    pub(crate) fn assign(
        &mut self,
        consumer: Consumer,
        id: StreamId,
        delivered_at: WallTime,
        deliveries: u64,
    ) {
        let Consumer { group, number: owner, .. } = consumer;
        let pending = Pending { id, owner, delivered_at, deliveries };
        let mut before = None;
        self.0.put_if(&Record::of_pending(group, pending), |old| {
            before = old.and_then(record::pending).map(|old| old.owner);
            true
        });
        if before != Some(owner) {
            if let Some(before) = before {
                self.0.remove(&Record::within(group, OWNED).number(before).id(id));
            }
            self.0.put(&Record::within(group, OWNED).number(owner).id(id));
        }
    }

    /// Makes an id pending without a consumer.
    pub(crate) fn release(&mut self, group: ConsumerGroup, id: StreamId, deliveries: u64) {
        self.assign(group.nobody(), id, WallTime(0), deliveries);
    }

    /// Ends the pending state of an id in a group. Returns whether it was pending.
    pub(crate) fn acknowledge(&mut self, group: ConsumerGroup, id: StreamId) -> bool {
        let Some(pending) = self.stream().pending_at(group, id) else { return false };
        self.0.remove(&Record::within(group.number, OWNED).number(pending.owner).id(id));
        self.0.remove(&Record::within(group.number, PENDING).id(id))
    }

    fn next_number(&mut self) -> u64 {
        self.change_head(|head| head.numbered = head.numbered.wrapping_add(1));
        self.stream().head().numbered
    }

    /// The shape with these fields, for a new entry. It may be new, or replace one that no entry
    /// has any more.
    fn shape_for<'w>(
        &mut self,
        id: StreamId,
        fields: impl Iterator<Item = &'w [u8]> + Clone,
    ) -> Option<u64> {
        let records = self.0.items();
        let shapes = || (1..=SHAPES).map_while(|rank| record::shape(records.at(rank)?));
        let same = shapes().find(|(.., own)| own.are(fields.clone()));
        let number = match same {
            Some((number, until, _)) if id.millis <= until => return Some(number),
            Some((number, ..)) => number,
            None if fields.clone().map(|field| 1 + field.len()).sum::<usize>() > SHAPE_BYTES => {
                return None;
            }
            None => {
                let first = self.stream().first_id();
                let unused =
                    shapes().find(|(_, until, _)| first.is_none_or(|it| it.millis > *until));
                let count = shapes().count();
                unused.map(|it| it.0).or((count < SHAPES).then_some(count as u64 + 1))?
            }
        };
        let shape = Record::new().byte(SHAPE).number(number).number(id.millis | SHAPE_LASTS);
        self.0.put(&fields.fold(shape, Record::word));
        Some(number)
    }
}
