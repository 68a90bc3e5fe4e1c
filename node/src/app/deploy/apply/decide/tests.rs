//! Tables of situations, each with its steps or its refusal.

mod absence;
mod machines;
mod members;
mod secrets;
mod settings;

use std::collections::{BTreeMap, BTreeSet};

use driftless::settings::find;

use super::{Amended, Decision, LIVE, Request, Wanted, WantedMachine, amend, steps};
use crate::app::connect::own_node::parse_variables;
use crate::app::deploy::apply::facts::{
    Build, Cluster, Data, Facts, Files, Health, INSTALLED, Machine, Member, Process, Record, Stage,
    Usage,
};
use crate::app::deploy::apply::step::Step;
use crate::app::deploy::init::authority::TRUSTED;
use crate::app::deploy::init::choices::setting_in;
use crate::app::deploy::init::machine::{self, ORIGIN, Origin, SETTINGS};
use crate::app::deploy::init::plan::{Node, Plan, Values};
use crate::app::deploy::init::secrets::Kind;

const FILE: &str = r#"cluster = "shop"
id = "1234"
revision = 1
ancestry = ["first"]
partitions = 1
first-port = 6379
founders = 3
proxies = []

[secrets]
password = "admin-1"
application-password = "app-1"
cluster-secret = "link-1"
metrics-token = "token-1"

[settings]

[[nodes]]
number = 1
host = "db1"

[[nodes]]
number = 2
host = "db2"

[[nodes]]
number = 3
host = "db3"
"#;
/// Only its armour is read.
const AUTHORITY: &str = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";

/// A name, a change of the healthy world, and the outcome: steps, or words of a refusal.
type Row = (&'static str, fn(&mut World), &'static str);

/// All that `apply` would find.
struct World {
    file: String,
    /// Those of its sources.
    values: Values,
    /// By host. One that is missing here is empty.
    machines: BTreeMap<&'static str, Machine>,
    facts: Facts,
    request: Request,
    program: Build,
}

impl World {
    /// Three nodes that match the file.
    fn healthy() -> Self {
        Self::after(FILE)
    }

    /// The same for another file of these three nodes.
    fn after(file: &str) -> Self {
        let plan = Plan::parse(file, Values::new()).unwrap();
        let program = build("0.7.0");
        let record = Record {
            ring: BTreeMap::from([("partitions".to_owned(), "1".to_owned())]),
            ..Record::default()
        };
        let record = record.with_file(&plan);
        let login = |kind: Kind<'_>| Some((kind.user()?.into(), plan.secrets.current(kind).into()));
        let logins: BTreeSet<(String, String)> =
            plan.secrets.kinds().into_iter().filter_map(login).collect();
        let users = plan.application_users().map(|it| (it.to_owned(), 1));
        // Each node has 100 MiB of keys, and room for ten times that.
        let usage =
            Usage { memory: 100 << 20, memory_limit: 1 << 30, data: 100 << 20, ..Usage::default() };
        let machine = |node: &Node| {
            let files = files_of(&plan, node);
            let process = Process {
                variables: parse_variables(&files[SETTINGS]),
                program: program.digest.clone(),
                health: Health::CaughtUp,
                logins: logins.clone(),
                live: LIVE
                    .map(|it| {
                        (
                            it,
                            find(it)
                                .plain(
                                    setting_in(&plan.chosen(node), it).unwrap_or(&find(it).default),
                                )
                                .unwrap(),
                        )
                    })
                    .into(),
                usage,
                ..Process::default()
            };
            let cluster = Some(plan.cluster.clone());
            Machine {
                files,
                program: Some(program.clone()),
                record: Some(record.clone()),
                data: Some(Data { node: Some(node.number), cluster, has_past: true }),
                process: Some(process),
                ..Machine::default()
            }
        };
        let member =
            |number| Member { number, is_removed: false, is_heard: true, has_replicas: true };
        let cluster = Cluster {
            members: (1..=3).map(member).collect(),
            factor: 3,
            partitions: 1,
            stored_passwords: users.collect(),
            ..Cluster::default()
        };
        Self {
            file: file.to_owned(),
            values: Values::new(),
            machines: ["db1", "db2", "db3"]
                .into_iter()
                .zip(plan.nodes().iter().map(machine))
                .collect(),
            facts: Facts {
                is_marked: true,
                folders: plan.nodes().to_vec(),
                first_secrets: ["admin-1", "link-1", "token-1"].map(str::to_owned).into(),
                trusted: AUTHORITY.to_owned(),
                machines: Vec::new(),
                silent: Vec::new(),
                unretired: Vec::new(),
                cluster: Ok(cluster),
            },
            request: Request::default(),
            program,
        }
    }

    #[track_caller]
    fn edit(&mut self, from: &str, to: &str) {
        assert!(self.file.contains(from), "{from}");
        self.file = self.file.replacen(from, to, 1);
    }

    fn set(&mut self, line: &str) {
        self.edit("[settings]\n", &format!("[settings]\n{line}\n"));
    }

    fn add(&mut self, host: &str) {
        self.file = format!("{}\n[[nodes]]\nhost = \"{host}\"\n", self.file);
    }

    fn delete(&mut self, number: usize) {
        self.edit(&format!("[[nodes]]\nnumber = {number}\nhost = \"db{number}\"\n"), "");
    }

    fn machine(&mut self, host: &str) -> &mut Machine {
        self.machines.get_mut(host).unwrap()
    }

    fn process(&mut self, host: &str) -> &mut Process {
        self.machine(host).process.as_mut().unwrap()
    }

    fn cluster(&mut self) -> &mut Cluster {
        self.facts.cluster.as_mut().unwrap()
    }

    fn processes(&mut self) -> impl Iterator<Item = &mut Process> {
        self.machines.values_mut().filter_map(|it| it.process.as_mut())
    }

    /// Sets the passwords with which a user logs in, and how many the cluster stores.
    fn logs_in(&mut self, user: &str, passwords: &[&str], stored: Option<usize>) {
        for process in self.processes() {
            process.logins.retain(|it| it.0 != user);
            process.logins.extend(passwords.iter().map(|it| (user.to_owned(), (*it).to_owned())));
        }
        let all = &mut self.cluster().stored_passwords;
        all.remove(user);
        all.extend(stored.map(|count| (user.to_owned(), count)));
    }

    fn records(&mut self) -> impl Iterator<Item = &mut Record> {
        self.machines.values_mut().filter_map(|it| it.record.as_mut())
    }

    /// Edits the settings on a machine, and restarts its node.
    fn edit_on(&mut self, host: &str, from: &str, to: &str) {
        let text = self.machine(host).files[SETTINGS].replacen(from, to, 1);
        self.process(host).variables = parse_variables(&text);
        self.machine(host).files.insert(SETTINGS, text);
    }

    fn lose_all(&mut self) {
        self.machines.clear();
        self.facts.cluster = Err("no node is ready".to_owned());
    }

    fn forget_apply(&mut self) {
        for machine in self.machines.values_mut() {
            machine.record = None;
        }
    }

    fn decide(&self) -> Result<(Amended, Decision), String> {
        let given = Plan::parse(&self.file, self.values.clone())?.edited()?;
        let machine =
            |node: &Node| self.machines.get(node.host.name()).cloned().unwrap_or_default();
        let machines = given.nodes().iter().map(machine).collect();
        let facts = Facts { machines, ..self.facts.clone() };
        let mut amended = amend(&given, &facts, &self.request)?;
        let Amended { plan, situation, remarks } = &mut amended;
        let wanted =
            |node| WantedMachine { files: files_of(plan, node), program: self.program.clone() };
        let machines = plan.nodes().iter().map(wanted).collect();
        let wanted = Wanted { machines, changes_folder: false, failures: Vec::new() };
        let decision = steps((plan, situation), &facts, (&wanted, &self.request), remarks)?;
        decision.check_costs(&self.request)?;
        Ok((amended, decision))
    }

    /// The steps, and how many things wait.
    fn outcome(&self) -> Result<String, String> {
        let (_, Decision { mut steps, waits, .. }) = self.decide()?;
        // Nearly every run ends with a record that only shuts other copies out.
        let begun = steps.iter().position(|it| matches!(it, Step::Record(_)));
        if let Some([Step::Record(first), .., Step::Record(last)]) = begun.map(|at| &steps[at..])
            && *last == (Record { lineage: Vec::new(), ..first.clone() })
        {
            steps.pop();
        }
        let waits = (!waits.is_empty()).then(|| format!("{} left", waits.len()));
        Ok(steps.iter().map(short).chain(waits).collect::<Vec<_>>().join(", "))
    }

    /// The file after this run.
    fn amended_file(&self) -> String {
        self.decide().unwrap().0.plan.text().to_owned()
    }
}

fn build(version: &str) -> Build {
    Build { digest: format!("digest of {version}"), version: version.to_owned() }
}

fn files_of(plan: &Plan, node: &Node) -> Files {
    let mut files: Files = INSTALLED.into_iter().map(|name| (name, name.to_owned())).collect();
    files.insert(ORIGIN, Origin::text(plan, node));
    files.insert(TRUSTED, AUTHORITY.to_owned());
    files.insert(SETTINGS, machine::settings(plan, node));
    files
}

fn short(step: &Step) -> String {
    match step {
        Step::Grant { passwords, replace_setting: false, .. } => {
            format!("grant {}", passwords.join("+"))
        }
        Step::Grant { passwords, .. } => format!("store {}", passwords.join("+")),
        Step::Revoke { passwords, .. } => format!("revoke {}", passwords.join("+")),
        Step::DefineUser(user) => format!("define {user}"),
        Step::DeleteUser(user) => format!("delete {user}"),
        Step::AcceptLoss(target) => format!("accept {target}"),
        Step::Stop(target) => format!("stop {target}"),
        Step::Adopt { target, .. } => format!("adopt {target}"),
        Step::WriteFolder => "folder".into(),
        Step::Record(Record { stage: Stage::Serving, .. }) => "record".into(),
        Step::Record(Record { stage, .. }) => format!("record {stage:?}"),
        Step::FollowSetting => "follow".into(),
        Step::Tune { target, settings } => format!("tune {target} {}", settings[0].to),
        Step::Install(it) if it.files == [TRUSTED] => format!("trust {}", it.target),
        Step::Install(it) => format!("install {}", it.target),
        Step::Start(target) => format!("start {target}"),
        Step::Restart(target) => format!("restart {target}"),
        Step::Await(target) => format!("await {target}"),
        Step::Backup(target) => format!("backup {target}"),
        Step::Found => "found".into(),
        Step::Load { backup } => format!("load {backup}"),
        Step::SetUp => "set up".into(),
        Step::SetRing { name, value } => format!("ring {name} {value}"),
        Step::Settle => "settle".into(),
        Step::Retire { host, can_stop: true, .. } => format!("retire {host}"),
        Step::Retire { host, .. } => format!("retire silent {host}"),
        Step::Disable { host } => format!("disable {host}"),
        Step::Mark => "mark".into(),
        Step::LookAgain => "look again".into(),
    }
}

/// `each(A, B)` stands for both steps on db1, then on db2, then on db3.
fn expand(outcome: &str) -> String {
    let Some((before, rest)) = outcome.split_once("each(") else { return outcome.to_owned() };
    let (steps, after) = rest.split_once(')').unwrap();
    let on = |host| steps.split(", ").map(move |step| format!("{step} {host}"));
    let all: Vec<_> = ["db1", "db2", "db3"].into_iter().flat_map(on).collect();
    format!("{before}{}{}", all.join(", "), expand(after))
}

/// An outcome that begins with `!` is a refusal with these words.
#[track_caller]
fn check(rows: &[Row]) {
    let mut wrong = Vec::new();
    for (name, change, outcome) in rows {
        let mut world = World::healthy();
        change(&mut world);
        let steps = world.outcome();
        let is_right = match (&steps, outcome.strip_prefix('!')) {
            (Ok(steps), None) => *steps == expand(outcome),
            (Err(refusal), Some(words)) => refusal.contains(words),
            _ => false,
        };
        if !is_right {
            wrong.push(format!("{name}: {steps:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
