//! Two contradicting histories of one partition. No protocol can repair that, so it must be
//! reported, and must not keep the nodes busy.

use driftless_core::{Event, PartitionId, Role};

use crate::three_nodes::three::{MS, Node, Three};

/// An idle leader sends a few messages a second to each follower, far fewer than this.
const MANY: usize = 200;

/// The leader is paused. The disks of the others are restored to a state before its last write, and
/// they continue without it.
#[test]
fn a_replica_with_another_committed_entry_is_reported_and_rarely_contacted() {
    let mut three = Three::new(1);
    three.run(3_000 * MS);
    let leads = |node: &Node| !node.down && node.engine.leads();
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
    let new = three.nodes.iter().position(leads).expect("there is a leader");
    let is_contradicted =
        |event: &&Event| matches!(event, Event::Contradicted { partition: PartitionId(1), .. });
    assert_eq!(three.nodes[new].events.iter().filter(is_contradicted).count(), 1, "reported once");
    let leads_and_commits = |three: &Three| {
        let view =
            three.nodes[new].engine.view(PartitionId(1)).expect("the node has the partition");
        (view.role == Role::Leader, view.commits())
    };
    assert_eq!(
        leads_and_commits(&three),
        (true, true),
        "a majority with the same history continues"
    );
    // Only the contradicting replica is left. It is connected, but nothing can be committed.
    three.stop(3 - old - new);
    three.command(new, &["SET", "a", "3"]);
    three.nodes.iter_mut().for_each(|node| node.sent.clear());
    three.run_while(7_000 * MS, |three| sent(three) < 10 * MANY);
    assert!(sent(&three) < 2 * MANY, "{} messages in seven seconds", sent(&three));
    assert_eq!(leads_and_commits(&three), (true, false));
}
