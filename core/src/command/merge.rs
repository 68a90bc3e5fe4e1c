//! Merges the replies of the parts of a command into one.

use alloc::collections::BTreeSet;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::connection::{NO_SUCH_CLIENT, merge_info, merge_roles, spikes};
use crate::command::scope::Merge;
use crate::resp::{Items, Reply, Value, decode};

/// Merges `parts`: the encoded replies of the partitions, in the protocol version of `reply`.
/// `order` has the part of each key (only [`Merge::ByKey`] needs it). If a part failed, its error
/// is the reply. `Err`: the parts are no replies to the command, and nothing is written.
pub(crate) fn merge(
    how: Merge,
    parts: &[&[u8]],
    order: impl Iterator<Item = usize>,
    reply: &mut Reply<'_>,
) -> Result<(), Malformed> {
    if how == Merge::AnyOk {
        let rank = |part: &&&[u8]| (part.starts_with(b"-"), part.starts_with(b"-NOTBUSY"));
        return parts.iter().min_by_key(rank).map(|part| reply.raw(part)).ok_or(Malformed);
    }
    let Some(values) = values_of(parts, reply)? else { return Ok(()) };
    match how {
        Merge::Sum => sum(&values, reply),
        Merge::AllOk => {
            if values.iter().any(|value| *value != Value::Simple(b"OK")) {
                return Err(Malformed);
            }
            reply.ok();
            Ok(())
        }
        Merge::Concat => {
            let parts = arrays(values)?;
            reply.array(parts.iter().map(Items::len).sum());
            for items in parts {
                reply.raw(items.encoded());
            }
            Ok(())
        }
        Merge::ByKey => by_key(arrays(values)?, order, reply),
        Merge::Counts => counts(arrays(values)?, reply),
        Merge::Histograms => spikes::merge_histograms(arrays(values)?, reply),
        Merge::AllHave => all_have(arrays(values)?, reply),
        Merge::First | Merge::AnyOk => {
            reply.raw(parts.first().ok_or(Malformed)?);
            Ok(())
        }
        Merge::Roles => {
            merge_roles(&arrays(values)?, reply);
            Ok(())
        }
        Merge::Reached { by_address } => reached(arrays(values)?, by_address, reply),
        Merge::Drawn(seed) => {
            drawn(&values, seed, reply);
            Ok(())
        }
        Merge::Killed => killed(&values, reply),
        Merge::Lines => {
            lines(&texts(&values)?, reply);
            Ok(())
        }
        Merge::Info => {
            reply.verbatim(&merge_info(&texts(&values)?));
            Ok(())
        }
        Merge::FirstFound => {
            let found = values.iter().position(|value| *value != Value::Null);
            match parts.get(found.unwrap_or(0)) {
                Some(part) => reply.raw(part),
                // There are no parts: a client in cluster mode uses a node that leads no partition.
                None => reply.null(),
            }
            Ok(())
        }
    }
}

/// Decodes the parts. `None` if one is an error, which is then the reply.
fn values_of<'a>(
    parts: &[&'a [u8]],
    reply: &mut Reply<'_>,
) -> Result<Option<Vec<Value<'a>>>, Malformed> {
    let mut values = Vec::with_capacity(parts.len());
    for part in parts {
        match decode(part)? {
            Some((Value::Error(_), used)) if used == part.len() => {
                reply.raw(part);
                return Ok(None);
            }
            Some((value, used)) if used == part.len() => values.push(value),
            _ => return Err(Malformed),
        }
    }
    Ok(Some(values))
}

fn drawn(values: &[Value<'_>], seed: u64, reply: &mut Reply<'_>) {
    let offers = values.chunks(2).filter_map(|pair| match *pair {
        // The key may have come after the count.
        [Value::Integer(keys), Value::Bulk(name)] => Some((keys.max(1).unsigned_abs(), name)),
        _ => None,
    });
    let total = offers.clone().fold(0, |total: u64, (keys, _)| total.saturating_add(keys));
    let mut rank = seed % total.max(1);
    for (keys, name) in offers {
        if rank < keys {
            return reply.bulk(name);
        }
        rank -= keys;
    }
    reply.null();
}

fn sum(values: &[Value<'_>], reply: &mut Reply<'_>) -> Result<(), Malformed> {
    let mut total = 0_i64;
    for value in values {
        let Value::Integer(part) = value else { return Err(Malformed) };
        total = total.checked_add(*part).ok_or(Malformed)?;
    }
    reply.integer(total);
    Ok(())
}

fn counts(mut parts: Vec<Items<'_>>, reply: &mut Reply<'_>) -> Result<(), Malformed> {
    let names = parts.first().map_or(0, Items::len) / 2;
    let mut sums = Vec::with_capacity(names);
    for _ in 0..names {
        let mut name = None;
        let mut sum = 0;
        for part in &mut parts {
            let (Some(Value::Bulk(of)), Some(Value::Integer(count))) = (part.next(), part.next())
            else {
                return Err(Malformed);
            };
            name = Some(of);
            sum += count;
        }
        sums.push((name.ok_or(Malformed)?, sum));
    }
    reply.array(2 * names);
    for (name, sum) in sums {
        reply.bulk(name);
        reply.integer(sum);
    }
    Ok(())
}

fn all_have(mut parts: Vec<Items<'_>>, reply: &mut Reply<'_>) -> Result<(), Malformed> {
    let count = parts.first().map_or(0, Items::len);
    if parts.iter().any(|part| part.len() != count) {
        return Err(Malformed);
    }
    reply.array(count);
    for _ in 0..count {
        let lacking = parts.iter_mut().map(Items::next).filter(|it| *it != Some(Value::Integer(1)));
        reply.count((lacking.count() == 0).into());
    }
    Ok(())
}

fn killed(values: &[Value<'_>], reply: &mut Reply<'_>) -> Result<(), Malformed> {
    let mut count = 0;
    for value in values {
        let Value::Integer(part) = value else { return Err(Malformed) };
        count |= part;
    }
    if count == 0 {
        reply.error(NO_SUCH_CLIENT);
    } else {
        reply.ok();
    }
    Ok(())
}

fn reached(
    parts: Vec<Items<'_>>,
    by_address: bool,
    reply: &mut Reply<'_>,
) -> Result<(), Malformed> {
    let mut count = 0_i64;
    let mut missed = BTreeSet::new();
    for (at, value) in parts.into_iter().flat_map(Iterator::enumerate) {
        match value {
            Value::Integer(clients) if at == 0 => count = count.saturating_add(clients),
            Value::Integer(node) => _ = missed.insert(node),
            _ => return Err(Malformed),
        }
    }
    let clients = if count == 1 { "client" } else { "clients" };
    if by_address && (count > 0 || missed.is_empty()) {
        return killed(&[Value::Integer(count)], reply);
    } else if missed.is_empty() {
        reply.integer(count);
    } else {
        let nodes: Vec<String> = missed.iter().map(i64::to_string).collect();
        let nodes = nodes.join(" and node ");
        reply.error_format(format_args!(
            "PARTIAL Reached {count} {clients}, but got no answer from node {nodes}"
        ));
    }
    Ok(())
}

fn lines(texts: &[&str], reply: &mut Reply<'_>) {
    let mut lines: Vec<&str> = texts.iter().flat_map(|text| text.lines()).collect();
    lines.sort_by_key(|line| number_of(line));
    let mut text = String::new();
    for line in lines {
        text.push_str(line);
        text.push('\n');
    }
    reply.verbatim(&text);
}

fn texts<'a>(values: &[Value<'a>]) -> Result<Vec<&'a str>, Malformed> {
    let texts = values.iter().map(|value| match value {
        Value::Bulk(text) | Value::Verbatim(_, text) => {
            core::str::from_utf8(text).map_err(|_| Malformed)
        }
        _ => Err(Malformed),
    });
    texts.collect()
}

/// The first number in a line.
fn number_of(line: &str) -> u64 {
    let digits = line.trim_start_matches(|letter: char| !letter.is_ascii_digit());
    let end = digits.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(digits.len());
    digits[..end].parse().unwrap_or(0)
}

fn arrays(values: Vec<Value<'_>>) -> Result<Vec<Items<'_>>, Malformed> {
    let items = values.into_iter().map(|value| match value {
        Value::Array(items) | Value::Set(items) => Ok(items),
        _ => Err(Malformed),
    });
    items.collect()
}

fn by_key(
    mut parts: Vec<Items<'_>>,
    order: impl Iterator<Item = usize>,
    reply: &mut Reply<'_>,
) -> Result<(), Malformed> {
    let mut found = Vec::new();
    for part in order {
        found.push(parts.get_mut(part).and_then(Items::next_encoded).ok_or(Malformed)?);
    }
    if parts.iter().any(|items| !items.is_empty()) {
        return Err(Malformed);
    }
    reply.array(found.len());
    for item in found {
        reply.raw(item);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use super::*;
    use crate::resp::Proto;

    fn check(how: Merge, parts: &[&str], order: &[usize], wanted: Result<&str, Malformed>) {
        let parts: Vec<&[u8]> = parts.iter().map(|part| part.as_bytes()).collect();
        let mut out = Vec::new();
        let mut reply = Reply::new(&mut out, Proto::Resp2);
        let merged = merge(how, &parts, order.iter().copied(), &mut reply);
        let text = String::from_utf8(out).expect("text");
        assert_eq!(merged.map(|()| text.clone()), wanted.map(String::from));
        assert!(merged.is_ok() || text.is_empty(), "malformed parts get no answer");
    }

    #[test]
    fn parts_become_one_reply() {
        check(Merge::Sum, &[":1\r\n", ":0\r\n", ":12\r\n"], &[], Ok(":13\r\n"));
        check(Merge::AllOk, &["+OK\r\n", "+OK\r\n"], &[], Ok("+OK\r\n"));
        let lists = ["*2\r\n$1\r\na\r\n$-1\r\n", "*0\r\n", "*1\r\n$1\r\nb\r\n"];
        let all = Ok("*3\r\n$1\r\na\r\n$-1\r\n$1\r\nb\r\n");
        check(Merge::Concat, &lists, &[], all);
        let mixed = Ok("*3\r\n$1\r\na\r\n$1\r\nb\r\n$-1\r\n");
        check(Merge::ByKey, &lists, &[0, 2, 0], mixed);
        let counts = [
            "*4\r\n$1\r\na\r\n:2\r\n$1\r\nb\r\n:0\r\n",
            "*4\r\n$1\r\na\r\n:0\r\n$1\r\nb\r\n:7\r\n",
        ];
        check(Merge::Counts, &counts, &[], Ok("*4\r\n$1\r\na\r\n:2\r\n$1\r\nb\r\n:7\r\n"));
    }

    #[test]
    fn parts_of_one_node_become_one_reply() {
        check(Merge::Killed, &[":0\r\n", ":2\r\n"], &[], Ok("+OK\r\n"));
        check(Merge::Killed, &[":0\r\n", ":0\r\n"], &[], Ok("-ERR No such client\r\n"));
        let lists = ["$21\r\nid=7 name=\nid=12 x=1\n\r\n", "$0\r\n\r\n", "$7\r\nid=9 y\n\r\n"];
        let ordered = "$28\r\nid=7 name=\nid=9 y\nid=12 x=1\n\r\n";
        check(Merge::Lines, &lists, &[], Ok(ordered));
        check(Merge::Lines, &[":1\r\n"], &[], Err(Malformed));
    }

    #[test]
    fn a_kill_names_the_nodes_that_it_has_missed() {
        let check = |by_address, parts: [&str; 2], expected: &str| {
            let mut bytes = Vec::new();
            let mut reply = Reply::new(&mut bytes, Proto::Resp2);
            let rule = Merge::Reached { by_address };
            assert_eq!(merge(rule, &parts.map(str::as_bytes), 0..0, &mut reply), Ok(()));
            assert_eq!(String::from_utf8_lossy(&bytes).trim_end(), expected);
        };
        let [none, two] = ["*1\r\n:0\r\n", "*1\r\n:2\r\n"];
        let misses = "*3\r\n:0\r\n:3\r\n:5\r\n";
        check(false, [two, two], ":4");
        check(true, [none, none], "-ERR No such client");
        check(true, [two, misses], "+OK");
        let partial = "clients, but got no answer from node 3 and node 5";
        check(false, [two, misses], &alloc::format!("-PARTIAL Reached 2 {partial}"));
        check(true, [misses, misses], &alloc::format!("-PARTIAL Reached 0 {partial}"));
    }

    #[test]
    fn the_first_part_that_found_anything_is_the_reply() {
        check(Merge::FirstFound, &["$-1\r\n", "$1\r\na\r\n"], &[], Ok("$1\r\na\r\n"));
        check(Merge::FirstFound, &["$-1\r\n", "$-1\r\n"], &[], Ok("$-1\r\n"));
        check(Merge::FirstFound, &[], &[], Ok("$-1\r\n"));
    }

    #[test]
    fn an_error_of_a_part_is_the_reply() {
        let error = "-CLUSTERDOWN no\r\n";
        for how in [Merge::Sum, Merge::AllOk, Merge::Concat, Merge::ByKey] {
            check(how, &[error], &[], Ok(error));
        }
        check(Merge::Sum, &[":1\r\n", error], &[], Ok(error));
    }

    #[test]
    fn parts_that_do_not_fit_are_malformed() {
        check(Merge::Sum, &["+OK\r\n"], &[], Err(Malformed));
        check(Merge::Sum, &[":1\r\n:2\r\n"], &[], Err(Malformed));
        check(Merge::Sum, &[":1"], &[], Err(Malformed));
        check(Merge::AllOk, &["+QUEUED\r\n"], &[], Err(Malformed));
        check(Merge::Concat, &[":1\r\n"], &[], Err(Malformed));
        check(Merge::ByKey, &["*1\r\n:1\r\n"], &[], Err(Malformed));
        check(Merge::ByKey, &["*1\r\n:1\r\n"], &[0, 0], Err(Malformed));
        check(Merge::ByKey, &["*1\r\n:1\r\n"], &[1], Err(Malformed));
    }
}
