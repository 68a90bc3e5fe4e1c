//! `cjson.encode`.

use alloc::{format, vec::Vec};

use super::{Setting, Settings, expect_one_argument};
use crate::builtins::{Call, Flow};
use crate::cost::CONVERSION_STEPS;
use crate::error::{Error, Result};
use crate::heap::{Event, Heap};
use crate::number::format_magnitude;
use crate::value::{Table, Unpacked, Value};

pub(super) fn encode(call: &mut Call<'_>) -> Result<Flow> {
    expect_one_argument(call)?;
    let settings = Settings::of(call);
    let mut encoder = Encoder { heap: call.heap, settings, out: Vec::new() };
    encoder.value(call.value(1), 1)?;
    let text = encoder.out;
    call.text(text)
}

struct Encoder<'a> {
    heap: &'a Heap,
    settings: Settings,
    out: Vec<u8>,
}

impl Encoder<'_> {
    /// `depth` is that of `value`, if it is a table.
    fn value(&mut self, value: Value, depth: usize) -> Result<()> {
        self.heap.meter.charge(4);
        self.heap.meter.check(self.out.len() as u64)?;
        match value.unpack() {
            Unpacked::Nil | Unpacked::Null => self.out.extend(b"null"),
            Unpacked::Boolean(true) => self.out.extend(b"true"),
            Unpacked::Boolean(false) => self.out.extend(b"false"),
            Unpacked::Number(number) => self.number(number)?,
            Unpacked::String(string) => self.string(self.heap.bytes(string))?,
            Unpacked::Table(_) if depth > self.settings.depth(Setting::EncodeDepth, self.heap) => {
                return Err(too_deep(depth));
            }
            Unpacked::Table(table) => match self.array_length(table)? {
                Some(length) => self.array(table, length, depth)?,
                None => self.object(table, depth)?,
            },
            Unpacked::Function | Unpacked::Thread => {
                return Err(refusal(value, "type not supported"));
            }
        }
        Ok(())
    }

    fn array(&mut self, table: Table, length: i64, depth: usize) -> Result<()> {
        self.out.push(b'[');
        for index in 1..=length {
            if index > 1 {
                self.out.push(b',');
            }
            self.value(self.heap.item(table, index), depth + 1)?;
        }
        self.out.push(b']');
        Ok(())
    }

    fn object(&mut self, table: Table, depth: usize) -> Result<()> {
        self.out.push(b'{');
        for (index, (key, value)) in self.heap.pairs(table).enumerate() {
            if index > 0 {
                self.out.push(b',');
            }
            self.key(key)?;
            self.value(value, depth + 1)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    #[inline(never)]
    fn key(&mut self, key: Value) -> Result<()> {
        match key.unpack() {
            Unpacked::String(string) => self.string(self.heap.bytes(string))?,
            Unpacked::Number(number) => {
                self.out.push(b'"');
                self.number(number)?;
                self.out.push(b'"');
            }
            _ => return Err(refusal(key, "table key must be a number or string")),
        }
        self.out.push(b':');
        Ok(())
    }

    /// The length of a table that is written as an array. An empty table is an object, unless its
    /// metatable marks it.
    #[inline(never)]
    fn array_length(&self, table: Table) -> Result<Option<i64>> {
        if self.heap.metamethod(table.into(), Event::JsonArray).is_some_and(Value::is_truthy) {
            return Ok(Some(self.heap.length(table) as i64));
        }
        let (mut length, mut items) = (0, 0);
        for (key, _) in self.heap.pairs(table) {
            match key.as_number().filter(|&key| key >= 1.0 && libm::floor(key) == key) {
                Some(index) => (length, items) = (length.max(index as i64), items + 1),
                None => return Ok(None),
            }
        }
        let setting = |setting| self.settings.get(setting, self.heap);
        let ratio = setting(Setting::SparseRatio);
        let is_sparse =
            ratio > 0 && length > items * ratio && length > setting(Setting::SparseSafe);
        if is_sparse && setting(Setting::ConvertsSparse) == 0 {
            return Err(refusal(table.into(), "excessively sparse array"));
        }
        Ok((length > 0 && !is_sparse).then_some(length))
    }

    #[inline(never)]
    fn number(&mut self, number: f64) -> Result<()> {
        let setting = |setting| self.settings.get(setting, self.heap);
        match (setting(Setting::EncodesInvalidNumbers), setting(Setting::Precision)) {
            (0, _) if !number.is_finite() => {
                return Err(refusal(number.into(), "must not be NaN or Inf"));
            }
            (2, _) if !number.is_finite() => self.out.extend(b"null"),
            _ if number.is_nan() => self.out.extend(b"nan"),
            (_, 14) => _ = self.heap.append(number.into(), &mut self.out),
            (_, precision) => {
                self.heap.meter.charge(CONVERSION_STEPS);
                self.out.extend(number.is_sign_negative().then_some(b'-'));
                self.out.extend(format_magnitude(number, b'g', precision as usize, false).bytes());
            }
        }
        Ok(())
    }

    #[inline(never)]
    fn string(&mut self, text: &[u8]) -> Result<()> {
        self.heap.meter.charge(text.len() as u64 / 2);
        self.out.push(b'"');
        for &byte in text {
            match byte {
                b'"' | b'\\' | b'/' => self.out.extend([b'\\', byte]),
                8..=10 | 12 | 13 => self.out.extend([b'\\', b"btn fr"[byte as usize - 8]]),
                0..32 | 127 => {
                    let digits = [byte >> 4, byte & 15].map(|at| b"0123456789abcdef"[at as usize]);
                    self.out.extend(b"\\u00".iter().chain(&digits));
                    self.heap.meter.check(self.out.len() as u64)?;
                }
                _ => self.out.push(byte),
            }
        }
        self.out.push(b'"');
        Ok(())
    }
}

#[cold]
fn refusal(value: Value, reason: &str) -> Error {
    Error::builtin(format!("Cannot serialise {}: {reason}", value.type_name()))
}

#[cold]
fn too_deep(depth: usize) -> Error {
    Error::builtin(format!("Cannot serialise, excessive nesting ({depth})"))
}
