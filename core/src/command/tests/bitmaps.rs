//! Bitmaps. The replies are those of Redis 8.

use super::*;
use crate::ids::Key;

#[test]
fn single_bits() {
    check_story(
        "SETBIT k 1 1 -> :0
         SETBIT k 7 1 -> :0
         SETBIT k 7 1 -> :1
         GET k -> $1 A
         PEXPIRE k 500 -> :1
         SETBIT k 23 0 -> :0
         STRLEN k -> :3
         PTTL k -> :500
         GETBIT k 1 -> :1
         GETBIT k 4294967295 -> :0
         GETBIT k 4294967296 -> -ERR bit offset is not an integer or out of range
         SETBIT k -1 1 -> -ERR bit offset is not an integer or out of range
         SETBIT k 0 2 -> -ERR bit is not an integer or out of range
         RPUSH l a -> :1
         SETBIT l 0 1 -> -WRONGTYPE Operation against a key holding the wrong kind of value
         GETBIT l 0 -> -WRONGTYPE Operation against a key holding the wrong kind of value",
    );
}

#[test]
fn counts_and_positions() {
    check_story(
        "SET k foobar -> +OK
         BITCOUNT k -> :26
         BITCOUNT k 1 1 -> :6
         BITCOUNT k 5 30 BIT -> :17
         BITCOUNT k 10 12 BIT -> :2
         BITCOUNT k -100 -200 -> :0
         BITCOUNT k 3 1 -> :0
         BITCOUNT k 1 -> -ERR syntax error
         BITCOUNT missing -> :0
         BITPOS k 1 -> :1
         BITPOS k 0 2 -1 -> :16
         BITPOS k 1 7 15 BIT -> :9
         BITPOS k 0 9 10 BIT -> :-1
         BITPOS k 2 -> -ERR The bit argument must be 1 or 0.
         BITFIELD ones SET i16 0 -1 -> *1 :0
         BITPOS ones 0 -> :16
         BITPOS ones 0 0 -1 -> :-1
         BITPOS ones 0 2 -> :-1
         BITPOS missing 0 -> :0
         BITPOS missing 1 -> :-1",
    );
}

#[test]
fn fields() {
    check_story(
        "BITFIELD k GET u8 0 -> *1 :0
         EXISTS k -> :0
         BITFIELD k SET u8 #1 65 GET u4 8 INCRBY i5 100 1 -> *3 :0 :4 :1
         BITFIELD k INCRBY u8 8 200 OVERFLOW SAT INCRBY u8 8 300 OVERFLOW FAIL INCRBY u8 8 1 -> *3 :9 :255 $-1
         BITFIELD k OVERFLOW SAT SET u8 8 -1 GET u8 8 SET i8 8 -999 GET i8 8 -> *4 :255 :255 :-1 :-128
         BITFIELD k SET i64 3 9223372036854775807 INCRBY i64 3 1 GET u63 3 -> *3 :288230376151711744 :-9223372036854775808 :4611686018427387904
         BITFIELD grown OVERFLOW FAIL SET u1 80 2 -> *1 $-1
         STRLEN grown -> :11
         BITFIELD k GET u64 0 -> -ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.
         BITFIELD k OVERFLOW NEVER -> -ERR Invalid OVERFLOW type specified
         BITFIELD k SET u8 0 -> -ERR syntax error
         BITFIELD k SET u8 4294967295 1 -> -ERR string exceeds maximum allowed size (proto-max-bulk-len)
         BITFIELD_RO k GET i8 0 GET u8 9999 -> *2 :16 :0
         BITFIELD_RO k SET u8 0 1 -> -ERR BITFIELD_RO only supports the GET subcommand",
    );
}

#[test]
fn operations() {
    check_story(
        "SET a foobar -> +OK
         SET b abc -> +OK
         SET c Zy -> +OK
         BITOP AND d a b c -> :6
         DIGEST d -> $16 52bc71f5f835ab5a
         BITOP OR d a b c -> :6
         DIGEST d -> $16 bc73448828b4b900
         BITOP XOR d a b c -> :6
         DIGEST d -> $16 e6baf7666f9a65ea
         BITOP DIFF d a b c -> :6
         DIGEST d -> $16 965432b3d5c260e0
         BITOP DIFF1 d a b c -> :6
         DIGEST d -> $16 92315520c1cfebc2
         BITOP ANDOR d a b c -> :6
         DIGEST d -> $16 18b70d9d1ac75039
         BITOP ONE d a b c -> :6
         DIGEST d -> $16 2038f78b70daa6e2
         BITOP XOR d a b b b b b -> :6
         DIGEST d -> $16 1371f1774ca71b6e
         BITOP ONE d c b b b b b -> :3
         DIGEST d -> $16 9187d84a0f37ca18
         BITOP NOT d a -> :6
         DIGEST d -> $16 a72f9709899b0104
         BITOP NOT d a b -> -ERR BITOP NOT must be called with a single source key.
         BITOP DIFF d a -> -ERR BITOP DIFF must be called with at least two source keys.
         BITOP OR d missing -> :0
         EXISTS d -> :0",
    );
}

#[test]
fn sparse_bitmaps_of_512_mb_stay_small() {
    let mut leader = Leader::new();
    for (line, reply) in [
        ("SETBIT a 4294967295 1", ":0"),
        ("BITFIELD a SET u16 131064 65535", "*1 :0"),
        ("SETBIT b 131072 1", ":0"),
        ("SETBIT b 3000000000 1", ":0"),
        ("BITOP XOR c a b", ":536870912"),
        ("BITCOUNT c", ":17"),
        ("BITPOS c 0 131064 -1 BIT", ":131072"),
        ("BITPOS c 1 20000", ":3000000000"),
        ("BITFIELD_RO c GET u16 131064", "*1 :65407"),
    ] {
        assert_eq!(leader.line(line), reply, "{line}");
    }
    leader.store.check();
    for name in [b"a", b"b", b"c"] {
        let memory = leader.store.memory_of(Key { keyspace: Keyspace(0), name });
        assert!(memory.is_some_and(|bytes| bytes < 600_000), "{memory:?}");
    }
}
