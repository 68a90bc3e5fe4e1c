//! Follows the address at which other nodes reach this one, if the machine loses it.
//!
//! A node that kept its old address would still dial its peers, but they could not dial it. They
//! would suspect it again and again, and it would refute that each time.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use tokio::sync::watch::Receiver;
use tokio::time::sleep;

use super::Node;
use crate::link::Addresses;

const LOOK_EVERY: Duration = Duration::from_secs(2);

impl Node {
    /// Behind NAT, the first address never belongs to this machine, and so stays.
    pub(super) async fn follow_own_address(&self, others: Receiver<Addresses>) -> Infallible {
        let first = self.settings.advertised;
        let mut has_had_it = !is_missing(first.ip());
        let mut was_lost = false;
        loop {
            sleep(LOOK_EVERY).await;
            let outward = || {
                let others: Vec<_> = others.borrow().values().map(SocketAddr::ip).collect();
                self.settings.address_towards(&others)
            };
            let wanted = if is_missing(first.ip()) {
                if !has_had_it {
                    continue;
                }
                outward()
            } else if self.settings.awaits_route() {
                outward().or(Some(self.links.advertised().ip()))
            } else {
                has_had_it = true;
                Some(first.ip())
            };
            match wanted {
                Some(address) => self.move_to(SocketAddr::new(address, first.port())),
                None if was_lost => (),
                None => self.report_loss(),
            }
            was_lost = wanted.is_none();
        }
    }

    /// Gossip takes the address from the links.
    fn move_to(&self, address: SocketAddr) {
        let old = self.links.advertise(address);
        if old != address {
            tracing::warn!(%old, new = %address, "other nodes now reach this one at a new address");
            self.status.record_event(format!("has the new address {}", address.ip()));
        }
    }

    fn report_loss(&self) {
        let address = self.links.advertised().ip();
        tracing::error!(
            %address,
            "this machine no longer has the address at which other nodes reach this one: restore \
             its network, or restart the node with another bind if that names the address"
        );
        self.status.record_event(format!("has lost its address {address}"));
    }
}

/// A simulated node has no address of the real machine.
fn is_missing(address: IpAddr) -> bool {
    let lacks = |error: std::io::Error| error.kind() == ErrorKind::AddrNotAvailable;
    cfg!(madsim) || UdpSocket::bind((address, 0)).is_err_and(lacks)
}
