//! A replica that ends a counter removes its deadline, but no increments that it has not seen (R9).
//! If nobody has extended the key, those have expired too, and would live on without a deadline.
//! Their writer knows that, so it removes its slot when it learns of the end.

use alloc::vec::Vec;

use crate::crdt::delta::Dots;
use crate::crdt::record::{Cell, Form, Record, Records};
use crate::crdt::rules::{Source, State};
use crate::crdt::write::Writer;
use crate::ids::{Key, Keyspace};
use crate::time::{Stamp, WallTime};

/// A counter whose deadline another replica has removed.
#[derive(Debug)]
pub(super) struct Orphan {
    keyspace: Keyspace,
    name: Vec<u8>,
    deadline: WallTime,
    /// The time of the record with that deadline.
    time: Stamp,
    source: Source,
}

impl Orphan {
    /// The orphan that a delta of a peer makes of the cell of a key, if any.
    pub(super) fn of(
        (key, mut cell): (Key<'_>, Records<'_>),
        (mut removed, new): (Dots<'_>, Option<Record<'_>>),
        source: Source,
    ) -> Option<Self> {
        let last = cell.filter(|record| record.form() != Form::Slot).last()?;
        let (keyspace, deadline, time) = (key.keyspace, last.deadline()?, last.rank().time);
        let is_orphan = new.is_none_or(|new| new.form() == Form::Tombstone)
            && removed.any(|dot| dot == last.dot())
            && cell.any(|record| record.form() == Form::Slot);
        is_orphan.then(|| Self { keyspace, name: key.name.to_vec(), deadline, time, source })
    }

    /// Removes the slot of the writer's actor, if it has expired by the writer's time.
    pub(super) fn end(&self, writer: &mut Writer<'_>) {
        let (key, actor) =
            (Key { keyspace: self.keyspace, name: &self.name }, writer.batch.actor());
        writer.state.finish_purges_of(key);
        // A piece does not say why a record went. A later one may have replaced it.
        let is_later = |it: Record<'_>| it.form() != Form::Slot && it.rank().time > self.time;
        let is_replaced =
            self.source == Source::Piece && writer.state.shelf.cell(Cell::Key(key)).any(is_later);
        let has_expired = |it: Record<'_>| {
            it.form() == Form::Slot
                && it.dot().actor == actor
                && it.rank().time.wall() < self.deadline
        };
        if self.deadline <= writer.now
            && !is_replaced
            && writer.remove(Cell::Key(key), has_expired) > 0
        {
            let State { view, shelf, .. } = writer.state;
            view.show(key, None, shelf);
        }
    }
}
