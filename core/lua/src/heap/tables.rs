//! Reads and writes tables, without metamethods.

use alloc::{vec, vec::Vec};

use super::{Contents, Heap};
use crate::cost::FREE_PROBES;
use crate::error::{Error, Result};
use crate::value::{Home, Str, Table, Value};

/// The first table of each run.
pub(crate) const GLOBALS: Table = Table(0);
/// This bit marks the number of a table that belongs to the library.
pub(crate) const IN_LIBRARY: u32 = 1 << 31;

impl Heap {
    pub(crate) fn new_table(&mut self, items: usize, fields: usize) -> Table {
        self.insert_table(Contents::new(vec![Value::NIL; items], fields))
    }

    pub(crate) fn list(&mut self, items: Vec<Value>) -> Table {
        self.insert_table(Contents::new(items, 0))
    }

    pub(super) fn insert_table(&mut self, contents: Contents) -> Table {
        self.meter.allocate(contents.memory());
        Table(self.tables.insert(contents))
    }

    #[inline]
    pub(crate) fn contents(&self, table: Table) -> &Contents {
        if table.0 & IN_LIBRARY == 0 {
            &self.tables[table.0]
        } else {
            &self.library.0.tables[(table.0 ^ IN_LIBRARY) as usize]
        }
    }

    /// The contents of a table that the script may change.
    #[inline]
    pub(crate) fn writable(&mut self, table: Table) -> Result<&mut Contents> {
        if self.contents(table).is_frozen {
            return Err(Error::runtime("Attempt to modify a readonly table"));
        }
        Ok(&mut self.tables[table.0])
    }

    pub(crate) fn freeze(&mut self, table: Table) {
        if let Ok(contents) = self.writable(table) {
            contents.is_frozen = true;
        }
    }

    #[inline]
    pub(crate) fn get(&self, table: Table, key: Value) -> Value {
        self.get_in(self.contents(table), key)
    }

    #[inline(always)]
    pub(crate) fn get_in(&self, contents: &Contents, key: Value) -> Value {
        match contents.array_index(key) {
            Some(index) => contents.array[index],
            None => self.find(contents, key).map_or(Value::NIL, |at| contents.entries[at].value),
        }
    }

    pub(crate) fn item(&self, table: Table, index: i64) -> Value {
        self.get(table, (index as f64).into())
    }

    pub(crate) fn field(&self, table: Table, name: &str) -> Value {
        let contents = self.contents(table);
        if contents.entries.is_empty() {
            return Value::NIL;
        }
        let probe = Str::new(Home::Run, 0, name.as_bytes());
        let is_key = |key: Value| {
            probe.resembles(key)
                && key.as_string().is_some_and(|k| self.bytes(k) == name.as_bytes())
        };
        let (found, probes) = contents.find(probe.into(), is_key);
        self.meter.charge(probes.saturating_sub(FREE_PROBES));
        found.map_or(Value::NIL, |at| contents.entries[at].value)
    }

    fn find(&self, contents: &Contents, key: Value) -> Option<usize> {
        let (found, probes) = if let Some(string) = key.as_string() {
            contents.find(key, |other| self.is_string(string, other))
        } else {
            contents.find(key, |other| other.bits() == key.bits() || other.float() == key.float())
        };
        if probes > FREE_PROBES {
            self.meter.charge(probes - FREE_PROBES);
        }
        found
    }

    /// Stores `value` if that needs no new slot, no metamethod and no error.
    #[inline(always)]
    pub(crate) fn replace(&mut self, table: Table, key: Value, value: Value) -> bool {
        if self.contents(table).is_frozen {
            return false;
        }
        let is_plain = self.tables[table.0].metatable.is_none();
        let slot = self.slot(table, key).filter(|slot| is_plain || !slot.is_nil());
        slot.map(|slot| *slot = value).is_some()
    }

    #[inline(always)]
    fn slot(&mut self, table: Table, key: Value) -> Option<&mut Value> {
        let contents = &self.tables[table.0];
        if let Some(index) = contents.array_index(key) {
            return Some(&mut self.tables[table.0].array[index]);
        }
        let at = self.find(contents, key)?;
        Some(&mut self.tables[table.0].entries[at].value)
    }

    pub(crate) fn set(&mut self, table: Table, key: Value, value: Value) -> Result<()> {
        self.writable(table)?;
        check_key(key)?;
        self.store(table, key, value);
        Ok(())
    }

    pub(crate) fn set_item(&mut self, table: Table, index: i64, value: Value) -> Result<()> {
        self.set(table, (index as f64).into(), value)
    }

    /// The host may also write to the frozen tables of a run.
    pub(crate) fn set_for_host(&mut self, table: Table, key: Value, value: Value) -> bool {
        let is_allowed = table.0 & IN_LIBRARY == 0 && check_key(key).is_ok();
        if is_allowed {
            self.store(table, key, value);
        }
        is_allowed
    }

    fn store(&mut self, table: Table, key: Value, value: Value) {
        if let Some(slot) = self.slot(table, key) {
            *slot = value;
        } else if !value.is_nil() {
            if self.tables[table.0].is_full() {
                self.reshape(table, |contents| contents.rehash(key));
            }
            self.tables[table.0].add(key, value);
        }
    }

    /// Stores the items of a constructor after the first `offset` items.
    pub(crate) fn set_items(&mut self, table: Table, offset: usize, items: &[Value]) {
        let end = offset + items.len();
        if end > self.tables[table.0].array.len() {
            self.reshape(table, |contents| contents.grow_array(end));
        }
        self.tables[table.0].array[offset..end].copy_from_slice(items);
    }

    fn reshape(&mut self, table: Table, change: impl FnOnce(&mut Contents)) {
        let contents = &mut self.tables[table.0];
        self.meter.charge(contents.positions() as u64);
        self.meter.release(contents.memory());
        change(contents);
        self.meter.allocate(contents.memory());
    }

    /// A border: an index with a value, before one without.
    pub(crate) fn length(&self, table: Table) -> usize {
        let contents = self.contents(table);
        let array = &contents.array;
        if array.last().is_some_and(|last| last.is_nil()) {
            return border(0, array.len(), |index| array[index - 1].is_nil());
        }
        if contents.entries.is_empty() {
            return array.len();
        }
        let is_nil = |index: usize| {
            self.meter.charge(1);
            self.get_in(contents, index.into()).is_nil()
        };
        let (mut present, mut absent) = (array.len(), array.len() + 1);
        while !is_nil(absent) {
            if absent >= 1 << 30 {
                // Only a table that was built to mislead the search gets here.
                return (0..absent).find(|index| is_nil(index + 1)).unwrap_or(absent);
            }
            (present, absent) = (absent, 2 * absent);
        }
        border(present, absent, is_nil)
    }

    /// The pair after `key`, or the first pair if `key` is `nil`.
    pub(crate) fn next(&self, table: Table, key: Value) -> Result<Option<(Value, Value)>> {
        let contents = self.contents(table);
        let position = match contents.array_index(key) {
            Some(index) => index + 1,
            None if key.is_nil() => 0,
            None => match self.find(contents, key) {
                Some(at) => contents.array.len() + at + 1,
                None => return Err(Error::runtime("invalid key to 'next'")),
            },
        };
        let pair = contents.pair_from(position);
        self.meter.charge_slots(pair.map_or(contents.positions(), |(at, ..)| at) - position);
        Ok(pair.map(|(_, key, value)| (key, value)))
    }

    /// All pairs. The walk costs one step for each slot, also for an empty one.
    pub(crate) fn pairs(&self, table: Table) -> impl Iterator<Item = (Value, Value)> {
        let contents = self.contents(table);
        self.meter.charge(contents.positions() as u64);
        core::iter::successors(contents.pair_from(0), |(at, ..)| contents.pair_from(at + 1))
            .map(|(_, key, value)| (key, value))
    }
}

pub(super) fn check_key(key: Value) -> Result<()> {
    match key.as_number() {
        Some(number) if number.is_nan() => Err(Error::runtime("table index is NaN")),
        None if key.is_nil() => Err(Error::runtime("table index is nil")),
        _ => Ok(()),
    }
}

fn border(mut present: usize, mut absent: usize, is_nil: impl Fn(usize) -> bool) -> usize {
    while absent - present > 1 {
        let middle = present.midpoint(absent);
        *if is_nil(middle) { &mut absent } else { &mut present } = middle;
    }
    present
}
