//! Unix times as dates and texts, always in UTC. Formats are those of `strftime`.

use alloc::string::String;
use core::fmt::Write as _;

use chrono::format::{Parsed, StrftimeItems};
use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime};
use driftless_json::Steps;

use crate::aggregate::Value;
use crate::aggregate::functions::{Outcome, text};
use crate::error::{Error, invalid};
use crate::index::spend;

const DEFAULT_FORMAT: &str = "%FT%TZ";
const FORMAT_BYTES_MAX: usize = 256;
/// The steps for each byte of a format.
const FORMAT_BYTE_STEPS: usize = 128;

pub(super) fn time_of(seconds: f64) -> Option<NaiveDateTime> {
    let time = DateTime::from_timestamp_secs(seconds as i64).filter(|_| seconds.is_finite())?;
    Some(time.naive_utc())
}

#[expect(clippy::cast_precision_loss, reason = "no date is 2^53 seconds away")]
pub(super) fn seconds(time: NaiveDateTime) -> f64 {
    time.and_utc().timestamp() as f64
}

/// `timefmt(time, format)`. It is null for anything but a time.
pub(super) fn print(arguments: &[Value<'_>], steps: &mut Steps) -> Outcome {
    let format = format_of(arguments, steps)?;
    let Some(time) = arguments[0].to_number().and_then(time_of) else { return Ok(Value::Null) };
    let mut out = String::new();
    write!(out, "{}", time.and_utc().format(format))
        .map_err(|_| invalid!("the format is wrong"))?;
    Ok(Value::text(out.into_bytes()))
}

/// `parsetime(text, format)`. It is null if the text does not begin with such a time.
pub(super) fn parse(arguments: &[Value<'_>], steps: &mut Steps) -> Outcome {
    let format = format_of(arguments, steps)?;
    let time = str::from_utf8(text(&arguments[0])?).ok().and_then(|text| read(text, format));
    Ok(time.map(seconds).map_or(Value::Null, Value::number))
}

/// The parts that the format lacks have their least value.
fn read(text: &str, format: &str) -> Option<NaiveDateTime> {
    let mut parsed = Parsed::new();
    chrono::format::parse_and_remainder(&mut parsed, text, StrftimeItems::new(format)).ok()?;
    if let Some(seconds) = parsed.timestamp() {
        return Some(DateTime::from_timestamp_secs(seconds)?.naive_utc());
    }
    let date = parsed.to_naive_date().ok().or_else(|| {
        let day = parsed.day().unwrap_or(1);
        NaiveDate::from_ymd_opt(parsed.year()?, parsed.month().unwrap_or(1), day)
    })?;
    let hour = parsed.hour_div_12().unwrap_or(0) * 12 + parsed.hour_mod_12().unwrap_or(0);
    let time =
        date.and_hms_opt(hour, parsed.minute().unwrap_or(0), parsed.second().unwrap_or(0))?;
    time.checked_sub_offset(FixedOffset::east_opt(parsed.offset().unwrap_or(0))?)
}

fn format_of<'v>(arguments: &'v [Value<'_>], steps: &mut Steps) -> Result<&'v str, Error> {
    let bytes = arguments.get(1).map_or(Ok(DEFAULT_FORMAT.as_bytes()), text)?;
    spend(steps, bytes.len().min(FORMAT_BYTES_MAX) * FORMAT_BYTE_STEPS)?;
    let format = str::from_utf8(bytes).ok().filter(|it| it.len() <= FORMAT_BYTES_MAX);
    format.ok_or_else(|| invalid!("a format has at most {FORMAT_BYTES_MAX} bytes of UTF-8"))
}
