//! Choices that were made before `apply` or beside it, and that move into the file.

use std::collections::{BTreeMap, BTreeSet};

use super::Amended;
use crate::app::connect::own_node::parse_variables;
use crate::app::deploy::apply::facts::Facts;
use crate::app::deploy::init::choices::{Variables, is_derived, row_of_variable};
use crate::app::deploy::init::machine::{self, NODES_WITH_BACKUPS, SETTINGS};
use crate::app::deploy::init::plan::{FILE, Node, Place, Plan};

pub(super) fn amend(amended: &mut Amended, facts: &Facts) -> Result<(), String> {
    if facts.record().is_none() {
        adopt_settings(amended, facts)?;
    }
    adopt_partitions(amended, facts)
}

/// Until `apply` has run, the manual lets operators edit the settings on the machines.
fn adopt_settings(
    Amended { plan, remarks, .. }: &mut Amended,
    facts: &Facts,
) -> Result<(), String> {
    let mut edits = BTreeMap::new();
    for (at, (node, machine)) in plan.nodes().iter().zip(&facts.machines).enumerate() {
        if machine.files.contains_key(SETTINGS) {
            edits.insert(at, edits_of(plan, node, &machine.variables()));
        }
    }
    let all: BTreeSet<_> = edits.values().flatten().collect();
    for (variable, value) in all {
        let editors = edits.iter().filter(|(_, edits)| edits.get(variable) == Some(value));
        let mut places: Vec<_> = editors.map(|(at, _)| Place::Node(*at)).collect();
        if places.len() == edits.len() && edits.len() > 1 {
            places = vec![Place::AllNodes];
        }
        let row = row_of_variable(variable);
        let table = if row.is_some() { "settings" } else { "variables" };
        let name = row.map_or(variable.as_str(), |row| row.name);
        for place in places {
            let owner = match place {
                Place::AllNodes => "all machines".to_owned(),
                Place::Node(at) => plan.nodes()[at].host.name().to_owned(),
            };
            let chosen = plan.choose(place, table, name, value);
            chosen.map_err(|problem| format!("in the settings of {owner}: {problem}"))?;
            remarks.push(format!("{FILE} takes over {name} from {owner}"));
        }
    }
    Ok(())
}

/// The variables in which a machine differs from the file, unless the file has chosen them. A
/// deleted one has an empty value.
fn edits_of(plan: &Plan, node: &Node, installed: &Variables) -> Variables {
    let usual = parse_variables(&machine::settings(plan, node));
    let mut edits = Variables::new();
    // Release 0.6 gave the other nodes no backups, so there nobody has deleted them.
    let had_all = node.number <= NODES_WITH_BACKUPS;
    let may_lack = |name: &String| !had_all && name.contains("BACKUP");
    edits.extend(usual.keys().filter(|it| !may_lack(it)).map(|it| (it.clone(), String::new())));
    // Of the two names of a setting, the one with the prefix wins.
    let by_prefix = |name: &&String| row_of_variable(name).is_some_and(|it| it.variable != *name);
    let plain = installed.keys().filter(|it| !by_prefix(it));
    for name in plain.chain(installed.keys().filter(by_prefix)) {
        let variable = row_of_variable(name).map_or(name.as_str(), |row| row.variable);
        edits.insert(variable.to_owned(), installed[name].clone());
    }
    let chosen = plan.chosen(node);
    edits.retain(|name, value| {
        let is_same = usual.get(name).map_or("", String::as_str) == value;
        !is_same && !chosen.contains_key(name) && !row_of_variable(name).is_some_and(is_derived)
    });
    edits
}

/// A resharding by `ring set` is too costly to take back unasked.
fn adopt_partitions(
    Amended { plan, remarks, .. }: &mut Amended,
    facts: &Facts,
) -> Result<(), String> {
    let Ok(cluster) = &facts.cluster else { return Ok(()) };
    let applied = facts.record().and_then(|it| it.ring.get("partitions"));
    let is_edited = applied.is_some_and(|it| *it != plan.partitions.to_string());
    if cluster.partitions != plan.partitions && !is_edited {
        plan.set_partitions(cluster.partitions)?;
        remarks.push(format!("{FILE} takes over the cluster's {} partitions", cluster.partitions));
    }
    Ok(())
}
