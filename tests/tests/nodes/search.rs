//! Search indexes on real nodes: what a query sees, an undone flush, and what operators see.

use std::collections::HashMap;
use std::io::{ErrorKind, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::get;
use driftless_tests::info::{Info, connect, leader};
use driftless_tests::ring;
use redis::{Cmd, Commands as _, Connection, FromRedisValue, cmd};

use crate::restore::{client, expect, run};

pub(crate) fn command(line: &str) -> Cmd {
    let mut command = Cmd::new();
    command.arg(line.split(' ').collect::<Vec<_>>());
    command
}

/// The number of keys that match.
fn count(client: &mut Connection, index: &str) -> u64 {
    let (count,) = command(&format!("FT.SEARCH {index} * LIMIT 0 0")).query(client).unwrap();
    count
}

/// Connections to all nodes, which are opened again after a failure.
struct Clients<'u> {
    urls: &'u [String],
    open: Vec<Option<Connection>>,
}

impl Clients<'_> {
    /// Tries the nodes in turn, from `first` on and without `avoided`. Returns the one that has
    /// answered too.
    fn ask<T: FromRedisValue>(
        &mut self,
        command: &Cmd,
        first: usize,
        avoided: Option<usize>,
    ) -> (T, usize) {
        let nodes = (0..self.urls.len()).cycle().skip(first % self.urls.len());
        let mut nodes = nodes.filter(|at| Some(*at) != avoided);
        until("a node answers", || {
            let at = nodes.next()?;
            let mut client = self.open[at].take().or_else(|| connect(&self.urls[at]).ok())?;
            let reply = command.query(&mut client);
            let reply = reply.inspect_err(|it| assert_ne!(it.code(), Some("ERR"), "{it}"));
            let reply = reply.ok()?;
            self.open[at] = Some(client);
            Some((reply, at))
        })
    }
}

/// Stops the clients also if the test fails, because the scope waits for them.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

#[test]
fn a_search_at_another_node_sees_each_write_through_kills_and_a_resharding() {
    const WRITERS: usize = 3;
    /// Each writer overwrites this many keys in turn, so stale entries would show too.
    const KEYS: usize = 40;

    let mut cluster = Cluster::start(3, &[]);
    let create = command("FT.CREATE notes PREFIX 1 note: SCHEMA writer TAG round NUMERIC");
    create.exec(&mut client(&cluster, 0)).unwrap();
    let urls: Vec<_> = (0..cluster.len()).map(|at| cluster.url(at)).collect();
    let rounds = [const { AtomicU64::new(0) }; WRITERS];
    let stop = AtomicBool::new(false);
    let write_and_search = |writer: usize| {
        let _stop = StopOnDrop(&stop);
        let mut clients = Clients { urls: &urls, open: urls.iter().map(|_| None).collect() };
        for round in (0..).take_while(|_| !stop.load(Ordering::SeqCst)) {
            // A write with an unknown outcome may yet be applied, so each one only adds.
            let key = format!("note:{writer}:{}", round % KEYS);
            let script = "if tonumber(redis.call('HGET', KEYS[1], 'round') or -1) < \
                          tonumber(ARGV[2]) then \
                          redis.call('HSET', KEYS[1], 'writer', ARGV[1], 'round', ARGV[2]) end";
            let write = cmd("EVAL").arg(script).arg(1).arg(&key).arg(writer).arg(round).clone();
            let ((), written_at) = clients.ask(&write, writer + round, None);

            let oldest = round.saturating_sub(KEYS - 1);
            let mut search = cmd("FT.SEARCH");
            search.arg("notes").arg(format!("@writer:{{{writer}}} @round:[{oldest} {round}]"));
            search.arg(&["NOCONTENT", "SORTBY", "round", "DESC", "LIMIT", "0", "1"]);
            let (found, _): (Vec<String>, _) = clients.ask(&search, round / 3, Some(written_at));
            assert_eq!(found, [(round + 1 - oldest).to_string(), key], "round {round}");
            rounds[writer].fetch_add(1, Ordering::SeqCst);
        }
    };
    let progress = || {
        for done in &rounds {
            let wanted = done.load(Ordering::SeqCst) + KEYS as u64;
            until("each client goes on", || {
                assert!(!stop.load(Ordering::SeqCst), "a client has failed");
                (done.load(Ordering::SeqCst) >= wanted).then_some(())
            });
        }
    };
    let kill_a_leader = |cluster: &mut Cluster| {
        let at = leader(cluster);
        cluster.kill(at);
        progress();
        cluster.restart(at);
        cluster.await_caught_up(at);
        progress();
    };
    thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        for writer in 0..WRITERS {
            scope.spawn(move || write_and_search(writer));
        }
        progress();
        kill_a_leader(&mut cluster);
        ring::change(&cluster, &["set", "partitions", "5"]);
        progress();
        let epoch = ring::begin(&cluster, &["set", "partitions", "16"]);
        kill_a_leader(&mut cluster);
        assert_eq!(ring::settled(&cluster, epoch).partitions(), 16);
        kill_a_leader(&mut cluster);
    });
}

#[test]
fn after_a_restart_no_write_succeeds_before_the_index_answers() {
    const DOCUMENTS: u64 = 3_000;
    let mut cluster = Cluster::start(1, &["--partitions=4", "--fsync=never"]);
    let mut writes = redis::pipe();
    for number in 0..DOCUMENTS {
        let words: Vec<_> = (0..30).map(|word| format!("w{}", number + word)).collect();
        writes.hset(format!("doc:{number}"), "text", words.join(" "));
    }
    writes.add_command(command("FT.CREATE docs PREFIX 1 doc: SCHEMA text TEXT"));
    writes.exec(&mut client(&cluster, 0)).unwrap();
    cluster.stop(0);

    // A query that meets the scan fails soon.
    cluster.set_arguments(0, &["--partitions=4", "--patience-ms=100"]);
    cluster.restart(0);
    let client = &mut client(&cluster, 0);
    until("a write succeeds", || command("SET a 1").exec(client).ok());
    let (count,): (u64,) = until("a query succeeds", || {
        let reply = command("FT.SEARCH docs * LIMIT 0 0").query(client);
        reply.inspect_err(|it| assert!(!it.to_string().contains("being built"), "{it}")).ok()
    });
    assert_eq!(count, DOCUMENTS);
}

#[test]
fn an_undone_flush_brings_the_indexes_back() {
    let cluster = Cluster::start_steady(1, &["--partitions=4"]);
    let client = &mut client(&cluster, 0);
    let undo = |flags: &[&str]| {
        run(&cluster, &[&["restore", "--last-flush", "--yes"], flags].concat(), "")
    };
    for line in [
        "FT.CREATE kept PREFIX 1 a: SCHEMA n NUMERIC",
        "FT.CREATE renewed PREFIX 1 a: SCHEMA n NUMERIC",
        "HSET a:1 n 1",
        "HSET a:2 n 2",
        "FLUSHALL",
        "FT.CREATE renewed PREFIX 1 b: SCHEMA n NUMERIC",
    ] {
        command(line).exec(client).unwrap();
    }
    expect(undo(&["--pattern", "a:1"]), 0, &["1 of 1 keys"]);
    assert_eq!(command("FT._LIST").query(client), Ok(vec!["renewed".to_owned()]));
    let skipped = "\"renewed\" is skipped: it exists with another definition";
    expect(undo(&[]), 0, &["the index \"kept\" is restored", skipped]);
    assert_eq!([count(client, "kept"), count(client, "renewed")], [2, 0]);
    expect(undo(&["--replace", "--again"]), 0, &["the index \"renewed\" is restored"]);
    assert_eq!(count(client, "renewed"), 2);

    let file = cluster.log_path(0).with_file_name("flushed.rdb");
    let file = &*file.to_string_lossy();
    expect(run(&cluster, &["restore", "--last-flush", "--output", file], ""), 0, &["2 keys"]);
    command("FLUSHALL").exec(client).unwrap();
    expect(run(&cluster, &["cli", "--load", file], ""), 0, &["Keys: 2."]);
    assert_eq!([count(client, "kept"), count(client, "renewed")], [2, 2]);
}

#[test]
fn the_status_and_the_metrics_show_each_index_whatever_its_name_is() {
    let cluster = Cluster::start_steady(3, &["--partitions=4"]);
    let client = &mut client(&cluster, 0);
    for name in [&b"books"[..], b"\"\n\x1b[2J", b"\xFE", b"\xFF"] {
        cmd("FT.CREATE").arg(name).arg(&["SCHEMA", "n", "NUMERIC"]).exec(client).unwrap();
    }
    for (key, value) in [("a", "1"), ("b", "2"), ("c", "3"), ("d", "no number")] {
        client.hset::<_, _, _, ()>(key, "n", value).unwrap();
    }
    let said = until("all replicas are built", || {
        let (_, said) = run(&cluster, &["status"], "");
        let words = said.split_whitespace().collect::<Vec<_>>().join(" ");
        words.contains("books ready 100% 3 1 ").then_some(said)
    });
    assert!(said.contains(r"\n\x1b[2J") && !said.contains('\x1b'), "{said}");
    let indexes = &get(cluster.http_address(1), "/status").json()["indexes"];
    assert_eq!(indexes.as_array().map(Vec::len), Some(4), "{indexes}");
    assert!(indexes[0]["memory_bytes"].as_u64() > Some(0), "{indexes}");
    let metrics = String::from_utf8(get(cluster.http_address(2), "/metrics").body).unwrap();
    for name in ["books", r#"\\\"\\n\\x1b[2J"#, r"\\xfe", r"\\xff"] {
        let line = format!("\ndriftless_index_built_percent{{index=\"{name}\"}} 100\n");
        assert!(metrics.contains(&line), "{line} in {metrics}");
    }
}

#[test]
fn the_status_has_the_size_of_ft_info_and_no_counts_without_a_majority() {
    let mut cluster = Cluster::start(3, &["--partitions=4", "--patience-ms=30s"]);
    let client = &mut client(&cluster, 0);
    command("FT.CREATE books SCHEMA title TEXT").exec(client).unwrap();
    let mut writes = redis::pipe();
    for number in 0..500 {
        writes.hset(number, "title", format!("volume{number}"));
    }
    writes.exec(client).unwrap();
    let http = cluster.http_address(0);
    let index = || get(http, "/status").json()["indexes"][0].clone();
    let row = |cluster: &Cluster| {
        let said = run(cluster, &["status"], "").1;
        let row = said.lines().find(|line| line.trim_start().starts_with("books "))?;
        Some(row.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    until("both agree with FT.INFO", || {
        let mut info: HashMap<String, redis::Value> =
            command("FT.INFO books").query(client).ok()?;
        let mebibytes: f64 =
            redis::from_redis_value(info.remove("total_index_memory_sz_mb")?).ok()?;
        let index = index();
        let size = index["size_bytes"].as_u64()?;
        let all = index["memory_bytes"].as_u64()?;
        let is_equal = (index["size_bytes"].as_f64()? / 1_048_576.0 - mebibytes).abs() < 0.001;
        let expected = format!("books ready 100% 500 0 {} kB {} kB", size / 1_000, all / 1_000);
        (is_equal && all > 2 * size && row(&cluster)? == expected).then_some(())
    });

    cluster.kill(1);
    cluster.kill(2);
    until("nothing is counted", || row(&cluster).filter(|it| it.contains(" - - - ")));
    until("it serves no queries", || (index()["state"] == "unavailable").then_some(()));
    assert_eq!(index()["partial"], true);
}

#[test]
fn an_index_without_memory_is_a_problem_and_a_line_of_the_log() {
    let cluster = Cluster::start_steady(1, &["--maxmemory=8mb", "--fsync=never"]);
    let client = &mut client(&cluster, 0);
    // Each word is new, and is in each field. So the index needs many times the memory of the keys.
    for key in 0..200 {
        let words: Vec<_> = (0..2_000).map(|word| format!("w{key}x{word}")).collect();
        client.hset::<_, _, _, ()>(key, "text", words.join(" ")).unwrap();
    }
    let fields: Vec<_> = (0..16).map(|number| format!("text AS t{number} TEXT")).collect();
    command(&format!("FT.CREATE large SCHEMA {}", fields.join(" "))).exec(client).unwrap();
    until("the status names the index", || {
        let (code, said) = run(&cluster, &["status"], "");
        (code == 1 && said.contains("node 1 has no memory for the index \"large\"")).then_some(())
    });
    until("the log names it", || cluster.log(0).find("an index does not fit into the memory"));
}

#[test]
fn eviction_allows_for_the_part_of_an_index_that_goes_with_each_key() {
    const LIMIT: u64 = 4 << 20;

    let cluster = Cluster::start_steady(1, &["--maxmemory-policy=allkeys-random", "--fsync=never"]);
    let client = &mut client(&cluster, 0);
    let fields: Vec<_> = (0..8).map(|number| format!("text AS t{number} TEXT")).collect();
    command(&format!("FT.CREATE large SCHEMA {}", fields.join(" "))).exec(client).unwrap();
    let mut writes = redis::pipe();
    for key in 0..2_000 {
        let words: Vec<_> = (0..20).map(|word| format!("w{key}x{word}")).collect();
        writes.hset(key, "text", words.join(" "));
    }
    writes.exec(client).unwrap();
    let used = || Info::ask(&cluster.url(0)).unwrap().number("used_memory");
    until("the index counts", || (used() > 3 * LIMIT / 2).then_some(()));

    command(&format!("CONFIG SET maxmemory {LIMIT}")).exec(client).unwrap();
    until("the node has evicted", || (used() < LIMIT).then_some(()));
    let left = count(client, "large");
    assert!(left > 400, "only {left} keys are left");
}

/// SORT runs on another thread, and the writes of its partition wait for it.
#[test]
fn slow_queries_hold_up_no_other_query_no_long_command_and_no_write() {
    const QUERIES: usize = 4;

    let cluster = Cluster::start(1, &["--engines", "1"]);
    let mut writer = client(&cluster, 0);
    command("FT.CREATE texts PREFIX 1 text: SCHEMA words TEXT").exec(&mut writer).unwrap();
    let () = writer.hset("text:1", "words", "ab ".repeat(100_000)).unwrap();
    let () = writer.sadd("numbers", (0..50_000).collect::<Vec<_>>()).unwrap();
    assert_eq!(count(&mut writer, "texts"), 1);

    let phrase = format!("\"{}\"", "ab ".repeat(1_200));
    let query = cmd("FT.SEARCH").arg("texts").arg(phrase).get_packed_command();
    let searchers = [(); QUERIES].map(|()| {
        let mut searcher = TcpStream::connect(cluster.address(0)).unwrap();
        searcher.write_all(&query).unwrap();
        searcher.set_nonblocking(true).unwrap();
        searcher
    });
    until("the queries have begun", || {
        let clients: String = command("CLIENT LIST").query(&mut writer).unwrap();
        (clients.to_lowercase().matches("cmd=ft.search").count() == QUERIES).then_some(())
    });

    let min: Vec<u32> = command("SORT numbers LIMIT 0 1").query(&mut writer).unwrap();
    assert_eq!(min, [0]);
    let () = writer.set("other", 1).unwrap();
    // This one is too long for a turn, but not slow.
    let pair = cmd("FT.SEARCH").arg(&["texts", "\"ab ab\"", "LIMIT", "0", "0"]).query(&mut writer);
    assert_eq!(pair, Ok((1,)));
    for searcher in &searchers {
        let reply = searcher.peek(&mut [0]).map_err(|error| error.kind());
        assert_eq!(reply, Err(ErrorKind::WouldBlock), "the commands have waited for a query");
    }

    // A timeout of a client looks like this. Only the query that has begun goes on.
    for searcher in &searchers {
        searcher.shutdown(Shutdown::Write).unwrap();
    }
    until("the waiting queries end", || {
        let has_ended = |searcher: &&TcpStream| {
            let mut reply = [0; 22];
            searcher.peek(&mut reply).is_ok() && reply == *b"-ERR The query is slow"
        };
        (searchers.iter().filter(has_ended).count() >= QUERIES - 1).then_some(())
    });
}

#[test]
fn keyspace_0_becomes_eventual_only_without_indexes_and_then_lists_none() {
    let cluster = Cluster::start(1, &[]);
    ring::settled(&cluster, 1);
    let mut client = client(&cluster, 0);
    command("FT.CREATE notes SCHEMA n NUMERIC").exec(&mut client).unwrap();
    let change = ["set", "kind.0", "eventual", "--wait"];
    let error = ring::command(&cluster, &change).expect_err("the keyspace has an index");
    assert!(error.contains("flush it"), "{error}");

    command("FT.DROPINDEX notes").exec(&mut client).unwrap();
    ring::command(&cluster, &change).unwrap();
    let names: Vec<String> =
        until("it is eventual", || command("FT._LIST").query(&mut client).ok());
    assert_eq!(names, [""; 0]);
}
