//! Replies of commands on sets.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use super::{Leader, check_in, check_story};

#[test]
fn members_come_and_go() {
    check_story(
        "SADD s a b a -> :2
         SADD s b c -> :1
         SCARD s -> :3
         SISMEMBER s a -> :1
         SISMEMBER s d -> :0
         SMEMBERS s -> *3 $1 a $1 b $1 c
         SSCAN s 0 -> *2 $1 0 *3 $1 a $1 b $1 c
         SSCAN s 0 MATCH [bc] COUNT 1 -> *2 $1 0 *2 $1 b $1 c
         SREM s a d -> :1
         TYPE s -> +set
         GET s -> -WRONGTYPE Operation against a key holding the wrong kind of value
         SREM s b c -> :2
         EXISTS s -> :0
         SMEMBERS s -> *0
         SCARD s -> :0
         SET k v -> +OK
         SADD k a -> -WRONGTYPE Operation against a key holding the wrong kind of value",
    );
}

const WRONG_TYPE: &str = "-WRONGTYPE Operation against a key holding the wrong kind of value";

#[test]
fn several_members_are_looked_up_together() {
    check_story(
        "SADD s a b -> :2
         SMISMEMBER s a c b -> *3 :1 :0 :1
         SMISMEMBER none a b -> *2 :0 :0",
    );
}

#[test]
fn a_member_moves_to_another_set() {
    check_story(
        "SADD s a b -> :2
         SMOVE s t a -> :1
         SMOVE s t a -> :0
         SMOVE s s b -> :1
         SMOVE s s a -> :0
         SMEMBERS t -> *1 $1 a
         SADD t b -> :1
         SMOVE s t b -> :1
         EXISTS s -> :0
         SMEMBERS t -> *2 $1 a $1 b
         SET k v -> +OK
         SMOVE none k a -> :0
         SMOVE t k z -> -WRONGTYPE Operation against a key holding the wrong kind of value
         SMOVE k t a -> -WRONGTYPE Operation against a key holding the wrong kind of value",
    );
}

#[test]
fn random_members_are_popped_or_only_returned() {
    check_story(
        "SADD s a -> :1
         SRANDMEMBER s -> $1 a
         SRANDMEMBER s 0 -> *0
         SRANDMEMBER s 5 -> *1 $1 a
         SRANDMEMBER s -3 -> *3 $1 a $1 a $1 a
         SRANDMEMBER s x -> -ERR value is not an integer or out of range
         SRANDMEMBER s 1 2 -> -ERR syntax error
         SRANDMEMBER s -9223372036854775808 -> -ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807
         SRANDMEMBER s -9223372036854775807 -> -ERR the answer would have more than 256 MB
         SRANDMEMBER none -> $-1
         SRANDMEMBER none -5 -> *0
         SPOP s 0 -> *0
         SPOP s -1 -> -ERR value is out of range, must be positive
         SPOP s x -> -ERR value is out of range, must be positive
         SPOP s 1 2 -> -ERR syntax error
         SPOP s -> $1 a
         EXISTS s -> :0
         SPOP s -> $-1
         SPOP s 2 -> *0
         SADD s a b c -> :3
         SPOP s 5 -> *3 $1 a $1 b $1 c
         EXISTS s -> :0
         SET k v -> +OK
         SPOP k 0 -> -WRONGTYPE Operation against a key holding the wrong kind of value",
    );
}

#[test]
fn sets_are_combined() {
    check_story(
        "SADD a 1 2 3 4 -> :4
         SADD b 5 4 3 -> :3
         SADD c 3 -> :1
         SINTER a b -> *2 $1 4 $1 3
         SINTER a b c -> *1 $1 3
         SINTER a none -> *0
         SUNION b a none -> *5 $1 1 $1 2 $1 3 $1 4 $1 5
         SDIFF a b -> *2 $1 1 $1 2
         SDIFF a none c -> *3 $1 1 $1 2 $1 4
         SDIFF none a -> *0
         SDIFF a a -> *0
         SINTERCARD 2 a b -> :2
         SINTERCARD 2 a b LIMIT 0 -> :2
         SINTERCARD 2 a b LIMIT 5 limit 1 -> :1
         SINTERCARD 1 a b -> -ERR syntax error
         SINTERCARD 1 a LIMIT -> -ERR syntax error
         SINTERCARD 1 a LIMIT -1 -> -ERR LIMIT can't be negative
         SINTERCARD 0 a -> -ERR numkeys should be greater than 0
         SINTERCARD x a -> -ERR numkeys should be greater than 0
         SINTERCARD 2 a -> -ERR Number of keys can't be greater than number of args",
    );
}

#[test]
fn a_result_replaces_its_destination() {
    check_story(
        "SADD a 1 2 3 -> :3
         SADD b 3 4 -> :2
         SET d v PX 500 -> +OK
         SUNIONSTORE d a b -> :4
         SMEMBERS d -> *4 $1 1 $1 2 $1 3 $1 4
         PTTL d -> :-1
         SDIFFSTORE a a b -> :2
         SMEMBERS a -> *2 $1 1 $1 2
         CHANGES 1 4 -> *2 :5 *1 *5 :5 $6 edited $1 a $3 set :-1
         SINTERSTORE a a b -> :0
         EXISTS a -> :0
         SINTERSTORE a none -> :0
         SINTERSTORE d d d -> :4",
    );
}

#[test]
fn another_type_is_refused_before_anything_changes() {
    let mut leader = Leader::new();
    leader.line("SET k v");
    leader.line("SADD s a");
    for command in [
        "SMISMEMBER k a",
        "SRANDMEMBER k 0",
        "SINTER none k",
        "SUNION s k",
        "SDIFF none k",
        "SINTERCARD 2 none k",
        "SINTERSTORE s none k",
        "SUNIONSTORE k s k",
        "SDIFFSTORE s s k",
    ] {
        assert_eq!(leader.line(command), WRONG_TYPE, "{command}");
    }
    check_in(&mut leader, "SMEMBERS s -> *1 $1 a\nGET k -> $1 v");
}

/// The elements of an array.
fn elements(reply: &str) -> Vec<u32> {
    let numbers = reply.split(' ').filter(|word| !word.starts_with(['*', '$']));
    numbers.map(|word| word.parse().expect("the test adds numbers")).collect()
}

#[test]
fn large_sets_behave_as_small_ones() {
    let mut leader = Leader::new();
    let all = |numbers: &mut dyn Iterator<Item = u32>| {
        numbers.map(|number| number.to_string()).collect::<Vec<_>>().join(" ")
    };
    let twos = || (0..3000).step_by(2);
    let threes = || (0..3000).step_by(3);
    leader.line(&format!("SADD two {}", all(&mut twos())));
    leader.line(&format!("SADD three {}", all(&mut threes())));
    leader.line("SADD few 6 7 8 9");
    let mut check = |command: &str, wanted: &mut dyn Iterator<Item = u32>| {
        let wanted: BTreeSet<_> = wanted.collect();
        let found = elements(&leader.line(command));
        assert_eq!(found.len(), wanted.len(), "{command}: no member is there twice");
        assert!(found.into_iter().collect::<BTreeSet<_>>() == wanted, "{command}");
        leader.line(&command.replacen(' ', "STORE to ", 1));
        let stored = elements(&leader.line("SMEMBERS to"));
        assert!(stored.into_iter().collect::<BTreeSet<_>>() == wanted, "{command}");
        leader.store.check();
    };
    check("SINTER two three", &mut (0..3000).step_by(6));
    check("SINTER two few three", &mut [6].into_iter());
    check("SUNION two few three", &mut twos().chain(threes()).chain([7]));
    check("SDIFF two three few", &mut twos().filter(|number| number % 3 > 0 && *number != 8));
    check("SDIFF few two", &mut [7, 9].into_iter());

    let (mut left, mut popped): (BTreeSet<_>, _) = (twos().collect(), Vec::new());
    for command in ["SPOP two 700", "SPOP two", "SPOP two 699"] {
        popped.extend(elements(&leader.line(command)));
        leader.store.check();
    }
    assert!(popped.len() == 1400 && popped.iter().all(|number| left.remove(number)));
    let chosen = elements(&leader.line("SRANDMEMBER two 99"));
    assert_eq!(chosen.iter().filter(|number| left.contains(number)).count(), 99);
    let repeated = elements(&leader.line("SRANDMEMBER two -300"));
    assert!(repeated.len() == 300 && repeated.iter().all(|number| left.contains(number)));
    let rest: BTreeSet<_> = elements(&leader.line("SPOP two 100")).into_iter().collect();
    assert_eq!(rest, left);
    check_in(&mut leader, "EXISTS two -> :0");
}
