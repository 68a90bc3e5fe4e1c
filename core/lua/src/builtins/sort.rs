//! `table.sort`: a quicksort that can stop at each comparison.
//!
//! The sort is not stable. It compares the same pairs as Lua 5.1, so equal items end up in the same
//! order as in Redis.

use alloc::vec::Vec;

use super::{Call, Flow, Task};
use crate::error::{Error, Result};
use crate::heap::{Event, Heap};
use crate::value::{Table, Value};

pub(super) fn sort(call: &mut Call<'_>) -> Result<Flow> {
    let table = call.table(1)?;
    let order = if call.value(2).is_nil() { None } else { Some(call.callback(2)?) };
    let high = call.heap.length(table) as i64;
    let phase = if high > 1 { Phase::Ends } else { Phase::Done };
    let (postponed, pivot) = (Vec::new(), Value::NIL);
    call.begin(Sort { table, order, low: 1, high, postponed, pivot, phase, has_asked: false })
}

struct Sort {
    table: Table,
    order: Option<Value>,
    /// The range that is being sorted, with both ends.
    low: i64,
    high: i64,
    /// The larger side of each split, so there are at most 31.
    postponed: Vec<(i64, i64)>,
    pivot: Value,
    phase: Phase,
    has_asked: bool,
}

/// The next comparison. The first three find the median of three items, which becomes the pivot.
#[derive(Clone, Copy)]
enum Phase {
    Ends,
    MiddleAndLow,
    HighAndMiddle,
    /// `left` looks for an item that is not below the pivot.
    Rising {
        left: i64,
        right: i64,
    },
    /// `right` looks for an item that is not above the pivot.
    Falling {
        left: i64,
        right: i64,
    },
    Done,
}

impl Task for Sort {
    fn resume(&mut self, call: &mut Call<'_>) -> Result<Flow> {
        if core::mem::take(&mut self.has_asked) {
            self.phase = self.advance(call.returned.is_truthy(), call.heap)?;
        }
        while let Some((first, second)) = self.question(call.heap) {
            if call.heap.meter.turn_is_over() {
                return Ok(Flow::Pause);
            }
            call.heap.meter.charge(4);
            if self.order.is_none()
                && let Some(is_less) = call.heap.is_before(first, second, false)
            {
                self.phase = self.advance(is_less, call.heap)?;
                continue;
            }
            let order =
                self.order.or_else(|| call.heap.shared_metamethod(first, second, Event::Less));
            self.has_asked = true;
            return call.ask(&[
                order.ok_or_else(|| Error::comparison(first, second))?,
                first,
                second,
            ]);
        }
        Flow::NOTHING
    }

    fn root(&self) -> Value {
        self.pivot
    }
}

impl Sort {
    /// The two values of which the sort must know whether the first is less.
    fn question(&self, heap: &Heap) -> Option<(Value, Value)> {
        let item = |index| heap.item(self.table, index);
        Some(match self.phase {
            Phase::Ends => (item(self.high), item(self.low)),
            Phase::MiddleAndLow => (item(self.middle()), item(self.low)),
            Phase::HighAndMiddle => (item(self.high), item(self.middle())),
            Phase::Rising { left, .. } => (item(left), self.pivot),
            Phase::Falling { right, .. } => (self.pivot, item(right)),
            Phase::Done => return None,
        })
    }

    fn advance(&mut self, is_less: bool, heap: &mut Heap) -> Result<Phase> {
        let (low, middle, high) = (self.low, self.middle(), self.high);
        Ok(match self.phase {
            Phase::Ends => {
                if is_less {
                    self.swap(low, high, heap)?;
                }
                if high - low == 1 { self.next_range() } else { Phase::MiddleAndLow }
            }
            Phase::MiddleAndLow if !is_less => Phase::HighAndMiddle,
            Phase::MiddleAndLow => {
                self.swap(middle, low, heap)?;
                self.begin_split(heap)?
            }
            Phase::HighAndMiddle => {
                if is_less {
                    self.swap(middle, high, heap)?;
                }
                self.begin_split(heap)?
            }
            Phase::Rising { left, right } if !is_less => Phase::Falling { left, right: right - 1 },
            Phase::Rising { left, right } if left <= high => {
                Phase::Rising { left: left + 1, right }
            }
            Phase::Falling { left, right } if !is_less && right < left => {
                self.end_split(left, heap)?
            }
            Phase::Falling { left, right } if !is_less => {
                self.swap(left, right, heap)?;
                Phase::Rising { left: left + 1, right }
            }
            Phase::Falling { left, right } if right >= low => {
                Phase::Falling { left, right: right - 1 }
            }
            _ => return Err(Error::builtin("invalid order function for sorting")),
        })
    }

    fn begin_split(&mut self, heap: &mut Heap) -> Result<Phase> {
        if self.high - self.low == 2 {
            return Ok(self.next_range());
        }
        self.pivot = heap.item(self.table, self.middle());
        self.swap(self.middle(), self.high - 1, heap)?;
        Ok(Phase::Rising { left: self.low + 1, right: self.high - 1 })
    }

    fn end_split(&mut self, pivot_at: i64, heap: &mut Heap) -> Result<Phase> {
        self.swap(self.high - 1, pivot_at, heap)?;
        let (below, above) = ((self.low, pivot_at - 1), (pivot_at + 1, self.high));
        let is_below_smaller = pivot_at - self.low < self.high - pivot_at;
        self.postponed.extend(if is_below_smaller { [above, below] } else { [below, above] });
        Ok(self.next_range())
    }

    fn next_range(&mut self) -> Phase {
        while let Some(range) = self.postponed.pop() {
            (self.low, self.high) = range;
            if self.low < self.high {
                return Phase::Ends;
            }
        }
        Phase::Done
    }

    fn middle(&self) -> i64 {
        self.low.midpoint(self.high)
    }

    fn swap(&self, one: i64, other: i64, heap: &mut Heap) -> Result<()> {
        let items = (heap.item(self.table, one), heap.item(self.table, other));
        heap.set_item(self.table, one, items.1)?;
        heap.set_item(self.table, other, items.0)
    }
}
