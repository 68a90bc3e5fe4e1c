//! Vectors and their distances.
//!
//! **Invariant: a distance has the same bits on every machine.** Its terms go into [`SUMS`] sums
//! in a fixed order. So the compiler may use vector instructions of any width, and Rust never fuses
//! a multiplication with an addition.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::ops::{Add, Mul, Range, Sub};

use fearless_simd::{Level, dispatch};

use crate::error::{Error, invalid, unsupported};
use crate::limits::{DIMENSIONS_MAX, LISTED_MAX};
use crate::words::{Words, keyword};

/// The sums that grow side by side. With fewer, each addition would wait for the one before it.
const SUMS: usize = 16;

/// The options of a vector field.
#[derive(Clone, Debug)]
pub struct Shape {
    /// The number of its elements.
    pub dimensions: usize,
    /// Whether the definition says `HNSW`. Queries compare all vectors all the same.
    pub is_hnsw: bool,
    /// `M` of HNSW, which has no effect.
    pub links: u64,
    /// `EF_CONSTRUCTION` of HNSW, which has none either.
    pub candidates: u64,
    element: Element,
    pub(crate) metric: Metric,
}

/// A vector of a document or a query.
#[derive(Debug)]
pub(crate) struct Vector {
    /// Its stored form: floats in the precision of distances, divided by `divisor`.
    pub(crate) bytes: Vec<u8>,
    pub(crate) divisor: Divisor,
}

/// What scales a vector to length 1 for `COSINE`, and else 1. The product of its two parts may lie
/// beyond the range of floats.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Divisor {
    power: f64,
    rest: f64,
}

/// The headroom in which a stored form is made again.
#[derive(Debug, Default)]
pub(crate) struct Scratch {
    numbers: Vec<f64>,
    bytes: Vec<u8>,
}

/// The type of the elements in hashes and queries. Distances take all but `Float64` as `Float32`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Element {
    Float32,
    Float64,
    Float16,
    BFloat16,
    Int8,
    UInt8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Metric {
    /// The square of the Euclidean distance.
    L2,
    /// 1 less the dot product.
    InnerProduct,
    /// The same for vectors that are scaled to length 1.
    Cosine,
}

const ELEMENTS: [(&str, Element); 6] = [
    ("FLOAT32", Element::Float32),
    ("FLOAT64", Element::Float64),
    ("FLOAT16", Element::Float16),
    ("BFLOAT16", Element::BFloat16),
    ("INT8", Element::Int8),
    ("UINT8", Element::UInt8),
];
const METRICS: [(&str, Metric); 3] =
    [("L2", Metric::L2), ("IP", Metric::InnerProduct), ("COSINE", Metric::Cosine)];

impl Shape {
    /// The value of `TYPE`.
    pub fn type_name(&self) -> &'static str {
        ELEMENTS[self.element as usize].0
    }

    /// The value of `DISTANCE_METRIC`.
    pub fn metric_name(&self) -> &'static str {
        METRICS[self.metric as usize].0
    }

    /// Reads `algorithm count [attribute value ...]`.
    pub(crate) fn take(words: &mut Words<'_, '_>) -> Result<Self, Error> {
        let is_hnsw = match keyword(words.value("VECTOR")?).as_str() {
            "FLAT" => false,
            "HNSW" => true,
            other => return Err(unsupported(format_args!("The vector algorithm {other}"))),
        };
        let mut element = None;
        let mut dimensions = None;
        let mut metric = None;
        let mut links = 16;
        let mut candidates = 200;
        let attributes = &mut Words(words.list("VECTOR", LISTED_MAX)?);
        while let Some(name) = attributes.next().map(keyword) {
            match name.as_str() {
                "TYPE" => element = Some(choose(&ELEMENTS, &name, attributes)?),
                "DIM" => dimensions = Some(attributes.number("DIM")?),
                "DISTANCE_METRIC" => metric = Some(choose(&METRICS, &name, attributes)?),
                "M" => links = attributes.number::<u32>("M")?.into(),
                "EF_CONSTRUCTION" => candidates = attributes.number::<u32>(&name)?.into(),
                // An exact search needs no tuning.
                "INITIAL_CAP" | "BLOCK_SIZE" | "EF_RUNTIME" | "EPSILON" => {
                    attributes.number::<f64>(&name)?;
                }
                _ => return Err(invalid!("Unknown attribute of a vector: `{name}`")),
            }
        }
        let missing = |name| invalid!("Missing mandatory parameter: a vector needs {name}");
        let dimensions = dimensions.ok_or_else(|| missing("DIM"))?;
        if !(1..=DIMENSIONS_MAX).contains(&dimensions) {
            return Err(invalid!("DIM must be a number from 1 to {DIMENSIONS_MAX}"));
        }
        let element = element.ok_or_else(|| missing("TYPE"))?;
        let metric = metric.ok_or_else(|| missing("DISTANCE_METRIC"))?;
        Ok(Self { dimensions, is_hnsw, links, candidates, element, metric })
    }

    /// The bytes of a vector in its stored form.
    pub(crate) fn stored_bytes(&self) -> usize {
        self.dimensions * if self.is_double() { size_of::<f64>() } else { size_of::<f32>() }
    }

    /// Reads the vector of a hash or a query.
    pub(crate) fn read_blob(&self, blob: &[u8]) -> Result<Vector, Error> {
        let expected = self.dimensions * self.element.bytes();
        if blob.len() != expected {
            let len = blob.len();
            return Err(invalid!("the vector has {len} bytes, but the field expects {expected}"));
        }
        let mut numbers = Vec::new();
        self.element.decode(blob, &mut numbers);
        self.read_numbers(&numbers)
    }

    /// The vector with these elements.
    pub(crate) fn read_numbers(&self, numbers: &[f64]) -> Result<Vector, Error> {
        let expected = self.dimensions;
        if numbers.len() != expected {
            return Err(invalid!("the vector does not have {expected} elements"));
        }
        if numbers.iter().any(|number| !self.round(*number).is_finite()) {
            return Err(invalid!("the vector has an element that is infinite or not a number"));
        }
        let is_scaled = self.metric == Metric::Cosine;
        let divisor = if is_scaled { Divisor::of(numbers) } else { Divisor::ONE };
        let mut bytes = Vec::new();
        self.store(numbers, divisor, &mut bytes);
        Ok(Vector { bytes, divisor })
    }

    /// The stored form of a blob, for which [`Shape::read_blob`] has found this divisor.
    pub(crate) fn restore<'a>(
        &self,
        blob: &'a [u8],
        divisor: Divisor,
        scratch: &'a mut Scratch,
    ) -> &'a [u8] {
        if divisor == Divisor::ONE && blob.len() == self.stored_bytes() {
            return blob;
        }
        dispatch!(Level::new(), _ => {
            self.element.decode(blob, &mut scratch.numbers);
            self.store(&scratch.numbers, divisor, &mut scratch.bytes);
        });
        &scratch.bytes
    }

    /// The elements of a vector in its stored form.
    pub(crate) fn numbers(&self, vector: &Vector) -> Vec<f64> {
        let mut numbers = Vec::new();
        let element = if self.is_double() { Element::Float64 } else { Element::Float32 };
        element.decode(&vector.bytes, &mut numbers);
        numbers
    }

    /// The most that rounding adds to a distance, as a part of the size of its terms. A term passes
    /// one of the [`SUMS`], then their sum, and then that of the elements that are left over.
    pub(crate) fn rounding(&self) -> f64 {
        let operations = self.dimensions / SUMS + 2 * SUMS + 8;
        f64::from(operations as u32) * f64::from(f32::EPSILON)
    }

    /// The sizes at which the sums of a distance neither lose their precision nor overflow.
    pub(crate) fn sizes(&self) -> Range<f64> {
        if self.is_double() {
            f64::MIN_POSITIVE..f64::MAX / 4.0
        } else {
            f64::from(f32::MIN_POSITIVE)..f64::from(f32::MAX / 4.0)
        }
    }

    /// The distance between two vectors in their stored form.
    pub(crate) fn distance(&self, one: &[u8], other: &[u8]) -> f64 {
        let distance = if self.is_double() {
            self.metric.distance(one, other, f64::from_le_bytes)
        } else {
            self.metric.distance(one, other, f32::from_le_bytes).into()
        };
        match self.metric {
            // Sums that overflow in both directions give a NaN, whose bits differ between machines.
            _ if distance.is_nan() => f64::INFINITY,
            Metric::Cosine => distance.clamp(0.0, 2.0),
            Metric::L2 | Metric::InnerProduct => distance,
        }
    }

    /// A number in the precision of distances.
    pub(crate) fn round(&self, number: f64) -> f64 {
        if self.is_double() { number } else { (number as f32).into() }
    }

    /// The shortest text of a distance.
    pub(crate) fn print(&self, distance: f64) -> String {
        if self.is_double() { distance.to_string() } else { (distance as f32).to_string() }
    }

    /// Replaces `bytes` by the stored form of some elements.
    #[inline(always)]
    fn store(&self, numbers: &[f64], divisor: Divisor, bytes: &mut Vec<u8>) {
        let Divisor { power, rest } = divisor;
        let length = power * rest;
        bytes.resize(self.stored_bytes(), 0);
        if self.is_double() {
            convert(numbers, bytes.as_chunks_mut().0, |it| (it / power / rest).to_le_bytes());
        } else if divisor == Divisor::ONE {
            convert(numbers, bytes.as_chunks_mut().0, |it| (it as f32).to_le_bytes());
        } else if length.is_normal() {
            convert(numbers, bytes.as_chunks_mut().0, |it| ((it / length) as f32).to_le_bytes());
        } else {
            // JSON can hold numbers whose length is beyond the range of a double.
            let single = |it: f64| (it / power / rest) as f32;
            convert(numbers, bytes.as_chunks_mut().0, |it| single(it).to_le_bytes());
        }
    }

    fn is_double(&self) -> bool {
        self.element == Element::Float64
    }
}

impl Element {
    fn bytes(self) -> usize {
        match self {
            Self::Float64 => 8,
            Self::Float32 => 4,
            Self::Float16 | Self::BFloat16 => 2,
            Self::Int8 | Self::UInt8 => 1,
        }
    }

    /// Replaces `numbers` by the elements of a blob. Each has its lowest byte first.
    #[inline(always)]
    fn decode(self, blob: &[u8], numbers: &mut Vec<f64>) {
        numbers.resize(blob.len() / self.bytes(), 0.0);
        let pairs = blob.as_chunks::<2>().0;
        match self {
            Self::Float64 => convert(blob.as_chunks().0, numbers, f64::from_le_bytes),
            Self::Float32 => {
                convert(blob.as_chunks().0, numbers, |it| f32::from_le_bytes(it).into());
            }
            Self::Float16 => {
                convert(pairs, numbers, |it| decode_half(u16::from_le_bytes(it)).into());
            }
            Self::BFloat16 => {
                convert(pairs, numbers, |[a, b]| f32::from_le_bytes([0, 0, a, b]).into());
            }
            Self::Int8 => convert(blob, numbers, |it| it.cast_signed().into()),
            Self::UInt8 => convert(blob, numbers, f64::from),
        }
    }
}

impl Divisor {
    const ONE: Self = Self { power: 1.0, rest: 1.0 };

    /// The length of a vector. One without a length stays as it is.
    fn of(numbers: &[f64]) -> Self {
        let largest = largest(numbers);
        if largest == 0.0 {
            return Self::ONE;
        }
        // Division by a power of two is exact, and keeps the squares within the range of floats.
        let power = libm::ldexp(1.0, libm::ilogb(largest));
        let scaled = numbers.iter().map(|number| number / power);
        Self { power, rest: libm::sqrt(scaled.map(|number| number * number).sum()) }
    }
}

/// The largest of some finite numbers, without its sign.
pub(crate) fn largest(numbers: &[f64]) -> f64 {
    // Such floats sort as their bits do, which compare faster.
    f64::from_bits(numbers.iter().map(|number| number.abs().to_bits()).fold(0, u64::max))
}

#[inline(always)]
fn convert<A: Copy, B>(from: &[A], to: &mut [B], each: impl Fn(A) -> B) {
    for (from, to) in from.iter().zip(to) {
        *to = each(*from);
    }
}

/// A float of IEEE 754 with a sign, 5 bits of exponent and 10 of fraction.
#[inline(always)]
fn decode_half(bits: u16) -> f32 {
    let size = match bits >> 10 & 0x1F {
        0 => f32::from(bits & 0x3FF) / 16_777_216.0,
        31 => f32::INFINITY,
        // A single float has 13 more bits of fraction, and its exponent counts from 127, not 15.
        _ => f32::from_bits((u32::from(bits & 0x7FFF) << 13) + ((127 - 15) << 23)),
    };
    if bits >> 15 == 1 { -size } else { size }
}

/// `f32` or `f64`.
trait Float: Copy + From<u8> + Add<Output = Self> + Sub<Output = Self> + Mul<Output = Self> {}
impl Float for f32 {}
impl Float for f64 {}

impl Metric {
    #[inline(always)]
    fn distance<T: Float, const N: usize>(
        self,
        one: &[u8],
        other: &[u8],
        read: impl Fn([u8; N]) -> T,
    ) -> T {
        match self {
            Self::L2 => sum(one, other, |a, b| (read(a) - read(b)) * (read(a) - read(b))),
            Self::InnerProduct | Self::Cosine => {
                T::from(1) - sum(one, other, |a, b| read(a) * read(b))
            }
        }
    }
}

/// The sum of a term for each pair of elements. It is a function of its own, so that the compiler
/// sees nothing but this loop.
#[inline(never)]
fn sum<T: Float, const N: usize>(
    one: &[u8],
    other: &[u8],
    term: impl Fn([u8; N], [u8; N]) -> T,
) -> T {
    assert_eq!(one.len(), other.len(), "both vectors have the shape of their field");
    let (one, one_rest) = one.as_chunks::<N>().0.as_chunks::<SUMS>();
    let (other, other_rest) = other.as_chunks::<N>().0.as_chunks::<SUMS>();
    let mut sums = [T::from(0); SUMS];
    for (a, b) in one.iter().zip(other) {
        for at in 0..SUMS {
            sums[at] = sums[at] + term(a[at], b[at]);
        }
    }
    let rest = one_rest.iter().zip(other_rest).map(|(a, b)| term(*a, *b));
    sums.into_iter().chain(rest).fold(T::from(0), |all, next| all + next)
}

/// Reads the value of an attribute that is one of some names.
fn choose<T: Copy>(
    choices: &[(&str, T)],
    attribute: &str,
    words: &mut Words<'_, '_>,
) -> Result<T, Error> {
    let given = keyword(words.value(attribute)?);
    let found = choices.iter().find(|(name, _)| *name == given);
    found.map(|(_, choice)| *choice).ok_or_else(|| invalid!("{attribute} cannot be `{given}`"))
}
