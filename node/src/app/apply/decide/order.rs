//! The order of the steps: passwords, nodes that are down or new, the ring, removals, restarts.
//!
//! New machines join before old ones leave, and old ones leave before any restart. So each restart
//! finds all other members running.

use std::collections::BTreeMap;

use super::machine::Needs;
use super::secrets::{Passwords, revoking};
use super::{Situation, Wanted};
use crate::app::apply::facts::{Facts, Health, Record, Stage};
use crate::app::apply::step::{Afterwards, Installation, Step, Target};
use crate::app::init::authority::{NODE_CERTIFICATE, NODE_KEY, TRUSTED};
use crate::app::init::plan::Plan;
use crate::app::init::secrets::Kind;

const PARTITIONS: &str = "partitions";

/// The steps that make the machines match. There are none if they do.
pub(in crate::app::apply) fn steps(
    plan: &Plan,
    situation: &Situation,
    facts: &Facts,
    wanted: &Wanted,
    remarks: &mut Vec<String>,
) -> Result<Vec<Step>, String> {
    let mut order = Order::new(plan, situation, facts, wanted)?;
    if facts.has_past() && facts.cluster.is_err() {
        return Ok(order.mend());
    }
    let mut passwords = Vec::new();
    if let Ok(cluster) = &facts.cluster {
        passwords.push(Passwords::of(Kind::Password, &plan.secrets, facts, cluster));
        if situation.stage == Stage::Serving {
            passwords.push(Passwords::of(Kind::ApplicationPassword, &plan.secrets, facts, cluster));
        }
    }
    remarks.extend(passwords.iter().filter_map(|it| it.remark.clone()));
    let grants: Vec<_> = passwords.iter().filter_map(|it| it.grant.clone()).collect();
    order.steps.extend(passwords.iter().filter_map(|it| it.revoke.clone()));
    order.introduce_authorities();
    order.change_running_nodes();
    order.start_missing_nodes();
    order.begin_cluster();
    order.change_ring()?;
    order.retire();
    order.restart(remarks);
    order.steps.extend(passwords.iter().filter_map(|it| it.follow.clone()));
    order.back_up();
    Ok(order.finish(grants, wanted.changes_folder))
}

struct Order<'a> {
    plan: &'a Plan,
    situation: &'a Situation,
    facts: &'a Facts,
    /// In the order of the plan.
    needs: Vec<Needs>,
    /// The record while this run is unfinished.
    begun: Record,
    steps: Vec<Step>,
}

impl<'a> Order<'a> {
    fn new(
        plan: &'a Plan,
        situation: &'a Situation,
        facts: &'a Facts,
        wanted: &Wanted,
    ) -> Result<Self, String> {
        let mut needs = Vec::new();
        for (at, node) in plan.nodes().iter().enumerate() {
            let target = Target { at, host: node.host.name().to_owned() };
            needs.push(Needs::of(target, &facts.machines[at], &wanted.machines[at])?);
        }
        let of_founding = BTreeMap::from([(PARTITIONS.to_owned(), plan.partitions.to_string())]);
        let earlier = facts.record().filter(|_| facts.has_past());
        let begun = Record {
            stage: situation.stage,
            restored: situation.restored.clone(),
            revoking: revoking(&plan.secrets, facts),
            ring: earlier.map_or(of_founding, |it| it.ring.clone()),
            ..Record::default()
        };
        Ok(Self { plan, situation, facts, needs, begun, steps: Vec::new() })
    }

    /// Brings a cluster back that does not answer. It restarts no node that serves.
    fn mend(mut self) -> Vec<Step> {
        self.steps.push(Step::WriteFolder);
        self.introduce_authorities();
        for at in self.positions(true) {
            // Its certificate may have ended.
            self.install_early(at, NODE_CERTIFICATE);
        }
        self.start_missing_nodes();
        self.steps.push(Step::LookAgain);
        self.steps
    }

    /// All nodes must trust a new authority before any shows a certificate of it.
    fn introduce_authorities(&mut self) {
        for at in self.positions(true) {
            self.install_early(at, TRUSTED);
        }
    }

    /// Installs one file ahead of the others.
    fn install_early(&mut self, at: usize, file: &'static str) {
        let Some(rest) = &mut self.needs[at].installation else { return };
        let has_new_key = rest.files.contains(&NODE_KEY);
        if !rest.files.contains(&file) || (file == NODE_CERTIFICATE && has_new_key) {
            return;
        }
        rest.files.retain(|it| *it != file);
        self.steps.push(Step::Install(Installation {
            target: rest.target.clone(),
            files: vec![file],
            has_program: false,
            then: Afterwards::Reload,
            changes: Vec::new(),
        }));
        self.needs[at].installation.take_if(|it| it.files.is_empty() && !it.has_program);
    }

    fn change_running_nodes(&mut self) {
        for at in self.positions(true) {
            let Needs { target, tunings, start, .. } = &self.needs[at];
            // Also before a restart, after which a node takes a `CONFIG SET` from the others.
            if !tunings.is_empty() {
                self.steps.push(Step::Tune { target: target.clone(), settings: tunings.clone() });
            }
            if !*start {
                self.install(at);
            }
        }
    }

    /// A node that does not serve cannot take a majority away, so all of them start at once.
    fn start_missing_nodes(&mut self) {
        for at in self.positions(false) {
            self.install(at);
            if self.needs[at].start {
                self.steps.push(Step::Start(self.needs[at].target.clone()));
            }
        }
        if !self.facts.has_past() {
            self.steps.push(Step::Found);
        }
        for (needs, machine) in self.needs.iter().zip(&self.facts.machines) {
            let health = machine.process.as_ref().map(|it| it.health);
            // Its restart may be what a node needs to catch up.
            let restarts = health == Some(Health::Ready) && needs.start;
            if health != Some(Health::CaughtUp) && !restarts {
                self.steps.push(Step::Await(needs.target.clone()));
            }
        }
    }

    fn begin_cluster(&mut self) {
        if self.situation.stage == Stage::Restoring {
            let backup = self.situation.restored.clone().expect("a restore has its backup");
            self.steps.push(Step::Load { backup });
            // Once applications can write, no later run may load the backup over their keys.
            self.steps.push(Step::Record(Record { stage: Stage::Founding, ..self.begun.clone() }));
        }
        if self.situation.stage != Stage::Serving {
            self.steps.push(Step::SetUp);
        }
    }

    fn change_ring(&mut self) -> Result<(), String> {
        let cluster = self.facts.cluster.as_ref().ok();
        let mut changes = Vec::new();
        for (name, value) in &self.plan.ring.0 {
            let live = cluster.and_then(|it| it.numbers.get(name));
            let has_drifted = live.zip(value.parse::<u64>().ok()).is_some_and(|it| *it.0 != it.1);
            if has_drifted || self.begun.ring.get(name) != Some(value) {
                changes.push((name.as_str(), value.clone()));
            }
        }
        if cluster.is_some_and(|it| it.partitions != self.plan.partitions) {
            if !self.positions(false).is_empty() || !self.situation.leaving.is_empty() {
                return Err("change `partitions` in a run of its own, while all nodes serve".into());
            }
            changes.push((PARTITIONS, self.plan.partitions.to_string()));
        }
        let is_new = |number| self.facts.member(number).is_none();
        let has_joins = cluster.is_some() && self.plan.nodes().iter().any(|it| is_new(it.number));
        let settles = has_joins || !changes.is_empty();
        let step = |(name, value): (&str, String)| Step::SetRing { name: name.to_owned(), value };
        self.steps.extend(changes.into_iter().map(step));
        // A removal waits by itself, and a dead node may keep the ring from settling until then.
        if settles && self.situation.leaving.is_empty() {
            self.steps.push(Step::Settle);
        }
        Ok(())
    }

    fn retire(&mut self) {
        let mut leaving: Vec<_> = self.situation.leaving.iter().collect();
        // While a replica is dead, no other one should go.
        leaving.sort_by_key(|node| self.facts.member(node.number).is_some_and(|it| it.is_heard));
        for node in leaving {
            let host = node.host.name().to_owned();
            let can_stop = !self.facts.silent.contains(&host);
            self.steps.push(Step::Retire { number: node.number, host, can_stop });
        }
        for host in &self.facts.enabled {
            if self.situation.leaving.iter().all(|it| it.host.name() != host) {
                self.steps.push(Step::Disable { host: host.clone() });
            }
        }
    }

    fn restart(&mut self, remarks: &mut Vec<String>) {
        let mut restarted = self.positions(true);
        restarted.retain(|at| self.needs[*at].start);
        // The others wait for a node that is behind, so that one goes first.
        restarted.sort_by_key(|at| self.facts.machines[*at].ready().map(|it| it.health));
        if !restarted.is_empty() && self.facts.cluster.as_ref().is_ok_and(|it| it.factor < 3) {
            remarks.push("with fewer than three replicas, clients wait during a restart".into());
        }
        for at in restarted {
            self.install(at);
            self.steps.push(Step::Restart(self.needs[at].target.clone()));
        }
    }

    fn back_up(&mut self) {
        let is_new = self.situation.stage != Stage::Serving;
        let due = self.needs.iter().filter(|it| it.backup || (is_new && it.has_backups));
        self.steps.extend(due.map(|it| Step::Backup(it.target.clone())));
    }

    /// Puts the steps between the records of this run.
    fn finish(self, grants: Vec<Step>, changes_folder: bool) -> Vec<Step> {
        let mut ring = self.plan.ring.0.clone();
        ring.insert(PARTITIONS.to_owned(), self.plan.partitions.to_string());
        let ended =
            Record { stage: Stage::Serving, revoking: Vec::new(), ring, ..self.begun.clone() };
        let file = self.plan.text().to_owned();
        let current = Record { revision: self.plan.revision, file, ..ended.clone() };
        let is_recorded = self.facts.machines.iter().all(|it| it.record.as_ref() == Some(&current));
        let is_marked = self.facts.is_marked;
        if grants.is_empty() && self.steps.is_empty() && is_recorded && is_marked && !changes_folder
        {
            return Vec::new();
        }
        // No file names a password before it works, and the record says that its secrets do.
        let mut steps = grants;
        steps.push(Step::WriteFolder);
        let is_short = self.steps.is_empty() || self.begun == ended;
        steps.push(Step::Record(if self.steps.is_empty() { ended.clone() } else { self.begun }));
        steps.extend(self.steps);
        steps.extend((!is_marked).then_some(Step::Mark));
        steps.extend((!is_short).then_some(Step::Record(ended)));
        steps
    }

    fn install(&mut self, at: usize) {
        self.steps.extend(self.needs[at].installation.take().map(Step::Install));
    }

    /// The positions of the nodes that serve, or of those that do not.
    fn positions(&self, serves: bool) -> Vec<usize> {
        let all = 0..self.needs.len();
        all.filter(|at| self.facts.machines[*at].ready().is_some() == serves).collect()
    }
}
