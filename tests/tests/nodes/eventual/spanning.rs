//! Commands on several keys answer on the default 16 partitions as they do on one.

use driftless_core::command::{self, Merging, Scope};
use redis::{Connection, Value};

use super::{ask, open, reply, start};

/// A script. The keys `a` to `h` lie in different partitions.
const LINES: &str = "SADD a 1 2 3; SADD b 3 4; ZADD c 1.5 3 -inf 9; MSET d ohmytext e mynewtext; \
    SUNION a b f; SINTER a b; SINTER a f; SDIFF a b b; SINTERCARD 2 a b LIMIT 1; SUNION a d; \
    ZUNION 3 a b c WEIGHTS 1 2 3 WITHSCORES; ZINTER 2 a c AGGREGATE MAX WITHSCORES; ZDIFF 2 c b; \
    ZINTERCARD 2 b c; ZUNION 2 a b NONSENSE; ZUNION 9 a b; LCS d e IDX; LCS d a; PFCOUNT f g; \
    PFCOUNT d e; MSETEX 3 w1 3 w2 2 w3 1 EXAT 9999999999; MSETEX 2 w1 7 g 7 XX; \
    MSETEX 3 w1 6 w2 5 w1 4 xx KEEPTTL; EXPIRETIME w2; MSETEX 2 g 1 h 2 EX 0; MSETEX 2 g 1 h; \
    MSETEX 2 g 1 h 2 EX 9223372036854775; MGET w1 w2 w3 g h; HSET h2 name two; \
    SORT a BY w* GET # GET h*->name; SORT_RO c BY w* DESC LIMIT 0 1; SORT f BY w*; SORT d BY w*; \
    SMOVE a b 1; SMOVE a b 3; SMOVE a b 8; SMOVE a d 2; SMOVE a d 8; SMOVE f d 1; SMOVE d a 1; \
    SMOVE a f 2; SORT b; SORT f; EXISTS a b f; TOUCH a b; DBSIZE; DEL a b; UNLINK c d; FLUSHDB";

/// The reply to a line. The order of a set depends on the secret of its cluster.
fn shown(line: &str, reply: Value) -> String {
    match reply.extract_error() {
        Ok(Value::Array(mut items)) if line.starts_with("SUNION") || line.starts_with("SDIFF") => {
            items.sort_by_key(|item| format!("{item:?}"));
            format!("{line}: {items:?}")
        }
        other => format!("{line}: {other:?}"),
    }
}

/// The replies to the script: line by line, and then as one transaction.
fn play(client: &mut Connection) -> Vec<String> {
    let mut raw = |line: &str| {
        client.send_packed_command(format!("{line}\r\n").as_bytes()).expect("it is connected");
        client.recv_response().expect("a reply")
    };
    let mut replies: Vec<_> = LINES.split("; ").map(&mut raw).collect();
    for line in ["MULTI"].into_iter().chain(LINES.split("; ")) {
        raw(line).extract_error().expect(line);
    }
    replies.extend(raw("EXEC").into_sequence().expect("the transaction runs"));
    LINES.split("; ").cycle().zip(replies).map(|(line, reply)| shown(line, reply)).collect()
}

#[test]
fn sixteen_partitions_answer_as_one_does() {
    let one = start(1, &["--partitions", "1"]);
    let sixteen = start(1, &[]);
    let mut client = open(&sixteen.url(0));
    for (got, wanted) in play(&mut client).into_iter().zip(play(&mut open(&one.url(0)))) {
        assert_eq!(got, wanted);
    }
    // Large copies go to another thread, and many keys take several rounds.
    let members: Vec<_> = (0..10_000).map(|number| number.to_string()).collect();
    for key in ["a", "b"] {
        reply::<()>(&mut client, &format!("SADD {key} {}", members.join(" ")));
    }
    assert_eq!(reply::<u64>(&mut client, "SINTERCARD 2 a b"), 10_000);
    reply::<()>(&mut client, "SET w777 1");
    assert_eq!(ask(&mut client, "SORT a BY w* DESC LIMIT 0 1"), Ok(vec![777]));
}

#[test]
fn the_script_has_each_command_on_several_keys() {
    let has_several = |spec: &&command::Spec| !spec.keys.is_empty() && spec.only_key().is_none();
    let missing: Vec<_> = command::every()
        .filter(has_several)
        .filter(|spec| matches!(spec.scope, Scope::Read | Scope::Write))
        .filter(|spec| !matches!(spec.merging, Merging::Refused(_)))
        .map(|spec| spec.name.to_uppercase())
        .filter(|name| !LINES.contains(&format!("; {name} ")))
        .collect();
    // Their second key comes with STORE, which is refused.
    assert_eq!(missing, ["GEORADIUS", "GEORADIUSBYMEMBER"]);
}
