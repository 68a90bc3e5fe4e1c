//! Times to live while or after clocks are wrong.

use crate::three_nodes::three::{MS, Three};

const SECOND: u64 = 1_000 * MS;

/// Three nodes, and the leader.
fn led() -> (Three, usize) {
    let mut three = Three::new(1);
    three.run(3 * SECOND);
    let leader = leader(&three);
    (three, leader)
}

fn leader(three: &Three) -> usize {
    let leads = three.nodes.iter().position(|node| !node.down && node.leads());
    leads.expect("there is a leader")
}

/// Sends a command whose reply is a number.
fn number(three: &mut Three, at: usize, words: &[&str]) -> u64 {
    let reply = three.ask(at, words);
    let digits = reply.strip_prefix(':').and_then(|rest| rest.strip_suffix("\r\n"));
    digits.and_then(|digits| digits.parse().ok()).unwrap_or_else(|| panic!("{words:?}: {reply}"))
}

#[test]
fn a_ttl_is_right_after_a_leader_with_a_fast_clock() {
    let (mut three, fast) = led();
    three.nodes[fast].wall_ahead = 50_000;
    assert_eq!(three.ask(fast, &["SET", "a", "1"]), "+OK\r\n");
    three.stop(fast);
    three.run(3 * SECOND);
    let right = leader(&three);
    assert_eq!(three.ask(right, &["SET", "s", "v", "EX", "30"]), "+OK\r\n");
    assert_eq!(three.ask(right, &["GET", "s"]), "$1\r\nv\r\n");
    assert_eq!(three.ask(right, &["SET", "lock", "one", "NX", "PX", "30000"]), "+OK\r\n");
    assert_eq!(three.ask(right, &["SET", "lock", "two", "NX", "PX", "30000"]), "$-1\r\n");
    assert_eq!(three.ask(right, &["SET", "cart", "v"]), "+OK\r\n");
    assert_eq!(three.ask(right, &["EXPIRE", "cart", "30"]), ":1\r\n");
    assert_eq!(three.ask(right, &["GETEX", "cart", "EX", "30"]), "$1\r\nv\r\n");
    assert_eq!(three.ask(right, &["GET", "cart"]), "$1\r\nv\r\n");
}

#[test]
fn a_ttl_is_right_after_clocks_were_corrected() {
    let (mut three, leader) = led();
    three.nodes.iter_mut().for_each(|node| node.wall_ahead = 3_600_000);
    assert_eq!(three.ask(leader, &["SET", "a", "1"]), "+OK\r\n");
    three.nodes.iter_mut().for_each(|node| node.wall_ahead = 0);
    let begin = three.now;
    for later in [0, 60, 1_800, 3_500, 3_700] {
        three.run((begin + later * SECOND).saturating_sub(three.now));
        assert_eq!(three.ask(leader, &["SET", "s", "v", "EX", "60"]), "+OK\r\n");
        assert_eq!(three.ask(leader, &["GET", "s"]), "$1\r\nv\r\n", "{later} s later");
    }
}

#[test]
fn a_key_expires_in_time_though_the_wall_clock_is_behind() {
    let (mut three, leader) = led();
    assert_eq!(three.ask(leader, &["SET", "a", "1"]), "+OK\r\n");
    three.nodes.iter_mut().for_each(|node| node.wall_ahead = -3_600_000);
    assert_eq!(three.ask(leader, &["SET", "s", "v", "EX", "100"]), "+OK\r\n");
    let left = number(&mut three, leader, &["PTTL", "s"]);
    assert!((95_000..=100_000).contains(&left), "{left}");
    let ends = number(&mut three, leader, &["PEXPIRETIME", "s"]);
    three.run(50 * SECOND);
    let left = number(&mut three, leader, &["PTTL", "s"]);
    // Each command takes two seconds here.
    assert!((43_990..=44_010).contains(&left), "{left}");
    assert_eq!(number(&mut three, leader, &["PEXPIRETIME", "s"]), ends);
    three.run((left + 1) * MS);
    assert_eq!(three.ask(leader, &["GET", "s"]), "$-1\r\n");
}

#[test]
fn a_unix_time_holds_after_clocks_were_set() {
    // In the first case the log is ahead of the wall clocks, in the second behind.
    for (before, after) in [(3_600_000, 0), (0, 3_600_000)] {
        let (mut three, leader) = led();
        let follower = (leader + 1) % 3;
        for ahead in [before, after] {
            three.nodes.iter_mut().for_each(|node| node.wall_ahead = ahead);
            three.run(SECOND);
            assert_eq!(three.ask(leader, &["SET", "a", "1", "EX", "60"]), "+OK\r\n");
        }
        let time = three.ask(leader, &["TIME"]);
        let now: u64 = time.lines().nth(2).and_then(|it| it.parse().ok()).expect("seconds");
        let end = (now + 20).to_string();
        let past = (now - 10).to_string();
        assert_eq!(three.ask(follower, &["SET", "s", "v", "EXAT", &end]), "+OK\r\n");
        assert_eq!(number(&mut three, follower, &["PEXPIRETIME", "s"]), (now + 20) * 1_000);
        assert_eq!(three.ask(follower, &["EXPIREAT", "a", &past]), ":1\r\n");
        three.run(10 * SECOND);
        assert_eq!(three.ask(follower, &["MGET", "a", "s"]), "*2\r\n$-1\r\n$1\r\nv\r\n");
        three.run(100 * MS);
        assert_eq!(three.ask(follower, &["GET", "s"]), "$-1\r\n");
    }
}
