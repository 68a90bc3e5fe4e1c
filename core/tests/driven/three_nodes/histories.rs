//! Two contradicting histories of one partition. No protocol can repair that, so the partition
//! stops. That must be reported, and must not keep the nodes busy.

use driftless_core::{Event, PartitionId};

use crate::three_nodes::three::{MS, Node, Three};

/// An idle leader sends a few messages a second to each follower, far fewer than this.
const MANY: usize = 200;

/// The leader is paused. The disks of the others are restored to a state before its last write, and
/// they continue without it.
#[test]
fn a_replica_with_another_committed_entry_stops_its_partition_quietly() {
    let mut three = Three::new(1);
    three.run(3_000 * MS);
    let leads = |node: &Node| !node.down && node.leads();
    let old = three.nodes.iter().position(leads).expect("there is a leader");
    let others = [(old + 1) % 3, (old + 2) % 3];
    let before = others.map(|at| three.files(at));
    assert_eq!(three.ask(old, &["SET", "a", "1"]), "+OK\r\n");
    (0..3).for_each(|at| three.stop(at));
    for (at, files) in others.into_iter().zip(before) {
        three.start_from(at, files);
    }
    assert_eq!(three.ask(others[0], &["SET", "a", "2"]), "+OK\r\n");
    three.go_on(old);
    three.nodes.iter_mut().for_each(|node| node.sent.clear());
    let sent = |three: &Three| three.nodes.iter().map(|node| node.sent.len()).sum::<usize>();
    three.run_while(3_000 * MS, |three| sent(three) < 10 * MANY);
    assert!(sent(&three) < MANY, "{} messages in three seconds", sent(&three));
    let stops =
        |event: &&Event| matches!(event, Event::TwoHistories { partition: PartitionId(1), .. });
    for node in &three.nodes {
        assert_eq!(node.events.iter().filter(stops).count(), 1, "reported once");
        assert!(!leads(node), "no history serves");
    }
    // Without the witness, the others go on.
    three.stop(old);
    three.run(3_000 * MS);
    assert_eq!(three.ask(others[0], &["GET", "a"]), "$1\r\n2\r\n");
}
