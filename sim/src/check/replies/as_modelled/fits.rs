//! Whether a reply in RESP is one of those that the model allows.

use driftless_core::resp::{Proto, Value};

use crate::check::model::database::{Expected, Order, Shape, payload};

/// The errors for replies over a limit, up to that limit.
const LIMIT_ERRORS: [&str; 2] =
    ["ERR the answer would have more than ", "ERR the answers of a transaction have at most "];
/// No run has a lower limit of results. The refusal of a coordinator does not name its own.
const MIN_RESULT_LIMIT: usize = 64 << 10;

/// The way that a reply has taken to its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    Direct(Proto),
    /// Through Lua, which speaks RESP2 and has only floating-point numbers.
    Script,
}

impl Way {
    pub(crate) fn fits(self, reply: &Expected, got: &Value<'_>) -> bool {
        let is_resp3 = self == Self::Direct(Proto::Resp3);
        let reply = reply.in_protocol(is_resp3);
        match (reply, got) {
            (Expected::Any, _) | (Expected::Null, Value::Null) => true,
            (_, Value::Error(_)) if is_past_limit(max_bytes(reply), got) => true,
            (Expected::Status(start), Value::Simple(text))
            | (Expected::Error(start), Value::Error(text)) => text.starts_with(start.as_bytes()),
            (Expected::Integer(right), Value::Integer(got)) => {
                right == got || self == Self::Script && right.unsigned_abs() >= 1 << 53
            }
            (Expected::Between(min, max), Value::Integer(got)) => (min..=max).contains(&got),
            (Expected::Shifted(right), Value::Integer(got)) => right % 100 == got % 100,
            (Expected::Bulk(right), Value::Bulk(got)) => right == got,
            (Expected::Text(parts), Value::Bulk(got) | Value::Verbatim(_, got)) => {
                parts.iter().all(|part| String::from_utf8_lossy(got).contains(part))
            }
            (Expected::Verbatim(right), Value::Bulk(got) | Value::Verbatim(_, got)) => {
                right.as_bytes() == *got
            }
            (Expected::Help, Value::Array(lines)) => {
                lines.len() > 1 && lines.clone().all(|line| matches!(line, Value::Simple(_)))
            }
            (Expected::Double(right), Value::Double(got)) => is_resp3 && is_score(*right, got),
            (Expected::Double(right), Value::Bulk(got)) => !is_resp3 && is_score(*right, got),
            (Expected::Near(right, max), Value::Bulk(got) | Value::Double(got)) => number(got)
                .is_some_and(|got| got.total_cmp(right).is_eq() || (got - right).abs() <= *max),
            (Expected::Dump(right), Value::Bulk(got)) => {
                let is_same = || payload::decode(got).as_ref() == Some(right);
                payload::is_sealed(got) && (!payload::is_plain(right) || is_same())
            }
            (Expected::Rows(rows, order, shape), _) => {
                self.elements(*shape, got).is_some_and(|got| self.has_rows(rows, *order, &got))
            }
            (Expected::Page(rows, begins), _) => page(got).is_some_and(|(cursor, got)| {
                let width = rows.first().map_or(1, Vec::len);
                let is_whole = *begins && cursor == b"0";
                let count = if is_whole { rows.len() } else { got.len() / width };
                self.has_rows(rows, Order::Different(count), &got)
            }),
            (Expected::OneOf(all), _) => all.iter().any(|reply| self.fits(reply, got)),
            (Expected::Scripted(reply), _) => Self::Script.fits(reply, got),
            _ => false,
        }
    }

    /// The elements of all rows, if a reply has a shape.
    fn elements<'a>(self, shape: Shape, got: &Value<'a>) -> Option<Vec<Value<'a>>> {
        let pair = |row| match row {
            Value::Array(row) if row.len() == 2 => Some(row.collect::<Vec<_>>()),
            _ => None,
        };
        match (shape, self == Self::Direct(Proto::Resp3), got.clone()) {
            (Shape::Pairs, true, Value::Array(rows))
            | (Shape::Streams, false, Value::Array(rows)) => {
                Some(rows.map(pair).collect::<Option<Vec<_>>>()?.concat())
            }
            (Shape::Array, _, Value::Array(all))
            | (_, false, Value::Array(all))
            | (Shape::Set, true, Value::Set(all))
            | (Shape::Map | Shape::Streams, true, Value::Map(all)) => Some(all.collect()),
            _ => None,
        }
    }

    fn has_rows(self, rows: &[Vec<Expected>], order: Order, got: &[Value<'_>]) -> bool {
        let is_row = |row: &[Expected], got: &[Value<'_>]| {
            row.len() == got.len() && row.iter().zip(got).all(|(right, got)| self.fits(right, got))
        };
        let (Order::Different(count) | Order::Repeated(count)) = order else {
            // The replies of a transaction share one limit.
            let mut bytes = 0;
            let is_next = |(right, got)| {
                bytes += max_bytes(right);
                self.fits(right, got) || is_past_limit(bytes, got)
            };
            let elements = || rows.iter().flatten();
            return elements().count() == got.len() && elements().zip(got).all(is_next);
        };
        let width = rows.first().map_or(1, Vec::len);
        let mut unused = Vec::from_iter(rows);
        got.len() == count * width
            && got.chunks(width).all(|got| {
                let Some(at) = unused.iter().position(|row| is_row(row, got)) else { return false };
                if matches!(order, Order::Different(_)) {
                    unused.swap_remove(at);
                }
                true
            })
    }
}

/// Whether a coordinator has refused a transaction for its size.
pub(super) fn is_too_large(got: &Value<'_>) -> bool {
    matches!(got, Value::Error(text) if text.starts_with(b"ERR the transaction is too large"))
}

/// Whether `got` is an error that names a limit on answers, and `bytes` exceeds that limit.
fn is_past_limit(bytes: usize, got: &Value<'_>) -> bool {
    if is_too_large(got) {
        return bytes > MIN_RESULT_LIMIT;
    }
    let Value::Error(text) = got else { return false };
    let limit = LIMIT_ERRORS.iter().find_map(|start| text.strip_prefix(start.as_bytes()));
    let limit = limit.and_then(|rest| str::from_utf8(rest).ok()?.split_once(" bytes"));
    limit.is_some_and(|(limit, _)| limit.parse().is_ok_and(|limit: usize| bytes > limit))
}

/// An upper bound of the bytes of a reply that consists of strings and numbers.
fn max_bytes(reply: &Expected) -> usize {
    const FRAME: usize = 24;
    match reply {
        Expected::Bulk(bytes) => FRAME + bytes.len(),
        Expected::Rows(rows, ..) => FRAME + rows.iter().flatten().map(max_bytes).sum::<usize>(),
        Expected::OneOf(all) => all.iter().map(max_bytes).max().unwrap_or(FRAME),
        Expected::Scripted(reply) => max_bytes(reply),
        _ => FRAME,
    }
}

/// The cursor and the elements in the reply to a scan.
pub(super) fn page<'a>(got: &Value<'a>) -> Option<(&'a [u8], Vec<Value<'a>>)> {
    let Value::Array(parts) = got.clone() else { return None };
    match &parts.collect::<Vec<_>>()[..] {
        [Value::Bulk(cursor), Value::Array(elements)] => Some((cursor, elements.clone().collect())),
        _ => None,
    }
}

fn number(text: &[u8]) -> Option<f64> {
    str::from_utf8(text).ok()?.parse().ok()
}

/// A score has the fewest digits that tell it from all others. Only extreme ones have an exponent,
/// and those below 0.001 or from 10,000 on that have more than six decimals.
fn is_score(right: f64, got: &[u8]) -> bool {
    let plain = right.to_string();
    let is_long = plain.split_once('.').is_some_and(|(_, decimals)| decimals.len() > 6);
    let usual = if is_long { 1e-3..1e4 } else { 1e-4..1e7 };
    let is_extreme = right != 0.0 && right.is_finite() && !usual.contains(&right.abs());
    plain.as_bytes() == got
        || is_extreme && number(got).is_some_and(|got| got.total_cmp(&right).is_eq())
}

/// A reply for people.
pub(super) fn show(got: &Value<'_>) -> String {
    match got.clone() {
        Value::Null => "nil".into(),
        Value::Simple(text) => format!("+{}", text.escape_ascii()),
        Value::Error(text) => format!("-{}", String::from_utf8_lossy(text)),
        Value::Integer(number) => number.to_string(),
        Value::Boolean(truth) => truth.to_string(),
        Value::Bulk(text)
        | Value::Double(text)
        | Value::BigNumber(text)
        | Value::Verbatim(_, text) => {
            format!("\"{}\"", text.escape_ascii())
        }
        Value::Array(all) | Value::Map(all) | Value::Set(all) | Value::Push(all) => {
            format!("[{}]", all.map(|element| show(&element)).collect::<Vec<_>>().join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::resp::decode;

    use super::*;

    #[test]
    fn a_choice_is_checked_for_being_allowed() {
        let rows = || Expected::singles(["a", "b"]);
        let sample = |order| Expected::Rows(rows(), order, Shape::Array);
        for (reply, got, is_allowed) in [
            (sample(Order::Fixed), "*2 $1 b $1 a", false),
            (sample(Order::Different(2)), "*2 $1 b $1 a", true),
            (sample(Order::Different(2)), "*2 $1 a $1 a", false),
            (sample(Order::Different(2)), "*1 $1 a", false),
            (sample(Order::Repeated(2)), "*2 $1 a $1 a", true),
            (sample(Order::Repeated(2)), "*2 $1 a $1 c", false),
            (Expected::Page(rows(), true), "*2 $1 7 *1 $1 a", true),
            (Expected::Page(rows(), true), "*2 $1 0 *1 $1 a", false),
            (Expected::Double(1.5), "$4 1.50", false),
            (Expected::Double(42_153.840_074_1), "$16 4.21538400741e+4", true),
            (Expected::Double(42_153.84), "$11 4.215384e+4", false),
            (Expected::Double(0.000_175_1), "$8 1.751e-4", true),
            (Expected::Double(0.000_175), "$7 1.75e-4", false),
            (Expected::Error("WRONGTYPE"), "-ERR", false),
        ] {
            let bytes = got.replace(' ', "\r\n") + "\r\n";
            let (value, _) = decode(bytes.as_bytes()).ok().flatten().expect("it is RESP");
            assert_eq!(Way::Direct(Proto::Resp2).fits(&reply, &value), is_allowed, "{got}");
        }
    }

    #[test]
    fn only_a_reply_over_the_limit_may_be_refused_for_its_size() {
        let one = "-ERR the answer would have more than 1000 bytes\r\n";
        let later = "-ERR the answers of a transaction have at most 1000 bytes: read less\r\n";
        let text = |bytes| Expected::bulk("x".repeat(bytes));
        let both = |first| Expected::array([text(first), text(1)]);
        for (reply, got, is_allowed) in [
            (text(1001), one.to_owned(), true),
            (text(900), one.to_owned(), false),
            (both(1001), format!("*2\r\n{one}{later}"), true),
            (both(1), format!("*2\r\n$1\r\nx\r\n{later}"), false),
        ] {
            let (value, _) = decode(got.as_bytes()).ok().flatten().expect("it is RESP");
            assert_eq!(Way::Direct(Proto::Resp2).fits(&reply, &value), is_allowed, "{got}");
        }
    }
}
