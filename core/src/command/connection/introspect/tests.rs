//! Rows with keys behind a count or a word, described as Redis 7.4 does.

use alloc::string::String;
use alloc::vec::Vec;

use super::*;
use crate::command::spec::access::{ACCESS, OW, RO, RW, UPDATE};
use crate::command::spec::category::{LIST, SCRIPTING, SORTEDSET, STREAM};
use crate::command::spec::flag::{BLOCKING, DENYOOM, NO_MANDATORY_KEYS, READONLY, WRITE};
use crate::resp::Proto;
use crate::rng::{Rng, Seed};

const fn command(name: &'static str, arity: i8, flags: u32, keys: &'static [KeySpec]) -> Spec {
    Spec::new(name, arity, Run::Engine, flags).keys(keys)
}

/// SORT's STORE, which may also be the pattern behind BY or GET.
fn stored(args: &Args<'_>) -> Option<usize> {
    let mut at = 2;
    let mut found = None;
    while let Some(word) = args.get(at) {
        match word {
            b"store" => (at, found) = (at + 2, Some(at + 1)),
            b"by" | b"get" => at += 2,
            _ => at += 1,
        }
    }
    found
}

const ROWS: &[Spec] = &[
    command(
        "eval",
        -3,
        NO_MANDATORY_KEYS,
        &[KeySpec::new(Places::Counted(2), RW | ACCESS | UPDATE)],
    )
    .categories(SCRIPTING),
    command("lmpop", -4, WRITE, &[KeySpec::new(Places::Counted(1), RW | ACCESS | access::DELETE)])
        .categories(LIST),
    command(
        "sort",
        -2,
        WRITE | DENYOOM,
        &[KeySpec::one(1, RO | ACCESS), KeySpec::new(Places::Found(stored), OW | UPDATE)],
    ),
    command(
        "xread",
        -4,
        READONLY | BLOCKING,
        &[KeySpec::new(Places::HalfBehind("STREAMS", 1), RO | ACCESS)],
    )
    .categories(STREAM),
    command(
        "zunionstore",
        -4,
        WRITE | DENYOOM,
        &[KeySpec::one(1, OW | UPDATE), KeySpec::new(Places::Counted(2), RO | ACCESS)],
    )
    .categories(SORTEDSET),
];

/// The words of a reply, and the lengths of its lists.
fn shown(put: impl FnOnce(&mut Reply<'_>)) -> String {
    let mut out = Vec::new();
    put(&mut Reply::new(&mut out, Proto::Resp2));
    let text = String::from_utf8(out).expect("text");
    let lines: Vec<&str> = text.split("\r\n").filter(|line| !line.starts_with('$')).collect();
    lines.join(" ")
}

fn row_of(name: &[u8]) -> &'static Spec {
    ROWS.iter().find(|row| row.name.as_bytes() == name).expect("it is above")
}

/// Checks COMMAND GETKEYSANDFLAGS.
fn check(line: &str, wanted: &str) {
    let parts: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let args = buffer.compose(&mut bytes, &parts);
    let found = shown(|reply| keys_of(row_of(parts[0]), true, &args, reply));
    assert_eq!(found.trim_end(), wanted, "{line}");
}

#[test]
fn keys_behind_a_count_or_a_word_are_found() {
    const INVALID: &str = "-ERR Invalid arguments specified for command";
    check("lmpop 1 k left", "*1 *2 k *3 +RW +access +delete");
    check("lmpop 2 a b left", "*2 *2 a *3 +RW +access +delete *2 b *3 +RW +access +delete");
    for count in ["0", "-1", "4", "x", "+1", "01", "9223372036854775807", "99999999999999999999"] {
        check(&alloc::format!("lmpop {count} a b left"), INVALID);
        check(&alloc::format!("zunionstore d {count} a b c"), INVALID);
        check(&alloc::format!("eval x {count} a b c"), "*0");
    }
    check("zunionstore d 1 k", "*2 *2 d *2 +OW +update *2 k *2 +RO +access");
    check("eval x 1 k a", "*1 *2 k *3 +RW +access +update");
    check("xread count 1 Streams a b 0 0", "*2 *2 a *2 +RO +access *2 b *2 +RO +access");
    check("xread streams a b 0", "*1 *2 a *2 +RO +access");
    check("xread count 1 streams", INVALID);
    check("xread count 1 a 0", INVALID);
    check("sort k", "*1 *2 k *2 +RO +access");
    check("sort k by store store d", "*2 *2 k *2 +RO +access *2 d *2 +OW +update");
    check("sort k store", "*1 *2 k *2 +RO +access");
}

#[test]
fn no_arguments_lead_past_the_end() {
    let words: [&[u8]; 8] = [b"0", b"1", b"2", b"3", b"-1", b"streams", b"store", b"by"];
    let mut rng = Rng::new(Seed::from_number(1), 0);
    for _ in 0..20_000 {
        let spec = ROWS[rng.up_to(ROWS.len() as u64 - 1) as usize];
        let count = rng.between(spec.arity.unsigned_abs().into(), 8);
        let word = |_| words[rng.up_to(words.len() as u64 - 1) as usize];
        let parts: Vec<&[u8]> = (0..count).map(word).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &parts);
        let found: Vec<usize> = spec.keys_in(&args).map(|(at, _)| at).collect();
        assert!(found.iter().all(|at| (1..args.len()).contains(at)), "{} {parts:?}", spec.name);
    }
}

#[test]
fn rows_say_where_such_keys_are() {
    let check = |name: &[u8], wanted: &str| {
        assert_eq!(shown(|reply| row(row_of(name), reply)).trim_end(), wanted);
    };
    check(
        b"zunionstore",
        "*10 zunionstore :-4 *3 +write +denyoom +movablekeys :1 :1 :1 *3 +@write +@sortedset \
         +@slow *0 *2 *6 flags *2 +OW +update begin_search *4 type index spec *2 index :1 \
         find_keys *4 type range spec *6 lastkey :0 keystep :1 limit :0 *6 flags *2 +RO +access \
         begin_search *4 type index spec *2 index :2 find_keys *4 type keynum spec *6 \
         keynumidx :0 firstkey :1 keystep :1 *0",
    );
    check(
        b"xread",
        "*10 xread :-4 *3 +readonly +blocking +movablekeys :0 :0 :0 *4 +@read +@stream +@slow \
         +@blocking *0 *1 *6 flags *2 +RO +access begin_search *4 type keyword spec *4 keyword \
         STREAMS startfrom :1 find_keys *4 type range spec *6 lastkey :-1 keystep :1 limit :2 *0",
    );
    check(
        b"sort",
        "*10 sort :-2 *3 +write +denyoom +movablekeys :1 :1 :1 *2 +@write +@slow *0 *2 *6 flags *2 \
         +RO +access begin_search *4 type index spec *2 index :1 find_keys *4 type range spec *6 \
         lastkey :0 keystep :1 limit :0 *6 flags *2 +OW +update begin_search *4 type unknown \
         spec *0 find_keys *4 type unknown spec *0 *0",
    );
}
