//! Each limit on both of its sides, and work that the steps must count.

use driftless_json::{Cutting, Steps, Tree};
use driftless_search::limits::{
    DEFINITION_BYTES_MAX, DEPTH_MAX, DIMENSIONS_MAX, FIELDS_MAX, HITS_MAX, INDEXED_BYTES_MAX,
    LISTED_MAX, PREFIXES_MAX, QUERY_BYTES_MAX, SORTED_BYTES_MAX, STEPS_MAX, VALUES_MAX,
    WILDCARDS_MAX,
};
use driftless_search::{Definition, Error, Moment};

use crate::store::{
    Index, NOW, RESULT_BYTES, Value, empty, failure, hash, index_of, json, search, search_all,
    words,
};

/// Checks that `max` is the last size that works, and that the error names the limit.
#[track_caller]
fn check(max: usize, named: usize, attempt: impl Fn(usize) -> Result<(), Error>) {
    assert_eq!(attempt(max), Ok(()));
    let error = attempt(max + 1).unwrap_err().to_string();
    assert!(error.contains(&named.to_string()), "{error}");
}

fn define(text: &str) -> Result<(), Error> {
    Definition::parse(&words(text)).map(drop)
}

fn ask(index: &Index, text: &str) -> Result<(), Error> {
    search(index, &words(text)).map(drop)
}

fn numbered(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(" ")
}

fn vector_field(name: &str, dimensions: usize) -> String {
    format!("{name} VECTOR FLAT 6 TYPE INT8 DISTANCE_METRIC L2 DIM {dimensions}")
}

#[test]
fn definitions_have_limits() {
    check(FIELDS_MAX, FIELDS_MAX, |count| {
        define(&format!("SCHEMA {}", numbered(count, |at| format!("f{at} TAG"))))
    });
    check(PREFIXES_MAX, PREFIXES_MAX, |count| {
        define(&format!("PREFIX {count} {} SCHEMA f TAG", "p ".repeat(count)))
    });
    check(LISTED_MAX, LISTED_MAX, |count| {
        define(&format!("STOPWORDS {count} {} SCHEMA f TAG", "w ".repeat(count)))
    });
    check(DEFINITION_BYTES_MAX - "SCHEMA  TAG ".len(), DEFINITION_BYTES_MAX, |bytes| {
        define(&format!("SCHEMA {} TAG", "f".repeat(bytes)))
    });
    check(DIMENSIONS_MAX, DIMENSIONS_MAX, |count| {
        define(&format!("SCHEMA {}", vector_field("v", count)))
    });
}

#[test]
fn the_last_field_works_like_any_other() {
    let others = numbered(FIELDS_MAX - 1, |at| format!("f{at} TAG"));
    let documents = [("k", hash(&[("last", "12")]))];
    for (kind, query) in [("TEXT", "*2"), ("TAG", "@last:{*2}"), ("NUMERIC", "@last:[1,inf]")] {
        let index = index_of(&format!("SCHEMA {others} last {kind}"), documents.clone());
        assert_eq!(search(&index, &words(query)).unwrap().total, 1, "{kind}");
    }
}

#[test]
fn documents_have_limits() {
    let fields = numbered(FIELDS_MAX, |at| format!("f AS f{at} TEXT SORTABLE NOINDEX"));
    // Each value counts 64 bytes more.
    check(INDEXED_BYTES_MAX / FIELDS_MAX - 64, INDEXED_BYTES_MAX, |bytes| {
        let document = hash(&[("f", vec![b'x'; bytes])]);
        index_of(&format!("SCHEMA {fields}"), [("k", document)]).check_complete()
    });
    check(VALUES_MAX, VALUES_MAX, |count| {
        let document = json(&format!("[{}0]", "0,".repeat(count - 1)));
        index_of("ON JSON SCHEMA $ AS n NUMERIC NOINDEX", [("k", document)]).check_complete()
    });
}

#[test]
fn a_long_text_is_indexed_to_its_last_word() {
    let text = "minutes of meeting ".repeat(60_000) + "adjourned";
    let index = index_of("SCHEMA body TEXT", [("k", hash(&[("body", text)]))]);
    assert_eq!(search(&index, &words("adjourned")).unwrap().total, 1);
}

#[test]
fn only_a_document_beyond_a_limit_makes_an_index_incomplete() {
    let mut index = empty("ON JSON SCHEMA $..*..*..*..*..zz AS a TAG $.n AS n NUMERIC");
    index.update(b"wrong", Some(json(r#"{"n":"many"}"#)));
    assert_eq!(index.check_complete(), Ok(()));
    let deep = json(&format!("{}1{}", r#"{"a":"#.repeat(120), "}".repeat(120)));
    for remedy in [None, Some(json("{}")), Some(json(r#"{"n":"many"}"#))] {
        index.update(b"deep", Some(deep.clone()));
        assert_eq!(
            index.check_complete().unwrap_err().to_string(),
            "The index cannot hold the key `deep`: field `a`: the path visits the document too \
             many times. Change or delete it"
        );
        index.update(b"deep", remedy);
        assert_eq!(index.check_complete(), Ok(()));
    }
}

#[test]
fn only_the_beginning_of_a_text_decides_its_order() {
    for (common, first) in [(SORTED_BYTES_MAX - 1, b"2"), (SORTED_BYTES_MAX, b"1")] {
        let document = |last| hash(&[("f", "x".repeat(common) + last)]);
        for definition in ["SCHEMA f TAG", "SCHEMA f TAG SORTABLE"] {
            let index = index_of(definition, [("1", document("b")), ("2", document("a"))]);
            assert_eq!(search(&index, &words("* SORTBY f")).unwrap().hits[0].key, first);
        }
    }
}

#[test]
fn queries_have_limits() {
    let index = &empty("SCHEMA f TEXT t TAG");
    check(QUERY_BYTES_MAX, QUERY_BYTES_MAX, |bytes| ask(index, &"x".repeat(bytes)));
    check(QUERY_BYTES_MAX - "*RETURN1".len(), QUERY_BYTES_MAX, |bytes| {
        ask(index, &format!("* RETURN 1 {}", "x".repeat(bytes)))
    });
    check((QUERY_BYTES_MAX - "$p|$p".len()) / 2, QUERY_BYTES_MAX, |bytes| {
        ask(index, &format!("$p|$p DIALECT 2 PARAMS 2 p {}", "x".repeat(bytes)))
    });
    check(WILDCARDS_MAX - 1, WILDCARDS_MAX, |count| {
        ask(index, &format!("{}@t:{{*x}}", "x*|".repeat(count)))
    });
    check(LISTED_MAX, LISTED_MAX, |count| {
        ask(index, &format!("* RETURN {count} {}", numbered(count, |at| at.to_string())))
    });
    check(LISTED_MAX, LISTED_MAX, |count| {
        ask(index, &format!("* PARAMS {count} {}", numbered(count, |at| at.to_string())))
    });
}

#[test]
fn the_deepest_query_fits_a_small_stack() {
    let deepest = || {
        let index = &index_of("SCHEMA f TEXT", [("k", hash(&[("f", "x")]))]);
        let levels = [("(", ")"), ("-", ""), ("~", ""), ("@f:", ""), ("(y|x,", ")=>{$weight:1e6}")];
        for (open, close) in levels {
            // Only dialect 1 has fields within fields.
            for dialect in 1..=if open == "@f:" { 1 } else { 2 } {
                check(DEPTH_MAX - 1, DEPTH_MAX, |depth| {
                    let query = [open.repeat(depth), close.repeat(depth)].join("x");
                    let text = format!("{query} DIALECT {dialect}");
                    let hits = search(index, &words(&text))?.hits;
                    assert!(hits.iter().all(|hit| f64::from_bits(hit.score).is_finite()));
                    Ok(())
                });
            }
        }
        ask(index, &format!("x=>{{{}}}", "$weight:1;".repeat(50_000))).unwrap();
    };
    std::thread::Builder::new().stack_size(1 << 20).spawn(deepest).unwrap().join().unwrap();
}

#[test]
fn a_page_ends_within_the_first_hits_however_documents_are_divided() {
    let definition = format!("SCHEMA {}", vector_field("v", 1));
    let part = |keys: std::ops::Range<usize>| {
        index_of(&definition, keys.map(|key| (key.to_be_bytes(), hash(&[("v", "x")]))))
    };
    let whole = part(0..HITS_MAX + 1);
    let halves = [part(0..HITS_MAX / 2), part(HITS_MAX / 2..HITS_MAX + 1)];
    for indexes in [&[&whole][..], &halves.each_ref()] {
        let ask =
            |text: String| search_all(indexes, &words(&text), &mut Steps::new(u64::MAX)).map(drop);
        check(HITS_MAX - 1, HITS_MAX, |offset| ask(format!("* LIMIT {offset} 1")));
        check(HITS_MAX, HITS_MAX, |count| {
            ask(format!("*=>[KNN$k@v$q] DIALECT 2 PARAMS 4 q x k {count}"))
        });
    }
}

#[test]
fn a_query_ends_after_its_steps() {
    let index = index_of("SCHEMA n NUMERIC", [("k", hash(&[("n", "many")]))]);
    let steps = &mut Steps::new(u64::MAX);
    steps.spend(STEPS_MAX as usize).unwrap();
    let failure = index.reader(Moment::new(NOW, 0), steps).unwrap().version_of(b"k");
    assert!(failure.unwrap_err().to_string().starts_with("The query takes too long"));
}

/// Each of these takes some milliseconds, although its text is short or its hits are few.
#[test]
fn costly_work_reaches_a_pause() {
    let pauses = |index: &Index, text: &str| {
        let outcome = search_all(&[index], &words(text), &mut Steps::new(1 << 20));
        assert_eq!(outcome, Err(Error::Pause), "{text:.60}");
    };
    let plain = empty("SCHEMA t TAG");
    let uses = "$p|".repeat(200);
    pauses(&plain, &format!("{uses}$p DIALECT 2 PARAMS 2 p {}", "x.".repeat(1_000)));
    pauses(&plain, &format!("* RETURN 1 {}", "x".repeat(500_000)));

    let wide = empty(&format!("SCHEMA {}", numbered(32, |at| format!("f{at} TEXT"))));
    pauses(&wide, &format!("{} LIMIT 0 0", "x".repeat(8_000)));

    let repeats = index_of("SCHEMA f TEXT", [("k", hash(&[("f", "x ".repeat(100_000))]))]);
    pauses(&repeats, r#""x,x" LIMIT 0 0"#);

    let documents = (0..1_000_u32).map(|key| (key.to_be_bytes(), Value::default()));
    pauses(&index_of("SCHEMA t TAG", documents), &format!("{} LIMIT 0 0", "(*)".repeat(500)));
}

/// A position takes one more byte from 2^7 on, and from 2^14 on.
#[test]
fn a_phrase_is_found_at_any_position() {
    for before in [126, 127, 128, 129, 16_383, 16_384] {
        let text = format!("{}y z x y", "x ".repeat(before));
        let index = index_of("SCHEMA f TEXT", [("k", hash(&[("f", text)]))]);
        assert_eq!(search(&index, &[br#""x y z x y""#]).unwrap().total, 1, "{before}");
    }
}

#[test]
fn a_write_beside_the_indexed_values_does_not_read_their_words() {
    let text = numbered(2_000, |at| format!("w{at}"));
    let of_hash = |views: &str| hash(&[("t", text.as_str()), ("views", views)]);
    let of_json = |views: &str| json(&format!(r#"{{"t":"{text}","views":{views}}}"#));
    let check = |definition: &str, document: &dyn Fn(&str) -> Value| {
        let mut index = index_of(definition, [("k", document("9"))]);
        for deadline in [Some(NOW + 1), Some(NOW + 2), None] {
            let later = || Value { version: 7, first_deadline: deadline, ..document("10") };
            let steps = index.update(b"k", Some(later()));
            // Both texts are found and copied. Their words would take over 100 steps a byte.
            assert!(steps < 6 * text.len() as u64, "{definition}: {steps} steps");
            let fresh = index_of(definition, [("k", later())]);
            assert_eq!(index.describe(), fresh.describe());
            assert_eq!(index.memory(), fresh.memory());
        }
    };
    check("SCHEMA t TEXT SORTABLE", &of_hash);
    check("ON JSON SCHEMA $.t AS t TEXT SORTABLE", &of_json);
}

/// The most steps between two pauses of an update.
fn longest_part(index: &mut Index, document: Option<Value>) -> u64 {
    let mut longest = index.begin_update(b"k", document);
    while index.is_updating() {
        longest = longest.max(index.continue_update(0));
        // It can describe itself at each pause.
        failure(index);
    }
    longest
}

#[test]
fn an_update_pauses_between_words_tags_numbers_and_fields() {
    let words = numbered(5_000, |at| format!("w{at}"));
    let numbers = numbered(5_000, |at| at.to_string()).replace(' ', ",");
    let fields = numbered(100, |at| format!("$.f{at} AS f{at} NUMERIC"));
    for (definition, document) in [
        ("SCHEMA f TEXT".into(), hash(&[("f", &words)])),
        ("SCHEMA f TAG".into(), hash(&[("f", words.replace(' ', ","))])),
        ("ON JSON SCHEMA $.f AS f NUMERIC".into(), json(&format!(r#"{{"f":[{numbers}]}}"#))),
        (format!("ON JSON SCHEMA {fields}"), json(&format!(r#"{{"other":[{numbers}]}}"#))),
    ] {
        let definition: String = definition;
        let mut whole = empty(&definition);
        let all = whole.update(b"k", Some(document.clone()));
        let mut index = empty(&definition);
        assert!(longest_part(&mut index, Some(document)) < all / 10, "{definition:.40}");
        assert_eq!(index.describe(), whole.describe());
        assert!(longest_part(&mut index, None) < all / 10, "{definition:.40}");
        assert_eq!(index.describe(), empty(&definition).describe());
    }
}

#[test]
fn many_fields_do_not_keep_a_large_document_out() {
    let fields = numbered(256, |at| format!("$.f{at} AS f{at} NUMERIC"));
    let document = json(&format!(r#"{{"other":"{}","f255":1}}"#, "x".repeat(1 << 20)));
    let index = index_of(&format!("ON JSON SCHEMA {fields}"), [("k", document)]);
    assert_eq!(failure(&index), None);
}

#[test]
fn a_costly_path_fails_within_a_turn() {
    let document = json(&format!("{}1{}", r#"{"a":"#.repeat(120), "}".repeat(120)));
    let mut index = empty("ON JSON SCHEMA $..*..*..*..*..zz AS a TAG");
    assert!(index.update(b"k", Some(document)) < 1 << 21);
    assert_eq!(failure(&index).unwrap(), "field `a`: the path visits the document too many times");
}

#[test]
fn a_document_that_shrinks_fails_as_if_it_had_always_been_small() {
    let document = |padding: usize| {
        let nested = "[".repeat(100) + &"]".repeat(100);
        let plain = json(&format!(r#"{{"a":{nested},"pad":"{}"}}"#, "x".repeat(padding)));
        Value { tree: Some(Tree::new(&plain.text, Cutting { run_bytes: 256, seed: 1 })), ..plain }
    };
    let definition = "ON JSON SCHEMA $.a..*..*..x AS x TAG";
    let mut index = index_of(definition, [("k", document(4 << 20))]);
    assert_eq!(failure(&index), None);
    index.update(b"k", Some(document(0)));
    assert_eq!(failure(&index).unwrap(), "field `x`: the path visits the document too many times");
    index.update(b"k", None);
    assert_eq!(failure(&index), None);
}

#[test]
fn a_document_that_shrinks_is_not_read_again_for_that() {
    let document = |state: &str| {
        let plain =
            json(&format!(r#"{{"state":"{state}","tags":[{}"b"]}}"#, r#""a","#.repeat(200)));
        Value { tree: Some(Tree::new(&plain.text, Cutting { run_bytes: 256, seed: 1 })), ..plain }
    };
    let long = "closed".repeat(200);
    let mut index = index_of("ON JSON SCHEMA $.tags[*] AS tags TAG", [("k", document(&long))]);
    let grown = index.update(b"k", Some(document(&format!("{long}!!"))));
    assert_eq!(index.update(b"k", Some(document(&long))), grown);
}

#[test]
fn the_copies_of_a_value_in_a_hit_are_bounded() {
    let document = json(&format!(r#"{{"s":"\n{}"}}"#, "x".repeat(RESULT_BYTES / 3)));
    let index = index_of("ON JSON SCHEMA $.t AS t TAG", [("k", document)]);
    let copies = |count: usize| {
        let aliases = numbered(count, |at| format!("$.s AS a{at}"));
        search(&index, &words(&format!("* RETURN {} {aliases}", 3 * count))).map(|page| page.total)
    };
    assert_eq!(copies(2), Ok(1));
    assert_eq!(copies(600), Err(Error::TooLarge));
}

#[test]
fn the_punctuation_of_other_scripts_ends_a_word() {
    let index =
        index_of("SCHEMA f TEXT", [("k", hash(&[("f", "你好！horse（pony）cow：ox،dog।")]))]);
    for word in ["你好", "horse", "pony", "cow", "ox", "dog"] {
        assert_eq!(search(&index, &words(word)).unwrap().total, 1, "{word}");
    }
}
