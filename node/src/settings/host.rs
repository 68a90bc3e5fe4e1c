//! The host name of a node. Clients are sent to the name, and other nodes use an address.

use std::net::{IpAddr, ToSocketAddrs as _};

use rustls::pki_types::DnsName;

use super::{Extras, Flags};
use crate::error::NodeError;

/// The longest name, in bytes. Gossip carries it.
const NAME_BYTES: usize = 110;

/// Whether a value of `advertise` is meant for `advertise-name`.
pub fn is_host_name(text: &str) -> bool {
    DnsName::try_from(text).is_ok()
}

pub(super) fn check(name: &str) -> Result<(), NodeError> {
    if is_host_name(name) && name.len() <= NAME_BYTES {
        return Ok(());
    }
    let problem = format!("{name:?} is not a host name of up to {NAME_BYTES} bytes");
    Err(NodeError::setting("advertise-name", problem))
}

impl Flags {
    /// Looks `advertise-name` up, if neither `advertise` nor `bind` gives this node an address.
    pub fn with_address_of_name(self, extras: &Extras) -> Result<Self, NodeError> {
        let lacks_address = self.advertise.or(self.bind).is_some_and(|it| it.is_unspecified());
        let Some(name) = extras.advertise_name.as_deref().filter(|_| lacks_address) else {
            return Ok(self);
        };
        let found = (name, 0).to_socket_addrs().map_err(|error| {
            let problem = format!(
                "cannot resolve {name} ({error}): set advertise to an address of this machine, and \
                 advertise-name to the name"
            );
            NodeError::setting("advertise", problem)
        })?;
        let rank = |it: &IpAddr| (it.is_loopback(), it.is_ipv6());
        Ok(Self { advertise: found.map(|it| it.ip()).min_by_key(rank), ..self })
    }
}
