//! CHANGES, from places that are remembered or forgotten.

use alloc::format;

use crate::command::tests::{Leader, REMEMBERED, check_in, check_story};

#[test]
fn changes_come_from_any_place_and_those_of_one_write_together() {
    check_story(
        "CHANGES 1 $ -> *2 :0 *0
         SET a 1 -> +OK
         MSET b 2 ab 3 -> +OK
         PEXPIRE a 500 -> :1
         DEL b none -> :1
         CHANGES 1 1 COUNT 1 -> *2 :2 *2 *5 :2 $3 set $1 b $1 2 :-1 *5 :2 $3 set $2 ab $1 3 :-1
         CHANGES 1 2 -> *2 :4 *2 *5 :3 $6 expiry $1 a $-1 :1500 *5 :4 $7 removed $1 b $-1 :-1
         CHANGES 1 0 MATCH ab -> *2 :4 *1 *5 :2 $3 set $2 ab $1 3 :-1
         CHANGES 1 4 -> *2 :4 *0
         CHANGES 1 9 -> *2 :9 *0
         CHANGES 1 $ -> *2 :4 *0
         FLUSHDB -> +OK
         CHANGES 1 4 MATCH x* -> *2 :5 *1 *5 :5 $7 cleared $0  $-1 :-1
         CHANGES 1 -1 -> -ERR invalid place
         CHANGES 1 x -> -ERR invalid place
         CHANGES 1 4 COUNT 0 -> -ERR syntax error
         CHANGES 1 4 TYPE string -> -ERR syntax error
         CHANGES 1 4 MATCH -> -ERR syntax error",
    );
}

#[test]
fn a_part_that_creates_its_string_is_one_change() {
    check_story(
        "SETRANGE a 0 xy -> :2
         BITFIELD b SET u8 0 122 -> *1 :0
         CHANGES 1 0 -> *2 :2 *2 *5 :1 $3 set $1 a $2 xy :-1 *5 :2 $3 set $1 b $1 z :-1",
    );
}

#[test]
fn forgotten_changes_are_an_error() {
    let mut leader = Leader::new();
    for number in 0..200 {
        leader.line(&format!("SET key:{number} {}", "x".repeat(100)));
    }
    let from = leader.store.changes().before().0;
    assert!((100..200).contains(&from), "some are forgotten, and some are not: {from}");
    let text =
        format!("CHANGES 1 0 -> -GONE changes after 0 are not remembered, only those after {from}");
    check_in(&mut leader, &text);
    assert!(
        leader.line(&format!("CHANGES 1 {from}")).starts_with(&format!("*2 :200 *{}", 200 - from))
    );
    // A change of a large value comes without the value. A change of a large key ends the history.
    leader.line(&format!("SET large {}", "x".repeat(REMEMBERED / 8)));
    check_in(&mut leader, "CHANGES 1 200 -> *2 :201 *1 *5 :201 $3 set $5 large $-1 :-1");
    leader.line(&format!("SET {} x", "k".repeat(REMEMBERED / 8)));
    check_in(
        &mut leader,
        "CHANGES 1 201 -> -GONE changes after 201 are not remembered, only those after 202
         CHANGES 1 202 -> *2 :202 *0",
    );
}
