//! Streams.

use alloc::format;

use super::{Leader, check_in, check_story};
use crate::ids::NodeId;
use crate::store::{Offset, Version};

#[test]
fn entries_are_added_listed_and_removed() {
    check_story(
        "XADD s 1-1 a 1 -> $3 1-1
         XADD s 1-* a 007 b x -> $3 1-2
         XADD s 2 a -3 -> $3 2-0
         XADD s 2-0 a 1 -> -ERR The ID specified in XADD is equal or smaller than the target stream top item
         XADD s 0-0 a 1 -> -ERR The ID specified in XADD must be greater than 0-0
         XADD s 3-x a 1 -> -ERR Invalid stream ID specified as stream command argument
         XADD s 3 a 1 b -> -ERR wrong number of arguments for 'xadd' command
         XADD none NOMKSTREAM 1 a 1 -> $-1
         TYPE s -> +stream
         OBJECT ENCODING s -> $6 stream
         XLEN s -> :3
         XRANGE s - 1 -> *2 *2 $3 1-1 *2 $1 a $1 1 *2 $3 1-2 *4 $1 a $3 007 $1 b $1 x
         XRANGE s (1-1 + COUNT 1 -> *1 *2 $3 1-2 *4 $1 a $3 007 $1 b $1 x
         XREVRANGE s + - COUNT 1 -> *1 *2 $3 2-0 *2 $1 a $2 -3
         XRANGE s - + COUNT 0 -> *-1
         XRANGE s 2 1 -> *0
         XRANGE s - (0-0 -> -ERR invalid end ID for the interval
         XREAD COUNT 1 STREAMS none s 0 1-1 -> *1 *2 $1 s *1 *2 $3 1-2 *4 $1 a $3 007 $1 b $1 x
         XREAD STREAMS s + -> *1 *2 $1 s *1 *2 $3 2-0 *2 $1 a $2 -3
         XREAD STREAMS s $ -> *-1
         XREAD STREAMS s > -> -ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.
         XDEL s 1-2 1-2 9 -> :1
         XSETID s 1-5 -> -ERR The ID specified in XSETID is smaller than the target stream top item
         XSETID s 7-7 ENTRIESADDED 9 -> +OK
         XADD s MINID 2 7-* a 2 -> $3 7-8
         XTRIM s MAXLEN ~ 1 -> :0
         XTRIM s MAXLEN 1 LIMIT 1 -> -ERR syntax error, LIMIT cannot be used without the special ~ option
         XTRIM s MAXLEN 0 -> :2
         EXISTS s -> :1
         COPY s t -> :1
         XADD t 7-8 a 1 -> -ERR The ID specified in XADD is equal or smaller than the target stream top item
         SORT s -> -WRONGTYPE Operation against a key holding the wrong kind of value
         LPUSH s x -> -WRONGTYPE Operation against a key holding the wrong kind of value
         SET text x -> +OK
         XADD text 1 a 1 -> -WRONGTYPE Operation against a key holding the wrong kind of value",
    );
}

#[test]
fn a_group_shares_entries_among_its_consumers() {
    check_story(
        "XGROUP CREATE s g 0 MKSTREAM -> +OK
         XGROUP CREATE s g 0 -> -BUSYGROUP Consumer Group name already exists
         XADD s 1 n 1 -> $3 1-0
         XADD s 2 n 2 -> $3 2-0
         XADD s 3 n 3 -> $3 3-0
         XREADGROUP GROUP g ann COUNT 2 STREAMS s > -> *1 *2 $1 s *2 *2 $3 1-0 *2 $1 n $1 1 *2 $3 2-0 *2 $1 n $1 2
         XREADGROUP GROUP g streams STREAMS s > -> *1 *2 $1 s *1 *2 $3 3-0 *2 $1 n $1 3
         XREADGROUP GROUP g ann STREAMS s > -> *-1
         XREADGROUP GROUP h ann STREAMS s > -> -NOGROUP No such key 's' or consumer group 'h' in XREADGROUP with GROUP option
         XPENDING s g -> *4 :3 $3 1-0 $3 3-0 *2 *2 $3 ann $1 2 *2 $7 streams $1 1
         XDEL s 1 -> :1
         XREADGROUP GROUP g ann STREAMS s 0 -> *1 *2 $1 s *2 *2 $3 1-0 *-1 *2 $3 2-0 *2 $1 n $1 2
         XACK s g 2 2 9 -> :1
         XCLAIM s g bob 0 3 2 JUSTID -> *1 $3 3-0
         XCLAIM s g bob 0 2 FORCE -> *1 *2 $3 2-0 *2 $1 n $1 2
         XCLAIM s g bob 0 2 NOW -> -ERR Unrecognized XCLAIM option 'NOW'
         XAUTOCLAIM s g ann 0 0 COUNT 2 JUSTID -> *3 $3 3-0 *1 $3 2-0 *1 $3 1-0
         XPENDING s g -> *4 :2 $3 2-0 $3 3-0 *2 *2 $3 ann $1 1 *2 $3 bob $1 1
         XGROUP DELCONSUMER s g bob -> :1
         XGROUP CREATECONSUMER s g bob -> :1
         XINFO GROUPS s -> *1 *12 $4 name $1 g $9 consumers :3 $7 pending :1 $17 last-delivered-id $3 3-0 $12 entries-read :3 $3 lag :0
         XGROUP SETID s g 2 -> +OK
         XINFO GROUPS s -> *1 *12 $4 name $1 g $9 consumers :3 $7 pending :1 $17 last-delivered-id $3 2-0 $12 entries-read $-1 $3 lag :1
         XREADGROUP GROUP g bob NOACK STREAMS s s > 0 -> *2 *2 $1 s *1 *2 $3 3-0 *2 $1 n $1 3 *2 $1 s *0
         XGROUP SETID s h 0 -> -NOGROUP No such consumer group 'h' for key name 's'
         XGROUP DESTROY s g -> :1
         XINFO GROUPS s -> *0",
    );
}

#[test]
fn ids_and_idle_times_follow_the_log() {
    let mut leader = Leader::new();
    check_in(
        &mut leader,
        "XADD s * n 1 -> $6 1000-0
         XADD s * n 2 -> $6 1000-1
         XGROUP CREATE s g 1000 -> +OK
         XREADGROUP GROUP g a STREAMS s > -> *1 *2 $1 s *1 *2 $6 1000-1 *2 $1 n $1 2",
    );
    let mut leader = leader.at(5000);
    // The wall clock was put back by three seconds.
    leader.version += 1;
    leader.store.set_offset(
        Offset { node: NodeId(1), millis: 3000, median: None },
        Version(leader.version),
    );
    leader.steps = 0;
    check_in(
        &mut leader,
        "XADD s * n 3 -> $6 2000-0
         XPENDING s g IDLE 4000 - + 9 -> *1 *4 $6 1000-1 $1 a :4000 :1
         XINFO CONSUMERS s g -> *1 *8 $4 name $1 a $7 pending :1 $4 idle :4000 $8 inactive :4000
         XCLAIM s g b 4001 1000-1 -> *0
         XCLAIM s g b 4000 1000-1 TIME 1500 JUSTID -> *1 $6 1000-1
         XPENDING s g - + 9 -> *1 *4 $6 1000-1 $1 b :500 :1
         XSETID s 9000-5 -> +OK
         XADD s * n 4 -> $6 9000-6",
    );
}

#[test]
fn rough_trimming_removes_whole_hundreds() {
    let mut leader = Leader::new();
    (0..450).for_each(|number| drop(leader.line(&format!("XADD s * n {number}"))));
    check_in(
        &mut leader,
        "XTRIM s MAXLEN ~ 351 -> :0
         XTRIM s MAXLEN ~ 0 LIMIT 199 -> :100
         XTRIM s MINID ~ 1000-330 -> :200
         XRANGE s - + COUNT 1 -> *1 *2 $8 1000-300 *2 $1 n $3 300
         XTRIM s MAXLEN ~ 0 -> :150",
    );
}

#[test]
fn xread_tells_the_engine_the_last_ids() {
    check_story(
        "XADD s 5-1 n 1 -> $3 5-1
         XREAD LASTIDS BLOCK 0 STREAMS none s $ $ -> +0-0 5-1
         XREAD LASTIDS BLOCK 0 STREAMS none s $ 0 -> *1 *2 $1 s *1 *2 $3 5-1 *2 $1 n $1 1",
    );
}

#[test]
fn an_entry_takes_little_more_than_its_values() {
    let mut leader = Leader::new().at(1_800_000_000_000);
    for number in 0..20_000 {
        leader.line(&format!("XADD s * sensor {} temperature 19.5 room hall", number % 1000));
    }
    let bytes: usize = leader.line("MEMORY USAGE s")[1..].parse().expect("a number");
    assert!(bytes < 20_000 * 26, "an entry takes {} bytes", bytes / 20_000);
}
