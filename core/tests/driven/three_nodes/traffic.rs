//! What a command across partitions sends between nodes.

use driftless_core::config::Limits;

use driftless_core::NodeId;

use crate::three_nodes::order::led_by;
use crate::three_nodes::three::{MS, Three};

#[test]
fn lmove_from_a_million_elements_sends_under_4_kb_between_two_nodes() {
    let mut three = Three::with_factor(3, Limits::default(), 1);
    three.run(3_000 * MS);
    let long = &led_by(&three, 1, "long");
    let short = &led_by(&three, 2, "short");
    let push = [vec!["RPUSH", long], vec!["job"; 250_000]].concat();
    let lengths = [(); 4].map(|()| three.ask(1, &push));
    assert_eq!(lengths[3], ":1000000\r\n");
    for (from, to, left) in [(long, short, ":1\r\n"), (short, long, ":0\r\n")] {
        three.nodes.iter_mut().for_each(|node| node.sent.clear());
        three.command(0, &["LMOVE", from, to, "LEFT", "RIGHT"]);
        three.command(0, &["LLEN", short]);
        three.run(200 * MS);
        assert_eq!(three.replies(0), format!("$3\r\njob\r\n{left}"));
        let sent = |from: usize, to: usize| -> usize {
            let frames = three.nodes[from].sent.iter().filter(|it| it.0 == NodeId(to as u32 + 1));
            frames.map(|(_, bytes)| bytes.len()).sum()
        };
        let bytes =
            [(0, 1), (0, 2), (1, 2)].map(|(one, other)| sent(one, other) + sent(other, one));
        assert!(bytes.iter().all(|bytes| *bytes < 4_000), "{bytes:?}");
    }
}
