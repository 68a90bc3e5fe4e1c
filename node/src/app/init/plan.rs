//! The choices and secrets of a cluster. All other files follow from them.

use driftless::settings::PortLayout;
use driftless_core::ring::ZONE_BYTES;
use serde::{Deserialize, Serialize};

use super::folder::{Access, Folder};
use super::host::{self, Host};
use super::random_hex;
use crate::app::Failure;

/// It is written last, so a folder without it is incomplete.
pub(super) const FILE: &str = "init.toml";
const HEAD: &str = "# Later steps of `driftless init` read this file. If you change a secret in the \
                    cluster,\n# change it here too.\n";
/// Random bytes of a secret.
const SECRET_BYTES: usize = 24;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) struct Plan {
    pub(super) cluster: String,
    /// Tells this folder from another one with the same name of the cluster.
    pub(super) id: String,
    pub(super) partitions: u32,
    first_port: u16,
    /// The number of nodes that begin the cluster.
    founders: usize,
    proxies: Vec<String>,
    pub(super) secrets: Secrets,
    nodes: Vec<Node>,
    /// Their numbers are never used again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    removed: Vec<Node>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) struct Secrets {
    pub(super) password: String,
    pub(super) application_password: String,
    pub(super) cluster_secret: String,
    pub(super) metrics_token: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Node {
    pub(super) number: usize,
    pub(super) host: Host,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) zone: Option<String>,
}

impl Plan {
    /// A cluster with new secrets, and without nodes.
    pub(super) fn new(
        cluster: Option<String>,
        partitions: u32,
        first_port: u16,
    ) -> Result<Self, Failure> {
        let id = random_hex(4)?;
        Ok(Self {
            cluster: cluster.unwrap_or_else(|| format!("driftless-{id}")),
            id,
            partitions,
            first_port,
            founders: 0,
            proxies: Vec::new(),
            secrets: Secrets {
                password: random_hex(SECRET_BYTES)?,
                application_password: random_hex(SECRET_BYTES)?,
                cluster_secret: random_hex(SECRET_BYTES)?,
                metrics_token: random_hex(SECRET_BYTES)?,
            },
            nodes: Vec::new(),
            removed: Vec::new(),
        })
    }

    pub(super) fn read(folder: &Folder) -> Result<Self, Failure> {
        let path = folder.path(FILE)?;
        let wrong = |problem: &str| format!("{} is damaged: {problem}", path.display());
        let text = folder.read(FILE)?.unwrap_or_default();
        // The whole error would quote a line, which may have a secret.
        let plan: Self = toml::from_str(&text).map_err(|error| wrong(error.message()))?;
        plan.check().map_err(|problem| wrong(&problem))?;
        Ok(plan)
    }

    pub(super) fn write(&self, folder: &mut Folder) -> Result<(), Failure> {
        folder.put(FILE, format!("{HEAD}{}", toml::to_string(self)?), Access::Owner)
    }

    /// Gives each host the next number. The first hosts of a cluster are its founders.
    pub(super) fn add(&mut self, hosts: &[Host], zones: &[String]) -> Result<(), String> {
        let has_zones = self.nodes.first().map_or(!zones.is_empty(), |it| it.zone.is_some());
        if !has_zones && !zones.is_empty() {
            return Err("the other nodes have no zones: leave --zones out".to_owned());
        }
        if has_zones && zones.len() != hosts.len() {
            let hosts = hosts.len();
            let zones = zones.len();
            return Err(format!("--zones needs one zone for each host: {hosts}, not {zones}"));
        }
        for (at, host) in hosts.iter().enumerate() {
            if let Some(problem) = self.nodes.iter().find_map(|it| host.conflict(&it.host)) {
                return Err(problem);
            }
            let number = self.all().map(|node| node.number + 1).max().unwrap_or(1);
            self.nodes.push(Node { number, host: host.clone(), zone: zones.get(at).cloned() });
        }
        if self.founders == 0 {
            self.founders = self.nodes.len();
        }
        Ok(())
    }

    /// Takes hosts out of all files that are written from now on. Returns their nodes.
    pub(super) fn remove(&mut self, hosts: &[Host]) -> Result<&[Node], String> {
        let before = self.removed.len();
        for name in hosts.iter().map(Host::name) {
            let at = self.nodes.iter().position(|node| node.host.name() == name);
            let at = at.ok_or_else(|| format!("the cluster has no host {name}"))?;
            self.removed.push(self.nodes.remove(at));
        }
        if self.nodes.is_empty() {
            return Err("the cluster would have no host left".to_owned());
        }
        Ok(&self.removed[before..])
    }

    pub(super) fn add_proxies(&mut self, names: &[String]) {
        for name in names {
            if !self.proxies.contains(name) {
                self.proxies.push(name.clone());
            }
        }
    }

    pub(super) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// In order, also those that have been removed.
    pub(super) fn founders(&self) -> Vec<&Node> {
        let mut founders: Vec<_> = self.all().filter(|it| it.number <= self.founders).collect();
        founders.sort_by_key(|node| node.number);
        founders
    }

    fn all(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().chain(&self.removed)
    }

    pub(super) fn proxies(&self) -> &[String] {
        &self.proxies
    }

    pub(super) fn ports(&self) -> PortLayout {
        PortLayout::starting_at(self.first_port)
    }

    /// The port of the load balancer. It differs from that of the nodes, so both fit on a machine.
    pub(super) fn proxy_port(&self) -> u16 {
        self.first_port + 1
    }

    pub(super) fn is_sharded(&self) -> bool {
        self.partitions > 1
    }

    /// The replicas of each key among this many nodes. Four would survive no more than three do.
    pub(super) fn replicas(&self, nodes: usize) -> usize {
        if nodes >= 5 && !self.is_sharded() { 5 } else { nodes.min(3) }
    }

    /// Checks a file that an operator may have edited.
    fn check(&self) -> Result<(), String> {
        let zones = self.all().filter_map(|node| node.zone.as_ref());
        for name in zones.chain([&self.cluster, &self.id]) {
            label(name)?;
        }
        for name in &self.proxies {
            host::name(name)?;
        }
        if self.nodes.is_empty() || self.founders == 0 || self.founders().len() != self.founders {
            return Err("it does not list all founders".to_owned());
        }
        if self.first_port > PortLayout::HIGHEST_FIRST {
            return Err("first-port is too high".to_owned());
        }
        Ok(())
    }
}

/// Checks the name of a cluster or a zone.
pub(super) fn label(text: &str) -> Result<String, String> {
    let is_plain = text.bytes().all(|it| it.is_ascii_alphanumeric() || b"._-".contains(&it));
    if is_plain && (1..=ZONE_BYTES).contains(&text.len()) {
        return Ok(text.to_owned());
    }
    Err(format!("a name has 1 to {ZONE_BYTES} letters, digits, dots, hyphens or underscores"))
}
