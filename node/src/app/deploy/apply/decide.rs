//! The pure half of `apply`: from the file and the facts to a list of steps, or to a refusal.
//!
//! [`amend`] completes the file. The caller renders all other files from the result, and [`steps`]
//! compares them with the machines.

mod absence;
mod adopt;
mod costs;
mod machine;
mod members;
mod order;
mod secrets;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

pub(super) use self::costs::{Cost, Harm};
pub(super) use self::machine::{LIVE, name_in_redis};
pub(super) use self::members::amend_offline;
pub(super) use self::order::steps;
use super::facts::{Build, Facts, Files, Stage};
use super::step::Step;
use crate::app::deploy::init::plan::{FILE, Node, Plan};
use crate::app::deploy::init::users::APPLICATION_USER;

/// The value of `--restore` that begins a cluster without keys.
const NO_BACKUP: &str = "none";

/// What the flags allow.
#[derive(Clone, Debug, Default)]
pub(super) struct Request {
    pub(super) remove: Vec<String>,
    pub(super) restore: Option<String>,
    pub(super) adoption: Option<Adoption>,
    /// The hosts whose maintenance begins, and those whose maintenance ends.
    pub(super) take_out: Vec<String>,
    pub(super) take_in: Vec<String>,
    pub(super) restarts: bool,
    pub(super) accepts_loss: bool,
    pub(super) allowed: Vec<Harm>,
    /// Whether this run has already tried to mend the cluster.
    pub(super) is_second_look: bool,
}

/// A `driftless redis-server` that becomes the first node.
#[derive(Clone, Debug)]
pub(super) struct Adoption {
    pub(super) host: String,
    /// Its data directory.
    pub(super) folder: String,
}

#[derive(Debug)]
pub(super) struct Amended {
    pub(super) plan: Plan,
    pub(super) situation: Situation,
    /// What the operator should know, such as each change of the file.
    pub(super) remarks: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Situation {
    /// How far the cluster has come when this run begins.
    stage: Stage,
    /// The backup from which it is or was begun.
    restored: Option<String>,
    /// The members that this run retires.
    leaving: Vec<Node>,
    /// The positions of the machines that it leaves alone.
    pub(super) away: BTreeSet<usize>,
}

#[derive(Debug, Default)]
pub(super) struct Decision {
    /// There are none if nothing can be done.
    pub(super) steps: Vec<Step>,
    pub(super) costs: Vec<Cost>,
    /// What is left for a later run.
    pub(super) waits: Vec<String>,
    /// The positions of the machines that it leaves alone.
    pub(super) away: BTreeSet<usize>,
    /// Those, and the ones whose nodes cannot catch up.
    pub(super) down: BTreeSet<usize>,
}

/// What the machines should have.
#[derive(Debug)]
pub(super) struct Wanted {
    /// In the order of the plan.
    pub(super) machines: Vec<WantedMachine>,
    pub(super) changes_folder: bool,
    /// Why some machines cannot take the program.
    pub(super) failures: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) struct WantedMachine {
    pub(super) files: Files,
    pub(super) program: Build,
}

/// Refuses what must not be done, and adds to the file what only the machines know.
pub(super) fn amend(given: &Plan, facts: &Facts, request: &Request) -> Result<Amended, String> {
    assert_eq!(given.nodes().len(), facts.machines.len(), "each node has its machine");
    absence::check_obstacles(given, facts, request)?;
    let mut plan = given.clone();
    members::adopt_server(&mut plan, facts, request)?;
    members::check_machines(&plan, facts)?;
    check_ancestry(&plan, facts)?;
    let mut amended = Amended { plan, situation: situation(facts, request)?, remarks: Vec::new() };
    members::amend(&mut amended, facts, request)?;
    absence::amend(&mut amended, facts, request)?;
    adopt::amend(&mut amended, facts)?;
    secrets::amend(&mut amended, facts)?;
    if let (Err(why), true) = (&facts.cluster, request.is_second_look) {
        return Err(format!("the nodes run, but the cluster does not answer you: {why}"));
    }
    Ok(amended)
}

impl Decision {
    /// Refuses a plan whose costs the operator has not allowed.
    pub(super) fn check_costs(&self, request: &Request) -> Result<(), String> {
        let harms: BTreeSet<_> = self.costs.iter().map(|it| it.harm).collect();
        if harms.iter().all(|it| request.allowed.contains(it)) {
            return Ok(());
        }
        let words: Vec<_> = harms.iter().map(Harm::to_string).collect();
        let words = words.join(",");
        Err(format!("nothing was changed. If you mean these costs, give --allow {words}"))
    }
}

/// The file must descend from the last run on the machines.
fn check_ancestry(plan: &Plan, facts: &Facts) -> Result<(), String> {
    let Some(record) = facts.record() else { return Ok(()) };
    let descends = match &record.lineage[..] {
        [] => record.revision <= plan.revision,
        lineage => lineage.iter().any(|it| plan.ancestry.contains(it)),
    };
    if !descends {
        let replying = facts.machines.iter().position(|it| it.record.as_ref() == Some(record));
        return Err(format!(
            "this {FILE} is an older copy: it does not descend from revision {} of the machines. \
             Use the newer folder, or get it with `driftless apply --dir NEW --recover {}`",
            record.revision,
            plan.nodes()[replying.unwrap_or_default()].ssh_name(),
        ));
    }
    let read = Plan::parse(&record.file, record.values.clone()).map(drop);
    read.map_err(|why| format!("a newer `driftless` has run on these machines, so use that: {why}"))
}

/// Decides whether a cluster may be begun. It is begun once, and again only for `--restore`.
fn situation(facts: &Facts, request: &Request) -> Result<Situation, String> {
    let record = facts.record();
    let recorded = record.map(|it| it.stage);
    let earlier = record.and_then(|it| it.restored.clone());
    let at = |stage, restored| {
        Ok(Situation { stage, restored, leaving: Vec::new(), away: BTreeSet::new() })
    };
    let is_restoring = recorded == Some(Stage::Restoring);
    match request.restore.as_deref() {
        Some(backup) if is_restoring || !facts.has_past() => {
            let stage = if backup == NO_BACKUP { Stage::Founding } else { Stage::Restoring };
            return at(stage, Some(backup.to_owned()));
        }
        Some(backup) if earlier.as_deref() != Some(backup) => {
            return Err(
                "--restore is for a total loss, but the cluster has data. To load a backup \
                        into it, use `driftless cli --load`"
                    .to_owned(),
            );
        }
        None if is_restoring => {
            let backup = earlier.unwrap_or_default();
            return Err(format!("a restore is unfinished: run this with --restore {backup}"));
        }
        _ => (),
    }
    // Without a record, `init --found` may have set the cluster up.
    let users = facts.cluster.as_ref().map(|it| &it.stored_passwords);
    let has_user = users.is_ok_and(|it| it.contains_key(APPLICATION_USER));
    let usual = if facts.is_marked || has_user { Stage::Serving } else { Stage::Founding };
    let stage = recorded.unwrap_or(usual);
    let is_interrupted_restore = stage == Stage::Founding && earlier.as_deref() == Some(NO_BACKUP);
    let has_existed = stage == Stage::Serving || facts.is_marked || earlier.is_some();
    if has_existed && !facts.has_past() && !request.remove.is_empty() {
        return Err(members::ALL_AT_ONCE.to_owned());
    }
    if has_existed && !facts.has_past() && !is_interrupted_restore {
        return Err("this cluster was founded before, but no machine has its data. Mount the \
                    volumes, or begin again with --restore BACKUP, or with --restore none"
            .to_owned());
    }
    if request.accepts_loss && stage != Stage::Serving {
        return Err("--accept-loss is for a cluster that has served".to_owned());
    }
    at(stage, earlier)
}
