//! What a comparison on several partitions leaves out. Any `CROSSSLOT` that remains is a
//! difference.

use driftless_tests::cluster::Cluster;
use driftless_tests::ring::settled;

use crate::same_as_redis::commands::Command;

const LEFT_OUT: [&str; 3] = [
    "SWAPDB: it gets CROSSSLOT",
    "the events of keys: each partition publishes its own",
    "waiting connections: a transaction may overtake them",
];

/// Waits for all partitions, and prints what is left out.
pub(super) fn prepare(cluster: &Cluster) {
    settled(cluster, 0);
    for what in LEFT_OUT {
        println!("left out on several partitions: {what}");
    }
}

/// Removes the commands that are left out.
pub(super) fn adapt(commands: &mut Vec<Command>) {
    commands.retain(|command| command.spec.name != "swapdb");
}
