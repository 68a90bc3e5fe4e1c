//! The files for one machine, apart from its certificates.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use driftless::settings::find;

use super::authority::{NODE_CERTIFICATE, NODE_KEY, TRUSTED};
use super::choices::{Variables, is_derived, row_of_variable};
use super::folder::{Access, Folder};
use super::host::Host;
use super::plan::{Node, Plan};
use super::secrets::Kind;
use crate::app::connect::own_node::parse_variables;
use crate::app::process::Failure;

pub(crate) const SETTINGS: &str = "driftless.env";
pub(crate) const UNIT: &str = "driftless.service";
pub(crate) const ORIGIN: &str = "origin";
const UNIT_TEXT: &str = include_str!("../../../../packaging/driftless.service");
const INSTALLER: &str = include_str!("../../../../packaging/install.sh");
/// Each backup has the keys of the whole cluster, so further nodes write none by default.
pub(crate) const NODES_WITH_BACKUPS: usize = 3;

/// The node that a folder or a machine is for.
#[derive(Clone, Debug)]
pub(crate) struct Origin {
    pub(crate) number: usize,
    pub(crate) cluster: String,
    pub(crate) id: String,
    pub(crate) host: Host,
}

impl Origin {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let words: Vec<_> = text.split_whitespace().collect();
        let ["node", number, "of", cluster, id, "on", host] = words[..] else { return None };
        Some(Self {
            number: number.parse().ok()?,
            cluster: cluster.to_owned(),
            id: id.trim_matches(['(', ')']).to_owned(),
            host: Host::parse(host).ok()?,
        })
    }

    pub(crate) fn text(plan: &Plan, node: &Node) -> String {
        let Plan { cluster, id, .. } = plan;
        format!("node {} of {cluster} ({id}) on {}\n", node.number, node.host.name())
    }
}

/// The name of a file of a node, in the folder of the cluster.
pub(crate) fn file_of(node: &Node, name: &str) -> String {
    format!("{}/{name}", node.host.folder())
}

/// Brings the files up to date. Until `apply` has run, the operator's edits of them stay.
pub(crate) fn write(folder: &mut Folder, plan: &Plan, node: &Node) -> Result<(), Failure> {
    let name = file_of(node, SETTINGS);
    let keeps_edits = !folder.is_applied();
    let earlier = folder.read(&name)?.filter(|_| keeps_edits).map(|it| parse_variables(&it));
    let text = match &earlier {
        Some(earlier) => settings_with_edits(plan, node, earlier),
        None => settings(plan, node),
    };
    if earlier != Some(parse_variables(&text)) {
        folder.put(&name, text, Access::Owner)?;
    }
    if !keeps_edits || !folder.has(&file_of(node, UNIT)) {
        folder.put(&file_of(node, UNIT), UNIT_TEXT.to_owned(), Access::Anybody)?;
    }
    folder.put(&file_of(node, "install.sh"), INSTALLER.to_owned(), Access::Anybody)?;
    folder.put(&file_of(node, ORIGIN), Origin::text(plan, node), Access::Anybody)
}

/// The text of `driftless.env`.
pub(crate) fn settings(plan: &Plan, node: &Node) -> String {
    render(plan, node, plan.chosen(node))
}

fn settings_with_edits(plan: &Plan, node: &Node, earlier: &Variables) -> String {
    let usual = parse_variables(&settings(plan, node));
    let mut chosen = earlier.clone();
    chosen.retain(|name, _| !row_of_variable(name).is_some_and(is_derived));
    chosen.retain(|name, value| usual.get(name) != Some(value));
    chosen.extend(plan.chosen(node));
    render(plan, node, chosen)
}

fn render(plan: &Plan, node: &Node, chosen: Variables) -> String {
    let mut file = File { lines: Vec::new(), chosen };
    file.explain("Settings for driftless.service. `driftless apply` writes them from init.toml.");
    file.set("node-num", &node.number);
    file.set("cluster", &plan.cluster);
    file.set("total-nodes", &plan.founders().len());
    // A node that joins takes these from the cluster, where they may have changed.
    if node.number <= plan.founders().len() {
        // Up to three is the default, which follows the number of nodes.
        let replicas = plan.replicas(plan.founders().len());
        if replicas > 3 {
            file.set("replication-factor", &replicas);
        }
        file.set("partitions", &plan.partitions);
        let zones: Vec<_> =
            plan.founders().into_iter().filter_map(|it| it.zone.as_deref()).collect();
        file.set("zones", &zones.join(","));
    }
    file.set("zone", &node.zone.as_deref().unwrap_or_default());
    file.explain("An empty data directory never begins a cluster by itself.");
    file.set("founding", &"explicit");
    network(&mut file, plan, node);
    security(&mut file, plan);
    backups(&mut file, plan, node);
    file.set("log", &"json");
    file.finish()
}

fn backups(file: &mut File, plan: &Plan, node: &Node) {
    let rank = plan.nodes().iter().filter(|it| it.number < node.number).count();
    let has_backups = match file.chosen.get(find("backup-dir").variable) {
        Some(place) => !place.is_empty(),
        None => rank < NODES_WITH_BACKUPS,
    };
    if has_backups {
        file.explain("Hourly backups.");
        file.set("backup-dir", &"/var/lib/driftless-backups");
        file.set("backup-keep-daily", &7);
    }
}

fn network(file: &mut File, plan: &Plan, node: &Node) {
    let host = &node.host;
    let ports = plan.ports();
    file.explain("All nodes have the same ports.");
    file.set("bind", &bind(plan, node));
    let address = host.address().map_or_default(|it| it.to_string());
    file.set("advertise", &address);
    if host.name() != address {
        file.set("advertise-name", &host.name());
    }
    let others = plan.nodes().iter().filter(|it| it.number != node.number);
    let peers: Vec<_> = others.map(|it| it.host.for_nodes(ports.gossip)).collect();
    file.set("peers", &peers.join(","));
    file.set("port", &ports.redis);
    file.set("cluster-port", &ports.cluster);
    file.set("lines-port", &ports.lines);
    file.set("http-port", &ports.http);
    file.set("grpc-port", &ports.grpc);
    file.set("gossip-port", &ports.gossip);
}

/// All interfaces, because behind NAT the address of a machine is none of its own. Loopback
/// addresses are those of several nodes on one machine.
fn bind(plan: &Plan, node: &Node) -> IpAddr {
    let has_ipv6 = plan.nodes().iter().filter_map(|it| it.host.address()).any(|it| it.is_ipv6());
    match node.host.address() {
        Some(address) if address.is_loopback() => address,
        _ if has_ipv6 => Ipv6Addr::UNSPECIFIED.into(),
        _ => Ipv4Addr::UNSPECIFIED.into(),
    }
}

fn security(file: &mut File, plan: &Plan) {
    file.explain("Only root may read this file.");
    for kind in Kind::USUAL {
        if let Some(setting) = kind.setting() {
            file.set(setting, &plan.secrets.current(kind));
        }
        if let Some(setting) = kind.previous_setting() {
            file.set(setting, &plan.secrets.previous(kind).unwrap_or_default());
        }
    }
    file.explain("The unit gives the node a copy of /etc/driftless/node.key.");
    file.set("tls-key", &format!("/run/credentials/driftless.service/{NODE_KEY}"));
    file.set("tls-cert", &format!("/etc/driftless/{NODE_CERTIFICATE}"));
    file.set("tls-ca", &format!("/etc/driftless/{TRUSTED}"));
    file.set("tls-doors", &true);
    file.set("tls-nodes", &true);
}

/// A file of variables, which systemd and a shell read alike.
struct File {
    lines: Vec<String>,
    /// The operator's choices that have no line yet.
    chosen: Variables,
}

impl File {
    /// Begins a paragraph with a comment.
    fn explain(&mut self, comment: &str) {
        if !self.lines.is_empty() {
            self.lines.push(String::new());
        }
        self.lines.push(format!("# {comment}"));
    }

    /// The operator's choice wins over `usual`.
    fn set(&mut self, setting: &str, usual: &impl ToString) {
        let variable = find(setting).variable;
        let value = self.chosen.remove(variable).unwrap_or_else(|| usual.to_string());
        self.assign(variable, value);
    }

    fn finish(mut self) -> String {
        if self.chosen.values().any(|value| !value.is_empty()) {
            self.explain("Further choices.");
        }
        for (variable, value) in std::mem::take(&mut self.chosen) {
            self.assign(&variable, value);
        }
        self.lines.join("\n") + "\n"
    }

    /// An empty value leaves the variable out.
    fn assign(&mut self, variable: &str, mut value: String) {
        if !value.bytes().all(|it| it.is_ascii_alphanumeric() || b"._-,:/[]".contains(&it)) {
            for special in ['\\', '"', '$', '`'] {
                value = value.replace(special, &format!("\\{special}"));
            }
            value = format!("\"{value}\"");
        }
        if !value.is_empty() {
            self.lines.push(format!("{variable}={value}"));
        }
    }
}
