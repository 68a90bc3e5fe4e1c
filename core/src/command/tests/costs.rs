//! Walks the table: the row of each write says how far it grows keys, and what it returns.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::Cell;

use super::{Leader, carry_out, words_of};
use crate::command::spec::flag::ADMIN;
use crate::command::{
    Applying, Growth, Quota, Scope, Spec, encode_bounded, encode_quota, every, largest_reply,
    resolve,
};
use crate::ids::{KEYSPACES, Keyspace};
use crate::resp::{Args, ArgsBuffer};
use crate::store::Version;
use crate::time::WallTime;

/// `$` stands for this many letters.
const LARGE: usize = 3_000;
/// The bytes that a write may return without saying so, or store beyond three times its arguments.
/// A stream keeps the name of a consumer that often.
const FEW: usize = 1_000;

/// For each write, arguments with which it stores and returns as much as it can.
const SAMPLES: &str = "APPEND text $, BITFIELD new SET u8 99999 1, BITOP NOT new text, \
    BLMOVE list new LEFT LEFT 0, BLMPOP 0 1 list LEFT, BLPOP list 0, BRPOP list 0, \
    BRPOPLPUSH list new 0, BZMPOP 0 1 sorted MIN, BZPOPMAX sorted 0, BZPOPMIN sorted 0, \
    COPY text new, DECR $, DECRBY $ 1, DEL text, DELEX text, DELIFEQ text $, EXPIRE text 9, \
    EXPIREAT text 9, FLUSHALL, FLUSHDB, GEOADD new 1 1 $, GEORADIUS places 1 1 9 km, \
    GEORADIUS places 1 1 9 km STORE new, GEORADIUSBYMEMBER places m 9 km, \
    GEOSEARCHSTORE new places FROMMEMBER m BYRADIUS 9 km, GETDEL text, GETEX text EX 9, \
    GETSET text x, HDEL hash f, HEXPIRE hash 9 FIELDS 1 f, HEXPIREAT hash 9 FIELDS 1 f, \
    HGETDEL hash FIELDS 1 f, HGETEX hash EX 9 FIELDS 1 f, HINCRBY hash $ 1, \
    HINCRBYFLOAT hash $ 1, HMSET hash $ 1, HPERSIST hash FIELDS 1 f, \
    HPEXPIRE hash 9000 FIELDS 1 f, HPEXPIREAT hash 9000 FIELDS 1 f, HSET hash $ 1, \
    HSETEX hash FIELDS 1 $ 1, HSETNX hash $ 1, INCR $, INCRBY $ 1, INCRBYFLOAT $ 1, \
    JSON.ARRAPPEND doc .rows[*] \"$\", JSON.ARRINSERT doc .rows[*] 0 \"$\", JSON.ARRPOP doc .list, \
    JSON.ARRTRIM doc .list 1 0, JSON.CLEAR doc, JSON.DEL doc .list, JSON.FORGET doc, \
    JSON.MERGE doc .rows[*] \"$\", JSON.MSET doc .rows[*] \"$\", JSON.NUMINCRBY doc .n 0.1, \
    JSON.NUMMULTBY doc .n 1e15, JSON.SET doc .rows[*] \"$\", JSON.STRAPPEND doc .list[*] \"$\", \
    JSON.TOGGLE doc .on, \
    LINSERT list BEFORE $ $, LMOVE list new LEFT LEFT, LMPOP 1 list LEFT, LPOP list, \
    LPUSH list $, LPUSHX list $, LREM list 0 $, LSET list 0 $$, LTRIM list 1 0, MOVE text 1, \
    MSET new $, MSETEX 1 new $, MSETNX new $, PERSIST text, PEXPIRE text 9000, \
    PEXPIREAT text 9000, PFADD $ a, PFMERGE new, PSETEX new 9000 $, RENAME text $, \
    RENAMENX text $, RESTORE new 0 @, RPOP list, RPOPLPUSH list new, RPUSH list $, \
    RPUSHX list $, SADD set $$, SDIFFSTORE new set, SET new $, SET text x GET, SETBIT new 99999 1, \
    SETEX new 9 $, SETNX new $, SETRANGE new 9999 x, SINTERSTORE new set, SMOVE set $ $, \
    SORT list ALPHA, SORT list ALPHA STORE new, SPOP set, SREM set $, SUNIONSTORE new set, \
    SWAPDB 0 1, UNLINK text, XACK stream g 1-1, XACKDEL stream g IDS 1 1-1, XADD stream * f $, \
    XAUTOCLAIM stream g $ 0 0, XAUTOCLAIM stream g c 0 0, XCLAIM stream g $ 0 1-2 FORCE, \
    XCLAIM stream g c 0 1-1, XDEL stream 1-1, XDELEX stream IDS 1 1-1, XGROUP CREATE stream $ 0, \
    XGROUP CREATECONSUMER stream g $, XGROUP DELCONSUMER stream g c, XGROUP DESTROY stream g, \
    XGROUP SETID stream g 0, XNACK stream g FAIL IDS 1 1-2 FORCE, \
    XREADGROUP GROUP g c STREAMS stream >, XSETID stream 9-9, XTRIM stream MAXLEN 0, \
    ZADD sorted 1 $$, ZDIFFSTORE new 1 sorted, ZINCRBY sorted 1 $$, ZINTERSTORE new 1 sorted, \
    ZMPOP 1 sorted MIN, ZPOPMAX sorted, ZPOPMIN sorted, ZRANGESTORE new sorted 0 -1, \
    ZREM sorted $, ZREMRANGEBYLEX sorted - +, ZREMRANGEBYRANK sorted 0 -1, \
    ZREMRANGEBYSCORE sorted 0 9, ZUNIONSTORE new 1 sorted";

/// A key of each type, with a large element.
fn filled() -> Leader {
    let mut leader = Leader::new();
    let lines = "SET text $, RPUSH list $, SADD set $, ZADD sorted 1 $, HSET hash f $, \
        GEOADD places 1 1 m 1 1 $, XADD stream 1-1 f $, XGROUP CREATE stream g 0, \
        XREADGROUP GROUP g c STREAMS stream >, \
        JSON.SET doc . {\"rows\":[[],[],[],[],[],[]],\"list\":[\"$\"],\"n\":1,\"on\":true}";
    let entries = (2..100).map(|id| format!("XADD stream 1-{id} f v"));
    for line in lines.split(", ").map(String::from).chain(entries) {
        assert!(!leader.line(&line.replace('$', &"x".repeat(LARGE))).starts_with('-'), "{line}");
    }
    leader
}

/// The bytes of all names and values.
fn size(leader: &Leader) -> usize {
    let mut sum = 0;
    for keyspace in (0..KEYSPACES).map(Keyspace) {
        leader.store.scan(keyspace, 0, usize::MAX, &mut |name, value| {
            sum += name.len() + value.content.bytes();
        });
    }
    sum
}

/// Visits each sample with a fresh store.
fn each_sample(mut visit: impl FnMut(&str, &'static Spec, &Args<'_>, &mut Leader)) {
    for sample in SAMPLES.split(", ") {
        let mut leader = filled();
        let line = sample.replace('$', &"x".repeat(LARGE));
        let dump = leader.raw(&[b"DUMP", b"text"]);
        let start = dump.iter().position(|byte| *byte == b'\n').expect("it has a length") + 1;
        let payload = &dump[start..dump.len() - 2];
        let words: Vec<_> =
            words_of(&line).into_iter().map(|it| if it == b"@" { payload } else { it }).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        visit(sample, resolve(&args).expect("it is a command"), &args, &mut leader);
    }
}

/// Applies a write with a quota of this many bytes. Returns its reply, and the growth of the keys.
fn write(spec: &Spec, args: &Args<'_>, quota: u64, leader: &mut Leader) -> (Vec<u8>, usize) {
    let mut op = Vec::new();
    let before = size(leader);
    encode_quota(Quota::new(&leader.store, quota), &mut op);
    encode_bounded(spec, Keyspace(0), args, 1 << 20, &mut op);
    let now = WallTime(leader.log);
    let version = Version(1000);
    let visited = &Cell::new(0);
    let applying = Applying { now, version, steps: usize::MAX, visited };
    let reply = carry_out(&op, applying, &mut leader.store);
    (reply, size(leader).saturating_sub(before))
}

#[test]
fn each_write_of_keys_has_a_sample() {
    let mut sampled = BTreeSet::new();
    each_sample(|_, spec, _, _| _ = sampled.insert(spec.name));
    let writes = every().filter(|spec| {
        matches!(spec.scope, Scope::Write | Scope::SplitWrite(_) | Scope::EveryWrite(_))
            && spec.growth != Growth::OfCommands
            && !spec.has(ADMIN)
            && !spec.manages_scripts()
            && !spec.changes_indexes()
    });
    let missing: Vec<_> = writes.map(|it| it.name).filter(|it| !sampled.contains(it)).collect();
    assert_eq!(missing, [""; 0]);
}

#[test]
fn each_write_says_how_far_it_grows_keys_and_what_it_returns() {
    let mut wrong = Vec::new();
    each_sample(|sample, spec, args, leader| {
        let expected = largest_reply(spec, Keyspace(0), args, &leader.store);
        let (reply, grown) = write(spec, args, 1 << 20, leader);
        let usual = 3 * args.bytes_len() + FEW;
        let faults = [
            (reply.starts_with(b"-"), "fails"),
            (grown > 0 && spec.ceiling().is_none(), "grows keys"),
            (grown > usual && !spec.builds(), "stores more than its arguments"),
            (reply.len() > FEW && !spec.may_return_values(args), "returns values"),
            (reply.len() > 2 * expected + FEW, "returns more than its keys have"),
        ];
        wrong.extend(faults.iter().filter(|it| it.0).map(|(_, what)| format!("{sample} {what}")));
    });
    assert_eq!(wrong, [""; 0]);
}

#[test]
fn without_a_quota_no_write_stores_more_than_its_arguments() {
    let mut wrong = Vec::new();
    each_sample(|sample, spec, args, leader| {
        let (reply, grown) = write(spec, args, 0, leader);
        let max = if reply.starts_with(b"-OOM") { 0 } else { 3 * args.bytes_len() + FEW };
        wrong.extend((grown > max).then(|| format!("{sample} stores {grown} bytes")));
    });
    assert_eq!(wrong, [""; 0]);
}
