//! Two engines of one node, connected directly. Information about the node covers both.

mod connections;
mod observers;

use driftless_core::command::connection::{Measured, Process};
use driftless_core::config::EngineConfig;
use driftless_core::ring::Ring;
use driftless_core::{
    Admission, ClientId, ClusterId, EngineId, NodeId, Span, Turn, Work, WorkDone,
};

use crate::host::{self, Files, Host, MS, now, offer};

struct Thread {
    host: Host,
    handoffs: Vec<(EngineId, Vec<u8>)>,
    worked: Vec<WorkDone>,
    settings: Vec<(&'static str, String)>,
}

/// A node with two engines, each with two clients: 0 and 1.
struct Node {
    now: u64,
    threads: Vec<Thread>,
}

impl Node {
    fn new() -> Self {
        let first = Ring::of_equals(&host::placement(1, 4, 1));
        let thread = |number: u8| {
            let config = EngineConfig {
                engine: EngineId(number),
                engines: 2,
                ..EngineConfig::new(ClusterId(7), NodeId(1))
            };
            let recovery = host::recovery(config, first.clone(), number.into(), &Files::new());
            let host =
                Host::start(recovery, Files::new(), now(1), 1).expect("an empty disk is valid");
            Thread { host, handoffs: Vec::new(), worked: Vec::new(), settings: Vec::new() }
        };
        let mut node = Self { now: MS, threads: (0..2).map(thread).collect() };
        for at in 0..2 {
            node.turn(at, |turn| {
                turn.client_opened(ClientId(0));
                turn.client_opened(ClientId(1));
            });
        }
        node.run(2_000);
        node
    }

    fn turn<T>(&mut self, at: usize, play: impl FnOnce(&mut Turn<'_>) -> T) -> T {
        self.now += 1;
        let thread = &mut self.threads[at];
        let played = thread.host.turn(now(self.now), self.now, play);
        let out = &mut thread.host.out;
        thread.worked.extend(out.work.drain(..).map(Work::run));
        thread.settings.append(&mut out.settings);
        let mut handoffs = Vec::new();
        out.handoffs.drain(|to, bytes| handoffs.push((to, bytes.clone())));
        for (to, bytes) in handoffs {
            self.threads[to as usize].handoffs.push((EngineId(at as u8), bytes));
        }
        for (to, done) in std::mem::take(&mut self.threads[at].host.out.passed) {
            self.threads[usize::from(to.0)].worked.push(done);
        }
        played
    }

    /// Runs the node for some milliseconds.
    fn run(&mut self, milliseconds: u64) {
        let until = self.now + milliseconds * MS;
        while self.now < until {
            let mut idle = true;
            for at in 0..2 {
                let thread = &mut self.threads[at];
                let handoffs = std::mem::take(&mut thread.handoffs);
                let synced = thread.host.take_synced(self.now);
                let worked = std::mem::take(&mut thread.worked);
                let none = handoffs.is_empty() && synced.is_empty() && worked.is_empty();
                if none && thread.host.wake > self.now {
                    continue;
                }
                idle = false;
                self.turn(at, |turn| {
                    for token in synced {
                        turn.disk_synced(token);
                    }
                    for done in worked {
                        turn.work_done(done);
                    }
                    for (from, bytes) in &handoffs {
                        turn.handoff(*from, bytes);
                    }
                });
            }
            if idle {
                let next =
                    self.threads.iter().map(|thread| thread.host.wake).min().unwrap_or(until);
                self.now = next.max(self.now + 1).min(until);
            }
        }
    }

    fn request(&mut self, at: usize, client: u32, line: &str) -> Admission {
        let words: Vec<&str> = line.split(' ').collect();
        self.turn(at, |turn| offer(turn, ClientId(client), &words))
    }

    /// Sends a command as client 0 of an engine. Returns the reply.
    fn ask(&mut self, at: usize, line: &str) -> String {
        assert_eq!(self.request(at, 0, line), Admission::Taken, "{line}");
        self.run(50);
        self.threads[at].host.take_text()
    }
}

fn figure<'a>(info: &'a str, name: &str) -> &'a str {
    let found = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    found.unwrap_or_else(|| panic!("{name} is not in {info}"))
}

#[test]
fn info_covers_all_engines_of_the_node() {
    let mut node = Node::new();
    for number in 0..20 {
        assert_eq!(node.ask(number % 2, &format!("SET key{number} v")), "+OK\r\n");
    }
    assert_eq!(node.ask(1, "SET key0 v EX 100"), "+OK\r\n");
    assert_eq!(node.ask(1, "SET short v PX 20"), "+OK\r\n");
    node.run(1_000);
    assert_eq!(node.ask(0, "GET short"), "$-1\r\n");
    assert_eq!(node.ask(0, "GET key1"), "$1\r\nv\r\n");
    assert_eq!(node.ask(1, "INCR key1"), "-ERR value is not an integer or out of range\r\n");
    assert!(node.ask(0, "INCR").starts_with("-ERR wrong number"));
    let process = Some(Process { resident: 4_096, ..Process::default() });
    for at in 0..2 {
        node.turn(at, |turn| {
            turn.measured(&Measured { input_bytes: 7, process, ..Measured::default() });
        });
    }
    for at in 0..2 {
        let info = node.ask(at, "INFO everything");
        assert_eq!(figure(&info, "connected_clients"), "4");
        assert_eq!(figure(&info, "total_connections_received"), "4");
        assert_eq!(figure(&info, "driftless_partitions"), "4");
        assert_eq!(figure(&info, "expired_keys"), "1");
        assert_eq!(figure(&info, "keyspace_hits"), "1");
        assert_eq!(figure(&info, "keyspace_misses"), "1");
        assert!(figure(&info, "db0").starts_with("keys=20,expires=1"), "{info}");
        assert!(figure(&info, "cmdstat_set").starts_with("calls=22,"), "{info}");
        assert_eq!(figure(&info, "errorstat_ERR"), "count=2", "{info}");
        assert_eq!(figure(&info, "total_error_replies"), "2");
        assert!(figure(&info, "cmdstat_incr").ends_with(",rejected_calls=1,failed_calls=1"));
        assert_eq!(figure(&info, "total_net_input_bytes"), "14", "the sum of both engines");
        assert_eq!(figure(&info, "used_memory_rss"), "4096", "the value of the process");
    }
    assert_eq!(node.ask(0, "CONFIG RESETSTAT"), "+OK\r\n");
    let info = node.ask(1, "INFO stats errorstats");
    for name in ["expired_keys", "total_error_replies", "total_net_input_bytes"] {
        assert_eq!(figure(&info, name), "0", "{name}");
    }
    assert!(!info.contains("errorstat_"), "{info}");
}

#[test]
fn role_has_the_offset_of_info_at_each_engine() {
    let mut node = Node::new();
    for number in 0..20 {
        assert_eq!(node.ask(0, &format!("SET key{number} v")), "+OK\r\n");
    }
    for at in 0..2 {
        let info = node.ask(at, "INFO replication");
        let offset = figure(&info, "master_repl_offset");
        assert_eq!(node.ask(at, "ROLE"), format!("*3\r\n$6\r\nmaster\r\n:{offset}\r\n*0\r\n"));
    }
}

#[test]
fn the_time_of_a_command_is_that_of_its_turn() {
    let mut node = Node::new();
    assert_eq!(node.request(0, 0, "PING"), Admission::Taken);
    // The turn with the reply took 3 µs. The next one, without commands, took 5 µs.
    for busy in [3_000, 8_000] {
        node.turn(0, |turn| turn.measured(&Measured { busy: Span(busy), ..Measured::default() }));
    }
    node.run(50);
    node.threads[0].host.replies.clear();
    let info = node.ask(0, "INFO commandstats");
    let ping = figure(&info, "cmdstat_ping");
    assert!(ping.starts_with("calls=1,usec=3,usec_per_call=3.00,"), "{info}");
}

#[test]
fn a_transaction_runs_in_whichever_engine_has_its_keys() {
    let mut node = Node::new();
    for number in 0..8 {
        let key = format!("key{number}");
        assert_eq!(node.ask(0, &format!("WATCH {key}")), "+OK\r\n");
        assert_eq!(node.ask(0, "MULTI"), "+OK\r\n");
        // All engines look for the client to kill.
        for line in [&format!("INCR {key}"), "CLIENT KILL ID 99", &format!("GET {key}")] {
            assert_eq!(node.ask(0, line), "+QUEUED\r\n", "{line}");
        }
        assert_eq!(node.ask(0, "EXEC"), "*3\r\n:1\r\n:0\r\n$1\r\n1\r\n");
    }
}

#[test]
fn a_transaction_does_nothing_that_its_user_may_not_do() {
    let mut node = Node::new();
    assert_eq!(node.ask(1, "ACL SETUSER ann on nopass ~a +multi +exec +set"), "+OK\r\n");
    node.run(2_000);
    assert_eq!(node.ask(0, "AUTH ann x"), "+OK\r\n");
    for refused in ["GET a", "SET b 1"] {
        assert_eq!(node.ask(0, "MULTI"), "+OK\r\n");
        assert!(node.ask(0, refused).starts_with("-NOPERM"), "{refused}");
        assert!(node.ask(0, "EXEC").starts_with("-EXECABORT"));
    }
    assert_eq!(node.ask(0, "MULTI"), "+OK\r\n");
    assert_eq!(node.ask(0, "SET a 1"), "+QUEUED\r\n");
    assert_eq!(node.ask(1, "ACL SETUSER ann -set -exec"), "+OK\r\n");
    node.run(2_000);
    let reply = node.ask(0, "EXEC");
    let because = "-EXECABORT Transaction discarded because of: NOPERM User ann has no permissions";
    assert!(reply.starts_with(because), "{reply}");
    assert_eq!(node.ask(1, "GET a"), "$-1\r\n");
}

#[test]
fn a_command_may_have_more_than_65535_keys() {
    let mut node = Node::new();
    let keys: Vec<String> = (0..70_000).map(|number| format!("k{number}")).collect();
    let pairs: Vec<String> = keys.iter().map(|key| format!("{key} {key}")).collect();
    assert_eq!(node.ask(0, &format!("MSET {}", pairs.join(" "))), "+OK\r\n");
    let odd = node.ask(0, &format!("MSET {} odd", pairs.join(" ")));
    assert_eq!(odd, "-ERR wrong number of arguments for 'mset' command\r\n");
    let all = node.ask(1, &format!("MGET {}", keys.join(" ")));
    assert!(all.starts_with("*70000\r\n$2\r\nk0\r\n$2\r\nk1\r\n"));
    assert!(all.ends_with("\r\n$6\r\nk69999\r\n"));
    assert_eq!(node.ask(1, &format!("DEL {}", keys.join(" "))), ":70000\r\n");
}

#[test]
fn each_engine_knows_the_leaders_of_all_partitions() {
    let mut node = Node::new();
    for at in 0..2 {
        node.turn(at, |turn| turn.client_in_cluster_mode(ClientId(0)));
    }
    for number in 0..20 {
        assert_eq!(node.ask(number % 2, &format!("SET key{number} v")), "+OK\r\n");
    }
    for at in 0..2 {
        assert_eq!(node.ask(at, "DBSIZE"), ":20\r\n", "all partitions are led here");
        assert_eq!(node.ask(at, "KEYS *").matches('$').count(), 20);
        let slots = node.ask(at, "CLUSTER SLOTS");
        assert!(slots.starts_with("*1\r\n*3\r\n:0\r\n:16383\r\n"), "{slots}");
        assert!(node.ask(at, "CLUSTER INFO").contains("cluster_state:ok"));
        let info = node.ask(at, "INFO");
        assert_eq!(figure(&info, "redis_mode"), "cluster");
        assert_eq!(figure(&info, "cluster_enabled"), "1");
    }
}

#[test]
fn settings_and_connections_are_shared_by_all_engines() {
    let mut node = Node::new();
    assert_eq!(node.ask(0, "CONFIG SET loglevel Debug timeout 77"), "+OK\r\n");
    let expected = [("loglevel", "debug".to_owned()), ("timeout", "77".to_owned())];
    for at in 0..2 {
        assert!(node.ask(at, "CONFIG GET timeout").ends_with("$2\r\n77\r\n"), "engine {at}");
        assert_eq!(
            node.threads[at].settings, expected,
            "the driver gets the settings that it applies"
        );
    }
    let list = node.ask(1, "CLIENT LIST");
    let ids: Vec<u64> = list
        .lines()
        .filter_map(|line| line.strip_prefix("id=")?.split_once(' ')?.0.parse().ok())
        .collect();
    assert_eq!(ids.len(), 4, "{list}");
    assert!(ids.is_sorted(), "{list}");
    let other = ids.iter().find(|id| *id % 2 == 0).expect("engine 0 has two clients");
    assert_eq!(node.ask(1, &format!("CLIENT KILL ID {other}")), ":1\r\n");
    assert_eq!(
        node.threads[0].host.closed,
        [ClientId(0)],
        "the client of the other engine is disconnected"
    );
    assert_eq!(node.ask(1, "CLIENT KILL 1.2.3.4:5"), "-ERR No such client\r\n");
}

#[test]
fn settings_from_limits_are_read_only() {
    let mut node = Node::new();
    let max = EngineConfig::new(ClusterId(7), NodeId(1)).limits.command_bytes.to_string();
    let shown = node.ask(0, "CONFIG GET proto-max-bulk-len");
    assert!(shown.ends_with(&format!("\r\n{max}\r\n")), "{shown}");
    for line in ["CONFIG SET proto-max-bulk-len 1gb", "CONFIG SET maxclients 5 port 7"] {
        let refused = node.ask(0, line);
        assert!(refused.ends_with("can't set immutable config\r\n"), "{refused}");
    }
    assert!(node.threads[0].settings.is_empty(), "either all settings change or none");
}

#[test]
fn client_pause_delays_writes_on_all_engines() {
    let mut node = Node::new();
    assert_eq!(node.ask(0, "SET k v"), "+OK\r\n");
    assert_eq!(node.ask(0, "CLIENT PAUSE 500 WRITE"), "+OK\r\n");
    for at in 0..2 {
        assert_eq!(node.request(at, 1, "SET k w"), Admission::Busy, "engine {at}");
        assert_eq!(node.ask(at, "GET k"), "$1\r\nv\r\n", "reads continue");
        let pause_over = node.threads[at].host.wake <= node.now + 500 * MS;
        assert!(pause_over, "a turn is scheduled for the end of the pause");
    }
    node.run(500);
    assert_eq!(node.ask(1, "SET k w"), "+OK\r\n");
}

#[test]
fn client_pause_all_delays_everything_but_unpause() {
    let mut node = Node::new();
    assert_eq!(node.ask(0, "CLIENT PAUSE 5000"), "+OK\r\n");
    node.run(100);
    for at in 0..2 {
        for line in ["GET k", "SET k v", "PING", "DBSIZE", "INFO"] {
            assert_eq!(node.request(at, 1, line), Admission::Busy, "{line}");
        }
    }
    assert_eq!(node.ask(1, "CLIENT UNPAUSE"), "+OK\r\n");
    for at in 0..2 {
        assert_eq!(node.ask(at, "SET k v"), "+OK\r\n");
    }
}

#[test]
fn a_subscriber_that_loses_its_right_is_closed() {
    let mut node = Node::new();
    assert_eq!(node.ask(1, "ACL SETUSER ann on nopass +@all &news"), "+OK\r\n");
    assert_eq!(node.ask(0, "AUTH ann x"), "+OK\r\n");
    let refused = "-NOPERM No permissions to access a channel\r\n";
    assert_eq!(node.ask(0, "SUBSCRIBE news other"), refused);
    assert!(node.ask(0, "SUBSCRIBE news").ends_with(":1\r\n"));
    assert_eq!(node.ask(1, "ACL SETUSER ann ~*"), "+OK\r\n");
    assert!(node.threads[0].host.closed.is_empty(), "the right to the channel is still there");
    assert_eq!(node.ask(1, "ACL SETUSER ann resetchannels"), "+OK\r\n");
    node.run(2_000);
    assert_eq!(node.threads[0].host.closed, [ClientId(0)]);
}

#[test]
fn a_message_reaches_subscribers_on_all_engines() {
    let mut node = Node::new();
    let lines = ["SUBSCRIBE news", "PSUBSCRIBE n*"];
    for (at, line) in lines.into_iter().enumerate() {
        assert!(node.ask(at, line).ends_with(":1\r\n"));
    }
    for at in 0..2 {
        assert_eq!(node.request(at, 1, "PUBLISH news hello"), Admission::Taken);
        node.run(50);
        let mut got: Vec<(usize, u32, String)> = Vec::new();
        for (engine, thread) in node.threads.iter_mut().enumerate() {
            let replies = thread.host.replies.drain(..);
            got.extend(
                replies.map(|(client, bytes)| {
                    (engine, client, String::from_utf8(bytes).expect("text"))
                }),
            );
        }
        got.sort();
        let mut expected = vec![
            (0, 0, "*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$5\r\nhello\r\n".into()),
            (1, 0, "*4\r\n$8\r\npmessage\r\n$2\r\nn*\r\n$4\r\nnews\r\n$5\r\nhello\r\n".into()),
            (at, 1, ":2\r\n".into()),
        ];
        expected.sort();
        assert_eq!(got, expected);
    }
    for at in 0..2 {
        assert_eq!(node.request(at, 1, "INFO"), Admission::Taken);
        node.run(50);
        let (client, info) = node.threads[at].host.replies.pop().expect("an answer");
        let info = String::from_utf8(info).expect("text");
        assert_eq!((client, figure(&info, "pubsub_clients")), (1, "2"));
        let found = ["pubsub_channels", "pubsub_patterns"].map(|name| figure(&info, name));
        assert_eq!(found, ["1", "1"]);
    }
    node.turn(0, |turn| turn.client_gone(ClientId(0)));
    assert_eq!(node.request(1, 1, "PUBSUB CHANNELS"), Admission::Taken);
    node.run(50);
    assert_eq!(node.threads[1].host.replies, [(1, b"*0\r\n".to_vec())]);
}
