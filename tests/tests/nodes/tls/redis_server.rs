//! `redis-server` with `tls-port` beside `port`.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use driftless::answer::Answer;
use driftless_tests::cluster::free_port;

use super::{Authority, config, connect, is_refused, redis};
use crate::redis_server::Dir;

#[test]
fn a_tls_port_beside_a_plain_one_asks_for_certificates_by_default() {
    let (dir, authority) = (Dir::new(), Authority::new("ours"));
    let own = authority.node();
    dir.write("cert.pem", own.cert);
    dir.write("key.pem", own.key);
    dir.write("ca.pem", &authority.pem);
    let line = |port: u16, more: &str| {
        format!("--tls-port {port} --tls-cert-file cert.pem --tls-key-file key.pem {more}")
    };
    let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
    let known = config(&authority, Some(&authority.client()), "");
    let foreign = config(&authority, Some(&Authority::new("theirs").client()), "");
    let anonymous = config(&authority, None, "");

    let port = free_port();
    let server = dir.start(&line(port, "--tls-ca-cert-file ca.pem"));
    assert_eq!(server.ask("set a 1"), "OK");
    let mut stream = connect(at(port), &known).expect("the port is open");
    assert_eq!(redis(&mut stream, &["GET", "a"]), Answer::Bulk(b"1".to_vec()));
    assert!(is_refused(at(port), &anonymous) && is_refused(at(port), &foreign));
    let (mut plain, mut said) = (TcpStream::connect(at(port)).expect("it is open"), Vec::new());
    plain.write_all(b"PING\r\n").expect("the system takes a few bytes");
    // The close may arrive as a reset.
    let _ = plain.read_to_end(&mut said);
    assert!(!said.starts_with(b"+PONG"));
    drop(server);

    let port = free_port();
    let server = dir.start(&line(port, "--tls-auth-clients no"));
    assert!(!is_refused(at(port), &anonymous));
    drop(server);
    for (more, cause) in [("", "tls-ca-cert-file"), ("--tls-protocols TLSv1.3", "tls-protocols")] {
        let said = dir.refusal(&line(free_port(), more));
        assert!(said.contains(cause), "{said}");
    }
}
