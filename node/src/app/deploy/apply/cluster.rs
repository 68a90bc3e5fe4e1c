//! Asks the nodes what no machine can tell: members, users, and which passwords work.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use serde_json::Value;

use super::decide::{LIVE, name_in_redis};
use super::dialer::Dialer;
use super::facts::{Cluster, Facts, Health, Member, Process, Usage};
use crate::app::connect::resp::{Connection, Reply};
use crate::app::deploy::init::choices::setting_in;
use crate::app::deploy::init::plan::Plan;
use crate::app::deploy::init::secrets::Kind;
use crate::app::inspect::ring;
use crate::app::process::Failure;

/// Completes the facts of the machines.
pub(super) fn survey(dialer: &Dialer, plan: &Plan, facts: &mut Facts) {
    let kinds = plan.secrets.kinds().into_iter();
    let known: Vec<_> =
        kinds.filter_map(|it| Some((it.user()?, known_values(plan, facts, it)))).collect();
    let mut operator = None;
    let mut problem = None;
    let mut has_gap = false;
    for (node, machine) in plan.nodes().iter().zip(&mut facts.machines) {
        let Some(process) = machine.process.as_mut().filter(|it| it.health >= Health::Ready) else {
            continue;
        };
        let host = node.host.name();
        match survey_node(dialer, host, &known, process) {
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
        let users = known.iter().map(|(user, _)| *user);
        facts.cluster = survey_cluster(&mut connection, users).map_err(|error| error.to_string());
    } else if let Some(problem) = problem {
        facts.cluster = Err(problem);
    }
}

/// The values of a password that the file, the records and the machines have.
pub(super) fn known_values(plan: &Plan, facts: &Facts, kind: Kind<'_>) -> BTreeSet<String> {
    let mut values: BTreeSet<_> = plan.secrets.valid(kind).map(str::to_owned).collect();
    values.extend(facts.record().map_or_default(|it| it.values_of(kind)));
    for machine in &facts.machines {
        let variables = machine.variables();
        values.extend(kind.setting().and_then(|it| setting_in(&variables, it)).map(str::to_owned));
    }
    values
}

/// Returns a connection of `default`, unless none of its known passwords works.
fn survey_node(
    dialer: &Dialer,
    host: &str,
    known: &[(&str, BTreeSet<String>)],
    process: &mut Process,
) -> io::Result<Option<Connection>> {
    let mut operator = None;
    for (user, passwords) in known {
        for password in passwords {
            let Some(connection) = dialer.log_in(host, user, password)? else { continue };
            process.logins.insert(((*user).to_owned(), password.clone()));
            operator = operator.or((*user == "default").then_some(connection));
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
    let memory = connection.info("memory")?;
    let bytes = |name: &str| memory.get(name).and_then(|it| it.parse().ok()).unwrap_or_default();
    process.usage = Usage {
        memory: bytes("driftless_memory_counted"),
        memory_limit: bytes("maxmemory"),
        system_memory: bytes("total_system_memory"),
        data: bytes("driftless_data_bytes"),
        has_full_disk: memory.get("driftless_full").is_some_and(|it| it == "disk"),
    };
    Ok(Some(connection))
}

fn survey_cluster<'a>(
    connection: &mut Connection,
    users: impl Iterator<Item = &'a str>,
) -> Result<Cluster, Failure> {
    let status = ring::ask(connection, &["status"])?;
    let nodes = ring::ask(connection, &["nodes"])?;
    let member = |node: &Value| Member {
        number: node["node"].as_u64().unwrap_or_default() as usize,
        is_removed: node["state"] == "out",
        is_heard: node["heard"] == "yes",
        has_replicas: node["replicas"] != 0 || node["ring-voter"] == "yes",
    };
    let mut stored = BTreeMap::new();
    for user in users {
        stored.extend(stored_passwords(connection, user)?.map(|count| (user.to_owned(), count)));
    }
    let fields = status.as_object().into_iter().flatten();
    let numbers: BTreeMap<_, _> =
        fields.filter_map(|(name, value)| Some((name.clone(), value.as_u64()?))).collect();
    let number = |name: &str| numbers.get(name).copied().ok_or("the ring has no status");
    Ok(Cluster {
        members: nodes.as_array().into_iter().flatten().map(member).collect(),
        factor: number("factor")? as usize,
        partitions: number("partitions")? as u32,
        level: number("level")?,
        stored_passwords: stored,
        numbers,
    })
}

/// `None` for a user that is missing or off, or that has the password of the settings.
pub(super) fn stored_passwords(
    connection: &mut Connection,
    user: &str,
) -> io::Result<Option<usize>> {
    connection.ask(&["HELLO", "3"])?;
    let user = connection.ask(&["ACL", "GETUSER", user]).map(|it| Reply::to_json(&it))?;
    let has =
        |flag: &str| user["flags"].as_array().is_some_and(|all| all.iter().any(|it| it == flag));
    let count = user["passwords"].as_array().map(Vec::len);
    Ok(count.filter(|_| has("on") && !has("settingspass")))
}
