//! Which machine is which node: numbers for new entries, and the removal of deleted ones.

use super::{Adoption, Amended, Request};
use crate::app::deploy::apply::facts::{Facts, Machine, Stage};
use crate::app::deploy::init::authority::{TRUSTED, overlap};
use crate::app::deploy::init::choices::setting_in;
use crate::app::deploy::init::machine::SETTINGS;
use crate::app::deploy::init::plan::{FILE, NO_NUMBER, Node, Plan};

pub(super) const ALL_AT_ONCE: &str = "none of the machines that would remain has data, and \
    applications know none: first add the new ones and reload HAProxy, then retire the old ones";
const GIVE_UP: &str = "To give that node up, stop it, and move /etc/driftless and the contents of \
                       /var/lib/private/driftless away";

/// Lets the node of a `redis-server` be the only founder. A repeated run finds it adopted.
pub(super) fn adopt_server(
    plan: &mut Plan,
    facts: &Facts,
    request: &Request,
) -> Result<(), String> {
    let Some(Adoption { host, folder }) = &request.adoption else { return Ok(()) };
    let at = plan.position_of(host).ok_or_else(|| format!("{FILE} has no host {host}"))?;
    let data = facts.machines[at].adoptee.as_ref().filter(|it| it.has_past && it.node == Some(1));
    let Some(cluster) = data.and_then(|it| it.cluster.as_ref()) else {
        return Err(format!(
            "{host} has no folder {folder} of `driftless redis-server`. If that server stores \
             nothing, first run `CONFIG SET appendonly yes` there"
        ));
    };
    if facts.is_marked || facts.machines.iter().any(|it| it.data.is_some()) {
        let is_adopted = plan.cluster == *cluster && facts.has_past();
        return is_adopted
            .then_some(())
            .ok_or("--adopt needs a new folder and new machines".into());
    }
    if plan.is_sharded() {
        return Err("adopt the server with `partitions = 1`, and raise that afterwards".to_owned());
    }
    plan.begin_with(at, cluster)
}

/// Refuses a machine that belongs to another cluster.
pub(super) fn check_machines(plan: &Plan, facts: &Facts) -> Result<(), String> {
    for (node, machine) in plan.nodes().iter().zip(&facts.machines) {
        let host = node.host.name();
        let has_foreign_files = match machine.origin() {
            Some(origin) => origin.id != plan.id,
            None => machine.files.contains_key(SETTINGS),
        };
        let cluster = machine.data.as_ref().and_then(|it| it.cluster.as_ref());
        if has_foreign_files || cluster.is_some_and(|it| *it != plan.cluster) {
            return Err(format!(
                "{host} has a node of another cluster than {} ({}). {GIVE_UP}",
                plan.cluster, plan.id
            ));
        }
        let trusted = machine.files.get(TRUSTED).filter(|_| machine.ready().is_some());
        if trusted.is_some_and(|it| !overlap(it, &facts.trusted)) {
            return Err(format!(
                "{host} trusts none of the authorities in {TRUSTED}, so clients would be locked \
                 out: add /etc/driftless/{TRUSTED} of that machine to the file"
            ));
        }
    }
    Ok(())
}

pub(super) fn amend(amended: &mut Amended, facts: &Facts, request: &Request) -> Result<(), String> {
    let Amended { plan, situation, remarks } = amended;
    let before: Vec<_> = plan.nodes().iter().map(|it| it.number).collect();
    let begins = situation.stage != Stage::Serving;
    if begins && facts.machines.iter().all(|it| it.data.is_none()) {
        plan.renumber()?;
    } else if !begins || facts.has_past() {
        note_deleted(plan, facts, request)?;
    }
    give_numbers(plan, facts)?;
    plan.check_numbers().map_err(|problem| format!("{FILE} has an error: {problem}"))?;
    for ((node, machine), before) in plan.nodes().iter().zip(&facts.machines).zip(before) {
        check_number(plan, node, machine, facts)?;
        if node.number != before {
            remarks.push(format!("{} becomes node {}", node.host.name(), node.number));
        }
    }
    situation.leaving = leaving(plan, facts, request)?;
    check_remaining(plan, facts, &situation.leaving)
}

/// The same without machines, for `--render`. It changes no number that a node may have data for.
pub(in crate::app::deploy::apply) fn amend_offline(
    mut plan: Plan,
    facts: &Facts,
) -> Result<Plan, String> {
    for node in deleted(&plan, facts) {
        plan.add_removed(&node)?;
    }
    give_numbers(&mut plan, facts)?;
    plan.check_numbers().map_err(|problem| format!("{FILE} has an error: {problem}"))?;
    Ok(plan)
}

/// The nodes that have a folder, but no entry.
fn deleted(plan: &Plan, facts: &Facts) -> Vec<Node> {
    let is_listed = |node: &Node| {
        let has_host = plan.nodes().iter().any(|it| it.host.name() == node.host.name());
        has_host || plan.all().any(|it| it.number == node.number)
    };
    facts.folders.iter().filter(|it| !is_listed(it)).cloned().collect()
}

fn note_deleted(plan: &mut Plan, facts: &Facts, request: &Request) -> Result<(), String> {
    for node in deleted(plan, facts) {
        let may_be_member = facts.cluster.is_err() || facts.member(node.number).is_some();
        if may_be_member {
            demand_flag(&node, request)?;
        }
        plan.add_removed(&node)?;
    }
    for (node, machine) in plan.nodes().iter().zip(&facts.machines) {
        let is_other = |it: &&Node| it.number == node.number && it.host.name() != node.host.name();
        let other = facts.folders.iter().find(is_other);
        let is_new = machine.data.is_none() && machine.origin().is_none();
        // After a loss, a new machine takes the number of one that is gone.
        if let Some(other) = other.filter(|_| is_new && !request.accepts_loss) {
            return Err(format!(
                "node {} is on {other}, not on {}. To replace that machine, delete the line \
                 `number` of the new one, and give --remove {other}. If most machines are lost, \
                 keep the number, and give --accept-loss",
                node.number,
                node.host.name(),
                other = other.host.name(),
            ));
        }
    }
    Ok(())
}

fn give_numbers(plan: &mut Plan, facts: &Facts) -> Result<(), String> {
    let members = facts.cluster.iter().flat_map(|it| &it.members);
    let above_members = members.map(|it| it.number + 1).max().unwrap_or(1);
    for at in 0..plan.nodes().len() {
        let node = &plan.nodes()[at];
        if node.number != NO_NUMBER {
            continue;
        }
        // The host has a folder already if the operator has deleted only its number.
        let own = facts.folders.iter().find(|it| it.host.name() == node.host.name());
        let own = own.map(|it| it.number).filter(|own| plan.all().all(|it| it.number != *own));
        plan.set_number(at, own.unwrap_or(plan.next_number().max(above_members)))?;
    }
    Ok(())
}

/// A node with data never gets another number.
fn check_number(plan: &Plan, node: &Node, machine: &Machine, facts: &Facts) -> Result<(), String> {
    let host = node.host.name();
    let members = facts.cluster.iter().flat_map(|it| &it.members);
    let is_removed = |number| {
        let is_out = members.clone().any(|it| it.number == number && it.is_removed);
        is_out || plan.removed().iter().any(|it| it.number == number)
    };
    match machine.data.as_ref().and_then(|it| it.node) {
        Some(number) if is_removed(number) => {
            Err(format!("{host} has the data of node {number}, which was removed. {GIVE_UP}"))
        }
        Some(number) if number != node.number => Err(format!(
            "{host} has the data of node {number}, not of node {}: give its entry that number. \
             {GIVE_UP}",
            node.number
        )),
        _ if is_removed(node.number) => Err(format!(
            "node {} was removed from the cluster: delete the entry of {host}",
            node.number
        )),
        _ => Ok(()),
    }
}

/// The members that the file does not list.
fn leaving(plan: &Plan, facts: &Facts, request: &Request) -> Result<Vec<Node>, String> {
    for host in &request.remove {
        if plan.nodes().iter().any(|it| it.host.name() == host) {
            return Err(format!("{FILE} still lists {host}: delete its [[nodes]] entry first"));
        }
        let is_removed = plan.removed().iter().any(|it| it.host.name() == host);
        if !is_removed && !facts.unretired.contains(host) {
            return Err(format!(
                "{FILE} knows no host {host}, and ssh finds no node of ours there"
            ));
        }
    }
    let mut leaving = Vec::new();
    for member in facts.cluster.iter().flat_map(|it| &it.members).filter(|it| !it.is_removed) {
        let number = member.number;
        if plan.nodes().iter().any(|it| it.number == number) {
            continue;
        }
        let Some(node) = plan.removed().iter().find(|it| it.number == number) else {
            return Err(format!(
                "node {number} is a member, but {FILE} does not list it: add an entry with that \
                 number, or take it out with `driftless ring drain` and `ring remove`"
            ));
        };
        demand_flag(node, request)?;
        let host = node.host.name();
        if member.is_heard && facts.silent.iter().any(|it| it == host) {
            return Err(format!("the node on {host} runs, but ssh cannot reach it to stop it"));
        }
        leaving.push(node.clone());
    }
    Ok(leaving)
}

fn demand_flag(node: &Node, request: &Request) -> Result<(), String> {
    let host = node.host.name();
    if request.remove.iter().any(|it| it == host) {
        return Ok(());
    }
    Err(format!(
        "{FILE} no longer lists {host}, which is node {}. To retire it, give --remove {host}",
        node.number
    ))
}

/// Refuses a removal that would lower the number of replicas.
fn check_remaining(plan: &Plan, facts: &Facts, leaving: &[Node]) -> Result<(), String> {
    let Ok(cluster) = &facts.cluster else { return Ok(()) };
    if leaving.is_empty() {
        return Ok(());
    }
    let holds_keys = |node: &&Node| setting_in(&plan.chosen(node), "role") != Some("gateway");
    let remaining = plan.nodes().iter().filter(holds_keys).count();
    let chosen = plan.ring.0.get("factor").and_then(|it| it.parse().ok());
    let factor = chosen.unwrap_or(cluster.factor);
    if remaining < factor {
        return Err(format!(
            "each key has {factor} replicas, but {remaining} nodes would remain: add a machine, or \
             set `factor = {remaining}` in the table [ring] of {FILE}"
        ));
    }
    Ok(())
}
