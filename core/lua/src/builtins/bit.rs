//! The library `bit`: operations on signed integers of 32 bits.

use alloc::format;

use super::{Call, Flow, Functions};
use crate::error::Result;

pub(super) const FUNCTIONS: Functions = &[
    ("arshift", |call| shift(call, |bits, by| (bits as i32 >> by) as u32)),
    ("band", |call| fold(call, |left, right| left & right)),
    ("bnot", |call| signed(!bits(call, 1)?)),
    ("bor", |call| fold(call, |left, right| left | right)),
    ("bswap", |call| signed(bits(call, 1)?.swap_bytes())),
    ("bxor", |call| fold(call, |left, right| left ^ right)),
    ("lshift", |call| shift(call, |bits, by| bits << by)),
    ("rol", |call| shift(call, u32::rotate_left)),
    ("ror", |call| shift(call, u32::rotate_right)),
    ("rshift", |call| shift(call, |bits, by| bits >> by)),
    ("tobit", |call| signed(bits(call, 1)?)),
    ("tohex", tohex),
];

/// Adding 2^52 + 2^51 rounds a number to an integer and leaves that in the lowest bits.
fn bits(call: &Call<'_>, number: usize) -> Result<u32> {
    let sum = call.number(number)? + 6_755_399_441_055_744.0;
    Ok(if sum.is_nan() { 0 } else { sum.to_bits() as u32 })
}

fn signed(bits: u32) -> Result<Flow> {
    Flow::one(f64::from(bits as i32))
}

fn shift(call: &Call<'_>, apply: fn(u32, u32) -> u32) -> Result<Flow> {
    signed(apply(bits(call, 1)?, bits(call, 2)? & 31))
}

fn fold(call: &Call<'_>, apply: fn(u32, u32) -> u32) -> Result<Flow> {
    let mut result = bits(call, 1)?;
    for number in (2..=call.arguments.len()).rev() {
        result = apply(result, bits(call, number)?);
    }
    signed(result)
}

/// A negative number of digits asks for capitals.
fn tohex(call: &mut Call<'_>) -> Result<Flow> {
    let value = bits(call, 1)?;
    let digits = if call.arguments.len() < 2 { 8 } else { bits(call, 2)? as i32 };
    let text = if digits < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
    call.text(&text[8 - digits.unsigned_abs().min(8) as usize..])
}
