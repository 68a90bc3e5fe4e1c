//! A neighbour with the same name, settings and secret, which swaps an address with the cluster
//! under test as pods do. The workloads judge that cluster, and this file judges the neighbour.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use driftless_tests::cluster::{Cluster, free_port, until};
use driftless_tests::http::get;
use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::{Commands as _, cmd};

use super::Nodes;
use crate::Failure;
use crate::table::pause;

const FOUNDERS: usize = 3;
/// The only key of the neighbour.
const KEY: &str = "second-cluster";
/// A cluster calls a missing member several times in this period.
const CALLS: Duration = Duration::from_secs(2);

/// Founds the neighbour at the address of a stopped node. Then that node gets its address back,
/// while the neighbour still has it among its peers.
pub(super) fn swap_address(nodes: &mut Nodes, at: usize) -> Result<String, Failure> {
    nodes.stop(at)?;
    let heir = at % FOUNDERS;
    let others = [(at + 1) % FOUNDERS, (at + 2) % FOUNDERS];
    let mut second = Cluster::reserved(FOUNDERS);
    second.set_nodes_port(heir, nodes.nodes_address(at).port());
    second.set_founders(&nodes.founding_flags());
    (0..FOUNDERS).for_each(|at| second.set_program(at, nodes.program()));
    second.restart(heir);
    pause(CALLS);
    if second.has_ended(heir) || is_well(nodes.program(), &second, heir) {
        return Err("the cluster has stopped or captured a founder of its neighbour".into());
    }
    for at in others {
        second.restart(at);
    }
    until("the neighbour serves", || connect(&second.url(heir)).ok()?.set::<_, _, ()>(KEY, 1).ok());
    ring::settled(&second, 1);

    second.kill(heir);
    second.set_nodes_port(heir, free_port());
    nodes.start(&[at]);
    second.restart(heir);
    second.kill(others[0]);
    second.restart(others[0]);
    check(nodes.program(), nodes, &[], KEY)?;
    check(nodes.program(), &second, &[KEY], "*")?;
    Ok(format!("second cluster at the address of node {}", at + 1))
}

/// Waits until `status` is content at each node. Then that node must list the members of its own
/// cluster, and give a client exactly these keys for the pattern.
fn check(program: &Path, cluster: &Cluster, keys: &[&str], pattern: &str) -> Result<(), Failure> {
    for at in cluster.running() {
        until("status reports no problems", || is_well(program, cluster, at).then_some(()));
        let status = get(cluster.http_address(at), "/status").json();
        let listed = status["nodes"].as_array().into_iter().flatten().map(|it| it["port"].as_u64());
        if !listed.eq((0..cluster.len()).map(|at| Some(cluster.address(at).port().into()))) {
            return Err(format!("status lists other nodes than the members: {status}").into());
        }
        let found: Vec<String> = cmd("KEYS").arg(pattern).query(&mut connect(&cluster.url(at))?)?;
        if found != keys {
            return Err(format!("node {} has the keys {found:?}, not {keys:?}", at + 1).into());
        }
    }
    Ok(())
}

fn is_well(program: &Path, cluster: &Cluster, at: usize) -> bool {
    let port = cluster.address(at).port().to_string();
    Command::new(program).args(["status", "-p", &port]).output().is_ok_and(|it| it.status.success())
}
