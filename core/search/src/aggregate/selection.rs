//! SORTBY and LIMIT: keeps the first rows of an order, however many pass by.

use alloc::vec::Vec;
use core::cmp::Ordering;

use driftless_json::Steps;

use crate::aggregate::pipeline::{Row, Slot};
use crate::aggregate::{Value, check_bytes, check_rows};
use crate::error::Error;
use crate::index::spend;
use crate::ranking::keep_first;

/// The rows of a SORTBY without MAX or LIMIT, as in Redis.
const DEFAULT_LIMIT: usize = 10;
/// The list of rows grows by at least this many between two selections.
const SPARE: usize = 32;
/// A selection compares each row about this often.
const COMPARISONS: usize = 4;
/// The steps for keeping a row, beside those for its values.
pub(super) const ROW_STEPS: usize = 64;

/// The arguments of SORTBY and LIMIT.
#[derive(Debug)]
pub(super) struct Arrangement {
    pub(super) keys: Vec<SortKey>,
    pub(super) offset: usize,
    pub(super) limit: usize,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SortKey {
    pub(super) slot: Slot,
    pub(super) is_descending: bool,
}

/// The rows that may still be among the first.
#[derive(Debug)]
pub(super) struct Selection<'a> {
    arrangement: &'a Arrangement,
    /// The number of all rows so far.
    pub(super) total: u64,
    rows: Vec<Row<'a>>,
    bytes: usize,
}

impl Default for Arrangement {
    fn default() -> Self {
        Self { keys: Vec::new(), offset: 0, limit: DEFAULT_LIMIT }
    }
}

impl Arrangement {
    /// The number of rows up to the last one that it keeps.
    fn end(&self) -> usize {
        if self.limit == 0 { 0 } else { self.offset.saturating_add(self.limit) }
    }

    fn order(&self, one: &Row<'_>, other: &Row<'_>) -> Ordering {
        let by_key = |key: &SortKey| key.order(&one.values[key.slot], &other.values[key.slot]);
        let first = self.keys.iter().map(by_key).find(|order| order.is_ne());
        first.unwrap_or_else(|| one.origin.cmp(&other.origin))
    }

    /// The steps for comparing a row with another.
    fn steps(&self, row: &Row<'_>) -> usize {
        self.keys.iter().map(|key| row.values[key.slot].steps()).sum::<usize>()
            + Value::text(row.origin.key).steps()
    }
}

impl SortKey {
    /// Missing values come last in both directions.
    pub(super) fn order(self, one: &Value<'_>, other: &Value<'_>) -> Ordering {
        let is_missing = |value: &Value<'_>| matches!(value, Value::Missing);
        let order = if self.is_descending { other.cmp(one) } else { one.cmp(other) };
        is_missing(one).cmp(&is_missing(other)).then(order)
    }
}

impl<'a> Selection<'a> {
    /// Without an arrangement, it keeps all rows.
    pub(super) fn new(arrangement: Option<&'a Arrangement>) -> Self {
        static ALL: Arrangement = Arrangement { keys: Vec::new(), offset: 0, limit: usize::MAX };
        Self { arrangement: arrangement.unwrap_or(&ALL), total: 0, rows: Vec::new(), bytes: 0 }
    }

    pub(super) fn add(&mut self, row: Row<'a>, steps: &mut Steps) -> Result<(), Error> {
        spend(steps, ROW_STEPS + COMPARISONS * self.arrangement.steps(&row))?;
        self.total += 1;
        self.bytes += row.bytes();
        self.rows.push(row);
        let end = self.arrangement.end();
        check_rows(self.rows.len().min(end), "rows")?;
        // Spare rows must not count against the limit of bytes.
        if self.rows.len() / 2 > end.max(SPARE) || check_bytes(self.bytes).is_err() {
            spend(steps, self.rows.len() * ROW_STEPS)?;
            self.select();
            self.bytes = self.rows.iter().map(Row::bytes).sum();
        }
        check_bytes(self.bytes)
    }

    /// The rows up to the last one that it keeps, in any order.
    pub(super) fn into_first(mut self) -> Vec<Row<'a>> {
        self.select();
        self.rows
    }

    /// The rows that it keeps, in order. Their origins then have that order too.
    pub(super) fn into_page(self, steps: &mut Steps) -> Result<Vec<Row<'a>>, Error> {
        let arrangement = self.arrangement;
        let mut rows = self.into_first();
        let each_once: usize = rows.iter().map(|row| arrangement.steps(row)).sum();
        spend(steps, each_once * rows.len().bit_width() as usize)?;
        rows.sort_unstable_by(|one, other| arrangement.order(one, other));
        rows.drain(..arrangement.offset.min(rows.len()));
        for (rank, row) in (0..).zip(&mut rows) {
            row.origin.rank = rank;
        }
        Ok(rows)
    }

    fn select(&mut self) {
        let arrangement = self.arrangement;
        keep_first(&mut self.rows, arrangement.end(), |one, other| arrangement.order(one, other));
    }
}
