//! Answers as `redis-cli` shows them: with types for a terminal, bare for a pipe.

use std::fmt::Write as _;

use crate::app::connect::resp::Reply;

/// Where a value of several lines begins in a map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Values {
    BesideKey,
    BelowKey,
}

/// The reply for a terminal, with a line end.
pub(crate) fn typed(reply: &Reply) -> String {
    typed_with(reply, Values::BesideKey)
}

/// The same, with a choice of the layout.
pub(crate) fn typed_with(reply: &Reply, values: Values) -> String {
    let mut text = String::new();
    write_typed(reply, values, "", &mut text);
    text
}

fn write_typed(reply: &Reply, values: Values, indent: &str, text: &mut String) {
    match reply {
        Reply::Simple(line) => line_of(text, line),
        Reply::Error(line) => line_of(text, &format!("(error) {line}")),
        Reply::Integer(number) => line_of(text, &format!("(integer) {number}")),
        Reply::Double(number) => line_of(text, &format!("(double) {number}")),
        Reply::Boolean(value) => line_of(text, if *value { "(true)" } else { "(false)" }),
        Reply::Bulk(bytes) => line_of(text, &quoted(bytes)),
        Reply::Null => line_of(text, "(nil)"),
        Reply::Array(items) if items.is_empty() => line_of(text, "(empty array)"),
        Reply::Set(items) if items.is_empty() => line_of(text, "(empty set)"),
        Reply::Map(pairs) if pairs.is_empty() => line_of(text, "(empty hash)"),
        Reply::Array(items) => write_items(items, ')', values, indent, text),
        Reply::Set(items) => write_items(items, '~', values, indent, text),
        Reply::Map(pairs) => write_pairs(pairs, values, indent, text),
    }
}

fn line_of(text: &mut String, line: &str) {
    text.push_str(line);
    text.push('\n');
}

fn write_items(items: &[Reply], mark: char, values: Values, indent: &str, text: &mut String) {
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

fn write_pairs(pairs: &[(Reply, Reply)], values: Values, indent: &str, text: &mut String) {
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

fn has_several_lines(reply: &Reply) -> bool {
    match reply {
        Reply::Array(items) | Reply::Set(items) => {
            items.len() > 1 || items.iter().any(has_several_lines)
        }
        Reply::Map(pairs) => pairs.len() > 1 || pairs.iter().any(|it| has_several_lines(&it.1)),
        _ => false,
    }
}

/// The reply for a pipe, with a line end.
pub(crate) fn bare(reply: &Reply) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_bare(reply, &mut bytes);
    bytes
}

fn write_bare(reply: &Reply, bytes: &mut Vec<u8>) {
    match reply {
        Reply::Simple(line) | Reply::Error(line) | Reply::Double(line) => {
            bytes.extend_from_slice(line.as_bytes());
        }
        Reply::Integer(number) => bytes.extend_from_slice(number.to_string().as_bytes()),
        Reply::Boolean(value) => bytes.extend_from_slice(if *value { b"true" } else { b"false" }),
        Reply::Bulk(content) => bytes.extend_from_slice(content),
        Reply::Null => (),
        Reply::Array(items) | Reply::Set(items) if items.is_empty() => (),
        Reply::Array(items) | Reply::Set(items) => {
            return items.iter().for_each(|item| write_bare(item, bytes));
        }
        Reply::Map(pairs) => {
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

    fn bulk(text: &str) -> Reply {
        Reply::Bulk(text.as_bytes().to_vec())
    }

    #[test]
    fn answers_look_as_in_redis_cli() {
        let nested =
            Reply::Array(vec![bulk("a"), Reply::Array(vec![Reply::Integer(1), Reply::Null])]);
        let cases = [
            (Reply::Simple("OK".to_owned()), "OK\n"),
            (Reply::Null, "(nil)\n"),
            (bulk("a\"\n\u{1}"), "\"a\\\"\\n\\x01\"\n"),
            (nested, "1) \"a\"\n2) 1) (integer) 1\n   2) (nil)\n"),
            (Reply::Map(vec![(bulk("k"), Reply::Integer(2))]), "1# \"k\" => (integer) 2\n"),
            (Reply::Array(vec![]), "(empty array)\n"),
        ];
        for (reply, shown) in cases {
            assert_eq!(typed(&reply), shown);
        }
    }

    #[test]
    fn a_pipe_gets_bare_values() {
        let reply = Reply::Array(vec![bulk("a"), Reply::Integer(3)]);
        assert_eq!(bare(&reply), b"a\n3\n");
        assert_eq!(bare(&Reply::Null), b"\n");
    }
}
