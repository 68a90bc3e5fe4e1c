//! The order of the steps: passwords, nodes that are down or new, the ring, removals, restarts.
//!
//! New machines join before old ones leave, and old ones leave before any restart. So each restart
//! finds all other members running, apart from machines that are away. Whatever is not safe without
//! those waits for a later run.

use std::collections::{BTreeMap, BTreeSet};

use super::machine::Needs;
use super::secrets::{Passwords, defined_users, deleted_users, revoked, revoking};
use super::{Cost, Decision, Harm, Request, Situation, Wanted, costs};
use crate::app::connect::own_node::parse_variables;
use crate::app::deploy::apply::facts::{Facts, Health, Obstacle, Record, Revoked, Stage};
use crate::app::deploy::apply::step::{Afterwards, Installation, Step, Target};
use crate::app::deploy::init::authority::{NODE_CERTIFICATE, NODE_KEY, TRUSTED};
use crate::app::deploy::init::machine::SETTINGS;
use crate::app::deploy::init::plan::Plan;
use crate::app::deploy::init::secrets::Kind;

const PARTITIONS: &str = "partitions";

/// The steps that make the machines match, as far as that is safe.
pub(in crate::app::deploy::apply) fn steps(
    (plan, situation): (&Plan, &Situation),
    facts: &Facts,
    (wanted, request): (&Wanted, &Request),
    remarks: &mut Vec<String>,
) -> Result<Decision, String> {
    let mut order = Order::new(plan, situation, facts, (wanted, request))?;
    let adopts = request.adoption.is_some() && !facts.has_past();
    if adopts || request.accepts_loss || facts.has_past() && facts.cluster.is_err() {
        order.mend();
    } else {
        order.converge(wanted.changes_folder, remarks)?;
    }
    let Order { steps, waits, down, mut costs, .. } = order;
    remarks.extend(costs::of_new_policy(&steps).filter(|_| facts.has_past()));
    costs.extend(costs::of(&steps, (plan, situation), facts, wanted));
    Ok(Decision { steps, costs, waits, away: situation.away.clone(), down })
}

struct Order<'a> {
    plan: &'a Plan,
    situation: &'a Situation,
    facts: &'a Facts,
    wanted: &'a Wanted,
    request: &'a Request,
    /// In the order of the plan.
    needs: Vec<Needs>,
    /// The positions of the machines that are away, or whose full disk keeps their node behind.
    down: BTreeSet<usize>,
    /// The record while this run is unfinished.
    begun: Record,
    steps: Vec<Step>,
    waits: Vec<String>,
    costs: Vec<Cost>,
}

impl<'a> Order<'a> {
    fn new(
        plan: &'a Plan,
        situation: &'a Situation,
        facts: &'a Facts,
        (wanted, request): (&'a Wanted, &'a Request),
    ) -> Result<Self, String> {
        let mut needs = Vec::new();
        let mut down = situation.away.clone();
        let mut waits = wanted.failures.clone();
        for (at, (node, machine)) in plan.nodes().iter().zip(&facts.machines).enumerate() {
            let host = node.host.name();
            let target = Target { at, host: host.to_owned() };
            needs.push(Needs::of(target, machine, &wanted.machines[at], request.restarts)?);
            let is_stuck = machine
                .ready()
                .is_some_and(|it| it.usage.has_full_disk && it.health < Health::CaughtUp);
            down.extend(is_stuck.then_some(at));
            waits.extend(match &machine.obstacle {
                _ if node.maintenance => None,
                Some(Obstacle::Silent(problem) | Obstacle::Volume(problem)) => {
                    Some(problem.clone())
                }
                None => {
                    is_stuck.then(|| format!("{host}: its disk is full, so its node is behind"))
                }
            });
        }
        let of_founding = BTreeMap::from([(PARTITIONS.to_owned(), plan.partitions.to_string())]);
        let earlier = facts.record().filter(|_| facts.has_past());
        // Another copy may take an unfinished run back, but never its secrets.
        let has_same_secrets = |it: &&Record| it.secrets().as_ref() == Some(&plan.secrets);
        let lineage = earlier
            .filter(has_same_secrets)
            .iter()
            .flat_map(|it| it.lineage.clone())
            .collect::<Vec<_>>();
        let begun = Record {
            lineage: lineage.into_iter().filter(|it| plan.ancestry.contains(it)).collect(),
            stage: situation.stage,
            restored: situation.restored.clone(),
            revoking: revoking(&plan.secrets, facts),
            revoked: revoked(plan, facts),
            ring: earlier.map_or(of_founding, |it| it.ring.clone()),
            ..Record::default()
        };
        Ok(Self {
            plan,
            situation,
            facts,
            wanted,
            request,
            needs,
            down,
            begun,
            steps: Vec::new(),
            waits,
            costs: Vec::new(),
        })
    }

    /// Brings back a cluster that does not answer. Of the nodes that serve, it restarts only those
    /// with other settings, since one of these may be what keeps the operator out.
    fn mend(&mut self) {
        self.steps.push(Step::WriteFolder);
        let adoption = self.request.adoption.as_ref().filter(|_| !self.facts.has_past());
        if let Some(adoption) = adoption {
            let target = self.needs.iter().map(|it| &it.target).find(|it| it.host == adoption.host);
            let target = target.expect("the host was checked").clone();
            self.steps.push(Step::Adopt { target, folder: adoption.folder.clone() });
        }
        self.introduce_authorities();
        for at in self.positions(true) {
            // Its certificate may have ended.
            self.install_early(at, NODE_CERTIFICATE);
        }
        if self.request.accepts_loss {
            self.accept_loss();
        } else {
            self.start_missing_nodes();
            for at in self.positions(true) {
                if self.needs[at].has_old_settings {
                    self.install_and_restart(at);
                }
            }
        }
        self.steps.extend(adoption.map(|_| Step::Settle));
        self.steps.push(Step::LookAgain);
    }

    /// Each machine remembers that its node needs a restart without that setting.
    fn accept_loss(&mut self) {
        for at in 0..self.needs.len() {
            self.install(at);
            self.steps.push(Step::AcceptLoss(self.needs[at].target.clone()));
        }
        self.steps.extend(self.needs.iter().map(|it| Step::Await(it.target.clone())));
    }

    fn converge(&mut self, changes_folder: bool, remarks: &mut Vec<String>) -> Result<(), String> {
        let secrets = &self.plan.secrets;
        let mut grants = Vec::new();
        let mut passwords = Vec::new();
        if let Ok(cluster) = &self.facts.cluster {
            let serves = self.situation.stage == Stage::Serving;
            let kinds = secrets.kinds().into_iter().filter(|it| serves || *it == Kind::Password);
            passwords.extend(kinds.map(|it| Passwords::of(it, secrets, self.facts, cluster)));
            grants.extend(defined_users(self.plan, self.facts).into_iter().filter(|_| serves));
            self.steps.extend(deleted_users(secrets, &self.begun.revoking));
        }
        remarks.extend(passwords.iter().filter_map(|it| it.remark.clone()));
        grants.extend(passwords.iter().filter_map(|it| it.grant.clone()));
        self.steps.extend(passwords.iter().filter_map(|it| it.revoke.clone()));
        self.introduce_authorities();
        self.change_running_nodes();
        self.start_missing_nodes();
        self.begin_cluster();
        let ring = self.change_ring()?;
        self.retire();
        self.restart(remarks);
        self.stop_for_maintenance();
        if self.is_complete() {
            self.steps.extend(passwords.iter().filter_map(|it| it.follow.clone()));
        }
        self.back_up();
        self.finish(grants, ring, changes_folder);
        Ok(())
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
        if !self.facts.has_past() && self.request.adoption.is_none() {
            self.steps.push(Step::Found);
        }
        for (needs, machine) in self.needs.iter().zip(&self.facts.machines) {
            let health = machine.process.as_ref().map(|it| it.health);
            // Its restart may be what a node needs to catch up.
            let restarts = health == Some(Health::Ready) && needs.start;
            if health != Some(Health::CaughtUp)
                && !restarts
                && !self.down.contains(&needs.target.at)
            {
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

    /// Returns the settings that the ring has afterwards.
    fn change_ring(&mut self) -> Result<BTreeMap<String, String>, String> {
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
        // Replicas may have to move for these, which needs all nodes.
        if !self.down.is_empty() {
            self.waits.extend(changes.iter().map(|(name, _)| format!("{name} of the ring waits")));
            return Ok(self.begun.ring.clone());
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
        let mut ring = self.plan.ring.0.clone();
        ring.insert(PARTITIONS.to_owned(), self.plan.partitions.to_string());
        Ok(ring)
    }

    fn retire(&mut self) {
        let mut leaving: Vec<_> = self.situation.leaving.iter().collect();
        // While a replica is dead, no other one should go.
        leaving.sort_by_key(|node| self.facts.member(node.number).is_some_and(|it| it.is_heard));
        for node in leaving {
            let host = node.host.name().to_owned();
            let can_stop = !self.facts.silent.contains(&host);
            if self.down.is_empty() {
                self.steps.push(Step::Retire { number: node.number, host, can_stop });
            } else {
                self.waits.push(format!("the removal of {host} waits"));
            }
        }
        for host in &self.facts.unretired {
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
            if self.may_stop(at) {
                self.install_and_restart(at);
            } else {
                self.wait_with("restart", at);
            }
        }
    }

    fn install_and_restart(&mut self, at: usize) {
        self.install(at);
        self.steps.push(Step::Restart(self.needs[at].target.clone()));
    }

    fn stop_for_maintenance(&mut self) {
        for (at, (node, machine)) in self.plan.nodes().iter().zip(&self.facts.machines).enumerate()
        {
            if !node.maintenance || machine.process.is_none() {
                continue;
            }
            if self.may_stop(at) {
                self.steps.push(Step::Stop(self.needs[at].target.clone()));
            } else {
                self.wait_with("stop", at);
            }
        }
    }

    fn may_stop(&mut self, at: usize) -> bool {
        let is_allowed = self.request.allowed.contains(&Harm::Outage);
        let is_safe = self.keeps_majorities(at);
        if is_allowed && !is_safe {
            let what = format!("no majority is left while {} is down", self.needs[at].target);
            self.costs.push(Cost { harm: Harm::Outage, what });
        }
        is_safe || is_allowed
    }

    /// Whether each majority outlasts the stop of a node.
    fn keeps_majorities(&self, at: usize) -> bool {
        let has_replicas = |other: &&usize| {
            self.facts.member(self.plan.nodes()[**other].number).is_none_or(|it| it.has_replicas)
        };
        let unretired = self.situation.leaving.iter().filter(|_| !self.down.is_empty());
        let unheard =
            unretired.filter(|it| self.facts.member(it.number).is_some_and(|it| !it.is_heard));
        let others =
            self.down.iter().filter(|it| **it != at).filter(has_replicas).count() + unheard.count();
        let factor = self.facts.cluster.as_ref().map_or(0, |it| it.factor);
        others == 0 || 2 * (others + 1) < factor
    }

    fn wait_with(&mut self, step: &str, at: usize) {
        let Needs { target, installation, .. } = &self.needs[at];
        let changes = installation.iter().flat_map(|it| it.changes.clone());
        // The same flag would accept these costs too.
        let after = parse_variables(&self.wanted.machines[at].files[SETTINGS]);
        let costs = costs::of_settings(&self.facts.machines[at], &after);
        let changes = changes.chain(costs.into_iter().map(|it| it.what));
        let changes = changes.map(|it| format!("; {it}")).collect::<Vec<_>>().concat();
        self.waits.push(format!(
            "the {step} of {target} waits, or needs --allow outage: no majority would be left{changes}"
        ));
    }

    fn back_up(&mut self) {
        let is_new = self.situation.stage != Stage::Serving;
        let due = self.needs.iter().filter(|it| it.backup || (is_new && it.has_backups));
        // A machine that still has files to install would write to its old place.
        let due = due.filter(|it| it.installation.is_none() && !self.down.contains(&it.target.at));
        let due: Vec<_> = due.map(|it| Step::Backup(it.target.clone())).collect();
        self.steps.extend(due);
    }

    /// Whether all machines will match the file.
    fn is_complete(&self) -> bool {
        self.waits.is_empty() && self.situation.away.is_empty()
    }

    /// The secrets that may still work after this run, on a machine that has not got it.
    fn unfinished_revocations(&mut self) -> Vec<Revoked> {
        let mut left = self.begun.revoking.clone();
        left.retain(|it| {
            !self.is_complete() && Kind::of_key(&it.key).and_then(Kind::setting).is_some()
        });
        let stored = self.facts.cluster.as_ref().map(|it| &it.stored_passwords);
        let is_stored = stored.is_ok_and(|it| it.contains_key("default"));
        for it in &mut left {
            // The cluster's own passwords count instead of any setting.
            it.is_closed = it.key == Kind::Password.key() && is_stored;
            if !it.is_closed {
                self.waits.push(format!("the old {} works until all nodes have restarted", it.key));
            }
        }
        left
    }

    /// Puts the steps between the records of this run.
    fn finish(&mut self, grants: Vec<Step>, ring: BTreeMap<String, String>, changes_folder: bool) {
        let revoking = self.unfinished_revocations();
        let lineage = if self.waits.is_empty() { Vec::new() } else { self.begun.lineage.clone() };
        let ended = Record { lineage, stage: Stage::Serving, revoking, ring, ..self.begun.clone() };
        let current = ended.with_file(self.plan);
        let mut present = (0..self.needs.len()).filter(|at| !self.situation.away.contains(at));
        // A run that only meets an obstacle leaves a finished record as it is.
        let is_current = |record: &Record| {
            let lineage = if self.waits.is_empty() { &current.lineage } else { &record.lineage };
            *record == Record { lineage: lineage.clone(), ..current.clone() }
        };
        let is_recorded =
            present.all(|at| self.facts.machines[at].record.as_ref().is_some_and(is_current));
        let is_marked = self.facts.is_marked;
        let work = std::mem::take(&mut self.steps);
        if grants.is_empty() && work.is_empty() && is_recorded && is_marked && !changes_folder {
            return;
        }
        // No file names a password before it works, and the record says that its secrets do.
        self.steps = grants;
        self.steps.push(Step::WriteFolder);
        if !work.is_empty() && self.begun != ended {
            self.steps.push(Step::Record(self.begun.clone()));
            self.steps.extend(work);
            self.steps.extend((!is_marked).then_some(Step::Mark));
            self.steps.push(Step::Record(ended));
        } else {
            self.steps.push(Step::Record(ended));
            self.steps.extend(work);
            self.steps.extend((!is_marked).then_some(Step::Mark));
        }
    }

    fn install(&mut self, at: usize) {
        self.steps.extend(self.needs[at].installation.take().map(Step::Install));
    }

    /// The positions of the nodes that serve, or of those that do not. None of them is away.
    fn positions(&self, serves: bool) -> Vec<usize> {
        let all = (0..self.needs.len()).filter(|at| !self.situation.away.contains(at));
        all.filter(|at| self.facts.machines[*at].ready().is_some() == serves).collect()
    }
}
