//! Reading a stream.

use core::ops::Range;

use crate::store::stream::record::{
    self, CONSUMER, CONSUMER_NAME, END, GROUP, OWNED, PENDING, Parts, Record, WITHIN_GROUP,
};
use crate::store::stream::{Consumer, ConsumerGroup, Pending, StreamHead, StreamId, Word};
use crate::store::{Items, Type};

const SOUND: &str = "the records of a stream are well formed";

/// A stream. The *rank* of an entry is the number of entries before it.
#[derive(Clone, Copy, Debug)]
pub struct Stream<'a>(Items<'a>);

/// An entry of a stream.
#[derive(Clone, Debug)]
pub struct StreamEntry<'a> {
    /// Its id.
    pub id: StreamId,
    /// The fields, if a shape has them. Else they stand between the values.
    pub(super) fields: Option<Parts<'a>>,
    pub(super) values: Parts<'a>,
    pub(super) ends_bare: bool,
}

impl<'a> StreamEntry<'a> {
    /// Its fields, each with its value.
    pub fn pairs(&self) -> impl Iterator<Item = [Word<'a>; 2]> + Clone + use<'a> {
        let Self { mut fields, mut values, ends_bare, .. } = self.clone();
        core::iter::from_fn(move || {
            let field = fields.as_mut().unwrap_or(&mut values).next()?;
            let is_bare = ends_bare && fields.as_ref().is_some_and(|rest| rest.0.is_empty());
            Some([field, if is_bare { Word::Bytes(values.0) } else { values.next()? }])
        })
    }
}

impl<'a> Stream<'a> {
    /// The stream whose records these items are.
    pub fn of(items: Items<'a>) -> Self {
        assert!(items.value_type() == Type::Stream, "only a stream has records");
        Self(items)
    }

    /// What it remembers of entries that may be gone.
    pub fn head(self) -> StreamHead {
        self.0.at(0).and_then(record::head).unwrap_or_default()
    }

    /// The number of its entries.
    pub fn len(self) -> usize {
        self.0.len() - self.start()
    }

    /// Whether it has no entries.
    pub fn is_empty(self) -> bool {
        self.last_id().is_none()
    }

    /// The id of the first entry.
    pub(crate) fn first_id(self) -> Option<StreamId> {
        self.0.at(self.start()).and_then(record::entry).map(|(id, ..)| id)
    }

    /// The id of the last entry.
    pub fn last_id(self) -> Option<StreamId> {
        self.0.at(self.0.len().checked_sub(1)?).and_then(record::entry).map(|(id, ..)| id)
    }

    /// The ranks of the entries from one id up to another, both included.
    pub(crate) fn ranks(self, first: StreamId, last: StreamId) -> Range<usize> {
        let start = self.start();
        let rank = |id| self.0.rank_by_name(&Record::new().id(id));
        let from = if first == StreamId::MIN { start } else { rank(first) };
        let end = last.next().map_or_else(|| self.0.len(), rank);
        from - start..end.max(from) - start
    }

    /// The ranks of the entries behind an id.
    pub(crate) fn ranks_after(self, id: StreamId) -> Range<usize> {
        id.next().map_or(0..0, |next| self.ranks(next, StreamId::MAX))
    }

    /// The entries with these ranks.
    pub fn entries(
        self,
        ranks: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = StreamEntry<'a>> + ExactSizeIterator {
        let start = self.start();
        let mut known = (0, None);
        let records = self.0.range(start + ranks.start..start.saturating_add(ranks.end));
        records.map(move |record| {
            let (id, shape, values) = record::entry(record).expect(SOUND);
            if shape.number != known.0 {
                known = (shape.number, self.fields_of(shape.number));
            }
            StreamEntry { id, fields: known.1.clone(), values, ends_bare: shape.ends_bare }
        })
    }

    /// The entry with an id.
    pub fn entry(self, id: StreamId) -> Option<StreamEntry<'a>> {
        let (id, shape, values) = record::entry(self.0.get(&Record::new().id(id))?)?;
        Some(StreamEntry {
            id,
            fields: self.fields_of(shape.number),
            values,
            ends_bare: shape.ends_bare,
        })
    }

    /// Its groups, in the order of their names.
    pub fn groups(self) -> impl ExactSizeIterator<Item = (&'a [u8], ConsumerGroup)> {
        let records = self.0.range(self.between(&[GROUP], &[WITHIN_GROUP]));
        records.map(|record| record::group(record).expect(SOUND))
    }

    /// The group with a name.
    pub fn group(self, name: &[u8]) -> Option<ConsumerGroup> {
        Some(record::group(self.0.get(&Record::new().byte(GROUP).name(name))?)?.1)
    }

    /// The consumers of a group, in the order of their names.
    pub fn consumers(
        self,
        group: ConsumerGroup,
    ) -> impl ExactSizeIterator<Item = (&'a [u8], Consumer)> + Clone {
        let [from, to] = [CONSUMER, CONSUMER_NAME].map(|part| Record::within(group.number, part));
        self.0.range(self.between(&from, &to)).map(|it| record::consumer(it).expect(SOUND))
    }

    /// The consumer with a name.
    pub fn consumer(self, group: ConsumerGroup, name: &[u8]) -> Option<Consumer> {
        Some(record::consumer(self.0.get(&Record::within(group.number, CONSUMER).name(name))?)?.1)
    }

    /// The pending entries of a group from one id up to another, both included.
    pub fn pending(
        self,
        group: ConsumerGroup,
        first: StreamId,
        last: StreamId,
    ) -> impl DoubleEndedIterator<Item = Pending> + ExactSizeIterator + Clone + use<'a> {
        let ranks = self.with_ids(|| Record::within(group.number, PENDING), first, last);
        self.0.range(ranks).map(|record| record::pending(record).expect(SOUND))
    }

    /// The same, of one consumer.
    pub fn pending_of(
        self,
        consumer: Consumer,
        first: StreamId,
        last: StreamId,
    ) -> impl ExactSizeIterator<Item = Pending> + Clone + use<'a> {
        let Consumer { group, number: owner, seen_at, .. } = consumer;
        let ranks = self.with_ids(|| Record::within(group, OWNED).number(owner), first, last);
        self.0.range(ranks).map(move |record| {
            let id = record::owned(record).expect(SOUND);
            // Only a stream that is copied in part lacks the record.
            let missing = Pending { id, owner, delivered_at: seen_at, deliveries: 0 };
            self.pending_in(group, id).unwrap_or(missing)
        })
    }

    /// The pending entry of a group with an id.
    pub(crate) fn pending_at(self, group: ConsumerGroup, id: StreamId) -> Option<Pending> {
        self.pending_in(group.number, id)
    }

    /// The name of the consumer that has a pending entry.
    pub fn owner(self, group: ConsumerGroup, pending: Pending) -> &'a [u8] {
        let name = Record::within(group.number, CONSUMER_NAME).number(pending.owner);
        self.0.get(&name).map_or(&[], |record| &record[name.len()..])
    }

    /// The consumers that have pending entries, oldest first, each with the number of these.
    pub(crate) fn owners(self, group: ConsumerGroup) -> impl Iterator<Item = (&'a [u8], usize)> {
        let end_of = move |owner| {
            self.0.rank_by_name(&Record::within(group.number, OWNED).number(owner).byte(END))
        };
        let mut rest = end_of(group.nobody().number)..self.within(group).end;
        core::iter::from_fn(move || {
            let first = rest.next()?;
            let pending = self.pending_at(group, record::owned(self.0.at(first)?)?)?;
            rest.start = end_of(pending.owner).max(rest.start);
            Some((self.owner(group, pending), rest.start - first))
        })
    }

    /// The number of records that belong to a group.
    pub fn records_of(self, group: ConsumerGroup) -> usize {
        self.within(group).len()
    }

    /// The ranks of those records among all.
    pub(super) fn within(self, group: ConsumerGroup) -> Range<usize> {
        self.between(&Record::within(group.number, CONSUMER), &Record::within(group.number, END))
    }

    /// The rank of the first entry among all records.
    pub(super) fn start(self) -> usize {
        self.0.before_entries()
    }

    fn pending_in(self, group: u64, id: StreamId) -> Option<Pending> {
        record::pending(self.0.get(&Record::within(group, PENDING).id(id))?)
    }

    fn fields_of(self, shape: u64) -> Option<Parts<'a>> {
        // The shapes follow the head, without gaps.
        let found = record::shape(self.0.at(usize::try_from(shape).ok()?)?);
        found.map(|(.., fields)| fields)
    }

    /// The ranks of the records whose names end with an id in a range.
    pub(super) fn with_ids(
        self,
        prefix: impl Fn() -> Record,
        first: StreamId,
        last: StreamId,
    ) -> Range<usize> {
        let end = last.next().map_or_else(|| prefix().byte(END), |next| prefix().id(next));
        self.between(&prefix().id(first), &end)
    }

    fn between(self, from: &[u8], to: &[u8]) -> Range<usize> {
        let start = self.0.rank_by_name(from);
        start..self.0.rank_by_name(to).max(start)
    }
}
