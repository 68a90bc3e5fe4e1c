//! Finds out what an operation means for its operands. The caller makes any call that it needs.

use super::Heap;
use super::tables::check_key;
use crate::error::{Error, Result};
use crate::program::Register;
use crate::value::{Table, Value};

/// The longest chain of `__index` or `__newindex` tables, as in Lua.
const LONGEST_CHAIN: usize = 100;

/// A field of a metatable.
#[derive(Clone, Copy)]
pub(crate) enum Event {
    Index,
    NewIndex,
    Call,
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
    Power,
    Negate,
    Concat,
    Equal,
    Less,
    LessOrEqual,
    ToString,
    Metatable,
    Mode,
    JsonArray,
}

impl Event {
    /// The names, in the order of the variants.
    pub(crate) const NAMES: [&str; 18] = [
        "__index",
        "__newindex",
        "__call",
        "__add",
        "__sub",
        "__mul",
        "__div",
        "__mod",
        "__pow",
        "__unm",
        "__concat",
        "__eq",
        "__lt",
        "__le",
        "__tostring",
        "__metatable",
        "__mode",
        "__is_cjson_array",
    ];
}

/// The result of an operation, or the metamethod that will give it.
pub(crate) enum Dispatch<T> {
    Known(T),
    /// The metamethod and its first argument.
    Ask(Value, Value),
}

impl Heap {
    pub(crate) fn metatable(&self, value: Value) -> Option<Table> {
        match value.as_table() {
            Some(table) => self.contents(table).metatable,
            None => value.as_string().map(|_| self.library.0.string_metatable),
        }
    }

    pub(crate) fn metamethod(&self, value: Value, event: Event) -> Option<Value> {
        let method = self.get(self.metatable(value)?, self.library.0.events[event as usize]);
        (!method.is_nil()).then_some(method)
    }

    /// `object[key]`. An error names the variable in `register`.
    pub(crate) fn index(
        &self,
        mut object: Value,
        key: Value,
        mut register: Option<Register>,
    ) -> Result<Dispatch<Value>> {
        for _ in 0..LONGEST_CHAIN {
            self.meter.charge(2);
            let own = object.as_table().map(|table| self.get(table, key));
            if let Some(value) = own.filter(|value| !value.is_nil()) {
                return Ok(Dispatch::Known(value));
            }
            match self.metamethod(object, Event::Index) {
                Some(method) if method.is_function() => return Ok(Dispatch::Ask(method, object)),
                Some(next) => (object, register) = (next, None),
                None if own.is_some() => return Ok(Dispatch::Known(Value::NIL)),
                None => return Err(Error::operand("index", object, register)),
            }
        }
        Err(Error::runtime("loop in gettable"))
    }

    /// `object[key] = value`. An error names the variable in `register`.
    pub(crate) fn assign(
        &mut self,
        mut object: Value,
        (key, value): (Value, Value),
        mut register: Option<Register>,
    ) -> Result<Dispatch<()>> {
        for _ in 0..LONGEST_CHAIN {
            self.meter.charge(2);
            let method = self.metamethod(object, Event::NewIndex);
            if let Some(table) = object.as_table() {
                if method.is_none() || !self.get(table, key).is_nil() {
                    return self.set(table, key, value).map(Dispatch::Known);
                }
                self.writable(table)?;
                check_key(key)?;
            }
            match method {
                Some(method) if method.is_function() => return Ok(Dispatch::Ask(method, object)),
                Some(next) => (object, register) = (next, None),
                None => return Err(Error::operand("index", object, register)),
            }
        }
        Err(Error::runtime("loop in settable"))
    }

    /// The order of two numbers or two strings. Strings compare by their bytes.
    pub(crate) fn is_before(&self, left: Value, right: Value, or_equal: bool) -> Option<bool> {
        let order = if let (Some(left), Some(right)) = (left.as_number(), right.as_number()) {
            left.partial_cmp(&right)
        } else {
            let (left, right) = (self.bytes(left.as_string()?), self.bytes(right.as_string()?));
            self.meter.charge_bytes(left.len().min(right.len()));
            Some(left.cmp(right))
        };
        Some(order.is_some_and(|order| order.is_lt() || (or_equal && order.is_eq())))
    }

    /// The metamethod of a comparison. Both operands must have the same one.
    pub(crate) fn shared_metamethod(
        &self,
        left: Value,
        right: Value,
        event: Event,
    ) -> Option<Value> {
        let method = self.metamethod(left, event)?;
        self.equal(method, self.metamethod(right, event)?).then_some(method)
    }
}
