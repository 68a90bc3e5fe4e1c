//! Sizes and times with their units, such as `100mb` and `1.5s`.

use std::time::Duration;

/// The units of a quantity, in lower case, each as a multiple of the smallest one.
type Units = &'static [(&'static [&'static str], u64)];

/// Those of Redis, in which `1k` is 1000 and `1kb` is 1024, and those of Kubernetes.
const SIZES: Units = &[
    (&["b"], 1),
    (&["k"], 1_000),
    (&["m"], 1_000_000),
    (&["g"], 1_000_000_000),
    (&["t"], 1_000_000_000_000),
    (&["kb", "ki", "kib"], 1 << 10),
    (&["mb", "mi", "mib"], 1 << 20),
    (&["gb", "gi", "gib"], 1 << 30),
    (&["tb", "ti", "tib"], 1 << 40),
];

const MILLISECOND: u64 = 1_000;
const SECOND: u64 = 1_000_000;
const TIMES: Units = &[
    (&["us", "µs"], 1),
    (&["ms"], MILLISECOND),
    (&["s", "sec", "second", "seconds"], SECOND),
    (&["m", "min", "minute", "minutes"], 60 * SECOND),
    (&["h", "hour", "hours"], 3_600 * SECOND),
    (&["d", "day", "days"], 86_400 * SECOND),
];

/// Reads a duration with its unit, such as `5m` or `2 hours`.
pub fn parse_duration(text: &str) -> Option<Duration> {
    convert("MS", text)?.ok()?.try_into().ok().map(Duration::from_millis)
}

/// Converts a number with a unit to the plain number that a setting takes. `placeholder` is that of
/// its [`Row`](super::Row). `None` if the setting has no unit, or the text has none.
pub(super) fn convert(placeholder: &str, text: &str) -> Option<Result<u128, String>> {
    let (units, own, name) = match placeholder {
        "BYTES" => (SIZES, 1, "bytes"),
        "MICROSECONDS" => (TIMES, 1, "microseconds"),
        "MS" => (TIMES, MILLISECOND, "milliseconds"),
        "SECONDS" => (TIMES, SECOND, "seconds"),
        _ => return None,
    };
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let number = number.trim();
    let unit = unit.trim().to_lowercase();
    let unit = units.iter().find(|(names, _)| names.contains(&unit.as_str()));
    let Some(((digits, scale), (_, unit))) = decimal(number).zip(unit) else {
        let examples = if units == SIZES { "1048576, 500mb or 1.5gb" } else { "500ms, 30s or 2h" };
        return Some(Err(format!("{text:?} is not a number of {name}, such as {examples}")));
    };
    let amount = u128::from(digits) * u128::from(*unit);
    let own = scale * u128::from(own);
    // Nobody misses a part of a byte. But a time that is rounded to 0 may mean never.
    Some(if units == SIZES || amount % own == 0 {
        Ok(amount / own)
    } else {
        Err(format!("{text:?} is not a whole number of {name}"))
    })
}

/// The digits of a number, and the power of ten that its point divides them by. Three digits behind
/// the point may be thousands, so they are refused.
fn decimal(text: &str) -> Option<(u64, u128)> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = format!("{whole}{fraction}").parse().ok()?;
    let is_clear = fraction.len() < 3 || whole == "0";
    Some((digits, 10_u64.checked_pow(fraction.len() as u32).filter(|_| is_clear)?.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_is_converted_to_that_of_the_setting() {
        for (placeholder, text, number) in [
            ("BYTES", "100mb", 104_857_600),
            ("BYTES", "1.5 GiB", 3 << 29),
            ("BYTES", "2k", 2_000),
            ("MS", "0.25s", 250),
            ("SECONDS", "5 minutes", 300),
            ("MICROSECONDS", "10ms", 10_000),
        ] {
            assert_eq!(convert(placeholder, text), Some(Ok(number)), "{text}");
        }
        assert_eq!((convert("MS", "500"), convert("PORT", "1k")), (None, None));
    }

    #[test]
    fn an_unclear_amount_is_refused() {
        for (placeholder, text) in
            [("SECONDS", "500ms"), ("MS", "1mb"), ("BYTES", "1,5gb"), ("BYTES", "1.500mb")]
        {
            assert!(matches!(convert(placeholder, text), Some(Err(_))), "{text}");
        }
    }
}
