//! Random and damaged arguments get a result or an error, and never a panic.

use std::cell::Cell;
use std::sync::Arc;

use driftless_search::{Definition, Error};

use crate::store::{Index, List, hash, index_of, json, search, words};
use crate::{Dice, each_seed};

const DEFINITIONS: [&str; 2] = [
    "PREFIX 1 k SCORE 0.5 STOPWORDS 1 y SCHEMA f TEXT WEIGHT 2 SORTABLE INDEXEMPTY t TAG \
     SEPARATOR ; INDEXMISSING n NUMERIC g GEO \
     v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC COSINE",
    "ON JSON SCHEMA $.f AS f TEXT NOSTEM $..t[*] AS t TAG INDEXMISSING $.n AS n NUMERIC SORTABLE \
     $.g[?(@=~',')] AS g GEO $.v AS v VECTOR HNSW 8 TYPE UINT8 DIM 2 M 4 DISTANCE_METRIC L2",
];
const QUERIES: [&str; 8] = [
    r#"@f:(x | -"é x" ~*y*) e\-mail=>{$weight: 2;}"#,
    r#"@t:{x | *y | "é" | $p | a\ b*} -ismissing(@t)"#,
    "@n:[(1 +inf] | @n>=1e3 @n:[2]",
    "@v:[VECTOR_RANGE 9 $p]=>{$YIELD_DISTANCE_AS: d}",
    "(@f|f:$p* | x)=>[KNN 2 @v $p AS d]",
    "@g:[1 -2.5 300 km] | -@g:[-180,90,inf,ft]",
    "%é% | @f:%%$p%% %%%-1.5e+3%%%",
    "*",
];
const TOKENS: &str = r#"( ) | - ~ @ " * % $ \ : { } [ ] => , ; ' w' < = @f: @t:{ @n:[ @v:[ $p x é İ
    ς the ies 0 1 -1 inf 1e999 18446744073709551615 KNN AS ismissing( @g:[ km + ."#;
const OPTIONS: &str = "WITHSCORES SORTBY n DESC LIMIT 0 5 RETURN 5 f $..t AS t d";

/// Removes, repeats, replaces or adds a few items.
fn damage<T: Clone>(items: &mut Vec<T>, dice: &mut Dice, new: impl Fn(&mut Dice) -> Vec<T>) {
    for _ in 0..dice.below(3) {
        let start = dice.below(items.len() + 1);
        let end = items.len().min(start + dice.below(3));
        let replacement = match dice.below(3) {
            0 => Vec::new(),
            1 => [&items[start..end], &items[start..end]].concat(),
            _ => new(dice),
        };
        items.splice(start..end, replacement);
    }
}

fn token(dice: &mut Dice) -> Vec<u8> {
    match dice.below(8) {
        0 => vec![dice.below(256) as u8],
        1 => b" ".to_vec(),
        _ => dice.pick(&words(TOKENS)).to_vec(),
    }
}

fn fill(index: &mut Index, dice: &mut Dice) {
    let noise = dice.some(0, 9, token).concat();
    let documents = if index.definition().is_on_json {
        [r#"{"f":["x é","y"],"t":["x",true],"n":[2,3],"v":[1,2],"g":["1,-2"]}"#, "[{}]"].map(json)
    } else {
        let sound = hash(&[("f", "é x y"), ("t", "x;é"), ("n", "2"), ("v", "ab"), ("g", "1,-2")]);
        [sound, hash(&[("f", &noise), ("t", &noise)])]
    };
    for (key, document) in [b"k1", b"k2"].into_iter().zip(documents) {
        index.update(key, Some(document));
    }
}

#[test]
fn any_query_gets_a_reply() {
    const SEEDS: u64 = 20_000;
    let indexes = DEFINITIONS.map(|it| index_of::<&str>(it, []));
    let replied = Cell::new(0);
    each_seed(SEEDS, |dice| {
        let mut index = indexes[dice.below(2)].clone();
        fill(&mut index, dice);
        let mut query = dice.pick(&QUERIES).as_bytes().to_vec();
        damage(&mut query, dice, token);
        if dice.one_in(4) {
            query = dice.some(0, 12, token).concat();
        }
        let mut options = words(OPTIONS);
        if dice.one_in(3) {
            damage(&mut options, dice, |dice| vec![dice.pick(&words(TOKENS))]);
        }
        let dialect =
            words(dice.pick(&["PARAMS 2 p xy DIALECT 2", "PARAMS 2 p \\é DIALECT 2", ""]));
        match search(&index, &[vec![&query[..]], dialect, options].concat()) {
            Ok(page) => {
                assert!(page.hits.len() as u64 <= page.total && page.total <= 2);
                replied.set(replied.get() + 1);
            }
            Err(error) => assert!(matches!(error, Error::Invalid(text) if text.len() < 400)),
        }
    });
    assert!(replied.get() > SEEDS / 10, "many queries are still sound");
}

#[test]
fn any_definition_that_is_accepted_works() {
    const SEEDS: u64 = 5_000;
    let accepted = Cell::new(0);
    let all_words = [DEFINITIONS[0], DEFINITIONS[1], TOKENS].map(words).concat();
    each_seed(SEEDS, |dice| {
        let mut arguments = words(dice.pick(&DEFINITIONS));
        damage(&mut arguments, dice, |dice| vec![dice.pick(&all_words)]);
        if let Ok(definition) = Definition::parse(&arguments) {
            accepted.set(accepted.get() + 1);
            let mut index = Index::new(Arc::new(definition), List::default());
            let nothing = index.describe();
            fill(&mut index, dice);
            assert_eq!(search(&index, &[b"*"]).unwrap().total, index.counts().documents);
            index.update(b"k1", None);
            index.update(b"k2", None);
            assert_eq!(index.describe(), nothing);
        }
    });
    assert!(accepted.get() > SEEDS / 10, "many definitions are still sound");
}
