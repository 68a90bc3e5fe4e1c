//! A command meets the same checks and limits in a transaction as outside of one.

use driftless::reply::Reply;
use driftless_tests::cluster::{Cluster, until};

use crate::bounds::{Client, capped, encoded, serves, small_node};

/// Sends commands at once, and returns the reply to the last one.
fn last_reply(client: &mut Client, commands: &[&str]) -> Reply {
    let each = commands.iter().map(|line| encoded(&line.split(' ').collect::<Vec<_>>()));
    client.send(&each.collect::<Vec<_>>().concat());
    commands.iter().fold(Reply::Null, |_, _| client.reply().0)
}

/// The replies to some commands between MULTI and EXEC.
fn executed(client: &mut Client, commands: &[&str]) -> Vec<Reply> {
    match last_reply(client, &[&["MULTI"], commands, &["EXEC"]].concat()) {
        Reply::Array(replies) => replies,
        other => panic!("EXEC gets {other:?}"),
    }
}

fn ok() -> Reply {
    Reply::Simple("OK".into())
}

fn is_denied(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(text) if text.starts_with("NOPERM"))
}

#[test]
fn the_next_command_sees_a_change_of_the_users() {
    let cluster = small_node(&[]);
    let mut client = Client::to(cluster.address(0));
    assert_eq!(last_reply(&mut client, &["ACL SETUSER ann on >p ~* +@all", "AUTH ann p"]), ok());
    assert!(is_denied(&last_reply(&mut client, &["ACL SETUSER ann -set", "SET k v"])));
    let create = "ACL SETUSER bob on nopass +ping +exec";
    assert_eq!(executed(&mut client, &[create, "ACL DRYRUN bob PING"]), [ok(), ok()]);
    let replies = executed(&mut client, &["AUTH bob any", "ACL SETUSER bob +@all", "PING"]);
    assert!(is_denied(&replies[1]), "{replies:?}");
    assert_eq!(replies[2], Reply::Simple("PONG".into()));
}

#[test]
fn a_transaction_with_too_many_replies_still_changes_its_connection() {
    let cluster = small_node(&[]);
    let mut client = Client::to(cluster.address(0));
    let echo = format!("ECHO {}", "x".repeat(600_000));
    let replies = executed(&mut client, &[&echo, &echo, &echo, "SELECT 1", "SET k v"]);
    assert!(matches!(replies[2], Reply::Error(_)), "the replies have reached their limit");
    assert_eq!(replies[3..], [ok(), ok()]);
    assert_eq!(client.call(&["GET", "k"]), Reply::Bulk("v".into()));
}

#[test]
fn all_partitions_of_a_transaction_share_one_result_limit() {
    let flags = ["--partitions", "32", "--engines", "4", "--fsync", "never"];
    let cluster = Cluster::start_program(capped(), 1, &flags);
    serves(&cluster, 0);
    let mut client = Client::to(cluster.address(0));
    let keys: Vec<_> = (0..128).map(|number| format!("key{number}")).collect();
    for key in &keys {
        client.run(&["SET", key, &"x".repeat(32 << 10)]);
    }
    // Each partition has about 8 MB to return, which is half of the limit.
    let names = vec![keys.join(" "); 60].join(" ");
    let read = format!("MGET {names}");
    let script = format!("EVAL return(redis.call('MGET',unpack(ARGV))) 0 {names}");
    for commands in [&["MULTI", &read, "EXEC"][..], &["MULTI", "INCR n", &read, "EXEC"], &[&script]]
    {
        let reply = last_reply(&mut client, commands);
        assert!(matches!(&reply, Reply::Error(text) if text.contains("too large")), "{reply:?}");
    }
    assert_eq!(client.call(&["EXISTS", "n"]), Reply::Integer(0));
    // This fits the limit, but not the part of one engine.
    let replies = executed(&mut client, &["INCR n", &format!("MGET {}", keys.join(" "))]);
    assert!(matches!(&replies[..], [Reply::Integer(1), Reply::Array(all)] if all.len() == 128));
}

#[test]
fn a_burst_of_messages_closes_no_subscriber_of_another_channel() {
    let cluster = small_node(&[]);
    let subscriber = |channel| {
        let mut client = Client::to(cluster.address(0));
        client.run(&["SUBSCRIBE", channel]);
        client
    };
    let busy = [(); 40].map(|()| subscriber("busy"));
    let mut quiet = subscriber("quiet");
    let burst = "for _ = 1, 100 do redis.call('PUBLISH', 'busy', string.rep('x', 900)) end \
                 redis.call('PUBLISH', 'quiet', 'hi')";
    let mut client = Client::to(cluster.address(0));
    client.run(&["EVAL", burst, "0"]);
    let message = ["message", "quiet", "hi"].map(|word| Reply::Bulk(word.into()));
    assert_eq!(quiet.reply().0, Reply::Array(message.into()));
    let count = format!("evicted_clients:{}\r", busy.len());
    until("the others are counted", || {
        let Reply::Bulk(stats) = client.call(&["INFO", "stats"]) else { return None };
        String::from_utf8_lossy(&stats).contains(&count).then_some(())
    });
}
