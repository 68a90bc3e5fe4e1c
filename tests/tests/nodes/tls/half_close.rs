//! Clients that stop sending without a `close_notify` alert.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr};

use driftless_tests::cluster::IO_THREADS;

use super::{Authority, Place, arguments, config, connect, start};

fn replies_to(requests: &str, address: SocketAddr, authority: &Authority) -> String {
    let mut client = connect(address, &config(authority, None, "")).expect("the port is open");
    client.write_all(requests.as_bytes()).and_then(|()| client.flush()).expect("the node listens");
    client.sock.shutdown(Shutdown::Write).expect("it is open");
    let mut replies = String::new();
    client.read_to_string(&mut replies).expect("the node ends with close_notify");
    replies
}

#[test]
fn replies_follow_the_end_of_the_commands() {
    for threads in IO_THREADS {
        let place = Place::new();
        let authority = Authority::new("ours");
        let cluster = start(1, &arguments(&place, &authority, &authority.node()), &[threads]);
        let replies = replies_to("INCR n\r\nINCR n\r\nINCR n", cluster.address(0), &authority);
        assert_eq!(replies, ":1\r\n:2\r\n", "{threads}");
    }
}

#[test]
fn lines_and_http_get_their_replies_and_a_truncated_line_does_not_run() {
    let place = Place::new();
    let authority = Authority::new("ours");
    let cluster = start(1, &arguments(&place, &authority, &authority.node()), &[]);
    // A socket does not take this value in one write.
    let value = "v".repeat(1 << 20);

    let lines = format!("SET a {value}\nGET a\nSET cut hal");
    let replies = replies_to(&lines, cluster.lines_address(0), &authority);
    assert_eq!([replies.lines().count(), replies.matches(&value).count()], [2, 1]);

    let body = r#"{"key":"b","value":1}"#;
    let head = "HTTP/1.1\r\nhost: localhost\r\n";
    let content = format!("content-type: application/json\r\ncontent-length: {}", body.len());
    let requests = format!("POST /put {head}{content}\r\n\r\n{body}GET /get/a {head}\r\n");
    let replies = replies_to(&requests, cluster.http_address(0), &authority);
    assert_eq!([replies.matches("HTTP/1.1 20").count(), replies.matches(&value).count()], [2, 1]);

    let replies = replies_to("EXISTS a b\r\nEXISTS cut\r\n", cluster.address(0), &authority);
    assert_eq!(replies, ":2\r\n:0\r\n");
}
