//! What one machine needs: files, changes at runtime, a restart, a backup.

use std::collections::BTreeSet;

use driftless::settings::{Row, find};

use super::WantedMachine;
use crate::app::connect::own_node::parse_variables;
use crate::app::deploy::apply::facts::{INSTALLED, Machine, Process, USUAL_DATA};
use crate::app::deploy::apply::step::{Afterwards, Installation, Target, Tuning};
use crate::app::deploy::init::authority::NODE_KEY;
use crate::app::deploy::init::choices::{Variables, row_of_variable, setting_in};
use crate::app::deploy::init::machine::{SETTINGS, UNIT};

/// The settings that `CONFIG SET` changes, with the values that it shows.
pub(in crate::app::deploy::apply) const LIVE: [&str; 10] = [
    "client-output-bytes",
    "client-timeout",
    "latency-monitor-threshold",
    "max-clients",
    "maxmemory",
    "maxmemory-clients",
    "maxmemory-policy",
    "slowlog-log-slower-than",
    "slowlog-max-len",
    "tcp-keepalive",
];
/// A node that serves no longer needs these.
const ONLY_TO_START: [&str; 5] =
    ["partitions", "peers", "replication-factor", "total-nodes", "zones"];
/// A change of these would cut a node off from its data, its peers or its clients.
const FIXED: [&str; 10] = [
    "config",
    "data-dir",
    "engines",
    "first-port",
    "gossip-port",
    "http-port",
    "port",
    "tls-ca",
    "tls-cert",
    "tls-key",
];

pub(in crate::app::deploy::apply) fn name_in_redis(setting: &'static str) -> &'static str {
    find(setting).redis.unwrap_or(setting)
}

#[derive(Debug)]
pub(super) struct Needs {
    pub(super) target: Target,
    pub(super) installation: Option<Installation>,
    pub(super) tunings: Vec<Tuning>,
    /// Whether its node has to be started, or started again.
    pub(super) start: bool,
    pub(super) has_backups: bool,
    pub(super) backup: bool,
    /// Whether its node runs with other settings than it should have.
    pub(super) has_old_settings: bool,
}

impl Needs {
    pub(super) fn of(
        target: Target,
        machine: &Machine,
        wanted: &WantedMachine,
        restarts: bool,
    ) -> Result<Self, String> {
        let variables = parse_variables(&wanted.files[SETTINGS]);
        let installed = machine.variables();
        if machine.data.is_some() && machine.files.contains_key(SETTINGS) {
            check_fixed(&target, &installed, &variables)?;
        }
        let differs = |name: &&str| machine.files.get(name) != wanted.files.get(name);
        let files: Vec<_> = INSTALLED.into_iter().filter(differs).collect();
        let is_ready = machine.ready().is_some();
        let running = machine.process.as_ref();
        let outdated = running.map(|it| outdated_variables(it, &installed, &variables));
        let outdated = outdated.unwrap_or_default();
        let needs_start = |name: &&String| {
            let setting = row_of_variable(name).map_or("", |row| row.name);
            !is_ready || !(LIVE.contains(&setting) || ONLY_TO_START.contains(&setting))
        };
        let start = running.is_none_or(|process| {
            let has_new_file = files.contains(&UNIT) || files.contains(&NODE_KEY);
            let has_new_variable = outdated.iter().any(|it| needs_start(&it));
            let has_new_program = process.program != wanted.program.digest;
            restarts || process.is_outdated || has_new_file || has_new_variable || has_new_program
        });
        let has_old_settings = files.contains(&UNIT)
            || running.is_some_and(|it| it.is_outdated)
            || outdated.iter().any(|it| !row_of_variable(it).is_some_and(is_only_to_start));
        let has_program = machine.program.as_ref() != Some(&wanted.program);
        let installation = (has_program || !files.is_empty()).then(|| Installation {
            target: target.clone(),
            changes: changes(machine, wanted, &variables),
            files,
            has_program,
            then: if start { Afterwards::Restart } else { Afterwards::Reload },
        });
        let has_backups = setting_in(&variables, "backup-dir").is_some()
            && setting_in(&variables, "backup-every-s") != Some("0");
        let has_new_place = outdated.iter().any(|it| is_about_backups(it));
        let lacks_backup = machine.ready().is_none_or(|it| it.lacks_backup);
        Ok(Self {
            target,
            installation,
            tunings: machine.ready().map_or_default(|it| tunings(it, &variables)),
            start,
            has_backups,
            backup: has_backups && (has_new_place || lacks_backup),
            has_old_settings,
        })
    }
}

fn check_fixed(target: &Target, installed: &Variables, wanted: &Variables) -> Result<(), String> {
    for setting in FIXED {
        let usual = if setting == "data-dir" { USUAL_DATA } else { &find(setting).default };
        let [now, then] = [installed, wanted].map(|it| setting_in(it, setting).unwrap_or(usual));
        if now != then {
            return Err(format!(
                "{target} has {setting} = {now:?}, and init.toml leads to {then:?}. `apply` cannot \
                 change that node by node: take the edit back, or change all machines by hand first"
            ));
        }
    }
    Ok(())
}

/// The variables that a process should have with another value, or not at all.
fn outdated_variables(process: &Process, installed: &Variables, wanted: &Variables) -> Vec<String> {
    // Systemd adds variables of its own, so only those of the two files count.
    let names: BTreeSet<_> = installed.keys().chain(wanted.keys()).collect();
    let differs = |name: &&String| process.variables.get(*name) != wanted.get(*name);
    names.into_iter().filter(differs).cloned().collect()
}

fn is_only_to_start(row: &Row) -> bool {
    ONLY_TO_START.contains(&row.name)
}

fn is_about_backups(variable: &str) -> bool {
    let setting = row_of_variable(variable).map(|row| row.name);
    matches!(setting, Some("backup-dir" | "s3-endpoint")) || variable.starts_with("AWS_")
}

fn tunings(process: &Process, wanted: &Variables) -> Vec<Tuning> {
    let tuning = |(setting, from): (&&'static str, &String)| {
        let row = find(setting);
        let to = row.plain(setting_in(wanted, setting).unwrap_or(&row.default)).ok()?;
        (!to.eq_ignore_ascii_case(from)).then(|| Tuning { setting, from: from.clone(), to })
    };
    process.live.iter().filter_map(tuning).collect()
}

/// Describes what an installation replaces.
fn changes(machine: &Machine, wanted: &WantedMachine, variables: &Variables) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(old) = machine.program.as_ref().filter(|it| **it != wanted.program) {
        lines.push(format!("the program: {} -> {}", old.version, wanted.program.version));
    }
    let unit = machine.files.get(UNIT).map_or("", String::as_str);
    let is_lost = |line: &&str| wanted.files[UNIT].lines().all(|it| it != *line);
    let lost = unit.lines().filter(|it| !it.starts_with('#')).filter(is_lost);
    // A line may give the service a secret.
    let shown = |line: &str| {
        if line.starts_with("Environment=") { "Environment=" } else { line }.to_owned()
    };
    lines.extend(lost.map(|line| format!("the unit loses {}", shown(line))));
    if !machine.files.contains_key(SETTINGS) {
        return lines;
    }
    let installed = machine.variables();
    let names: BTreeSet<_> = installed.keys().chain(variables.keys()).collect();
    for name in names.into_iter().filter(|it| installed.get(*it) != variables.get(*it)) {
        let row = row_of_variable(name);
        let is_public = row.is_some_and(|row| !row.secret);
        let name_shown = row.map_or(name.as_str(), |row| row.name);
        let [from, to] = [&installed, variables].map(|it| it.get(name).map(String::as_str));
        lines.push(match (from, to) {
            _ if is_public => {
                format!("{name_shown}: {} -> {}", from.unwrap_or("none"), to.unwrap_or("none"))
            }
            (None, _) => format!("{name_shown} is added"),
            (_, None) => format!("{name_shown} is removed"),
            _ => format!("{name_shown} changes"),
        });
    }
    lines
}
