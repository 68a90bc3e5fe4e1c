//! Network partitions, and how long dead members are remembered.

use super::*;
use crate::swim::member::Update;
use crate::swim::message::{Header, Message, Writer};

#[test]
fn a_split_cluster_merges_again() {
    let mut world = World::cluster(1, 5);
    world.split(&[1, 2], &[3, 4, 5]);
    world.run(60_000);
    assert!(world.agree_alive(&[1, 2]) && world.agree_alive(&[3, 4, 5]), "each side continues");
    world.cut.clear();
    let took = world.time_until(30_000, |world| world.agree_alive(&[1, 2, 3, 4, 5]));
    assert!(took < 30_000);
    world.run(60_000);
    assert!(world.agree_alive(&[1, 2, 3, 4, 5]), "the cluster stays merged");
    assert!(!world.went_backwards);
}

#[test]
fn nodes_merge_after_all_links_were_cut() {
    let mut world = World::new(2);
    for node in 1..=4 {
        world.start(node);
    }
    world.run(20_000);
    for node in 1..=4 {
        world.split(&[node], &[1, 2, 3, 4]);
    }
    world.run(120_000);
    world.cut.clear();
    let took = world.time_until(60_000, |world| world.agree_alive(&[1, 2, 3, 4]));
    assert!(took < 60_000);
}

/// An old update that a dead node is alive has no effect.
#[test]
fn old_updates_do_not_revive_dead_nodes() {
    let mut world = World::cluster(3, 3);
    world.kill(2);
    world.run(20_000);
    assert!(world.all_see(2, Liveness::Dead), "the dead node is declared dead");
    let late = Update {
        node: NodeId(2),
        incarnation: 100,
        liveness: Liveness::Alive,
        address: address(2),
        fingerprint: 1,
        about: &[2; 20],
        suspected_by: Vec::new(),
        gone_seconds: 0,
    };
    let header = Header { cluster: ClusterId(7), node: NodeId(3), incarnation: 100 };
    let mut bytes = Vec::new();
    let mut writer = Writer::begin(&mut bytes, header, &Message::Updates);
    assert!(writer.update(&mut bytes, &late), "one update fits");
    writer.finish(&mut bytes);
    world.host(1).inbox.push((address(3), bytes));
    world.run(100);
    assert!(!world.went_backwards && world.sees(1, 2, Liveness::Dead), "the node stays dead");
}

#[test]
fn all_nodes_forget_a_dead_member() {
    let mut world = World::new(4);
    world.timing.forget_after = Span::millis(120_000);
    for node in 1..=4 {
        world.start(node);
    }
    world.run(20_000);
    world.kill(2);
    world.run(60_000);
    assert!(world.all_see(2, Liveness::Dead));
    world.start(5);
    world.run(20_000);
    assert!(world.sees(5, 2, Liveness::Dead), "a new node learns of the dead one");
    world.run(100_000);
    assert!(
        [1, 3, 4, 5].iter().all(|&place| world.view(place, 2).is_none()),
        "all nodes removed the dead one"
    );
    world.run(60_000);
    assert!(
        [1, 3, 4, 5].iter().all(|&place| world.view(place, 2).is_none()),
        "the dead node does not return"
    );
    assert!(world.agree_alive(&[1, 3, 4, 5]));
}

#[test]
fn a_seed_added_later_is_contacted() {
    let mut world = World::new(7);
    for node in [1, 2] {
        world.start_as(node, config(node, &[]));
    }
    world.run(20_000);
    assert!(!world.agree_alive(&[1, 2]), "the nodes do not know each other");
    let now = world.now;
    let host = world.host(2);
    let time = Now { mono: now.plus(Span(1)), wall: WallTime(0) };
    let mut turn = host.cluster.turn(time, &mut host.out);
    turn.seed(address(2));
    turn.seed(address(1));
    turn.finish();
    host.wake_at = Some(now.plus(Span::millis(1)));
    world.run(20_000);
    assert!(world.agree_alive(&[1, 2]));
}
