//! Ports that an outgoing connection holds by chance.
//!
//! Linux takes the local ports of outgoing connections from a range that includes the default port
//! of gRPC. Connections of Driftless share their ports. Those of other programs do not, so a
//! listener may have to wait for its port.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, sleep, timeout};

use super::real::{BoundPort, bind};
use crate::system::ephemeral_ports;

/// Time that a start waits for a port. Most connections end sooner.
const AT_START: Duration = Duration::from_secs(2);
/// Pause between two attempts to bind a port.
const PAUSE: Duration = Duration::from_millis(100);
/// The ephemeral ports of a system that does not name them.
const USUAL_RANGE: RangeInclusive<u16> = 32_768..=65_535;

/// Connects from a port on which a node may still listen.
pub async fn dial(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?;
    socket.connect(address).await
}

/// Binds the port of a listener. If an outgoing connection keeps it, the listener opens once that
/// has ended. A port at which another program listens is an error.
pub async fn bind_listener(address: SocketAddr) -> io::Result<BoundPort> {
    let until = Instant::now() + AT_START;
    loop {
        match bind(address, false) {
            Err(error) if is_in_use(&error) && is_held_by_chance(address).await => (),
            // The port may have become free since the attempt.
            Err(_) => return bind(address, false).map(BoundPort::now),
            Ok(listener) => return Ok(BoundPort::now(listener)),
        }
        if Instant::now() >= until {
            tracing::warn!(
                %address,
                "an outgoing connection of another program holds this port; it opens once it is free"
            );
            return Ok(BoundPort::later(address));
        }
        sleep(PAUSE).await;
    }
}

/// Binds a port as soon as it is free.
pub(super) async fn bind_when_free(address: SocketAddr) -> tokio::net::TcpListener {
    loop {
        if let Ok(listener) = bind(address, false).and_then(tokio::net::TcpListener::from_std) {
            tracing::info!(%address, "the port is open now");
            return listener;
        }
        sleep(PAUSE).await;
    }
}

fn is_in_use(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrInUse
}

/// Whether a port in use is ephemeral, and has no listener.
async fn is_held_by_chance(mut address: SocketAddr) -> bool {
    if address.ip().is_unspecified() {
        let v4 = Ipv4Addr::LOCALHOST.into();
        let v6 = Ipv6Addr::LOCALHOST.into();
        address.set_ip(if address.is_ipv4() { v4 } else { v6 });
    }
    if !ephemeral_ports().unwrap_or(USUAL_RANGE).contains(&address.port()) {
        return false;
    }
    let reply = timeout(AT_START, dial(address)).await;
    matches!(reply, Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
}
