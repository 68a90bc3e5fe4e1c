//! The files of current servers: later versions, templates, and indexes with all their options.

use driftless_core::rdb::checksum;

use super::{Node, file};

fn sealed(start: &[u8]) -> Vec<u8> {
    let summed = [start, b"\xFF"].concat();
    [&summed[..], &checksum(0, &summed).to_le_bytes()].concat()
}

/// The arguments of an index, behind its name.
fn definition(node: &Node, name: &str) -> String {
    let info = node.ask(&format!("ft.info {name}"));
    let (_, words) = info.split_once(&format!("create_arguments {name} ")).expect("it exists");
    words.to_owned()
}

#[test]
fn a_file_of_redis_8_10_gives_its_hashes_documents_and_indexes() {
    let node = Node::start();
    node.load(&file("made-redis-8.10.rdb"), true, "");
    for key in ["packed", "array", "own:packed", "own:array"] {
        assert_eq!(node.ask(&format!("hgetall {key}")), "id 7 name Ann", "{key}");
    }
    assert_eq!(node.ask("pexpiretime array"), "4000000000000");
    assert_eq!(node.ask("json.get order"), r#"{"at":[0.5,0.25]}"#);
    let expected = "ON HASH PREFIX 1 doc: SCORE 1 SCHEMA \
        flat VECTOR FLAT 6 TYPE INT8 DIM 4 DISTANCE_METRIC IP \
        graph VECTOR HNSW 10 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE M 16 EF_CONSTRUCTION 200";
    assert_eq!(definition(&node, "vectors"), expected);
}

#[test]
fn a_file_is_judged_by_its_records_and_not_by_its_version() {
    let node = Node::start();
    for header in ["REDIS0099", "VALKEY099"] {
        let known = [header.as_bytes(), b"\0\x01k\x01v"].concat();
        let load = |rest: &[u8], says| {
            node.load(&node.write("dump.rdb", &sealed(&[&known, rest].concat())), false, says);
        };
        load(b"\x23\x04seen\0", "the unknown type 35, in the key \"seen\"");
        load(b"\xF1", "the unknown record 241");
        assert_eq!(node.ask("dbsize"), "0");
        node.load(&node.write("dump.rdb", &sealed(&known)), true, "");
        assert_eq!(node.ask("getdel k"), "v");
    }
}

#[test]
fn a_template_that_lies_is_refused() {
    let node = Node::start();
    let template: &[u8] = b"\xF2\x05\x01\x01a";
    for records in [
        &b"\xF2\x05\x81\x7F\xFF\xFF\xFF\xFF\xFF\xFF\xFF\x01a"[..],
        b"\xF2\x05\0",
        &[template, template].concat(),
        &[template, b"\x20\x01k\x06\x01x"].concat(),
        // The listpack has the id, and no value.
        &[template, b"\x1E\x01k\x09\x09\0\0\0\x01\0\x05\x01\xFF"].concat(),
    ] {
        let path = node.write("dump.rdb", &sealed(&[b"REDIS0015", records].concat()));
        node.load(&path, false, "the RDB file is damaged");
    }
}

#[test]
fn an_index_of_redis_stack_keeps_each_option_or_is_named() {
    let node = Node::start();
    let path = file("search-2.10.rdb");
    for cause in [
        "\"synonyms\": it has synonyms",
        "\"german\": only English",
        "\"filter\": FILTER is not supported",
        "\"shapes\": The field type GEOSHAPE",
        "\"phonetic\": PHONETIC is not supported",
        "\"offsets\": NOOFFSETS is not supported",
        "\"temporary\": TEMPORARY is not supported",
    ] {
        node.load(&path, false, cause);
    }
    node.load_without(&path, "*");
    assert_eq!(node.ask("ft._list"), "options alias");
    assert!(node.ask("ft.info other").starts_with("index_name alias "));
    let expected = "ON HASH PREFIX 2 a: b: SCORE 0.5 STOPWORDS 1 foo SCHEMA \
        t AS text TEXT WEIGHT 2 NOSTEM WITHSUFFIXTRIE INDEXEMPTY SORTABLE \
        g TAG SEPARATOR ; CASESENSITIVE INDEXMISSING n NUMERIC SORTABLE UNF NOINDEX \
        f VECTOR FLAT 6 TYPE BFLOAT16 DIM 3 DISTANCE_METRIC IP \
        h VECTOR HNSW 10 TYPE FLOAT16 DIM 2 DISTANCE_METRIC COSINE M 8 EF_CONSTRUCTION 50";
    assert_eq!(definition(&node, "options"), expected);
}

#[test]
fn the_indexes_of_valkey_come_from_its_file() {
    let node = Node::start();
    let path = file("made-valkey-search.rdb");
    node.load(&path, false, "the index \"third\": it is not in database 0");
    node.load_without(&path, "third");
    let expected = "ON HASH PREFIX 1 doc: SCORE 1 STOPWORDS 1 the SCHEMA \
        genre AS genre TAG SEPARATOR | CASESENSITIVE y AS year NUMERIC \
        t AS t TEXT WEIGHT 1 NOSTEM \
        v AS v VECTOR HNSW 10 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE M 16 EF_CONSTRUCTION 200";
    assert_eq!(definition(&node, "books"), expected);
}
