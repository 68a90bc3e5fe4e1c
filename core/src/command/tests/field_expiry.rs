//! Deadlines of the fields of hashes.

use alloc::format;

use super::{Leader, check_in, check_story};
use crate::ids::Key;
use crate::store::{Type, Version};
use crate::time::WallTime;

/// Removes keys and fields that have ended, as an entry of background expiry does.
fn expire(leader: &mut Leader, max: u32) {
    leader.version += 1;
    leader.store.expire(WallTime(leader.log), max, Version(leader.version));
    leader.store.check();
}

#[test]
fn deadlines_are_set_and_removed() {
    check_story(
        "HSET h a 1 b 2 c 3 d 4 -> :4
         HPEXPIRE h 1100 FIELDS 3 a b x -> *3 :1 :1 :-2
         HPEXPIRETIME h FIELDS 3 a c x -> *3 :2100 :-1 :-2
         HEXPIRETIME h FIELDS 1 a -> *1 :3
         HPTTL h FIELDS 3 a c x -> *3 :1100 :-1 :-2
         HTTL h FIELDS 3 a c x -> *3 :2 :-1 :-2
         HPERSIST h FIELDS 3 b c x -> *3 :1 :-1 :-2
         HPTTL h FIELDS 1 b -> *1 :-1
         OBJECT ENCODING h -> $10 listpackex
         HPEXPIRE h 50 NX FIELDS 2 a b -> *2 :0 :1
         HPEXPIRE h 50 XX FIELDS 2 b c -> *2 :1 :0
         HPEXPIRE h 50 GT FIELDS 2 b c -> *2 :0 :0
         HPEXPIRE h 60 gt FIELDS 1 b -> *1 :1
         HPEXPIRE h 60 LT FIELDS 2 b c -> *2 :0 :1
         HEXPIREAT h 5 FIELDS 2 b c -> *2 :1 :1
         HPEXPIREAT h 3000 FIELDS 1 c -> *1 :1
         HPTTL h FIELDS 2 b c -> *2 :4000 :2000
         HEXPIRE h 7 FIELDS 1 c -> *1 :1
         HPTTL h FIELDS 1 c -> *1 :7000
         HPEXPIREAT h 1000 XX FIELDS 2 c d -> *2 :2 :0
         HEXPIRE h 0 FIELDS 1 d -> *1 :2
         HGETALL h -> *4 $1 a $1 1 $1 b $1 2
         HEXPIRE none 1 FIELDS 2 a b -> *2 :-2 :-2
         HPERSIST none FIELDS 1 a -> *1 :-2
         HTTL none FIELDS 1 a -> *1 :-2
         EXISTS none -> :0
         HEXPIRE h 0 FIELDS 2 a b -> *2 :2 :2
         EXISTS h -> :0",
    );
}

#[test]
fn new_values_forget_the_deadline_and_new_sums_keep_it() {
    check_story(
        "HSET h a 1 b 2 c 3 -> :3
         HPEXPIRE h 50 FIELDS 3 a b c -> *3 :1 :1 :1
         HSET h a 5 -> :0
         HINCRBY h b 5 -> :7
         HINCRBYFLOAT h c 0.5 -> $3 3.5
         HSETNX h c 9 -> :0
         HPTTL h FIELDS 3 a b c -> *3 :-1 :50 :50",
    );
}

#[test]
fn wrong_arguments_are_refused() {
    check_story(
        "HEXPIRE h x FIELDS 1 a -> -ERR value is not an integer or out of range
         HEXPIRE h -1 FIELDS 1 a -> -ERR invalid expire time, must be >= 0
         HEXPIRE h 70368744178 FIELDS 1 a -> -ERR invalid expire time in 'hexpire' command
         HPEXPIREAT h 70368744177664 FIELDS 1 a -> -ERR invalid expire time in 'hpexpireat' command
         HPEXPIREAT h 70368744177663 FIELDS 1 a -> *1 :-2
         HEXPIRE h 1 NX XX FIELDS 1 a -> -ERR Multiple condition flags specified
         HEXPIRE h 1 FIELD 1 a -> -ERR unknown argument: FIELD
         HEXPIRE h 1 FIELDS 0 a -> -ERR Parameter `numFields` should be greater than 0
         HEXPIRE h 1 FIELDS 2 a -> -ERR wrong number of arguments
         HEXPIRE h 1 NX FIELDS 1 -> -ERR FIELDS requires at least numfields and one field argument
         HTTL h FIELD 1 a -> -ERR Mandatory argument FIELDS is missing or not at the right position
         HTTL h FIELDS x a -> -ERR Number of fields must be a positive integer
         HPERSIST h FIELDS 0 a -> -ERR Number of fields must be a positive integer
         HPERSIST h FIELDS 1 a b -> -ERR The `numfields` parameter must match the number of arguments
         SET s v -> +OK
         HEXPIRE s 1 FIELDS 1 a -> -WRONGTYPE Operation against a key holding the wrong kind of value
         HPERSIST s FIELDS 1 a -> -WRONGTYPE Operation against a key holding the wrong kind of value
         HTTL s FIELDS 1 a -> -WRONGTYPE Operation against a key holding the wrong kind of value",
    );
}

/// A hash whose fields a and b end at 1050.
fn leader_with_deadlines() -> Leader {
    let mut leader = Leader::new();
    check_in(
        &mut leader,
        "HSET h a 1 b 2 c 3 -> :3
         HPEXPIRE h 50 FIELDS 2 a b -> *2 :1 :1",
    );
    leader
}

#[test]
fn expired_fields_are_invisible() {
    for removed in [false, true] {
        let mut leader = leader_with_deadlines().at(1050);
        if removed {
            expire(&mut leader, 9);
        }
        check_in(
            &mut leader,
            "HGET h a -> $-1
             HMGET h a c -> *2 $-1 $1 3
             HEXISTS h a -> :0
             HSTRLEN h a -> :0
             HLEN h -> :1
             HGETALL h -> *2 $1 c $1 3
             HKEYS h -> *1 $1 c
             HVALS h -> *1 $1 3
             HSCAN h 0 -> *2 $1 0 *2 $1 c $1 3
             HRANDFIELD h -3 -> *3 $1 c $1 c $1 c
             HRANDFIELD h 3 WITHVALUES -> *2 $1 c $1 3
             HPTTL h FIELDS 1 a -> *1 :-2
             HPERSIST h FIELDS 1 a -> *1 :-2
             HPEXPIRE h 9 FIELDS 1 a -> *1 :-2
             HINCRBY h a 5 -> :5
             HSETNX h b 6 -> :1
             HPTTL h FIELDS 2 a b -> *2 :-1 :-1
             HDEL h a b -> :2
             HLEN h -> :1",
        );
    }
}

#[test]
fn reads_wait_for_the_log_where_a_field_has_ended_by_the_clock() {
    let mut leader = leader_with_deadlines();
    leader.clock = 1050;
    for (command, reply) in [
        ("HGET h a", "overdue"),
        ("HGET h c", "$1 3"),
        ("HMGET h c a", "overdue"),
        ("HTTL h FIELDS 2 c a", "overdue"),
        ("HLEN h", "overdue"),
        ("HGETALL h", "overdue"),
        ("HSCAN h 0", "overdue"),
        ("HSCAN h 0 MATCH c NOVALUES", "*2 $1 0 *1 $1 c"),
        ("HRANDFIELD h", "overdue"),
        ("EXISTS h", ":1"),
    ] {
        assert_eq!(leader.line(command), reply, "{command}");
    }
    assert_eq!(leader.line("HDEL h c"), ":1");
    assert_eq!(leader.line("EXISTS h"), "overdue", "the last fields have ended");
    assert_eq!(leader.line("DBSIZE"), "overdue");
}

#[test]
fn a_hash_ends_with_its_last_field() {
    let mut leader = leader_with_deadlines();
    check_in(
        &mut leader,
        "HDEL h c -> :1
         HSET other f v -> :1
         PEXPIRE other 50 -> :1
         HPEXPIRE other 50 FIELDS 1 f -> *1 :1
         DBSIZE -> :2",
    );
    let mut leader = leader.at(1050);
    check_in(
        &mut leader,
        "EXISTS h other -> :0
         TYPE h -> +none
         DBSIZE -> :0
         RANDOMKEY -> $-1
         KEYS * -> *0
         HGETALL h -> *0
         SADD h member -> :1
         DBSIZE -> :1",
    );
    expire(&mut leader, 9);
    check_in(&mut leader, "SMEMBERS h -> *1 $6 member");
    assert_eq!(leader.store.len(leader.keyspace), 1);
}

#[test]
fn an_entry_removes_a_limited_number_of_fields() {
    let mut leader = Leader::new();
    for number in 0..300 {
        leader.line(&format!("HSET h f{number} v"));
        leader.line(&format!("HPEXPIRE h {} FIELDS 1 f{number}", 1 + number % 2));
    }
    let mut leader = leader.at(1002);
    let left = |leader: &Leader| {
        let hash = leader.store.get(Key { keyspace: leader.keyspace, name: b"h" });
        hash.map(|hash| hash.items(Type::Hash).expect("it is a hash").len())
    };
    expire(&mut leader, 100);
    assert_eq!(left(&leader), Some(200));
    expire(&mut leader, 199);
    assert_eq!(left(&leader), Some(1));
    expire(&mut leader, 100);
    assert_eq!(left(&leader), None);
}
