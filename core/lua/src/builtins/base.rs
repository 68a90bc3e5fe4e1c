//! The global functions.

use alloc::{vec, vec::Vec};

use super::{Call, Flow, Functions, Hidden, MAX_VALUES, Task};
use crate::compiler::compile;
use crate::cost::{COMPILE_BYTES, COMPILE_STEPS};
use crate::error::{Error, Result, quoting, until_nul};
use crate::heap::{Event, Heap};
use crate::library::LibraryBuilder;
use crate::number::{starts_with_word, trim_start};
use crate::value::Value;

pub(super) const FUNCTIONS: Functions = &[
    ("assert", assert),
    ("collectgarbage", collectgarbage),
    ("error", error),
    ("gcinfo", |call| Flow::one((call.heap.meter.memory() >> 10) as f64)),
    ("getmetatable", getmetatable),
    ("ipairs", |call| call.many(&[Hidden::NextItem.into(), call.table(1)?.into(), 0.0.into()])),
    ("load", load),
    ("loadstring", loadstring),
    ("next", next),
    ("pairs", |call| call.many(&[Hidden::Next.into(), call.table(1)?.into(), Value::NIL])),
    ("pcall", pcall),
    ("rawequal", |call| Flow::one(call.heap.equal(call.any(1)?, call.any(2)?))),
    ("rawget", |call| Flow::one(call.heap.get(call.table(1)?, call.any(2)?))),
    ("rawset", rawset),
    ("select", select),
    ("setmetatable", setmetatable),
    ("tonumber", tonumber),
    ("tostring", tostring),
    ("type", type_of),
    ("unpack", unpack),
    ("xpcall", |call| call.any(2).map(|_| Flow::Handle)),
];

pub(super) fn constants(builder: &mut LibraryBuilder) -> Vec<(&'static str, Value)> {
    vec![("_VERSION", builder.string(b"Lua 5.1"))]
}

pub(super) fn next(call: &mut Call<'_>) -> Result<Flow> {
    match call.heap.next(call.table(1)?, call.value(2))? {
        Some((key, value)) => call.many(&[key, value]),
        None => Flow::one(Value::NIL),
    }
}

pub(super) fn next_item(call: &mut Call<'_>) -> Result<Flow> {
    let index = call.int(2)? + 1;
    let value = call.heap.item(call.table(1)?, index);
    if value.is_nil() { Flow::NOTHING } else { call.many(&[(index as f64).into(), value]) }
}

pub(super) fn missing_global(call: &mut Call<'_>) -> Result<Flow> {
    Err(Error::builtin(match call.heap.text(call.value(2)) {
        Some(name) => quoting("Script attempted to access nonexistent global variable ", &name, ""),
        None => "Second argument to luaProtectedTableError must be a string or number".into(),
    }))
}

fn assert(call: &mut Call<'_>) -> Result<Flow> {
    if call.any(1)?.is_truthy() {
        return Ok(Flow::ReturnArguments { skipped: 0 });
    }
    Err(match call.optional_string(2)? {
        Some(message) => Error::builtin(until_nul(call.heap.bytes(message))),
        None => Error::builtin("assertion failed!"),
    })
}

fn error(call: &mut Call<'_>) -> Result<Flow> {
    let (error, level) = (call.value(1), call.int_or(2, 1)?);
    Err(match call.heap.text(error) {
        Some(text) if level > 0 => Error::at_level(level as usize, text),
        _ => Error::raised(error),
    })
}

fn pcall(call: &mut Call<'_>) -> Result<Flow> {
    if call.arguments.is_empty() {
        // Redis's own `pcall` then tries to call the `true` that it was going to return.
        let message = call.heap.string(b"attempt to call a boolean value");
        return call.many(&[Value::FALSE, message]);
    }
    Ok(Flow::Protect)
}

/// A script can ask for a collection and for the count. It cannot tune the collector.
fn collectgarbage(call: &mut Call<'_>) -> Result<Flow> {
    const OPTIONS: [&str; 7] =
        ["collect", "step", "count", "setpause", "setstepmul", "stop", "restart"];
    let option =
        if call.value(1).is_nil() { "collect" } else { OPTIONS[call.option(1, &OPTIONS)?] };
    call.int_or(2, 0)?;
    if matches!(option, "collect" | "step") {
        call.heap.meter.ask_for_collection();
    }
    match option {
        "step" => Flow::one(true),
        "count" => Flow::one(call.heap.meter.memory() as f64 / 1024.0),
        "setpause" | "setstepmul" => Flow::one(200.0),
        _ => Flow::one(0.0),
    }
}

fn getmetatable(call: &mut Call<'_>) -> Result<Flow> {
    let value = call.any(1)?;
    let metatable = call.heap.metatable(value).map_or(Value::NIL, Value::from);
    Flow::one(call.heap.metamethod(value, Event::Metatable).unwrap_or(metatable))
}

fn setmetatable(call: &mut Call<'_>) -> Result<Flow> {
    let (table, metatable) = (call.table(1)?, call.value(2));
    if call.arguments.len() < 2 || (!metatable.is_nil() && metatable.as_table().is_none()) {
        return Err(Error::argument(2, "nil or table expected"));
    }
    if call.heap.metamethod(table.into(), Event::Metatable).is_some() {
        return Err(Error::builtin("cannot change a protected metatable"));
    }
    call.heap.writable(table)?.metatable = metatable.as_table();
    Flow::one(table)
}

fn rawset(call: &mut Call<'_>) -> Result<Flow> {
    let table = call.table(1)?;
    call.heap.set(table, call.any(2)?, call.any(3)?)?;
    Flow::one(table)
}

fn select(call: &mut Call<'_>) -> Result<Flow> {
    let count = call.arguments.len() as i64;
    if call.value(1).as_string().is_some_and(|text| call.heap.bytes(text).starts_with(b"#")) {
        return Flow::one((count - 1) as f64);
    }
    let index = call.int(1)?;
    let skipped = if index < 0 { count + index } else { index.min(count) };
    if skipped < 1 {
        return Err(Error::argument(1, "index out of range"));
    }
    Ok(Flow::ReturnArguments { skipped: skipped as usize })
}

fn unpack(call: &mut Call<'_>) -> Result<Flow> {
    let (table, first) = (call.table(1)?, call.int_or(2, 1)?);
    let last = call.int_or(3, call.heap.length(table) as i64)?;
    if last - first + 1 + call.arguments.len() as i64 > MAX_VALUES as i64 && first <= last {
        return Err(Error::builtin("too many results to unpack"));
    }
    call.values.extend((first..=last).map(|index| call.heap.item(table, index)));
    call.heap.meter.charge(call.values.len() as u64);
    Ok(Flow::ReturnValues)
}

fn type_of(call: &mut Call<'_>) -> Result<Flow> {
    let wanted = call.any(1)?.type_name();
    let found = call.heap.library.0.type_names.iter().find(|(name, _)| *name == wanted);
    Flow::one(found.expect("every type has a name").1)
}

fn tonumber(call: &mut Call<'_>) -> Result<Flow> {
    let base = call.int_or(2, 10)?;
    let number = if base == 10 {
        call.heap.to_number(call.any(1)?)
    } else {
        let text = call.string(1)?;
        if !(2..=36).contains(&base) {
            return Err(Error::argument(2, "base out of range"));
        }
        call.heap.meter.charge(call.heap.bytes(text).len() as u64);
        parse_unsigned(call.heap.bytes(text), base as u32).map(|integer| integer as f64)
    };
    Flow::one(number.map_or(Value::NIL, Value::from))
}

/// Reads as `strtoul` does: a minus wraps around, and an overflow gives the largest integer.
fn parse_unsigned(text: &[u8], base: u32) -> Option<u64> {
    let text = trim_start(until_nul(text));
    let mut digits = &text[usize::from(matches!(text.first(), Some(b'+' | b'-')))..];
    if base == 16 && starts_with_word(digits, "0x") {
        digits = &digits[2..];
    }
    let mut values = digits.iter().map_while(|&byte| char::from(byte).to_digit(base));
    let count = values.clone().count();
    if count == 0 || !trim_start(&digits[count..]).is_empty() {
        return None;
    }
    let size =
        values.try_fold(0u64, |sum, digit| sum.checked_mul(base.into())?.checked_add(digit.into()));
    Some(size.map_or(u64::MAX, |size| if text[0] == b'-' { size.wrapping_neg() } else { size }))
}

fn tostring(call: &mut Call<'_>) -> Result<Flow> {
    let value = call.any(1)?;
    if value.as_string().is_some() || value.as_number().is_some() {
        return Flow::one(call.string(1)?);
    }
    match call.heap.metamethod(value, Event::ToString) {
        Some(method) => call.begin(Delegation(Some([method, value]))),
        None => call.text(call.heap.display(value)),
    }
}

/// Calls a function with one argument, and returns its first result.
struct Delegation(Option<[Value; 2]>);

impl Task for Delegation {
    fn resume(&mut self, call: &mut Call<'_>) -> Result<Flow> {
        match self.0.take() {
            Some(delegate) => call.ask(&delegate),
            None => Flow::one(call.returned),
        }
    }
}

fn loadstring(call: &mut Call<'_>) -> Result<Flow> {
    let source = call.string(1)?;
    let name = call.optional_string(2)?.unwrap_or(source);
    let (source, name) = (call.heap.bytes(source).to_vec(), chunk_name(call.heap.bytes(name)));
    load_text(call, &source, &name)
}

fn load(call: &mut Call<'_>) -> Result<Flow> {
    let name = call.optional_string(2)?.map_or(&b"=(load)"[..], |name| call.heap.bytes(name));
    let name = chunk_name(name);
    call.begin(Loading { reader: call.callback(1)?, name, source: None })
}

/// Messages show only the start of a name, so a long one is cut.
fn chunk_name(name: &[u8]) -> Vec<u8> {
    until_nul(&name[..name.len().min(256)]).to_vec()
}

/// Collects the chunks that the reader of `load` returns.
struct Loading {
    reader: Value,
    name: Vec<u8>,
    /// `None` before the first call of the reader.
    source: Option<Vec<u8>>,
}

impl Task for Loading {
    fn resume(&mut self, call: &mut Call<'_>) -> Result<Flow> {
        let Some(source) = &mut self.source else {
            self.source = Some(Vec::new());
            return call.ask(&[self.reader]);
        };
        let before = source.len();
        if !call.returned.is_nil() && !call.heap.append(call.returned, source) {
            let message = call.heap.string(b"reader function must return a string");
            return call.many(&[Value::NIL, message]);
        }
        if source.len() == before {
            return load_text(call, source, &self.name);
        }
        call.heap.meter.allocate((source.len() - before) as u64);
        call.ask(&[self.reader])
    }

    fn memory(&self) -> u64 {
        self.source.as_ref().map_or(0, |source| source.len() as u64)
    }
}

fn load_text(call: &mut Call<'_>, source: &[u8], name: &[u8]) -> Result<Flow> {
    let heap: &mut Heap = call.heap;
    heap.meter.charge(COMPILE_STEPS * (16 + source.len() as u64));
    heap.meter.check(COMPILE_BYTES * source.len() as u64)?;
    match compile(source, name) {
        Ok(chunk) => Flow::one(heap.load(chunk)),
        Err(error) => {
            let message = heap.owned_string(error.message);
            call.many(&[Value::NIL, message])
        }
    }
}
