//! CLIENT TRACKING at one node, while keys change at others.

use driftless_core::ClientId;
use driftless_core::config::Limits;
use driftless_core::placement::KeyspaceSet;

use crate::three_nodes::channels::{leader, speaking};
use crate::three_nodes::three::{MS, Three};

const NIL: &str = "_\r\n";
const OK: &str = "+OK\r\n";
const ALL: &str = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

fn invalidation(keys: &[&str]) -> String {
    let each: Vec<String> = keys.iter().map(|key| format!("${}\r\n{key}\r\n", key.len())).collect();
    format!(">2\r\n$10\r\ninvalidate\r\n*{}\r\n{}", keys.len(), each.concat())
}

/// Sends some commands with `;` between them. Returns all that the client gets meanwhile.
fn say(three: &mut Three, at: usize, lines: &str) -> String {
    for line in lines.split("; ") {
        three.command(at, &line.split(' ').collect::<Vec<_>>());
        three.run(20 * MS);
    }
    three.run(200 * MS);
    three.replies(at)
}

#[test]
fn a_reader_hears_once_of_each_kind_of_change() {
    for factor in [1, 3] {
        let mut three = Three::with_factor(4, Limits::default(), factor);
        three.run(3_000 * MS);
        assert!(say(&mut three, 0, "HELLO 3; CLIENT TRACKING ON").ends_with(OK));
        for change in
            ["SET k 1", "MULTI; INCR k; INCR k; EXEC", "PEXPIRE k 900", "DEL k", "SADD k a"]
        {
            say(&mut three, 0, "EXISTS k");
            say(&mut three, 1, "SET other 1");
            assert_eq!(three.replies(0), "", "another key has changed");
            say(&mut three, 1, change);
            assert_eq!(three.replies(0), invalidation(&["k"]), "{change}");
        }
        say(&mut three, 1, "SET k 1 PX 900");
        assert_eq!(three.replies(0), "", "the client has not read the key again");
        assert_eq!(say(&mut three, 0, "GET k"), "$1\r\n1\r\n");
        three.run(5_000 * MS);
        assert_eq!(three.replies(0), invalidation(&["k"]), "it has expired");
        say(&mut three, 0, "GET k");
        say(&mut three, 1, "SET k 1; FLUSHALL");
        assert_eq!(three.replies(0), invalidation(&["k"]) + ALL);
    }
}

#[test]
fn keys_that_come_from_another_keyspace_are_changes() {
    for change in ["MOVE k 0", "SWAPDB 0 1"] {
        let mut three = speaking(1);
        say(&mut three, 1, "SELECT 1; SET k 1");
        assert_eq!(say(&mut three, 0, "CLIENT TRACKING ON; GET k"), OK.to_owned() + NIL);
        say(&mut three, 1, change);
        assert!([ALL, &invalidation(&["k"])].contains(&&*three.replies(0)), "{change}");
    }
}

#[test]
fn options_choose_the_commands_that_are_tracked() {
    for (lines, heard) in [
        ("CLIENT TRACKING ON; MGET a b", &["a", "b"][..]),
        ("CLIENT TRACKING ON; GET a; CLIENT TRACKING OFF; CLIENT TRACKING ON; GET b", &["b"]),
        ("CLIENT TRACKING ON OPTIN; CLIENT CACHING YES; GET a; GET b", &["a"]),
        ("CLIENT TRACKING ON OPTOUT; CLIENT CACHING NO; GET a; GET b", &["b"]),
        ("CLIENT TRACKING ON OPTIN; CLIENT CACHING YES; MULTI; PTTL a; GET b; EXEC", &["a", "b"]),
        ("CLIENT TRACKING ON OPTOUT; CLIENT CACHING NO; NONE; GET a", &["a"]),
        ("CLIENT TRACKING ON BCAST", &["a", "b", "bc"]),
        ("CLIENT TRACKING ON BCAST PREFIX b PREFIX x", &["b", "bc"]),
    ] {
        let mut three = speaking(1);
        assert!(!say(&mut three, 0, lines).contains("-ERR CLIENT"), "{lines}");
        say(&mut three, 1, "MSET a 1 b 1 bc 1");
        assert_eq!(three.replies(0), invalidation(heard), "{lines}");
    }
}

#[test]
fn a_client_hears_of_its_own_write_right_behind_the_reply_unless_it_says_noloop() {
    let mut three = speaking(1);
    for at in 0..3 {
        say(&mut three, at, "CLIENT TRACKING ON; GET k");
        assert_eq!(say(&mut three, at, "SET k 1"), OK.to_owned() + &invalidation(&["k"]));
        say(&mut three, at, "CLIENT TRACKING ON NOLOOP; GET k");
        assert_eq!(say(&mut three, at, "SET k 2"), OK);
        say(&mut three, (at + 1) % 3, "SET k 3");
        assert_eq!(three.replies(at), invalidation(&["k"]), "it has cached its own value");
        say(&mut three, at, "CLIENT TRACKING OFF");
    }
}

#[test]
fn a_client_hears_once_of_its_own_flush_and_before_the_reply() {
    let mut three = Three::with_factor(4, Limits::default(), 3);
    three.run(3_000 * MS);
    for at in 0..3 {
        say(&mut three, at, "HELLO 3; CLIENT TRACKING ON; MGET a b c d");
        assert_eq!(say(&mut three, at, "FLUSHALL"), [ALL, OK].concat());
    }
}

#[test]
fn what_a_flushing_transaction_reads_is_invalidated_behind_its_reply() {
    let mut three = speaking(1);
    for at in 0..3 {
        say(&mut three, at, "CLIENT TRACKING ON; SET a 1; MULTI; GET a; FLUSHDB");
        let heard = say(&mut three, at, "EXEC");
        let (before, behind) = heard.split_once("*2\r\n$1\r\n1\r\n+OK\r\n").expect("it ran");
        assert!(before.starts_with(ALL) && behind.contains("invalidate"), "{heard}");
    }
}

#[test]
fn a_write_through_the_engine_of_a_reader_needs_no_news_from_the_leader() {
    let mut three = speaking(1);
    let at = leader(&three);
    say(&mut three, at, "CLIENT TRACKING ON; GET k");
    assert_eq!(say(&mut three, at, "SET k 1 XX"), NIL.to_owned() + &invalidation(&["k"]));
}

#[test]
fn an_invalidation_is_repeated_behind_a_reply_that_it_overtakes() {
    let mut three = speaking(1);
    say(&mut three, 0, "CLIENT TRACKING ON; SADD large 0");
    let members: Vec<String> = (0..30_000).map(|number| number.to_string()).collect();
    say(&mut three, 1, &format!("SADD large {}", members.join(" ")));
    three.work_takes = 400 * MS;
    assert_eq!(say(&mut three, 0, "SMEMBERS large"), "");
    say(&mut three, 1, "DEL large");
    three.run(2_000 * MS);
    let heard = three.replies(0);
    assert!(heard.starts_with(&(invalidation(&["large"]) + "~30000\r\n")));
    assert!(heard.ends_with(&invalidation(&["large"])));
}

#[test]
fn keys_are_invalidated_by_name_while_no_leader_answers() {
    let mut three = speaking(1);
    let leads = leader(&three);
    let at = (leads + 1) % 3;
    say(&mut three, at, "CLIENT TRACKING ON; GET k");
    three.run(5_000 * MS);
    assert_eq!(three.replies(at), "", "a quiet leader is no lost one");
    three.stop(leads);
    three.stop((leads + 2) % 3);
    three.run(1_000 * MS);
    assert_eq!(three.replies(at), invalidation(&["k"]));
    assert_eq!(three.nodes[at].closed, []);
}

#[test]
fn a_write_under_the_next_leader_invalidates_its_key() {
    let mut three = speaking(1);
    let leads = leader(&three);
    let at = (leads + 1) % 3;
    say(&mut three, at, "CLIENT TRACKING ON; GET k");
    three.stop(leads);
    three.command((leads + 2) % 3, &["SET", "k", "1"]);
    three.run(2_000 * MS);
    assert_eq!(three.replies(at), invalidation(&["k"]));
}

#[test]
fn a_listener_hears_only_of_keys_that_it_may_read() {
    let mut three = speaking(1);
    three.ask(0, &["ACL", "SETUSER", "ann", "on", "nopass", "+@all", "~a*"]);
    assert_eq!(say(&mut three, 0, "AUTH ann x; CLIENT TRACKING ON BCAST"), OK.repeat(2));
    say(&mut three, 1, "MSET a 1 b 1");
    assert_eq!(three.replies(0), invalidation(&["a"]));
}

#[test]
fn eventual_keys_are_never_cached() {
    let mut three = Three::with_eventual(1, Limits::default(), 3, KeyspaceSet(0b10));
    three.run(3_000 * MS);
    let refusal = say(&mut three, 0, "HELLO 3; SELECT 1; CLIENT TRACKING ON BCAST");
    assert!(refusal.contains("does not work in an eventual keyspace"), "{refusal}");
    assert_eq!(say(&mut three, 0, "CLIENT TRACKING ON"), OK);
    assert_eq!(say(&mut three, 0, "GET k"), NIL.to_owned() + &invalidation(&["k"]));
}

#[test]
fn a_full_table_invalidates_keys() {
    let mut three = speaking(1);
    say(&mut three, 0, "CLIENT TRACKING ON");
    let read = |three: &mut Three, number: usize| {
        say(three, 0, &format!("EXISTS {number}{}", "k".repeat(1_000_000)))
    };
    assert!((0..33).all(|number| read(&mut three, number) == ":0\r\n"));
    assert!(read(&mut three, 33).contains("invalidate\r\n*1\r\n"));
    assert!(say(&mut three, 0, "INFO").contains("tracking_total_keys:33\r\n"));
}

#[test]
fn a_listener_and_its_target_are_closed_while_no_leader_answers() {
    let mut three = speaking(1);
    let leads = leader(&three);
    let at = (leads + 1) % 3;
    let target = ClientId(1);
    three.turn(at, |turn| turn.client_opened(target));
    three.request(at, target, &["CLIENT", "ID"]);
    let id = three.replies(at);
    let line = format!("CLIENT TRACKING ON BCAST REDIRECT {}", id[1..].trim_end());
    assert_eq!(say(&mut three, at, &line), OK);
    three.run(5_000 * MS);
    assert_eq!(three.nodes[at].closed, []);
    three.stop(leads);
    three.stop((leads + 2) % 3);
    three.run(1_000 * MS);
    assert_eq!(three.nodes[at].closed, [target, ClientId(0)]);
}

#[test]
fn more_changes_than_a_leader_lists_are_no_flush() {
    let mut three = speaking(1);
    say(&mut three, 0, "CLIENT TRACKING ON; GET k");
    let long = "x".repeat(600_000);
    assert_eq!(say(&mut three, 1, &format!("MSET a{long} 1 b{long} 1 k 1")), OK);
    assert_eq!(three.replies(0), invalidation(&["k"]));
}

/// These are the commands of rueidis with its default options, and those of its `DoCache`.
#[test]
fn rueidis_connects_to_an_eventual_keyspace() {
    let mut three = Three::with_eventual(1, Limits::default(), 3, KeyspaceSet(1));
    three.run(3_000 * MS);
    let greeting = "HELLO 3; CLIENT TRACKING ON OPTIN; CLIENT SETINFO LIB-NAME rueidis";
    assert!(say(&mut three, 0, greeting).ends_with(&OK.repeat(2)));
    let slots = say(&mut three, 0, "CLUSTER SLOTS");
    assert!(slots.starts_with('-') && slots.contains("cluster"), "it then uses one node: {slots}");
    let read = say(&mut three, 0, "CLIENT CACHING YES; MULTI; PTTL k; GET k; EXEC");
    assert!(read.ends_with(&format!("*2\r\n:-2\r\n{NIL}{}", invalidation(&["k"]))), "{read}");
}

#[test]
fn a_new_listener_waits_for_a_leader() {
    for (stopped, reply) in [(1, OK), (2, "-CLUSTERDOWN")] {
        let mut three = speaking(1);
        let leads = leader(&three);
        let at = (leads + 2) % 3;
        (0..stopped).for_each(|next| three.stop((leads + next) % 3));
        three.command(at, &["CLIENT", "TRACKING", "ON", "BCAST"]);
        three.run(6_000 * MS);
        assert!(three.replies(at).starts_with(reply));
        assert_eq!(three.nodes[at].closed, []);
    }
}
