//! The replies that a command may give. Most commands have one, but some have a choice.

use std::fmt;

use super::Bytes;

/// A description of the right replies.
#[derive(Clone, Debug, PartialEq)]
pub enum Expected {
    /// The reference does not specify it.
    Any,
    /// No value.
    Null,
    /// A simple string that begins with this text.
    Status(&'static str),
    /// An error that begins with this text.
    Error(&'static str),
    /// A number.
    Integer(i64),
    /// A number within these bounds.
    Between(i64, i64),
    /// A Unix time in milliseconds that differs from this one by whole tenths of a second.
    Shifted(i64),
    /// A string.
    Bulk(Bytes),
    /// A string for people that has all these parts.
    Text(Vec<String>),
    /// Exactly this string for people.
    Verbatim(&'static str),
    /// Lines of help.
    Help,
    /// A score.
    Double(f64),
    /// A number as text, which is off by at most the second number.
    Near(f64, f64),
    /// A payload of DUMP with this value.
    Dump(super::Value),
    /// Elements. Each row stays together.
    Rows(Vec<Vec<Expected>>, Order, Shape),
    /// A step of a scan over these rows, with whether the scan begins with it.
    Page(Vec<Vec<Expected>>, bool),
    /// Any of these.
    OneOf(Vec<Expected>),
    /// This reply, after it has been a value of Lua.
    Scripted(Box<Expected>),
}

/// Which rows a reply has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// All, in order.
    Fixed,
    /// This many different ones, in any order.
    Different(usize),
    /// This many, which may repeat.
    Repeated(usize),
}

/// The form of rows in RESP3. In RESP2, all but the last are one flat array.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// An array.
    Array,
    /// A set.
    Set,
    /// A map.
    Map,
    /// An array with an array for each row.
    Pairs,
    /// A map, but in RESP2 an array with an array for each row.
    Streams,
}

impl Expected {
    /// `+OK`.
    pub(crate) const OK: Self = Self::Status("OK");

    /// A string.
    pub fn bulk(bytes: impl AsRef<[u8]>) -> Self {
        Self::Bulk(bytes.as_ref().to_vec())
    }

    /// A number of things.
    pub fn count(count: usize) -> Self {
        Self::Integer(count.cast_signed() as i64)
    }

    /// An array in this order.
    pub fn array(elements: impl IntoIterator<Item = Self>) -> Self {
        Self::Rows(vec![elements.into_iter().collect()], Order::Fixed, Shape::Array)
    }

    /// All these rows, in any order.
    pub(crate) fn unordered(rows: Vec<Vec<Self>>, shape: Shape) -> Self {
        let count = rows.len();
        Self::Rows(rows, Order::Different(count), shape)
    }

    pub(super) fn flag(truth: bool) -> Self {
        Self::Integer(truth.into())
    }

    /// A string, or null.
    pub(crate) fn maybe(bytes: Option<impl AsRef<[u8]>>) -> Self {
        bytes.map_or(Self::Null, Self::bulk)
    }

    /// An array of strings.
    pub(crate) fn strings(strings: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Self {
        Self::array(strings.into_iter().map(Self::bulk))
    }

    /// A map in this order.
    pub fn map(fields: impl IntoIterator<Item = (&'static str, Self)>) -> Self {
        let rows = fields.into_iter().map(|(name, value)| vec![Self::bulk(name), value]);
        Self::Rows(rows.collect(), Order::Fixed, Shape::Map)
    }

    /// A row for each string.
    pub(crate) fn singles(strings: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<Vec<Self>> {
        strings.into_iter().map(|string| vec![Self::bulk(string)]).collect()
    }

    /// Any one of some strings, or null if there is none.
    pub(crate) fn any_of(strings: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Self {
        let all: Vec<_> = strings.into_iter().map(Self::bulk).collect();
        if all.is_empty() { Self::Null } else { Self::OneOf(all) }
    }

    /// One reply for RESP2, and one for RESP3. This type cannot get another variant, so an empty
    /// choice marks the pair.
    pub(super) fn by_protocol(resp2: Self, resp3: Self) -> Self {
        Self::OneOf(vec![Self::OneOf(Vec::new()), resp2, resp3])
    }

    /// The reply in one of the two protocols.
    pub(crate) fn in_protocol(&self, is_resp3: bool) -> &Self {
        match self {
            Self::OneOf(all) if all.first() == Some(&Self::OneOf(Vec::new())) => {
                &all[1 + usize::from(is_resp3)]
            }
            _ => self,
        }
    }

    /// Whether it allows an error.
    pub(crate) fn may_be_error(&self) -> bool {
        match self {
            Self::OneOf(all) => all.iter().any(Self::may_be_error),
            _ => matches!(self, Self::Any | Self::Error(_)),
        }
    }

    /// Whether it allows anything in some place.
    pub(crate) fn is_open(&self) -> bool {
        match self {
            Self::Rows(rows, ..) => rows.iter().flatten().any(Self::is_open),
            Self::Scripted(reply) => reply.is_open(),
            _ => *self == Self::Any,
        }
    }

    /// Random rows. With a negative count, they may repeat.
    pub(super) fn sample(rows: Vec<Vec<Self>>, count: i64, shape: Shape) -> Self {
        let wanted = count.unsigned_abs() as usize;
        let order = if count < 0 && !rows.is_empty() {
            Order::Repeated(wanted)
        } else {
            Order::Different(wanted.min(rows.len()))
        };
        Self::Rows(rows, order, shape)
    }
}

impl fmt::Display for Expected {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |all: &mut dyn Iterator<Item = &Self>| {
            all.map(ToString::to_string).collect::<Vec<_>>().join(", ")
        };
        match self {
            Self::Any => write!(out, "anything"),
            Self::Null => write!(out, "nil"),
            Self::Status(text) => write!(out, "+{text}"),
            Self::Error(text) => write!(out, "-{text}"),
            Self::Integer(number) | Self::Shifted(number) => write!(out, "{number}"),
            Self::Between(min, max) => write!(out, "{min}..={max}"),
            Self::Bulk(bytes) => write!(out, "\"{}\"", bytes.escape_ascii()),
            Self::Text(parts) => write!(out, "a text with {parts:?}"),
            Self::Verbatim(text) => write!(out, "{text:?}"),
            Self::Help => write!(out, "lines of help"),
            Self::Double(number) | Self::Near(number, _) => write!(out, "\"{number}\""),
            Self::Dump(value) => {
                write!(out, "a payload of {}", super::Item { value: value.clone(), deadline: None })
            }
            Self::Rows(rows, Order::Fixed, _) => {
                write!(out, "[{}]", list(&mut rows.iter().flatten()))
            }
            Self::Rows(rows, Order::Different(count) | Order::Repeated(count), _) => {
                write!(out, "{count} of [{}]", list(&mut rows.iter().flatten()))
            }
            Self::Page(rows, _) => write!(out, "a page of [{}]", list(&mut rows.iter().flatten())),
            Self::OneOf(_) if self.in_protocol(false) != self => {
                write!(out, "{}, or in RESP3 {}", self.in_protocol(false), self.in_protocol(true))
            }
            Self::OneOf(all) => write!(out, "one of [{}]", list(&mut all.iter())),
            Self::Scripted(reply) => reply.fmt(out),
        }
    }
}
