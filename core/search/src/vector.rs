//! Vectors and their distances.
//!
//! **Invariant: a distance has the same bits on every machine.** Its terms go into [`SUMS`] sums
//! in a fixed order. So the compiler may use vector instructions of any width, and Rust never fuses
//! a multiplication with an addition.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::ops::{Add, Mul, Sub};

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
    metric: Metric,
}

/// The type of the elements in hashes and queries. An index holds all but `Float64` as `Float32`.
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
enum Metric {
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

    /// The bytes of a vector in an index.
    pub(crate) fn stored_bytes(&self) -> usize {
        self.dimensions * if self.is_double() { size_of::<f64>() } else { size_of::<f32>() }
    }

    /// The stored form of a vector in a hash or a query.
    pub(crate) fn read_blob(&self, blob: &[u8]) -> Result<Vec<u8>, Error> {
        let expected = self.dimensions * self.element.bytes();
        if blob.len() != expected {
            let len = blob.len();
            return Err(invalid!("the vector has {len} bytes, but the field expects {expected}"));
        }
        let elements = blob.chunks_exact(self.element.bytes());
        self.read_numbers(&elements.map(|bytes| self.element.decode(bytes)).collect::<Vec<_>>())
    }

    /// The stored form of a vector with these elements.
    pub(crate) fn read_numbers(&self, numbers: &[f64]) -> Result<Vec<u8>, Error> {
        let expected = self.dimensions;
        if numbers.len() != expected {
            return Err(invalid!("the vector does not have {expected} elements"));
        }
        if numbers.iter().any(|number| !self.round(*number).is_finite()) {
            return Err(invalid!("the vector has an element that is infinite or not a number"));
        }
        let unit = (self.metric == Metric::Cosine).then(|| with_length_one(numbers));
        let scaled = unit.as_deref().unwrap_or(numbers).iter().copied();
        Ok(if self.is_double() {
            scaled.flat_map(f64::to_le_bytes).collect()
        } else {
            scaled.flat_map(|number| (number as f32).to_le_bytes()).collect()
        })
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

    /// Reads one element, lowest byte first.
    fn decode(self, bytes: &[u8]) -> f64 {
        const WHOLE: &str = "the bytes are one element";
        match self {
            Self::Float64 => f64::from_le_bytes(bytes.try_into().expect(WHOLE)),
            Self::Float32 => f32::from_le_bytes(bytes.try_into().expect(WHOLE)).into(),
            Self::Float16 => decode_half(u16::from_le_bytes(bytes.try_into().expect(WHOLE))),
            Self::BFloat16 => f32::from_le_bytes([0, 0, bytes[0], bytes[1]]).into(),
            Self::Int8 => bytes[0].cast_signed().into(),
            Self::UInt8 => bytes[0].into(),
        }
    }
}

/// A vector in the same direction. One without a length stays as it is.
fn with_length_one(numbers: &[f64]) -> Vec<f64> {
    let largest = numbers.iter().map(|number| number.abs()).fold(0.0, f64::max);
    if largest == 0.0 {
        return numbers.to_vec();
    }
    // Division by a power of two is exact, and keeps the squares within the range of floats.
    let power = libm::ldexp(1.0, libm::ilogb(largest));
    let scaled = numbers.iter().map(|number| number / power);
    let length = libm::sqrt(scaled.clone().map(|number| number * number).sum());
    scaled.map(|number| number / length).collect()
}

/// A float of IEEE 754 with a sign, 5 bits of exponent and 10 of fraction.
fn decode_half(bits: u16) -> f64 {
    let fraction = f64::from(bits & 0x3FF);
    let size = match i32::from(bits >> 10 & 0x1F) {
        0 => libm::ldexp(fraction, -24),
        31 => f64::INFINITY,
        exponent => libm::ldexp(1024.0 + fraction, exponent - 25),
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
