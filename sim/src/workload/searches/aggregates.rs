//! Makes up pipelines within the vocabulary of the model, and reads their cursors.

use std::collections::BTreeMap;

use driftless_core::resp::{Value, decode};
use driftless_core::rng::Chance;

use super::queries::{NAMES, filter};
use super::{blob, pick, vector, words};
use crate::generate::Command;
use crate::machines::chances::Indices as _;

const REDUCERS: [&str; 7] = [
    "COUNT 0",
    "SUM 1 @n",
    "MIN 1 @n",
    "MAX 1 @n",
    "COUNT_DISTINCT 1 @w",
    "TOLIST 1 @__key",
    "FIRST_VALUE 1 @w",
];
const LIMITS: [&str; 5] = ["LIMIT 0 100", "LIMIT 0 100", "LIMIT 0 2", "LIMIT 1 3", "LIMIT 0 0"];

/// The index and the number of the cursor that each client has been given last. A client that
/// misses a reply reads no further, because that page is lost.
#[derive(Debug, Default)]
pub(super) struct Aggregates(BTreeMap<usize, (usize, i64)>);

impl Aggregates {
    /// The next command of a client, with its index.
    pub(super) fn draw(
        &mut self,
        client: usize,
        index: usize,
        chance: &mut Chance,
    ) -> Option<(usize, Command)> {
        if let Some((index, id)) = self.0.remove(&client) {
            let action = if chance.chance(1, 12) { "DEL" } else { "READ" };
            return Some((index, words(&format!("FT.CURSOR {action} {} {id}", NAMES[index]))));
        }
        let index = if chance.chance(1, 4) { NAMES.len() - 1 } else { index };
        match chance.index(20) {
            0 => Some((index, words(&format!("FT.TAGVALS {} t", NAMES[index])))),
            1..6 => Some((index, aggregate(NAMES[index], chance))),
            _ => None,
        }
    }

    pub(super) fn replied(&mut self, client: usize, index: usize, reply: &[u8]) {
        if let Ok(Some((Value::Array(mut parts), _))) = decode(reply)
            && let Some(Value::Array(_) | Value::Map(_)) = parts.next()
            && let Some(Value::Integer(id @ 1..)) = parts.next()
        {
            self.0.insert(client, (index, id));
        }
    }
}

fn aggregate(name: &str, chance: &mut Chance) -> Command {
    let is_knn = chance.chance(1, 6);
    let mut text =
        if chance.chance(2, 3) { "*".into() } else { format!("({})", filter(chance, 1)) };
    // A null in a document is left out of a hit but not out of a row, so `t` is not loaded.
    let mut line = String::from(if is_knn { "LOAD 4 n w d __key" } else { "LOAD 3 n w __key" });
    let mut add = |chance: &mut Chance, stages: &[&str]| {
        let stage = pick(chance, stages);
        line.extend([" ", stage].into_iter().filter(|_| !stage.is_empty()));
        !stage.is_empty()
    };
    add(chance, &["", "", "FILTER exists(@w)", "FILTER exists(@n) APPLY @n*2 AS n"]);
    if add(chance, &["", "", "SORTBY 2 @n ASC", "SORTBY 2 @w DESC"]) || chance.chance(1, 6) {
        add(chance, &LIMITS);
    }
    if add(chance, &["", "GROUPBY 0", "GROUPBY 1 @w", "GROUPBY 1 @n", "GROUPBY 2 @w @n"]) {
        add(chance, &["REDUCE COUNT 0 AS count REDUCE"]);
        add(chance, &REDUCERS);
        add(chance, &["AS other"]);
        if add(chance, &["", "SORTBY 2 @count DESC"]) {
            add(chance, &LIMITS);
        }
        add(chance, &["", "", "APPLY @count*2 AS twice", "GROUPBY 1 @count REDUCE COUNT 0 AS all"]);
    }
    add(chance, &["", "", "WITHCURSOR COUNT 1", "WITHCURSOR COUNT 2"]);
    let mut options = words(&format!("{line} DIALECT 2"));
    if is_knn {
        text = format!("{text}=>[KNN {} @v $from AS d]", chance.between(1, 5));
        options.extend(words("PARAMS 2 from"));
        options.push(blob(vector(chance)));
    }
    [words(&format!("FT.AGGREGATE {name}")), vec![text.into()], options].concat()
}
