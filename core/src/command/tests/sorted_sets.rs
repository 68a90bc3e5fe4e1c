//! Replies of commands on sorted sets.

use super::{Leader, check_in, check_story};
use crate::store::Store;

/// Runs a story with small sets, which are packed, and again with all sets in trees of small pages.
fn check(story: &str) {
    check_story(story);
    let store = Store::with_layout(7, 0, 96);
    check_in(&mut Leader { store, ..Leader::new() }, story);
}

#[test]
fn members_have_scores() {
    check(
        "ZADD z 1 a 2 b 2 a -> :2
         ZADD z CH 3 a 2 b 4 c -> :2
         ZADD z 3 a -> :0
         ZCARD z -> :3
         ZSCORE z a -> $1 3
         ZSCORE z d -> $-1
         ZSCORE y d -> $-1
         ZMSCORE z c d -> *2 $1 4 $-1
         ZMSCORE y c -> *1 $-1
         ZINCRBY z 0.5 a -> $3 3.5
         ZINCRBY z -1 d -> $2 -1
         ZRANK z d -> :0
         ZRANK z b WITHSCORE -> *2 :1 $1 2
         ZREVRANK z b -> :2
         ZRANK z x -> $-1
         ZREVRANK z x withscore -> *-1
         ZRANK z b x -> -ERR syntax error
         ZRANK z b WITHSCORE x -> -ERR wrong number of arguments for 'zrank' command
         ZREM z a x b -> :2
         ZREM z c d -> :2
         EXISTS z -> :0
         ZADD z -0 a -> :1
         ZSCORE z a -> $1 0
         ZADD z CH 0 a -> :0
         TYPE z -> +zset
         SADD z a -> -WRONGTYPE Operation against a key holding the wrong kind of value",
    );
}

#[test]
fn zadd_has_conditions() {
    check(
        "ZADD z XX 1 a -> :0
         EXISTS z -> :0
         ZADD z XX INCR 1 a -> $-1
         ZADD z NX 1 a 2 b -> :2
         ZADD z NX CH 5 a 3 c -> :1
         ZADD z GT CH 0 a 3 b 4 d -> :2
         ZADD z LT CH 0 a 9 b -> :1
         ZADD z INCR 2 a -> $1 2
         ZADD z NX INCR 2 a -> $-1
         ZADD z GT INCR -2 a -> $-1
         ZADD z XX GT INCR 2 a -> $1 4
         ZADD z inf i -> :1
         ZINCRBY z -inf i -> -ERR resulting score is not a number (NaN)
         ZSCORE z i -> $3 inf
         ZADD z NX XX 1 a -> -ERR XX and NX options at the same time are not compatible
         ZADD z NX GT 1 a -> -ERR GT, LT, and/or NX options at the same time are not compatible
         ZADD z GT LT 1 a -> -ERR GT, LT, and/or NX options at the same time are not compatible
         ZADD z INCR 1 a 2 b -> -ERR INCR option supports a single increment-element pair
         ZADD z 1 a 2 -> -ERR syntax error
         ZADD z NX CH XX -> -ERR syntax error
         ZADD z 1 a x b -> -ERR value is not a valid float
         ZINCRBY z nan a -> -ERR value is not a valid float",
    );
}

#[test]
fn ranges_go_by_rank_score_and_name() {
    check(
        "ZADD z 1 a 2 b 3 c 3 d -> :4
         ZRANGE z 0 -1 -> *4 $1 a $1 b $1 c $1 d
         ZRANGE z -2 9 WITHSCORES -> *4 $1 c $1 3 $1 d $1 3
         ZRANGE z 2 1 -> *0
         ZRANGE z 9 10 -> *0
         ZRANGE z -9 -5 -> *0
         ZRANGE z 0 1 REV -> *2 $1 d $1 c
         ZREVRANGE z 1 -1 WITHSCORES -> *6 $1 c $1 3 $1 b $1 2 $1 a $1 1
         ZRANGE z 1 (3 BYSCORE -> *2 $1 a $1 b
         ZRANGE z 3 (1 BYSCORE REV LIMIT 1 1 -> *1 $1 c
         ZRANGEBYSCORE z -inf +inf LIMIT 1 -1 -> *3 $1 b $1 c $1 d
         ZRANGEBYSCORE z '' 1 WITHSCORES -> *2 $1 a $1 1
         ZRANGEBYSCORE z 1 9 LIMIT -1 2 -> *0
         ZRANGEBYSCORE z 5 1 -> *0
         ZREVRANGEBYSCORE z 2 1 -> *2 $1 b $1 a
         ZRANGEBYSCORE y 1 9 -> *0
         ZCOUNT z (1 3 -> :3
         ZCOUNT z \t1 3 -> :4
         ZCOUNT z \t 3 -> -ERR min or max is not a float
         ZCOUNT z -1e999 1e999 -> :4
         ZCOUNT y 1 3 -> :0
         ZRANGESTORE y z 0 1 REV -> :2
         ZRANGE y 0 -1 WITHSCORES -> *4 $1 c $1 3 $1 d $1 3
         ZRANGESTORE z z 2 3 BYSCORE -> :3
         ZRANGE z 0 -1 -> *3 $1 b $1 c $1 d
         ZRANGESTORE y x 0 -1 -> :0
         EXISTS y -> :0
         ZADD r 1 a 2 b 3 c 4 d -> :4
         ZRANGE r [b [c BYLEX -> *2 $1 b $1 c
         ZRANGEBYLEX r [a [z -> *4 $1 a $1 b $1 c $1 d
         ZREVRANGEBYLEX r (d (a -> *2 $1 c $1 b
         ZLEXCOUNT r (b + -> :2
         ZRANGESTORE y r [a [c BYLEX -> :3
         ZREMRANGEBYLEX r [b [c -> :2
         ZADD l 0 a 0 b 0 bb 0 c -> :4
         ZRANGEBYLEX l [b (c -> *2 $1 b $2 bb
         ZRANGEBYLEX l (b + LIMIT 0 1 -> *1 $2 bb
         ZREVRANGEBYLEX l [bb - -> *3 $2 bb $1 b $1 a
         ZRANGE l - [b BYLEX -> *2 $1 a $1 b
         ZRANGE l + (aa BYLEX REV LIMIT 1 5 -> *2 $2 bb $1 b
         ZLEXCOUNT l - + -> :4
         ZLEXCOUNT l + - -> :0
         ZREMRANGEBYLEX l [bb [bz -> :1
         ZREMRANGEBYRANK l 0 0 -> :1
         ZREMRANGEBYSCORE l (0 5 -> :0
         ZREMRANGEBYSCORE l 0 5 -> :2
         EXISTS l -> :0",
    );
}

#[test]
fn wrong_ranges_get_the_errors_of_redis() {
    check(
        "ZADD z 1 a -> :1
         ZRANGE z 0 -1 LIMIT 0 1 -> -ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX
         ZRANGE z 0 -1 LIMIT 1 -1 -> *1 $1 a
         ZRANGE z - + BYLEX WITHSCORES -> -ERR syntax error, WITHSCORES not supported in combination with BYLEX
         ZRANGE z x 1 -> -ERR value is not an integer or out of range
         ZRANGE z x 1 BYSCORE -> -ERR min or max is not a float
         ZRANGE z a b BYLEX -> -ERR min or max not valid string range item
         ZRANGE z 0 1 BYSCORE BYLEX -> -ERR syntax error
         ZRANGE z 0 1 REV REV -> -ERR syntax error
         ZRANGE z 0 1 BYSCORE LIMIT 0 -> -ERR syntax error
         ZRANGEBYSCORE z 1 9 REV -> -ERR syntax error
         ZRANGESTORE y z 0 1 WITHSCORES -> -ERR syntax error
         ZRANGESTORE y z 0 x WITHSCORES -> -ERR syntax error
         ZCOUNT z 1 nan -> -ERR min or max is not a float
         ZREMRANGEBYRANK z 0 x -> -ERR value is not an integer or out of range",
    );
}

#[test]
fn members_are_taken_from_either_end() {
    check(
        "ZADD z 1 a 2 b 3 c 4 d 5 e 6 f -> :6
         ZPOPMIN z -> *2 $1 a $1 1
         ZPOPMAX z 2 -> *4 $1 f $1 6 $1 e $1 5
         ZPOPMIN z 0 -> *0
         ZPOPMIN y -> *0
         ZMPOP 2 y z MAX -> *2 $1 z *1 *2 $1 d $1 4
         ZMPOP 1 z MIN COUNT 9 -> *2 $1 z *2 *2 $1 b $1 2 *2 $1 c $1 3
         EXISTS z -> :0
         ZMPOP 2 y z MAX -> *-1
         ZPOPMIN z x -> -ERR value is out of range, must be positive
         ZPOPMIN z -1 -> -ERR value is out of range, must be positive
         ZPOPMIN z 1 2 -> -ERR syntax error
         ZMPOP 0 z MIN -> -ERR numkeys should be greater than 0
         ZMPOP 2 z MIN -> -ERR syntax error
         ZMPOP 1 z MIN COUNT 0 -> -ERR count should be greater than 0
         ZMPOP 1 z MIN COUNT 1 COUNT 1 -> -ERR syntax error
         ZMPOP 1 z MIN COUNT COUNT 1 -> -ERR count should be greater than 0
         SET s 1 -> +OK
         ZMPOP 2 y s MIN -> -WRONGTYPE Operation against a key holding the wrong kind of value",
    );
}

#[test]
fn random_members_are_chosen_by_rank() {
    check(
        "ZRANDMEMBER z -> $-1
         ZRANDMEMBER z 2 -> *0
         ZADD z 1 a -> :1
         ZRANDMEMBER z -> $1 a
         ZRANDMEMBER z -3 -> *3 $1 a $1 a $1 a
         ZRANDMEMBER z 3 WITHSCORES -> *2 $1 a $1 1
         ZRANDMEMBER z 0 -> *0
         ZRANDMEMBER z -9223372036854775807 -> -ERR value is out of range
         ZRANDMEMBER z x -> -ERR value is not an integer or out of range
         ZRANDMEMBER z 1 x -> -ERR syntax error
         ZRANDMEMBER z 1 WITHSCORES x -> -ERR syntax error",
    );
}

#[test]
fn a_scan_returns_members_and_scores() {
    check_story(
        "ZADD z 3.5 a 2 b 1 c -> :3
         ZSCAN z 0 -> *2 $1 0 *6 $1 c $1 1 $1 b $1 2 $1 a $3 3.5
         ZSCAN z 0 MATCH [ab] -> *2 $1 0 *4 $1 b $1 2 $1 a $3 3.5
         ZSCAN y 0 -> *2 $1 0 *0",
    );
}

#[test]
fn sets_are_combined() {
    check(
        "ZADD x 1 a 2 b 3 c -> :3
         ZADD y 10 b 20 c 30 d -> :3
         SADD s c d e -> :3
         ZUNION 2 x y -> *4 $1 a $1 b $1 c $1 d
         ZUNION 3 x y s WITHSCORES -> *10 $1 a $1 1 $1 e $1 1 $1 b $2 12 $1 c $2 24 $1 d $2 31
         ZUNION 2 x y WEIGHTS 10 -1 AGGREGATE MIN WITHSCORES -> *8 $1 d $3 -30 $1 c $3 -20 $1 b $3 -10 $1 a $2 10
         ZINTER 2 x y WITHSCORES -> *4 $1 b $2 12 $1 c $2 23
         ZINTER 3 x y s AGGREGATE MAX WITHSCORES -> *2 $1 c $2 20
         ZINTER 2 x none -> *0
         ZDIFF 2 x y WITHSCORES -> *2 $1 a $1 1
         ZDIFF 2 s x WITHSCORES -> *4 $1 d $1 1 $1 e $1 1
         ZDIFF 2 none x -> *0
         ZINTERCARD 2 x y -> :2
         ZINTERCARD 2 x y LIMIT 1 -> :1
         ZINTERCARD 2 x y LIMIT 0 -> :2
         ZUNIONSTORE x 2 x y AGGREGATE MAX -> :4
         ZRANGE x 0 -1 WITHSCORES -> *8 $1 a $1 1 $1 b $2 10 $1 c $2 20 $1 d $2 30
         ZINTERSTORE s 2 s x WEIGHTS 0 1 -> :2
         ZRANGE s 0 -1 WITHSCORES -> *4 $1 c $2 20 $1 d $2 30
         ZDIFFSTORE s 2 s x -> :0
         EXISTS s -> :0
         ZADD i inf a -> :1
         ZADD j -inf a -> :1
         ZUNION 2 i j WITHSCORES -> *2 $1 a $1 0
         ZUNION 1 i WEIGHTS 0 WITHSCORES -> *2 $1 a $1 0",
    );
}

#[test]
fn wrong_combinations_get_the_errors_of_redis() {
    check(
        "ZADD z 1 a -> :1
         ZUNION 0 z -> -ERR at least 1 input key is needed for 'zunion' command
         ZDIFFSTORE z 0 z -> -ERR at least 1 input key is needed for 'zdiffstore' command
         ZINTERCARD -1 z -> -ERR at least 1 input key is needed for 'zintercard' command
         ZUNION x z -> -ERR value is not an integer or out of range
         ZUNION 2 z -> -ERR syntax error
         ZINTER 1 z WEIGHTS -> -ERR syntax error
         ZINTER 1 z WEIGHTS 1 2 -> -ERR syntax error
         ZINTER 1 z WEIGHTS x -> -ERR weight value is not a float
         ZUNION 1 z AGGREGATE -> -ERR syntax error
         ZUNION 1 z AGGREGATE AVG -> -ERR syntax error
         ZUNIONSTORE y 1 z WITHSCORES -> -ERR syntax error
         ZDIFF 1 z WEIGHTS 1 -> -ERR syntax error
         ZINTERCARD 1 z LIMIT -1 -> -ERR LIMIT can't be negative
         ZINTERCARD 1 z LIMIT -> -ERR syntax error
         ZINTERCARD 1 z 1 1 -> -ERR syntax error
         SET s 1 -> +OK
         ZUNION 2 z s -> -WRONGTYPE Operation against a key holding the wrong kind of value
         ZUNION 1 s WEIGHTS x -> -WRONGTYPE Operation against a key holding the wrong kind of value
         ZUNIONSTORE y 1 s x -> -WRONGTYPE Operation against a key holding the wrong kind of value
         ZINTERCARD 1 s x -> -WRONGTYPE Operation against a key holding the wrong kind of value
         ZUNIONSTORE y 1 z WEIGHTS x -> -ERR weight value is not a float
         EXISTS y -> :0",
    );
}
