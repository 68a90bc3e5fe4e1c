//! The machines of a run: connects to them, asks for their facts, and lets them check the plan.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::decide::Wanted;
use super::facts::{Build, Data, Facts, Health, INSTALLED, Machine, Process, USUAL_DATA};
use super::program::{Program, version_in};
use super::shell::{Closed, Shell, SudoPassword};
use super::step::Step;
use super::{cluster, ports};
use crate::app::Failure;
use crate::app::init::choices::{Variables, setting_in};
use crate::app::init::folder::Folder;
use crate::app::init::machine::SETTINGS;
use crate::app::init::plan::Plan;
use crate::app::own_node::parse_variables;

/// The file of the record on a machine.
pub(super) const RECORD: &str = "applied.toml";

#[derive(Debug)]
pub(super) struct Site {
    /// In the order of the plan.
    pub(super) shells: Vec<Shell>,
    /// Those of the machines to retire.
    pub(super) leaving: Vec<Shell>,
    /// The machines to retire that do not answer.
    silent: Vec<String>,
}

impl Site {
    pub(super) fn connect(plan: &Plan, leaving: &[String]) -> Result<Self, String> {
        let mut site = Self { shells: Vec::new(), leaving: Vec::new(), silent: Vec::new() };
        let password = &mut SudoPassword::default();
        let hosts: Vec<_> = plan.nodes().iter().map(|node| node.host.name()).collect();
        let mut missing = Vec::new();
        for host in &hosts {
            match Shell::open(host, password) {
                Ok(shell) => site.shells.push(shell),
                Err(Closed::Silent(_)) => missing.push(*host),
                Err(Closed::Refused(problem)) => return Err(problem),
            }
        }
        if !missing.is_empty() {
            return Err(about_missing(&missing, hosts.len()));
        }
        for host in leaving.iter().filter(|it| !hosts.contains(&it.as_str())) {
            match Shell::open(host, password) {
                Ok(shell) => site.leaving.push(shell),
                Err(Closed::Silent(_)) => site.silent.push(host.clone()),
                Err(Closed::Refused(problem)) => return Err(problem),
            }
        }
        Ok(site)
    }

    pub(super) fn survey(&mut self, folder: &Folder, plan: &Plan) -> Result<Facts, Failure> {
        let mut facts = Facts::of_folder(folder)?;
        facts.silent.clone_from(&self.silent);
        for (node, shell) in plan.nodes().iter().zip(&mut self.shells) {
            facts.machines.push(survey(shell, &plan.chosen(node))?);
        }
        for shell in &mut self.leaving {
            if shell.call(&["is_enabled", &plan.id]).is_ok() {
                facts.enabled.push(shell.host().to_owned());
            }
        }
        cluster::survey(folder, plan, &mut facts)?;
        Ok(facts)
    }

    /// Sends each machine the program. Returns the build that each should run.
    pub(super) fn offer(
        &mut self,
        program: &Program,
        facts: &Facts,
        remarks: &mut Vec<String>,
    ) -> Result<Vec<Build>, String> {
        let mut builds = Vec::new();
        for (shell, machine) in self.shells.iter_mut().zip(&facts.machines) {
            let build = program.offer(shell, machine.program.as_ref())?;
            if !program.is(&build) {
                let host = shell.host();
                remarks
                    .push(format!("{host} keeps its program, since this one does not run there"));
            }
            builds.push(build);
        }
        Ok(builds)
    }

    /// Sends each machine its files, and fails if they or the ports would keep a node from working.
    pub(super) fn check(
        &mut self,
        plan: &Plan,
        facts: &Facts,
        wanted: &Wanted,
        steps: &[Step],
    ) -> Result<(), String> {
        for (shell, machine) in self.shells.iter_mut().zip(&wanted.machines) {
            for (name, text) in &machine.files {
                shell.send(&["receive_file", name], text.as_bytes())?;
            }
            let variables = parse_variables(&machine.files[SETTINGS]);
            shell.call(&["check_settings", data_directory(&variables)])?;
        }
        for step in steps {
            if let Step::Load { backup } = step
                && !backup.starts_with("s3://")
            {
                std::fs::metadata(backup).map_err(|error| format!("{backup}: {error}"))?;
            }
        }
        ports::check(plan, facts, wanted, &mut self.shells)
    }
}

fn about_missing(missing: &[&str], hosts: usize) -> String {
    let names = missing.join(",");
    let advice = if 2 * missing.len() < hosts {
        format!("If that is for good, delete the entry of each, and give --remove {names}")
    } else {
        "No majority is left. Bring them back, or see Disaster recovery in the manual".to_owned()
    };
    format!("ssh cannot reach {names}. {advice}")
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
    let problem = volume.take("volume").map(|it| it.trim().to_owned());
    machine.volume_problem = problem.filter(|it| !it.is_empty());
    let has_past = machine.data.as_ref().is_some_and(|it| it.has_past);
    machine.process = said.take("variables").map(|variables| {
        let pairs = variables.split('\0').filter_map(|pair| pair.split_once('='));
        Process {
            variables: pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            program: said.take("running").map(digest_in).unwrap_or_default(),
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

fn data_directory(variables: &Variables) -> &str {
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
