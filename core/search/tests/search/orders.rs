//! A page is a part of the whole order, although few of the matches are compared in full.

use crate::store::{hash, index_of, search, words};
use crate::{Dice, each_seed};

/// Texts around the length of a cell, which differ late or only by a zero byte at their end.
fn text(dice: &mut Dice) -> Vec<u8> {
    let start = vec![dice.pick(&[0, b'm', 255]); dice.pick(&[0, 13, 14, 15])];
    [start, dice.some(0, 2, |dice| dice.pick(&[0, b'a', 255]))].concat()
}

#[test]
fn texts_sort_by_all_their_bytes_and_then_by_their_keys() {
    each_seed(40, |dice| {
        let texts = dice.some(1, 30, |dice| (!dice.one_in(8)).then(|| text(dice)));
        let mut items: Vec<_> =
            (0_u16..900).map(|key| (key.to_le_bytes(), &texts[dice.below(texts.len())])).collect();
        let documents = items
            .iter()
            .map(|(key, text)| (key, hash(text.as_ref().map(|text| ("f", text)).as_slice())));
        let index = index_of("SCHEMA f TAG SORTABLE UNF", documents);
        for direction in ["ASC", "DESC"] {
            items.sort_by(|(key, text), (other_key, other)| {
                let order = if direction == "ASC" { text.cmp(other) } else { other.cmp(text) };
                text.is_none().cmp(&other.is_none()).then(order).then(key.cmp(other_key))
            });
            for offset in [0, dice.below(50), dice.below(890)] {
                let query = format!("* SORTBY f {direction} LIMIT {offset} 10");
                let hits = search(&index, &words(&query)).unwrap().hits;
                let found: Vec<_> = hits.iter().map(|hit| &hit.key[..]).collect();
                let wanted: Vec<_> =
                    items[offset..][..10].iter().map(|(key, _)| &key[..]).collect();
                assert_eq!(found, wanted, "{query}");
            }
        }
    });
}

/// A walk over the names in order meets the matches at once, in part, or never.
#[test]
fn the_first_keys_are_found_wherever_the_matches_lie() {
    let documents = (0_u16..3_000).rev().map(|n| (n.to_be_bytes(), hash(&[("n", n.to_string())])));
    let index = index_of("SCHEMA n NUMERIC", documents);
    for first in [0_u16, 995, 2_000, 2_900] {
        let query = format!("@n:[{first},{}]", first + 99);
        let hits = search(&index, &words(&query)).unwrap().hits;
        let wanted: Vec<_> = (first..first + 10).map(|n| n.to_be_bytes().to_vec()).collect();
        assert_eq!(hits.into_iter().map(|hit| hit.key).collect::<Vec<_>>(), wanted);
    }
}
