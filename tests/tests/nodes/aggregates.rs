//! FT.AGGREGATE and its cursors on real nodes.

use std::thread;

use driftless_tests::cluster::{Cluster, until};
use redis::{Connection, FromRedisValue, RedisResult, Value, pipe};

use crate::restore::client;
use crate::search::command;

const ITEMS: usize = 3_000;
const CREATE: &str = "FT.CREATE items PREFIX 1 item: SCHEMA brand TAG price NUMERIC name TEXT";
const KEYS: &str = "FT.AGGREGATE items * LOAD 1 __key WITHCURSOR COUNT 700";

/// The total and the rows, and then the cursor.
type Page = (Vec<Value>, u64);

fn ask<T: FromRedisValue>(client: &mut Connection, line: &str) -> RedisResult<T> {
    command(line).query(client)
}

fn refusal(client: &mut Connection, line: &str) -> String {
    ask::<Value>(client, line).expect_err(line).to_string()
}

fn shop(nodes: usize, arguments: &[&str]) -> Cluster {
    let cluster = Cluster::start(nodes, arguments);
    let client = &mut client(&cluster, 0);
    ask::<()>(client, CREATE).unwrap();
    let mut writes = pipe();
    for at in 0..ITEMS {
        writes.cmd("HSET").arg(format!("item:{at:04}")).arg(("brand", format!("b{}", at % 7)));
        writes.arg(("price", format!("{}.{}e{}", at % 13, at % 97, at % 19)));
        writes.arg(("name", "red ".repeat(at % 3) + "kite"));
    }
    writes.exec(client).unwrap();
    cluster
}

#[test]
fn one_partition_and_sixteen_give_the_same_rows() {
    let one = shop(1, &["--partitions=1"]);
    let many = shop(3, &["--partitions=16"]);
    let mut clients = [client(&one, 0), client(&many, 2)];
    for (line, rows) in [
        ("FT.AGGREGATE items * GROUPBY 1 @brand REDUCE SUM 1 price REDUCE STDDEV 1 price", 7),
        ("FT.AGGREGATE items red ADDSCORES LOAD * SORTBY 2 @__score DESC LIMIT 5 20", 20),
        // This merge takes longer than a turn.
        ("FT.AGGREGATE items * GROUPBY 1 @__key REDUCE TOLIST 1 price", ITEMS),
        ("FT.TAGVALS items brand", 6),
    ] {
        let [alone, spread] = clients.each_mut().map(|it| ask::<Vec<Value>>(it, line).unwrap());
        assert_eq!(alone.len(), 1 + rows, "{line}");
        assert_eq!(alone, spread, "{line}");
        let queued: RedisResult<(Vec<Value>,)> =
            pipe().atomic().add_command(command(line)).query(&mut clients[1]);
        assert_eq!(queued.unwrap(), (spread,), "{line} in MULTI");
    }
}

#[test]
fn a_cursor_serves_its_user_at_each_engine_of_its_node() {
    let cluster = shop(2, &["--partitions=4", "--engines=3"]);
    let mut clients: Vec<_> = (0..6).map(|_| client(&cluster, 0)).collect();
    let whole: Vec<Value> = ask(&mut clients[0], "FT.AGGREGATE items * LOAD 1 __key").unwrap();
    let (first, id): Page = ask(&mut clients[0], KEYS).unwrap();
    let read = &format!("FT.CURSOR READ items {id} COUNT 100");

    // None of these moves the cursor or changes its rows.
    ask::<()>(&mut clients[0], "DEL item:2999").unwrap();
    assert!(refusal(&mut client(&cluster, 1), read).contains("it belongs to node"));
    assert!(refusal(&mut clients[1], &format!("FT.CURSOR READ other {id}")).contains("not found"));
    ask::<()>(&mut clients[0], "ACL SETUSER eve on nopass ~* +@all").unwrap();
    for _ in 0..3 {
        let eve = &mut client(&cluster, 0);
        until("the node knows the user", || ask::<()>(eve, "AUTH eve any").ok());
        assert!(refusal(eve, read).contains("not found"));
        assert!(refusal(eve, &format!("FT.CURSOR DEL items {id}")).contains("does not exist"));
    }

    let mut rows = first;
    for turn in 0.. {
        let (page, next): Page = ask(&mut clients[turn % 6], read).unwrap();
        rows.extend_from_slice(&page[1..]);
        if next != id {
            assert_eq!(next, 0);
            break;
        }
    }
    assert_eq!(rows, whole);
    assert!(refusal(&mut clients[0], read).contains("not found"));

    let ((_, id),): (Page,) =
        pipe().atomic().add_command(command(KEYS)).query(&mut clients[0]).unwrap();
    ask::<()>(&mut clients[1], &format!("FT.CURSOR DEL items {id}")).unwrap();
}

#[test]
fn the_pages_of_a_cursor_show_no_half_of_a_transfer() {
    let cluster = shop(1, &["--partitions=16", "--engines=2"]);
    let [mut reader, mut writer] = [(); 2].map(|()| client(&cluster, 0));
    let query = "FT.AGGREGATE items * LOAD 1 stock FILTER exists(@stock) GROUPBY 1 @__key \
                 REDUCE SUM 1 stock AS stock WITHCURSOR COUNT 10";
    thread::scope(|scope| {
        // These writes conflict with most passes, which sends the query to the coordinator.
        let transfers = scope.spawn(move || {
            for at in 0..1_000 {
                let [from, to] = [at % 50, at * 7 % 41].map(|it| format!("item:{it:04}"));
                let mut transfer = pipe();
                transfer.atomic().hincr(from, "stock", -1).hincr(to, "stock", 1);
                transfer.exec(&mut writer).unwrap();
            }
        });
        let mut has_ended = false;
        while !has_ended {
            has_ended = transfers.is_finished();
            let (mut rows, mut id): Page = ask(&mut reader, query).unwrap();
            while id != 0 {
                let page: Page = ask(&mut reader, &format!("FT.CURSOR READ items {id}")).unwrap();
                rows.extend_from_slice(&page.0[1..]);
                id = page.1;
            }
            let stock = |row: Value| redis::from_redis_value::<Vec<String>>(row).unwrap().remove(3);
            let stocks: Vec<i64> =
                rows.into_iter().skip(1).map(|it| stock(it).parse().unwrap()).collect();
            assert_eq!(stocks.iter().sum::<i64>(), 0, "{stocks:?}");
            assert!(!has_ended || stocks.len() == 50, "{stocks:?}");
        }
    });
}

#[test]
fn cursors_are_few_and_end_with_their_time_or_their_rights() {
    let cluster = shop(1, &["--partitions=2"]);
    let admin = &mut client(&cluster, 0);
    ask::<()>(admin, "ACL SETUSER ann on nopass ~item:* +@all").unwrap();
    let ann = &mut client(&cluster, 0);
    ask::<()>(ann, "AUTH ann any").unwrap();
    let small = "FT.AGGREGATE items @brand:{b1} LIMIT 0 3 WITHCURSOR COUNT 1";
    let ids: Vec<u64> = (0..128).map(|_| ask::<Page>(ann, small).unwrap().1).collect();
    assert!(refusal(ann, small).contains("too many open cursors"));
    ask::<Page>(admin, small).unwrap();

    ask::<()>(ann, &format!("FT.CURSOR DEL items {}", ids[0])).unwrap();
    let (_, brief): Page = ask(ann, &format!("{small} MAXIDLE 1")).unwrap();
    until("the idle cursor has made room", || ask::<Page>(ann, small).ok());
    assert!(refusal(ann, &format!("FT.CURSOR READ items {brief}")).contains("not found"));

    ask::<()>(admin, "ACL SETUSER ann resetkeys ~other:*").unwrap();
    until("the rights are gone", || ask::<Value>(ann, "GET item:none").err());
    assert!(refusal(ann, "FT.AGGREGATE items *").contains("permissions"));
    assert!(refusal(ann, "FT.TAGVALS items brand").contains("permissions"));
    assert!(refusal(ann, &format!("FT.CURSOR READ items {}", ids[1])).contains("not found"));
}
