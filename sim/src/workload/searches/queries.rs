//! Makes up definitions and queries, within the vocabulary of the model.

use driftless_core::rng::Chance;

use super::{blob, pick, vector, words};
use crate::generate::Command;
use crate::machines::chances::Indices as _;

/// The first is on hashes, the second on documents, and the third on either.
pub(super) const INDEXES: [&str; 3] = ["hashes", "trees", "either"];
/// The same, and then an alias.
pub(super) const NAMES: [&str; 4] = [INDEXES[0], INDEXES[1], INDEXES[2], "live"];

pub(super) fn create(name: &str, chance: &mut Chance) -> Command {
    let is_on_json = name == INDEXES[1] || name == INDEXES[2] && chance.chance(1, 2);
    let prefixes = pick(chance, &["1 doc:", "1 doc:", "1 doc:a", "2 doc:b doc:a{x}"]);
    let numeric = pick(chance, &["NUMERIC", "NUMERIC SORTABLE"]);
    let algorithm = pick(chance, &["FLAT", "HNSW"]);
    let vector = format!("VECTOR {algorithm} 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2");
    let mut fields = vec![("t", "TAG"), ("n", numeric), ("w", "TEXT NOSTEM"), ("v", &vector)];
    // A cluster below the level of release 0.8 refuses this field.
    fields.extend(chance.chance(2, 3).then_some(("g", "GEO")));
    let schema = fields.into_iter().map(|(field, kind)| {
        if is_on_json { format!("$.{field} AS {field} {kind}") } else { format!("{field} {kind}") }
    });
    let schema: Vec<_> = schema.collect();
    let on = if is_on_json { "JSON" } else { "HASH" };
    words(&format!("FT.CREATE {name} ON {on} PREFIX {prefixes} SCHEMA {}", schema.join(" ")))
}

pub(super) fn search(name: &str, chance: &mut Chance) -> Command {
    let is_knn = chance.chance(1, 5);
    let mut text =
        if chance.chance(1, 3) { "*".into() } else { format!("({})", filter(chance, 2)) };
    let order = match chance.index(3) {
        0 => "",
        1 if is_knn => pick(chance, &["SORTBY d", "SORTBY d DESC"]),
        _ => pick(chance, &["SORTBY n", "SORTBY n ASC", "SORTBY n DESC"]),
    };
    // The model has no scores, so a page that they order has all hits or none.
    let limit = if order.is_empty() && !is_knn && text != "*" {
        pick(chance, &["LIMIT 0 100", "LIMIT 0 100", "LIMIT 0 0"])
    } else {
        pick(chance, &["", "LIMIT 0 100", "LIMIT 0 2", "LIMIT 1 3", "LIMIT 3 1"])
    };
    let contents = pick(chance, &["", "", "NOCONTENT", "RETURN 1 n", "RETURN 2 w t"]);
    let mut options = words(&format!("{contents} {order} {limit} DIALECT 2"));
    options.retain(|word| !word.is_empty());
    if is_knn {
        text = format!("{text}=>[KNN {} @v $from AS d]", chance.between(1, 5));
        options.extend(words("PARAMS 2 from"));
        options.push(blob(vector(chance)));
    }
    [words(&format!("FT.SEARCH {name}")), vec![text.into()], options].concat()
}

pub(super) fn filter(chance: &mut Chance, depth: usize) -> String {
    match chance.index(if depth == 0 { 3 } else { 7 }) {
        0 => format!("@t:{{{}}}", pick(chance, &["x", "y", "Z", "x|y", "y | z"])),
        1 if chance.chance(1, 3) => {
            let [east, north] = vector(chance);
            format!("@g:[{east} {north} {} km]", pick(chance, &["50", "130", "235"]))
        }
        1 => {
            let from = pick(chance, &["-inf", "0", "(0", "1", "(1.5"]);
            format!("@n:[{from} {}]", pick(chance, &["+inf", "2", "(2", "3", "(4"]))
        }
        2 => {
            let words = ["red", "rose", "blue", "re*", "ro*", "%rod%", "%%bleu%%"];
            let phrases = [r#""red rose""#, r#""rose red""#, r#""the red""#, r#""the""#];
            let field = pick(chance, &["", "@w:"]);
            format!("{field}{}", pick(chance, &[&words[..], &phrases].concat()))
        }
        3 => format!("-({})", filter(chance, depth - 1)),
        4 => format!("({}) ({})", filter(chance, depth - 1), filter(chance, depth - 1)),
        _ => format!("({})|({})", filter(chance, depth - 1), filter(chance, depth - 1)),
    }
}
