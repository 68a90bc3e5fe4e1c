//! Asks the nodes what no machine can tell: members, users, and which passwords work.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use serde_json::Value;

use super::decide::{LIVE, name_in_redis};
use super::facts::{Cluster, Facts, Health, Member, Process};
use crate::app::init::choices::setting_in;
use crate::app::init::folder::Folder;
use crate::app::init::founding::{self, APPLICATION_USER};
use crate::app::init::plan::Plan;
use crate::app::init::secrets::Kind;
use crate::app::resp::{Answer, Connection};
use crate::app::secure::Secure;
use crate::app::{Failure, ring};

/// Time limit for one reply. A change may wait for an election.
const PATIENCE: Duration = Duration::from_secs(15);

/// How the operator reaches the nodes.
#[derive(Debug)]
pub(super) struct Dialer {
    secure: Secure,
    port: u16,
}

impl Dialer {
    pub(super) fn new(folder: &Folder, plan: &Plan) -> Result<Self, Failure> {
        Ok(Self { secure: founding::secure(folder, plan)?, port: plan.ports().redis })
    }

    /// `None`: the password is wrong.
    pub(super) fn log_in(
        &self,
        host: &str,
        user: &str,
        password: &str,
    ) -> io::Result<Option<Connection>> {
        let mut connection = Connection::open_secure(&self.secure, host, self.port, PATIENCE)?;
        match connection.ask(&["AUTH", user, password]) {
            Ok(_) => Ok(Some(connection)),
            Err(error) if error.to_string().starts_with("WRONGPASS") => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Completes the facts of the machines.
pub(super) fn survey(folder: &Folder, plan: &Plan, facts: &mut Facts) -> Result<(), Failure> {
    let dialer = Dialer::new(folder, plan)?;
    let known = Known {
        passwords: known_values(plan, facts, Kind::Password),
        application_passwords: known_values(plan, facts, Kind::ApplicationPassword),
    };
    let mut operator = None;
    let mut problem = None;
    let mut has_gap = false;
    for (node, machine) in plan.nodes().iter().zip(&mut facts.machines) {
        let Some(process) = machine.process.as_mut().filter(|it| it.health >= Health::Ready) else {
            continue;
        };
        let host = node.host.name();
        match known.survey_node(&dialer, host, process) {
            Ok(Some(connection)) => operator = operator.or(Some(connection)),
            Ok(None) => problem = problem.or(Some(format!("{host}: WRONGPASS"))),
            Err(error) => {
                // Without its logins, a working password could pass for a revoked one.
                has_gap = true;
                problem = Some(format!("{host}: {error}"));
            }
        }
    }
    if let Some(mut connection) = operator.filter(|_| !has_gap) {
        facts.cluster = survey_cluster(&mut connection).map_err(|error| error.to_string());
    } else if let Some(problem) = problem {
        facts.cluster = Err(problem);
    }
    Ok(())
}

/// The values of a password that the file, the records and the machines have.
pub(super) fn known_values(plan: &Plan, facts: &Facts, kind: Kind) -> BTreeSet<String> {
    let mut values: BTreeSet<_> = plan.secrets.valid(kind).map(str::to_owned).collect();
    values.extend(facts.record().map(|it| it.values_of(kind)).unwrap_or_default());
    for machine in &facts.machines {
        let variables = machine.variables();
        values.extend(kind.setting().and_then(|it| setting_in(&variables, it)).map(str::to_owned));
    }
    values
}

struct Known {
    passwords: BTreeSet<String>,
    application_passwords: BTreeSet<String>,
}

impl Known {
    /// Returns a connection of `default`, unless no known password works.
    fn survey_node(
        &self,
        dialer: &Dialer,
        host: &str,
        process: &mut Process,
    ) -> io::Result<Option<Connection>> {
        for password in &self.application_passwords {
            if dialer.log_in(host, APPLICATION_USER, password)?.is_some() {
                process.application_passwords.insert(password.clone());
            }
        }
        let mut operator = None;
        for password in &self.passwords {
            if let Some(connection) = dialer.log_in(host, "default", password)? {
                process.passwords.insert(password.clone());
                operator = Some(connection);
            }
        }
        let Some(mut connection) = operator else { return Ok(None) };
        for setting in LIVE {
            let pair = connection.ask(&["CONFIG", "GET", name_in_redis(setting)])?.to_json();
            process.live.extend(pair[1].as_str().map(|value| (setting, value.to_owned())));
        }
        let saves = connection.info("persistence")?;
        let is = |name: &str, value: &str| saves.get(name).is_some_and(|it| it == value);
        process.lacks_backup = is("rdb_last_bgsave_status", "err") || is("rdb_last_save_time", "0");
        Ok(Some(connection))
    }
}

fn survey_cluster(connection: &mut Connection) -> Result<Cluster, Failure> {
    let status = ring::ask(connection, &["status"])?;
    let nodes = ring::ask(connection, &["nodes"])?;
    let member = |node: &Value| Member {
        number: node["node"].as_u64().unwrap_or_default() as usize,
        is_removed: node["state"] == "out",
        is_heard: node["heard"] == "yes",
    };
    let fields = status.as_object().into_iter().flatten();
    let numbers: BTreeMap<_, _> =
        fields.filter_map(|(name, value)| Some((name.clone(), value.as_u64()?))).collect();
    let number = |name: &str| numbers.get(name).copied().ok_or("the ring has no status");
    Ok(Cluster {
        members: nodes.as_array().into_iter().flatten().map(member).collect(),
        factor: number("factor")? as usize,
        partitions: number("partitions")? as u32,
        level: number("level")?,
        stored_passwords: stored_passwords(connection, "default")?,
        application_passwords: stored_passwords(connection, APPLICATION_USER)?,
        numbers,
    })
}

/// `None` for a user that is missing or off, or that has the password of the settings.
pub(super) fn stored_passwords(
    connection: &mut Connection,
    user: &str,
) -> io::Result<Option<usize>> {
    connection.ask(&["HELLO", "3"])?;
    let user = connection.ask(&["ACL", "GETUSER", user]).map(|it| Answer::to_json(&it))?;
    let has =
        |flag: &str| user["flags"].as_array().is_some_and(|all| all.iter().any(|it| it == flag));
    let count = user["passwords"].as_array().map(Vec::len);
    Ok(count.filter(|_| has("on") && !has("settingspass")))
}
