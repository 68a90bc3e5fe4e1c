//! Sketches of vectors: one byte for each element, which gives bounds of a distance.
//!
//! Each metric is a function of two lengths and the angle between two vectors. A sketch is a vector
//! of small integers that points nearly the same way as its vector, and a [`Gauge`] has the angle
//! by which it deviates. Angles obey the triangle inequality. So the angle between two sketches
//! differs from that between their vectors by at most the sum of their deviations.
//!
//! All vectors are first rotated in one way. That changes no angle, and spreads a large element
//! over many. Otherwise it would leave the other elements only a few values of their bytes.
//!
//! **Invariant: the bounds hold for the rounded result of [`Shape::distance`].**
//!
//! **Invariant: the bounds have the same bits on every machine.** The instructions that are chosen
//! at run time compute only with integers. So the candidates and steps of a query are the same too.

use alloc::vec::Vec;
use core::ops::Range;

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, i8x16, i16x8, i32x4};
use xxhash_rust::xxh3::xxh3_64;

use crate::vector::{Metric, Shape, Vector, largest};

/// The width of a sketch is a multiple of this, which the narrowest vector instructions take.
const WIDTH: usize = 16;
/// Added to a small float, this leaves the nearest integer in the lowest bits.
const ROUNDER: f64 = 1.5 / f64::EPSILON;

/// What relates a sketch to its vector.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Gauge {
    /// The length of the vector.
    length: f64,
    /// 1 divided by the length of the sketch.
    unit: f32,
    /// No less than the angle between both.
    deviation: f32,
}

/// The vector of a query. Its sketch has two bytes for each element, so it deviates far less.
#[derive(Debug)]
pub(crate) struct Target {
    codes: Vec<i16>,
    gauge: Gauge,
    metric: Metric,
    rounding: f64,
    sizes: Range<f64>,
    level: Level,
}

/// What is known of a distance.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) min: f64,
    pub(crate) max: f64,
}

/// The elements of a sketch.
pub(crate) fn width_of(shape: &Shape) -> usize {
    shape.dimensions.next_multiple_of(WIDTH)
}

/// The sketch of a vector of a document.
pub(crate) fn sketch_of(shape: &Shape, vector: &Vector) -> (Vec<i8>, Gauge) {
    let (codes, gauge) = quantize(shape, vector, i8::MAX.into());
    (codes.into_iter().map(|code| code as i8).collect(), gauge)
}

impl Target {
    pub(crate) fn new(shape: &Shape, vector: &Vector) -> Self {
        // No product with a sketch may overflow.
        let peak = i32::MAX as usize / (width_of(shape) * i8::MAX as usize);
        let (codes, gauge) = quantize(shape, vector, peak.try_into().unwrap_or(i16::MAX));
        Self {
            codes,
            gauge,
            metric: shape.metric,
            rounding: shape.rounding(),
            sizes: shape.sizes(),
            level: Level::new(),
        }
    }

    /// Computes its dot product with each of some sketches, which lie side by side.
    pub(crate) fn multiply(&self, sketches: &[i8], products: &mut [i32]) {
        assert_eq!(sketches.len(), products.len() * self.codes.len(), "each has one product");
        dispatch!(self.level, simd => multiply(simd, &self.codes, sketches, products));
    }

    /// The bounds of its distance from a vector, unless that is certain to exceed `limit`.
    #[inline]
    pub(crate) fn bounds(&self, product: i32, gauge: Gauge, limit: f64) -> Option<Bounds> {
        // The distance is `base - swing * cosine`.
        let own = self.gauge;
        let (base, swing) = match self.metric {
            Metric::L2 => (
                own.length * own.length + gauge.length * gauge.length,
                2.0 * (own.length * gauge.length),
            ),
            Metric::InnerProduct | Metric::Cosine => (1.0, own.length * gauge.length),
        };
        let size = base + swing;
        let is_finite = size < self.sizes.end;
        if !is_finite {
            return Some(Bounds { min: f64::NEG_INFINITY, max: f64::INFINITY });
        }
        let cosine = f64::from(product) * f64::from(own.unit) * f64::from(gauge.unit);
        let middle = base - swing * cosine;
        let turn = f64::from(own.deviation) + f64::from(gauge.deviation);
        // This is also more than the clamping of `COSINE` can change.
        let rounding = size * self.rounding + self.sizes.start;
        // By Taylor's theorem, a turn changes a cosine by at most `turn * (sine + turn / 2)`.
        let error = |sine: f64| swing * turn * (sine + turn / 2.0) + rounding;
        // Most vectors are so far away that they need no root.
        if middle - error(1.0) > limit {
            return None;
        }
        // Both units are rounded.
        let error = error(libm::sqrt(1.0 + 4.0 * f64::from(f32::EPSILON) - cosine * cosine));
        let bounds = Bounds { min: middle - error, max: middle + error };
        (bounds.min <= limit).then_some(bounds)
    }
}

#[inline(always)]
fn multiply<S: Simd>(simd: S, target: &[i16], sketches: &[i8], products: &mut [i32]) {
    let half = S::i16s::LEN;
    let (wide, narrow) = target.split_at(target.len() - target.len() % (2 * half));
    for (sketch, product) in sketches.chunks_exact(target.len()).zip(products) {
        let (sketch, rest) = sketch.split_at(wide.len());
        let mut sums = S::i32s::splat(simd, 0);
        for (codes, own) in sketch.chunks_exact(2 * half).zip(wide.chunks_exact(2 * half)) {
            let (low, high) = S::i8s::from_slice(simd, codes).widen();
            sums += low.pairwise_dot_product(S::i16s::from_slice(simd, &own[..half]))
                + high.pairwise_dot_product(S::i16s::from_slice(simd, &own[half..]));
        }
        *product = sums.reduce_sum();
        if rest.is_empty() {
            continue;
        }
        let mut sums = i32x4::splat(simd, 0);
        for (codes, own) in rest.as_chunks::<WIDTH>().0.iter().zip(narrow.as_chunks::<WIDTH>().0) {
            let (low, high) = i8x16::from_slice(simd, codes).widen();
            sums += low.pairwise_dot_product(i16x8::from_slice(simd, &own[..WIDTH / 2]))
                + high.pairwise_dot_product(i16x8::from_slice(simd, &own[WIDTH / 2..]));
        }
        *product += sums.reduce_sum();
    }
}

/// Rotates a vector, and rounds it to integers up to `peak`.
fn quantize(shape: &Shape, vector: &Vector, peak: i16) -> (Vec<i16>, Gauge) {
    let mut numbers = shape.numbers(vector);
    numbers.resize(width_of(shape), 0.0);
    let size = largest(&numbers);
    if size == 0.0 {
        return (alloc::vec![0; numbers.len()], Gauge::default());
    }
    // This keeps the squares within the range of floats.
    for number in &mut numbers {
        *number /= size;
    }
    rotate(&mut numbers);
    let factor = f64::from(peak) / largest(&numbers);
    let codes: Vec<i16> =
        numbers.iter().map(|it| (it * factor + ROUNDER).to_bits() as i16).collect();

    let length = length_of(&numbers, &codes, |number, _| number);
    let unit = 1.0 / length_of(&numbers, &codes, |_, code| code);
    let stretch = length * unit;
    let chord = length_of(&numbers, &codes, |number, code| number - code * stretch) / length;
    let deviation = (2.0 * libm::asin(chord / 2.0)) as f32;
    (codes, Gauge { length: length * size, unit: unit as f32, deviation: deviation.next_up() })
}

/// The length of the vector that has an element for each number and its code.
fn length_of(numbers: &[f64], codes: &[i16], element: impl Fn(f64, f64) -> f64) -> f64 {
    let mut sums = [0.0; WIDTH];
    for (numbers, codes) in numbers.as_chunks::<WIDTH>().0.iter().zip(codes.as_chunks::<WIDTH>().0)
    {
        for at in 0..WIDTH {
            let element = element(numbers[at], codes[at].into());
            sums[at] += element * element;
        }
    }
    libm::sqrt(sums.iter().sum())
}

/// An orthogonal transformation that mixes all elements, in one window or two that overlap.
fn rotate(numbers: &mut [f64]) {
    let window = 1 << numbers.len().ilog2();
    let rest = numbers.len() - window;
    mix(&mut numbers[..window]);
    if rest > 0 {
        mix(&mut numbers[rest..]);
    }
}

/// The Walsh-Hadamard transform. Signs that look random come first, or else it would gather a
/// regular vector into few elements.
fn mix(numbers: &mut [f64]) {
    let factor = 1.0 / libm::sqrt(f64::from(numbers.len() as u32));
    let signs = [factor, -factor];
    for (seed, chunk) in (0_u32..).zip(numbers.as_chunks_mut::<WIDTH>().0) {
        let bits = xxh3_64(&seed.to_le_bytes());
        for (at, number) in chunk.iter_mut().enumerate() {
            *number *= signs[(bits >> at & 1) as usize];
        }
        // The compiler unrolls these short ones.
        butterflies(chunk, 1);
        butterflies(chunk, 2);
        butterflies(chunk, 4);
        butterflies(chunk, 8);
    }
    for power in WIDTH.ilog2()..numbers.len().ilog2() {
        butterflies(numbers, 1 << power);
    }
}

/// Replaces each two numbers that lie `span` apart by their sum and their difference.
#[inline(always)]
fn butterflies(numbers: &mut [f64], span: usize) {
    for pair in numbers.chunks_exact_mut(2 * span) {
        let (low, high) = pair.split_at_mut(span);
        for (low, high) in low.iter_mut().zip(high) {
            let difference = *low - *high;
            *low += *high;
            *high = difference;
        }
    }
}
