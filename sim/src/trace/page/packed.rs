//! Events and bands in few bytes.
//!
//! Most texts differ only in their numbers, and most events take one of a few routes: a party, a
//! kind, a peer and a partition. So patterns of text and routes are listed once, and each item is a
//! row of numbers: microseconds since the item before, duration, route, pattern, and the numbers in
//! its text. A number is written in base 26, with capital letters for all digits but the last.

use std::collections::BTreeMap;

use driftless_core::PartitionId;
use serde_json::{Value, json};

use crate::hardware::queue::Time;
use crate::trace::Party;
use crate::trace::frames::on_one_line;
use crate::trace::record::Names;

/// Stands for a number in a pattern. No text has it, since control characters are escaped.
const NUMBER: char = '\t';
/// JavaScript holds numbers of this many decimal digits exactly.
const MAX_DIGITS: usize = 15;

/// An event or a band.
#[derive(Debug)]
pub(super) struct Item {
    pub(super) at: Time,
    /// The duration of a band or a delivery, or the time that a client has waited for a reply.
    pub(super) span: Time,
    pub(super) party: Party,
    pub(super) kind: &'static str,
    pub(super) partition: Option<PartitionId>,
    pub(super) peer: Option<Party>,
    pub(super) text: String,
}

type Route = (Party, &'static str, Option<Party>, Option<PartitionId>);

/// Items as rows of numbers.
#[derive(Debug, Default)]
pub(super) struct Packed {
    routes: BTreeMap<Route, usize>,
    patterns: BTreeMap<String, usize>,
    rows: String,
    is_cut: bool,
}

impl Packed {
    /// Packs items that are in order of time. Cuts each text but that of a violation to a length.
    pub(super) fn new(items: &[Item], length: usize) -> Self {
        let mut packed = Self::default();
        let mut before = 0;
        for item in items {
            let end = item.text.char_indices().nth(length).filter(|_| item.kind != "violation");
            let (mut pattern, numbers) =
                split(&item.text[..end.map_or(item.text.len(), |it| it.0)]);
            pattern.extend(end.map(|_| '…'));
            packed.is_cut |= end.is_some();
            let route =
                place(&mut packed.routes, (item.party, item.kind, item.peer, item.partition));
            let pattern = place(&mut packed.patterns, pattern);
            let at = item.at / 1_000;
            for number in
                [at - before, item.span / 1_000, route, pattern].into_iter().chain(numbers)
            {
                put(&mut packed.rows, number, b'a');
            }
            before = at;
        }
        packed
    }

    /// Whether a text was too long.
    pub(super) fn is_cut(&self) -> bool {
        self.is_cut
    }

    pub(super) fn into_json(self, names: &Names) -> Value {
        let routes = in_order(self.routes);
        let both = routes.iter().flat_map(|(party, _, peer, _)| [Some(*party), *peer]);
        let mut parties: Vec<_> = both.flatten().chain([Party::Cluster]).collect();
        parties.sort_unstable();
        parties.dedup();
        let number = |party: Party| parties.partition_point(|other| *other < party);
        let route = |&(party, kind, peer, partition): &Route| {
            json!([number(party), kind, peer.map(number), partition.map(|it| it.0)])
        };
        let party = |party: &Party| {
            let sort = match party {
                Party::Cluster => "cluster",
                Party::Node(_) => "node",
                Party::Client(_) => "client",
            };
            json!({"name": names.of(*party).to_string(), "sort": sort})
        };
        json!({
            "parties": parties.iter().map(party).collect::<Vec<_>>(),
            "routes": routes.iter().map(route).collect::<Vec<_>>(),
            "patterns": in_order(self.patterns),
            "rows": self.rows,
        })
    }
}

/// The place of a value in a list, to which it is added if it is new.
fn place<T: Ord>(list: &mut BTreeMap<T, usize>, value: T) -> u64 {
    let next = list.len();
    *list.entry(value).or_insert(next) as u64
}

fn in_order<T>(list: BTreeMap<T, usize>) -> Vec<T> {
    let by_place: BTreeMap<_, _> = list.into_iter().map(|(value, place)| (place, value)).collect();
    by_place.into_values().collect()
}

/// The pattern of a text, and its numbers. Leading zeros become numbers of their own.
fn split(text: &str) -> (String, Vec<u64>) {
    let mut pattern = String::new();
    let mut numbers = Vec::new();
    let mut digits = 0;
    for letter in on_one_line(text).chars() {
        match (letter.to_digit(10).map(u64::from), numbers.last_mut()) {
            (Some(digit), Some(last)) if *last > 0 && (1..MAX_DIGITS).contains(&digits) => {
                *last = *last * 10 + digit;
                digits += 1;
            }
            (Some(digit), _) => {
                pattern.push(NUMBER);
                numbers.push(digit);
                digits = 1;
            }
            (None, _) => {
                digits = 0;
                pattern.push(letter);
            }
        }
    }
    (pattern, numbers)
}

/// Writes a number whose last digit counts from the letter `zero`.
fn put(rows: &mut String, number: u64, zero: u8) {
    if number >= 26 {
        put(rows, number / 26, b'A');
    }
    rows.push(char::from(zero + (number % 26) as u8));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_and_its_numbers_hold_the_whole_text() {
        assert_eq!(split("p1 commits 470"), ("p\t commits \t".into(), vec![1, 470]));
        assert_eq!(split("007\t0"), ("\t\t\t\\t\t".into(), vec![0, 0, 7, 0]));
        assert_eq!(split("12345678901234567"), ("\t\t".into(), vec![123_456_789_012_345, 67]));
    }
}
