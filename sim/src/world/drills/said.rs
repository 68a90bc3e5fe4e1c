//! An answer or a message as text, and the patterns that describe it.

use std::fmt;

use driftless_core::resp::Value;

/// Stands for any text in a pattern.
const ANY: &str = "...";

/// A value of RESP. Its text begins with the sign of its type, except for a string.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Said {
    text: String,
    /// The elements, if it has any.
    pub(super) parts: Vec<Said>,
}

impl Said {
    pub(super) fn of(value: Value<'_>) -> Self {
        let word = |sign: &str, bytes: &[u8]| Self {
            text: format!("{sign}{}", String::from_utf8_lossy(bytes)),
            parts: Vec::new(),
        };
        let (sign, parts) = match value {
            Value::Null => return word("nil", b""),
            Value::Simple(text) => return word("+", text),
            Value::Error(text) => return word("-", text),
            Value::Integer(number) => return word(":", number.to_string().as_bytes()),
            Value::Boolean(truth) => return word("#", if truth { b"t" } else { b"f" }),
            Value::Double(text) => return word(",", text),
            Value::BigNumber(text) => return word("(", text),
            Value::Bulk(text) | Value::Verbatim(_, text) => return word("", text),
            Value::Array(parts) => ("", parts),
            Value::Map(parts) => ("%", parts),
            Value::Set(parts) => ("~", parts),
            Value::Push(parts) => (">", parts),
        };
        let parts: Vec<_> = parts.map(Self::of).collect();
        let texts: Vec<_> = parts.iter().map(Self::text).collect();
        Self { text: format!("{sign}[{}]", texts.join(", ")), parts }
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Its value, if it is an integer.
    pub(super) fn number(&self) -> Option<u64> {
        self.text.strip_prefix(':')?.parse().ok()
    }

    /// The value of a line `name:value`, as in the answer to INFO.
    pub(super) fn field(&self, name: &str) -> Option<&str> {
        self.text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }

    /// Whether its text is the pattern, in which three dots stand for anything.
    pub(super) fn fits(&self, pattern: &str) -> bool {
        let Some((start, others)) = pattern.split_once(ANY) else { return self.text == pattern };
        let (middle, end) = others.rsplit_once(ANY).unwrap_or(("", others));
        let rest = self.text.strip_prefix(start).and_then(|rest| rest.strip_suffix(end));
        let find = |rest| middle.split(ANY).try_fold(rest, behind);
        rest.and_then(find).is_some()
    }
}

/// The text behind the first occurrence of a part.
fn behind<'t>(text: &'t str, part: &str) -> Option<&'t str> {
    Some(text.split_once(part)?.1)
}

impl fmt::Display for Said {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", self.text.escape_debug())
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::resp::decode;

    use super::*;

    #[test]
    fn the_parts_of_a_pattern_must_come_in_order() {
        let (value, _) = decode(b"*3\r\n:1\r\n$2\r\nab\r\n_\r\n").unwrap().unwrap();
        let said = Said::of(value);
        for (pattern, fits) in [
            ("[:1, ab, nil]", true),
            ("[:1, ab]", false),
            ("[:1...", true),
            ("...ab...nil]", true),
            ("...ab...:1...", false),
            ("[:1, ab...ab, nil]", false),
        ] {
            assert_eq!(said.fits(pattern), fits, "{pattern}");
        }
    }
}
