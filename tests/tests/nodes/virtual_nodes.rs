//! The ring setting `virtual-nodes`.

use driftless_tests::cluster::Cluster;
use driftless_tests::http::get;
use driftless_tests::load::{Load, Wrong};
use driftless_tests::ring::{self, Layout};

#[test]
fn a_new_number_moves_replicas_under_load_and_outlasts_a_restart() {
    let mut cluster = Cluster::start(4, &["--partitions=8", "--fsync=never", "--patience-ms=30s"]);
    let held = |layout: Layout| [0, 1, 2, 3].map(|at| layout.held(at));
    let before = held(ring::settled(&cluster, 0));
    assert_eq!(ring::number(&cluster, "virtual-nodes"), 128);

    let load = Load::start(&[cluster.url(0), cluster.url(3)], 2, "key");
    load.progress(100);
    let after = held(ring::change(&cluster, &["set", "virtual-nodes", "150"]));
    load.progress(100);
    let ledgers = load.stop();
    assert_ne!(after, before);
    assert_eq!(after.each_ref().map(Vec::len), [6; 4]);
    assert_eq!(ledgers.errors(), [""; 0]);
    assert_eq!(ledgers.compare(&cluster.url(1)), Wrong::default());

    (0..4).for_each(|at| cluster.kill(at));
    (0..4).for_each(|at| cluster.restart(at));
    assert_eq!(held(ring::settled(&cluster, 0)), after);
    assert_eq!(ring::number(&cluster, "virtual-nodes"), 150);
    assert_eq!(get(cluster.http_address(0), "/ring/status").json()["virtual_nodes"], 150);
}
