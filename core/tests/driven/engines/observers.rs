//! SLOWLOG, LATENCY, MONITOR and redirected invalidations, with clients on both engines.

use driftless_core::command::connection::Measured;
use driftless_core::{Admission, ClientId, Span, Standing};

use super::{MS, Node, figure};

/// Takes what a client has got.
fn heard(node: &mut Node, at: usize, client: u32) -> String {
    node.run(50);
    let own = node.threads[at].host.replies.extract_if(.., |(to, _)| *to == client);
    String::from_utf8(own.flat_map(|(_, bytes)| bytes).collect()).expect("it is text")
}

/// Sends a write whose sync takes some milliseconds.
fn write_slowly(node: &mut Node, at: usize, milliseconds: u64) {
    assert_eq!(node.request(at, 1, "SET k v"), Admission::Taken);
    node.now += milliseconds * MS;
    assert_eq!(heard(node, at, 1), "+OK\r\n");
}

#[test]
fn the_slow_log_and_the_spikes_cover_all_engines() {
    let mut node = Node::new();
    assert_eq!(node.ask(1, "CONFIG SET latency-monitor-threshold 25 slowlog-max-len 2"), "+OK\r\n");
    for (at, milliseconds) in [(0, 1), (0, 11), (1, 20), (0, 30)] {
        write_slowly(&mut node, at, milliseconds);
    }
    node.ask(0, "WAIT 1 30");
    node.ask(0, "BLPOP q 0.03");
    for at in 0..2 {
        let log = node.ask(at, "SLOWLOG GET");
        let numbers: Vec<&str> = log.lines().filter_map(|line| line.strip_prefix(':')).collect();
        let ["2", _, longer, "1", _, shorter] = numbers[..] else { panic!("{log}") };
        assert!(longer.starts_with("300") && shorter.starts_with("200"), "{log}");
        assert!(node.ask(at, "LATENCY HISTORY command").ends_with(":30\r\n"));
        assert!(node.ask(at, "LATENCY DOCTOR").contains("command: 1 spikes of 30 ms"));
        assert!(node.ask(at, "LATENCY GRAPH command").contains("high 30 ms"));
        assert!(node.ask(at, "LATENCY HISTOGRAM set").contains("calls\r\n:4\r\n"));
        let percentiles = node.ask(at, "INFO latencystats");
        let wanted = "p50=16384.000,p99=32768.000,p99.9=32768.000";
        assert_eq!(figure(&percentiles, "latency_percentiles_usec_set"), wanted);
    }
    assert_eq!(node.ask(1, "SLOWLOG RESET") + &node.ask(0, "SLOWLOG LEN"), "+OK\r\n:0\r\n");
    assert_eq!(node.ask(1, "LATENCY RESET command other"), ":1\r\n");
    node.turn(1, |turn| turn.measured(&Measured { busy: Span(40 * MS), ..Measured::default() }));
    node.run(1);
    assert!(node.ask(0, "LATENCY LATEST").contains("turn"));
}

#[test]
fn a_flood_of_slow_commands_hides_no_slower_one() {
    let mut node = Node::new();
    node.ask(0, "CONFIG SET slowlog-max-len 1000");
    for _ in 0..15 {
        (0..10).for_each(|_| assert_eq!(node.request(0, 1, "SET k v"), Admission::Taken));
        node.now += 11 * MS;
        node.run(1);
    }
    assert_eq!(heard(&mut node, 0, 1), "+OK\r\n".repeat(150));
    assert_eq!(node.ask(0, "SLOWLOG LEN"), ":100\r\n");
    write_slowly(&mut node, 0, 30);
    assert_eq!(node.ask(0, "SLOWLOG LEN"), ":101\r\n");
}

#[test]
fn a_monitor_sees_the_commands_of_all_engines_until_it_resets() {
    let mut node = Node::new();
    assert_eq!(node.request(1, 1, "MONITOR"), Admission::Taken);
    assert_eq!(heard(&mut node, 1, 1), "+OK\r\n");
    assert_eq!(node.threads[1].host.engine.standing(ClientId(1)), Standing::Subscriber);
    for (at, line) in [(0, "SET a 1"), (1, "AUTH ann sesame"), (0, "CONFIG GET port"), (1, "NONE")]
    {
        assert_eq!(node.request(at, 0, line), Admission::Taken);
        node.run(50);
    }
    let lines = heard(&mut node, 1, 1);
    let commands: Vec<&str> = lines.lines().filter_map(|it| Some(it.split_once("] ")?.1)).collect();
    assert_eq!(commands, [r#""SET" "a" "1""#, r#""AUTH" "(redacted)" "(redacted)""#]);
    assert_eq!(node.request(1, 1, "RESET"), Admission::Taken);
    assert!(heard(&mut node, 1, 1).ends_with("+RESET\r\n"));
    assert_eq!(node.request(0, 0, "PING"), Admission::Taken);
    assert_eq!(heard(&mut node, 1, 1), "");
}

#[test]
fn invalidations_are_redirected_to_a_subscriber_of_any_engine() {
    for at in 0..2 {
        let mut node = Node::new();
        assert_eq!(node.request(at, 1, "CLIENT ID"), Admission::Taken);
        let id: u64 = heard(&mut node, at, 1)[1..].trim_end().parse().expect("it is a number");
        let missing = node.ask(0, &format!("CLIENT TRACKING ON REDIRECT {}", id + 100));
        assert_eq!(missing, "-ERR The client ID you want redirect to does not exist\r\n");
        assert_eq!(node.request(at, 1, "SUBSCRIBE __redis__:invalidate"), Admission::Taken);
        heard(&mut node, at, 1);
        node.ask(0, "HELLO 3");
        assert_eq!(node.ask(0, &format!("CLIENT TRACKING ON BCAST REDIRECT {id}")), "+OK\r\n");
        assert_eq!(node.ask(0, "CLIENT GETREDIR"), format!(":{id}\r\n"));
        assert_eq!(node.request(1, 0, "SET k 1"), Admission::Taken);
        let wanted = "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n*1\r\n$1\r\nk\r\n";
        assert_eq!(heard(&mut node, at, 1), wanted);
        node.turn(at, |turn| turn.client_gone(ClientId(1)));
        assert!(node.ask(0, "SET k 2").contains("tracking-redir-broken"));
        assert!(node.ask(0, "CLIENT TRACKINGINFO").contains("broken_redirect"));
    }
}

#[test]
fn noloop_hides_own_writes_on_any_engine() {
    let mut node = Node::new();
    node.ask(0, "HELLO 3");
    assert_eq!(node.ask(0, "CLIENT TRACKING ON BCAST NOLOOP"), "+OK\r\n");
    for key in ["a", "b", "c", "d"] {
        assert_eq!(node.ask(0, &format!("SET {key} 1")), "+OK\r\n");
    }
    node.ask(1, "MSET a 2 b 2 c 2 d 2");
    assert_eq!(heard(&mut node, 0, 0).matches("$1\r\n").count(), 4);
}

#[test]
fn wrong_options_of_tracking_get_the_errors_of_redis() {
    let mut node = Node::new();
    for (line, reply) in [
        ("TRACKING ON PREFIX a", "-ERR PREFIX option requires BCAST mode"),
        ("TRACKING ON OPTIN OPTOUT", "-ERR You can't specify both"),
        ("TRACKING ON BCAST OPTIN", "-ERR OPTIN and OPTOUT are not compatible"),
        ("TRACKING ON REDIRECT", "-ERR syntax error"),
        ("TRACKING MAYBE", "-ERR syntax error"),
        ("CACHING YES", "-ERR CLIENT CACHING can be called only"),
        ("TRACKING ON BCAST PREFIX ab PREFIX a", "-ERR Prefix 'ab' overlaps with another provided"),
        ("TRACKING ON BCAST PREFIX ab", "+OK"),
        ("TRACKING ON BCAST PREFIX abc", "-ERR Prefix 'abc' overlaps with an existing prefix 'ab'"),
        ("TRACKING ON", "-ERR You can't switch BCAST mode"),
        ("CACHING NO", "-ERR CLIENT CACHING NO is only valid"),
        (&format!("TRACKING ON BCAST{}", " PREFIX a".repeat(257)), "-ERR a client has at most 256"),
    ] {
        let found = node.ask(0, &format!("CLIENT {line}"));
        assert!(found.starts_with(reply), "{line}: {found}");
    }
}
