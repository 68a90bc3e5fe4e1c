//! The functions of expressions.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use chrono::{Datelike as _, NaiveDateTime, NaiveTime, Timelike as _};
use driftless_json::Steps;

use crate::aggregate::dates::seconds;
use crate::aggregate::expression::no_number;
use crate::aggregate::value::bytes_of;
use crate::aggregate::{Value, check_bytes, dates};
use crate::error::{Error, invalid, quoted, unsupported};
use crate::globe::Point;
use crate::index::spend;

/// The steps for a call, and the further ones for each byte of its arguments.
const CALL_STEPS: usize = 128;
const BYTE_STEPS: usize = 2;

const FUNCTIONS: &[Function] = &[
    of_number("abs", libm::fabs),
    of_number("ceil", libm::ceil),
    of_number("exp", libm::exp),
    of_number("floor", libm::floor),
    of_number("log", libm::log),
    of_number("log2", libm::log2),
    of_number("sqrt", libm::sqrt),
    of_time("minute", |time| Some(seconds(time.with_second(0)?))),
    of_time("hour", |time| Some(seconds(time.with_second(0)?.with_minute(0)?))),
    of_time("day", |time| Some(seconds(time.date().and_time(NaiveTime::MIN)))),
    of_time("month", |time| Some(seconds(time.date().with_day(1)?.and_time(NaiveTime::MIN)))),
    of_time("year", |time| Some(time.year().into())),
    of_time("dayofweek", |time| Some(time.weekday().num_days_from_sunday().into())),
    of_time("dayofmonth", |time| Some(time.day().into())),
    of_time("dayofyear", |time| Some(time.ordinal0().into())),
    of_time("monthofyear", |time| Some(time.month0().into())),
    general("timefmt", 1..=2, dates::print),
    general("parsetime", 2..=2, dates::parse),
    general("geodistance", 2..=4, distance),
    general("exists", 1..=1, |it, _| Ok(Value::truth(!matches!(it[0], Value::Missing)))),
    general("lower", 1..=1, |it, _| Ok(map_text(&it[0], <[u8]>::to_ascii_lowercase))),
    general("upper", 1..=1, |it, _| Ok(map_text(&it[0], <[u8]>::to_ascii_uppercase))),
    general("strlen", 1..=1, |it, _| Ok(Value::count(text(&it[0])?.len() as u64))),
    general("startswith", 2..=2, |it, _| {
        Ok(Value::truth(text(&it[0])?.starts_with(text(&it[1])?)))
    }),
    general("contains", 2..=2, contains),
    general("substr", 3..=3, substring),
    general("split", 1..=3, split),
    general("format", 1..=usize::MAX, format),
    general("to_number", 1..=1, |it, _| it[0].to_number().map(Value::number).ok_or_else(no_number)),
    general("to_str", 1..=1, |it, _| Ok(Value::text(it[0].to_text().unwrap_or_default().to_vec()))),
];

pub(super) type Outcome = Result<Value<'static>, Error>;
type General = fn(&[Value<'_>], &mut Steps) -> Outcome;

#[derive(Debug)]
pub(super) struct Function {
    name: &'static str,
    arguments: RangeInclusive<usize>,
    body: Body,
}

#[derive(Debug)]
enum Body {
    /// It is NaN for anything but a number.
    OfNumber(fn(f64) -> f64),
    /// It is null for anything but a Unix time from 1970 on.
    OfTime(fn(NaiveDateTime) -> Option<f64>),
    General(General),
}

impl Function {
    /// The function for a call with this many arguments.
    pub(super) fn find(name: &[u8], arguments: usize) -> Result<&'static Self, Error> {
        match FUNCTIONS.iter().find(|it| name.eq_ignore_ascii_case(it.name.as_bytes())) {
            Some(function) if function.arguments.contains(&arguments) => Ok(function),
            Some(function) => Err(invalid!("Invalid number of arguments for {}", function.name)),
            None => Err(unsupported(format_args!("The function `{}`", quoted(name)))),
        }
    }

    /// Whether a property without a value is no error here.
    pub(super) fn takes_missing(&self) -> bool {
        self.name == "exists"
    }

    pub(super) fn call(&self, arguments: &[Value<'_>], steps: &mut Steps) -> Outcome {
        spend(steps, CALL_STEPS + bytes_of(arguments) * BYTE_STEPS)?;
        match self.body {
            Body::OfNumber(body) => {
                Ok(Value::number(arguments[0].to_number().map_or(f64::NAN, body)))
            }
            Body::OfTime(body) => {
                let time =
                    arguments[0].to_number().filter(|it| *it >= 0.0).and_then(dates::time_of);
                Ok(time.and_then(body).map_or(Value::Null, Value::number))
            }
            Body::General(body) => body(arguments, steps).map_err(|error| match error {
                Error::Invalid(why) => invalid!("{}: {why}", self.name),
                other => other,
            }),
        }
    }
}

const fn of_number(name: &'static str, body: fn(f64) -> f64) -> Function {
    Function { name, arguments: 1..=1, body: Body::OfNumber(body) }
}

const fn of_time(name: &'static str, body: fn(NaiveDateTime) -> Option<f64>) -> Function {
    Function { name, arguments: 1..=1, body: Body::OfTime(body) }
}

const fn general(name: &'static str, arguments: RangeInclusive<usize>, body: General) -> Function {
    Function { name, arguments, body: Body::General(body) }
}

pub(super) fn text<'v>(value: &'v Value<'_>) -> Result<&'v [u8], Error> {
    value.as_text().ok_or_else(|| invalid!("an argument is not a string"))
}

fn map_text(value: &Value<'_>, change: fn(&[u8]) -> Vec<u8>) -> Value<'static> {
    value.as_text().map(change).map_or(Value::Null, Value::text)
}

/// The meters between two points, rounded to centimeters.
fn distance(mut arguments: &[Value<'_>], steps: &mut Steps) -> Outcome {
    spend(steps, 2 * CALL_STEPS)?;
    let points = take_point(&mut arguments).zip(take_point(&mut arguments));
    let points = points.filter(|_| arguments.is_empty());
    let (one, other) = points.ok_or_else(|| invalid!("the arguments are not two points"))?;
    Ok(Value::number(libm::round(one.distance(other) * 100.0) / 100.0))
}

/// Takes `"longitude,latitude"`, or those two as numbers.
fn take_point(arguments: &mut &[Value<'_>]) -> Option<Point> {
    let first = arguments.split_off_first()?;
    let Some(longitude) = first.to_number() else { return Point::parse(first.as_text()?) };
    let latitude = arguments.split_off_first()?.to_number()?;
    Some(Point { longitude, latitude }).filter(|point| point.is_valid())
}

/// The number of places at which a text has another.
fn contains(arguments: &[Value<'_>], steps: &mut Steps) -> Outcome {
    let whole = text(&arguments[0])?;
    let part = text(&arguments[1])?;
    if part.is_empty() {
        return Ok(Value::count(whole.len() as u64 + 1));
    }
    spend(steps, whole.len() * (BYTE_STEPS + part.len() / 16))?;
    Ok(Value::count(whole.windows(part.len()).filter(|it| *it == part).count() as u64))
}

/// `substr(text, offset, length)`. Negative numbers count from the end. Before the beginning, the
/// result is empty.
fn substring(arguments: &[Value<'_>], _: &mut Steps) -> Outcome {
    let whole = text(&arguments[0])?;
    let position = |value: &Value<'_>, end: usize| {
        let number = value.to_number().ok_or_else(no_number)? as isize;
        let size = number.unsigned_abs();
        Ok::<_, Error>(if number < 0 { end.checked_sub(size) } else { Some(size.min(end)) })
    };
    let rest = position(&arguments[1], whole.len())?.map_or(&[][..], |start| &whole[start..]);
    Ok(Value::text(rest[..position(&arguments[2], rest.len())?.unwrap_or(0)].to_vec()))
}

/// `split(text, separators, stripped)`. It leaves out empty parts.
fn split(arguments: &[Value<'_>], steps: &mut Steps) -> Outcome {
    let whole = text(&arguments[0])?;
    let separators = arguments.get(1).map_or(Ok(&b","[..]), text)?;
    let stripped = arguments.get(2).map_or(Ok(&b" "[..]), text)?;
    spend(steps, whole.len() * (BYTE_STEPS + (separators.len() + stripped.len()) / 4))?;
    let is_kept = |byte| !stripped.contains(byte);
    let mut parts = Vec::new();
    for part in whole.split(|byte| separators.contains(byte)) {
        if let Some((first, last)) =
            part.iter().position(is_kept).zip(part.iter().rposition(is_kept))
        {
            parts.push(Value::text(part[first..=last].to_vec()));
            spend(steps, CALL_STEPS)?;
            check_bytes(size_of_val(&*parts))?;
        }
    }
    Ok(Value::List(parts))
}

/// Replaces each `%s` with the next argument.
fn format(arguments: &[Value<'_>], steps: &mut Steps) -> Outcome {
    spend(steps, arguments.len() * CALL_STEPS)?;
    let mut pattern = text(&arguments[0])?.iter();
    let mut values = arguments[1..].iter();
    let mut out = Vec::new();
    while let Some(&byte) = pattern.next() {
        match (byte == b'%').then(|| pattern.next()) {
            None | Some(Some(b'%')) => out.push(byte),
            Some(Some(b's')) => {
                let value = values.next().ok_or_else(|| invalid!("there are too few arguments"))?;
                out.extend_from_slice(value.to_text().as_deref().unwrap_or(b"(null)"));
            }
            Some(_) => return Err(invalid!("only `%s` and `%%` are known")),
        }
    }
    Ok(Value::text(out))
}
