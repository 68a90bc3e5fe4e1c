//! The files for one machine, apart from its certificates.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use driftless::settings::find;

use super::authority::{NODE_CERTIFICATE, NODE_KEY, TRUSTED};
use super::folder::{Access, Folder};
use super::plan::{Node, Plan};
use crate::app::Failure;

const UNIT: &str = include_str!("../../../packaging/driftless.service");
const INSTALLER: &str = include_str!("../../../packaging/install.sh");
/// Each backup has the keys of the whole cluster, so further nodes write none.
const NODES_WITH_BACKUPS: usize = 3;

/// Writes the files that are missing. The operator may have edited the others.
pub(super) fn write(folder: &mut Folder, plan: &Plan, node: &Node) -> Result<(), Failure> {
    let Plan { cluster, id, .. } = plan;
    let origin = format!("node {} of {cluster} ({id}) on {}\n", node.number, node.host.name());
    for (name, text, access) in [
        ("driftless.env", settings(plan, node), Access::Owner),
        ("driftless.service", UNIT.to_owned(), Access::Anybody),
        ("install.sh", INSTALLER.to_owned(), Access::Anybody),
        ("origin", origin, Access::Anybody),
    ] {
        let name = format!("{}/{name}", node.host.folder());
        if !folder.has(&name)? {
            folder.put(&name, text, access)?;
        }
    }
    Ok(())
}

fn settings(plan: &Plan, node: &Node) -> String {
    let mut file = Variables::default();
    file.explain("Settings for driftless.service. `driftless config list` prints all names.");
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
    if node.number <= NODES_WITH_BACKUPS {
        file.explain("Hourly backups. Better than this disk: s3://BUCKET/FOLDER, with the usual");
        file.continue_with("AWS_ variables, or a volume at /var/lib/private/driftless-backups.");
        file.set("backup-dir", &"/var/lib/driftless-backups");
        file.set("backup-keep-daily", &7);
    }
    file.explain("On the cluster port, keyspace notifications work as in Redis Cluster.");
    file.set("cluster-pubsub", &"own");
    file.set("log", &"json");
    file.lines.join("\n") + "\n"
}

fn network(file: &mut Variables, plan: &Plan, node: &Node) {
    let host = &node.host;
    let ports = plan.ports();
    file.explain("All nodes have the same ports.");
    file.set("bind", &bind(plan, node));
    let address = host.address().map(|it| it.to_string()).unwrap_or_default();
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

fn security(file: &mut Variables, plan: &Plan) {
    file.explain("Only root may read this file.");
    file.set("password", &plan.secrets.password);
    file.set("cluster-secret", &plan.secrets.cluster_secret);
    file.set("metrics-token", &plan.secrets.metrics_token);
    file.explain("The unit gives the node a copy of /etc/driftless/node.key.");
    file.set("tls-key", &format!("/run/credentials/driftless.service/{NODE_KEY}"));
    file.set("tls-cert", &format!("/etc/driftless/{NODE_CERTIFICATE}"));
    file.set("tls-ca", &format!("/etc/driftless/{TRUSTED}"));
    file.set("tls-doors", &true);
    file.set("tls-nodes", &true);
}

/// A file of variables, which systemd and a shell read alike.
#[derive(Default)]
struct Variables {
    lines: Vec<String>,
}

impl Variables {
    /// Begins a paragraph with a comment.
    fn explain(&mut self, comment: &str) {
        if !self.lines.is_empty() {
            self.lines.push(String::new());
        }
        self.continue_with(comment);
    }

    fn continue_with(&mut self, comment: &str) {
        self.lines.push(format!("# {comment}"));
    }

    /// An empty value leaves the setting out.
    fn set(&mut self, setting: &str, value: &impl ToString) {
        let variable = find(setting).variable;
        let mut value = value.to_string();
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
