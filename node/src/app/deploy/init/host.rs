//! A machine, as the operator names it.
//!
//! A name that passes here needs no escapes in a path, a shell word or a file of settings.

use std::net::{IpAddr, Ipv4Addr};

use driftless::settings::{check_host_name, is_host_name};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Host {
    /// The name or IP address that clients use.
    name: String,
    /// The address that other nodes use. Without one, they look the name up.
    address: Option<IpAddr>,
}

impl Host {
    /// Reads `HOST` or `HOST=ADDRESS`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if let Some((outer, inner)) = text.split_once('=') {
            let address = address(inner)?.ok_or("an IP address must follow the =")?;
            return Ok(Self { name: name(outer)?, address: Some(address) });
        }
        let name = name(text)?;
        let local = (name == "localhost").then_some(Ipv4Addr::LOCALHOST.into());
        Ok(Self { address: name.parse().ok().or(local), name })
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn address(&self) -> Option<IpAddr> {
        self.address
    }

    /// Its name, and its address if that is another text.
    pub(crate) fn names(&self) -> Vec<String> {
        let other = self.address.map(|it| it.to_string()).filter(|it| *it != self.name);
        [self.name.clone()].into_iter().chain(other).collect()
    }

    /// The name of its folder. `scp` would take a path with a colon for a remote one.
    pub(crate) fn folder(&self) -> String {
        self.name.replace(':', "_")
    }

    /// Where clients reach one of its ports.
    pub(crate) fn for_clients(&self, port: u16) -> String {
        format!("{}:{port}", bracketed(&self.name))
    }

    /// Where other nodes reach one of its ports.
    pub(crate) fn for_nodes(&self, port: u16) -> String {
        let host = self.address.map_or_else(|| self.name.clone(), |it| it.to_string());
        format!("{}:{port}", bracketed(&host))
    }

    pub(crate) fn is_loopback(&self) -> bool {
        self.address.is_some_and(|it| it.is_loopback())
    }

    /// Why two hosts cannot be in one cluster, if they cannot.
    pub(crate) fn conflict(&self, other: &Self) -> Option<String> {
        let both = format!("{} and {}", other.name, self.name);
        if let Some(name) = self.names().into_iter().find(|it| other.names().contains(it)) {
            return Some(format!("the cluster has {name} already: each node needs its own host"));
        }
        if self.is_loopback() != other.is_loopback() {
            return Some(format!("{both} cannot reach each other: only one is a loopback address"));
        }
        let differ = self.address?.is_ipv6() != other.address?.is_ipv6();
        differ.then(|| format!("{both} cannot reach each other: use IPv4 or IPv6 for all"))
    }
}

impl TryFrom<String> for Host {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Self::parse(&text)
    }
}

impl From<Host> for String {
    fn from(host: Host) -> Self {
        host.names().join("=")
    }
}

/// The one spelling of a host name or an IP address.
pub(crate) fn name(text: &str) -> Result<String, String> {
    if let Some(address) = address(text)? {
        return Ok(address.to_string());
    }
    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    if !is_host_name(&name) || name.ends_with('.') {
        return Err(advice_for(text).to_owned());
    }
    check_host_name(&name).map_err(|error| error.to_string())?;
    Ok(name)
}

/// Checks a destination of `ssh`, such as an alias or `USER@HOST`.
pub(crate) fn ssh_name(text: &str) -> Result<String, String> {
    let is_plain = |it: u8| it.is_ascii_alphanumeric() || b"._-@:[]/+%".contains(&it);
    if text.is_empty() || text.starts_with('-') || !text.bytes().all(is_plain) {
        return Err(format!("{text:?} is no name for ssh: put options into ~/.ssh/config"));
    }
    Ok(text.to_owned())
}

/// A host as it stands before a port.
pub(crate) fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

/// `None` if the text is no IP address.
fn address(text: &str) -> Result<Option<IpAddr>, String> {
    let bare = text.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(text);
    let Ok(address) = bare.parse::<IpAddr>().map(|it| it.to_canonical()) else { return Ok(None) };
    let is_unusable = match address {
        IpAddr::V4(address) => address.is_broadcast(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    if is_unusable || address.is_unspecified() || address.is_multicast() {
        return Err("other machines cannot connect to this address".to_owned());
    }
    Ok(Some(address))
}

fn advice_for(text: &str) -> &'static str {
    let has_port = text.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    if text.contains('@') {
        "give the host without a user"
    } else if text.contains(',') {
        "put spaces between the hosts"
    } else if has_port {
        "give the host without a port: --first-port sets the ports of all hosts"
    } else {
        "this is neither a host name nor an IP address"
    }
}
