//! Aliases, FT.ALTER and FT.INFO on real nodes.

use std::collections::BTreeMap;
use std::thread;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::connect;
use redis::{Connection, FromRedisValue, Value, cmd};

use crate::restore::client;

/// The reply to a line, with its words side by side. An error is its text.
pub(crate) fn ask(client: &mut Connection, line: &str) -> String {
    let packed = redis::Cmd::new().arg(line.split(' ').collect::<Vec<_>>()).get_packed_command();
    client.send_packed_command(&packed).unwrap();
    text(&client.recv_response().unwrap())
}

fn text(reply: &Value) -> String {
    match reply {
        Value::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(" "),
        Value::ServerError(error) => format!("{} {}", error.code(), error.details().unwrap_or("")),
        word => String::from_redis_value_ref(word).unwrap(),
    }
}

/// Each line has a command, an arrow, and the beginning of the reply.
pub(crate) fn play(client: &mut Connection, script: &str) {
    for (line, start) in script.trim().lines().map(|it| it.trim().split_once(" -> ").unwrap()) {
        let reply = ask(client, line);
        assert!(reply.starts_with(start), "{line}: {reply}");
    }
}

const TWO_INDEXES: &str = "
    FT.CREATE books PREFIX 1 book: SCHEMA t TAG -> OK
    FT.CREATE films PREFIX 1 film: SCHEMA t TAG -> OK
    HSET book:1 t x n 1 -> 2
    HSET film:1 t x n one -> 2
    HSET film:2 t y n 2 -> 2";

#[test]
fn aliases_and_alterations_reply_as_in_redis() {
    for partitions in ["--partitions=1", "--partitions=4"] {
        let cluster = Cluster::start_steady(1, &[partitions]);
        let client = &mut client(&cluster, 0);
        play(client, TWO_INDEXES);
        play(
            client,
            "FT.ALIASADD a books -> OK
            FT.ALIASADD a films -> Alias already exists
            FT.ALIASADD b a -> Unknown index name (or name is an alias itself)
            FT.ALIASUPDATE a none -> Unknown index name (or name is an alias itself)
            FT.ALIASDEL none -> Alias does not exist
            FT.SEARCH a * NOCONTENT -> 1 book:1
            FT.SEARCH A * -> A: no such index
            FT.INFO a -> index_name books
            FT.ALIASUPDATE a films -> OK
            FT.ALIASUPDATE new films -> OK
            FT.ALIASDEL new -> OK
            FT.INFO new -> Unknown index name
            FT.ALTER none SCHEMA ADD n NUMERIC -> Unknown index name
            FT.ALTER a SCHEMA ADD n NUMERIC t TEXT -> ERR Duplicate field in schema - t
            FT.ALTER a SCHEMA ADD SORTABLE -> ERR Invalid field type
            FT.SEARCH a * NOCONTENT -> 2 film:1 film:2
            FT.ALTER a SCHEMA ADD n NUMERIC -> OK
            FT.SEARCH films * NOCONTENT -> 1 film:2
            MULTI -> OK
            FT.SEARCH a @n>1 NOCONTENT DIALECT 2 -> QUEUED
            FT.SEARCH books * NOCONTENT -> QUEUED
            EXEC -> 1 film:2 1 book:1
            FT.ALIASADD books films -> OK
            FT.SEARCH books * NOCONTENT -> 1 book:1
            FT.ALIASDEL books -> Alias does not belong to provided spec
            FT.DROPINDEX books KEEP -> ERR syntax error
            FT.DROPINDEX books  -> OK
            FT.SEARCH books * NOCONTENT -> 1 film:2
            FT.DROPINDEX books DD -> ERR DD needs the name of the index itself
            FT.DROPINDEX films DD -> OK
            EXISTS film:2 -> 0
            EXISTS book:1 -> 1
            FT.ALIASDEL books -> Alias does not exist",
        );
    }
}

#[test]
fn aliases_have_limits() {
    let cluster = Cluster::start_steady(1, &["--partitions=1", "--fsync=never"]);
    let client = &mut client(&cluster, 0);
    play(client, TWO_INDEXES);
    play(client, &format!("FT.ALIASADD {} books -> ERR an alias has at most", "x".repeat(1_025)));
    for number in 0..1_024 {
        play(client, &format!("FT.ALIASADD {number} books -> OK"));
    }
    play(
        client,
        "FT.ALIASADD more films -> ERR a cluster has at most 1024 aliases
        FT.ALIASUPDATE 7 films -> OK",
    );
}

#[test]
fn an_alias_adds_no_right() {
    let cluster = Cluster::start_steady(1, &["--partitions=4"]);
    let admin = &mut client(&cluster, 0);
    play(admin, TWO_INDEXES);
    play(admin, "FT.ALIASADD b books -> OK\nFT.ALIASADD f films -> OK");
    for (rules, script) in [
        (
            "+@all ~book:*",
            "FT.SEARCH b * NOCONTENT -> 1 book:1
            FT.SEARCH b @none:x -> ERR Unknown field
            FT.SEARCH f * -> NOPERM
            FT.INFO f -> NOPERM
            FT.ALTER f SCHEMA ADD n TAG -> NOPERM
            FT.DROPINDEX f -> NOPERM
            FT.ALIASADD mine films -> NOPERM
            FT.ALIASUPDATE b films -> NOPERM
            FT.ALIASUPDATE f books -> NOPERM
            FT.ALIASDEL f -> NOPERM
            FT.ALIASUPDATE mine books -> OK
            FT.ALIASDEL mine -> OK",
        ),
        ("+@all %R~*", "FT.DROPINDEX films DD -> NOPERM"),
        (
            "+@all ~* -ft.search|films -ft.info|films -ft.alter|films -ft.dropindex|films",
            "FT.SEARCH b * NOCONTENT -> 1 book:1
            FT.SEARCH f * -> NOPERM
            MULTI -> OK
            FT.SEARCH f * -> QUEUED
            EXEC -> NOPERM
            FT.INFO f -> NOPERM
            FT.ALTER f SCHEMA ADD n TAG -> NOPERM
            FT.DROPINDEX f DD -> NOPERM",
        ),
        (
            "~* +ft.search|books +ft.search|b +ft.search|f",
            "FT.SEARCH b * NOCONTENT -> 1 book:1\nFT.SEARCH f * -> NOPERM",
        ),
        ("~* +ft.search|books", "FT.SEARCH b * -> NOPERM"),
        ("~* +ft.aliasupdate|b", "FT.ALIASUPDATE b books -> OK\nFT.ALIASUPDATE f books -> NOPERM"),
    ] {
        play(admin, &format!("ACL SETUSER ann reset on nopass {rules} -> OK"));
        let ann = &mut client(&cluster, 0);
        play(ann, "AUTH ann any -> OK");
        play(ann, script);
    }
    play(admin, "FT.SEARCH f * NOCONTENT -> 2 film:1 film:2");
}

#[test]
fn a_query_at_another_node_sees_one_side_of_each_swap_and_all_survives_a_restart() {
    const SWAPS: usize = 50;
    const QUERY: &str = "FT.SEARCH live * LIMIT 0 0";
    let mut cluster = Cluster::start_steady(3, &["--partitions=4", "--fsync=never"]);
    let writer = &mut client(&cluster, 0);
    play(writer, TWO_INDEXES);
    for number in 0..40 {
        ask(writer, &format!("HSET book:{number} t x n 1"));
        ask(writer, &format!("HSET film:{} t x", number / 4));
    }
    play(writer, "FT.ALIASADD live books -> OK");
    let [mut checker, mut reader] = [1, 2].map(|at| client(&cluster, at));
    thread::scope(|scope| {
        let swapper = scope.spawn(|| {
            for (index, count) in [("films", "10"), ("books", "40")].repeat(SWAPS) {
                play(writer, &format!("FT.ALIASUPDATE live {index} -> OK"));
                assert_eq!(ask(&mut checker, QUERY), count);
            }
        });
        while !swapper.is_finished() {
            let count = ask(&mut reader, QUERY);
            assert!(count == "10" || count == "40" || count.starts_with("TRYAGAIN"), "{count}");
        }
    });

    play(writer, "FT.ALTER live SCHEMA ADD n NUMERIC -> OK");
    assert_eq!(ask(&mut reader, "FT.SEARCH live @n==1 LIMIT 0 0 DIALECT 2"), "40");
    (0..3).for_each(|at| _ = cluster.stop(at));
    (0..3).for_each(|at| cluster.restart(at));
    let query = cmd("FT.SEARCH").arg(&["live", "@n:[1 1]", "LIMIT", "0", "0"]).clone();
    let found = until("a query succeeds", || query.query(&mut connect(&cluster.url(1)).ok()?).ok());
    assert_eq!((40,), found);
}

#[test]
fn the_description_of_an_index_has_the_fields_of_redis_in_their_order() {
    const NAMES: &str = "index_name,index_options,index_definition,attributes,num_docs,max_doc_id,\
        num_terms,num_records,inverted_sz_mb,vector_index_sz_mb,total_inverted_index_blocks,\
        offset_vectors_sz_mb,doc_table_size_mb,sortable_values_size_mb,key_table_size_mb,\
        tag_overhead_sz_mb,text_overhead_sz_mb,total_index_memory_sz_mb,geoshapes_sz_mb,\
        records_per_doc_avg,bytes_per_record_avg,offsets_per_term_avg,offset_bits_per_record_avg,\
        hash_indexing_failures,total_indexing_time,indexing,percent_indexed,number_of_uses,\
        cleaning,gc_stats,cursor_stats,stopwords_list,dialect_stats,Index Errors,field statistics,\
        aliases,state,create_arguments";
    let cluster = Cluster::start_steady(1, &["--partitions=4"]);
    let client = &mut client(&cluster, 0);
    play(
        client,
        "FT.CREATE i STOPWORDS 1 x SCHEMA t TEXT n NUMERIC at GEO -> OK
        FT.ALIASADD a i -> OK
        HSET 1 t red-rose n 1 -> 2
        HSET 2 t tea at 1,2 -> 2
        HSET 3 n three -> 1
        HSET 4 n four -> 1
        FT.SEARCH i * LIMIT 0 0 -> 2",
    );
    let mut with_maps = connect(&format!("{}?protocol=resp3", cluster.url(0))).unwrap();
    let Value::Map(map) = cmd("FT.INFO").arg("i").query(&mut with_maps).unwrap() else {
        panic!("RESP3 has a map");
    };
    assert_eq!(map.iter().map(|(name, _)| text(name)).collect::<Vec<_>>().join(","), NAMES);
    let list: Vec<Value> = cmd("FT.INFO").arg("i").query(client).unwrap();
    assert_eq!(list.iter().step_by(2).map(text).collect::<Vec<_>>().join(","), NAMES);

    let info: BTreeMap<_, _> = list.chunks(2).map(|it| (text(&it[0]), text(&it[1]))).collect();
    for (name, value) in [
        ("num_docs", "2"),
        ("max_doc_id", "4"),
        ("num_terms", "3"),
        ("num_records", "5"),
        ("records_per_doc_avg", "2.5"),
        ("offsets_per_term_avg", "0.6"),
        ("hash_indexing_failures", "2"),
        ("aliases", "a"),
    ] {
        assert_eq!(info[name], value, "{name}");
    }
    let megabytes = |name: &str| info[name].parse::<f64>().unwrap();
    let parts = megabytes("inverted_sz_mb") + megabytes("doc_table_size_mb");
    assert!((parts - megabytes("total_index_memory_sz_mb")).abs() < 1e-9, "{info:?}");
    for failures in ["t Index Errors indexing failures 0", "n Index Errors indexing failures 2"] {
        assert!(info["field statistics"].contains(failures), "{info:?}");
    }
    assert!(info["attributes"].ends_with("identifier at attribute at type GEO"), "{info:?}");
}

#[test]
fn info_names_the_modules_of_module_list() {
    let cluster = Cluster::start(1, &[]);
    let client = &mut client(&cluster, 0);
    let listed: Vec<BTreeMap<String, Value>> = cmd("MODULE").arg("LIST").query(client).unwrap();
    let line = |it: &BTreeMap<_, _>| format!("name={},ver={}", text(&it["name"]), text(&it["ver"]));
    let info = ask(client, "INFO");
    let named = info.lines().filter_map(|it| it.strip_prefix("module:")?.split(",api=").next());
    assert_eq!(named.collect::<Vec<_>>(), listed.iter().map(line).collect::<Vec<_>>());
    assert_eq!(listed.len(), 2);
}
