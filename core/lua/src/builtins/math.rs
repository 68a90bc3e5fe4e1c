//! The library `math`. `libm` computes the same bits on every processor.

use alloc::{vec, vec::Vec};
use core::f64::consts::PI;

use super::{Call, Flow, Functions};
use crate::cost::MATH_STEPS;
use crate::error::{Error, Result};
use crate::library::LibraryBuilder;
use crate::value::Value;

pub(super) const FUNCTIONS: Functions = &[
    ("abs", |call| Flow::one(call.number(1)?.abs())),
    ("acos", |call| unary(call, libm::acos)),
    ("asin", |call| unary(call, libm::asin)),
    ("atan", |call| unary(call, libm::atan)),
    ("atan2", |call| binary(call, libm::atan2)),
    ("ceil", |call| Flow::one(libm::ceil(call.number(1)?))),
    ("cos", |call| unary(call, libm::cos)),
    ("cosh", |call| unary(call, libm::cosh)),
    ("deg", |call| Flow::one(call.number(1)? / (PI / 180.0))),
    ("exp", |call| unary(call, libm::exp)),
    ("floor", |call| Flow::one(libm::floor(call.number(1)?))),
    ("fmod", |call| binary(call, libm::fmod)),
    ("frexp", frexp),
    ("ldexp", ldexp),
    ("log", |call| unary(call, libm::log)),
    ("log10", |call| unary(call, libm::log10)),
    ("max", |call| extreme(call, |number, best| number > best)),
    ("min", |call| extreme(call, |number, best| number < best)),
    ("mod", |call| binary(call, libm::fmod)),
    ("modf", modf),
    ("pow", |call| binary(call, libm::pow)),
    ("rad", |call| Flow::one(call.number(1)? * (PI / 180.0))),
    ("random", random),
    ("randomseed", randomseed),
    ("sin", |call| unary(call, libm::sin)),
    ("sinh", |call| unary(call, libm::sinh)),
    ("sqrt", |call| unary(call, libm::sqrt)),
    ("tan", |call| unary(call, libm::tan)),
    ("tanh", |call| unary(call, libm::tanh)),
];

pub(super) fn constants(_: &mut LibraryBuilder) -> Vec<(&'static str, Value)> {
    vec![("huge", f64::INFINITY.into()), ("pi", PI.into())]
}

fn unary(call: &Call<'_>, function: fn(f64) -> f64) -> Result<Flow> {
    call.heap.meter.charge(MATH_STEPS);
    Flow::one(function(call.number(1)?))
}

/// Redis checks the second argument first.
fn binary(call: &Call<'_>, function: fn(f64, f64) -> f64) -> Result<Flow> {
    call.heap.meter.charge(MATH_STEPS);
    let second = call.number(2)?;
    Flow::one(function(call.number(1)?, second))
}

fn ldexp(call: &mut Call<'_>) -> Result<Flow> {
    let exponent = call.int(2)?;
    Flow::one(libm::scalbn(call.number(1)?, exponent as i32))
}

fn frexp(call: &mut Call<'_>) -> Result<Flow> {
    let (fraction, exponent) = libm::frexp(call.number(1)?);
    call.many(&[fraction.into(), f64::from(exponent).into()])
}

fn modf(call: &mut Call<'_>) -> Result<Flow> {
    let (fraction, whole) = libm::modf(call.number(1)?);
    call.many(&[whole.into(), fraction.into()])
}

fn extreme(call: &Call<'_>, is_better: fn(f64, f64) -> bool) -> Result<Flow> {
    let mut best = call.number(1)?;
    for at in 2..=call.arguments.len() {
        let number = call.number(at)?;
        if is_better(number, best) {
            best = number;
        }
    }
    Flow::one(best)
}

/// The generator is POSIX's `lrand48`, as in Redis. So a seed gives the same numbers there.
fn random(call: &mut Call<'_>) -> Result<Flow> {
    const RANGE: u64 = i32::MAX as u64;
    let state = &mut call.state.random;
    *state = state.wrapping_mul(0x5_DEEC_E66D).wrapping_add(0xB) & ((1 << 48) - 1);
    let fraction = ((*state >> 17) % RANGE) as f64 / RANGE as f64;
    let (low, high) = match call.arguments.len() {
        0 => return Flow::one(fraction),
        1 => (1, call.int(1)?),
        2 => (call.int(1)?, call.int(2)?),
        _ => return Err(Error::builtin("wrong number of arguments")),
    };
    if low > high {
        return Err(Error::argument(call.arguments.len(), "interval is empty"));
    }
    Flow::one(libm::floor(fraction * (high - low + 1) as f64) + low as f64)
}

fn randomseed(call: &mut Call<'_>) -> Result<Flow> {
    call.state.random = u64::from(call.int(1)? as u32) << 16 | 0x330E;
    Flow::NOTHING
}
