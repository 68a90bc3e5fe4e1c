//! Times as people write them.

use driftless_core::WallTime;
use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, UtcDateTime};

const NANOS_IN_MS: i128 = 1_000_000;
/// A Unix time from here on is in milliseconds: in seconds, it would be after the year 5000.
const MIN_MILLIS: u64 = 100_000_000_000;

/// A time in the format of RFC 3339, in UTC.
pub fn show(WallTime(millis): WallTime) -> String {
    let time = UtcDateTime::from_unix_timestamp_nanos(i128::from(millis) * NANOS_IN_MS);
    let time = time.unwrap_or(UtcDateTime::MAX);
    let (hour, minute, second, millis) = time.as_hms_milli();
    format!("{}T{hour:02}:{minute:02}:{second:02}.{millis:03}Z", time.date())
}

/// Reads a time in the format of RFC 3339, or a Unix time in seconds or milliseconds.
pub fn parse(text: &str) -> Result<WallTime, String> {
    let text = text.trim().replace(" UTC", "Z");
    if rfc_3339_millis(&format!("{text}Z")).is_some() {
        return Err("it has no time zone: add Z for UTC, or an offset such as +02:00".into());
    }
    let millis = rfc_3339_millis(&text).or_else(|| unix_millis(&text));
    let wrong = "expected a time such as 2027-01-05T14:30:00Z, or a Unix time";
    millis.map(WallTime).ok_or_else(|| wrong.to_owned())
}

fn rfc_3339_millis(text: &str) -> Option<u64> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    u64::try_from(time.unix_timestamp_nanos() / NANOS_IN_MS).ok()
}

fn unix_millis(text: &str) -> Option<u64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let whole = whole.parse().ok().filter(|_| fraction.bytes().all(|it| it.is_ascii_digit()))?;
    match whole {
        0..MIN_MILLIS => Some(whole * 1_000 + format!("{fraction:0<3.3}").parse::<u64>().ok()?),
        _ => (whole < 1_000 * MIN_MILLIS).then_some(whole),
    }
}
