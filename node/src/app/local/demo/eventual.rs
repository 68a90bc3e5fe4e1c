//! The two kinds of keyspace: two of the three nodes of a key are killed. Consensus refuses the
//! key, the eventual keyspace goes on, and anti-entropy repairs the nodes when they return.

use std::collections::BTreeMap;
use std::time::Instant;

use super::cluster::{COPIES, DemoCluster, EVENTUAL, NODES, PARTITIONS, await_true};
use super::map::Map;
use crate::app::connect::info;
use crate::app::connect::info::Info;
use crate::app::connect::resp::{Connection, Reply};
use crate::app::process::Failure;
use crate::app::process::output::Output;
use crate::app::shell::show::typed;

/// The key whose nodes are killed. The eventual keyspace lies in one partition, on the same nodes.
const KEY: &str = "fruit";
/// Keys that all replicas get, and keys that are written while the nodes are dead.
const KEYS_BEFORE: usize = 2_000;
const KEYS_MEANWHILE: usize = 100;
/// Commands that are sent before their replies are read.
const AT_ONCE: usize = 100;
const MISMATCH: &str = "[anti-entropy] MISMATCH";

/// Plays the story on a cluster whose founders all run, and leaves it so.
pub(super) fn show(cluster: &mut DemoCluster, map: &Map, output: &Output) -> Result<(), Failure> {
    let [first, second, survivor] = map.replicas(map.partition(KEY))[..] else {
        return Err(format!("{KEY} should have {COPIES} replicas").into());
    };
    let mut story = Story { cluster, output, victims: [first, second], survivor };
    output.heading(&format!("Keyspace {} is eventual: one copy of a key is enough", EVENTUAL.0));
    story.prepare()?;
    story.kill_and_go_on()?;
    output.heading("They come back, and anti-entropy repairs them");
    story.repair()
}

struct Story<'a> {
    cluster: &'a mut DemoCluster,
    output: &'a Output,
    victims: [u32; 2],
    survivor: u32,
}

impl Story<'_> {
    fn prepare(&self) -> Result<(), Failure> {
        let mut client = self.connect(self.victims[0])?;
        client.play(self.output, &["SADD", KEY, "apple", "pear"], &Reply::Integer(2))?;
        client.set_keys(0..KEYS_BEFORE)?;
        self.await_equal_digests()?;
        self.output
            .say(&format!("{KEYS_BEFORE} more keys are written, and all replicas are equal"));
        Ok(())
    }

    fn kill_and_go_on(&self) -> Result<(), Failure> {
        let [first, second] = self.victims;
        let survivor = self.survivor;
        self.victims.iter().try_for_each(|node| self.cluster.kill(*node))?;
        self.output.bad(&format!(
            "kill -9 of nodes {first} and {second}, two of the three with \"{KEY}\""
        ));
        let reply = self.cluster.connect(survivor)?.call(&["SCARD", KEY])?;
        self.output.say(&prompt(survivor, 0, &["SCARD", KEY], &reply));
        if !matches!(reply, Reply::Error(_)) {
            return Err("a consensus keyspace has answered without a majority".into());
        }
        self.output.good("the consensus keyspace refuses, because it needs two of the three");
        let mut client = self.connect(survivor)?;
        client.play(self.output, &["SCARD", KEY], &Reply::Integer(2))?;
        client.play(self.output, &["SADD", KEY, "plum"], &Reply::Integer(1))?;
        client.play(self.output, &["SREM", KEY, "apple"], &Reply::Integer(1))?;
        client.set_keys(KEYS_BEFORE..KEYS_BEFORE + KEYS_MEANWHILE)?;
        self.output.good(&format!("the eventual keyspace takes {KEYS_MEANWHILE} more keys"));
        Ok(())
    }

    fn repair(&mut self) -> Result<(), Failure> {
        let begun = Instant::now();
        self.victims.iter().try_for_each(|node| self.cluster.start(*node))?;
        self.await_equal_digests()?;
        let took = begun.elapsed().as_millis();
        self.output.columns("node  repairs  records added  removed  bytes compared");
        for node in self.victims {
            let info = self.info(node)?;
            let [repairs, added, removed, bytes] =
                ["mismatches", "records_added", "records_removed", "compared_bytes"]
                    .map(|name| info.get(&format!("eventual_{name}")).map_or("-", String::as_str));
            self.output
                .say(&format!("{node:>4}  {repairs:>7}  {added:>13}  {removed:>7}  {bytes:>14}"));
        }
        let node = self.victims[0];
        let log = self.cluster.log(node);
        let line = log.lines().rev().find_map(|line| Some(&line[line.find(MISMATCH)?..]));
        self.output.say(&format!("node {node}: {}", line.ok_or("no repair was logged")?));
        let members = Reply::Array([0, 1, 1].map(Reply::Integer).into());
        let asked = ["SMISMEMBER", KEY, "apple", "pear", "plum"];
        self.connect(node)?.play(self.output, &asked, &members)?;
        self.output.good(&format!("all replicas have equal digests again after {took} ms"));
        self.cluster.leaders().map(|_| ())
    }

    fn connect(&self, node: u32) -> Result<Client, Failure> {
        let mut connection = self.cluster.connect(node)?;
        match connection.call(&["SELECT", &EVENTUAL.0.to_string()])? {
            Reply::Simple(_) => Ok(Client { node, connection }),
            reply => Err(format!("SELECT was answered with {reply:?}").into()),
        }
    }

    fn info(&self, node: u32) -> Result<Info, Failure> {
        match self.cluster.connect(node)?.call(&["INFO", "eventual"])? {
            Reply::Bulk(text) => Ok(info::parse(&String::from_utf8_lossy(&text))),
            reply => Err(format!("INFO was answered with {reply:?}").into()),
        }
    }

    /// Waits until INFO shows the same line for all copies of each eventual partition.
    fn await_equal_digests(&self) -> Result<(), Failure> {
        await_true("the eventual replicas do not converge", || {
            let mut copies: BTreeMap<(String, String), u32> = BTreeMap::new();
            for node in 1..=NODES {
                let lines = self.info(node)?.into_iter();
                for line in lines.filter(|(name, _)| name.starts_with("partition")) {
                    *copies.entry(line).or_default() += 1;
                }
            }
            Ok(copies.len() == PARTITIONS as usize && copies.values().all(|it| *it == COPIES))
        })
    }
}

/// A client of the eventual keyspace.
struct Client {
    node: u32,
    connection: Connection,
}

impl Client {
    /// Shows a command with its reply, which must be the expected one.
    fn play(&mut self, output: &Output, command: &[&str], expected: &Reply) -> Result<(), Failure> {
        let reply = self.connection.call(command)?;
        output.say(&prompt(self.node, EVENTUAL.0, command, &reply));
        if reply == *expected {
            return Ok(());
        }
        Err(format!("{command:?} at node {} should have answered {expected:?}", self.node).into())
    }

    fn set_keys(&mut self, numbers: std::ops::Range<usize>) -> Result<(), Failure> {
        let keys: Vec<_> = numbers.map(|number| format!("session:{number}")).collect();
        for some in keys.chunks(AT_ONCE) {
            let replies = self.connection.call_all(some.iter().map(|key| ["SET", key, "value"]))?;
            if let Some(reply) = replies.iter().find(|it| !matches!(it, Reply::Simple(_))) {
                return Err(format!("SET was answered with {reply:?}").into());
            }
        }
        Ok(())
    }
}

/// A command and its reply in one line, behind the node and the keyspace.
fn prompt(node: u32, keyspace: u8, command: &[&str], reply: &Reply) -> String {
    let shown = match reply {
        Reply::Array(_) => reply.to_json().to_string(),
        _ => typed(reply).trim_end().to_owned(),
    };
    format!("node {node}[{keyspace}]> {:<23} {shown}", command.join(" "))
}
