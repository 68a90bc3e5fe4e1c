//! Replies of commands on hashes.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::{Leader, check_in, check_story};

#[test]
fn fields_come_and_go() {
    check_story(
        "HSET h a 1 b 2 a 3 -> :2
         HSET h b 4 c 5 -> :1
         HGET h a -> $1 3
         HGET h d -> $-1
         HGET none a -> $-1
         HMGET h a d b -> *3 $1 3 $-1 $1 4
         HMGET none a b -> *2 $-1 $-1
         HGETALL h -> *6 $1 a $1 3 $1 b $1 4 $1 c $1 5
         HGETALL none -> *0
         HKEYS h -> *3 $1 a $1 b $1 c
         HVALS h -> *3 $1 3 $1 4 $1 5
         HKEYS none -> *0
         HVALS none -> *0
         HLEN h -> :3
         HLEN none -> :0
         HEXISTS h a -> :1
         HEXISTS h d -> :0
         HSTRLEN h a -> :1
         HSTRLEN h d -> :0
         HSETNX h a 9 -> :0
         HSETNX h d four -> :1
         HSTRLEN h d -> :4
         HDEL h a a d e -> :2
         HMSET h b 6 f 7 -> +OK
         HGETALL h -> *6 $1 b $1 6 $1 c $1 5 $1 f $1 7
         TYPE h -> +hash
         HDEL h b c f -> :3
         HDEL h b -> :0
         EXISTS h -> :0
         HSET h a 1 b -> -ERR wrong number of arguments for 'hset' command
         HMSET h a 1 b -> -ERR wrong number of arguments for 'hmset' command",
    );
}

#[test]
fn fields_hold_numbers() {
    check_story(
        "HINCRBY h n 5 -> :5
         HINCRBY h n -7 -> :-2
         HGET h n -> $2 -2
         HINCRBY h n x -> -ERR value is not an integer or out of range
         HINCRBYFLOAT h n 0.1 -> $4 -1.9
         HINCRBYFLOAT h f 1e3 -> $4 1000
         HINCRBYFLOAT h f x -> -ERR value is not a valid float
         HINCRBYFLOAT h f nan -> -ERR value is not a valid float
         HINCRBYFLOAT h f -inf -> -ERR value is NaN or Infinity
         HINCRBY h n 1 -> -ERR hash value is not an integer
         HSET h n inf big 9223372036854775807 word x -> :2
         HINCRBYFLOAT h n 1 -> -ERR increment would produce NaN or Infinity
         HINCRBYFLOAT h word 1 -> -ERR hash value is not a float
         HINCRBY h big 1 -> -ERR increment or decrement would overflow
         HINCRBY h big -1 -> :9223372036854775806
         HLEN h -> :4",
    );
}

#[test]
fn a_key_of_another_kind_is_no_hash() {
    let wrong = "-WRONGTYPE Operation against a key holding the wrong kind of value";
    let mut leader = Leader::new();
    check_in(&mut leader, "SET s v -> +OK");
    for command in [
        "HDEL s f",
        "HEXISTS s f",
        "HGET s f",
        "HGETALL s",
        "HINCRBY s f 1",
        "HINCRBYFLOAT s f 1",
        "HKEYS s",
        "HLEN s",
        "HMGET s f",
        "HMSET s f v",
        "HRANDFIELD s",
        "HSCAN s 0",
        "HSET s f v",
        "HSETNX s f v",
        "HSTRLEN s f",
        "HVALS s",
    ] {
        assert_eq!(leader.line(command), wrong, "{command}");
    }
}

#[test]
fn a_scan_walks_over_the_fields() {
    check_story(
        "HSET h a 1 b 2 ab 3 -> :3
         HSCAN h 0 -> *2 $1 0 *6 $1 a $1 1 $1 b $1 2 $2 ab $1 3
         HSCAN h 0 MATCH a* NOVALUES COUNT 1 -> *2 $1 0 *2 $1 a $2 ab
         HSCAN h 0 MATCH novalues -> *2 $1 0 *0
         HSCAN none 0 -> *2 $1 0 *0
         HSCAN none 0 nonsense -> *2 $1 0 *0
         HSCAN h x -> -ERR invalid cursor
         HSCAN none x -> -ERR invalid cursor
         HSCAN h 0 MATCH -> -ERR syntax error
         HSCAN h 0 COUNT 0 -> -ERR syntax error
         HSCAN h 0 values -> -ERR syntax error
         SADD s a -> :1
         SSCAN s 0 novalues -> -ERR NOVALUES option can only be used in HSCAN
         SCAN 0 novalues -> -ERR NOVALUES option can only be used in HSCAN",
    );
}

/// A hash of `count` fields, each with its name as the value.
fn filled(count: usize) -> Leader {
    let mut leader = Leader::new();
    for number in 0..count {
        assert_eq!(leader.line(&format!("HSET h f{number} f{number}")), ":1");
    }
    leader
}

#[test]
fn random_fields_are_fields_of_the_hash() {
    for count in [1, 5, 300] {
        let mut leader = filled(count);
        let choose = |leader: &mut Leader, command: &str| -> Vec<String> {
            let reply = leader.line(command);
            let words = reply.split(' ').filter(|word| word.starts_with('f'));
            words.map(ToString::to_string).collect()
        };
        for (command, number, differ) in [
            ("HRANDFIELD h", 1, true),
            ("HRANDFIELD h 0", 0, true),
            ("HRANDFIELD h 3", count.min(3), true),
            ("HRANDFIELD h 1000", count, true),
            ("HRANDFIELD h -4", 4, false),
            ("HRANDFIELD h -1000", 1000, false),
        ] {
            let mut chosen = choose(&mut leader, command);
            assert_eq!(chosen.len(), number, "{command} of {count}");
            assert!(chosen.iter().all(|field| leader.line(&format!("HEXISTS h {field}")) == ":1"));
            chosen.sort();
            chosen.dedup();
            assert!(!differ || chosen.len() == number, "{command} of {count}");
            if number > 0 && command != "HRANDFIELD h" {
                let pairs = choose(&mut leader, &format!("{command} WITHVALUES"));
                assert_eq!(pairs.len(), 2 * number);
                assert!(pairs.chunks(2).all(|pair| pair[0] == pair[1]), "each with its value");
            }
        }
    }
    check_story(
        "HRANDFIELD none -> $-1
         HRANDFIELD none 2 -> *0
         HRANDFIELD none -2 WITHVALUES -> *0
         HRANDFIELD h x -> -ERR value is not an integer or out of range
         HRANDFIELD h 1 x -> -ERR syntax error
         HRANDFIELD h 1 WITHVALUES x -> -ERR syntax error
         HRANDFIELD h -9223372036854775807 -> -ERR value is out of range",
    );
}

#[test]
fn a_large_hash_answers_like_a_small_one() {
    let mut leader = filled(500);
    check_in(
        &mut leader,
        "HLEN h -> :500
         HGET h f77 -> $3 f77
         HSET h f77 new f500 x -> :1
         HMGET h f77 f500 f501 -> *3 $3 new $1 x $-1
         HINCRBY h n 3 -> :3
         HDEL h f77 f77 n -> :2
         HEXISTS h f77 -> :0
         HLEN h -> :500",
    );
    let mut cursor = "0".to_string();
    let mut found = Vec::new();
    loop {
        let reply = leader.line(&format!("HSCAN h {cursor} COUNT 20 NOVALUES"));
        let mut words = reply.split(' ').skip(2);
        cursor = words.next().expect("there is a cursor").to_string();
        found.extend(words.filter(|word| word.starts_with('f')).map(ToString::to_string));
        if cursor == "0" {
            break;
        }
    }
    found.sort();
    found.dedup();
    assert_eq!(found.len(), 500);
}
