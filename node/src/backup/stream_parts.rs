//! Cuts the body of a stream, in the format of Redis, into parts.
//!
//! The body has its entries before its groups, and the parts have them last. So it is read twice.
//! Memory holds one node of entries at a time.

use std::io::Read;

use driftless_core::rdb::{
    Chunk, Consumer, ConsumerGroup, Form, Holder, Pending, Sink, Source, StreamId, StreamNodes,
    StreamPart, StreamState,
};

use crate::backup::frame::Framer;
use crate::backup::script::{Fault, allow};
use crate::backup::spool::Spool;

/// Bytes of an id, and of a row of [`PendingTable`].
const ID: usize = 16;
const ROW: usize = ID + 16;
/// The number of entries that a group has read, if that is unknown.
const UNKNOWN: u64 = u64::MAX;

type Take<'t> = dyn FnMut(StreamPart<'_>) -> Result<(), Fault> + 't;

/// Passes on the parts that commands need. `open` gives the body from its first byte on.
pub(super) fn each<R: Read>(
    form: Form,
    open: impl Fn() -> R,
    take: &mut Take<'_>,
) -> Result<(), Fault> {
    let len = state_and_groups(&mut Framer::new(&mut open()), form, take)?;
    if entries(&mut Framer::new(&mut open()), take)? == len {
        Ok(())
    } else {
        Err(Fault::Malformed)
    }
}

/// Returns the number of entries that the body claims.
fn state_and_groups(body: &mut Framer<'_>, form: Form, take: &mut Take<'_>) -> Result<u64, Fault> {
    body.each(Framer::node)?;
    let len = body.length()?;
    let mut state = StreamState { last_id: id(body)?, entries_added: len, ..<_>::default() };
    if form >= Form::Stream2 {
        let _first = id(body)?;
        state.max_deleted_id = id(body)?;
        state.entries_added = body.length()?;
    }
    take(StreamPart::State(state))?;
    (0..body.length()?).try_for_each(|_| group(body, form, take))?;
    Ok(len)
}

fn group(body: &mut Framer<'_>, form: Form, take: &mut Take<'_>) -> Result<(), Fault> {
    let group = &body.owned_string(usize::MAX)?[..];
    let last_id = id(body)?;
    let read = if form >= Form::Stream2 { body.length()? } else { UNKNOWN };
    let entries_read = (read != UNKNOWN).then_some(read);
    take(StreamPart::Group(ConsumerGroup { name: group, last_id, entries_read }))?;
    let table = PendingTable::read(body)?;
    for _ in 0..body.length()? {
        let name = &body.owned_string(usize::MAX)?[..];
        let seen_at = u64::from_le_bytes(body.array()?);
        if form >= Form::Stream3 {
            let _active_at = body.array::<8>()?;
        }
        take(StreamPart::Consumer(group, Consumer { name, seen_at, active_at: None }))?;
        table.pass_held(body, Holder { group, consumer: Some(name) }, take)?;
    }
    if form >= Form::Stream5 {
        table.pass_held(body, Holder { group, consumer: None }, take)?;
    }
    Ok(())
}

/// Returns their number.
fn entries(body: &mut Framer<'_>, take: &mut Take<'_>) -> Result<u64, Fault> {
    let mut nodes = StreamNodes::default();
    let mut sink = Entries(take);
    for _ in 0..body.length()? {
        body.begin(&[], usize::MAX);
        body.node()?;
        nodes.read(&mut Source::new(body.end().ok_or(Fault::Malformed)?), &mut sink)?;
    }
    Ok(nodes.count())
}

fn id(body: &mut Framer<'_>) -> Result<StreamId, Fault> {
    Ok(StreamId { millis: body.length()?, sequence: body.length()? })
}

/// The pending entries of a group, by id. A row has the two parts of the id, the time and the
/// count, each with its highest byte first.
struct PendingTable(Spool);

impl PendingTable {
    fn read(body: &mut Framer<'_>) -> Result<Self, Fault> {
        let mut rows = Spool::default();
        for _ in 0..body.length()? {
            rows.push(&body.array::<ID>()?)?;
            rows.push(&u64::from_le_bytes(body.array()?).to_be_bytes())?;
            rows.push(&body.length()?.to_be_bytes())?;
        }
        Ok(Self(rows))
    }

    /// Reads the ids of one holder, and passes their entries on.
    fn pass_held(
        &self,
        body: &mut Framer<'_>,
        holder: Holder<'_>,
        take: &mut Take<'_>,
    ) -> Result<(), Fault> {
        (0..body.length()?)
            .try_for_each(|_| take(StreamPart::Pending(holder, self.find(body.array()?)?)))
    }

    fn find(&self, id: [u8; ID]) -> Result<Pending, Fault> {
        let mut rows = 0..self.0.len() / ROW as u64;
        while !rows.is_empty() {
            let middle = rows.start.midpoint(rows.end);
            let mut row = [0; ROW];
            self.0.reader(middle * ROW as u64..self.0.len()).read_exact(&mut row)?;
            if row[..ID] == id {
                let number = |at: usize| u64::from_be_bytes(row.as_chunks().0[at]);
                let id = StreamId { millis: number(0), sequence: number(1) };
                return Ok(Pending { id, delivered_at: number(2), deliveries: number(3) });
            }
            rows = if row[..ID] < id[..] { middle + 1..rows.end } else { rows.start..middle };
        }
        Err(Fault::Malformed)
    }
}

/// Takes the entries of nodes.
struct Entries<'a, 't>(&'a mut Take<'t>);

impl Sink for Entries<'_, '_> {
    type Error = Fault;

    fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Fault> {
        let Chunk::Entry(id, fields) = chunk else { unreachable!("a node has only entries") };
        let fields: Vec<_> = fields.pairs().map(|pair| pair.map(|word| word.to_vec())).collect();
        self.0(StreamPart::Entry(id, &fields))
    }

    fn allow(&mut self, bytes: usize) -> Result<(), Fault> {
        allow(bytes)
    }
}
