//! Reports that the machine has lost the address at which other nodes reach this one.
//!
//! The node still dials its peers then, but they cannot dial it. So it is half connected.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::{IpAddr, UdpSocket};
use std::time::Duration;

use tokio::time::sleep;

use crate::status::NodeStatus;

const LOOK_EVERY: Duration = Duration::from_secs(2);

/// Watches an address. Behind NAT it never belongs to this machine, so nothing is reported.
pub(super) async fn watch(address: IpAddr, status: &NodeStatus) -> Infallible {
    let mut had_it = !is_missing(address);
    loop {
        sleep(LOOK_EVERY).await;
        let has_it = !is_missing(address);
        if had_it && !has_it {
            tracing::error!(
                %address,
                "this machine no longer has the address at which other nodes reach this one: \
                 restart the node, and change advertise or bind if they name that address"
            );
            status.record_event(format!("has lost its address {address}"));
        }
        had_it = has_it;
    }
}

/// A simulated node has no address of the real machine.
fn is_missing(address: IpAddr) -> bool {
    let lacks = |error: std::io::Error| error.kind() == ErrorKind::AddrNotAvailable;
    cfg!(madsim) || UdpSocket::bind((address, 0)).is_err_and(lacks)
}
