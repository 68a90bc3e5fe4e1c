//! A SCAN with a large count.

use driftless_core::budget::{Heap, Held};
use driftless_core::config::Limits;

use crate::alone::node::{Files, Node};

#[test]
fn a_page_fills_its_count_in_steps_unless_the_heap_is_critical() {
    let limits = Limits { steps: 200, ..Limits::default() };
    let mut node = Node::start(Files::new(), &limits, false).expect("it is empty");
    for number in 0..700 {
        assert_eq!(node.ask(&["SET", &format!("key{number}"), "v"]), "+OK\r\n");
    }
    let names =
        |node: &mut Node, count| node.ask(&["SCAN", "0", "COUNT", count]).matches("key").count();
    assert_eq!(["200", "450", "5000000"].map(|count| names(&mut node, count)), [200, 450, 700]);
    let ends = ["450", "5000000"]
        .map(|count| node.ask(&["SCAN", "0", "MATCH", "x", "COUNT", count]).contains("\n0\r"));
    assert_eq!(ends, [false, true], "keys that do not match count too");
    node.turn(|turn| turn.heap(Heap::new(16 << 20, 16 << 20, Held::default())));
    assert_eq!(names(&mut node, "5000000"), 100);
}
