//! The library `string`, apart from patterns and formats. Letters are those of ASCII.

use alloc::vec::Vec;
use core::ops::Range;

use super::{Call, Flow, Functions, format, patterns};
use crate::error::{Error, Result};
use crate::value::Value;

pub(super) const FUNCTIONS: Functions = &[
    ("byte", byte),
    ("char", char),
    // Nothing could load the bytecode.
    ("dump", |call| call.callback(1).and(Err(Error::builtin("unable to dump given function")))),
    ("find", patterns::find),
    ("format", format::format),
    ("gfind", patterns::gmatch),
    ("gmatch", patterns::gmatch),
    ("gsub", patterns::gsub),
    ("len", |call| call.string(1).and_then(|string| Flow::one(call.heap.bytes(string).len()))),
    ("lower", |call| changed(call, <[u8]>::make_ascii_lowercase)),
    ("match", patterns::first_match),
    ("rep", rep),
    ("reverse", |call| changed(call, <[u8]>::reverse)),
    ("sub", sub),
    ("upper", |call| changed(call, <[u8]>::make_ascii_uppercase)),
];

/// A position from 1. A negative one counts from the end.
pub(super) fn absolute(position: i64, length: usize) -> i64 {
    if position < 0 { (position + length as i64 + 1).max(0) } else { position }
}

/// The bytes from `first` to `last`, as far as the string has them.
fn span(first: i64, last: i64, length: usize) -> Range<usize> {
    let end = absolute(last, length).min(length as i64);
    (absolute(first, length).max(1) - 1).min(end) as usize..end as usize
}

fn sub(call: &mut Call<'_>) -> Result<Flow> {
    let string = call.string(1)?;
    let span = span(call.integer(2)?, call.integer_or(3, -1)?, call.heap.bytes(string).len());
    Flow::one(call.heap.substring(string, span))
}

fn byte(call: &mut Call<'_>) -> Result<Flow> {
    let string = call.string(1)?;
    let bytes = call.heap.bytes(string);
    let first = absolute(call.integer_or(2, 1)?, bytes.len());
    let bytes = &bytes[span(first, call.integer_or(3, first)?, bytes.len())];
    call.make_room(bytes.len(), "string slice too long")?;
    call.heap.meter.charge_slots(bytes.len());
    call.values.extend(bytes.iter().map(|&byte| Value::from(f64::from(byte))));
    Ok(Flow::ReturnValues)
}

fn char(call: &mut Call<'_>) -> Result<Flow> {
    let bytes = (1..=call.arguments.len()).map(|number| {
        u8::try_from(call.int(number)?).map_err(|_| Error::argument(number, "invalid value"))
    });
    call.text(bytes.collect::<Result<Vec<u8>>>()?)
}

fn rep(call: &mut Call<'_>) -> Result<Flow> {
    let (string, count) = (call.string(1)?, call.integer(2)?.max(0) as u64);
    let bytes = call.heap.bytes(string);
    // The count is not cut to 32 bits. That would turn a request for gigabytes into a short string.
    call.heap.meter.check((bytes.len() as u64).saturating_mul(count))?;
    call.text(bytes.repeat(count as usize))
}

fn changed(call: &mut Call<'_>, change: fn(&mut [u8])) -> Result<Flow> {
    let string = call.string(1)?;
    let mut bytes = call.heap.bytes(string).to_vec();
    change(&mut bytes);
    call.text(bytes)
}
