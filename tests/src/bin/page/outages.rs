//! Checks how the status page shows dead nodes and partitions that serve no keys.

use driftless_tests::cluster::until;
use serde_json::json;

use crate::browser::Browser;
use crate::tabs;

/// The third node is dead.
pub(crate) fn a_dead_node_has_a_red_dot(browser: &Browser) {
    // A chart is drawn only while its tab is open.
    tabs::open(browser, "memory");
    let colours =
        "return ['#members', '#nodes', '#eventual', '#cache', '#memory-chart'].map((part) =>
            document.querySelectorAll(`${part} .swatch`)[2].style.color)";
    let red = json!(vec!["var(--bad)"; 5]);
    until("all its dots are red", || (browser.run(colours) == red).then_some(()));
    tabs::open(browser, "cluster");
}

/// Each case has two partitions, one on the nodes 1 to 3 and one on the nodes 3 to 5.
pub(crate) fn each_has_its_headline(browser: &Browser) {
    let eventual = |served: u32| json!({"partitions": 4, "served": served});
    let cases = [
        (vec![3], [false, false], json!(null), "The cluster is down: no majority"),
        (vec![3], [false, false], eventual(0), "The cluster is down: no majority"),
        (vec![1, 2, 4, 5], [false, false], json!(null), "The cluster is down: no leader"),
        (
            vec![1],
            [false, false],
            eventual(2),
            "The cluster is down: no majority. Some eventual keys are served",
        ),
        (
            vec![1, 2, 3],
            [true, false],
            json!(null),
            "Part of the cluster is down: 1 of 2 partitions without a majority",
        ),
        (
            vec![1, 2, 3, 4],
            [true, true],
            eventual(3),
            "Part of the cluster is down: 1 of 4 eventual partitions without a replica",
        ),
    ];
    for (alive, served, eventual, headline) in cases {
        let node = |id| json!({"node_id": id, "status": if alive.contains(&id) { "alive" } else { "dead" }});
        let state = json!({
            "nodes": ([1, 2, 3, 4, 5].map(node)),
            "partitions": [
                {"replicas": [1, 2, 3], "served": served[0]},
                {"replicas": [3, 4, 5], "served": served[1]},
            ],
            "eventual": eventual,
        });
        let script = format!("return import('./page/health.js').then((it) => it.outage({state}))");
        assert_eq!(browser.run(&script), headline, "{state}");
    }
}

pub(crate) fn problems_have_binary_units(browser: &Browser) {
    let script = "return import('./page/format.js')
        .then((it) => it.withBinaryUnits('1.50 GB to go, and needs 4.19 MB more disk'))";
    assert_eq!(browser.run(script), "1.4 GiB to go, and needs 4 MiB more disk");
}
