//! `init.toml`: the choices and secrets of a cluster. All other files follow from it.

mod edit;
mod sources;

use std::collections::BTreeMap;

use driftless::settings::PortLayout;
use driftless_core::placement::SLOTS;
use driftless_core::ring::ZONE_BYTES;
use serde::Deserialize;

use self::sources::{Sources, WrittenSecrets};
use super::authority;
use super::certificates::Tls;
use super::choices::{Choices, Variables, check_meaning};
use super::folder::{Access, Folder};
use super::host::{self, Host};
use super::secrets::{Kind, Secrets};
use super::users::{self, APPLICATION_USER};
use crate::app::process::Failure;

pub(crate) use edit::{Beginning, Place};
pub(crate) use sources::Values;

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
    /// The values of the sources that it names.
    #[serde(skip)]
    pub(crate) values: Values,
    pub(crate) cluster: String,
    /// Tells this folder from another one with the same name of the cluster.
    pub(crate) id: String,
    /// Counts the runs of `apply` that have changed anything.
    #[serde(default)]
    pub(crate) revision: u64,
    /// The random names of its last runs, from one that the machines have seen.
    #[serde(default)]
    pub(crate) ancestry: Vec<String>,
    /// The only release that `apply` installs.
    pub(crate) version: Option<String>,
    pub(crate) partitions: u32,
    first_port: u16,
    /// The number of nodes that begin the cluster.
    founders: usize,
    proxies: Vec<String>,
    certificate_days: Option<u32>,
    #[serde(rename = "secrets")]
    written_secrets: WrittenSecrets,
    #[serde(skip)]
    pub(crate) secrets: Secrets,
    /// The further rules of each user.
    #[serde(default)]
    pub(crate) users: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) tls: Tls,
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
    /// The name of its machine for `ssh`, if that is not its host.
    pub(crate) ssh: Option<String>,
    /// Whether its node stays stopped.
    #[serde(default)]
    pub(crate) maintenance: bool,
    #[serde(default)]
    settings: Choices,
    #[serde(default)]
    variables: Choices,
}

impl Node {
    pub(crate) fn new(number: usize, host: Host, zone: Option<String>) -> Self {
        let [settings, variables] = Default::default();
        Self { number, host, zone, ssh: None, maintenance: false, settings, variables }
    }

    pub(crate) fn ssh_name(&self) -> &str {
        self.ssh.as_deref().unwrap_or(self.host.name())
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
        let sources = Sources { values: Values::new(), folder: Some(folder.root()) };
        let plan = Self::resolve(&text, sources).and_then(Self::edited);
        plan.map_err(|problem| wrong(folder, &problem))
    }

    /// The further checks of a file that is to be applied. One that was applied needs none.
    pub(crate) fn edited(self) -> Result<Self, String> {
        if self.nodes.is_empty() {
            return Err("it has no [[nodes]]".to_owned());
        }
        self.nodes.iter().try_for_each(|node| check_meaning(&self.chosen(node)))?;
        Ok(self)
    }

    /// Reads a text whose sources have these values.
    pub(crate) fn parse(text: &str, values: Values) -> Result<Self, String> {
        Self::resolve(text, Sources { values, folder: None })
    }

    fn resolve(text: &str, mut sources: Sources<'_>) -> Result<Self, String> {
        // The whole error would quote a line, which may have a secret.
        let mut plan: Self = toml::from_str(text).map_err(|error| {
            let at = error.span().map_or(0, |span| span.start);
            let line = 1 + text.bytes().take(at).filter(|it| *it == b'\n').count();
            let problem = match error.message() {
                it if it.ends_with("expected a string") => "put the value in double quotes",
                it => it,
            };
            format!("line {line}: {problem}")
        })?;
        plan.secrets = Secrets(sources.resolve(&plan.written_secrets.choices())?.0);
        plan.variables = sources.resolve(&plan.variables)?;
        for node in &mut plan.nodes {
            node.variables = sources.resolve(&node.variables)?;
        }
        plan.check()?;
        Ok(Self { text: text.to_owned(), values: sources.values, ..plan })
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

    pub(crate) fn position_of(&self, host: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.host.name() == host)
    }

    /// `app`, and the users of `[users]`.
    pub(crate) fn application_users(&self) -> impl Iterator<Item = &str> {
        let others = self.users.keys().map(String::as_str).filter(|it| *it != APPLICATION_USER);
        [APPLICATION_USER].into_iter().chain(others)
    }

    /// The values of all its secrets and variables.
    pub(crate) fn secret_values(&self) -> Vec<&str> {
        let variables = self.nodes.iter().map(|it| &it.variables).chain([&self.variables]);
        let tables = variables.map(|it| &it.0).chain([&self.secrets.0]);
        tables.flat_map(BTreeMap::values).map(String::as_str).collect()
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
        self.users.iter().try_for_each(|(name, rules)| users::check(name, rules))?;
        let kinds = Kind::USUAL.into_iter().chain(self.application_users().map(Kind::User));
        self.secrets.check(&kinds.collect::<Vec<_>>())?;
        self.all().try_for_each(|node| host::ssh_name(node.ssh_name()).map(drop))?;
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
