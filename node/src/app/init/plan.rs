//! `init.toml`: the choices and secrets of a cluster. All other files follow from it.

mod edit;

use driftless::settings::PortLayout;
use driftless_core::placement::SLOTS;
use driftless_core::ring::ZONE_BYTES;
use serde::Deserialize;

use super::authority;
use super::choices::{Choices, Variables};
use super::folder::{Access, Folder};
use super::host::{self, Host};
use super::secrets::Secrets;
use crate::app::Failure;

pub(crate) use edit::{Beginning, Place};

/// It is written last, so a folder without it is incomplete.
pub(crate) const FILE: &str = "init.toml";
/// The lifetime of the certificates of nodes, unless the file names another.
pub(super) const USUAL_DAYS: u32 = 730;
/// The number of a node that the operator has just added to the file.
pub(crate) const NO_NUMBER: usize = 0;

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Plan {
    /// The file itself. Changes edit it and read it again, so the operator's comments stay.
    #[serde(skip)]
    text: String,
    pub(crate) cluster: String,
    /// Tells this folder from another one with the same name of the cluster.
    pub(crate) id: String,
    /// Rises with each `apply` that changes anything, so an older copy of the file shows.
    #[serde(default)]
    pub(crate) revision: u64,
    pub(crate) partitions: u32,
    first_port: u16,
    /// The number of nodes that begin the cluster.
    founders: usize,
    proxies: Vec<String>,
    certificate_days: Option<u32>,
    pub(crate) secrets: Secrets,
    #[serde(default)]
    settings: Choices,
    #[serde(default)]
    variables: Choices,
    #[serde(default)]
    pub(crate) ring: Choices,
    #[serde(default)]
    nodes: Vec<Node>,
    /// Their numbers are never used again.
    #[serde(default)]
    removed: Vec<Node>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Node {
    #[serde(default)]
    pub(crate) number: usize,
    pub(crate) host: Host,
    pub(crate) zone: Option<String>,
    #[serde(default)]
    settings: Choices,
    #[serde(default)]
    variables: Choices,
}

impl Node {
    pub(crate) fn new(number: usize, host: Host, zone: Option<String>) -> Self {
        Self { number, host, zone, settings: Choices::default(), variables: Choices::default() }
    }
}

impl Plan {
    /// Reads a file in which each node has its number.
    pub(super) fn read(folder: &Folder) -> Result<Self, Failure> {
        let plan = Self::read_edited(folder)?;
        plan.check_numbers().map_err(|problem| wrong(folder, &problem))?;
        Ok(plan)
    }

    /// Reads a file to which the operator may have added nodes, or from which some were deleted.
    pub(crate) fn read_edited(folder: &Folder) -> Result<Self, Failure> {
        let text = folder.read(FILE)?.unwrap_or_default();
        let plan = Self::parse(&text).map_err(|problem| wrong(folder, &problem))?;
        if plan.nodes.is_empty() {
            return Err(wrong(folder, "it has no [[nodes]]"));
        }
        Ok(plan)
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        // The whole error would quote a line, which may have a secret.
        let plan: Self = toml::from_str(text).map_err(|error| {
            let at = error.span().map_or(0, |span| span.start);
            let line = 1 + text.bytes().take(at).filter(|it| *it == b'\n').count();
            let problem = match error.message() {
                it if it.ends_with("expected a string") => "put the value in double quotes",
                it => it,
            };
            format!("line {line}: {problem}")
        })?;
        plan.check()?;
        Ok(Self { text: text.to_owned(), ..plan })
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(crate) fn write(&self, folder: &mut Folder) -> Result<(), Failure> {
        folder.put(FILE, self.text.clone(), Access::Owner)
    }

    pub(crate) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    pub(crate) fn removed(&self) -> &[Node] {
        &self.removed
    }

    /// In order, also those that have been removed.
    pub(crate) fn founders(&self) -> Vec<&Node> {
        let is_founder = |node: &&Node| (1..=self.founders).contains(&node.number);
        let mut founders: Vec<_> = self.all().filter(is_founder).collect();
        founders.sort_by_key(|node| node.number);
        founders
    }

    /// Whether the present nodes could begin the cluster with the numbers that they have.
    pub(crate) fn has_all_founders(&self) -> bool {
        (1..=self.founders).all(|number| self.nodes.iter().any(|it| it.number == number))
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().chain(&self.removed)
    }

    /// The variables that the file chooses for a node. An empty value takes a default back.
    pub(crate) fn chosen(&self, node: &Node) -> Variables {
        let mut chosen = self.variables.0.clone();
        chosen.extend(node.variables.0.clone());
        chosen.extend(self.settings.as_variables());
        chosen.extend(node.settings.as_variables());
        chosen
    }

    pub(crate) fn certificate_days(&self) -> u32 {
        self.certificate_days.unwrap_or(USUAL_DAYS)
    }

    pub(crate) fn proxies(&self) -> &[String] {
        &self.proxies
    }

    pub(crate) fn ports(&self) -> PortLayout {
        PortLayout::starting_at(self.first_port)
    }

    /// The port of the load balancer. It differs from that of the nodes, so both fit on a machine.
    pub(crate) fn proxy_port(&self) -> u16 {
        self.first_port + 1
    }

    pub(crate) fn is_sharded(&self) -> bool {
        self.partitions > 1
    }

    /// The replicas of each key among this many nodes. Four would survive no more than three do.
    pub(crate) fn replicas(&self, nodes: usize) -> usize {
        if nodes >= 5 && !self.is_sharded() { 5 } else { nodes.min(3) }
    }

    /// Checks that the files of each node can be written.
    pub(crate) fn check_numbers(&self) -> Result<(), String> {
        if let Some(node) = self.nodes.iter().find(|it| it.number == NO_NUMBER) {
            return Err(format!("{} has no number: run `driftless apply`", node.host.name()));
        }
        if self.founders == 0 || self.founders().len() != self.founders {
            return Err("it does not list all founders".to_owned());
        }
        Ok(())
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
        if self.first_port > PortLayout::HIGHEST_FIRST {
            return Err("first-port is too high".to_owned());
        }
        if !(1..=u32::from(SLOTS)).contains(&self.partitions) {
            return Err(format!("partitions must be 1 to {SLOTS}"));
        }
        if !(1..=authority::DAYS).contains(&self.certificate_days()) {
            return Err(format!("certificate-days must be 1 to {}", authority::DAYS));
        }
        self.secrets.check()?;
        self.settings.check_settings()?;
        self.variables.check_variables()?;
        self.ring.check_ring()?;
        self.nodes.iter().enumerate().try_for_each(|(at, node)| self.check_node(at, node))
    }

    fn check_node(&self, at: usize, node: &Node) -> Result<(), String> {
        if let Some(problem) = self.nodes[..at].iter().find_map(|it| node.host.conflict(&it.host)) {
            return Err(problem);
        }
        let number = node.number;
        if number != NO_NUMBER && self.all().filter(|it| it.number == number).count() > 1 {
            return Err(format!("two entries have the number {number}: a new node needs none"));
        }
        if node.zone.is_some() != self.nodes[0].zone.is_some() {
            return Err("either all nodes have a zone, or none".to_owned());
        }
        node.settings.check_settings()?;
        node.variables.check_variables()
    }
}

fn wrong(folder: &Folder, problem: &str) -> Failure {
    format!("{} has an error: {problem}", folder.path(FILE).display()).into()
}

/// Checks the name of a cluster or a zone.
pub(crate) fn label(text: &str) -> Result<String, String> {
    let is_plain = text.bytes().all(|it| it.is_ascii_alphanumeric() || b"._-".contains(&it));
    if is_plain && (1..=ZONE_BYTES).contains(&text.len()) {
        return Ok(text.to_owned());
    }
    Err(format!("a name has 1 to {ZONE_BYTES} letters, digits, dots, hyphens or underscores"))
}
