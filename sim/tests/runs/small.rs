//! The small worlds keep their promises.

use driftless_sim::small::SmallWorld;

/// Fails with the shrunk story of the first seed that breaks a promise.
fn check(world: SmallWorld, seeds: u64) {
    if let Some(failure) = world.search(0..seeds, 1) {
        let story = world.story(failure.seed);
        panic!("{story}{}", world.reproduce(failure.seed));
    }
}

#[test]
fn raft_keeps_its_promises() {
    check(SmallWorld::Raft, 8_000);
}

#[test]
fn gossip_keeps_its_promises() {
    check(SmallWorld::Gossip, 4_000);
}

#[test]
fn expiry_keeps_its_promises() {
    check(SmallWorld::Expiry, 700);
}

#[test]
fn repair_keeps_its_promises() {
    check(SmallWorld::Repair, 700);
}
