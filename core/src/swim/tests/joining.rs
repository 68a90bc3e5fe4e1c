//! Joining and leaving.

use super::*;

#[test]
fn nodes_join_through_one_seed_in_any_order() {
    for order in [[1, 2, 3, 4], [4, 3, 2, 1], [3, 1, 4, 2]] {
        let mut world = World::new(1);
        for node in order {
            world.start(node);
            world.run(3_000);
        }
        let took = world.time_until(5_000, |world| world.agree_alive(&[1, 2, 3, 4]));
        assert!(took < 5_000, "started in order {order:?}");
        assert!(!world.went_backwards);
    }
}

#[test]
fn fifty_nodes_started_at_once_join() {
    let mut world = World::new(2);
    world.loss = 50;
    for node in 1..=50 {
        world.start(node);
    }
    let all: Vec<u32> = (1..=50).collect();
    let took = world.time_until(30_000, |world| world.agree_alive(&all));
    assert!(took < 30_000, "all agree");
}

/// The cluster has more members than fit into one page of a summary.
#[test]
fn a_new_node_gets_the_whole_view_of_a_large_cluster_at_once() {
    let mut world = World::new(8);
    let mut all: Vec<u32> = (1..=100).collect();
    for &node in &all {
        world.start(node);
    }
    let took = world.time_until(60_000, |world| world.agree_alive(&all));
    assert!(took < 60_000, "all nodes have joined");
    world.run(10_000);
    all.push(101);
    world.start(101);
    world.run(500);
    assert_eq!(world.hosts[&101].cluster.members().count(), 101, "the view came in summaries");
    assert!(
        world.time_until(20_000, |world| world.agree_alive(&all)) < 20_000,
        "all nodes know the new one"
    );
}

#[test]
fn nodes_join_through_a_seed_that_starts_late() {
    let mut world = World::new(3);
    world.start(2);
    world.start(3);
    world.run(60_000);
    assert!(world.agree_alive(&[2]), "nodes cannot join without the seed");
    world.start_as(1, config(1, &[]));
    let took = world.time_until(5_000, |world| world.agree_alive(&[1, 2, 3]));
    assert!(took < 5_000, "all join within five seconds of the last start");
}

#[test]
fn a_seed_is_contacted_again_once_the_node_that_was_heard_there_has_moved() {
    let mut world = World::new(3);
    world.start_as(3, config(3, &[1]));
    // Node 2 gets the address of the seed, and then another one.
    world.start_as(1, ClusterConfig { address: address(1), ..config(2, &[]) });
    world.run(10_000);
    assert!(world.view(3, 2).is_some());
    world.kill(1);
    world.start_as(2, ClusterConfig { incarnation: 200, ..config(2, &[3]) });
    world.run(10_000);
    world.start_as(1, config(1, &[]));
    world.run(30_000);
    assert!(world.agree_alive(&[1, 2, 3]));
}

#[test]
fn a_node_may_be_its_own_seed() {
    let mut world = World::new(4);
    let mut alias = config(1, &[8, 2]);
    alias.seeds.push(address(1));
    world.start_as(1, alias);
    world.start_as(2, config(2, &[1, 2]));
    world.run(10_000);
    assert!(world.agree_alive(&[1, 2]));
    assert_eq!(world.count(Liveness::Suspect), 0);
}

#[test]
fn the_metadata_of_a_node_reaches_all() {
    let world = World::cluster(5, 4);
    let reported = world.view(4, 3).expect("4 knows 3");
    assert_eq!((reported.fingerprint, reported.about.as_slice()), (1, [3; 20].as_slice()));
}

#[test]
fn a_leaving_node_is_known_as_left_at_once_and_for_long() {
    let mut world = World::cluster(6, 5);
    world.leave(3);
    world.run(100);
    assert!(world.all_see(3, Liveness::Left), "the leaving node informed the others");
    world.run(30_000);
    assert!(world.all_see(3, Liveness::Left));
    assert_eq!(world.count(Liveness::Suspect), 0, "a node that left is not suspected");
    world.kill(3);
    world.run(60_000);
    assert!(world.all_see(3, Liveness::Left));
}

#[test]
fn a_node_that_left_rejoins_with_a_higher_incarnation() {
    let mut world = World::cluster(7, 3);
    world.leave(2);
    world.run(500);
    world.kill(2);
    let mut again = config(2, &[1]);
    again.incarnation = 200;
    world.start_as(2, again);
    world.run(5_000);
    assert!(world.agree_alive(&[1, 2, 3]));
}
