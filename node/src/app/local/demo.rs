//! `driftless demo`: starts a cluster, uses it, kills a node under load, and brings it back.
//! Transfers between accounts on different nodes keep their sum through another kill.
//! An eventual keyspace outlives two dead nodes. Then a node joins, and another one leaves.

mod cluster;
mod eventual;
mod load;
mod map;
mod transfers;

use std::time::{Duration, Instant};

use driftless::settings::{Flags, Settings};
use serde_json::Value;

use crate::app::connect::resp::Reply;
use crate::app::inspect::ring;
use crate::app::process::Failure;
use crate::app::process::debug_build;
use crate::app::process::output::Output;
use cluster::{COPIES, DemoCluster, NEWCOMER, NODES, PARTITIONS, await_true};
use load::Load;
use map::Map;

/// Number of keys written to show their distribution.
const KEYS: usize = 2_000;
/// Keys whose partitions are shown. The leader of the first one is killed. Only the part in braces
/// decides the partition.
const SHOWN: [&str; 6] =
    ["user:alice", "user:bob", "order:7", "{order:7}:total", "colour", "visits"];
const WRITERS: usize = 4;
const BEFORE_THE_KILL: Duration = Duration::from_secs(2);
const AFTER_THE_KILL: Duration = Duration::from_secs(4);
/// Pause between two updates of the progress bar.
const LOOK: Duration = Duration::from_millis(50);
/// Keys in one MGET.
const AT_ONCE: usize = 200;

/// Runs the demonstration. It leaves no process and no file, even after a failure.
pub(crate) fn run() -> Result<(), Failure> {
    let output = Output::new();
    if let Some(notice) = debug_build::NOTICE {
        output.say(notice);
    }
    let begun = Instant::now();
    let mut demo =
        Demo { cluster: DemoCluster::new()?, map: Map::new(&shared()?), output: &output };
    let outcome = demo.run();
    if outcome.is_err() {
        demo.cluster.print_logs();
    }
    drop(demo);
    if outcome.is_ok() {
        output.good(&format!(
            "done in {} s; all processes and files are removed",
            begun.elapsed().as_secs()
        ));
    }
    outcome
}

struct Demo<'a> {
    cluster: DemoCluster,
    map: Map,
    output: &'a Output,
}

impl Demo<'_> {
    fn run(&mut self) -> Result<(), Failure> {
        let output = self.output;
        output.heading("A cluster of five nodes, each key on three of them");
        self.start_all()?;
        output.heading("Any node answers for any key");
        self.operate()?;
        output.heading("Where the keys are");
        self.show_places()?;
        self.distribute()?;
        output
            .heading(&format!("The leader of \"{}\" is killed while four clients write", SHOWN[0]));
        let victim = self.kill_under_load()?;
        output.heading("It comes back");
        self.bring_back(victim)?;
        let victim = transfers::show(&self.cluster, &self.map, output)?;
        self.bring_back(victim)?;
        eventual::show(&mut self.cluster, &self.map, output)?;
        output.heading("A sixth node joins and the first one leaves, while four clients write");
        self.replace_first()?;
        output.heading("The end");
        self.stop_all()
    }

    fn start_all(&mut self) -> Result<(), Failure> {
        let begun = Instant::now();
        for node in 1..=NODES {
            self.cluster.start(node)?;
            self.output.say(&format!("node {node} listens on port {}", self.cluster.port(node)));
        }
        let mut connection = self.cluster.connect(1)?;
        await_true("no leader was elected", || {
            let reply = connection.call(&["SET", "demo", "ready"])?;
            Ok(reply == Reply::Simple("OK".to_owned()))
        })?;
        self.output.good(&format!(
            "the first write was acknowledged after {} ms",
            begun.elapsed().as_millis()
        ));
        Ok(())
    }

    fn operate(&self) -> Result<(), Failure> {
        let ok = || Reply::Simple("OK".to_owned());
        let steps: [(u32, &[&str], Reply); 8] = [
            (1, &["SET", "colour", "blue"], ok()),
            (5, &["GET", "colour"], Reply::Bulk(b"blue".to_vec())),
            (3, &["INCR", "visits"], Reply::Integer(1)),
            (4, &["INCR", "visits"], Reply::Integer(2)),
            (2, &["SET", "greeting", "hello", "EX", "60"], ok()),
            (1, &["PERSIST", "greeting"], Reply::Integer(1)),
            (2, &["DEL", "colour"], Reply::Integer(1)),
            (5, &["GET", "colour"], Reply::Null),
        ];
        for (node, command, expected) in steps {
            let reply = self.cluster.connect(node)?.call(command)?;
            let shown = crate::app::shell::show::typed(&reply);
            let line = format!("node {node}> {:<26} {}", command.join(" "), shown.trim_end());
            self.output.say(&line);
            if reply != expected {
                let text = format!("{command:?} at node {node} should have answered {expected:?}");
                return Err(text.into());
            }
        }
        Ok(())
    }

    /// Shows a table of keys with their partition, its leader and its replicas.
    fn show_places(&self) -> Result<(), Failure> {
        let leaders = self.cluster.leaders()?;
        self.output.columns("key              partition  leader  replicas");
        for key in SHOWN {
            let partition = self.map.partition(key);
            let replicas = self.map.replicas(partition).into_iter().map(|node| node.to_string());
            let replicas = replicas.collect::<Vec<_>>().join(", ");
            let leader = leaders[&partition];
            self.output.say(&format!("{key:<15}  {partition:>9}  {leader:>6}  {replicas}"));
        }
        Ok(())
    }

    /// Writes many keys and shows the share of each node.
    fn distribute(&self) -> Result<(), Failure> {
        let mut connection = self.cluster.connect(1)?;
        let progress = self.output.progress("of the keys are written", KEYS as u64);
        let keys: Vec<_> = (0..KEYS).map(|at| format!("key:{at}")).collect();
        for key in &keys {
            let reply = connection.call(&["SET", key, "value"])?;
            if reply != Reply::Simple("OK".to_owned()) {
                return Err(format!("SET {key} was answered with {reply:?}").into());
            }
            progress.inc(1);
        }
        progress.finish_and_clear();
        let leaders = self.cluster.leaders()?;
        for node in 1..=NODES {
            let places = keys.iter().map(|key| self.map.partition(key));
            let mut led = 0;
            let mut held = 0;
            for partition in places {
                led += usize::from(leaders[&partition] == node);
                held += usize::from(self.map.replicas(partition).contains(&node));
            }
            let bar = "#".repeat(led * 60 / KEYS);
            self.output.say(&format!(
                "node {node} leads {led:>3} of {KEYS} keys and holds {held:>4}  {bar}"
            ));
        }
        Ok(())
    }

    fn kill_under_load(&mut self) -> Result<u32, Failure> {
        let partition = self.map.partition(SHOWN[0]);
        let ports: Vec<_> =
            self.cluster.running().into_iter().map(|node| self.cluster.port(node)).collect();
        let load = Load::start(&ports, WRITERS, SHOWN[0]);
        self.watch(&load, BEFORE_THE_KILL, "");
        // Looked up now, because leaderships may have moved during the load.
        let victim = self.cluster.leaders()?[&partition];
        self.cluster.kill(victim)?;
        let killed = Instant::now();
        self.output.bad(&format!("kill -9 of node {victim}"));
        self.watch(&load, AFTER_THE_KILL, ", one node is dead");
        let writes = load.stop();
        let leader = self.cluster.leaders()?[&partition];
        self.output.say(&format!("node {leader} leads partition {partition} now"));
        self.output.say(&format!("{} writes were acknowledged", writes.acknowledged().count()));
        let near = writes.gap_near(killed);
        let all = writes.longest_gap(killed);
        self.output.say(&format!(
            "longest wait between two acknowledgements: {} ms in that partition, {} ms in any",
            near.as_millis(),
            all.as_millis()
        ));
        let written: Vec<_> = writes.acknowledged().collect();
        let lost = self.count_lost(leader, &written)?;
        if lost > 0 {
            return Err(format!("{lost} acknowledged writes were lost").into());
        }
        self.output.good("lost writes: 0");
        Ok(victim)
    }

    /// Lets the writers write for a while.
    fn watch(&self, load: &Load, long: Duration, how: &str) {
        let begun = Instant::now();
        let progress = self.output.progress("", long.as_millis() as u64);
        while begun.elapsed() < long {
            progress.set_position(begun.elapsed().as_millis() as u64);
            progress.set_message(format!("{} writes{how}", load.count()));
            std::thread::sleep(LOOK);
        }
        progress.finish_and_clear();
    }

    fn count_lost(&self, node: u32, written: &[&(String, String)]) -> Result<usize, Failure> {
        let mut connection = self.cluster.connect(node)?;
        let progress = self.output.progress("of the writes are read back", written.len() as u64);
        let mut lost = 0;
        for some in written.chunks(AT_ONCE) {
            let keys = some.iter().map(|(key, _)| key.as_str());
            let command: Vec<_> = std::iter::once("MGET").chain(keys).collect();
            let reply = connection.call(&command)?;
            let Reply::Array(values) = reply else {
                return Err(format!("MGET was answered with {reply:?}").into());
            };
            let pairs = some.iter().zip(&values);
            let found = pairs
                .filter(|((_, value), found)| **found == Reply::Bulk(value.clone().into_bytes()));
            lost += some.len() - found.count();
            progress.inc(some.len() as u64);
        }
        progress.finish_and_clear();
        Ok(lost)
    }

    fn bring_back(&mut self, node: u32) -> Result<(), Failure> {
        let begun = Instant::now();
        self.cluster.start(node)?;
        self.output
            .say(&format!("node {node} serves again after {} ms", begun.elapsed().as_millis()));
        let mut held = 0;
        await_true("the node does not catch up", || {
            let own = self.cluster.committed(node)?;
            let others = (1..=NODES).map(|node| self.cluster.committed(node));
            let others = others.collect::<Result<Vec<_>, _>>()?;
            let furthest = |partition| others.iter().filter_map(|node| node.get(partition)).max();
            held = own.len();
            Ok(held > 0 && own.iter().all(|(partition, count)| furthest(partition) == Some(count)))
        })?;
        self.output.good(&format!(
            "and has caught up in all its {held} partitions after {} ms",
            begun.elapsed().as_millis()
        ));
        Ok(())
    }

    fn replace_first(&mut self) -> Result<(), Failure> {
        let ports: Vec<_> = (2..=NODES).map(|node| self.cluster.port(node)).collect();
        let load = Load::start(&ports, WRITERS, SHOWN[1]);
        let begun = Instant::now();
        self.cluster.start(NEWCOMER)?;
        self.await_moves(&format!("node {NEWCOMER} has joined"), &Value::Null)?;
        let epoch = ring::ask(&mut self.cluster.connect(2)?, &["drain", "1"])?;
        self.await_moves("node 1 is drained", &epoch)?;
        self.cluster.stop(1)?;
        let writes = load.stop();
        let written: Vec<_> = writes.acknowledged().collect();
        self.output.say(&format!(
            "{} writes were acknowledged; longest wait: {} ms",
            written.len(),
            writes.longest_gap(begun).as_millis()
        ));
        let lost = self.count_lost(NEWCOMER, &written)?;
        if lost > 0 {
            return Err(format!("{lost} acknowledged writes were lost").into());
        }
        self.output.good("lost writes: 0");
        Ok(())
    }

    /// Waits until the ring is settled with all nodes, and shows their replicas.
    fn await_moves(&self, what: &str, epoch: &Value) -> Result<(), Failure> {
        let begun = Instant::now();
        let mut connection = self.cluster.connect(2)?;
        // Each step of a move raises the epoch, and starts the time limit anew.
        let mut status = Value::Null;
        while !(status["nodes"] == NEWCOMER && ring::is_done(&status, epoch)) {
            let before = status["epoch"].clone();
            await_true("the moves make no progress", || {
                status = ring::ask(&mut connection, &["status"])?;
                Ok(status["epoch"] != before)
            })?;
        }
        let nodes = ring::ask(&mut connection, &["nodes"])?;
        let counts = nodes.as_array().into_iter().flatten().map(|it| it["replicas"].to_string());
        self.output.say(&format!(
            "{what} after {} ms; replicas of each node: {}",
            begun.elapsed().as_millis(),
            counts.collect::<Vec<_>>().join(", ")
        ));
        Ok(())
    }

    fn stop_all(&mut self) -> Result<(), Failure> {
        for (node, status) in self.cluster.stop_all()? {
            self.output
                .say(&format!("node {node} transferred its leaderships and stopped: {status}"));
            if !status.success() {
                return Err(format!("node {node} did not stop as it should: {status}").into());
            }
        }
        Ok(())
    }
}

/// Settings of the cluster.
fn shared() -> Result<driftless::settings::Shared, Failure> {
    let flags = Flags {
        total_nodes: Some(NODES),
        replication_factor: Some(COPIES),
        partitions: Some(PARTITIONS),
        ..Flags::default()
    };
    Ok(Settings::check(&flags)?.shared)
}
