//! Clients that stop sending without a `close_notify` alert.

use std::io::{Read as _, Write as _};
use std::net::Shutdown;

use driftless_tests::cluster::IO_THREADS;

use super::{Authority, Place, arguments, config, connect, start};

#[test]
fn replies_follow_the_end_of_the_commands() {
    for threads in IO_THREADS {
        let (place, authority) = (Place::new(), Authority::new("ours"));
        let cluster = start(1, &arguments(&place, &authority, &authority.node()), &[threads]);
        let mut client = connect(cluster.address(0), &config(&authority, None, "")).unwrap();
        client.write_all(b"INCR n\r\nINCR n\r\nINCR n").unwrap();
        client.sock.shutdown(Shutdown::Write).unwrap();
        let mut replies = String::new();
        client.read_to_string(&mut replies).unwrap();
        assert_eq!(replies, ":1\r\n:2\r\n", "{threads}");
    }
}
