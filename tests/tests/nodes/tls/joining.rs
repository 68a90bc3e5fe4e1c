//! Where clients need certificates, a new node needs that of a node.

use driftless::reply::Reply;
use driftless_tests::cluster::{Cluster, until};

use super::{Authority, BOTH, Pair, Place, arguments, config, connect, redis, start};

#[test]
fn only_the_certificate_of_a_node_joins_with_or_without_tls_between_nodes() {
    for has_tls_nodes in [false, true] {
        let authority = Authority::new("ours");
        let flags_of = |place: &Place, own: &Pair| {
            let mut flags = arguments(place, &authority, own);
            flags.retain(|flag| has_tls_nodes || flag != "--tls-nodes");
            [flags, vec!["--tls-clients=require".to_owned()]].concat()
        };
        let place = Place::new();
        let mut cluster = start(3, &flags_of(&place, &authority.node()), &[]);
        let client = config(&authority, Some(&authority.client()), "");
        let write = |cluster: &Cluster, at| {
            until("a write succeeds", || {
                let mut stream = connect(cluster.address(at), &client).ok()?;
                matches!(redis(&mut stream, &["SET", "a", "1"]), Reply::Simple(_)).then_some(())
            });
        };
        write(&cluster, 0);

        let elsewhere = Place::new();
        let mut refused = vec![flags_of(&elsewhere, &authority.sign_for("app", &BOTH, 4_000))];
        refused.extend((!has_tls_nodes).then(Vec::new));
        for flags in refused {
            let peer = format!("--peers={}", cluster.nodes_address(0));
            let flags: Vec<_> = flags.iter().chain([&peer]).map(String::as_str).collect();
            let mut stranger = Cluster::reserved(1);
            stranger.set_arguments(0, &flags);
            let said = stranger.refusal(0);
            assert!(said.contains("the certificate of a node"), "{said}");
        }

        // A wiped member returns with a renewed certificate.
        cluster.kill(0);
        cluster.wipe(0);
        let renewed = flags_of(&elsewhere, &authority.node());
        cluster.set_founders(&renewed.iter().map(String::as_str).collect::<Vec<_>>());
        cluster.restart(0);
        write(&cluster, 0);
    }
}
