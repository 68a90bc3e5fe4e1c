//! The host name of a node. Clients are sent to the name, and other nodes use an address.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use rustls::pki_types::DnsName;

use super::{Flags, Settings, without_return};
use crate::error::NodeError;

/// The longest name, in bytes. Gossip carries it.
const NAME_BYTES: usize = 110;
/// Addresses for documentation. No network has them, so the default route leads there.
const ELSEWHERE: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

/// Whether a value of `advertise` is meant for `advertise-name`.
pub fn is_host_name(text: &str) -> bool {
    DnsName::try_from(without_return(text)).is_ok()
}

/// Refuses a value of `advertise-name` that gossip cannot carry.
pub fn check_host_name(name: &str) -> Result<(), NodeError> {
    if is_host_name(name) && name.len() <= NAME_BYTES || name.parse::<IpAddr>().is_ok() {
        return Ok(());
    }
    let problem = format!("{name:?} is not a host name of up to {NAME_BYTES} bytes");
    Err(NodeError::setting("advertise-name", problem))
}

impl Flags {
    /// Looks `advertise-name` up, if neither `advertise` nor `bind` gives this node an address.
    ///
    /// Debian maps the name of a machine to a loopback address. The node then takes the address
    /// from which it reaches other machines, unless all its peers are on this one.
    pub fn with_address_of_name(self) -> Result<Self, NodeError> {
        let lacks_address = self.advertise.or(self.bind).is_some_and(|it| it.is_unspecified());
        let Some(name) = self.advertise_name.as_deref().filter(|_| lacks_address) else {
            return Ok(self);
        };
        check_host_name(name)?;
        let found = (name, 0).to_socket_addrs().map_err(|error| {
            let problem = format!(
                "cannot resolve {name} ({error}): set advertise to an address of this machine, and \
                 advertise-name to the name"
            );
            NodeError::setting("advertise", problem)
        })?;
        let rank = |it: &IpAddr| (it.is_loopback(), it.is_ipv6());
        let found = found.map(|it| it.ip()).min_by_key(rank);
        let is_hidden = found.is_some_and(|it| it.is_loopback()) && !means_loopback(name);
        let outward = if is_hidden { self.outward_address() } else { None };
        if is_hidden && outward.is_none() && self.may_have_remote_peer() {
            let problem =
                format!("{name} is a loopback address here, and no route leads to a peer");
            return Err(NodeError::system("finding its own address")(io::Error::other(problem)));
        }
        Ok(Self { advertise: outward.or(found), ..self })
    }

    /// Without a network, the name of a peer may have no address yet.
    fn may_have_remote_peer(&self) -> bool {
        let is_local = |peer: &String| {
            peer.to_socket_addrs().is_ok_and(|mut all| all.any(|it| !is_remote(it.ip())))
        };
        !self.peers.iter().flatten().all(is_local)
    }

    /// The address from which this machine reaches its peers, or else the rest of the network.
    fn outward_address(&self) -> Option<IpAddr> {
        let peers = self.peers.iter().flatten().filter_map(|peer| peer.to_socket_addrs().ok());
        let peers: Vec<IpAddr> = peers.flatten().map(|peer| peer.ip()).collect();
        let targets = if peers.is_empty() { &ELSEWHERE[..] } else { &peers };
        let has_only_ipv4 = self.bind.is_some_and(|bind| bind.is_ipv4());
        let usable = targets.iter().filter(|it| it.is_ipv4() || !has_only_ipv4);
        usable.copied().filter(|it| is_remote(*it)).find_map(source_of_route)
    }
}

fn means_loopback(name: &str) -> bool {
    let last_label = name.trim_end_matches('.').rsplit('.').next().unwrap_or(name);
    last_label.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok()
}

/// Only an address of this machine can be bound.
fn is_remote(address: IpAddr) -> bool {
    !address.is_loopback() && UdpSocket::bind((address, 0)).is_err()
}

/// Asks the routing table. To connect a UDP socket sends nothing.
fn source_of_route(to: IpAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((to, 1)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

impl Settings {
    /// The address from which this machine reaches these others, or without any, the rest of the
    /// network. `None` if there is no route, or if the node does not listen on all addresses.
    pub(crate) fn address_towards(&self, others: &[IpAddr]) -> Option<IpAddr> {
        let targets = if others.is_empty() { &ELSEWHERE[..] } else { others };
        let is_usable = |it: &IpAddr| it.is_ipv4() == self.advertised.is_ipv4() && is_remote(*it);
        let found = targets.iter().copied().filter(is_usable).find_map(source_of_route);
        found.filter(|it| self.own.bind.is_unspecified() && !it.is_unspecified())
    }

    /// Whether it has a loopback address only because it started without peers and without a route.
    pub(crate) fn awaits_route(&self) -> bool {
        let is_hidden = self.own.advertise_name.as_deref().is_some_and(|it| !means_loopback(it));
        is_hidden && self.advertised.ip().is_loopback() && self.own.peers.is_empty()
    }

    /// Refuses a loopback address, if peers on other machines are to reach this node there.
    pub(crate) fn check_reachable_from(&self, peers: &[SocketAddr]) -> Result<(), NodeError> {
        let own = self.advertised.ip();
        let mut peers = peers.iter().filter(|_| own.is_loopback() && self.shared.total_nodes > 1);
        let Some(peer) = peers.find(|peer| is_remote(peer.ip())) else { return Ok(()) };
        let name = if self.own.bind.is_loopback() { "bind" } else { "advertise" };
        let problem = format!(
            "this node has the loopback address {own}, which its peer at {peer} cannot reach: set \
             an address of this machine in that network"
        );
        Err(NodeError::setting(name, problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_some_names_are_meant_to_be_loopback() {
        for name in ["localhost", "LOCALHOST.", "db1.localhost", "127.0.0.9"] {
            assert!(means_loopback(name), "{name}");
        }
        assert!(!means_loopback("db1") && !means_loopback("localhost.example.org"));
    }

    #[test]
    fn a_node_whose_peers_are_all_on_its_machine_keeps_its_loopback_address() {
        let flags = Flags { peers: Some(vec!["127.0.0.1:1".to_owned()]), ..Flags::default() };
        assert_eq!(flags.outward_address(), None);
        assert!(!flags.may_have_remote_peer());
    }

    #[test]
    fn one_peer_elsewhere_rules_the_loopback_address_out() {
        let peers = ["127.0.0.1:1", "192.0.2.1:1"].map(str::to_owned);
        assert!(Flags { peers: Some(peers.into()), ..Flags::default() }.may_have_remote_peer());
        assert!(!Flags::default().may_have_remote_peer());
    }
}
