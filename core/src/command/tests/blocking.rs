//! Replies of the commands that wait for an element, as they run in the log.

use alloc::vec::Vec;

use super::{Leader, check_story};
use crate::command::{lookup, put_back, timeout};
use crate::resp::{ArgsBuffer, decode};
use crate::time::Span;

#[test]
fn the_first_key_with_an_element_gives_it() {
    check_story(
        "BLPOP a b 0 -> *-1
         BLMOVE a b LEFT LEFT 0 -> $-1
         BRPOPLPUSH a b 0 -> $-1
         BLMPOP 0 1 a LEFT -> *-1
         BZPOPMIN a 0 -> *-1
         BZMPOP 0 1 a MIN -> *-1
         RPUSH l a b c d e f -> :6
         BLPOP x l 0 -> *2 $1 l $1 a
         BRPOP x l 0 -> *2 $1 l $1 f
         BLMPOP 0 2 x l RIGHT COUNT 2 -> *2 $1 l *2 $1 e $1 d
         BLMOVE l m LEFT RIGHT 0 -> $1 b
         BRPOPLPUSH l m 0 -> $1 c
         LRANGE m 0 -1 -> *2 $1 c $1 b
         EXISTS l -> :0
         ZADD z 1.5 a 2 b 3 c 4 d -> :4
         BZPOPMIN x z 0 -> *3 $1 z $1 a $3 1.5
         BZPOPMAX x z 0 -> *3 $1 z $1 d $1 4
         BZMPOP 0 2 x z MIN COUNT 9 -> *2 $1 z *2 *2 $1 b $1 2 *2 $1 c $1 3
         EXISTS z -> :0",
    );
}

#[test]
fn wrong_arguments_are_refused_before_anything_waits() {
    check_story(
        "SET s 1 -> +OK
         BLPOP s 0 -> -WRONGTYPE Operation against a key holding the wrong kind of value
         BZPOPMIN s 0 -> -WRONGTYPE Operation against a key holding the wrong kind of value
         BLPOP a -1 -> -ERR timeout is negative
         BLPOP a s x -> -ERR timeout is not a float or out of range
         BZPOPMAX a nan -> -ERR timeout is not a float or out of range
         BRPOPLPUSH a b 1e20 -> -ERR timeout is out of range
         BLMOVE a b LEFT X x -> -ERR syntax error
         BLMOVE a b LEFT LEFT x -> -ERR timeout is not a float or out of range
         BLMPOP x 0 a LEFT -> -ERR numkeys should be greater than 0
         BLMPOP x 1 a X -> -ERR syntax error
         BLMPOP x 1 a LEFT -> -ERR timeout is not a float or out of range
         BZMPOP x 1 a MIN -> -ERR timeout is not a float or out of range",
    );
}

#[test]
fn a_timeout_is_in_seconds() {
    for (line, wanted) in [
        ("blpop a 0", None),
        ("blpop a b 1.5", Some(1500)),
        ("blmove a b left left 0.0001", Some(1)),
        ("bzmpop 3 1 a min", Some(3000)),
    ] {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        let spec = lookup(words[0]).expect("it is a command");
        assert_eq!(timeout(spec, &args), Ok(wanted.map(Span::millis)), "{line}");
    }
}

#[test]
fn elements_can_be_put_back() {
    for (fill, command, content) in [
        ("RPUSH l a b c", "BLPOP x l 0", "LRANGE l 0 -1"),
        ("RPUSH l a b c", "BRPOP x l 0", "LRANGE l 0 -1"),
        ("RPUSH l a b c", "BLMPOP 0 2 x l LEFT COUNT 2", "LRANGE l 0 -1"),
        ("RPUSH left a b c", "BLMPOP 0 1 left RIGHT COUNT 2", "LRANGE left 0 -1"),
        ("ZADD z 1 a 2.5 b -inf c", "BZPOPMIN z 0", "ZRANGE z 0 -1 WITHSCORES"),
        ("ZADD z 1 a 2.5 b -inf c", "BZPOPMAX z 0", "ZRANGE z 0 -1 WITHSCORES"),
        ("ZADD z 1 a 2.5 b -inf c", "BZMPOP 0 1 z MAX COUNT 2", "ZRANGE z 0 -1 WITHSCORES"),
    ] {
        let mut leader = Leader::new();
        leader.line(fill);
        let before = leader.line(content);
        let words: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
        let reply = leader.raw(&words);
        assert_ne!(leader.line(content), before, "{command}");
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        let (taken, _) = decode(&reply).expect("it is an answer").expect("it is whole");
        let undo = put_back(&args, taken);
        let undo: Vec<&[u8]> = undo.iter().map(Vec::as_slice).collect();
        leader.raw(&undo);
        assert_eq!(leader.line(content), before, "{command}");
    }
}
