//! Replies of SORT.

use alloc::vec::Vec;

use super::{Leader, check_in, check_story};
use crate::ids::{Key, Keyspace};
use crate::store::{Field, Score, Type, Version};
use crate::time::WallTime;

#[test]
fn elements_are_sorted() {
    check_story(
        "RPUSH l 3 10 -1.5 2 -> :4
         SORT l -> *4 $4 -1.5 $1 2 $1 3 $2 10
         SORT l DESC -> *4 $2 10 $1 3 $1 2 $4 -1.5
         SORT l desc ASC alpha -> *4 $4 -1.5 $2 10 $1 2 $1 3
         SORT_RO l LIMIT 1 2 -> *2 $1 2 $1 3
         SORT l LIMIT -5 1 -> *1 $4 -1.5
         SORT l LIMIT 3 -1 -> *1 $2 10
         SORT l LIMIT 9 5 -> *0
         SORT l LIMIT 1 9223372036854775807 -> *3 $1 2 $1 3 $2 10
         SORT l BY nosort -> *4 $1 3 $2 10 $4 -1.5 $1 2
         SORT l BY nosort DESC LIMIT 0 1 -> *1 $1 2
         SORT nothing -> *0
         RPUSH words b '' a -> :3
         SORT words ALPHA -> *3 $0  $1 a $1 b
         SORT words -> -ERR One or more scores can't be converted into double
         SADD s 2 1 10 -> :3
         SORT s -> *3 $1 1 $1 2 $2 10
         SET k v -> +OK
         SORT k -> -WRONGTYPE Operation against a key holding the wrong kind of value
         SORT l LIMIT 1 -> -ERR syntax error
         SORT l LIMIT x 1 -> -ERR value is not an integer or out of range
         SORT l BY -> -ERR syntax error
         SORT l nonsense -> -ERR syntax error
         SORT_RO l STORE m -> -ERR syntax error",
    );
}

#[test]
fn weights_and_values_come_from_other_keys() {
    check_story(
        "RPUSH l 1 2 3 4 -> :4
         MSET w_1 30 w_2 5 w_3 5 name_1 one name_2 two -> +OK
         SORT l BY w_* -> *4 $1 4 $1 2 $1 3 $1 1
         SORT l BY w_* ALPHA -> *4 $1 4 $1 1 $1 2 $1 3
         SORT l BY w_* GET # GET name_* LIMIT 1 3 -> *6 $1 2 $3 two $1 3 $-1 $1 1 $3 one
         SORT_RO l GET name_* LIMIT 0 1 -> *1 $3 one
         SORT l GET name LIMIT 0 1 -> *1 $-1
         SORT l GET l* LIMIT 0 1 -> *1 $-1
         SORT l BY name_* -> -ERR One or more scores can't be converted into double
         SORT l BY w_* GET name_* STORE m -> :4
         LRANGE m 0 -1 -> *4 $0  $3 two $0  $3 one
         EXPIRE m 10 -> :1
         SORT l LIMIT 0 2 STORE x STORE m -> :2
         LRANGE m 0 -1 -> *2 $1 1 $1 2
         TTL m -> :-1
         SORT l DESC STORE l -> :4
         LRANGE l 0 -1 -> *4 $1 4 $1 3 $1 2 $1 1
         SORT nothing STORE m -> :0
         EXISTS m x -> :0
         SADD s 2 10 1 -> :3
         SORT s BY nosort STORE m -> :3
         LRANGE m 0 -1 -> *3 $1 1 $2 10 $1 2",
    );
}

#[test]
fn sorted_sets_are_sorted_and_fields_are_found() {
    let mut leader = Leader::new();
    let mut add = |name: &[u8], kind, items: &[Vec<u8>]| {
        let key = Key { keyspace: Keyspace(0), name };
        leader.store.edit(key, kind, None, Version(1), &mut |edit| {
            for item in items {
                edit.put(item);
            }
        });
    };
    let scored = |member: &[u8], score| [&Score::new(score).0.to_be_bytes()[..], member].concat();
    add(b"z", Type::SortedSet, &[scored(b"3", 1.0), scored(b"1", 2.0), scored(b"2", 3.0)]);
    let field = |name, value, expires_at| {
        let mut item = Vec::new();
        Field { name, value, expires_at }.put(&mut item);
        item
    };
    let kept = field(b"a", b"7", None);
    let ends = field(b"b", b"8", Some(WallTime(1100)));
    add(b"h1", Type::Hash, &[kept, ends]);
    check_in(
        &mut leader,
        "SORT z -> *3 $1 1 $1 2 $1 3
         SORT z BY nosort -> *3 $1 3 $1 1 $1 2
         SORT z BY nosort DESC -> *3 $1 2 $1 1 $1 3
         SORT_RO z GET h*->a -> *3 $1 7 $-1 $-1
         SORT z GET h*->b -> *3 $1 8 $-1 $-1
         SORT z GET h*->c LIMIT 0 1 -> *1 $-1
         SORT z GET h*-> LIMIT 0 1 -> *1 $-1
         SORT h1 -> -WRONGTYPE Operation against a key holding the wrong kind of value",
    );
    leader.clock = 1100;
    assert_eq!(leader.line("SORT_RO z GET h*->b"), "overdue");
    let mut leader = leader.at(1100);
    check_in(
        &mut leader,
        "SORT_RO z GET h*->b -> *3 $-1 $-1 $-1\nSORT z GET h*->b LIMIT 0 1 -> *1 $-1",
    );
}
