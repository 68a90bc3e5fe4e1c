//! Histories with the classic anomalies, and their correct twins.

use super::Form::{Multi, Plain, Script, Watch, Watched};
use super::Step::{Blpop, Fail, Mset, Read, Write};
use super::*;

/// The connection, when it is sent and answered, and the lines of the reply if there is one.
type Line<'a> = (u64, [u64; 2], Form, &'a [Step], &'a str);

fn history(lines: &[Line<'_>]) -> StrictlySerializable {
    let mut checker = StrictlySerializable::default();
    let family = checker.open_family();
    for &(connection, [sent, ended], form, steps, reply) in lines {
        let id = checker.sent(Moment(sent), (connection, family), form, steps);
        if !reply.is_empty() {
            let reply = format!("{reply} ").replace(' ', "\r\n").replace('_', " ");
            let are_apart = |keys: &[String]| keys.iter().any(|key| *key != keys[0]);
            checker.replied(Moment(ended), id, reply.as_bytes(), are_apart).expect("it is usual");
        }
    }
    checker
}

fn passes(lines: &[Line<'_>]) -> bool {
    history(lines).judge(0, &Losses::default()).is_ok()
}

#[test]
fn a_transaction_shows_whole_and_as_its_reply_says() {
    let none = "*2 $-1 $-1";
    let half = "*2 $1 7 $-1";
    let both = "*2 $1 7 $1 7";
    for (ended, reply, allowed) in [
        (9, "*1 +OK", [true, false, true]),
        (2, "*1 +OK", [false, false, true]),
        (9, "-TRYAGAIN", [true, false, false]),
        (2, "", [true, false, true]),
    ] {
        let write: Line<'_> = (1, [1, ended], Multi, &[Mset(0, 1, 7)], reply);
        let check = |seen| passes(&[write, (2, [3, 4], Multi, &[Read(0), Read(1)], seen)]);
        assert_eq!([none, half, both].map(check), allowed, "{reply}");
    }
}

#[test]
fn write_skew_is_reported() {
    let first: Line<'_> = (1, [1, 9], Script, &[Read(0), Write(1, 7)], "*2 $-1 +OK");
    let check = |seen| passes(&[first, (2, [1, 9], Multi, &[Read(1), Write(0, 8)], seen)]);
    assert_eq!(["*2 $1 7 +OK", "*2 $-1 +OK"].map(check), [true, false]);
}

#[test]
fn a_change_of_a_watched_key_aborts() {
    let check = |(key, reply)| {
        passes(&[
            (1, [1, 2], Watch(0), &[], "+OK"),
            (1, [1, 2], Watch(1), &[], "+OK"),
            (2, [3, 4], Plain, &[Write(key, 7)], "+OK"),
            (1, [5, 6], Watched([0, 1]), &[Write(0, 8)], reply),
        ])
    };
    assert_eq!([(2, "*1 +OK"), (1, "*-1"), (1, "*1 +OK")].map(check), [true, true, false]);
    assert!(!check((2, "*-1")), "no watched key was written");
}

#[test]
fn a_failed_script_keeps_only_its_earlier_writes() {
    let script: Line<'_> =
        (1, [1, 2], Script, &[Write(0, 7), Fail(3), Write(0, 8)], "-ERR_no_such_key");
    let check = |seen| passes(&[script, (2, [3, 4], Plain, &[Read(0)], seen)]);
    assert_eq!(["$1 7", "$1 8", "$-1"].map(check), [true, false, false]);
}

#[test]
fn a_pipeline_keeps_its_order() {
    let write: Line<'_> = (1, [1, 2], Multi, &[Mset(0, 1, 7)], "*1 +OK");
    let check = |connection| passes(&[write, (connection, [1, 2], Plain, &[Read(0)], "$-1")]);
    assert_eq!([2, 1].map(check), [true, false]);
}

#[test]
fn only_an_undelivered_element_returns() {
    let check = |reply| {
        passes(&[
            (1, [1, 2], Plain, &[Write(4, 7)], ":1"),
            (2, [3, 4], Plain, &[Blpop(3, 4)], reply),
            (1, [5, 6], Plain, &[Read(4)], "*0"),
            (1, [7, 8], Plain, &[Read(4)], "*1 $1 7"),
        ])
    };
    assert_eq!(["", "*2 $8 cross0:4 $1 7"].map(check), [true, false]);
}

#[test]
fn a_backup_holds_no_half_transaction() {
    let check = |keys: usize| {
        let mut checker = history(&[(1, [1, 9], Multi, &[Mset(0, 1, 7)], "*1 +OK")]);
        let backup = BackedUp((0..keys).map(|key| ((0, key), vec![7])).collect());
        checker.backed_up(&backup, [Moment(2), Moment(3)]);
        checker.judge(0, &Losses::default()).is_ok()
    };
    assert_eq!([0, 1, 2].map(check), [true, false, true]);
}
