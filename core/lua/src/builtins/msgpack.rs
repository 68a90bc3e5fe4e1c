//! The library `cmsgpack`. Like the one in Redis, it knows no binary and no extension types.

use alloc::{format, vec::Vec};
use core::ops::Range;

use super::{Call, Flow, Functions, MAX_DEPTH, MAX_VALUES};
use crate::error::{Error, Result};
use crate::heap::Heap;
use crate::library::LibraryBuilder;
use crate::number::to_signed;
use crate::value::{Str, Table, Unpacked, Value};

pub(super) const FUNCTIONS: Functions = &[
    ("pack", pack),
    ("unpack", |call| unpack(call, 0, 0)),
    ("unpack_limit", |call| unpack(call, call.int(2)?, call.int_or(3, 0)?)),
    ("unpack_one", |call| unpack(call, 1, call.int_or(2, 0)?)),
];

/// A table this deep is packed as `nil`, as in Redis. That ends cycles.
const PACKED_DEPTH: usize = 16;

pub(super) fn constants(builder: &mut LibraryBuilder) -> Vec<(&'static str, Value)> {
    let names = [("_NAME", "cmsgpack"), ("_VERSION", "lua-cmsgpack 0.4.0")];
    names.map(|(name, text)| (name, builder.string(text.as_bytes()))).into()
}

fn pack(call: &mut Call<'_>) -> Result<Flow> {
    if call.arguments.is_empty() {
        return Err(Error::argument(0, "MessagePack pack needs input."));
    }
    let mut packer = Packer { heap: call.heap, out: Vec::new() };
    call.arguments.iter().try_for_each(|&value| packer.value(value, 0))?;
    let packed = packer.out;
    call.text(packed)
}

struct Packer<'a> {
    heap: &'a Heap,
    out: Vec<u8>,
}

impl Packer<'_> {
    fn value(&mut self, value: Value, depth: usize) -> Result<()> {
        self.heap.meter.charge(4);
        match value.unpack() {
            Unpacked::Boolean(truth) => self.out.push(0xC2 + u8::from(truth)),
            Unpacked::Number(number) => self.number(number),
            Unpacked::String(string) => {
                let bytes = self.heap.bytes(string);
                match bytes.len() {
                    length @ ..32 => self.out.push(0xA0 | length as u8),
                    length @ ..256 => self.tagged(0xD9, length as u64, 1),
                    length => self.long_length(0xDA, length),
                }
                self.out.extend_from_slice(bytes);
            }
            Unpacked::Table(table) if depth < PACKED_DEPTH => self.table(table, depth)?,
            _ => self.out.push(0xC0),
        }
        self.heap.meter.check(self.out.len() as u64)
    }

    fn table(&mut self, table: Table, depth: usize) -> Result<()> {
        let count = self.heap.pairs(table).count();
        let is_index = |key: f64| (1.0..=count as f64).contains(&key) && libm::floor(key) == key;
        let is_array = self.heap.pairs(table).all(|(key, _)| is_index(key.float()));
        let (short, long) = if is_array { (0x90, 0xDC) } else { (0x80, 0xDE) };
        if count < 16 {
            self.out.push(short | count as u8);
        } else {
            self.long_length(long, count);
        }
        if is_array {
            let heap = self.heap;
            return (1..=count)
                .try_for_each(|at| self.value(heap.get(table, at.into()), depth + 1));
        }
        for (key, value) in self.heap.pairs(table) {
            self.value(key, depth + 1)?;
            self.value(value, depth + 1)?;
        }
        Ok(())
    }

    /// The shortest form that holds the number exactly.
    fn number(&mut self, number: f64) {
        let integer = to_signed(number);
        if integer as f64 != number {
            return match number as f32 {
                single if f64::from(single) == number => {
                    self.tagged(0xCA, single.to_bits().into(), 4);
                }
                _ => self.tagged(0xCB, number.to_bits(), 8),
            };
        }
        if (-32..128).contains(&integer) {
            return self.out.push(integer as u8);
        }
        let (first_tag, bits) = match integer {
            0.. => (0xCC, 64 - integer.leading_zeros()),
            _ => (0xD0, 65 - integer.leading_ones()),
        };
        let size = bits.div_ceil(8).next_power_of_two();
        self.tagged(first_tag + size.ilog2() as u8, integer as u64, size as usize);
    }

    /// A length of 16 bits after `tag`, or of 32 bits after the next tag.
    fn long_length(&mut self, tag: u8, length: usize) {
        let is_long = length > 0xFFFF;
        self.tagged(tag + u8::from(is_long), length as u64, if is_long { 4 } else { 2 });
    }

    fn tagged(&mut self, tag: u8, bits: u64, size: usize) {
        self.out.push(tag);
        self.out.extend_from_slice(&bits.to_be_bytes()[8 - size..]);
    }
}

/// Unpacks `limit` values after `offset` bytes, and puts the next offset before them. If both are
/// 0, it unpacks all values and returns no offset.
fn unpack(call: &mut Call<'_>, limit: i64, offset: i64) -> Result<Flow> {
    let packed = call.string(1)?;
    let length = call.heap.bytes(packed).len();
    if offset < 0 || limit < 0 {
        let message =
            format!("Invalid request to unpack with offset of {offset} and limit of {length}.");
        return Err(Error::builtin(message));
    }
    if offset > length as i64 {
        return Err(Error::builtin(format!(
            "Start offset {offset} greater than input length {length}."
        )));
    }
    let wants_all = limit == 0 && offset == 0;
    let mut unpacker = Unpacker { heap: call.heap, packed, at: offset as usize };
    while unpacker.at < length && (wants_all || (call.values.len() as i64) < limit) {
        if call.values.len() + 1 == MAX_VALUES {
            let why = "too many return values at once; use unpack_one or unpack_limit instead.";
            return Err(Error::builtin(format!("stack overflow ({why})")));
        }
        call.values.push(unpacker.value(0)?);
    }
    if !wants_all {
        call.values
            .insert(0, if unpacker.at == length { (-1.0).into() } else { unpacker.at.into() });
    }
    Ok(Flow::ReturnValues)
}

struct Unpacker<'a> {
    heap: &'a mut Heap,
    packed: Str,
    at: usize,
}

impl Unpacker<'_> {
    fn value(&mut self, depth: usize) -> Result<Value> {
        self.heap.meter.charge(8);
        self.heap.meter.check(0)?;
        let tag = self.unsigned(1)? as u8;
        let (count, is_map) = match tag {
            0x80..=0x9F => (u64::from(tag & 0xF), tag < 0x90),
            0xDC..=0xDF => (self.unsigned(2 << (tag & 1))?, tag >= 0xDE),
            _ => return self.scalar(tag),
        };
        if depth == MAX_DEPTH {
            return Err(Error::builtin("stack overflow (in function mp_decode_to_lua_array)"));
        }
        // The count may lie, so the table grows only with the values that are there.
        let table = self.heap.new_table(0, 0);
        for index in 1..=count {
            let key = if is_map { self.value(depth + 1)? } else { (index as f64).into() };
            let value = self.value(depth + 1)?;
            self.heap.set(table, key, value)?;
        }
        Ok(table.into())
    }

    #[inline(never)]
    fn scalar(&mut self, tag: u8) -> Result<Value> {
        Ok(match tag {
            0x00..=0x7F | 0xE0..=0xFF => f64::from(tag as i8).into(),
            0xA0..=0xBF => self.string(u64::from(tag & 0x1F))?,
            0xC0 => Value::NIL,
            0xC2 | 0xC3 => (tag == 0xC3).into(),
            0xCA => f64::from(f32::from_bits(self.unsigned(4)? as u32)).into(),
            0xCB => f64::from_bits(self.unsigned(8)?).into(),
            // Redis reads the highest of 64 bits as a sign.
            0xCC..=0xCF => (self.unsigned(1 << (tag - 0xCC))? as i64 as f64).into(),
            0xD0..=0xD3 => {
                let size = 1 << (tag - 0xD0);
                let unused = 64 - 8 * size;
                (((self.unsigned(size)? << unused) as i64 >> unused) as f64).into()
            }
            0xD9..=0xDB => {
                let length = self.unsigned(1 << (tag - 0xD9))?;
                self.string(length)?
            }
            _ => return Err(Error::builtin("Bad data format in input.")),
        })
    }

    fn string(&mut self, length: u64) -> Result<Value> {
        let range = self.take(length)?;
        Ok(self.heap.substring(self.packed, range))
    }

    fn unsigned(&mut self, size: u64) -> Result<u64> {
        let range = self.take(size)?;
        Ok(self.heap.bytes(self.packed)[range].iter().fold(0, |sum, &byte| sum << 8 | byte as u64))
    }

    fn take(&mut self, length: u64) -> Result<Range<usize>> {
        let start = self.at;
        if length > (self.heap.bytes(self.packed).len() - start) as u64 {
            return Err(Error::builtin("Missing bytes in input."));
        }
        self.at += length as usize;
        Ok(start..self.at)
    }
}
