//! Nodes get, change and lose the zones of their machines while the cluster runs.

use std::process::Command;

use driftless_tests::cluster::{Cluster, binary, until};
use driftless_tests::counting::{Counting, fill, missing};
use driftless_tests::ring::{self, Layout};

const KEYS: u64 = 500;
/// The longest name that Kubernetes allows, with each kind of character.
const EAST: &str = "East_1.a-012345678901234567890123456789012345678901234567890123";
const ZONES: [&str; 4] = [EAST, "west", "north", EAST];

/// Restarts a node as a rollout does. An empty zone is that of a pod without the label.
fn restart_in(cluster: &mut Cluster, at: usize, zone: &str) {
    cluster.stop(at);
    cluster.set_variable(at, "DRIFTLESS_MACHINE_ZONE", zone);
    cluster.restart(at);
    cluster.await_caught_up(at);
}

/// Waits until the ring has settled with these zones.
fn settled_in(cluster: &Cluster, zones: &[&str]) -> Layout {
    until("the ring has the zones", || {
        let ring = ring::settled(cluster, 0);
        zones.iter().enumerate().all(|(at, zone)| ring.member(at, "zone") == *zone).then_some(ring)
    })
}

fn share_a_partition(ring: &Layout, one: usize, other: usize) -> bool {
    ring.held(one).iter().any(|partition| ring.held(other).contains(partition))
}

#[test]
fn after_a_rollout_of_zones_the_loss_of_one_stops_no_partition() {
    let mut cluster = Cluster::start(4, &["--partitions=8"]);
    assert!(share_a_partition(&ring::settled(&cluster, 0), 0, 3));
    fill(&cluster.url(0), KEYS);
    let client = Counting::plain("plain", cluster.url(0));
    for at in [3, 2, 1] {
        restart_in(&mut cluster, at, ZONES[at]);
        client.progress();
    }
    let before = client.stop();
    settled_in(&cluster, &[""; 4]);
    assert_eq!(ring::number(&cluster, "moved"), 0, "nothing moves until all nodes have zones");

    let client = Counting::plain("later", cluster.url(2));
    restart_in(&mut cluster, 0, ZONES[0]);
    assert!(!share_a_partition(&settled_in(&cluster, &ZONES), 0, 3));
    // A node comes back in another zone.
    restart_in(&mut cluster, 3, "west");
    assert!(!share_a_partition(&settled_in(&cluster, &[EAST, "west", "north", "west"]), 1, 3));
    for counted in [before, client.stop()] {
        assert_eq!((counted.wrong, counted.errors), (0, Vec::new()));
    }

    cluster.kill(1);
    cluster.kill(3);
    Counting::plain("last", cluster.url(2)).progress();
    assert_eq!(missing(&cluster.url(2), KEYS), 0);
}

#[test]
fn a_rollback_ends_all_zones_and_a_restart_ends_none() {
    let mut cluster = Cluster::reserved(4);
    cluster.set_founders(&["--partitions=8"]);
    for (at, zone) in ZONES.into_iter().enumerate() {
        cluster.set_variable(at, "DRIFTLESS_MACHINE_ZONE", zone);
        cluster.restart(at);
    }
    let times_without = |cluster: &Cluster| -> usize {
        (0..4).map(|at| cluster.log(at).matches("uses no zone").count()).sum()
    };
    settled_in(&cluster, &ZONES);
    let at_the_founding = times_without(&cluster);
    restart_in(&mut cluster, 1, ZONES[1]);
    settled_in(&cluster, &ZONES);
    assert_eq!(times_without(&cluster), at_the_founding);

    restart_in(&mut cluster, 3, "");
    settled_in(&cluster, &[""; 4]);
    assert_eq!(times_without(&cluster), at_the_founding + 3);
}

#[test]
fn one_list_names_the_zones_of_all_nodes_unless_a_node_has_its_own() {
    let list = "--machine-zone=east,west,north";
    let mut cluster = Cluster::start(2, &[list]);
    settled_in(&cluster, &["east", "west"]);
    cluster.join(&[list, "--zone=south"]);
    settled_in(&cluster, &["east", "west", "south"]);
}

#[test]
fn a_machine_zone_without_effect_is_named() {
    let too_long = format!("--machine-zone={EAST}45");
    let ignored = "ignores machine-zone, because zone, zones or primary is set";
    let cases: [(&[&str], &str); 5] = [
        (&["--machine-zone=a", "--zone=b"], ignored),
        (&["--machine-zone=a", "--zones=b"], ignored),
        (&["--machine-zone=a", "--primary"], ignored),
        (&["--machine-zone=a,b", "--node-num=3", "--total-nodes=3"], "names no zone for node 3"),
        (&[&too_long], "setting machine-zone: a name has at most 64 bytes"),
    ];
    for (flags, words) in cases {
        let output = Command::new(binary()).args(["serve", "--check"]).args(flags).output();
        let said = String::from_utf8(output.expect("it starts").stderr).expect("it is text");
        assert!(said.contains(words), "{flags:?}: {said}");
    }
}
