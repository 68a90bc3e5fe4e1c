//! The stemmer, compared with that of Snowball on the words of the manual.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use driftless_search::stem;
use rust_stemmers::{Algorithm, Stemmer};

use crate::store::{empty, hash, search};

/// Those that the rules name, and some of their combinations.
const ENDINGS: &str = "s es ss us sses ied ies y e l ll ed edly eed eedly ing ingly ying ated \
    bling izing ably ability ibility ibly alism ality ally ancy ency ently ation ational ator \
    fully fulness iveness ivity ization izer lessly ly logy ogy ously ousness tional alize ative \
    ful ical icate icity ness able al ance ant ate ement ence ent er ible ic ion ism ity ive ize \
    ment ous ations icalities 's s' ies'";
/// Words that the rules treat apart.
const RARE: &str = "andes atlas bias cosmos dying early gently howe idly lying news only singly \
    skies skis sky tying ugly die lie tie canning earring exceed herring inning outing proceed \
    succeed gener commun arsen yay sayy café naïv ñ";

/// Each word of the manual. Some of them, and all short texts, also come with each ending.
fn vocabulary() -> BTreeSet<String> {
    let mut plain = BTreeSet::new();
    for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs")).unwrap() {
        let path = file.unwrap().path();
        if path.extension().is_some_and(|it| it == "md") {
            let text = fs::read_to_string(path).unwrap().to_ascii_lowercase();
            plain.extend(text.split(|it: char| !it.is_ascii_alphabetic()).map(String::from));
        }
    }
    let mut roots: Vec<String> = plain.iter().step_by(3).cloned().collect();
    roots.extend(RARE.split(' ').map(String::from));
    let letters = ["", "a", "b", "e", "l", "t", "w", "y"];
    for first in letters {
        for second in letters {
            roots.extend(letters.map(|third| [first, second, third].concat()));
        }
    }
    for root in roots {
        plain.extend(ENDINGS.split(' ').map(|ending| [&root, ending].concat()));
        plain.insert(root);
    }
    plain.remove("");
    assert!(plain.len() > 50_000, "the manual was found");
    plain
}

#[test]
fn stems_are_those_of_snowball() {
    let snowball = Stemmer::create(Algorithm::English);
    for word in vocabulary() {
        assert_eq!(stem(&word), snowball.stem(&word), "{word}");
    }
}

#[test]
fn a_word_finds_all_words_with_its_stem() {
    let mut families: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for word in vocabulary() {
        families.entry(stem(&word)).or_default().push(word);
    }
    let nothing = empty("STOPWORDS 0 SCHEMA f TEXT");
    let escaped = |word: &str| word.replace('\'', r"\'");
    for (stem, words) in families {
        let mut index = nothing.clone();
        // The last one has the same beginning, but another stem.
        for word in words.iter().chain([&format!("{stem}qq")]) {
            index.update(word.as_bytes(), Some(hash(&[("f", &escaped(word))])));
        }
        let query = escaped(&words[0]);
        let page = search(&index, &[query.as_bytes(), b"LIMIT", b"0", b"0"]).unwrap();
        assert_eq!(page.total, words.len() as u64, "{words:?}");
    }
}

#[test]
fn a_word_finds_its_stem_and_keeps_its_escapes() {
    for (query, text, hits) in [
        ("experimental", "experiment", 1),
        ("embeddings", "embed", 1),
        (r"e\-mails", r"e\-mail", 1),
        (r"user\'s", "users", 1),
        (r"-e\-mails", r"e\-mail", 1),
        (r"e\-mails", "e mail", 0),
        ("1", "10", 0),
    ] {
        let mut index = empty("SCHEMA f TEXT");
        index.update(b"key", Some(hash(&[("f", text)])));
        assert_eq!(search(&index, &[query.as_bytes()]).unwrap().total, hits, "{query}");
    }
}
