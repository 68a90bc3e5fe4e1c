//! JSON documents across partitions, in scripts, and with the state of a connection.

use crate::three_nodes::channels::speaking;
use crate::three_nodes::three::{MS, Three};

/// Runs lines of `command -> replies` at a node. A `~` stands for a space within a word.
fn check(three: &mut Three, at: usize, story: &str) {
    for line in story.lines().map(str::trim) {
        let (command, wanted) = line.split_once(" -> ").unwrap();
        let words: Vec<_> = command.split(' ').map(|word| word.replace('~', " ")).collect();
        three.command(at, &words.iter().map(String::as_str).collect::<Vec<_>>());
        three.run(200 * MS);
        assert_eq!(three.replies(at).trim_end().replace("\r\n", " "), wanted, "{command}");
    }
}

#[test]
fn several_documents_change_together_or_not_at_all() {
    for partitions in [1, 16] {
        let mut three = Three::new(partitions);
        three.run(5_000 * MS);
        check(
            &mut three,
            1,
            "JSON.MSET a $ [1] b $ [2] c $ [] a $[0] 3 -> +OK
            SET s text -> +OK
            JSON.MSET a $ 0 b $[5] 0 s $ 0 -> -ERR array index out of range
            JSON.MSET a $ 0 s $ 0 b $[5] 0 -> -WRONGTYPE Operation against a key holding the wrong kind of value
            JSON.MSET a $ 0 b $ } -> -ERR invalid JSON at offset 0: expected a value
            JSON.MGET c b s a none b [0] -> *6 $-1 $1 2 $-1 $1 3 $-1 $1 2
            JSON.MGET a b $x -> -ERR invalid path at offset 1: expected '.' or '['
            MULTI -> +OK
            JSON.ARRAPPEND c $ 4 -> +QUEUED
            JSON.MSET a $[0] 5 none $[0] 5 -> +QUEUED
            JSON.MSET b $[0] 6 c $[0] 7 -> +QUEUED
            JSON.MGET a b c . -> +QUEUED
            EXEC -> *4 *1 :1 -ERR new objects must be created at the root +OK *3 $3 [3] $3 [6] $3 [7]
            EVAL redis.call('JSON.MSET','a','$','8','b','$','9')~return~redis.call('JSON.MGET','b','a','.') 2 a b -> *2 $1 9 $1 8
            EVAL return~redis.pcall('JSON.GET','a','x').err 1 a -> $27 ERR Path 'x' does not exist",
        );
    }
}

#[test]
fn types_and_numbers_are_lists_in_resp3() {
    check(
        &mut speaking(1),
        0,
        "JSON.SET d $ [1,0.5,null] -> +OK
        JSON.NUMINCRBY d $[*] 1 -> *3 :2 ,1.5 _
        JSON.NUMMULTBY d [0] 2 -> *1 :4
        JSON.NUMMULTBY d [7] 2 -> *0
        JSON.TYPE d -> *1 $5 array
        JSON.TYPE d $[2] -> *1 *1 $4 null
        JSON.TYPE none -> *1 _
        JSON.TYPE d $x -> -ERR invalid path at offset 1: expected '.' or '['",
    );
}

#[test]
fn a_tracking_client_hears_of_a_changed_document() {
    let mut three = speaking(4);
    check(&mut three, 0, "JSON.SET d $ [1] -> +OK\nCLIENT TRACKING ON -> +OK");
    for write in ["JSON.ARRAPPEND d . 2 -> :2", "JSON.DEL d -> :1"] {
        check(&mut three, 0, "JSON.GET d [0] -> $1 1");
        check(&mut three, 1, write);
        assert_eq!(three.replies(0), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nd\r\n", "{write}");
    }
}

#[test]
fn rules_on_the_category_and_on_commands_take_effect() {
    check(
        &mut speaking(1),
        0,
        "ACL SETUSER default -@all +@json -json.del +json.set| -> +OK
        JSON.SET d $ 1 -> +OK
        JSON.DEL d -> -NOPERM User default has no permissions to run the 'json.del' command
        GET d -> -NOPERM User default has no permissions to run the 'get' command",
    );
}
