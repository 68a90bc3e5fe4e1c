//! Node identity: restarts, new addresses, duplicate processes and other clusters.

use super::*;

/// All members learn the higher incarnation of a restarted node.
#[test]
fn a_restarted_node_gets_a_higher_incarnation() {
    let mut world = World::cluster(1, 3);
    world.kill(2);
    world.run(1_000);
    let mut again = config(2, &[1]);
    again.incarnation = 200;
    again.about = vec![9; 3];
    world.start_as(2, again);
    world.run(10_000);
    let new = |place| world.view(place, 2).is_some_and(|member| member.incarnation == 200);
    assert!(new(1) && new(3) && !world.went_backwards, "the new incarnation spreads");
    assert!(world.view(3, 2).is_some_and(|member| member.about == [9; 3]), "the metadata is new");
}

#[test]
fn a_node_whose_clock_went_back_raises_its_incarnation() {
    let mut world = World::cluster(2, 3);
    world.kill(2);
    world.run(30_000);
    assert!(world.all_see(2, Liveness::Dead));
    let mut again = config(2, &[1]);
    again.incarnation = 50;
    world.start_as(2, again);
    world.run(10_000);
    assert!(world.agree_alive(&[1, 2, 3]));
    assert!(world.view(3, 2).is_some_and(|member| member.incarnation > 100));
}

#[test]
fn a_node_may_restart_at_another_address() {
    let mut world = World::cluster(3, 3);
    world.kill(2);
    let mut moved = config(2, &[1]);
    moved.incarnation = 200;
    moved.address = address(12);
    world.start_as(12, moved);
    world.run(10_000);
    for place in [1, 3, 12] {
        let member = world.view(place, 2).expect("2 is known");
        assert_eq!((member.address, member.liveness), (address(12), Liveness::Alive));
    }
    world.run(60_000);
    assert!(world.sees(1, 2, Liveness::Alive), "the node is probed at its new address");
}

#[test]
fn the_duplicate_process_with_the_lower_incarnation_is_superseded() {
    let mut world = World::cluster(4, 3);
    let mut namesake = config(2, &[1]);
    namesake.address = address(12);
    namesake.incarnation = 90;
    world.start_as(12, namesake);
    world.run(10_000);
    let duplicate = Event::DuplicateNode { node: NodeId(2) };
    assert!(world.has_event(12, &duplicate), "the new process has a lower incarnation");
    assert!(!world.has_event(2, &duplicate));
    for place in [1, 2, 3] {
        assert_eq!(world.view(place, 2).map(|member| member.address), Some(address(2)));
    }
    assert_eq!(world.count(Liveness::Suspect), 0, "no member is suspected");
}

#[test]
fn a_superseded_process_takes_over_when_the_other_dies() {
    let mut world = World::cluster(5, 3);
    let mut namesake = config(2, &[1]);
    namesake.address = address(12);
    namesake.incarnation = 200;
    world.start_as(12, namesake);
    world.run(30_000);
    assert!(
        world.has_event(2, &Event::DuplicateNode { node: NodeId(2) }),
        "the old process is superseded"
    );
    assert_eq!(world.view(1, 2).map(|member| member.address), Some(address(12)));
    world.kill(12);
    world.run(60_000);
    assert!(world.agree_alive(&[1, 2, 3]));
    assert_eq!(world.view(1, 2).map(|member| member.address), Some(address(2)));
}

#[test]
fn a_duplicate_process_may_join_through_its_namesake() {
    let mut world = World::new(4);
    (1..=2).for_each(|node| world.start(node));
    world.run(5_000);
    let mut namesake = config(2, &[2]);
    namesake.address = address(12);
    namesake.incarnation = 90;
    world.start_as(12, namesake);
    world.run(2_000);
    assert!(world.has_event(12, &Event::DuplicateNode { node: NodeId(2) }));
}

#[test]
fn a_superseded_process_ends_the_suspicion_of_its_namesake_itself() {
    let mut world = World::new(4);
    world.timing.digest_every = Span::millis(500);
    (1..=2).for_each(|node| world.start(node));
    world.run(5_000);
    let mut namesake = config(2, &[1]);
    namesake.address = address(12);
    namesake.incarnation = 90;
    world.start_as(12, namesake);
    world.run(5_000);
    world.kill(2);
    world.time_until(10_000, |world| world.sees(12, 2, Liveness::Suspect));
    world.kill(1);
    world.run(20_000);
    let own = world.view(12, 2).expect("a node knows itself");
    assert_eq!((own.address, own.liveness), (address(12), Liveness::Alive));
}

#[test]
fn a_superseded_process_leaves_without_a_word() {
    let mut world = World::cluster(4, 3);
    let mut namesake = config(2, &[1]);
    namesake.address = address(12);
    namesake.incarnation = 90;
    world.start_as(12, namesake);
    world.run(10_000);
    world.leave(12);
    world.run(1_000);
    world.leave(12);
    world.run(10_000);
    assert!(world.agree_alive(&[1, 2, 3]));
    assert_eq!(world.count(Liveness::Left), 0);
}

#[test]
fn a_node_does_not_answer_for_a_dead_one_at_the_same_address() {
    let mut world = World::cluster(6, 3);
    world.kill(2);
    let mut other = config(4, &[1]);
    other.address = address(2);
    world.start_as(2, other);
    world.run(20_000);
    assert!(world.sees(1, 2, Liveness::Dead) && world.sees(1, 4, Liveness::Alive));
}

/// A node of another cluster cannot join.
#[test]
fn datagrams_of_another_cluster_are_dropped() {
    let mut world = World::cluster(7, 2);
    let mut stranger = config(3, &[1]);
    stranger.cluster = ClusterId(8);
    world.start_as(3, stranger);
    world.run(10_000);
    assert!(world.view(1, 3).is_none() && world.view(3, 1).is_none(), "the clusters keep apart");
    assert!(world.has_event(1, &Event::ForeignCluster), "the datagram is reported");
}
