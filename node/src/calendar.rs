//! Times as people write them.

use driftless_core::WallTime;
use toml::value::{Datetime, Offset};

const DAY_MS: u64 = 86_400_000;
/// A Unix time from here on is in milliseconds: in seconds, it would be after the year 5000.
const LEAST_MILLIS: u64 = 100_000_000_000;

/// A time in the format of RFC 3339, in UTC.
pub fn show(WallTime(millis): WallTime) -> String {
    let mut days = millis / DAY_MS;
    let month =
        months().find(|(_, length)| days.checked_sub(*length).map(|it| days = it).is_none());
    let ((year, month), _) = month.expect("the months do not end");
    let hour = millis / 3_600_000 % 24;
    let minute = millis / 60_000 % 60;
    let second = millis / 1_000 % 60;
    let day = days + 1;
    let millis = millis % 1_000;
    format!("{year}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millis:03}Z")
}

/// Reads a time in the format of RFC 3339, or a Unix time in seconds or milliseconds.
pub fn parse(text: &str) -> Result<WallTime, String> {
    let text = text.trim().replace(" UTC", "Z");
    let millis = match text.parse() {
        Ok(Datetime { date: Some(date), time: Some(time), offset: Some(offset) }) => {
            let before = months().take_while(|(it, _)| *it < (date.year.into(), date.month.into()));
            let days = before.map(|(_, length)| length).sum::<u64>() + u64::from(date.day) - 1;
            let minutes = u64::from(time.hour) * 60 + u64::from(time.minute);
            let millis = u64::from(time.second) * 1_000 + u64::from(time.nanosecond) / 1_000_000;
            let ahead =
                if let Offset::Custom { minutes } = offset { minutes.into() } else { 0_i64 };
            let local = days * DAY_MS + minutes * 60_000 + millis;
            local.checked_add_signed(-ahead * 60_000).filter(|_| date.year >= 1970)
        }
        Ok(Datetime { date: Some(_), time: Some(_), offset: None }) => {
            return Err("it has no time zone: add Z for UTC, or an offset such as +02:00".into());
        }
        _ => unix_millis(&text),
    };
    let wrong = "expected a time such as 2027-01-05T14:30:00Z, or a Unix time";
    millis.map(WallTime).ok_or_else(|| wrong.to_owned())
}

fn unix_millis(text: &str) -> Option<u64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let whole = whole.parse().ok().filter(|_| fraction.bytes().all(|it| it.is_ascii_digit()))?;
    match whole {
        0..LEAST_MILLIS => Some(whole * 1_000 + format!("{fraction:0<3.3}").parse::<u64>().ok()?),
        _ => (whole < 1_000 * LEAST_MILLIS).then_some(whole),
    }
}

/// Each year and month from 1970 on, with its number of days.
fn months() -> impl Iterator<Item = ((u64, u64), u64)> {
    (1970..u64::MAX).flat_map(|year| {
        let is_leap = year.is_multiple_of(if year.is_multiple_of(100) { 400 } else { 4 });
        let lengths = [31, 28 + u64::from(is_leap), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
        (1..=12).map(move |month| (year, month)).zip(lengths)
    })
}
