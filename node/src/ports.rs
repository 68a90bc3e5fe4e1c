//! Free ports for short-lived clusters.

use std::io;
use std::net::TcpStream;
use std::sync::atomic::{AtomicU16, Ordering};

/// The range of ports. It is below the ephemeral ports, so that no outgoing connection takes one
/// first. It is above the default ports of nodes.
const FIRST: u16 = 20_000;
const COUNT: u16 = 10_000;

/// A port of the loopback address at which nothing listens. Each call returns another one.
pub fn free_port() -> io::Result<u16> {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    // Processes that run at the same time start far apart.
    let first = (std::process::id().wrapping_mul(97) % u32::from(COUNT)) as u16;
    for _ in 0..COUNT {
        let next = NEXT.fetch_add(1, Ordering::Relaxed) % COUNT;
        let address = ("127.0.0.1", FIRST + (first + next) % COUNT);
        // Binding would be no safe test: a process that another thread starts just then inherits
        // the socket, and holds the port for a moment.
        if TcpStream::connect(address)
            .is_err_and(|it| it.kind() == io::ErrorKind::ConnectionRefused)
        {
            return Ok(address.1);
        }
    }
    Err(io::Error::new(io::ErrorKind::AddrNotAvailable, "the machine has no free port"))
}
