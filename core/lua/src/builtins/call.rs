//! What a builtin gets, and what it can ask of the machine.

use alloc::{boxed::Box, format, vec::Vec};

use super::{MAX_VALUES, State};
use crate::error::{Error, Result, quoting, until_nul};
use crate::heap::{Closure, Heap};
use crate::number::to_signed;
use crate::value::{Function, Str, Table, Value};

/// One call of a builtin. Arguments are numbered from 1, as errors number them.
pub(crate) struct Call<'a> {
    pub(crate) heap: &'a mut Heap,
    pub(crate) state: &'a mut State,
    /// The builtin itself.
    pub(crate) function: Value,
    pub(crate) arguments: &'a mut [Value],
    /// The first result of the function that a task has called.
    pub(crate) returned: Value,
    /// The values of `Flow::ReturnValues` and of `Flow::Call`. It starts empty.
    pub(crate) values: &'a mut Vec<Value>,
    pub(crate) task: Option<Box<dyn Task>>,
}

/// What the machine does after a builtin.
#[derive(Clone, Copy)]
pub(crate) enum Flow {
    Return(Value),
    /// Returns `Call::values`.
    ReturnValues,
    ReturnArguments {
        skipped: usize,
    },
    /// The turn is over. The task goes on in the next one.
    Pause,
    /// Calls the first of `Call::values` with the others. The task then goes on.
    Call,
    /// Does what `pcall` does.
    Protect,
    /// Does what `xpcall` does.
    Handle,
    Resume {
        coroutine: u32,
        is_wrapped: bool,
    },
    Yield,
}

impl Flow {
    pub(super) const NOTHING: Result<Self> = Ok(Self::ReturnValues);

    #[allow(clippy::unnecessary_wraps, reason = "it is the last line of most builtins")]
    pub(super) fn one(value: impl Into<Value>) -> Result<Self> {
        Ok(Self::Return(value.into()))
    }
}

/// A builtin in progress. Its arguments stay alive, so it may keep their handles.
pub(crate) trait Task: Send {
    fn resume(&mut self, call: &mut Call<'_>) -> Result<Flow>;

    /// A further value that must stay alive.
    fn root(&self) -> Value {
        Value::NIL
    }

    /// The bytes of its buffer.
    fn memory(&self) -> u64 {
        0
    }
}

// Results.
#[allow(clippy::unnecessary_wraps, reason = "these are the last lines of builtins")]
impl Call<'_> {
    pub(super) fn many(&mut self, values: &[Value]) -> Result<Flow> {
        self.values.extend_from_slice(values);
        Ok(Flow::ReturnValues)
    }

    pub(super) fn text(&mut self, bytes: impl Into<Vec<u8>>) -> Result<Flow> {
        Flow::one(self.heap.owned_string(bytes.into()))
    }

    /// Asks for a call of a function, given with its arguments.
    pub(super) fn ask(&mut self, call: &[Value]) -> Result<Flow> {
        self.values.extend_from_slice(call);
        Ok(Flow::Call)
    }

    /// Runs `task`, and moves it to the heap only if it does not end at once.
    pub(super) fn begin(&mut self, mut task: impl Task + 'static) -> Result<Flow> {
        let flow = task.resume(self)?;
        if matches!(flow, Flow::Pause | Flow::Call) {
            self.task = Some(Box::new(task));
        }
        Ok(flow)
    }

    /// Fails if `count` more values do not fit on Lua's stack for builtins.
    pub(super) fn make_room(&self, count: usize, why: &str) -> Result<()> {
        if self.arguments.len() + self.values.len() + count > MAX_VALUES {
            return Err(Error::builtin(format!("stack overflow ({why})")));
        }
        Ok(())
    }

    /// The values that were bound to this builtin, if any.
    pub(super) fn bound(&mut self) -> Option<&mut [Value; 3]> {
        let Function::Closure(id) = self.function.as_function()? else { return None };
        let Closure::Bound { state, .. } = &mut self.heap.closures[id] else { return None };
        Some(state)
    }
}

// Arguments.
impl Call<'_> {
    /// An argument, or `nil` if it is missing.
    #[inline]
    pub(super) fn value(&self, number: usize) -> Value {
        self.arguments.get(number - 1).copied().unwrap_or_default()
    }

    /// An argument that may be `nil` but not missing.
    #[inline]
    pub(super) fn any(&self, number: usize) -> Result<Value> {
        let value = self.arguments.get(number - 1).copied();
        value.ok_or_else(|| Error::argument(number, "value expected"))
    }

    #[inline]
    pub(super) fn number(&self, number: usize) -> Result<f64> {
        self.heap.to_number(self.value(number)).ok_or_else(|| self.expected(number, "number"))
    }

    pub(super) fn integer(&self, number: usize) -> Result<i64> {
        self.number(number).map(to_signed)
    }

    pub(super) fn integer_or(&self, number: usize, default: i64) -> Result<i64> {
        if self.value(number).is_nil() { Ok(default) } else { self.integer(number) }
    }

    /// An integer that is cut to 32 bits, as Lua cuts most of them.
    pub(super) fn int(&self, number: usize) -> Result<i64> {
        self.integer(number).map(|integer| i64::from(integer as i32))
    }

    pub(super) fn int_or(&self, number: usize, default: i64) -> Result<i64> {
        if self.value(number).is_nil() { Ok(default) } else { self.int(number) }
    }

    /// A string. A number is replaced by its text.
    #[inline]
    pub(super) fn string(&mut self, number: usize) -> Result<Str> {
        if let Some(string) = self.value(number).as_string() {
            return Ok(string);
        }
        let mut text = Vec::new();
        if !self.heap.append(self.value(number), &mut text) {
            return Err(self.expected(number, "string"));
        }
        let string = self.heap.insert_string(text.into());
        self.arguments[number - 1] = string.into();
        Ok(string)
    }

    pub(super) fn optional_string(&mut self, number: usize) -> Result<Option<Str>> {
        if self.value(number).is_nil() { Ok(None) } else { self.string(number).map(Some) }
    }

    /// The place of a string among `options`.
    pub(super) fn option(&mut self, number: usize, options: &[&str]) -> Result<usize> {
        let given = self.string(number)?;
        let given = until_nul(self.heap.bytes(given));
        let place = options.iter().position(|option| option.as_bytes() == given);
        place.ok_or_else(|| Error::argument(number, quoting("invalid option ", given, "")))
    }

    #[inline]
    pub(super) fn table(&self, number: usize) -> Result<Table> {
        self.value(number).as_table().ok_or_else(|| self.expected(number, "table"))
    }

    pub(super) fn callback(&self, number: usize) -> Result<Value> {
        let value = self.value(number);
        if value.is_function() { Ok(value) } else { Err(self.expected(number, "function")) }
    }

    #[cold]
    fn expected(&self, number: usize, wanted: &str) -> Error {
        let found = self.arguments.get(number - 1).map_or("no value", |value| value.type_name());
        Error::argument(number, format!("{wanted} expected, got {found}"))
    }
}
