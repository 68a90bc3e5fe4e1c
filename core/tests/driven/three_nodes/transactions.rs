//! MULTI, EXEC and WATCH at several nodes. The replies are those of redis-server.

use driftless_core::config::Limits;
use driftless_core::{ClientId, PartitionId, Role};

use crate::three_nodes::three::{MS, Three};

fn three(partitions: u32) -> Three {
    let mut three = Three::new(partitions);
    three.run(3_000 * MS);
    three
}

/// Runs lines of `node command -> answer`.
fn play(three: &mut Three, story: &str) {
    for line in story.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (command, wanted) = line.split_once(" -> ").expect("a command and its answer");
        let mut words = command.split(' ');
        let node: usize = words.next().and_then(|node| node.parse().ok()).expect("a node");
        let reply = three.ask(node - 1, &words.collect::<Vec<_>>());
        assert_eq!(reply.trim_end().replace("\r\n", " "), wanted, "{command}");
    }
}

#[test]
fn commands_run_together_at_exec() {
    play(
        &mut three(1),
        "1 MULTI -> +OK
         1 SET a 1 -> +QUEUED
         1 INCR a -> +QUEUED
         2 GET a -> $-1
         1 SET a 1 FOO -> +QUEUED
         1 MGET a b -> +QUEUED
         1 EXEC -> *4 +OK :2 -ERR syntax error *2 $1 2 $-1
         2 GET a -> $1 2
         1 EXEC -> -ERR EXEC without MULTI
         1 DISCARD -> -ERR DISCARD without MULTI
         1 MULTI -> +OK
         1 EXEC -> *0
         1 MULTI -> +OK
         1 INCR a -> +QUEUED
         1 DISCARD -> +OK
         2 GET a -> $1 2",
    );
}

#[test]
fn a_command_that_is_refused_aborts_the_transaction() {
    play(
        &mut three(1),
        "1 MULTI -> +OK
         1 FOO -> -ERR unknown command 'FOO', with args beginning with:
         1 SET a 1 -> +QUEUED
         1 EXEC -> -EXECABORT Transaction discarded because of previous errors.
         1 MULTI -> +OK
         1 GET -> -ERR wrong number of arguments for 'get' command
         1 EXEC -> -EXECABORT Transaction discarded because of previous errors.
         1 MULTI -> +OK
         1 SHUTDOWN NOSAVE -> -ERR Command not allowed inside a transaction
         1 EXEC -> -EXECABORT Transaction discarded because of previous errors.
         1 MULTI -> +OK
         1 MULTI -> -ERR MULTI calls can not be nested
         1 WATCH a -> -ERR WATCH inside MULTI is not allowed
         1 SET a 1 -> +QUEUED
         1 EXEC -> *1 +OK
         1 EXEC x -> -ERR wrong number of arguments for 'exec' command
         1 MULTI -> +OK
         1 SET a 2 -> +QUEUED
         1 EXEC x -> -EXECABORT Transaction discarded because of: wrong number of arguments for \
         'exec' command
         1 GET a -> $1 1
         1 MULTI -> +OK
         1 RESET -> +RESET
         1 EXEC -> -ERR EXEC without MULTI",
    );
}

#[test]
fn commands_without_keys_are_answered_in_their_places() {
    play(
        &mut three(1),
        "1 MULTI -> +OK
         1 PING -> +QUEUED
         1 SET a 1 -> +QUEUED
         1 SELECT 3 -> +QUEUED
         1 SELECT 99 -> +QUEUED
         1 SET a 3 -> +QUEUED
         1 GET a -> +QUEUED
         1 UNWATCH -> +QUEUED
         1 ECHO hi -> +QUEUED
         1 EXEC -> *8 +PONG +OK +OK -ERR DB index is out of range +OK $1 3 +OK $2 hi
         1 GET a -> $1 3
         2 GET a -> $1 1
         1 SELECT 0 -> +OK
         1 MULTI -> +OK
         1 PING -> +QUEUED
         1 SELECT 2 -> +QUEUED
         1 DISCARD -> +OK
         1 GET a -> $1 1
         1 MULTI -> +OK
         1 CLIENT SETNAME me -> +QUEUED
         1 CLIENT GETNAME -> +QUEUED
         1 EXEC -> *2 +OK $2 me",
    );
}

#[test]
fn a_watched_key_that_changes_anywhere_stops_the_transaction() {
    play(
        &mut three(1),
        "1 SET a 1 -> +OK
         1 WATCH a b -> +OK
         2 SET a 2 -> +OK
         1 MULTI -> +OK
         1 PING -> +QUEUED
         1 SET a 3 -> +QUEUED
         1 EXEC -> *-1
         1 MULTI -> +OK
         1 SET a 3 -> +QUEUED
         1 EXEC -> *1 +OK
         3 WATCH a b -> +OK
         3 MULTI -> +OK
         3 INCR a -> +QUEUED
         3 EXEC -> *1 :4
         3 WATCH a -> +OK
         3 SET a 5 -> +OK
         3 WATCH b -> +OK
         3 MULTI -> +OK
         3 EXEC -> *-1
         3 WATCH a -> +OK
         3 SET a 6 -> +OK
         3 UNWATCH -> +OK
         3 MULTI -> +OK
         3 GET a -> +QUEUED
         3 EXEC -> *1 $1 6
         2 SET c 1 PX 3000 -> +OK
         2 WATCH c -> +OK
         2 MULTI -> +OK
         2 SET done 1 -> +QUEUED
         2 EXEC -> *-1",
    );
}

#[test]
fn commands_that_are_sent_at_once_keep_their_order() {
    let mut three = three(1);
    let lines = "SET a 1|WATCH a|GET a|MULTI|INCR a|PING|SELECT 1|EXEC|GET a|SELECT 0|GET a";
    for at in 0..3 {
        for line in lines.split('|') {
            three.command(at, &line.split(' ').collect::<Vec<_>>());
        }
        three.run(2_000 * MS);
        let replies = three.replies(at).trim_end().replace("\r\n", " ");
        let wanted = "+OK +OK $1 1 +OK +QUEUED +QUEUED +QUEUED *3 :2 +PONG +OK $-1 +OK $1 2";
        assert_eq!(replies, wanted, "node {}", at + 1);
    }
}

#[test]
fn a_new_leader_knows_the_versions_of_watched_keys() {
    for changes in [false, true] {
        let mut three = three(1);
        let leads = |three: &Three, at: usize| {
            let view = three.nodes[at].engine.view(PartitionId(1));
            view.is_some_and(|view| view.role == Role::Leader)
        };
        let old = (0..3).find(|at| leads(&three, *at)).expect("there is a leader");
        let own = (old + 1) % 3;
        let other = (old + 2) % 3;
        assert_eq!(three.ask(own, &["SET", "a", "1"]), "+OK\r\n");
        assert_eq!(three.ask(own, &["WATCH", "a"]), "+OK\r\n");
        if changes {
            assert_eq!(three.ask(other, &["SET", "a", "1"]), "+OK\r\n");
        }
        three.stop(old);
        assert_eq!(three.ask(own, &["MULTI"]), "+OK\r\n");
        assert_eq!(three.ask(own, &["INCR", "a"]), "+QUEUED\r\n");
        let wanted = if changes { "*-1\r\n" } else { "*1\r\n:2\r\n" };
        assert_eq!(three.ask(own, &["EXEC"]), wanted);
    }
}

#[test]
fn all_keys_of_a_whole_keyspace_go_together() {
    play(
        &mut three(8),
        "1 SELECT 1 -> +OK
         1 MSET a 1 b 2 c 3 -> +OK
         1 RENAME a d -> +OK
         1 WATCH b c -> +OK
         1 MULTI -> +OK
         1 MGET b c d -> +QUEUED
         1 DBSIZE -> +QUEUED
         1 FLUSHDB -> +QUEUED
         1 EXEC -> *3 *3 $1 2 $1 3 $1 1 :3 +OK
         1 DBSIZE -> :0
         2 SET a 0 -> +OK
         2 COPY a a DB 9 -> :1
         1 EXISTS a -> :0",
    );
}

#[test]
fn a_client_in_cluster_mode_is_redirected_when_a_command_is_queued() {
    let mut three = crate::three_nodes::cluster_mode::in_cluster_mode(8);
    let mut moved = 0;
    for number in 0..10 {
        let key = format!("key{number}");
        assert_eq!(three.ask(0, &["MULTI"]), "+OK\r\n");
        let queued = three.ask(0, &["SET", &key, "1"]);
        let reply = three.ask(0, &["EXEC"]);
        if queued.starts_with("-MOVED ") {
            moved += 1;
            assert!(reply.starts_with("-EXECABORT"), "{reply}");
        } else {
            assert_eq!((queued.as_str(), reply.as_str()), ("+QUEUED\r\n", "*1\r\n+OK\r\n"));
        }
    }
    assert!((1..10).contains(&moved), "{moved}");
}

#[test]
fn a_transaction_has_a_limit() {
    let mut three = three(1);
    assert_eq!(three.ask(0, &["MULTI"]), "+OK\r\n");
    for _ in 0..65_535 {
        three.nodes[0].pipeline.push_back(vec!["GET".into(), "a".into()]);
    }
    three.run(2_000 * MS);
    three.turn(0, |_| ());
    three.run(2_000 * MS);
    assert_eq!(three.replies(0).len(), 65_535 * "+QUEUED\r\n".len());
    let refused = "-ERR a transaction has at most 65535 commands\r\n";
    assert_eq!(three.ask(0, &["GET", "a"]), refused);
    three.turn(0, |turn| turn.client_gone(ClientId(0)));
}

/// Runs commands with `|` between them. `$` stands for 1,500 keys, each twice.
fn run_all(three: &mut Three, at: usize, lines: &str) -> String {
    let many: Vec<_> = (0..3_000).map(|number| format!("key{}", number / 2)).collect();
    for line in lines.replace('$', &many.join(" ")).split('|') {
        three.command(at, &line.split(' ').collect::<Vec<_>>());
    }
    three.run(2_000 * MS);
    let replies = three.replies(at);
    assert!(!replies.lines().any(|line| line.starts_with('-')), "{lines}: {replies}");
    replies
}

/// Whether the next transaction runs. All replicas must agree.
fn commits(three: &mut Three, at: usize) -> bool {
    let replies = run_all(three, at, "MULTI|INCR done|EXEC");
    let views = three.nodes.iter().filter_map(|node| node.engine.view(PartitionId(1)));
    let digests: Vec<_> = views.map(|view| view.store().digest()).collect();
    assert_eq!(digests, [digests[0]; 3]);
    !replies.ends_with("*-1\r\n")
}

#[test]
fn a_watched_key_that_comes_and_goes_has_changed() {
    // With few steps, most writes run on copies of their keys.
    for write_steps in [Limits::default().write_steps, 2] {
        let three = &mut Three::with(1, Limits { write_steps, ..Limits::default() });
        three.run(3_000 * MS);
        for (between, runs) in [
            ("SET k 1|DEL k", false),
            ("DEL k", true),
            ("SET k 1 PX 5", false),
            ("RPUSH k a b c d|LPOP k 4", false),
            ("SET k 1|RENAME k other", false),
            ("SET k 1|MOVE k 1", false),
            ("SELECT 1|SET k 2|DEL k|SELECT 0", true),
            ("SET k 1|SWAPDB 0 2", false),
            ("MULTI|SET k 1|DEL k|EXEC", false),
            ("EVAL redis.call('set','k',1);redis.call('del','k') 1 k", false),
            ("SET k 1|FLUSHALL", false),
            ("SET other 1|FLUSHALL", true),
            ("MSET $ k 1|FLUSHDB", false),
            ("MSET $|DEL $", true),
            ("MSET $ k 1|DEL $ k", false),
        ] {
            run_all(three, 0, "WATCH k");
            run_all(three, 1, between);
            assert_eq!(commits(three, 0), runs, "{between}");
        }
    }
}

#[test]
fn many_removals_hide_no_change_and_those_of_older_keys_are_none() {
    let keys: Vec<_> = (0..80_000).map(|number| format!("key{}", number / 2)).collect();
    let three = &mut three(1);
    let keys = keys.join(" ");
    run_all(three, 0, &format!("MSET {keys}|WATCH k|DEL {keys}"));
    assert!(commits(three, 0));
    run_all(three, 0, &format!("WATCH k|SET k 1|DEL k|MSET {keys}|DEL {keys}"));
    assert!(!commits(three, 0));
}
