//! Comparisons (R11). The receiver asks for the chunks, and the source keeps no state.
//!
//! | a request | content |
//! |---|---|
//! | 1 + 17 | the version, and the position |
//! | 2 | the number of the range before which the request ends |
//! | 1 + 10 n | the ranges before it that have records, at most 64: number (2) and sum (8) |
//! | rest | `seen`, or a part of it |
//!
//! | a chunk | content |
//! |---|---|
//! | 1 + 17 + 17 | the version, and the positions at which it begins and ends |
//! | 2 | for each range that differs: its number |
//! | 4 + 8 n | the hashes of the dots of its records that the receiver has seen |
//! | 4 + n | deltas with its other records, and with the deadlines that cover those (R21) |
//!
//! The first and the last range of a chunk may be incomplete. Empty ranges cost nothing, so small
//! replicas need one request.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Range;

use crate::bytes::{Malformed, Reader, patch_u32, put_bytes, put_u8, put_u16, put_u32, put_u64};
use crate::config::Size;
use crate::crdt::delta::{Delta, Deltas, Dots};
use crate::crdt::entry::{Entry, VERSION};
use crate::crdt::orphans::deciding;
use crate::crdt::position::{ALL_RANGES, Position};
use crate::crdt::record::{Cell, Form, Record, Records, put_length};
use crate::crdt::rules::{Effect, Source, State};
use crate::crdt::shelf::Shelf;
use crate::crdt::working_copy::hash_of;
use crate::dots::{Dot, Seen};
use crate::ids::Key;
use crate::rope::Rope;

/// The most sums in a request.
const SUMS: usize = 64;
/// A request has at most this many runs of `seen`, besides the first run of each actor.
pub(super) const MAX_RUNS: Size = Size::new(256, 1);
/// The receiver visits at most this many records more than a chunk lists: about a millisecond.
pub(super) const MAX_UNLISTED: Size = Size::new(1024, 2);

/// What a chunk has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Taken {
    /// Where the comparison goes on; `None` after the last chunk.
    pub next: Option<Position>,
    /// Records that were new.
    pub added: u64,
    /// Records that went because the source has removed them.
    pub removed: u64,
}

/// Appends the request for the first chunk of a span, which ends with a range.
pub(super) fn ask(
    shelf: &Shelf,
    seen: &Seen,
    span: Range<Position>,
    max_runs: usize,
    out: &mut Vec<u8>,
) {
    let at = span.start;
    let end = span.end.range();
    assert!(at < span.end && span.end == Position::of_range(end), "a request names ranges");
    let mut filled = shelf.sums_from(at.range()).take_while(|(range, _)| *range < end);
    let sums: Vec<_> = filled.by_ref().take(SUMS).collect();
    put_u8(out, VERSION);
    at.put(out);
    put_u16(out, filled.next().map_or(end, |(range, _)| range));
    put_u8(out, sums.len() as u8);
    for (range, sum) in sums {
        put_u16(out, range);
        put_u64(out, sum);
    }
    // Records that lose on arrival leave many short runs. Without them, the source only sends
    // some records that are dropped here.
    let mut part = Seen::default();
    let mut later = 0;
    for (first, last) in seen.runs() {
        later += usize::from(first.sequence > 1);
        if first.sequence == 1 || later <= max_runs {
            part.insert_run(first, last);
        }
    }
    part.put(out);
}

/// A request, of which every byte is checked.
struct Request {
    span: Range<Position>,
    sums: Vec<(u16, u64)>,
    seen: Seen,
}

impl Request {
    fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let version = reader.u8()?;
        let at = Position::take(&mut reader)?;
        let end = reader.u16()?;
        let sums = (0..reader.u8()?).map(|_| Ok((reader.u16()?, reader.u64()?)));
        let sums = sums.collect::<Result<Vec<_>, _>>()?;
        let seen = Seen::take(&mut reader)?;
        reader.end()?;
        let is_sound = version == VERSION
            && (at.range() + 1..=ALL_RANGES).contains(&end)
            && sums.is_sorted_by(|one, next| one.0 < next.0)
            && sums.iter().all(|(range, _)| (at.range()..end).contains(range));
        let span = at..Position::of_range(end.min(ALL_RANGES));
        if is_sound { Ok(Self { span, sums, seen }) } else { Err(Malformed) }
    }

    /// The ranges whose sums differ from those of a shelf, in order.
    fn differences(&self, shelf: &Shelf) -> impl Iterator<Item = u16> {
        let first = self.span.start.range();
        let end = self.span.end.range();
        let mut ours = shelf.sums_from(first).take_while(move |sum| sum.0 < end).peekable();
        let mut theirs = self.sums.iter().copied().peekable();
        core::iter::from_fn(move || {
            loop {
                let range = ours.peek().into_iter().chain(theirs.peek()).min()?.0;
                if ours.next_if(|sum| sum.0 == range) != theirs.next_if(|sum| sum.0 == range) {
                    return Some(range);
                }
            }
        })
    }
}

/// The chunk that answers a request. It has about `max` bytes, and at least one cell.
pub(super) fn reply(state: &State, request: &[u8], max: usize) -> Result<Rope, Malformed> {
    let request = Request::decode(request)?;
    let mut lists = Rope::default();
    let mut end = request.span.end;
    for range in request.differences(&state.shelf) {
        let span = Position::within(&request.span, range);
        let reached = list(state, span.clone(), &request.seen, max, &mut lists);
        if reached < span.end || lists.len() >= max {
            end = reached;
            break;
        }
    }
    let mut chunk = Rope::default();
    put_u8(chunk.tail(), VERSION);
    request.span.start.put(chunk.tail());
    end.put(chunk.tail());
    chunk.append(&lists);
    Ok(chunk)
}

/// Appends the list of a span within one range, until `lists` has `max` bytes. Returns how far the
/// list goes.
fn list(
    state: &State,
    span: Range<Position>,
    seen: &Seen,
    max: usize,
    lists: &mut Rope,
) -> Position {
    let shared = lists.len() - lists.tail().len();
    let out = lists.tail();
    put_u16(out, span.start.range());
    put_u32(out, 0);
    let start = out.len();
    let mut deltas = Rope::default();
    let mut unknown = Rope::default();
    let shelf = &state.shelf;
    let mut covering = None;
    let reached = shelf.walk(span, |cell, records| {
        unknown.clear();
        for record in records {
            if seen.contains(record.dot()) {
                put_u64(out, hash_of(record.dot(), shelf.secret()));
            } else {
                shelf.put_whole(cell, record, &mut unknown);
            }
        }
        if !unknown.is_empty() {
            Delta::put_start(cell, Dots::default(), deltas.tail());
            put_length(deltas.tail(), unknown.len());
            deltas.append(&unknown);
            put_deadlines(shelf, (cell, records), seen, &mut covering, deltas.tail());
        }
        shared + out.len() + deltas.len() < max
    });
    let hashes = out.len() - start;
    patch_u32(out, start - 4, hashes as u32);
    put_bytes(out, &[]);
    lists.fill(&deltas);
    reached
}

/// Appends the deadlines of a cell and of its key, since the receiver may have removed them. `last`
/// is the one of a key that was appended before.
fn put_deadlines(
    shelf: &Shelf,
    (cell, records): (Cell<'_>, Records<'_>),
    seen: &Seen,
    last: &mut Option<Dot>,
    out: &mut Vec<u8>,
) {
    let mut put = |cell, record: Record<'_>| {
        if (record.form() == Form::Deadline || record.deadline().is_some()) && !record.is_apart() {
            Delta { cell, removed: Dots::default(), added: Records(record.bytes()) }.put(out);
        }
    };
    if let Some(own) = deciding(records).filter(|own| seen.contains(own.dot())) {
        put(cell, own);
    }
    if let Cell::Element(key, _) = cell
        && let Some(of_key) = deciding(shelf.head(key).own)
        && last.replace(of_key.dot()) != Some(of_key.dot())
    {
        put(Cell::Key(key), of_key);
    }
}

/// The position at which a chunk begins.
pub(crate) fn start_of_chunk(chunk: &[u8]) -> Result<Position, Malformed> {
    Position::take(&mut Reader::new(chunk.get(1..).ok_or(Malformed)?))
}

/// The records in which some ranges differ: one chunk of a comparison. Every byte is checked.
pub(super) struct Diff<'a> {
    span: Range<Position>,
    lists: Vec<List<'a>>,
    /// The keys that it must not change.
    skipped: BTreeSet<Key<'a>>,
}

/// All records that the source has within one range of a chunk.
struct List<'a> {
    span: Range<Position>,
    hashes: &'a [[u8; 8]],
    deltas: Deltas<'a>,
}

impl<'a> Diff<'a> {
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let version = reader.u8()?;
        let mut lists = Vec::<List<'_>>::new();
        let span = Position::take(&mut reader)?..Position::take(&mut reader)?;
        if version != VERSION || span.is_empty() {
            return Err(Malformed);
        }
        while !reader.is_empty() {
            let span = Position::within(&span, reader.u16()?.min(ALL_RANGES));
            let (hashes, rest) = reader.bytes()?.as_chunks();
            let deltas = Deltas::checked(reader.bytes()?, |_| true)?;
            let is_sound = !span.is_empty()
                && lists.last().is_none_or(|last| last.span.end <= span.start)
                && rest.is_empty()
                && { deltas }.all(|delta| delta.removed.0.is_empty());
            if !is_sound {
                return Err(Malformed);
            }
            lists.push(List { span, hashes, deltas });
        }
        Ok(Self { span, lists, skipped: BTreeSet::new() })
    }

    pub(super) fn start(&self) -> Position {
        self.span.start
    }

    /// Leaves out the keys for which it brings data (R19). Returns whether there are any.
    pub(super) fn skip_data(&mut self) -> bool {
        let deltas = self.lists.iter().flat_map(|list| list.deltas);
        self.skipped = deltas.filter(|it| it.stores()).filter_map(|it| it.cell.key()).collect();
        !self.skipped.is_empty()
    }

    /// Applies it. If it changes anything, appends the entry that does the same. `prepare` gets
    /// that entry and its deltas first. If it returns false, it will apply them later.
    pub(super) fn apply(
        &self,
        state: &mut State,
        summary: &Seen,
        max_unlisted: usize,
        entry: &mut Vec<u8>,
        prepare: impl FnOnce(&mut State, &[u8], Deltas<'_>) -> bool,
    ) -> Taken {
        let start = entry.len();
        Entry::begin_repair(entry);
        let deltas = entry.len();
        let mut end = self.span.end;
        let mut headroom = max_unlisted;
        let mut removed = 0;
        for list in &self.lists {
            let reached = list.find_removed(state, summary, &mut headroom, &mut removed, entry);
            entry.extend_from_slice(list.deltas.bytes());
            if reached < list.span.end || headroom == 0 {
                end = reached;
                break;
            }
        }
        if !self.skipped.is_empty() {
            for delta in Deltas::trusted(&entry.split_off(deltas)) {
                if delta.cell.key().is_some_and(|key| self.skipped.contains(&key)) {
                    removed -= delta.removed.count() as u64;
                } else {
                    delta.put(entry);
                }
            }
        }
        let deltas = Deltas::trusted(&entry[deltas..]);
        let effect = if prepare(state, &entry[start..], deltas) {
            state.apply(deltas, Source::Diff)
        } else {
            let dots = deltas.flat_map(|delta| delta.added).map(Record::dot);
            let news = dots.filter(|dot| !state.history.seen().contains(*dot));
            Effect { changed: false, added: news.count() as u64 }
        };
        if !effect.changed {
            entry.truncate(start);
        }
        Taken { next: (end < Position::END).then_some(end), added: effect.added, removed }
    }
}

impl List<'_> {
    /// Appends deltas that remove the records that the source has seen and does not list, and
    /// `counts` them. Stops once it has met `headroom` unlisted ones. Returns how far it has come.
    fn find_removed(
        &self,
        state: &State,
        summary: &Seen,
        headroom: &mut usize,
        count: &mut u64,
        out: &mut Vec<u8>,
    ) -> Position {
        let hash = |dot| hash_of(dot, state.shelf.secret());
        let whole = self.deltas.flat_map(|delta| delta.added).map(|record| hash(record.dot()));
        let mut listed: Vec<u64> =
            self.hashes.iter().copied().map(u64::from_le_bytes).chain(whole).collect();
        listed.sort_unstable();
        let mut dots = Vec::new();
        state.shelf.walk(self.span.clone(), |cell, records| {
            dots.clear();
            for dot in records.map(Record::dot) {
                if listed.binary_search(&hash(dot)).is_ok() {
                    continue;
                }
                *headroom = headroom.saturating_sub(1);
                if summary.contains(dot) {
                    dot.put(&mut dots);
                    *count += 1;
                }
            }
            if !dots.is_empty() {
                Delta { cell, removed: Dots(&dots), added: Records::default() }.put(out);
            }
            *headroom > 0
        })
    }
}
