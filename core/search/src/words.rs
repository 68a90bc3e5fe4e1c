//! Reads the arguments of a command, one after the other.

use alloc::string::String;
use core::str::FromStr;

use crate::error::{Error, invalid, quoted, unsupported};

/// The arguments that are left.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Words<'w, 'a>(pub(crate) &'w [&'a [u8]]);

impl<'w, 'a> Words<'w, 'a> {
    pub(crate) fn next(&mut self) -> Option<&'a [u8]> {
        self.0.split_off_first().copied()
    }

    /// The next argument in upper case, without taking it.
    pub(crate) fn peek_keyword(self) -> Option<String> {
        self.0.first().map(|word| keyword(word))
    }

    /// Takes the next argument if it is this keyword, in any case.
    pub(crate) fn take(&mut self, keyword: &str) -> bool {
        let is_next = self.0.first().is_some_and(|it| it.eq_ignore_ascii_case(keyword.as_bytes()));
        is_next && self.next().is_some()
    }

    /// The value of an option.
    pub(crate) fn value(&mut self, option: &str) -> Result<&'a [u8], Error> {
        self.next().ok_or_else(|| invalid!("{option} lacks an argument"))
    }

    /// The same for a number.
    pub(crate) fn number<T: FromStr>(&mut self, option: &str) -> Result<T, Error> {
        let word = self.value(option)?;
        parse(word).ok_or_else(|| invalid!("{option} cannot be `{}`", quoted(word)))
    }

    /// The same for a factor of scores.
    pub(crate) fn weight(&mut self, option: &str) -> Result<f64, Error> {
        check_weight(self.number(option)?, option)
    }

    /// A count of at most `max`, and as many arguments.
    pub(crate) fn list(&mut self, option: &str, max: usize) -> Result<&'w [&'a [u8]], Error> {
        let count: usize = self.number(option)?;
        if count > max {
            return Err(invalid!("{option} takes at most {max} arguments"));
        }
        self.0.split_off(..count).ok_or_else(|| invalid!("{option} lacks some of its arguments"))
    }

    /// The value of LANGUAGE.
    pub(crate) fn english(&mut self) -> Result<(), Error> {
        match keyword(self.value("LANGUAGE")?).as_str() {
            "ENGLISH" => Ok(()),
            other => Err(unsupported(format_args!("The language {other}"))),
        }
    }
}

/// An argument in upper case.
pub(crate) fn keyword(word: &[u8]) -> String {
    quoted(word).to_ascii_uppercase()
}

pub(crate) fn parse<T: FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}

/// A float, which may be infinite.
pub(crate) fn parse_number(word: &[u8]) -> Option<f64> {
    parse(word).filter(|number: &f64| !number.is_nan())
}

pub(crate) fn check_weight(weight: f64, option: &str) -> Result<f64, Error> {
    if (0.0..=1e6).contains(&weight) {
        Ok(weight)
    } else {
        Err(invalid!("{option} must be a number from 0 to 1000000"))
    }
}
