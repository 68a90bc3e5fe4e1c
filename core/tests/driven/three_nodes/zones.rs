//! Nodes change their zones while they run.

use driftless_core::NodeId;
use driftless_core::config::Limits;

use crate::three_nodes::three::{MS, Three};

#[test]
fn replicas_follow_the_zones_that_running_nodes_take() {
    let mut three = Three::with_founders(4, 8, Limits::default(), 3);
    three.run(3_000 * MS);
    assert_eq!(three.ask(0, &["SET", "a", "1"]), "+OK\r\n");
    let has_two_in_east = |three: &Three| {
        let ring = three.nodes[0].engine.ring();
        ring.rows().any(|(_, row)| row.has(NodeId(1)) && row.has(NodeId(4)))
    };
    assert!(has_two_in_east(&three), "without zones, any nodes share a partition");

    for (at, zone) in ["east", "west", "north", "east"].into_iter().enumerate() {
        three.turn(at, |turn| turn.zone(zone));
    }
    three.run(60_000 * MS);
    assert!(three.nodes[0].engine.ring().is_settled());
    assert!(!has_two_in_east(&three));

    three.stop(0);
    three.stop(3);
    three.run(5_000 * MS);
    assert_eq!(three.ask(1, &["GET", "a"]), "$1\r\n1\r\n");
}
