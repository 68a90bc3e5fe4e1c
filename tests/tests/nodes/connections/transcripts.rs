//! Stories of several connections. The replies are those of Redis 8, unless a test says otherwise.
//!
//! A step is `client command -> answer`, or a command alone if no reply comes yet. `$b` stands for
//! the id of client `b`. Some steps are no commands:
//!
//! * `read` takes the next reply;
//! * `hangs-up` ends the client's half of the connection;
//! * `sees b name=value` and `sees b gone` wait until CLIENT LIST shows that.

use std::collections::BTreeMap;
use std::net::Shutdown;

use driftless_tests::cluster::{Cluster, until};

use crate::connections::client::Client;

/// Plays stories one after the other, each with new connections and without keys.
fn check(stories: &[&str]) {
    let cluster = Cluster::start(1, &[]);
    for story in stories {
        let mut clients = BTreeMap::new();
        let mut story = (*story).to_owned();
        for name in ["a", "b", "c"] {
            let mut client = Client::connect(cluster.address(0));
            assert_eq!(client.ask("FLUSHALL"), "OK");
            let id = client.ask("CLIENT ID");
            story = story.replace(&format!("${name}"), &id);
            clients.insert(name, (client, id));
        }
        for step in story.split(['\n', ';']).map(str::trim) {
            play(step, &mut clients, &story);
        }
    }
}

fn play(step: &str, clients: &mut BTreeMap<&str, (Client, String)>, story: &str) {
    let (action, expected) = step.split_once(" -> ").map_or((step, None), |(a, b)| (a, Some(b)));
    let (name, command) = action.split_once(' ').expect("a step names its client");
    let seen = command.strip_prefix("sees ").and_then(|rest| rest.split_once(' '));
    let seen = seen.map(|(other, state)| (clients[other].1.clone(), state));
    let (client, _) = clients.get_mut(name).expect("there is such a client");
    match (command, seen) {
        (_, Some((id, state))) => {
            let (name, value) = state.split_once('=').map_or(("id", None), |(a, b)| (a, Some(b)));
            until(step, || (client.field_of(&id, name).as_deref() == value).then_some(()));
        }
        ("read", _) => {}
        ("hangs-up", _) => client.socket().shutdown(Shutdown::Write).expect("it is open"),
        _ => client.send(command),
    }
    if let Some(expected) = expected {
        let reply = client.read();
        let begins = expected.strip_suffix("...").is_some_and(|start| reply.starts_with(start));
        assert!(reply == expected || begins, "`{step}` got `{reply}` in:\n{story}");
    }
}

#[test]
fn muted_clients_still_get_messages_and_their_confirmations() {
    check(&[
        "b CLIENT REPLY OFF; b SUBSCRIBE x -> [subscribe x 1]; b PING
         a PUBLISH x m -> 1; b read -> [message x m]
         b PSUBSCRIBE p -> [psubscribe p 2]; b SSUBSCRIBE s -> [ssubscribe s 1]
         b UNSUBSCRIBE -> [unsubscribe x 1]",
        "b CLIENT REPLY SKIP; b SUBSCRIBE y -> [subscribe y 1]; b PING -> [pong ]",
        "b CLIENT REPLY OFF; b RESET -> RESET; b CLIENT REPLY SKIP; b RESET; b PING -> PONG",
        "b CLIENT REPLY OFF; b MULTI; b INCR n; b PING; b EXEC; b CLIENT REPLY ON -> OK
         b GET n -> 1",
        "b SUBSCRIBE z -> [subscribe z 1]; b CLIENT REPLY OFF -> ERR Can't execute...
         b PING -> [pong ]",
        "a ACL SETUSER ann on nopass +ping -> OK; b AUTH ann x -> OK
         b CLIENT REPLY OFF -> NOPERM...; b PING -> PONG",
        "b CLIENT REPLY SKIP; b BLPOP q 0; b PING; a RPUSH q x -> 1; b read -> PONG",
    ]);
}

#[test]
fn a_change_of_users_spares_transactions_that_are_still_allowed() {
    check(&[
        "a ACL SETUSER ann on nopass ~* +@all -> OK; b AUTH ann x -> OK
         b MULTI -> OK; b SET k 1 -> QUEUED; b PING -> QUEUED; c MULTI -> OK; c PING -> QUEUED
         a ACL SETUSER bob -> OK; a ACL DELUSER bob -> 1; a ACL SETUSER ann -get -> OK
         a ACL SETUSER ann -set -> OK; a ACL SETUSER ann +set -> OK
         b EXEC -> [OK PONG]; c EXEC -> [PONG]",
        // Redis runs the commands that are still allowed. Here a transaction stays whole.
        "b AUTH ann x -> OK; b MULTI -> OK; b INCR n -> QUEUED; b SET k 1 -> QUEUED
         a ACL SETUSER ann resetkeys ~n -> OK
         b EXEC -> EXECABORT Transaction discarded because of: NOPERM...; a EXISTS n k -> 0",
        "b AUTH ann x -> OK; b MULTI -> OK; b PING -> QUEUED; a ACL SETUSER ann -ping -> OK
         b EXEC -> EXECABORT...",
    ]);
}

#[test]
fn a_waiting_client_gets_no_element_after_it_has_lost_its_right() {
    check(&["a ACL SETUSER ann on nopass ~q +blpop -> OK; b AUTH ann x -> OK
             b BLPOP q 0; a sees b flags=b; c BLPOP q 0; a sees c flags=b
             a ACL SETUSER ann resetkeys -> OK; a RPUSH q x -> 1
             b read -> NOPERM No permissions to access a key; c read -> [q x]"]);
}

#[test]
fn wait_blocks_its_client() {
    check(&[
        "b SET k 1 -> OK; b WAIT 5 0; b SET k 2; a sees b flags=b; a GET k -> 1
         a CLIENT UNBLOCK $b -> 1; b read -> 0; b read -> OK
         b WAIT 5 0; a sees b flags=b; a CLIENT UNBLOCK $b ERROR -> 1; b read -> UNBLOCKED...",
        // Redis drops both answers.
        "b SET k 1 -> OK; b WAIT 5 0; b PING; b hangs-up; b read -> 0; b read -> PONG",
    ]);
}

#[test]
fn clients_of_all_kinds_can_leave_or_be_closed() {
    check(&[
        "b BLPOP q 0; a sees b flags=b; a CLIENT KILL ID $b -> 1; b read -> closed
         a RPUSH q x -> 1; a LLEN q -> 1",
        "b SUBSCRIBE x -> [subscribe x 1]; a CLIENT KILL TYPE pubsub -> 1; b read -> closed",
        "b MULTI -> OK; b SET k 1 -> QUEUED; b hangs-up; b read -> closed; a GET k -> nil",
        "b SUBSCRIBE x -> [subscribe x 1]; b hangs-up; b read -> closed",
        "a CLIENT KILL ID $a -> 0; a CLIENT KILL ID $a SKIPME no -> 1; a read -> closed",
        "a CLIENT PAUSE 600000 WRITE -> OK; b SET k 1; c SET k 2; a sees b flags=b
         b hangs-up; b read -> closed; a CLIENT KILL ID $c -> 1; c read -> closed
         a CLIENT UNPAUSE -> OK; a GET k -> nil",
        "a CLIENT PAUSE 600000 WRITE -> OK; b MULTI -> OK; b SET k 1; a sees b flags=xb
         a CLIENT UNPAUSE -> OK; b read -> QUEUED; b EXEC -> [OK]",
    ]);
}

#[test]
fn small_replies_are_those_of_redis() {
    check(&[
        "b MULTI -> OK; b UNSUBSCRIBE x -> QUEUED; b SET k 1 -> QUEUED; b SUBSCRIBE x -> QUEUED
         b EXEC -> [[unsubscribe x 0] OK [subscribe x 1]]
         a PUBLISH x m -> 1; b read -> [message x m]",
        "a CLIENT PAUSE 9223372036854775807 -> ERR timeout is out of range",
        "a BLPOP k 0x7FFFFFFFFFFFFF -> ERR timeout is out of range
         a BLPOP k 0x -> ERR timeout is not a float or out of range",
        "a ACL SETUSER ann on nopass +get -> OK; b AUTH ann x -> OK
         b CLIENT MAINT_NOTIFICATIONS ON -> ERR unknown subcommand 'MAINT_NOTIFICATIONS'...
         a ACL LOG -> []",
    ]);
}
