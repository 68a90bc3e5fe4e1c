//! The machines of a run: connects to them, asks for their facts, and lets them check the plan.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::decide::{Adoption, Decision, Request, Wanted};
use super::dialer::Dialer;
use super::facts::{
    Build, Data, Facts, Health, INSTALLED, Machine, Obstacle, Process, Record, USUAL_DATA,
};
use super::program::version_in;
use super::shell::{Shell, SudoPassword};
use super::ssh::Closed;
use super::step::Step;
use super::{cluster, ports, recover};
use crate::app::connect::own_node::parse_variables;
use crate::app::deploy::init::choices::{Variables, setting_in};
use crate::app::deploy::init::folder::Folder;
use crate::app::deploy::init::host::Host;
use crate::app::deploy::init::machine::SETTINGS;
use crate::app::deploy::init::plan::{NO_NUMBER, Node, Plan};
use crate::app::process::Failure;

/// The file of the record on a machine.
pub(super) const RECORD: &str = "applied.toml";

#[derive(Debug)]
pub(super) struct Site {
    /// In the order of the plan. A machine that does not answer has the words of `ssh` instead.
    shells: Vec<Result<Shell, String>>,
    /// The machines to retire, unless they do not answer.
    leaving: BTreeMap<String, Option<Shell>>,
    password: SudoPassword,
}

impl Site {
    pub(super) fn connect(plan: &Plan) -> Result<Self, String> {
        let password = SudoPassword::default();
        let mut site = Self { shells: Vec::new(), leaving: BTreeMap::new(), password };
        for node in plan.nodes() {
            let shell = site.open(plan, node)?;
            site.shells.push(shell);
        }
        Ok(site)
    }

    /// The inner error is that of a machine that does not answer.
    fn open(&mut self, plan: &Plan, node: &Node) -> Result<Result<Shell, String>, String> {
        let port = plan.ports().redis;
        // A node listens on one of these, whatever its `bind` was or becomes.
        let targets = [format!("127.0.0.1:{port}"), node.host.for_nodes(port)];
        match Shell::open((node.host.name(), node.ssh_name()), &targets, &mut self.password) {
            Ok(shell) => Ok(Ok(shell)),
            Err(Closed::Silent(words)) => Ok(Err(words)),
            Err(Closed::Refused(problem)) => Err(problem),
        }
    }

    /// The shell of a node's machine.
    pub(super) fn shell(&mut self, at: usize) -> &mut Shell {
        self.shells[at].as_mut().expect("no step is for a machine that does not answer")
    }

    pub(super) fn leaving(&mut self, host: &str) -> Option<&mut Shell> {
        self.leaving.get_mut(host)?.as_mut()
    }

    pub(super) fn dialer(&self, folder: &Folder, plan: &Plan) -> Result<Dialer, Failure> {
        Dialer::new(
            folder,
            plan,
            self.shells.iter().flatten().chain(self.leaving.values().flatten()),
        )
    }

    /// It also completes the plan and the folder with what only the machines keep.
    pub(super) fn survey(
        &mut self,
        folder: &mut Folder,
        plan: &mut Plan,
        request: &Request,
    ) -> Result<Facts, Failure> {
        let machines = self.survey_machines(plan, request.adoption.as_ref())?;
        recover::complete(folder, plan, &machines)?;
        let mut facts = Facts::of_folder(folder)?;
        facts.learn(machines);
        if let Some(applied) = facts.record().and_then(Record::secrets) {
            plan.recall(&applied)?;
        }
        self.survey_leaving(plan, &request.remove, &mut facts)?;
        cluster::survey(&self.dialer(folder, plan)?, plan, &mut facts);
        Ok(facts)
    }

    fn survey_machines(
        &mut self,
        plan: &Plan,
        adoption: Option<&Adoption>,
    ) -> Result<Vec<Machine>, String> {
        let mut machines = Vec::new();
        for (node, shell) in plan.nodes().iter().zip(&mut self.shells) {
            let shell = match shell {
                Ok(shell) => shell,
                Err(words) => {
                    let obstacle = Some(Obstacle::Silent(words.clone()));
                    machines.push(Machine { obstacle, ..Machine::default() });
                    continue;
                }
            };
            let mut machine = survey(shell, &plan.chosen(node))?;
            if let Some(Adoption { folder, .. }) = adoption.filter(|it| it.host == shell.host()) {
                machine.adoptee = data_in(&mut Reports::of(shell, &["survey_data", folder])?);
            }
            machines.push(machine);
        }
        Ok(machines)
    }

    fn survey_leaving(
        &mut self,
        plan: &Plan,
        hosts: &[String],
        facts: &mut Facts,
    ) -> Result<(), String> {
        for host in hosts.iter().filter(|it| plan.position_of(it).is_none()) {
            let mut former = plan.removed().iter().chain(&facts.folders);
            // After a loss, the file has forgotten a machine whose number another has taken.
            let forgotten = Node::new(NO_NUMBER, Host::parse(host)?, None);
            let node = former.find(|it| it.host.name() == host).unwrap_or(&forgotten);
            if !self.leaving.contains_key(host) {
                let shell = self.open(plan, node)?.ok();
                self.leaving.insert(host.clone(), shell);
            }
            match self.leaving(host).map(|it| it.call(&["has_secrets", &plan.id]).is_ok()) {
                None => facts.silent.push(host.clone()),
                Some(true) => facts.unretired.push(host.clone()),
                Some(false) => (),
            }
        }
        Ok(())
    }

    /// Sends each machine its files, and fails if they or the ports would keep a node from working.
    pub(super) fn check(
        &mut self,
        plan: &Plan,
        facts: &Facts,
        wanted: &Wanted,
        decision: &Decision,
    ) -> Result<(), String> {
        let present =
            self.shells.iter_mut().enumerate().filter(|it| !decision.away.contains(&it.0));
        let mut present: Vec<_> =
            present.filter_map(|(at, it)| Some((at, it.as_mut().ok()?))).collect();
        for (at, shell) in &mut present {
            let files = &wanted.machines[*at].files;
            for (name, text) in files {
                shell.send(&["receive_file", name], text.as_bytes())?;
            }
            let adopted = decision.steps.iter().find_map(|step| match step {
                Step::Adopt { target, folder } if target.at == *at => Some(folder.as_str()),
                _ => None,
            });
            let variables = parse_variables(&files[SETTINGS]);
            shell.call(&["check_settings", adopted.unwrap_or(data_directory(&variables))])?;
        }
        for step in &decision.steps {
            if let Step::Load { backup } = step
                && !backup.starts_with("s3://")
            {
                std::fs::metadata(backup).map_err(|error| format!("{backup}: {error}"))?;
            }
        }
        // A closed port is no reason to put off a revocation.
        let starts =
            |it: &Step| matches!(it, Step::Start(_) | Step::Restart(_) | Step::AcceptLoss(_));
        if decision.steps.iter().any(starts) {
            ports::check(plan, facts, wanted, &mut present)?;
        }
        Ok(())
    }
}

/// Asks one machine. `chosen` tells where its data would be if it has no settings yet.
pub(super) fn survey(shell: &mut Shell, chosen: &Variables) -> Result<Machine, String> {
    let mut said = Reports::of(shell, &[&["survey", RECORD][..], &INSTALLED].concat())?;
    let digest_in = |text: String| text.split(' ').next().unwrap_or_default().to_owned();
    let mut machine = Machine::default();
    for name in INSTALLED {
        machine.files.extend(said.take(name).map(|text| (name, text)));
    }
    // A damaged record counts as none. The other machines have theirs.
    machine.record = said.take(RECORD).and_then(|text| toml::from_str(&text).ok());
    let version = said.take("version").as_deref().and_then(version_in);
    let digest = said.take("program").map(digest_in);
    machine.program = digest.zip(version).map(|(digest, version)| Build { digest, version });
    let installed = machine.variables();
    let variables = if installed.is_empty() { chosen } else { &installed };
    let mut volume = Reports::of(shell, &["survey_data", data_directory(variables)])?;
    machine.data = data_in(&mut volume);
    let problems = [volume.take("volume"), said.take("room")].into_iter().flatten();
    let problem = problems.map(|it| it.trim().to_owned()).find(|it| !it.is_empty());
    machine.obstacle = problem.map(|it| Obstacle::Volume(format!("{}: {it}", shell.host())));
    let has_past = machine.data.as_ref().is_some_and(|it| it.has_past);
    machine.process = said.take("variables").map(|variables| {
        let pairs = variables.split('\0').filter_map(|pair| pair.split_once('='));
        Process {
            variables: pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            program: said.take("running").map_or_default(digest_in),
            is_outdated: said.take("outdated").is_some(),
            health: match (said.take("caught-up"), said.take("ready")) {
                (Some(_), _) => Health::CaughtUp,
                // A founder that waits for the others passes the plain check too.
                (None, Some(_)) if has_past => Health::Ready,
                _ => Health::NotReady,
            },
            ..Process::default()
        }
    });
    Ok(machine)
}

pub(super) fn data_directory(variables: &Variables) -> &str {
    setting_in(variables, "data-dir").filter(|it| !it.is_empty()).unwrap_or(USUAL_DATA)
}

fn data_in(said: &mut Reports) -> Option<Data> {
    let names = said.take("names").unwrap_or_default();
    let identity = said.take("identity").unwrap_or_default();
    let has = |wanted: &str| names.lines().any(|name| name.starts_with(wanted));
    // Logs without an identity are what is left of a member, never of an interrupted founding.
    let has_past = has("founded") || has("rescued") || (identity.is_empty() && has("engine"));
    let data = Data { has_past, ..toml::from_str(&identity).unwrap_or_default() };
    (has_past || !identity.is_empty()).then_some(data)
}

/// The lines that the agent's `report` has printed.
struct Reports(BTreeMap<String, String>);

impl Reports {
    fn of(shell: &mut Shell, words: &[&str]) -> Result<Self, String> {
        let report = |line: &str| {
            let (name, word) = line.split_once(' ').unwrap_or((line, ""));
            let text = String::from_utf8_lossy(&STANDARD.decode(word).ok()?).into_owned();
            Some((name.to_owned(), text))
        };
        Ok(Self(shell.call(words)?.lines().filter_map(report).collect()))
    }

    fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)
    }
}
