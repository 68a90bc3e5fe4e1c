//! The events that writes leave, as Redis sends them.

use alloc::string::String;
use alloc::vec::Vec;

use super::Leader;
use crate::store::{KeyEvent, Version};
use crate::time::WallTime;

/// Runs lines of `command -> events`. Each event is written as `name key`.
fn check(leader: &mut Leader, story: &str) {
    for line in story.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (command, wanted) = line.split_once(" ->").expect("a command and its events");
        let reply = leader.line(command);
        let name = |event: &KeyEvent| {
            let key = String::from_utf8_lossy(&event.name);
            alloc::format!("{} {key}", event.event)
        };
        let found: Vec<String> = leader.store.take_events().iter().map(name).collect();
        assert_eq!(found.join(", "), wanted.trim(), "{command}: {reply}");
    }
}

fn with_events(classes: &str) -> Leader {
    let mut leader = Leader::new();
    assert_eq!(
        leader.run(&[b"CONFIG", b"SETSHARED", b"notify-keyspace-events", classes.as_bytes()]),
        "+OK"
    );
    leader
}

#[test]
fn strings_and_deadlines() {
    check(
        &mut with_events("KEA"),
        "SET a 1 -> set a
         SET a 2 NX ->
         SET a 2 EX 10 -> set a, expire a
         SET a 3 KEEPTTL -> set a
         INCR a -> incrby a
         DECRBY a 2 -> incrby a
         INCRBYFLOAT a 0.5 -> incrbyfloat a
         APPEND a x -> append a
         SETRANGE a 0 y -> setrange a
         SETRANGE b 2 y -> setrange b
         SETRANGE b 2 '' ->
         GETEX a ->
         GETEX a PERSIST -> persist a
         GETEX a PERSIST ->
         GETEX a EXAT 5000 -> expire a
         GETEX a EXAT 5000 -> expire a
         PERSIST a -> persist a
         PERSIST a ->
         EXPIRE a 100 -> expire a
         EXPIRE a 50 GT ->
         EXPIRE a -1 -> del a
         EXPIRE a 1 ->
         SETEX a 9 x -> set a, expire a
         SETNX a x ->
         MSET a 1 b 2 -> set a, set b
         MSETNX c 1 b 2 ->
         GETSET a 2 -> set a
         GETDEL a -> del a
         GETDEL a ->
         DEL a b -> del b
         SET a 1 PXAT 10 -> set a, expire a, expired a
         FLUSHALL ->",
    );
}

#[test]
fn bitmaps_estimates_places_and_conditional_writes() {
    check(
        &mut with_events("KEAn"),
        "SETBIT a 1 1 -> new a, setbit a
         SETBIT a 1 1 ->
         SETBIT a 9 0 -> setbit a
         BITFIELD a GET u8 0 SET u1 1 1 ->
         BITFIELD a INCRBY u8 0 1 -> setbit a
         BITOP NOT b a -> new b, set b
         BITOP NOT b missing -> del b
         PFADD p x -> new p, pfadd p
         PFADD p x ->
         PFMERGE p -> pfadd p
         GEOADD g 1 1 m -> new g, zadd g
         GEORADIUS g 1 1 1 km STORE b -> new b, georadiusstore b
         GEOSEARCHSTORE b g FROMMEMBER m BYRADIUS 1 m -> geosearchstore b
         MSETEX 2 a 1 b 2 EX 9 -> expire a, set a, expire b, set b
         SET a 2 IFEQ 0 ->
         DELEX a IFEQ 1 -> del a
         HSETEX h EX 9 FIELDS 2 f 1 g 2 -> new h, hset h, hexpire h
         HGETEX h PERSIST FIELDS 1 f -> hpersist h
         HGETEX h PERSIST FIELDS 1 f ->
         HGETEX h EX 9 FIELDS 1 f -> hexpire h
         HGETDEL h FIELDS 2 f g -> hdel h, del h
         HSETEX h EX 0 FIELDS 1 f 1 -> new h, hset h, hdel h, del h",
    );
}

#[test]
fn collections_that_become_empty_are_deleted() {
    check(
        &mut with_events("KEA"),
        "LPUSH l a b -> lpush l
         RPUSHX l c -> rpush l
         RPUSHX none c ->
         LINSERT l BEFORE a x -> linsert l
         LINSERT l BEFORE none x ->
         LSET l 0 y -> lset l
         LREM l 0 none ->
         LREM l 0 y -> lrem l
         LTRIM l 0 -1 -> ltrim l
         LTRIM l 0 1 -> ltrim l
         LMOVE l m LEFT RIGHT -> rpush m, lpop l
         RPOPLPUSH l l -> lpush l, rpop l
         RPOPLPUSH l m -> lpush m, rpop l, del l
         BLPOP m 0 -> lpop m
         LMPOP 2 l m RIGHT -> rpop m, del m
         LPOP m ->
         RPUSH l 2 1 -> rpush l
         SORT l STORE m -> sortstore m
         SORT none STORE m -> del m
         SORT none STORE m ->
         LTRIM l 5 6 -> ltrim l, del l
         SADD s a b c -> sadd s
         SADD s a ->
         SMOVE s t a -> srem s, sadd t
         SMOVE t s a -> srem t, del t, sadd s
         SPOP s -> spop s
         SPOP s 5 -> spop s, del s
         SADD s a b -> sadd s
         SREM s a none -> srem s
         SUNIONSTORE t s -> sunionstore t
         SINTERSTORE t s none -> del t
         SREM s b -> srem s, del s
         HSET h a 1 -> hset h
         HSET h a 1 -> hset h
         HSETNX h a 1 ->
         HMSET h b 1 -> hset h
         HINCRBY h b 1 -> hincrby h
         HINCRBYFLOAT h b 1 -> hincrbyfloat h
         HEXPIRE h 5 FIELDS 1 a -> hexpire h
         HPERSIST h FIELDS 1 a -> hpersist h
         HSET h c 1 d 1 -> hset h
         HEXPIRE h 0 FIELDS 1 c -> hdel h
         HPEXPIREAT h 1 FIELDS 2 c d -> hdel h
         HEXPIRE h 0 FIELDS 1 c ->
         HDEL h none ->
         HDEL h a b -> hdel h, del h
         ZADD z 1 a 2 b 3 c 4 d -> zadd z
         ZADD z 1 a ->
         ZADD z INCR 1 a -> zincr z
         ZINCRBY z 1 a -> zincr z
         ZPOPMAX z -> zpopmax z
         BZMPOP 0 1 z MIN -> zpopmin z
         ZRANGESTORE y z 0 -1 -> zrangestore y
         ZUNIONSTORE y 1 none -> del y
         ZREMRANGEBYRANK z 0 0 -> zremrangebyrank z
         ZREM z a b c d -> zrem z, del z",
    );
}

#[test]
fn keys_of_any_type_are_renamed_and_copied() {
    let leader = &mut with_events("KEAn");
    check(
        leader,
        "SET a 1 -> new a, set a
         SET a 2 -> set a
         RENAME a b -> new b, rename_from a, rename_to b
         RENAME b b ->
         COPY b c -> new c, copy_to c
         COPY b c REPLACE -> new c, copy_to c
         RENAME b c -> new c, rename_from b, rename_to c
         LPUSH l a -> new l, lpush l
         SETRANGE r 1 a -> new r, setrange r
         PEXPIRE c 10 -> expire c",
    );
    leader.log = 2000;
    leader.clock = 2000;
    check(leader, "SET c 1 -> expired c, new c, set c");
}

/// Redis 8.8 sends the same events, while its active expiry has not reached the hash.
#[test]
fn a_hash_with_only_expired_fields_left_is_deleted_by_their_removal() {
    let leader = &mut with_events("KEA");
    check(leader, "HSET h a 1 b 2 -> hset h \n HPEXPIRE h 10 FIELDS 1 a -> hexpire h");
    leader.log = 2000;
    leader.clock = 2000;
    check(leader, "HDEL h b -> hdel h");
    assert_eq!(leader.line("EXISTS h"), ":0");

    leader.store.expire(WallTime(2000), 1, Version(leader.version + 1));
    let events: Vec<_> = leader.store.take_events().iter().map(|it| it.event).collect();
    assert_eq!(events, ["hexpired", "del"]);
}

#[test]
fn the_setting_chooses_events() {
    check(&mut with_events("K$x"), "SET a 1 EX 5 -> set a\n LPUSH l a ->\n DEL a ->");
    let leader = &mut with_events("KEA");
    check(leader, "CONFIG SETSHARED notify-keyspace-events '' ->\n SET a 1 ->");
    let refused = leader.line("CONFIG SETSHARED notify-keyspace-events KEy");
    assert!(refused.contains("Invalid event class character"), "{refused}");
    assert_eq!(leader.line("CONFIG GETSHARED"), "*2 $22 notify-keyspace-events $0");
}

#[test]
fn streams() {
    check(
        &mut with_events("KEtn"),
        "XADD s 1 a 1 -> new s, xadd s
         XADD s MAXLEN 1 2 a 1 -> xadd s, xtrim s
         XTRIM s MAXLEN 1 ->
         XGROUP CREATE s g 0 -> xgroup-create s
         XREADGROUP GROUP g c STREAMS s > -> xgroup-createconsumer s
         XCLAIM s g c 0 2 ->
         XACK s g 2 ->
         XGROUP SETID s g 0 -> xgroup-setid s
         XGROUP DELCONSUMER s g c -> xgroup-delconsumer s
         XGROUP DESTROY s g -> xgroup-destroy s
         XDEL s 2 -> xdel s
         XSETID s 5 -> xsetid s",
    );
}

#[test]
fn documents() {
    check(
        &mut with_events("Edn"),
        r#"JSON.SET d $ {"a":[1],"s":"","on":true} -> new d, json.set d
         JSON.SET d $ 1 NX ->
         JSON.MSET d $.n 1 e $ 2 d $.n 2 -> json.mset d, new e, json.mset e
         JSON.MSET d $.n 1 f $.n 2 ->
         JSON.MERGE d $ {"n":3} -> json.merge d
         JSON.NUMINCRBY d $.n 1 -> json.numincrby d
         JSON.NUMINCRBY d $.s 1 ->
         JSON.STRAPPEND d $.s "x" -> json.strappend d
         JSON.TOGGLE d $.on -> json.toggle d
         JSON.ARRPOP d $.a -> json.arrpop d
         JSON.ARRPOP d $.a ->
         JSON.CLEAR d $.a ->
         JSON.FORGET d $.a -> json.del d
         JSON.DEL d $.a ->
         JSON.DEL d -> json.del d"#,
    );
    check(&mut with_events("Eg$"), "JSON.SET d $ 1 ->\nDEL d -> del d");
}
