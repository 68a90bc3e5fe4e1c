//! Machines that a run leaves alone, and whether enough others remain.

use super::{Amended, Request};
use crate::app::deploy::apply::facts::{Facts, Machine, Obstacle, Stage};
use crate::app::deploy::init::plan::{FILE, Plan};

const RECOVERY: &str = "If their data is lost for good, give each of those nodes an empty machine, \
    and run `driftless apply --accept-loss`";

/// Refuses a run without some machine, unless that is a member of a cluster which goes on.
pub(super) fn check_obstacles(plan: &Plan, facts: &Facts, request: &Request) -> Result<(), String> {
    let mut problems = Vec::new();
    let mut are_members = facts.has_past();
    for (node, machine) in plan.nodes().iter().zip(&facts.machines) {
        let Some(Obstacle::Silent(problem) | Obstacle::Volume(problem)) = &machine.obstacle else {
            continue;
        };
        problems.push(problem.as_str());
        are_members &= facts.folders.iter().any(|it| it.host.name() == node.host.name());
        are_members &= facts.cluster.is_err() || facts.member(node.number).is_some();
    }
    let said = problems.join("; ");
    let is_begun = facts.record().is_none_or(|it| it.stage == Stage::Serving);
    if problems.is_empty() {
        Ok(())
    } else if !are_members || !is_begun {
        Err(said)
    } else if request.accepts_loss {
        Err(format!(
            "{said}. --accept-loss needs a machine for each node. For one that is gone, put another \
             host into its entry in {FILE}, and keep its number"
        ))
    } else if 2 * problems.len() < plan.nodes().len() {
        Ok(())
    } else if facts.cluster.is_ok() || !facts.machines.iter().any(Machine::is_silent) {
        Err(format!("{said}. A run needs most of the machines"))
    } else {
        Err(format!(
            "{said}. No majority is left, so nothing was changed. Bring them back. {RECOVERY}"
        ))
    }
}

pub(super) fn amend(amended: &mut Amended, facts: &Facts, request: &Request) -> Result<(), String> {
    let Amended { plan, situation, .. } = amended;
    for (hosts, is_out) in [(&request.take_out, true), (&request.take_in, false)] {
        for host in hosts {
            let at = plan.position_of(host).ok_or_else(|| format!("{FILE} has no host {host}"))?;
            plan.set_maintenance(at, is_out)?;
        }
    }
    for (at, (node, machine)) in plan.nodes().iter().zip(&facts.machines).enumerate() {
        if node.maintenance || machine.obstacle.is_some() {
            situation.away.insert(at);
        }
    }
    let has_maintenance = plan.nodes().iter().any(|it| it.maintenance);
    if has_maintenance && (situation.stage != Stage::Serving || request.accepts_loss) {
        return Err("this needs all nodes: end the maintenance with --take-in".to_owned());
    }
    if has_maintenance && 2 * situation.away.len() >= plan.nodes().len() {
        return Err("no majority would be left beside the machines in maintenance".to_owned());
    }
    if situation.stage == Stage::Serving && facts.cluster.is_err() && !request.accepts_loss {
        check_disks(plan, facts)?;
    }
    Ok(())
}

/// Empty nodes would wait for a majority in vain.
fn check_disks(plan: &Plan, facts: &Facts) -> Result<(), String> {
    let mut lost = Vec::new();
    let mut is_any_empty = false;
    for (node, machine) in plan.nodes().iter().zip(&facts.machines) {
        let was_member = facts.folders.iter().any(|it| it.number == node.number);
        if was_member && !machine.data.as_ref().is_some_and(|it| it.has_past) {
            lost.push(node.host.name());
            is_any_empty |= machine.obstacle.is_none();
        }
    }
    let chosen = plan.ring.0.get("factor").and_then(|it| it.parse().ok());
    let factor: usize = chosen.unwrap_or(plan.replicas(plan.nodes().len()));
    // Of a pair, one replica is enough.
    if is_any_empty && lost.len() >= factor.div_ceil(2).max(2) {
        return Err(format!(
            "no majority is left without the data of {}, so nothing was changed. Bring back their \
             volumes. {RECOVERY}",
            lost.join(" and ")
        ));
    }
    Ok(())
}
