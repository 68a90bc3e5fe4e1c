//! `StrictlySerializable` on commands that are known not to be atomic.

use driftless_sim::settings;
use driftless_sim::world::World;

/// The checker that fails if clients take MSET and MGET for atomic. A fixed ring splits them.
fn violation(partitions: &str) -> Option<&'static str> {
    let mut options = settings::defaults();
    for (name, value) in [
        ("partitions", partitions),
        ("jitter", "3ms"),
        ("fault_time", "3s"),
        ("crossing", "8"),
        ("atomic_multi_key", "on"),
    ] {
        settings::set(&mut options, name, value).expect("it is a setting");
    }
    let mut world = World::new(options);
    world.play();
    world.violation().map(|violation| violation.checker)
}

#[test]
fn split_commands_fit_no_serial_order() {
    assert_eq!(["1", "4"].map(violation), [None, Some("StrictlySerializable")]);
}
