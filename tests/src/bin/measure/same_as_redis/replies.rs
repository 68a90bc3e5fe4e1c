//! Compares two replies.

use driftless_core::command::spec::{Spec, flag};
use driftless_core::resp::{Items, Value, decode};

use crate::same_as_redis::commands::Command;
use crate::same_as_redis::streams;

/// What must be equal in the replies to a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Same {
    Bytes,
    /// The elements, in any order.
    Elements,
    /// The numbers, except for the time between the two commands.
    Times,
    /// The elements of a scan, in any order, unless the scan of a server is incomplete.
    Visited,
    /// The type of the reply, and the number of its elements.
    Kind,
}

/// The longest time between the same command at both servers, in seconds.
const BETWEEN: u64 = 10;

/// Whether the effect of a command is random.
pub(super) fn is_random(spec: &Spec) -> bool {
    spec.has(flag::WRITE) && spec.tips.contains(&"nondeterministic_output")
}

/// The replies to compare, with their commands: the replies inside that of EXEC, or the only
/// answer.
pub(super) fn each_reply<'a>(
    command: &'a Command,
    queued: &[&'a Command],
    one: &'a [u8],
    other: &'a [u8],
) -> Vec<(&'a Command, &'a [u8], &'a [u8])> {
    match (value(one), value(other)) {
        (Value::Array(mut ones), Value::Array(mut others))
            if command.spec.name == "exec" && [ones.len(), others.len()] == [queued.len(); 2] =>
        {
            let next = |&queued| Some((queued, ones.next_encoded()?, others.next_encoded()?));
            queued.iter().filter_map(next).collect()
        }
        _ => vec![(command, one, other)],
    }
}

/// Whether both replies to a command are equal, as far as they must be.
pub(super) fn are_same(command: &Command, one: &[u8], other: &[u8]) -> bool {
    if one == other {
        return true;
    }
    let spec = command.spec;
    if spec.docs.group == "stream" {
        return streams::are_same(command, &value(one), &value(other));
    }
    let what = if spec.name.ends_with("ttl") || spec.name.ends_with("expiretime") {
        Same::Times
    } else if spec.tips.contains(&"nondeterministic_output_order") {
        Same::Elements
    } else if spec.name.ends_with("scan") && command.words[2] == b"0" {
        Same::Visited
    } else if spec.tips.contains(&"nondeterministic_output") && spec.name != "object|encoding" {
        Same::Kind
    } else {
        Same::Bytes
    };
    let millis = spec.name.trim_start_matches('h').starts_with('p');
    let max = if millis { BETWEEN * 1000 } else { BETWEEN };
    match (value(one), value(other)) {
        (Value::Error(_), _) | (_, Value::Error(_)) => false,
        (one, other) => alike(what, max, &one, &other),
    }
}

fn alike(what: Same, max: u64, one: &Value<'_>, other: &Value<'_>) -> bool {
    match (what, one, other) {
        (Same::Times, Value::Integer(one), Value::Integer(other)) => {
            // Negative numbers are not times.
            one == other || *one >= 0 && *other >= 0 && one.abs_diff(*other) <= max
        }
        (Same::Times, Value::Array(one), Value::Array(other)) => {
            let mut pairs = one.clone().zip(other.clone());
            one.len() == other.len() && pairs.all(|(one, other)| alike(what, max, &one, &other))
        }
        (Same::Elements, Value::Array(one), Value::Array(other))
        | (Same::Elements, Value::Set(one), Value::Set(other)) => {
            sorted(one.clone(), 1) == sorted(other.clone(), 1)
        }
        (Same::Elements, Value::Map(one), Value::Map(other)) => {
            sorted(one.clone(), 2) == sorted(other.clone(), 2)
        }
        (Same::Visited, Value::Array(one), Value::Array(other)) => {
            let mut pairs = one.clone().zip(other.clone());
            let ends = pairs.next() == Some((Value::Bulk(b"0"), Value::Bulk(b"0")));
            !ends || pairs.all(|(one, other)| alike(Same::Elements, max, &one, &other))
        }
        (Same::Kind, Value::Array(one), Value::Array(other)) => one.len() == other.len(),
        (Same::Kind, one, other) => std::mem::discriminant(one) == std::mem::discriminant(other),
        _ => one == other,
    }
}

/// The encoded elements, sorted in tuples of `size`.
fn sorted(mut items: Items<'_>, size: usize) -> Vec<Vec<&[u8]>> {
    let mut all = Vec::new();
    while !items.is_empty() {
        all.push((0..size).filter_map(|_| items.next_encoded()).collect());
    }
    all.sort();
    all
}

fn value(bytes: &[u8]) -> Value<'_> {
    decode(bytes).ok().flatten().expect("the connection has decoded it").0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(command: &str, one: &str, other: &str, wanted: bool) {
        let words: Vec<&str> = command.split(' ').collect();
        let command = Command::of(&words);
        assert_eq!(are_same(&command, one.as_bytes(), other.as_bytes()), wanted, "{command} {one}");
    }

    #[test]
    fn only_order_and_time_may_differ() {
        check("keys", "*2\r\n+a\r\n+b\r\n", "*2\r\n+b\r\n+a\r\n", true);
        check("keys", "*2\r\n+a\r\n+b\r\n", "*2\r\n+a\r\n+a\r\n", false);
        check("mget", "*2\r\n+a\r\n+b\r\n", "*2\r\n+b\r\n+a\r\n", false);
        check("ttl", ":100\r\n", ":101\r\n", true);
        check("ttl", ":100\r\n", ":120\r\n", false);
        check("ttl", ":-1\r\n", ":-2\r\n", false);
        check("pttl", ":100000\r\n", ":101000\r\n", true);
        check("get", ":100\r\n", ":101\r\n", false);
        check("get", "$1\r\na\r\n", "+a\r\n", false);
        check("randomkey", "$1\r\na\r\n", "$1\r\nb\r\n", true);
        check("randomkey", "$1\r\na\r\n", "$-1\r\n", false);
        let scanned =
            ["*2\r\n$1\r\n0\r\n*2\r\n+a\r\n+b\r\n", "*2\r\n$1\r\n0\r\n*2\r\n+b\r\n+a\r\n"];
        check("sscan a 0", scanned[0], scanned[1], true);
        check("sscan a 0", scanned[0], &scanned[1].replace("+b", "+c"), false);
        check("sscan a 0", scanned[0], "*2\r\n$1\r\n5\r\n*0\r\n", true);
        check("keys", "-ERR a\r\n", "-ERR b\r\n", false);
    }
}
