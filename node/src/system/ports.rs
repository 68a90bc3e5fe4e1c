//! Free ports for short-lived clusters.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::sync::{LazyLock, Mutex, PoisonError};

/// The range of ports. It is below the ephemeral ports, so that no outgoing connection takes one
/// first. It is above the default ports of nodes.
const FIRST: u16 = 22_000;
const COUNT: u16 = 8_000;
/// Ports that a process reserves at once.
const BLOCK: u16 = 100;
/// The most blocks that a process keeps, so that others find some.
const KEPT: usize = 30;

/// A port of the loopback address at which nothing listens. Each call returns another one, also in
/// processes that run at the same time.
pub fn free_port() -> io::Result<u16> {
    static PORTS: LazyLock<Mutex<Ports>> = LazyLock::new(|| Mutex::new(Ports::new()));
    let port = PORTS.lock().unwrap_or_else(PoisonError::into_inner).take();
    port.ok_or_else(|| {
        io::Error::new(io::ErrorKind::AddrNotAvailable, "the machine has no free port")
    })
}

/// The ports of one process. The port of a node looks free before its start and during a restart.
/// So a process reserves whole blocks, each with a UDP socket at its first port.
struct Ports {
    /// The distance of the next candidate from [`FIRST`].
    next: u16,
    reserved: VecDeque<UdpSocket>,
}

impl Ports {
    fn new() -> Self {
        // Nodes that an earlier process has left behind may still dial its ports.
        let block = std::process::id() as u16 % (COUNT / BLOCK);
        Self { next: block * BLOCK, reserved: VecDeque::new() }
    }

    fn take(&mut self) -> Option<u16> {
        for _ in 0..COUNT {
            let offset = self.next;
            let address = (Ipv4Addr::LOCALHOST, FIRST + self.next);
            self.next = (offset + 1) % COUNT;
            if !offset.is_multiple_of(BLOCK) {
                // Binding would be no safe test: a process that another thread starts just then
                // inherits the socket, and holds the port for a moment.
                let attempt = TcpStream::connect(address);
                if attempt.is_err_and(|it| it.kind() == io::ErrorKind::ConnectionRefused) {
                    return Some(address.1);
                }
            } else if let Ok(socket) = UdpSocket::bind(address) {
                self.reserved.push_front(socket);
                self.reserved.truncate(KEPT);
            } else {
                self.next = (offset + BLOCK) % COUNT;
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn two_processes_never_get_the_same_port() {
        let mut both = [Ports::new(), Ports::new()];
        let mut given = BTreeSet::new();
        for turn in 0..3 * usize::from(BLOCK) {
            let port = both[turn % 2].take().expect("the machine has free ports");
            assert!(given.insert(port), "{port} was given twice");
        }
    }
}
