//! The conditional writes of Redis 8, with its replies.

use super::*;

#[test]
fn strings_are_compared() {
    check_story(
        "SET k a IFEQ a -> $-1
         SET k hello IFNE a -> +OK
         DIGEST k -> $16 9555e8555c62dcfd
         SET k b IFEQ other GET -> $5 hello
         SET k b IFDNE 9555E8555C62DCFD -> $-1
         SET k b IFDEQ 9555e8555c62dcfd PX 500 -> +OK
         PTTL k -> :500
         SET k c IFDEQ short -> -ERR must be exactly 16 hexadecimal characters
         SET k c NX IFEQ b -> -ERR syntax error
         SET k c IFEQ b IFNE a -> -ERR syntax error
         DELEX k IFNE b -> :0
         DELEX k IFEQ -> -ERR wrong number of arguments for 'delex' command
         DELEX k IF b -> -ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE
         DELEX k IFEQ b -> :1
         DIGEST k -> $-1
         RPUSH l a -> :1
         SET l a IFNE a -> -WRONGTYPE Operation against a key holding the wrong kind of value
         DELEX l IFNE a -> -ERR Key should be of string type if conditions are specified
         DELEX l -> :1",
    );
}

#[test]
fn several_keys_get_one_deadline() {
    check_story(
        "MSETEX 2 a 1 b 2 PX 500 -> :1
         MSETEX 2 b 3 c 3 NX -> :0
         MSETEX 2 b 3 c 3 XX -> :0
         MSETEX 1 b 4 XX KEEPTTL -> :1
         MSETEX 1 a 5 -> :1
         MGET a b c -> *3 $1 5 $1 4 $-1
         PTTL a -> :-1
         PTTL b -> :500
         MSETEX 0 a 1 -> -ERR invalid numkeys value
         MSETEX 2 a 1 b -> -ERR wrong number of key-value pairs
         MSETEX 1 a 1 GET -> -ERR syntax error
         MSETEX 1 a 1 EX 0 -> -ERR invalid expire time in 'msetex' command",
    );
}

#[test]
fn fields_are_read_and_written_with_deadlines() {
    check_story(
        "HSETEX h FXX FIELDS 1 a 1 -> :0
         HSETEX h PX 500 FIELDS 3 a 1 b 2 c 3 -> :1
         HSETEX h FNX FIELDS 2 d 4 a 1 -> :0
         HSETEX h FIELDS 1 a 5 FXX KEEPTTL -> :1
         HSETEX h FIELDS 1 b 6 -> :1
         HPTTL h FIELDS 3 a b d -> *3 :500 :-1 :-2
         HGETEX h PERSIST FIELDS 2 a d -> *2 $1 5 $-1
         HGETEX h FIELDS 1 b PX 700 -> *1 $1 6
         HGETEX h FIELDS 1 c -> *1 $1 3
         HPTTL h FIELDS 3 a b c -> *3 :-1 :700 :500
         HGETEX h EXAT 1 FIELDS 2 a a -> *2 $1 5 $-1
         HSETEX h EX 0 FIELDS 1 b 7 -> :1
         HGETEX h EX 1 PERSIST FIELDS 1 c -> -ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified
         HGETEX h EX 99999999999999 FIELDS 1 c -> -ERR invalid expire time in 'hgetex' command
         HSETEX h FIELDS 2 a 1 -> -ERR wrong number of arguments
         HSETEX h FIELDS 1 a 1 b -> -ERR unknown argument: b
         HSETEX h FIELDS 1 a 1 b\0c -> -ERR unknown argument: b
         HGETDEL h FIELDS 2 b c -> *2 $-1 $1 3
         EXISTS h -> :0",
    );
}
