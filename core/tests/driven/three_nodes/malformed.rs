//! Frames that were altered on the way.

use driftless_core::{Event, NodeId};

use crate::three_nodes::three::{MS, Three};

#[test]
fn an_altered_frame_is_refused_and_counted() {
    let mut three = Three::new(1);
    three.run(1_000 * MS);
    let (to, mut bytes) = three.nodes[0].sent.pop().expect("nodes send heartbeats");
    let from = NodeId(1);
    let to = to.0 as usize - 1;
    assert_eq!(three.nodes[to].engine.counts().malformed, 0);
    *bytes.last_mut().expect("no frame is empty") ^= 1;
    three.deliver(from, to, bytes);
    three.run(MS);
    assert_eq!(three.nodes[to].engine.counts().malformed, 1);
    assert!(three.nodes[to].events.contains(&Event::PeerMalformed { from }));
}
