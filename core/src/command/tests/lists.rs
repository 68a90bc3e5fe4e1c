//! Replies of commands on lists.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;

use super::{Leader, check_in, check_story};
use crate::rng::{Rng, Seed};

const WRONG_TYPE: &str = "-WRONGTYPE Operation against a key holding the wrong kind of value";

#[test]
fn elements_come_and_go_at_both_ends() {
    check_story(
        "RPUSH l a b -> :2
         LPUSH l c d -> :4
         LRANGE l 0 -1 -> *4 $1 d $1 c $1 a $1 b
         LPUSHX l e -> :5
         RPUSHX l f g -> :7
         LPUSHX nothing e -> :0
         RPUSHX nothing e -> :0
         EXISTS nothing -> :0
         LLEN l -> :7
         LLEN nothing -> :0
         TYPE l -> +list
         LPOP l -> $1 e
         RPOP l -> $1 g
         LPOP l 2 -> *2 $1 d $1 c
         RPOP l 2 -> *2 $1 f $1 b
         LPOP l 0 -> *0
         LPOP l x -> -ERR value is out of range, must be positive
         RPOP l -1 -> -ERR value is out of range, must be positive
         LPOP l 1 2 -> -ERR wrong number of arguments for 'lpop' command
         RPOP l 1 2 -> -ERR wrong number of arguments for 'rpop' command
         RPOP l 9 -> *1 $1 a
         EXISTS l -> :0
         LPOP l -> $-1
         RPOP l 0 -> *-1
         LPOP l 3 -> *-1",
    );
}

#[test]
fn elements_have_an_index() {
    check_story(
        "RPUSH l a b c d -> :4
         LINDEX l 0 -> $1 a
         LINDEX l -1 -> $1 d
         LINDEX l 4 -> $-1
         LINDEX l -5 -> $-1
         LINDEX l -9223372036854775808 -> $-1
         LINDEX nothing x -> $-1
         LINDEX l x -> -ERR value is not an integer or out of range
         LRANGE l 1 2 -> *2 $1 b $1 c
         LRANGE l -100 100 -> *4 $1 a $1 b $1 c $1 d
         LRANGE l 2 1 -> *0
         LRANGE l 4 9 -> *0
         LRANGE l -9 -6 -> *0
         LRANGE l 0 9223372036854775807 -> *4 $1 a $1 b $1 c $1 d
         LRANGE nothing 0 -1 -> *0
         LRANGE nothing x -1 -> -ERR value is not an integer or out of range
         LSET l 1 B -> +OK
         LSET l -1 D -> +OK
         LSET l 4 x -> -ERR index out of range
         LSET l -5 x -> -ERR index out of range
         LSET l x x -> -ERR value is not an integer or out of range
         LSET nothing x x -> -ERR no such key
         LINSERT l BEFORE B x -> :5
         LINSERT l after D y -> :6
         LINSERT l AFTER nothing z -> :-1
         LINSERT nothing AFTER a z -> :0
         LINSERT l OVER a z -> -ERR syntax error
         LRANGE l 0 -1 -> *6 $1 a $1 x $1 B $1 c $1 D $1 y
         LTRIM l 1 -2 -> +OK
         LRANGE l 0 -1 -> *4 $1 x $1 B $1 c $1 D
         LTRIM l 0 100 -> +OK
         LTRIM l -2 -1 -> +OK
         LRANGE l 0 -1 -> *2 $1 c $1 D
         LTRIM nothing 0 1 -> +OK
         LTRIM l 0 x -> -ERR value is not an integer or out of range
         LTRIM l 5 9 -> +OK
         EXISTS l -> :0",
    );
}

#[test]
fn equal_elements_are_found_and_removed() {
    check_story(
        "RPUSH l a b c 1 2 3 c c -> :8
         LPOS l c -> :2
         LPOS l x -> $-1
         LPOS nothing c -> $-1
         LPOS l c RANK 2 -> :6
         LPOS l c RANK -1 -> :7
         LPOS l c RANK 4 -> $-1
         LPOS l c COUNT 2 -> *2 :2 :6
         LPOS l c count 0 -> *3 :2 :6 :7
         LPOS l x COUNT 0 -> *0
         LPOS nothing x COUNT 0 -> *0
         LPOS l c RANK -1 COUNT 2 -> *2 :7 :6
         LPOS l c COUNT 0 MAXLEN 7 -> *2 :2 :6
         LPOS l c MAXLEN 0 RANK -3 -> :2
         LPOS l a RANK -1 MAXLEN 3 -> $-1
         LPOS l c RANK x -> -ERR value is not an integer or out of range
         LPOS l c COUNT -1 -> -ERR COUNT can't be negative
         LPOS l c MAXLEN x -> -ERR MAXLEN can't be negative
         LPOS l c RANK -> -ERR syntax error
         LPOS l c ORDER 1 -> -ERR syntax error
         LREM l -2 c -> :2
         LREM l 5 x -> :0
         LREM nothing 0 x -> :0
         LREM l x c -> -ERR value is not an integer or out of range
         LRANGE l 0 -1 -> *6 $1 a $1 b $1 c $1 1 $1 2 $1 3
         RPUSH m x x y x -> :4
         LREM m 2 x -> :2
         LREM m 0 x -> :1
         LREM m -9223372036854775808 y -> :1
         EXISTS m -> :0",
    );
    let mut leader = Leader::new();
    assert!(leader.line("LPOS l c RANK 0").starts_with("-ERR RANK can't be zero: use 1 to start"));
    let min = leader.line(&format!("LPOS l c RANK {}", i64::MIN));
    assert!(min.starts_with("-ERR value is out of range, value must between -9223372036854775807"));
}

#[test]
fn elements_move_from_list_to_list() {
    check_story(
        "RPUSH a 1 2 3 -> :3
         RPOPLPUSH a b -> $1 3
         LMOVE a b LEFT right -> $1 1
         LRANGE b 0 -1 -> *2 $1 3 $1 1
         LMOVE a b RIGHT LEFT -> $1 2
         EXISTS a -> :0
         LMOVE a b LEFT LEFT -> $-1
         RPOPLPUSH a b -> $-1
         LMOVE b b LEFT RIGHT -> $1 2
         RPOPLPUSH b b -> $1 2
         LMOVE b b LEFT LEFT -> $1 2
         LRANGE b 0 -1 -> *3 $1 2 $1 3 $1 1
         LMOVE a b UP LEFT -> -ERR syntax error
         LMOVE a b LEFT DOWN -> -ERR syntax error
         RPUSH one x -> :1
         EXPIRE one 10 -> :1
         LMOVE one one LEFT RIGHT -> $1 x
         TTL one -> :10
         LMPOP 2 nothing b LEFT COUNT 2 -> *2 $1 b *2 $1 2 $1 3
         LMPOP 2 one b RIGHT -> *2 $3 one *1 $1 x
         LMPOP 2 one nothing RIGHT -> *-1
         LMPOP 0 b LEFT -> -ERR numkeys should be greater than 0
         LMPOP x b LEFT -> -ERR numkeys should be greater than 0
         LMPOP 2 b LEFT -> -ERR syntax error
         LMPOP 9223372036854775807 b LEFT -> -ERR syntax error
         LMPOP 1 b UP -> -ERR syntax error
         LMPOP 1 b LEFT COUNT -> -ERR syntax error
         LMPOP 1 b LEFT COUNT 0 -> -ERR count should be greater than 0
         LMPOP 1 b LEFT COUNT 1 COUNT 1 -> -ERR syntax error",
    );
}

#[test]
fn other_values_are_no_lists() {
    let mut leader = Leader::new();
    check_in(&mut leader, "SET k v -> +OK\nRPUSH l a -> :1");
    for line in [
        "LPUSH k a",
        "LPUSHX k a",
        "LPOP k",
        "RPOP k 0",
        "LLEN k",
        "LRANGE k 0 1",
        "LINDEX k x",
        "LSET k x a",
        "LINSERT k BEFORE a b",
        "LREM k 0 a",
        "LTRIM k 1 0",
        "LPOS k a",
        "LMOVE k l LEFT LEFT",
        "RPOPLPUSH l k",
        "LMPOP 2 k l LEFT",
        "GET l",
    ] {
        assert_eq!(leader.line(line), WRONG_TYPE, "{line}");
    }
    check_in(&mut leader, "RPOPLPUSH nothing k -> $-1\nLRANGE l 0 -1 -> *1 $1 a\nGET k -> $1 v");
}

/// Applies a line to the model. Returns its reply.
fn expected(words: &[&str], list: &mut Vec<String>) -> String {
    let array = |elements: &[String]| {
        let bulks = elements.iter().map(|element| format!(" ${} {element}", element.len()));
        format!("*{}{}", elements.len(), bulks.collect::<String>())
    };
    let number = |at: usize| words[at].parse::<usize>().expect("the test writes numbers");
    match words[0] {
        "RPUSH" => {
            list.extend(words[2..].iter().map(ToString::to_string));
            format!(":{}", list.len())
        }
        "LPUSH" => {
            words[2..].iter().for_each(|word| list.insert(0, word.to_string()));
            format!(":{}", list.len())
        }
        "LRANGE" => array(&list[number(2).min(list.len())..(number(3) + 1).min(list.len())]),
        "LPOP" | "RPOP" if list.is_empty() => "*-1".to_string(),
        "LPOP" => array(&list.drain(..number(2).min(list.len())).collect::<Vec<_>>()),
        "RPOP" => {
            let from = list.len().saturating_sub(number(2));
            array(&list.drain(from..).rev().collect::<Vec<_>>())
        }
        "LREM" => {
            let before = list.len();
            let mut left = words[2].parse::<i64>().expect("a number");
            let from_end = words[2] < "0";
            if from_end {
                list.reverse();
            }
            left = if left == 0 { i64::MAX } else { left.abs() };
            list.retain(|element| {
                let goes = element == words[3] && left > 0;
                left -= i64::from(goes);
                !goes
            });
            if from_end {
                list.reverse();
            }
            format!(":{}", before - list.len())
        }
        "LTRIM" => {
            let start = number(2).min(list.len());
            let end = (number(3) + 1).min(list.len());
            *list = if start < end { list[start..end].to_vec() } else { Vec::new() };
            "+OK".to_string()
        }
        name => panic!("the model does not know {name}"),
    }
}

#[test]
fn long_lists_do_what_short_ones_do() {
    let mut rng = Rng::new(Seed::from_number(1), 0);
    let mut leader = Leader::new();
    let mut list = Vec::new();
    let mut longest = 0;
    for step in 0..3000 {
        let mut number = |max: u64| rng.up_to(max).to_string();
        let start = number(9);
        let count = number(20);
        let end = number(2000);
        let elements: Vec<String> =
            (0..30).map(|_| "x".repeat(number(9).len() + 2) + &number(9)).collect();
        let removed = (number(8).parse::<i64>().expect("a number") - 4).to_string();
        let pushed = elements.iter().map(String::as_str);
        let words: Vec<&str> = match number(12).as_str() {
            "0" | "1" | "2" => ["RPUSH", "l"].into_iter().chain(pushed).collect(),
            "3" | "4" | "5" => ["LPUSH", "l"].into_iter().chain(pushed).collect(),
            "6" => vec!["LPOP", "l", &count],
            "7" => vec!["RPOP", "l", &count],
            "8" | "9" => vec!["LREM", "l", &removed, &elements[0]],
            "10" => vec!["LTRIM", "l", &start, &end],
            _ => vec!["LRANGE", "l", &start, &end],
        };
        let reply = expected(&words, &mut list);
        let parts: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        assert_eq!(leader.run(&parts), reply, "step {step}: {words:?}");
        leader.store.check();
        longest = longest.max(list.len());
    }
    assert!(longest > 1000, "the list was in a tree: {longest}");
}
