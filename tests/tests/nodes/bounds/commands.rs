//! Commands at the Redis port.

use driftless::reply::Reply;
use driftless_core::command::spec::flag::WRITE;
use driftless_core::command::{Spec, every, may_join};
use driftless_core::rdb;
use driftless_tests::cluster::{Cluster, until};

use crate::bounds::requests::{
    self, DOCUMENT, HASH, LIST, NEW, SET, SORTED_SET, STREAM, STRING, key_of,
};
use crate::bounds::{BOUND, Client, LARGE, REPEATS, capped, encoded, error, serves, small_node};

/// The groups of commands on data. One request of each of their rows must get past its arguments.
const DATA: &[&str] = &[
    "bitmap",
    "generic",
    "geo",
    "hash",
    "hyperloglog",
    "json",
    "list",
    "pubsub",
    "set",
    "sorted-set",
    "stream",
    "string",
];
/// Rows of these groups that have no result.
const ALWAYS_REFUSED: &[&str] =
    &["json.debug", "object", "object|freq", "pubsub", "xgroup", "xinfo"];
/// These need a payload, or another keyspace in the same partition.
const TESTED_APART: &[&str] = &["move", "restore"];

#[test]
fn no_command_of_the_table_ends_a_node() {
    let cluster = small_node(&["--partitions", "4"]);
    for spec in every() {
        let replies = walk(&cluster, spec);
        let has_run = |reply: &Reply| match reply {
            Reply::Error(text) => {
                ["more than", "exceeds", "too many times"].iter().any(|bound| text.contains(bound))
            }
            _ => true,
        };
        let needs_result = DATA.contains(&spec.docs.group) && !ALWAYS_REFUSED.contains(&spec.name);
        assert!(
            !needs_result || TESTED_APART.contains(&spec.name) || replies.iter().any(has_run),
            "{} has no request: {replies:?}",
            spec.name
        );
    }
}

#[test]
fn no_command_on_eventual_keys_ends_a_node() {
    let cluster = small_node(&["--eventual", "0"]);
    let merges = |spec: &Spec| !matches!(spec.docs.group, "json" | "list" | "stream");
    for spec in every().filter(|spec| may_join(spec) && merges(spec)) {
        walk(&cluster, spec);
    }
}

/// Sends the requests of a row, and then the longest many times in a transaction. Returns the
/// replies to the requests.
fn walk(cluster: &Cluster, spec: &Spec) -> Vec<Reply> {
    let mut replies = Vec::new();
    let mut client = Client::to(cluster.address(0));
    fill(&mut client, spec);
    for request in requests::of(spec, REPEATS) {
        // A command may change its connection in any way.
        let mut own = Client::to(cluster.address(0));
        own.send(&encoded(&request));
        let (reply, length) = own.reply();
        assert!(length <= BOUND + 64, "{} has an answer of {length} bytes", spec.name);
        if spec.has(WRITE) && !matches!(reply, Reply::Error(_)) {
            fill(&mut client, spec);
        }
        replies.push(reply);
    }
    if may_join(spec) && spec.name != "watch" || spec.name == "command|docs" {
        let longest = requests::of(spec, 1).into_iter().rev().max_by_key(Vec::len);
        let request = longest.expect("each row has a request");
        let length = repeat_in_transaction(&mut client, &request);
        assert!(length <= 3 * BOUND, "{} has answers of {length} bytes", spec.name);
    }
    replies
}

/// Leaves only the key of a command, with one large value. SORT also gets the string, and many
/// elements that name it.
fn fill(client: &mut Client, spec: &Spec) {
    let large = &"x".repeat(LARGE);
    client.run(&["FLUSHDB"]);
    match key_of(spec) {
        LIST => _ = client.call(&[&["RPUSH", LIST, large], &[""; REPEATS][..]].concat()),
        DOCUMENT => client.run(&["JSON.SET", DOCUMENT, "$", &format!("[[\"{large}\"]]")]),
        SET => client.run(&["SADD", SET, large]),
        HASH => client.run(&["HSET", HASH, "1", large]),
        SORTED_SET if spec.docs.group == "geo" => {
            client.run(&["GEOADD", SORTED_SET, "1", "1", large, "1", "1", "1"]);
        }
        SORTED_SET => client.run(&["ZADD", SORTED_SET, "1", large]),
        STREAM => {
            client.run(&["XADD", STREAM, "1", "field", large]);
            client.run(&["XGROUP", "CREATE", STREAM, "1", "0"]);
            client.run(&["XCLAIM", STREAM, "1", "1", "0", "1", "FORCE", "JUSTID"]);
        }
        _ => {}
    }
    if key_of(spec) == STRING && may_join(spec) || spec.name.starts_with("sort") {
        client.run(&["SET", STRING, large]);
    }
}

/// Returns the length of the reply to EXEC.
fn repeat_in_transaction(client: &mut Client, request: &[String]) -> usize {
    let mut bytes = encoded(&["MULTI"]);
    for time in 0..REPEATS {
        let own = |word: &String| if word == NEW { format!("{NEW}{time}") } else { word.clone() };
        bytes.extend(encoded(&request.iter().map(own).collect::<Vec<_>>()));
    }
    client.send(&[bytes, encoded(&["EXEC"])].concat());
    (0..REPEATS + 2).map(|_| client.reply().1).last().expect("EXEC has an answer")
}

#[test]
fn the_parts_of_a_reply_may_exceed_the_share_of_an_engine() {
    let shape = ["--engines", "4", "--partitions", "16", "--fsync", "never"];
    let cluster = Cluster::start_program(capped(), 1, &shape);
    serves(&cluster, 0);
    let mut writer = Client::to(cluster.address(0));
    let value = "x".repeat(500_000);
    let keys: Vec<String> = (0..40).map(|number| number.to_string()).collect();
    for key in &keys {
        writer.run(&["SET", key, &value]);
    }
    let command = [vec!["MGET".to_owned()], keys].concat();
    // It matters which engine has the client, and whether its own parts come last.
    for _ in 0..8 {
        let mut client = Client::to(cluster.address(0));
        assert_eq!(client.call(&command), error("ERR the answer would have more than 16 MB"));
        assert!(matches!(client.call(&command[..=32]), Reply::Array(all) if all.len() == 32));
    }
}

#[test]
fn the_parts_of_a_command_share_the_bound() {
    let cluster = small_node(&["--partitions", "16", "--eventual", "1"]);
    let mut client = Client::to(cluster.address(0));
    let large = "x".repeat(LARGE);
    let keys: Vec<String> = (0..16).map(|number| format!("key{number}")).collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    for key in &keys {
        client.run(&["SET", key, &large]);
    }
    let too_long = error("ERR the answer would have more than 1 MB");
    for named in [keys.clone(), keys.repeat(REPEATS), ["key0", "missing"].repeat(REPEATS)] {
        assert_eq!(client.call(&[&["MGET"], &named[..]].concat()), too_long);
    }
    client.run(&["MSET", "a", "1", "b", "2"]);
    let values = ["1", "2", "2", "1"].map(|value| Reply::Bulk(value.into()));
    assert_eq!(client.call(&["MGET", "a", "b", "b", "a"]), Reply::Array(values.into()));
    for command in ["KEYS", "PSUBSCRIBE"] {
        let text =
            "ERR the arguments would take more than 1 MB in the partitions: send fewer at once";
        assert_eq!(client.call(&[command, &large]), error(text));
    }

    // Keys in several eventual partitions make the commands of a transaction run one by one.
    client.run(&["SELECT", "1"]);
    client.run(&["SET", "large", &large]);
    client.run(&["MULTI"]);
    client.run(&["DBSIZE"]);
    for _ in 0..REPEATS {
        client.run(&["GETEX", "large"]);
        client.run(&["GET", "large"]);
    }
    client.send(&encoded(&["EXEC"]));
    assert!(client.reply().1 <= 3 * BOUND);
}

#[test]
fn a_payload_that_expands_beyond_the_bound_is_refused() {
    let cluster = small_node(&[]);
    let repeats = BOUND / 264 + 1;
    let compressed = [b"\0a".to_vec(), b"\xE0\xFF\0".repeat(repeats)].concat();
    let mut payload = Vec::new();
    rdb::put_payload(&mut payload, |out| {
        out.push(0xC3);
        rdb::put_length(out, compressed.len() as u64);
        rdb::put_length(out, 1 + 264 * repeats as u64);
        out.extend_from_slice(&compressed);
        rdb::Form::String
    });
    let mut client = Client::to(cluster.address(0));
    client.send(&redis::cmd("RESTORE").arg("k").arg(0).arg(payload).get_packed_command());
    let refusal = error("ERR the write would store or return more than 1 MB; nothing was changed");
    assert_eq!(client.reply().0, refusal);
}

#[test]
fn a_message_for_many_subscriptions_closes_their_client() {
    let cluster = small_node(&[]);
    let mut subscriber = Client::to(cluster.address(0));
    let mut publisher = Client::to(cluster.address(0));
    for number in 0..REPEATS {
        subscriber.run(&["PSUBSCRIBE", &format!("[c{number}]")]);
    }
    publisher.run(&["PUBLISH", "c", &"x".repeat(LARGE)]);
    let none = Reply::Integer(0);
    until("the subscriber is closed", || {
        (publisher.call(&["PUBSUB", "NUMPAT"]) == none).then_some(())
    });
}

#[test]
fn a_write_beyond_the_bound_fails_on_all_replicas_and_after_a_restart() {
    let mut cluster = Cluster::start_program(capped(), 3, &[]);
    (0..3).for_each(|at| serves(&cluster, at));
    let mut client = Client::to(cluster.address(0));
    client.run(&["SET", "value:1", &"x".repeat(LARGE)]);
    client.run(&[&["RPUSH", "ids"], &["1"; REPEATS][..]].concat());
    client.run(&["SET", "result", "as before"]);
    let refusal = error("ERR the write would store or return more than 16 MB; nothing was changed");
    for at in 0..3 {
        let sort = ["SORT", "ids", "GET", "value:*", "STORE", "result"];
        assert_eq!(Client::to(cluster.address(at)).call(&sort), refusal);
    }
    (0..3).for_each(|at| cluster.kill(at));
    (0..3).for_each(|at| cluster.restart(at));
    for at in 0..3 {
        serves(&cluster, at);
        let mut client = Client::to(cluster.address(at));
        client.run(&["READONLY"]);
        assert_eq!(client.call(&["GET", "result"]), Reply::Bulk(b"as before".into()));
    }
}
