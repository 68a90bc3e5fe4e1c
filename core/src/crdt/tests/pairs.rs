//! The table of concurrent commands: each row in both orders, by batches and by comparison.

use super::*;

/// What both replicas have before; what one side does; what the other does; a read; its reply if
/// the first side is earlier; its reply if the second side is. Times are absolute.
const ROWS: &[[&str; 6]] = &[
    // The later floor wins.
    ["", "SET k a", "SET k b", "GET k", "$1 b", "$1 a"],
    ["SET k o", "SET k a", "DEL k", "GET k", "$-1", "$1 a"],
    ["", "SET k a", "DEL k", "GET k", "$-1", "$1 a"],
    ["SET k o", "SET k a", "FLUSHDB", "GET k", "$-1", "$1 a"],
    ["SET k o", "DEL k", "FLUSHALL", "DBSIZE", ":0", ":0"],
    ["SET k o", "FLUSHDB; SET k a", "FLUSHDB", "GET k", "$-1", "$1 a"],
    // Increments add up.
    ["SET k 10", "INCR k; INCR k", "DECRBY k 5", "GET k", "$1 7", "$1 7"],
    ["", "HINCRBY k f 2", "HINCRBY k f 3", "HGET k f", "$1 5", "$1 5"],
    ["ZADD k 1 m", "ZINCRBY k 0.5 m", "ZADD k INCR 2 m", "ZSCORE k m", "$3 3.5", "$3 3.5"],
    // An earlier slot is gone, and a later one is added.
    ["", "SET k 10", "INCR k", "GET k", "$2 11", "$2 10"],
    ["SET k 5", "DEL k", "INCR k", "GET k", "$1 1", "$-1"],
    ["", "HSET k f 10", "HINCRBY k f 1", "HGET k f", "$2 11", "$2 10"],
    ["", "SET k word", "INCR k", "GET k", "$4 word", "$4 word"],
    // The second side has begun its slot before.
    ["INCR k", "SET k 10", "INCR k", "GET k", "$2 10", "$2 10"],
    // The whole result of the later one.
    ["SET k o", "APPEND k a", "APPEND k b", "GET k", "$2 ob", "$2 oa"],
    ["SET k oo", "SETRANGE k 1 a", "SET k b", "GET k", "$1 b", "$2 oa"],
    ["SET k 1", "INCRBYFLOAT k 0.5", "INCRBYFLOAT k 2", "GET k", "$1 3", "$3 1.5"],
    ["HSET k f 1", "HINCRBYFLOAT k f 0.5", "HSET k f 7", "HGET k f", "$1 7", "$3 1.5"],
    // The later value of an element.
    ["", "HSET k f a g a", "HSET k f b", "HMGET k f g", "*2 $1 b $1 a", "*2 $1 a $1 a"],
    ["", "ZADD k 1 m", "ZADD k 2 m", "ZSCORE k m", "$1 2", "$1 1"],
    // An added element wins over its removal.
    ["SADD k m n", "SADD k m", "SREM k m n", "SMEMBERS k", "*1 $1 m", "*1 $1 m"],
    ["HSET k f o", "HSET k f a", "HDEL k f", "HGET k f", "$1 a", "$1 a"],
    ["ZADD k 1 m", "ZADD k 1 m", "ZREM k m", "ZSCORE k m", "$1 1", "$1 1"],
    ["ZADD k 1 m 2 n", "ZADD k 3 m", "ZREMRANGEBYRANK k 0 -1", "ZCARD k", ":1", ":1"],
    // So does an increment, with the whole slot of its side.
    ["HSET k f 10; HINCRBY k f 2", "HDEL k f", "HINCRBY k f 1", "HGET k f", "$1 3", "$1 3"],
    ["ZADD k 10 m", "ZINCRBY k 1 m", "ZREM k m", "ZSCORE k m", "$1 1", "$1 1"],
    // Elements that are written after a DEL stay.
    ["SADD k o", "SADD k m", "DEL k", "SMEMBERS k", "*0", "*1 $1 m"],
    ["HSET k o 1", "HSET k f 1", "DEL k", "HKEYS k", "*0", "*1 $1 f"],
    ["ZADD k 1 o", "ZADD k 1 m", "DEL k", "ZRANGE k 0 -1", "*0", "*1 $1 m"],
    // The deadline of the later one, and the value that was set.
    ["SET k o", "EXPIREAT k 5000", "EXPIREAT k 4000", "EXPIRETIME k", ":4000", ":5000"],
    ["SET k o EXAT 3000", "EXPIREAT k 5000", "PERSIST k", "EXPIRETIME k", ":-1", ":5000"],
    ["SET k o", "SET k a", "EXPIREAT k 5000", "EXPIRETIME k", ":5000", ":-1"],
    ["SET k o", "SET k a", "EXPIREAT k 5000", "GET k", "$1 a", "$1 a"],
    ["SADD k o", "SADD k m", "EXPIREAT k 5000", "EXPIRETIME k", ":5000", ":5000"],
    ["HSET k f o", "HSET k f a", EXPIRE_FIELD, "HEXPIRETIME k FIELDS 1 f", "*1 :5000", "*1 :-1"],
    ["HSET k f o", "HSET k f a", EXPIRE_FIELD, "HGET k f", "$1 a", "$1 a"],
    // The type of the later one.
    ["", "SET k a", "SADD k m", "TYPE k", "+set", "+string"],
    ["", "HSET k f a", "ZADD k 1 m", "TYPE k", "+zset", "+hash"],
    ["", "INCR k", "SADD k m n o p q", "TYPE k", "+set", "+string"],
];

const EXPIRE_FIELD: &str = "HEXPIREAT k 5000 FIELDS 1 f";

#[test]
fn concurrent_commands_end_as_the_table_says() {
    for row @ [before, one, other, read, replies @ ..] in ROWS {
        for (late, by_batches) in [(1, true), (1, false), (0, true), (0, false)] {
            let [mut a, mut b, mut c] = [1, 2, 3].map(|actor| Replica::new(actor, &tight()));
            b.play(before);
            b.close();
            a.learn_from(&b);
            c.learn_from(&b);
            a.now = START + 200 - 100 * late;
            b.now = START + 100 + 100 * late;
            a.play(one);
            b.play(other);
            let batches = [a.close(), b.close()];
            if by_batches {
                batches[1].iter().for_each(|batch| a.take(batch, None));
                batches[0].iter().for_each(|batch| b.take(batch, None));
                batches.iter().flatten().rev().for_each(|batch| c.take(batch, None));
            } else {
                c.learn_from(&a);
                c.learn_from(&b);
                a.learn_from(&b);
                b.learn_from(&a);
            }
            for replica in [&mut a, &mut b, &mut c] {
                replica.check();
                assert_eq!(replica.run(read), replies[1 - late as usize], "{row:?} {by_batches}");
            }
            assert_equal(&a.crdt, &b.crdt);
            assert_equal(&a.crdt, &c.crdt);
        }
    }
}
