//! TLS clients of a node that reads its disk.

use driftless::reply::Reply;
use driftless::settings::Flags;
use driftless_tests::cluster::TIMEOUT;

use super::{
    Authority, Place, arguments, assert_plain_text_is_refused, config, connect, http, redis, start,
};
use crate::probes::braked::Braked;

#[test]
fn a_loading_node_answers_only_by_tls_and_keeps_the_sessions() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let arguments = arguments(&place, &authority, &authority.node());
    let mut cluster = start(1, &arguments, &[]);
    let plain = config(&authority, None, "");
    let ok = Reply::Simple("OK".to_owned());
    assert_eq!(redis(&mut connect(cluster.address(0), &plain).unwrap(), &["SET", "a", "1"]), ok);
    let flags = Flags {
        tls_cert: Some(arguments[1].clone().into()),
        tls_key: Some(arguments[3].clone().into()),
        tls_ca: Some(arguments[5].clone().into()),
        tls_doors: Some(true),
        tls_nodes: Some(true),
        patience_ms: Some(TIMEOUT.as_millis() as u64),
        ..Flags::default()
    };
    let node = Braked::replace(&mut cluster, 0, flags, 0);
    assert_plain_text_is_refused(cluster.address(0), b"INFO\r\n");
    let probe = http(cluster.http_address(0), &plain, "/health/ready", "}");
    assert!(probe.contains(" 503 ") && probe.contains("is loading"), "{probe}");
    let mut client = connect(cluster.address(0), &plain).unwrap();
    assert_eq!(redis(&mut client, &["SELECT", "1"]), ok);
    let Reply::Bulk(info) = redis(&mut client, &["INFO"]) else { panic!("INFO is a text") };
    assert!(String::from_utf8_lossy(&info).contains("loading:1"));
    node.reads.release();
    assert_eq!(redis(&mut client, &["INCR", "a"]), Reply::Integer(1));
}
