//! JSON documents. Logs replay by these replies, so none of them may change.

use super::*;
use crate::command::Collected;
use crate::command::transaction::EXEC;

#[test]
fn set_finds_a_place_or_changes_nothing() {
    check_story(
        r#"JSON.SET d $.a 1 -> -ERR new objects must be created at the root
         JSON.SET d $ {} XX -> $-1
         JSON.SET d . {"a":[1,2],"b":{"a":3}} NX -> +OK
         JSON.SET d $ 1 NX -> $-1
         JSON.SET d $.c 4 XX -> $-1
         JSON.SET d $.a 4 NX -> $-1
         JSON.SET d $.x.y 4 -> $-1
         JSON.SET d $.a.y 4 -> $-1
         JSON.SET d $.a[2] 4 -> -ERR array index out of range
         JSON.SET d $.*.y 4 -> -ERR wrong static path
         JSON.SET d $ 1 XX XX -> -ERR syntax error
         JSON.SET d $ [ -> -ERR invalid JSON at offset 1: expected a value
         JSON.SET d $[ 1 -> -ERR invalid path at offset 2: expected an index, or a name in quotes
         JSON.GET d -> $23 {"a":[1,2],"b":{"a":3}}
         PEXPIRE d 500 -> :1
         JSON.SET d b.c 1e1 -> +OK
         JSON.SET d $..a 0 XX -> +OK
         JSON.GET d -> $28 {"a":0,"b":{"a":0,"c":10.0}}
         JSON.MERGE d $ {"a":null,"b":{"a":{"x":null}},"e":5} -> +OK
         JSON.MERGE d $.f [] -> +OK
         JSON.GET d -> $36 {"b":{"a":{},"c":10.0},"e":5,"f":[]}
         JSON.SET d $ 2 -> +OK
         PTTL d -> :500
         TYPE d -> +ReJSON-RL
         SET s 1 -> +OK
         JSON.SET s $ 1 -> -WRONGTYPE Operation against a key holding the wrong kind of value
         JSON.GET s -> -WRONGTYPE Operation against a key holding the wrong kind of value"#,
    );
}

#[test]
fn several_keys_and_paths() {
    check_story(
        r#"JSON.MSET a $ {} b $ [1] a $.n 2 -> +OK
         JSON.MSET a $.n 3 b $.x.y 1 -> -ERR Path '$.x.y' does not exist
         JSON.MSET a $.n 3 c $.n 1 -> -ERR new objects must be created at the root
         JSON.MSET a $.n 3 b -> -ERR wrong number of arguments for 'json.mset' command
         SET s 1 -> +OK
         JSON.MGET a b c s $.n -> *4 $3 [2] $2 [] $-1 $-1
         JSON.MGET a b n -> *2 $1 2 $-1
         JSON.GET a n . n -> $19 {"n":2,".":{"n":2}}
         JSON.GET a n $["x"] -> $23 {"n":[2],"$[\"x\"]":[]}
         JSON.GET a n n -> $7 {"n":2}
         JSON.GET a n x -> -ERR Path 'x' does not exist
         JSON.GET a $ INDENT - NEWLINE / SPACE _ -> $18 [/-{/--"n":_2/-}/]
         JSON.GET a INDENT -> -ERR syntax error
         JSON.GET a FORMAT EXPAND $ -> -ERR the option FORMAT is not supported
         JSON.GET a format -> -ERR Path 'format' does not exist
         JSON.GET c $ -> $-1"#,
    );
}

#[test]
fn arrays() {
    check_story(
        r#"JSON.SET d $ [[],[1],0] -> +OK
         JSON.ARRAPPEND d $[*] 2 3 -> *3 :2 :3 $-1
         JSON.ARRINSERT d [*] -2 {"a":1,"b":2} -> :4
         JSON.ARRINSERT d $[1,0] 4 9 -> -ERR index out of bounds
         JSON.ARRINSERT d [2] 0 9 -> -ERR Path '[2]' does not exist or not an array
         JSON.ARRINDEX d $[*] {"b":2,"a":1} -> *3 :0 :1 $-1
         JSON.ARRINDEX d [1] 3 0 -1 -> :-1
         JSON.ARRINDEX d [1] 3 -1 99 -> :3
         JSON.ARRINDEX d [2] 3 -> -WRONGTYPE wrong type of path value - expected array but found integer
         JSON.ARRTRIM d $[*] -2 9223372036854775807 -> *3 :2 :2 $-1
         JSON.ARRPOP d $[0,0] -9 -> *2 $1 2 $1 2
         JSON.ARRLEN d $[*] -> *3 :1 :2 $-1
         JSON.ARRTRIM d [1] 1 0 -> :0
         JSON.ARRPOP d [1] -> $-1
         JSON.ARRPOP d . 9 -> $1 0
         JSON.GET d -> $8 [[3],[]]
         JSON.ARRAPPEND d $..* 4 -> *3 :2 :1 $-1
         JSON.GET d -> $11 [[3,4],[4]]
         JSON.ARRPOP e -> -ERR could not perform this operation on a key that doesn't exist"#,
    );
}

#[test]
fn paths_and_trims_are_those_of_redis_but_earlier_logs_replay_as_they_ran() {
    let start = r#"JSON.SET d $ {"c++":1,"log":[1,2,3],"none":[]} -> +OK"#;
    check_story(&format!(
        "{start}
         JSON.SET d $.c++ 2 -> +OK
         JSON.GET d $.log[-5] -> $3 [1]
         JSON.DEL d $.none[-5] -> :0
         JSON.DEL d $.log[-5] -> :1
         JSON.ARRTRIM d $.log 0 -4 -> *1 :1
         JSON.ARRTRIM d $.none 0 -4 -> *1 :0
         JSON.GET d log -> $3 [2]"
    ));
    let story = format!(
        "{start}
         JSON.SET d $.c++ 2 -> -ERR invalid path at offset 3: expected '.' or '['
         JSON.GET d $.log[-5] -> $2 []
         JSON.DEL d $[?(@=~$.p)] -> -ERR invalid path at offset 7: regular expressions (=~) are not supported
         JSON.DEL d $.log[-5] -> :0
         JSON.ARRTRIM d $.log 0 -4 -> *1 :0"
    );
    check_in(&mut Leader { level: Level::RELEASE_0_7, ..Leader::new() }, &story);
}

#[test]
fn a_transaction_keeps_the_edition_of_its_commands() {
    for (level, expected) in [(Level::RELEASE_0_7, "*1 :0"), (Level::RELEASE_0_8, "*1 :1")] {
        let mut leader = Leader::new();
        leader.line("JSON.SET d $ [1,2]");
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &words_of("JSON.DEL d $[-5]"));
        let exec = Collected::of(Keyspace(0), &args, level).finish();
        let words: Vec<_> = buffer.decode(&exec).expect("it is whole").iter().collect();
        let mut op = Vec::new();
        let mut places = ArgsBuffer::default();
        encode(EXEC.spec(), Keyspace(0), &places.compose(&mut bytes, &words), &mut op);
        let visited = &Cell::new(0);
        let applying =
            Applying { now: WallTime(1000), version: Version(9), steps: usize::MAX, visited };
        let reply = carry_out(&op, applying, &mut leader.store);
        assert_eq!(String::from_utf8_lossy(&reply).trim_end().replace("\r\n", " "), expected);
    }
}

#[test]
fn scalars() {
    check_story(
        r#"JSON.SET d $ [1,0.5,"\u00e9",true,9223372036854775807] -> +OK
         JSON.NUMINCRBY d $[*] 1 -> -ERR result is not a number: it overflows
         JSON.NUMINCRBY d $[:3] 2 -> $12 [3,2.5,null]
         JSON.NUMMULTBY d [:3] 2 -> $3 5.0
         JSON.NUMMULTBY d [1] 1e308 -> -ERR result is not a number: it overflows
         JSON.NUMINCRBY d [2] 1 -> -ERR Path '[2]' does not exist or not a number
         JSON.NUMINCRBY d [0] "1" -> -WRONGTYPE wrong type of path value - expected number but found string
         JSON.STRAPPEND d $[1:3] "\t" -> *2 $-1 :3
         JSON.STRAPPEND d "x" -> -ERR Path '.' does not exist or not a string
         JSON.STRLEN d [2] -> :3
         JSON.TOGGLE d [3] -> $5 false
         JSON.TOGGLE d $[2:4] -> *2 $-1 :1
         JSON.TOGGLE d [0] -> -ERR Path '[0]' does not exist or not a bool
         JSON.TYPE d $[:4] -> *4 $7 integer $6 number $6 string $7 boolean
         JSON.RESP d $[0,1,3] -> *3 :6 $1 5 +true
         JSON.SET zero $ -0.0 -> +OK
         JSON.RESP zero -> $2 -0
         JSON.GET d -> $39 [6,5.0,"é\t",true,9223372036854775807]"#,
    );
}

#[test]
fn objects_and_removals() {
    check_story(
        r#"JSON.SET d $ {"a":{"a":1},"b":[],"c":0,"d\"":2} -> +OK
         JSON.OBJKEYS d -> *4 $1 a $1 b $1 c $2 d"
         JSON.OBJLEN d $.* -> *4 :1 $-1 $-1 $-1
         JSON.RESP d a -> *3 +{ $1 a :1
         JSON.DEBUG MEMORY d $.a -> *1 :7
         JSON.DEBUG MEMORY e -> :0
         JSON.OBJLEN d . . -> -ERR wrong number of arguments for 'json.objlen' command
         JSON.CLEAR d $..* -> :2
         JSON.SET d $.a.a 1 -> +OK
         JSON.DEL d $..a -> :1
         JSON.GET d -> $22 {"b":[],"c":0,"d\"":0}
         JSON.FORGET d $.* -> :3
         JSON.GET d -> $2 {}
         JSON.DEL d -> :1
         JSON.DEL d -> :0"#,
    );
}

fn nested(levels: usize) -> String {
    "[".repeat(levels) + &"]".repeat(levels)
}

#[test]
fn a_command_beyond_a_limit_changes_nothing() {
    let [deepest, resp_max] = [128, 24].map(nested);
    let name = "n".repeat(40_000);
    let too_deep = "-ERR the document would have more than 128 levels";
    check_story(&format!(
        "JSON.SET d $ [{{}}] -> +OK
         JSON.SET d $[0] {deepest} -> {too_deep}
         JSON.SET d $[0].a {deepest} -> {too_deep}
         JSON.MERGE d $[0] {deepest} -> {too_deep}
         JSON.ARRAPPEND d $ {deepest} -> {too_deep}
         JSON.GET d {name} {name}s -> -ERR the paths are longer than 64 KB together
         JSON.DEL d {name}{name} -> -ERR invalid path at offset 65536: it is longer than 64 KB
         JSON.GET d -> $4 [{{}}]
         JSON.SET d $[0] {resp_max} -> +OK
         JSON.RESP d -> -ERR JSON.RESP returns at most 24 levels: use JSON.GET
         JSON.RESP d [0] -> {}*1 +[
         JSON.SET d $ {deepest} -> +OK
         JSON.DEL d $..*..*..*..*..*..*.x -> -ERR the path visits the document too many times",
        "*2 +[ ".repeat(23)
    ));
}

/// A leader with a document of this many rows.
fn with_rows(rows: usize) -> Leader {
    let mut leader = Leader::new();
    let text = format!("[{}0]", r#"{"id":7,"tags":["a","b"]},"#.repeat(rows));
    assert_eq!(leader.line(&format!("JSON.SET d $ {text}")), "+OK");
    leader
}

/// Applies the leader's last write again. Returns the items that it has visited, unless it is long.
fn items_of_last(leader: &mut Leader, steps: usize) -> Option<usize> {
    let visited = &Cell::new(0);
    let now = WallTime(leader.log);
    let applying = Applying { now, version: Version(99), steps, visited };
    let buffer = &mut ArgsBuffer::default();
    let applied = apply(&leader.op, applying, &mut leader.store, buffer, &mut Reply::nowhere());
    matches!(applied, Ok(Applied::Whole(_))).then(|| visited.get())
}

#[test]
fn a_write_counts_its_path_except_in_the_earlier_edition() {
    let lines =
        ["JSON.SET d $[0].id 1", "JSON.NUMINCRBY d $..id 1", "JSON.MERGE d $[*] {\"id\":1}"];
    for (level, expected) in [
        (Level::RELEASE_0_7, [[7, 393, 252], [64, 3921, 2515]]),
        (Level::RELEASE_0_8, [[2, 394, 277], [2, 3931, 2759]]),
    ] {
        let items = [1_000, 10_000].map(|rows| {
            lines.map(|line| {
                let mut leader = Leader { level, ..with_rows(rows) };
                leader.line(line);
                items_of_last(&mut leader, usize::MAX).expect("it has all the time")
            })
        });
        assert_eq!(items, expected);
    }
}

#[test]
fn a_costly_path_leaves_the_turn_also_in_a_transaction() {
    let mut leader = with_rows(10_000);
    let mut collected = Collected::default();
    let mut buffer = ArgsBuffer::default();
    for line in ["INCR n", "JSON.NUMINCRBY d ..id 1"] {
        collected.add(Keyspace(0), &buffer.compose(&mut Vec::new(), &words_of(line)));
    }
    let exec = collected.finish();
    let exec: Vec<_> = buffer.decode(&exec).expect("it was just encoded").iter().collect();
    for words in [words_of("JSON.NUMINCRBY d ..id 1"), exec] {
        leader.run(&words);
        let before = leader.store.digest();
        assert_eq!(items_of_last(&mut leader, 256), None);
        assert_eq!(leader.store.digest(), before);
    }
}

#[test]
fn a_document_adds_to_the_limit_once_except_in_the_earlier_edition() {
    let text = format!(r#"["{}",0]"#, "x".repeat(1 << 20));
    // The filter reads the long string.
    let write = format!("JSON.MSET{}", r#" d $[?(@>"y"||@>=0)] 1"#.repeat(200));
    let read = format!(r#"JSON.MGET{} .[?(@>"y"||@>=0)]"#, " d".repeat(200));
    let too_long = "-ERR the path visits the document too many times";
    let all = format!("*200{}", " $1 1".repeat(200));
    for (level, expected) in [
        (Level::RELEASE_0_7, ["+OK", "$1 1", &all]),
        (Level::RELEASE_0_8, [too_long, "$1 0", too_long]),
    ] {
        let mut leader = Leader { level, ..Leader::new() };
        leader.line(&format!("JSON.SET d $ {text}"));
        assert_eq!([&write, "JSON.GET d [1]", &read].map(|line| leader.line(line)), expected);
    }
}

#[test]
fn a_script_counts_more_items_for_a_write_except_in_the_earlier_edition() {
    for (name, level, expected) in [
        ("json.set", Level::RELEASE_0_7, [0, 10]),
        ("json.set", Level::RELEASE_0_8, [16, 96]),
        ("set", Level::RELEASE_0_8, [0, 10]),
    ] {
        let spec = crate::command::lookup(name.as_bytes()).expect("it is a command").at(level);
        assert_eq!([0, 10].map(|visited| spec.items_in_script(visited)), expected, "{name}");
    }
}
