//! The cluster that `cluster start` is to run: a new one, or the existing one with the changes that
//! its flags ask for.

use std::path::Path;

use driftless::settings::{Flags, PortLayout, Settings, Value as _, find};

use super::{Start, memory_share, note_removals};
use crate::app::connect::local_cluster::{LocalCluster, LocalNode};
use crate::app::connect::older;
use crate::app::process::Failure;

/// The port of the first node of a new cluster.
const FIRST_PORT: u16 = 6379;

/// The cluster in `dir`, in a format that its nodes can open, or else a new one.
pub(super) fn find_or_plan(wanted: &Start, dir: &Path) -> Result<LocalCluster, Failure> {
    let before = LocalCluster::read(dir)?;
    older::mention_others(dir, before.is_none());
    let mut cluster = match before {
        Some(mut before) => {
            note_removals(&mut before, dir);
            // The nodes inherit the variable, and judge its value.
            if crate::app::process::arguments::variable_in_use(find("rejoin").variable).is_some() {
                before.nodes.iter_mut().for_each(|node| node.removed = false);
            }
            agree(before, wanted, dir)?
        }
        None => plan(wanted, dir)?,
    };
    // All nodes need the same amount, and running ones cannot give any back.
    if !cluster.nodes.iter().any(LocalNode::is_running) {
        cluster.memory_share = memory_share(cluster.members().count());
    }
    cluster.check_ports()?;
    older::migrate(&cluster)?;
    Ok(cluster)
}

fn plan(wanted: &Start, dir: &Path) -> Result<LocalCluster, Failure> {
    let (older_nodes, older) = older::nodes_in(dir).map(|(count, it)| (count, it.shared)).unzip();
    let nodes = wanted.nodes.or(older_nodes).unwrap_or(3);
    let planned = plan_nodes(nodes, wanted.first_port.unwrap_or(FIRST_PORT), dir)?;
    // Each node checks the same, but only after files were created.
    let settings = Settings::check(&Flags {
        total_nodes: Some(nodes),
        replication_factor: wanted.replication_factor,
        partitions: older.as_ref().map(|it| it.partitions).or(wanted.partitions),
        engines: older.map(|it| it.engines).or(wanted.engines),
        fsync: wanted.fsync,
        eventual: wanted.eventual,
        ..Flags::default()
    })?;
    Ok(LocalCluster {
        replication_factor: settings.shared.replication_factor,
        partitions: settings.shared.partitions,
        engines: settings.shared.engines,
        eventual: wanted.eventual.unwrap_or_default(),
        fsync: settings.own.fsync.show(),
        ordered_keyspaces: wanted.ordered_keyspaces.map(|it| it.show()),
        tls: wanted.tls.absolute()?,
        founders: nodes,
        primary: wanted.primary,
        variables: Vec::new(),
        memory_share: None,
        nodes: planned,
    })
}

/// The ports and directories of all nodes.
fn plan_nodes(nodes: u32, first_port: u16, dir: &Path) -> Result<Vec<LocalNode>, Failure> {
    let highest = PortLayout::HIGHEST_FIRST;
    let max = u32::from(u16::MAX - PortLayout::starting_at(first_port.min(highest)).gossip);
    if nodes == 0 || nodes > max || first_port > highest {
        let text =
            format!("setting nodes: {nodes} nodes do not fit into the ports from {first_port}");
        return Err(text.into());
    }
    // Later commands find the nodes from any folder.
    let dir = std::path::absolute(dir)?;
    let nodes = (1..=nodes).map(|node| {
        let ports = PortLayout::starting_at(first_port + (node - 1) as u16);
        let data_dir = dir.join(format!("node{node}"));
        LocalNode {
            node,
            pid: 0,
            port: ports.redis,
            gossip_port: ports.gossip,
            cluster_port: ports.cluster,
            lines_port: ports.lines,
            http_port: ports.http,
            grpc_port: ports.grpc,
            data_dir,
            removed: false,
        }
    });
    Ok(nodes.collect())
}

/// An existing cluster keeps the settings of its founding: given ones must be the same. It may get
/// more nodes.
fn agree(mut before: LocalCluster, wanted: &Start, dir: &Path) -> Result<LocalCluster, Failure> {
    let count = before.nodes.len();
    change(&mut before, wanted, dir)?;
    if let Some(nodes) = wanted.nodes.filter(|nodes| *nodes as usize > count) {
        let first_port = before.nodes.first().map_or(FIRST_PORT, |node| node.port);
        before.nodes.extend(plan_nodes(nodes, first_port, dir)?.split_off(count));
    }
    let differences = [
        ("nodes", before.nodes.len() as u32, wanted.nodes),
        ("replication-factor", before.replication_factor, wanted.replication_factor),
        ("partitions", before.partitions, wanted.partitions),
    ];
    for (name, before, wanted) in differences {
        if let Some(wanted) = wanted.filter(|wanted| *wanted != before) {
            let text =
                format!("setting {name}: the cluster in this data-dir has {before}, not {wanted}");
            return Err(format!("{text}: use {before}, or choose another --data-dir").into());
        }
    }
    if let Some(given) = wanted.eventual.filter(|given| *given != before.eventual) {
        let first = given.0.iter().find(|keyspace| !before.eventual.0.has(*keyspace));
        eprintln!(
            "ignores eventual = {}, because the cluster exists: use `driftless ring set kind.{} eventual`",
            given.show(),
            first.map_or_else(|| "N".to_owned(), |keyspace| keyspace.0.to_string())
        );
    }
    Ok(before)
}

/// Takes over the settings that nodes read at their start. While nodes run, other engines or TLS
/// files are an error, and any other change is ignored with a warning.
fn change(cluster: &mut LocalCluster, wanted: &Start, dir: &Path) -> Result<(), Failure> {
    let runs = cluster.nodes.iter().any(LocalNode::is_running);
    let allow = |name: &str| {
        if runs {
            Err(format!("setting {name}: stop the cluster before you change it"))
        } else {
            Ok(())
        }
    };
    let allow_or_warn = |name: &str| {
        if runs {
            eprintln!("ignores {name}, because nodes run: stop the cluster to change it");
        }
        !runs
    };
    if let Some(engines) = wanted.engines.filter(|engines| *engines != cluster.engines) {
        allow("engines")?;
        cluster.engines = engines;
    }
    if let Some(fsync) = wanted.fsync.map(|it| it.show()).filter(|it| *it != cluster.fsync)
        && allow_or_warn("fsync")
    {
        cluster.fsync = fsync;
    }
    let ordered = wanted.ordered_keyspaces.map(|it| it.show());
    if ordered.is_some()
        && ordered != cluster.ordered_keyspaces
        && allow_or_warn("ordered-keyspaces")
    {
        cluster.ordered_keyspaces = ordered;
    }
    let mut tls = wanted.tls.absolute()?;
    // A flag that is left out does not open the listeners.
    tls.tls_clients = tls.tls_clients.or_else(|| cluster.tls.tls_clients.clone());
    if tls.tls_cert.is_some() && tls != cluster.tls {
        allow("tls-cert")?;
        cluster.tls = tls;
    }
    let first_port = cluster.nodes.first().map(|node| node.port);
    if let Some(port) = wanted.first_port.filter(|port| Some(*port) != first_port)
        && allow_or_warn("first-port")
    {
        let moved = plan_nodes(cluster.nodes.len() as u32, port, dir)?;
        for (node, moved) in cluster.nodes.iter_mut().zip(moved) {
            *node = LocalNode { data_dir: node.data_dir.clone(), removed: node.removed, ..moved };
        }
    }
    if wanted.primary && !cluster.primary && runs {
        eprintln!("ignores primary for the nodes that run: stop the cluster to change it");
    }
    cluster.primary |= wanted.primary;
    Ok(())
}
