//! How the values of settings are written and read.

use driftless_core::Keyspace;
use driftless_core::config::{Fsync, Reads};
use driftless_core::headroom::Policy;
use driftless_core::ids::KEYSPACES;
use driftless_core::placement::KeyspaceSet;
use driftless_core::ring::Ack;
use driftless_core::time::Span;

use crate::hardware::queue::{MS, SECOND, Time};

/// The type of a setting. `read` accepts all that `show` returns.
pub(crate) trait Value: Sized {
    fn show(&self) -> String;
    fn read(word: &str) -> Result<Self, String>;
}

macro_rules! numbers {
    ($($type:ty),+) => {$(
        impl Value for $type {
            fn show(&self) -> String {
                self.to_string()
            }

            fn read(word: &str) -> Result<Self, String> {
                word.parse().map_err(|_| format!("`{word}` is not a number"))
            }
        }
    )+};
}

numbers!(u8, u32, u64, usize);

impl Value for bool {
    fn show(&self) -> String {
        if *self { "on" } else { "off" }.into()
    }

    fn read(word: &str) -> Result<Self, String> {
        one_of(&[true, false], word).ok_or(format!("expected on or off instead of `{word}`"))
    }
}

/// A duration such as `6s` or `2.5ms`. It is exact to the nanosecond.
impl Value for Span {
    fn show(&self) -> String {
        match (self.0 / MS, self.0 % MS) {
            (whole, 0) if whole > 0 && whole % 1_000 == 0 => format!("{}s", whole / 1_000),
            (whole, 0) => format!("{whole}ms"),
            (whole, part) => format!("{whole}.{}ms", format!("{part:06}").trim_end_matches('0')),
        }
    }

    fn read(word: &str) -> Result<Self, String> {
        let units = [("ms", MS), ("us", 1_000), ("s", SECOND), ("h", 3_600 * SECOND)];
        let nanoseconds = |(unit, length): (&str, Time)| {
            let number = word.strip_suffix(unit)?;
            let (whole, part) = number.split_once('.').unwrap_or((number, "0"));
            let last_digit = length / Time::checked_pow(10, part.len() as u32)?;
            let part = part.parse::<Time>().ok().filter(|_| last_digit > 0)? * last_digit;
            whole.parse::<Time>().ok()?.checked_mul(length)?.checked_add(part)
        };
        let found = units.into_iter().find_map(nanoseconds).map(Span);
        found.ok_or_else(|| format!("`{word}` is not a duration such as 250ms or 6s"))
    }
}

impl Value for Reads {
    fn show(&self) -> String {
        format!("{self:?}").to_lowercase()
    }

    fn read(word: &str) -> Result<Self, String> {
        one_of(&[Self::Lease, Self::Quorum], word)
            .ok_or(format!("reads are lease or quorum, not `{word}`"))
    }
}

impl Value for Fsync {
    fn show(&self) -> String {
        format!("{self:?}").to_lowercase()
    }

    fn read(word: &str) -> Result<Self, String> {
        one_of(&[Self::Always, Self::Interval, Self::Never], word)
            .ok_or(format!("expected always, interval or never instead of `{word}`"))
    }
}

impl Value for Ack {
    fn show(&self) -> String {
        self.name().into()
    }

    fn read(word: &str) -> Result<Self, String> {
        Self::parse(word.as_bytes())
            .ok_or(format!("expected local, majority or all instead of `{word}`"))
    }
}

impl Value for Policy {
    fn show(&self) -> String {
        self.name().into()
    }

    fn read(word: &str) -> Result<Self, String> {
        Self::parse(word).ok_or(format!("`{word}` is not a policy of eviction"))
    }
}

/// Numbers and ranges, such as `0,8-15`.
impl Value for KeyspaceSet {
    fn show(&self) -> String {
        self.iter().map(|keyspace| keyspace.0.to_string()).collect::<Vec<_>>().join(",")
    }

    fn read(word: &str) -> Result<Self, String> {
        let keyspace = |digits: &str| digits.parse().ok().filter(|number| *number < KEYSPACES);
        word.split(',').try_fold(Self::default(), |set, part| {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let range = keyspace(first).zip(keyspace(last)).filter(|(first, last)| first <= last);
            let (first, last) = range
                .ok_or_else(|| format!("`{part}` is not a range of keyspaces from 0 to 15"))?;
            Ok((first..=last).map(Keyspace).fold(set, Self::with))
        })
    }
}

impl<T: Value> Value for Option<T> {
    fn show(&self) -> String {
        self.as_ref().map_or_else(|| "none".into(), T::show)
    }

    fn read(word: &str) -> Result<Self, String> {
        (word != "none").then(|| T::read(word)).transpose()
    }
}

fn one_of<T: Value + Copy>(values: &[T], word: &str) -> Option<T> {
    values.iter().copied().find(|value| value.show() == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_exact() {
        let cases =
            [(0, "0ms"), (6 * SECOND, "6s"), (1_500 * MS, "1500ms"), (50_001, "0.050001ms")];
        for (nanoseconds, text) in cases {
            assert_eq!(Span(nanoseconds).show(), text);
            assert_eq!(Span::read(text), Ok(Span(nanoseconds)));
        }
        assert_eq!(Span::read("1.5s"), Ok(Span(1_500 * MS)));
        for wrong in ["6", "1.ms", ".5s", "0.0000001ms", "-1s", "99999999999h"] {
            assert!(Span::read(wrong).is_err(), "{wrong}");
        }
    }
}
