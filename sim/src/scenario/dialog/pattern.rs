//! A reply or a message as text, and the patterns that describe it.

use driftless_core::resp::Value;

/// Stands for any text in a pattern.
const ANY: &str = "...";

/// The text of a value. It begins with the sign of its type, except for a string or an array.
pub(super) fn text_of(value: Value<'_>) -> String {
    let word = |sign, bytes| format!("{sign}{}", String::from_utf8_lossy(bytes));
    let (sign, parts) = match value {
        Value::Null => return "nil".into(),
        Value::Simple(text) => return word("+", text),
        Value::Error(text) => return word("-", text),
        Value::Integer(number) => return format!(":{number}"),
        Value::Boolean(truth) => return word("#", if truth { b"t" } else { b"f" }),
        Value::Double(text) => return word(",", text),
        Value::BigNumber(text) => return word("(", text),
        Value::Bulk(text) | Value::Verbatim(_, text) => return word("", text),
        Value::Array(parts) => ("", parts),
        Value::Map(parts) => ("%", parts),
        Value::Set(parts) => ("~", parts),
        Value::Push(parts) => (">", parts),
    };
    format!("{sign}[{}]", parts.map(text_of).collect::<Vec<_>>().join(", "))
}

/// Whether a text is the pattern, in which three dots stand for anything.
pub(super) fn fits(text: &str, pattern: &str) -> bool {
    let Some((start, others)) = pattern.split_once(ANY) else { return text == pattern };
    let (middle, end) = others.rsplit_once(ANY).unwrap_or(("", others));
    let Some(rest) = text.strip_prefix(start).and_then(|rest| rest.strip_suffix(end)) else {
        return false;
    };
    middle.split(ANY).try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_parts_of_a_pattern_must_come_in_order() {
        for (pattern, fits) in [
            ("[:1, ab, nil]", true),
            ("[:1, ab]", false),
            ("[:1...", true),
            ("...ab...nil]", true),
            ("...ab...:1...", false),
            ("[:1, ab...ab, nil]", false),
        ] {
            assert_eq!(super::fits("[:1, ab, nil]", pattern), fits, "{pattern}");
        }
    }
}
