//! Commands that choose at random. Their replies cannot be equal, but each element must come about
//! as often from both servers.

use std::collections::BTreeMap;
use std::io;

use driftless_core::resp::{Value, decode};

use crate::same_as_redis::servers::{Both, words};

/// Calls of each command.
const CALLS: usize = 2_000;

/// The keys. Each has the same ten elements.
const FILL: [&str; 5] = [
    "FLUSHALL",
    "SADD set a b c d e f g h i j",
    "HSET hash a 1 b 1 c 1 d 1 e 1 f 1 g 1 h 1 i 1 j 1",
    "ZADD sorted 0 a 1 b 2 c 3 d 4 e 5 f 6 g 7 h 8 i 9 j",
    "SUNIONSTORE copy set",
];

/// Each series is repeated, and its last reply counts.
const SERIES: [&[&str]; 12] = [
    &["SRANDMEMBER set"],
    &["SRANDMEMBER set 3"],
    &["SRANDMEMBER set -4"],
    &["HRANDFIELD hash"],
    &["HRANDFIELD hash 3"],
    &["HRANDFIELD hash -4"],
    &["ZRANDMEMBER sorted"],
    &["ZRANDMEMBER sorted 3"],
    &["ZRANDMEMBER sorted -4"],
    &["MULTI", "SRANDMEMBER set", "EXEC"],
    &["SUNIONSTORE copy set", "SPOP copy"],
    &["SUNIONSTORE copy set", "SPOP copy 3"],
];

/// How often each element was chosen.
type Counts = BTreeMap<String, u32>;

/// Prints the commands whose choices are spread differently. Returns their number.
pub(super) fn compare(both: &mut Both) -> io::Result<usize> {
    both.ask(&FILL.map(words))?;
    let mut differences = 0;
    for series in SERIES {
        let commands: Vec<_> = series.iter().copied().map(words).collect();
        let mut counts = [Counts::new(), Counts::new()];
        for _ in 0..CALLS {
            let last = both.ask(&commands)?.pop().expect("each command has answers");
            for (reply, counts) in last.iter().zip(&mut counts) {
                let (value, _) = decode(reply).ok().flatten().expect("it was decoded before");
                count(value, counts);
            }
        }
        let [redis, own] = counts;
        if !are_alike(&redis, &own) {
            differences += 1;
            println!("\n{} chooses differently:", series.join("; "));
            println!("  redis-server: {redis:?}\n  driftless:    {own:?}");
        }
    }
    println!("{} random commands, {CALLS} times each: {differences} differ", SERIES.len());
    Ok(differences)
}

fn count(value: Value<'_>, counts: &mut Counts) {
    match value {
        Value::Array(items) | Value::Set(items) => items.for_each(|item| count(item, counts)),
        Value::Bulk(name) => *counts.entry(name.escape_ascii().to_string()).or_default() += 1,
        other => *counts.entry(format!("{other:?}")).or_default() += 1,
    }
}

/// The chi-squared test of two samples. With ten elements, equal sources exceed the limit less than
/// once in a million times.
fn are_alike(one: &Counts, other: &Counts) -> bool {
    let pairs = one.values().zip(other.values()).map(|(a, b)| (f64::from(*a), f64::from(*b)));
    one.keys().eq(other.keys()) && pairs.map(|(a, b)| (a - b).powi(2) / (a + b)).sum::<f64>() < 45.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_or_favoured_element_is_found() {
        let counts = |all: &[u32]| -> Counts {
            all.iter().enumerate().map(|(at, count)| (at.to_string(), *count)).collect()
        };
        let even = counts(&[200, 200, 200]);
        assert!(are_alike(&even, &counts(&[180, 215, 205])));
        assert!(!are_alike(&even, &counts(&[600])));
        assert!(!are_alike(&even, &counts(&[400, 100, 100])));
    }
}
