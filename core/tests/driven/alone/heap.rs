//! A node whose heap is nearly full.

use driftless_core::ClientId;
use driftless_core::budget::{Heap, Held, Holder};
use driftless_core::config::Limits;
use driftless_core::headroom::{Capacity, Policy, Resource, Usage};
use driftless_core::resp::ArgsBuffer;

use crate::alone::node::{Files, Node};

const LIMIT: usize = 16 << 20;

fn node_with(heap: Heap, elsewhere: Usage) -> Node {
    let mut node = Node::start(Files::new(), &Limits::default(), false).expect("it is empty");
    assert_eq!(node.ask(&["SET", "k", "v"]), "+OK\r\n");
    let capacity =
        Capacity { memory: 1 << 20, policy: Policy::AllKeysLru, disk: 1 << 40, elsewhere };
    node.turn(|turn| {
        turn.heap(heap);
        turn.capacity(capacity);
    });
    node
}

#[test]
fn a_critical_heap_stops_growing_writes_and_evicts_no_key() {
    let mut node = node_with(Heap::new(LIMIT, LIMIT, Held::default()), Usage::default());
    node.run(6_000);
    assert_eq!(node.host.engine.full(), Some(Resource::Memory));
    assert!(node.ask(&["SET", "l", "v"]).starts_with("-OOM"));
    assert_eq!(node.ask(&["GET", "k"]), "$1\r\nv\r\n");
    assert_eq!(node.ask(&["DBSIZE"]), ":1\r\n");
    assert_eq!(node.ask(&["SCAN", "0"]), "*2\r\n$1\r\n0\r\n*1\r\n$1\r\nk\r\n");
    assert_eq!(node.ask(&["RANDOMKEY"]), "$1\r\nk\r\n");
    assert_eq!(node.ask(&["WATCH", "k"]), "+OK\r\n");
    assert_eq!(node.ask(&["KEYS", "*"]), "-TRYAGAIN The node has no memory for the reply now\r\n");
    node.turn(|turn| turn.heap(Heap::default()));
    node.run(200);
    assert_eq!(node.ask(&["KEYS", "*"]), "*1\r\n$1\r\nk\r\n");
    assert_eq!(node.ask(&["SET", "l", "v"]), "+OK\r\n");
}

#[test]
fn only_keys_beyond_the_hard_limit_stop_a_node() {
    for (held, keys, stops) in [(16, 12, true), (16, 8, false), (13, 12, false)] {
        let heap = Heap::new(LIMIT, held << 20, Held::default().with(Holder::Keys, keys << 20));
        let node = node_with(heap, Usage { data: (keys as u64) << 20, ..Usage::default() });
        let needed = node.host.engine.outgrown_by().map(|bytes| bytes >> 20);
        assert_eq!(needed, stops.then_some(keys), "{held} MB with {keys} MB of keys");
    }
}

#[test]
fn futile_defragmentation_rests_until_the_gap_widens() {
    let mut node = node_with(Heap::default(), Usage::default());
    let begins = [(13, 100), (13, 100), (14, 2_100), (14, 2_100), (14, 2_100), (14, 100), (4, 100)]
        .map(|(held, wait)| {
            node.turn(|turn| turn.heap(Heap::new(LIMIT, held << 20, Held::default())));
            let has_begun = node.host.engine.accounts().is_defragmenting();
            node.run(wait);
            assert!(!node.host.engine.accounts().is_defragmenting());
            has_begun
        });
    assert_eq!(begins, [true, false, true, true, false, true, false]);
    assert_eq!(node.ask(&["GET", "k"]), "$1\r\nv\r\n");
}

#[test]
fn a_suspect_is_closed_after_the_defragmentation_though_it_asks_in_every_turn() {
    let mut node = node_with(Heap::default(), Usage::default());
    node.ask(&["MULTI"]);
    assert_eq!(node.ask(&["GET", &"x".repeat(3 << 20)]), "+QUEUED\r\n");
    let heap = Heap::new(LIMIT, LIMIT / 32 * 29, Held::default());
    node.turn(|turn| turn.heap(heap));
    assert_eq!(node.host.engine.evicted_clients(), 0);
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let ping = buffer.compose(&mut bytes, &[b"PING"]);
    for _ in 0..5 {
        node.skip(100);
        node.turn(|turn| {
            turn.heap(heap);
            _ = turn.request(ClientId(0), &ping);
        });
    }
    assert_eq!(node.host.engine.evicted_clients(), 1);
}
