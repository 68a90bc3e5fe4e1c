//! Dead nodes, bad links and slow nodes.

use super::*;

/// A dead node is declared dead by all within ten seconds.
fn the_dead_are_found(seed: u64, count: u32) -> Result<u64, &'static str> {
    let mut world = World::cluster(seed, count);
    world.run(seed * 137 % 1_000);
    world.kill(2);
    let suspected =
        |world: &World| world.hosts.keys().any(|&p| world.sees(p, 2, Liveness::Suspect));
    if world.time_until(10_000, suspected) >= 10_000 {
        return Err("the dead node was never suspected");
    }
    let suspected_at = world.now;
    let took = world.time_until(20_000, |world| world.all_see(2, Liveness::Dead));
    let took = took + suspected_at.0 / 1_000_000 - 20_000 - seed * 137 % 1_000;
    if took >= 10_000 {
        return Err("the dead node was declared dead too late");
    }
    if world.count(Liveness::Dead) != world.hosts.len() {
        return Err("a live node was declared dead");
    }
    Ok(took)
}

#[test]
fn a_dead_node_is_declared_dead_by_all_within_ten_seconds() {
    for count in [2, 3, 5, 10] {
        for seed in 0..8 {
            let took = the_dead_are_found(seed, count);
            assert!(took.is_ok(), "{took:?} with {count} nodes, seed {seed}");
        }
    }
}

#[test]
fn the_last_node_detects_that_all_others_died_at_once() {
    let mut world = World::cluster(1, 3);
    world.kill(2);
    world.kill(3);
    let dead = |world: &World| world.all_see(2, Liveness::Dead) && world.all_see(3, Liveness::Dead);
    assert!(world.time_until(20_000, dead) < 20_000);
}

/// A node that one other member cannot reach is not suspected, because others can reach it.
#[test]
fn a_live_node_behind_a_one_way_link_is_not_suspected() {
    let mut world = World::cluster(2, 5);
    world.cut.insert((1, 2));
    world.cut.insert((4, 1));
    world.run(120_000);
    assert_eq!(world.count(Liveness::Suspect) + world.count(Liveness::Dead), 0);
}

#[test]
fn packet_loss_does_not_cause_false_deaths() {
    let mut world = World::cluster(3, 5);
    world.loss = 200;
    world.run(300_000);
    assert_eq!(world.count(Liveness::Dead), 0);
    world.loss = 0;
    world.run(20_000);
    assert!(world.agree_alive(&[1, 2, 3, 4, 5]));
    assert!(!world.went_backwards);
}

/// A node that is cut off briefly is suspected, and refutes it with a higher incarnation.
#[test]
fn a_false_suspicion_is_refuted_by_a_higher_incarnation() {
    let mut world = World::cluster(4, 3);
    world.split(&[2], &[1, 3]);
    let suspected = |world: &World| world.sees(1, 2, Liveness::Suspect);
    assert!(world.time_until(10_000, suspected) < 10_000, "the node is suspected");
    world.cut.clear();
    world.run(20_000);
    assert_eq!(world.count(Liveness::Dead), 0);
    let raised = world.view(1, 2).is_some_and(|member| member.incarnation > 100);
    assert!(raised && world.agree_alive(&[1, 2, 3]), "the node refutes the suspicion");
}

#[test]
fn a_node_that_was_suspended_does_not_declare_others_dead() {
    let mut world = World::cluster(5, 5);
    world.host(1).events.clear();
    world.pause(1, 20_000);
    world.run(20_100);
    assert!(world.host(1).cluster.health() > 0, "the node detected its own pause");
    world.run(30_000);
    let blamed = |event: &Event| match event {
        Event::Member { node, liveness, .. } => *node != NodeId(1) && *liveness == Liveness::Dead,
        _ => false,
    };
    assert!(!world.host(1).events.iter().any(|(_, event)| blamed(event)));
    assert!(world.agree_alive(&[1, 2, 3, 4, 5]), "all nodes consider each other alive again");
    assert_eq!(world.host(1).cluster.health(), 0, "the node is healthy again");
}

#[test]
fn a_slow_node_does_not_declare_others_dead() {
    let mut world = World::cluster(6, 5);
    for _ in 0..60 {
        world.pause(1, 1_500);
        world.run(1_550);
    }
    assert!(world.host(1).cluster.health() > 0, "the node scales its timeouts");
    for node in 2..=5 {
        assert!(!world.sees(1, node, Liveness::Dead), "{node} lives");
    }
    let dead = world.hosts[&1]
        .events
        .iter()
        .any(|(_, event)| matches!(event, Event::Member { liveness: Liveness::Dead, .. }));
    assert!(!dead, "the slow node declared no other dead");
}

#[test]
fn the_same_seed_sends_the_same_bytes() {
    let run = |seed| {
        let mut world = World::cluster(seed, 5);
        world.loss = 100;
        world.kill(3);
        world.run(30_000);
        world.trace
    };
    assert_eq!(run(8), run(8));
    assert_ne!(run(8), run(9));
}
