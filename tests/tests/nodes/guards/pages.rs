//! What a browser sends for a page of another site changes nothing, at any port.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};

use driftless_tests::cluster::{Cluster, TIMEOUT};
use driftless_tests::info::connect;
use redis::Commands as _;

use crate::guards::await_log;

/// Sends a POST as a browser does, and returns all that comes back.
fn post(protocol: SocketAddr, host: &str, origin: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(protocol).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let head = format!("POST /command HTTP/1.1\r\nHost: {host}\r\nOrigin: http://{origin}\r\n");
    let rest = "Connection: close\r\nContent-Type: application/json\r\nContent-Length";
    stream.write_all(format!("{head}{rest}: {}\r\n\r\n{body}", body.len()).as_bytes()).unwrap();
    if !body.starts_with('[') {
        let _ = stream.shutdown(Shutdown::Write);
    }
    let mut reply = String::new();
    // A node that closes with unread bytes resets the connection.
    let _ = stream.read_to_string(&mut reply);
    reply
}

#[test]
fn web_pages_change_nothing() {
    let cluster = Cluster::start(1, &["--http-hosts", "db.example"]);
    await_log(&cluster, 0, "is ready: ");
    for protocol in [cluster.address(0), cluster.cluster_address(0), cluster.lines_address(0)] {
        post(protocol, "localhost", "shop.example", "\r\nSET page 1\r\nSHUTDOWN\r\n");
    }
    let http = cluster.http_address(0);
    for host in ["shop.example", "localhost"] {
        let reply = post(http, host, "shop.example", r#"["SET", "page", "1"]"#);
        assert!(reply.starts_with("HTTP/1.1 403"), "{reply}");
    }
    let reply = post(http, "db.example", "db.example", r#"["SET", "own", "1"]"#);
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
    assert_eq!(connect(&cluster.url(0)).unwrap().keys("*"), Ok(vec!["own".to_owned()]));
}
