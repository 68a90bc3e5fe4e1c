//! Reads all that a node serves, to compare it with the lists beside the samples from 0.2.0 on.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

use driftless::system::clock;
use driftless_core::WallTime;
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::{Commands as _, Connection, FromRedisValue, RedisResult, Value, cmd};
use sha1_smol::Sha1;

use crate::releases::{
    KEYSPACES, NEWEST, RISEN, Unpacked, await_format, keys, load, majority_first, open, run,
};
use crate::restore;

/// The lists show a longer value by its hash.
const LONGEST_VALUE: usize = 500;

/// Compares all nodes once they have risen by themselves, and again after `ring upgrade` and a
/// crash. Returns the running nodes.
pub(super) fn check(unpacked: &Unpacked, nodes: usize, expected: &str) -> Cluster {
    check_with(unpacked, nodes, &[], expected)
}

/// The same for nodes that need flags.
pub(super) fn check_with(
    unpacked: &Unpacked,
    nodes: usize,
    flags: &[&str],
    expected: &str,
) -> Cluster {
    let check_node = |cluster: &Cluster, at: usize, (level, format): (u64, u32)| {
        assert_eq!(contents(cluster, at), expected, "at node {}", at + 1);
        await_format(cluster, at, format);
        assert_eq!(ring::number(cluster, "level"), level);
        let notes = get(cluster.http_address(at), "/status").json()["notes"].to_string();
        assert_eq!(notes.contains("`driftless ring upgrade`"), level < NEWEST.0, "{notes}");
    };
    let mut cluster =
        open(unpacked, majority_first(nodes), flags, |cluster, at| check_node(cluster, at, RISEN));
    ring::change(&cluster, &["upgrade"]);
    (0..nodes).for_each(|at| cluster.kill(at));
    (0..nodes).for_each(|at| cluster.restart(at));
    (0..nodes).for_each(|at| check_node(&cluster, at, NEWEST));
    cluster
}

/// Undoes the `FLUSHALL` of a sample. That must bring back its keys and their index, if they had
/// one, and change nothing else.
pub(super) fn check_undo(cluster: &Cluster, written_by: WallTime, expected: &str) {
    const FLUSHED: [&str; 3] = ["flushed-1", "flushed-2", "flushed-3"];
    assert!(clock::wall() > written_by, "`restore` needs a clock that is later than the sample");
    let mut node = restore::client(cluster, 0);
    // A sample with documents has flushed one of those too.
    let count = FLUSHED.len() + usize::from(expected.contains("ReJSON-RL"));
    let undone = restore::run(cluster, &["restore", "--last-flush", "-n", "0", "--yes"], "");
    restore::expect(undone, 0, &[&format!("{count} of {count} keys are restored")]);
    let values: Vec<String> = until("the keys are read", || node.mget(&FLUSHED).ok());
    assert_eq!(values, ["x"; 3]);

    let all = contents(cluster, 0);
    let is_restored =
        |it: &str| it.starts_with("0 \"flushed-") || it.starts_with("index [\"flushed");
    let others = all.lines().filter(|line| !is_restored(line));
    assert_eq!(others.collect::<Vec<_>>(), expected.lines().collect::<Vec<_>>());
}

/// The contents of a new node that has loaded a backup.
pub(super) fn loaded(backup: &Path) -> String {
    let cluster = Cluster::start(1, &[]);
    assert_eq!(keys(&cluster, 0), "");
    load(&cluster, backup);
    contents(&cluster, 0)
}

/// The contents of an export with these arguments.
pub(super) fn exported(unpacked: &Unpacked, arguments: &[&str]) -> String {
    let (said, code) = run(&unpacked.0, &[&["export", "--output", "backup"], arguments].concat());
    assert_eq!(code, 0, "{said}");
    loaded(&unpacked.0.join("backup"))
}

/// All that a node serves, in the form of the lists beside the samples.
pub(super) fn contents(cluster: &Cluster, at: usize) -> String {
    contents_at(&cluster.url(at))
}

pub(super) fn contents_at(url: &str) -> String {
    until("all is read", || {
        let mut reader = Reader { node: connect(url).ok()?, lines: Vec::new() };
        (0..KEYSPACES).try_for_each(|keyspace| reader.keyspace(keyspace)).ok()?;
        reader.indexes().ok()?;
        reader.scripts_and_users().ok()?;
        Some(reader.lines.join("\n") + "\n")
    })
}

struct Reader {
    node: Connection,
    lines: Vec<String>,
}

type Fields = BTreeMap<String, Value>;

impl Reader {
    /// Runs a command, in which `@` stands for the key.
    fn ask<T: FromRedisValue>(&mut self, line: &str, key: &[u8]) -> RedisResult<T> {
        let words = line.split(' ').map(|word| if word == "@" { key } else { word.as_bytes() });
        redis::Cmd::new().arg(words.collect::<Vec<_>>()).query(&mut self.node)
    }

    fn keyspace(&mut self, keyspace: u8) -> RedisResult<()> {
        cmd("SELECT").arg(keyspace).exec(&mut self.node)?;
        let names: BTreeSet<Vec<u8>> = self.node.keys("*")?;
        if self.ask::<()>("WATCH @", b"").is_err_and(|it| it.to_string().contains("eventual")) {
            self.lines.push(format!("{keyspace} is eventual"));
        }
        cmd("UNWATCH").exec(&mut self.node)?;
        for key in names {
            let kind: String = self.ask("TYPE @", &key)?;
            let mut value = json(&self.value(&kind, &key)?);
            if value.len() > LONGEST_VALUE {
                value = format!("sha1:{}", Sha1::from(&value).digest());
            }
            let ends: i64 = self.node.pexpire_time(&key)?;
            self.lines.push(format!("{keyspace} {} {kind} {value} {ends}", quoted(&key)));
        }
        Ok(())
    }

    fn value(&mut self, kind: &str, key: &[u8]) -> RedisResult<Value> {
        match kind {
            "string" => self.ask("GET @", key),
            "ReJSON-RL" => self.ask("JSON.GET @", key),
            "list" => self.ask("LRANGE @ 0 -1", key),
            "zset" => self.ask("ZRANGE @ 0 -1 WITHSCORES", key),
            "set" => {
                let members: BTreeSet<Vec<u8>> = self.node.smembers(key)?;
                Ok(array(members.into_iter().map(Value::BulkString)))
            }
            "hash" => {
                let fields: BTreeMap<Vec<u8>, Value> = self.node.hgetall(key)?;
                let names: Vec<_> = fields.keys().collect();
                let ends: Vec<i64> = self.node.hpexpire_time(key, names)?;
                let field = |((name, value), ends)| {
                    array([Value::BulkString(name), value, Value::Int(ends)])
                };
                Ok(array(fields.into_iter().zip(ends).map(field)))
            }
            _ => self.stream(key),
        }
    }

    fn stream(&mut self, key: &[u8]) -> RedisResult<Value> {
        let mut groups = Vec::new();
        for group in self.ask::<Vec<Fields>>("XINFO GROUPS @", key)? {
            let name = String::from_redis_value_ref(&group["name"])?;
            let consumers: Vec<Fields> = self.ask(&format!("XINFO CONSUMERS @ {name}"), key)?;
            let pending: Vec<[Value; 4]> = self.ask(&format!("XPENDING @ {name} - + 99"), key)?;
            let marks = ["name", "last-delivered-id", "entries-read"].map(|it| group[it].clone());
            groups.push(array(marks.into_iter().chain([
                array(consumers.iter().map(|consumer| consumer["name"].clone())),
                array(pending.into_iter().map(|[id, owner, _, count]| array([id, owner, count]))),
            ])));
        }
        let info: Fields = self.ask("XINFO STREAM @", key)?;
        let marks = ["last-generated-id", "max-deleted-entry-id", "entries-added"];
        let marks = array(marks.map(|name| info[name].clone()));
        Ok(array([self.ask("XRANGE @ - +", key)?, marks, array(groups)]))
    }

    fn indexes(&mut self) -> RedisResult<()> {
        cmd("SELECT").arg(0).exec(&mut self.node)?;
        let names: BTreeSet<Vec<u8>> = self.ask("FT._LIST", b"")?;
        for name in names {
            let hits: Vec<Value> = self.ask("FT.SEARCH @ * NOCONTENT LIMIT 0 99", &name)?;
            let mut hits = hits[1..].to_vec();
            hits.sort_by_key(json);
            let info: Fields = self.ask("FT.INFO @", &name)?;
            let failures = u64::from_redis_value_ref(&info["hash_indexing_failures"])?;
            let arguments = json(&info["create_arguments"]);
            self.lines.push(format!("index {arguments} {} {failures}", json(&array(hits))));
        }
        Ok(())
    }

    fn scripts_and_users(&mut self) -> RedisResult<()> {
        let libraries: Vec<Fields> = self.ask("FUNCTION LIST WITHCODE", b"")?;
        let codes: BTreeSet<_> = libraries.iter().map(|it| json(&it["library_code"])).collect();
        self.lines.extend(codes.iter().map(|code| format!("library {code}")));
        for text in ["return 'early'", "return 'tail'"] {
            let [exists]: [i64; 1] =
                self.ask(&format!("SCRIPT EXISTS {}", Sha1::from(text).digest()), b"")?;
            self.lines.push(format!("script \"{text}\" {exists}"));
        }
        for user in self.ask::<BTreeSet<String>>("ACL LIST", b"")? {
            // Release 0.2 lists the same channels without this rule.
            let user = user.replace("resetchannels &", "&");
            let words = user.split(' ').map(|it| if it.starts_with('#') { "#HASH" } else { it });
            self.lines.push(words.collect::<Vec<_>>().join(" "));
        }
        for user in ["alice", "early", "tail"] {
            let reply: String = match self.ask("AUTH @ swordfish", user.as_bytes()) {
                Err(error) if error.code() == Some("WRONGPASS") => {
                    format!("WRONGPASS {}", error.detail().unwrap_or_default())
                }
                reply => reply?,
            };
            self.lines.push(format!("login {user} {reply}"));
        }
        Ok(())
    }
}

fn array(items: impl IntoIterator<Item = Value>) -> Value {
    Value::Array(items.into_iter().collect())
}

fn json(value: &Value) -> String {
    match value {
        Value::Nil => "null".into(),
        Value::Int(number) => number.to_string(),
        Value::BulkString(bytes) => quoted(bytes),
        Value::Array(items) => {
            format!("[{}]", items.iter().map(json).collect::<Vec<_>>().join(", "))
        }
        other => panic!("no sample has {other:?}"),
    }
}

/// A string of JSON with one character for each byte, in ASCII.
fn quoted(bytes: &[u8]) -> String {
    let text = serde_json::Value::from(bytes.iter().copied().map(char::from).collect::<String>());
    text.to_string().chars().fold(String::new(), |mut ascii, letter| {
        match letter {
            ' '..='~' => ascii.push(letter),
            _ => write!(ascii, "\\u{:04x}", u32::from(letter)).unwrap(),
        }
        ascii
    })
}
