//! The values of a row.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::cmp::Ordering;

use crate::aggregate::VALUE_STEPS;
use crate::words::parse_number;

/// Whole numbers below this are printed with all their digits: 2^63.
const WHOLE_END: f64 = 9_223_372_036_854_775_808.0;
/// Copying or comparing this many bytes takes a step.
const BYTES_A_STEP: usize = 4;

/// The order is total: values of different kinds sort as the kinds do.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Value<'a> {
    /// The document lacks the field, so the row leaves it out.
    #[default]
    Missing,
    Null,
    Number(Real),
    Text(Cow<'a, [u8]>),
    List(Vec<Self>),
}

/// A float with only one zero and one NaN, so that equal ones have equal bits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Real(f64);

impl<'a> Value<'a> {
    pub(crate) fn number(number: f64) -> Self {
        Self::Number(Real(if number.is_nan() { f64::NAN.abs() } else { number + 0.0 }))
    }

    pub(crate) fn text(bytes: impl Into<Cow<'a, [u8]>>) -> Self {
        Self::Text(bytes.into())
    }

    pub(crate) fn truth(is_true: bool) -> Self {
        Self::number(u8::from(is_true).into())
    }

    pub(super) fn count(count: u64) -> Self {
        Self::number(to_float(count))
    }

    /// A text counts if it is the text of a number.
    pub(super) fn to_number(&self) -> Option<f64> {
        match self {
            Self::Number(Real(number)) => Some(*number),
            Self::Text(text) => parse_number(text),
            Self::Missing | Self::Null | Self::List(_) => None,
        }
    }

    pub(super) fn as_text(&self) -> Option<&[u8]> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// A text, or a number as a reply has it.
    pub(super) fn to_text(&self) -> Option<Cow<'_, [u8]>> {
        match self {
            Self::Number(number) => Some(number.rounded().print().into_bytes().into()),
            _ => self.as_text().map(Cow::Borrowed),
        }
    }

    pub(super) fn is_true(&self) -> bool {
        match self {
            Self::Missing | Self::Null => false,
            Self::Number(Real(number)) => *number != 0.0,
            Self::Text(text) => !text.is_empty(),
            Self::List(items) => !items.is_empty(),
        }
    }

    pub(super) fn is_absent(&self) -> bool {
        matches!(self, Self::Missing | Self::Null)
    }

    /// The items of a list, or else the value itself.
    pub(super) fn items(&self) -> &[Self] {
        if let Self::List(items) = self { items } else { core::slice::from_ref(self) }
    }

    /// The bytes that it takes in memory, as if it shared none.
    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Missing | Self::Null | Self::Number(_) => 0,
                Self::Text(text) => text.len(),
                Self::List(items) => bytes_of(items),
            }
    }

    /// The steps for copying or comparing it.
    #[inline]
    pub(crate) fn steps(&self) -> usize {
        VALUE_STEPS + self.bytes() / BYTES_A_STEP
    }
}

pub(super) fn bytes_of(values: &[Value<'_>]) -> usize {
    values.iter().map(Value::bytes).sum()
}

#[expect(clippy::cast_precision_loss, reason = "no count reaches 2^53")]
pub(super) fn to_float(count: u64) -> f64 {
    count as f64
}

impl Real {
    pub(super) fn to_bits(self) -> u64 {
        self.0.to_bits()
    }

    /// With the 12 digits that Redis prints. They hide the errors of binary fractions.
    pub(super) fn rounded(self) -> Self {
        if self.is_whole() || !self.0.is_finite() {
            return self;
        }
        Self(format!("{:.11e}", self.0).parse().expect("it is the text of a float"))
    }

    /// The shortest text that is read as this number, in the style of C's `%g`.
    pub(super) fn print(self) -> String {
        if self.0.is_nan() {
            return "nan".into();
        }
        if self.is_whole() {
            return (self.0 as i64).to_string();
        }
        if self.0.is_infinite() || (1e-4..WHOLE_END).contains(&self.0.abs()) {
            return self.0.to_string();
        }
        let text = format!("{:e}", self.0);
        let (digits, exponent) = text.split_once('e').expect("this format has an exponent");
        format!("{digits}e{:+03}", exponent.parse::<i32>().expect("an exponent is a number"))
    }

    fn is_whole(self) -> bool {
        self.0.abs() < WHOLE_END && self.0 % 1.0 == 0.0
    }
}

impl Ord for Real {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl PartialOrd for Real {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Real {
    fn eq(&self, other: &Self) -> bool {
        self.to_bits() == other.to_bits()
    }
}

impl Eq for Real {}
