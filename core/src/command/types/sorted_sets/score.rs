//! Scores as text.

use core::fmt::{self, Write as _};

use crate::command::texts;
use crate::command::types::numbers::parse_float;
use crate::resp::Reply;
use crate::store::Score;

/// Reads a score. A number beyond the range of doubles is wrong; `inf` is not.
pub(super) fn parse_score(text: &[u8]) -> Result<f64, &'static str> {
    parse_float(text).ok_or(texts::NOT_FLOAT)
}

/// Room for the longest text of a score.
const LONGEST: usize = 32;

/// Replies with a score.
pub(super) fn put_score(score: Score, reply: &mut Reply<'_>) {
    if !reply.is_nowhere() {
        reply.double(ScoreText::new(score).as_str());
    }
}

/// A score in the fewest digits that read back as the same number.
pub(in crate::command) struct ScoreText {
    bytes: [u8; LONGEST],
    len: usize,
}

impl ScoreText {
    pub(super) fn new(score: Score) -> Self {
        Self::of(score.number())
    }

    /// The same for any number.
    pub(in crate::command) fn of(number: f64) -> Self {
        if number.is_nan() {
            return Self::format(format_args!("nan"));
        }
        if let Some(whole) = whole(number) {
            return Self::format(format_args!("{whole}"));
        }
        let scientific = Self::format(format_args!("{number:e}"));
        let Some((digits, exponent)) = scientific.as_str().split_once('e') else {
            return scientific; // It is infinite.
        };
        let exponent: i32 = exponent.parse().expect("an exponent is a number");
        let behind_point = digits.split_once('.').map_or(0, |(_, digits)| digits.len() as u32);
        // Redis chooses the form by the places of the first and the last digit.
        let last = exponent.saturating_sub_unsigned(behind_point);
        if (-6..=7).contains(&last) || (last < 0 && exponent.abs() < 4) {
            Self::format(format_args!("{number}"))
        } else {
            Self::format(format_args!("{digits}e{exponent:+}"))
        }
    }

    pub(in crate::command) fn as_str(&self) -> &str {
        core::str::from_utf8(&self.bytes[..self.len]).expect("numbers are plain text")
    }

    fn format(number: fmt::Arguments<'_>) -> Self {
        let mut text = Self { bytes: [0; LONGEST], len: 0 };
        text.write_fmt(number).expect("there is room for the longest number");
        text
    }
}

impl fmt::Write for ScoreText {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        let headroom = self.bytes[self.len..].get_mut(..part.len()).ok_or(fmt::Error)?;
        headroom.copy_from_slice(part.as_bytes());
        self.len += part.len();
        Ok(())
    }
}

/// A whole number that Redis prints in full.
#[expect(clippy::cast_precision_loss, clippy::float_cmp, reason = "only exact numbers are equal")]
fn whole(number: f64) -> Option<i64> {
    let whole = number as i64;
    (whole.unsigned_abs() < 1 << 62 && whole as f64 == number).then_some(whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scores_are_printed_as_redis_does() {
        for text in [
            "0",
            "-7",
            "0.1",
            "3.14",
            "-2.5",
            "inf",
            "-inf",
            "4611686018427386880",
            "1e+20",
            "123456789012345680000",
            "-1.5e+300",
            "0.000015",
            "1.5e-7",
            "0.000001",
            "1e-7",
            "0.0123456789",
            "1.7976931348623157e+308",
            "5e-324",
            "-2.2250738585072014e-308",
        ] {
            let number = parse_score(text.as_bytes()).expect("it is a score");
            assert_eq!(ScoreText::new(Score::new(number)).as_str(), text);
        }
        assert_eq!(ScoreText::new(Score::new(-0.0)).as_str(), "0");
        for whole in ["007", "999999999999999", "9007199254740993", "99999999999999999999999"] {
            assert_eq!(parse_score(whole.as_bytes()).ok(), whole.parse().ok());
        }
        for wrong in ["", "nan", "1e400", "-1e400", " 1", "1 ", "x"] {
            assert!(parse_score(wrong.as_bytes()).is_err(), "{wrong}");
        }
    }
}
