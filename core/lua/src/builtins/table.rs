//! The library `table`. It ignores metamethods, as in Lua 5.1.

use alloc::{format, vec::Vec};

use super::{Call, Flow, Functions, Task, sort};
use crate::error::{Error, Result};
use crate::value::{Table, Value};

pub(super) const FUNCTIONS: Functions = &[
    ("concat", concat),
    ("foreach", |call| visit(call, false)),
    ("foreachi", |call| visit(call, true)),
    ("getn", |call| Flow::one(call.heap.length(call.table(1)?))),
    ("insert", insert),
    ("maxn", maxn),
    ("remove", remove),
    ("setn", |call| call.table(1).and(Err(Error::builtin("'setn' is obsolete")))),
    ("sort", sort::sort),
];

fn concat(call: &mut Call<'_>) -> Result<Flow> {
    let (separator, table) = (call.optional_string(2)?, call.table(1)?);
    let (first, last) = (call.int_or(3, 1)?, call.int_or(4, call.heap.length(table) as i64)?);
    let separator = separator.map_or(&[][..], |separator| call.heap.bytes(separator));
    let mut text = Vec::new();
    for index in first..=last {
        let item = call.heap.item(table, index);
        if !call.heap.append(item, &mut text) {
            let kind = item.type_name();
            let message = format!("invalid value ({kind}) at index {index} in table for 'concat'");
            return Err(Error::builtin(message));
        }
        if index < last {
            text.extend_from_slice(separator);
        }
        call.heap.meter.charge(2);
        call.heap.meter.check(text.len() as u64)?;
    }
    call.text(text)
}

fn maxn(call: &mut Call<'_>) -> Result<Flow> {
    let keys = call.heap.pairs(call.table(1)?).filter_map(|(key, _)| key.as_number());
    Flow::one(keys.fold(0.0, |max, key| if key > max { key } else { max }))
}

fn insert(call: &mut Call<'_>) -> Result<Flow> {
    let table = call.table(1)?;
    let end = call.heap.length(table) as i64 + 1;
    match *call.arguments {
        [_, value] => call.heap.set_item(table, end, value).and(Flow::NOTHING),
        [_, _, value] => {
            let last = call.int(2)?;
            call.begin(Shift { table, gap: end.max(last), last, value, removed: None })
        }
        _ => Err(Error::builtin("wrong number of arguments to 'insert'")),
    }
}

fn remove(call: &mut Call<'_>) -> Result<Flow> {
    let table = call.table(1)?;
    let last = call.heap.length(table) as i64;
    let gap = call.int_or(2, last)?;
    if !(1..=last).contains(&gap) {
        return Flow::NOTHING;
    }
    let removed = Some(call.heap.item(table, gap));
    call.begin(Shift { table, gap, last, value: Value::NIL, removed })
}

/// Moves a gap in a list to the index `last`, and stores `value` there. The two may be billions
/// apart even in a small table.
struct Shift {
    table: Table,
    gap: i64,
    last: i64,
    value: Value,
    removed: Option<Value>,
}

impl Task for Shift {
    fn resume(&mut self, call: &mut Call<'_>) -> Result<Flow> {
        while self.gap != self.last {
            if call.heap.meter.turn_is_over() {
                return Ok(Flow::Pause);
            }
            let array = &mut call.heap.writable(self.table)?.array;
            let (low, high) = (self.gap.min(self.last), self.gap.max(self.last));
            if low >= 1 && high <= array.len() as i64 {
                let items = &mut array[low as usize - 1..high as usize];
                if self.gap == low {
                    items.rotate_left(1);
                } else {
                    items.rotate_right(1);
                }
                call.heap.meter.charge_slots((high - low) as usize / 8);
                break;
            }
            let next = self.gap + (self.last - self.gap).signum();
            call.heap.set_item(self.table, self.gap, call.heap.item(self.table, next))?;
            call.heap.meter.charge(4);
            self.gap = next;
        }
        call.heap.set_item(self.table, self.last, self.value)?;
        self.removed.map_or(Flow::NOTHING, Flow::one)
    }
}

fn visit(call: &mut Call<'_>, by_index: bool) -> Result<Flow> {
    let table = call.table(1)?;
    let length = by_index.then(|| call.heap.length(table) as f64);
    call.begin(Visit { table, visitor: call.callback(2)?, key: Value::NIL, length })
}

/// `foreach`, or `foreachi` if it has a length.
struct Visit {
    table: Table,
    visitor: Value,
    key: Value,
    length: Option<f64>,
}

impl Task for Visit {
    fn resume(&mut self, call: &mut Call<'_>) -> Result<Flow> {
        if !call.returned.is_nil() {
            return Flow::one(call.returned);
        }
        let pair = match self.length {
            None => call.heap.next(self.table, self.key)?,
            Some(length) => {
                let index = self.key.as_number().unwrap_or(0.0) + 1.0;
                (index <= length).then(|| (index.into(), call.heap.get(self.table, index.into())))
            }
        };
        let Some((key, value)) = pair else { return Flow::NOTHING };
        self.key = key;
        call.ask(&[self.visitor, key, value])
    }

    fn root(&self) -> Value {
        self.key
    }
}
