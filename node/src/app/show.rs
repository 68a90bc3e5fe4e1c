//! Answers as `redis-cli` shows them: with types for a terminal, bare for a pipe.

use std::fmt::Write as _;

use super::resp::Answer;

/// Where a value of several lines begins in a map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Values {
    BesideKey,
    BelowKey,
}

/// The answer for a terminal, with a line end.
pub(crate) fn typed(answer: &Answer) -> String {
    typed_with(answer, Values::BesideKey)
}

/// The same, with a choice of the layout.
pub(crate) fn typed_with(answer: &Answer, values: Values) -> String {
    let mut text = String::new();
    write_typed(answer, values, "", &mut text);
    text
}

fn write_typed(answer: &Answer, values: Values, indent: &str, text: &mut String) {
    match answer {
        Answer::Simple(line) => line_of(text, line),
        Answer::Error(line) => line_of(text, &format!("(error) {line}")),
        Answer::Integer(number) => line_of(text, &format!("(integer) {number}")),
        Answer::Double(number) => line_of(text, &format!("(double) {number}")),
        Answer::Boolean(value) => line_of(text, if *value { "(true)" } else { "(false)" }),
        Answer::Bulk(bytes) => line_of(text, &quoted(bytes)),
        Answer::Null => line_of(text, "(nil)"),
        Answer::Array(items) if items.is_empty() => line_of(text, "(empty array)"),
        Answer::Set(items) if items.is_empty() => line_of(text, "(empty set)"),
        Answer::Map(pairs) if pairs.is_empty() => line_of(text, "(empty hash)"),
        Answer::Array(items) => write_items(items, ')', values, indent, text),
        Answer::Set(items) => write_items(items, '~', values, indent, text),
        Answer::Map(pairs) => write_pairs(pairs, values, indent, text),
    }
}

fn line_of(text: &mut String, line: &str) {
    text.push_str(line);
    text.push('\n');
}

fn write_items(items: &[Answer], mark: char, values: Values, indent: &str, text: &mut String) {
    let width = items.len().to_string().len();
    let inner = format!("{indent}{}", " ".repeat(width + 2));
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            text.push_str(indent);
        }
        let _ = write!(text, "{:>width$}{mark} ", at + 1);
        write_typed(item, values, &inner, text);
    }
}

fn write_pairs(pairs: &[(Answer, Answer)], values: Values, indent: &str, text: &mut String) {
    let width = pairs.len().to_string().len();
    let inner = format!("{indent}{}", " ".repeat(width + 2));
    for (at, (key, value)) in pairs.iter().enumerate() {
        if at > 0 {
            text.push_str(indent);
        }
        let _ = write!(text, "{:>width$}# ", at + 1);
        let mut shown = String::new();
        write_typed(key, values, &inner, &mut shown);
        let _ = write!(text, "{} => ", shown.trim_end());
        if values == Values::BelowKey && has_several_lines(value) {
            let _ = write!(text, "\n{inner}");
        }
        write_typed(value, values, &inner, text);
    }
}

fn has_several_lines(answer: &Answer) -> bool {
    match answer {
        Answer::Array(items) | Answer::Set(items) => {
            items.len() > 1 || items.iter().any(has_several_lines)
        }
        Answer::Map(pairs) => pairs.len() > 1 || pairs.iter().any(|it| has_several_lines(&it.1)),
        _ => false,
    }
}

/// The answer for a pipe, with a line end.
pub(crate) fn bare(answer: &Answer) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_bare(answer, &mut bytes);
    bytes
}

fn write_bare(answer: &Answer, bytes: &mut Vec<u8>) {
    match answer {
        Answer::Simple(line) | Answer::Error(line) | Answer::Double(line) => {
            bytes.extend_from_slice(line.as_bytes());
        }
        Answer::Integer(number) => bytes.extend_from_slice(number.to_string().as_bytes()),
        Answer::Boolean(value) => bytes.extend_from_slice(if *value { b"true" } else { b"false" }),
        Answer::Bulk(content) => bytes.extend_from_slice(content),
        Answer::Null => (),
        Answer::Array(items) | Answer::Set(items) if items.is_empty() => (),
        Answer::Array(items) | Answer::Set(items) => {
            return items.iter().for_each(|item| write_bare(item, bytes));
        }
        Answer::Map(pairs) => {
            for (key, value) in pairs {
                write_bare(key, bytes);
                bytes.pop();
                bytes.push(b' ');
                write_bare(value, bytes);
            }
            return;
        }
    }
    bytes.push(b'\n');
}

pub(crate) fn quoted(bytes: &[u8]) -> String {
    let mut text = String::from("\"");
    for &byte in bytes {
        match byte {
            b'\\' => text.push_str("\\\\"),
            b'"' => text.push_str("\\\""),
            b'\n' => text.push_str("\\n"),
            b'\r' => text.push_str("\\r"),
            b'\t' => text.push_str("\\t"),
            0x07 => text.push_str("\\a"),
            0x08 => text.push_str("\\b"),
            0x20..=0x7e => text.push(byte as char),
            _ => {
                let _ = write!(text, "\\x{byte:02x}");
            }
        }
    }
    text.push('"');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bulk(text: &str) -> Answer {
        Answer::Bulk(text.as_bytes().to_vec())
    }

    #[test]
    fn answers_look_as_in_redis_cli() {
        let nested =
            Answer::Array(vec![bulk("a"), Answer::Array(vec![Answer::Integer(1), Answer::Null])]);
        let cases = [
            (Answer::Simple("OK".to_owned()), "OK\n"),
            (Answer::Null, "(nil)\n"),
            (bulk("a\"\n\u{1}"), "\"a\\\"\\n\\x01\"\n"),
            (nested, "1) \"a\"\n2) 1) (integer) 1\n   2) (nil)\n"),
            (Answer::Map(vec![(bulk("k"), Answer::Integer(2))]), "1# \"k\" => (integer) 2\n"),
            (Answer::Array(vec![]), "(empty array)\n"),
        ];
        for (answer, shown) in cases {
            assert_eq!(typed(&answer), shown);
        }
    }

    #[test]
    fn a_pipe_gets_bare_values() {
        let answer = Answer::Array(vec![bulk("a"), Answer::Integer(3)]);
        assert_eq!(bare(&answer), b"a\n3\n");
        assert_eq!(bare(&Answer::Null), b"\n");
    }
}
