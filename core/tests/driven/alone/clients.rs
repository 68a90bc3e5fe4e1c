//! Connections that come and go within one turn.

use driftless_core::config::Limits;
use driftless_core::{Admission, ClientId, Turn};

use super::node::{Files, Node};
use crate::host::offer;

const VICTIM: ClientId = ClientId(1);

/// The clients that the node closes in a turn that kills the victim, and goes on with `then`.
fn closed_after_a_kill(then: impl FnOnce(&mut Turn<'_>)) -> Vec<ClientId> {
    let mut node = Node::start(Files::new(), &Limits::default(), false).unwrap();
    node.turn(|turn| turn.client_opened(VICTIM));
    node.turn(|turn| assert_eq!(offer(turn, VICTIM, &["CLIENT", "ID"]), Admission::Taken));
    let id = node.host.take_text();
    let kill = ["CLIENT", "KILL", "ID", id.trim_matches([':', '\r', '\n'])];
    node.turn(|turn| {
        assert_eq!(offer(turn, ClientId(0), &kill), Admission::Taken);
        then(turn);
    });
    node.host.closed
}

#[test]
fn a_kill_spares_the_next_connection_with_the_same_number() {
    assert_eq!(closed_after_a_kill(|_| {}), [VICTIM]);
    let reconnect = |turn: &mut Turn<'_>| {
        turn.client_gone(VICTIM);
        turn.client_opened(VICTIM);
    };
    assert_eq!(closed_after_a_kill(reconnect), []);
}
