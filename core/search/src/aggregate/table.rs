//! The result of a pipeline, as a reply shows it.

use alloc::borrow::Cow;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use driftless_json::Steps;

use crate::aggregate::pipeline::Column;
use crate::aggregate::{Aggregation, Row, Value, check_bytes};
use crate::error::Error;
use crate::index::spend;

/// The steps for printing a value and putting it into a reply, beside those for its bytes.
const CELL_STEPS: usize = 256;

/// The rows of a reply.
#[derive(Debug, PartialEq, Eq)]
pub struct Table<'a> {
    /// The number of rows before the last SORTBY or LIMIT has chosen among them.
    pub total: u64,
    /// The names and values of each row.
    pub rows: Vec<Vec<(Cow<'a, [u8]>, Cell<'a>)>>,
}

/// A value of a reply.
#[derive(Debug, PartialEq, Eq)]
pub enum Cell<'a> {
    /// No value.
    Null,
    /// A text, or a printed number.
    Text(Cow<'a, [u8]>),
    /// Several values.
    List(Vec<Self>),
}

impl<'a> Table<'a> {
    pub(super) fn new(
        aggregation: &'a Aggregation<'a>,
        distances: &[&'a [u8]],
        total: u64,
        rows: Vec<Row<'a>>,
        steps: &mut Steps,
    ) -> Result<Self, Error> {
        let columns = columns_of(aggregation, distances);
        let names: BTreeSet<&[u8]> = columns.iter().map(|column| &*column.name).collect();
        let name_bytes: usize = names.iter().map(|name| name.len()).sum();
        let whole = aggregation.whole_slot().filter(|_| !aggregation.has_groups());
        let mut table = Self { total, rows: Vec::with_capacity(rows.len()) };
        let mut bytes = 0;
        for mut row in rows {
            bytes += name_bytes + row.bytes();
            check_bytes(bytes)?;
            spend(steps, name_bytes + row.bytes())?;
            let mut cells = Vec::new();
            for column in &columns {
                let value = core::mem::take(&mut row.values[column.slot]);
                if !matches!(value, Value::Missing) {
                    cells.push((column.name.clone(), Cell::of(value, column.is_stored, steps)?));
                }
            }
            if let Some(Value::List(fields)) = whole.map(|at| row.values.swap_remove(at)) {
                let mut fields = fields.into_iter();
                while let Some((Value::Text(name), value)) = fields.next().zip(fields.next()) {
                    if !names.contains(&*name) {
                        cells.push((name, Cell::of(value, true, steps)?));
                    }
                }
            }
            table.rows.push(cells);
        }
        Ok(table)
    }
}

/// Rows of documents begin with their distances, whether or not a stage names those.
fn columns_of<'a>(aggregation: &'a Aggregation<'a>, distances: &[&'a [u8]]) -> Vec<Column<'a>> {
    let last = aggregation.sections.last().expect("a pipeline has a section");
    let borrow = |it: &'a Column<'a>| Column { name: Cow::Borrowed(&it.name), ..*it };
    let mut named: Vec<_> = last.columns.iter().map(borrow).collect();
    let mut columns = Vec::new();
    for (own, name) in (last.width..).zip(distances).filter(|_| !aggregation.has_groups()) {
        let at = named.iter().position(|column| column.name == *name);
        let slot = at.map_or(own, |at| named.remove(at).slot);
        columns.push(Column { name: Cow::Borrowed(name), slot, is_stored: false });
    }
    columns.append(&mut named);
    columns
}

impl<'a> Cell<'a> {
    fn of(value: Value<'a>, is_stored: bool, steps: &mut Steps) -> Result<Self, Error> {
        spend(steps, CELL_STEPS)?;
        Ok(match value {
            Value::Missing | Value::Null => Self::Null,
            Value::Number(number) => {
                let number = if is_stored { number } else { number.rounded() };
                Self::Text(number.print().into_bytes().into())
            }
            Value::Text(text) => Self::Text(text),
            Value::List(items) => {
                let cells = items.into_iter().map(|item| Self::of(item, is_stored, steps));
                Self::List(cells.collect::<Result<_, _>>()?)
            }
        })
    }
}
