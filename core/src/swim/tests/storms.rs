//! Random faults, then none: afterwards, all nodes must agree.

use super::*;

const NODES: u32 = 5;

#[test]
fn all_nodes_agree_after_random_faults() {
    for seed in 0..12 {
        let mut world = World::cluster(seed, NODES);
        world.loss = [0, 100, 300][seed as usize % 3];
        let mut incarnation = 1_000;
        for _ in 0..25 {
            fault(&mut world, &mut incarnation);
            let span = world.rng.between(100, 9_000);
            world.run(span);
        }
        make_peace(&mut world, &mut incarnation);
        let all: Vec<u32> = (1..=NODES).collect();
        let took = world.time_until(60_000, |world| world.agree_alive(&all));
        assert!(took < 60_000, "seed {seed}: the nodes agree after the faults");
        assert!(!world.went_backwards, "seed {seed}: no entry was replaced by an older one");
        // Some suspicions from the faults may still spread.
        world.run(20_000);
        let suspicions = world.count(Liveness::Suspect);
        world.run(60_000);
        assert!(world.agree_alive(&all), "seed {seed}: the nodes still agree");
        assert_eq!(
            world.count(Liveness::Suspect),
            suspicions,
            "no node is suspected without faults"
        );
    }
}

fn fault(world: &mut World, incarnation: &mut u64) {
    let node = world.rng.between(1, u64::from(NODES)) as u32;
    let other = world.rng.between(1, u64::from(NODES)) as u32;
    match world.rng.up_to(6) {
        0 if world.hosts.len() > 1 => world.kill(node),
        1 if world.hosts.contains_key(&node) => {
            let span = world.rng.between(100, 15_000);
            world.pause(node, span);
        }
        2 => {
            world.cut.insert((node, other));
        }
        3 => world.split(&[node], &[1, 2, 3, 4, 5]),
        4 => world.cut.clear(),
        5 => restart(world, node, incarnation),
        _ => {}
    }
}

fn restart(world: &mut World, node: u32, incarnation: &mut u64) {
    *incarnation += 1_000;
    let mut again = config(node, &[1, 2]);
    again.incarnation = *incarnation;
    world.start_as(node, again);
}

fn make_peace(world: &mut World, incarnation: &mut u64) {
    world.cut.clear();
    world.loss = 0;
    for node in 1..=NODES {
        if !world.hosts.contains_key(&node) {
            restart(world, node, incarnation);
        }
        world.host(node).paused_until = Instant(0);
    }
}
