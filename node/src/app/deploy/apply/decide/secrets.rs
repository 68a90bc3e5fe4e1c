//! The change of a secret.
//!
//! **Invariants:** a value stops working only after the operator has deleted it from a file that
//! called it previous. A value that has stopped working, by hand or by `apply`, works again only if
//! the operator writes it into the file anew.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};

use super::Amended;
use crate::app::deploy::apply::facts::{Cluster, Facts, Machine, Record, Revoked, Stage};
use crate::app::deploy::apply::step::Step;
use crate::app::deploy::init::choices::setting_in;
use crate::app::deploy::init::plan::{FILE, Plan};
use crate::app::deploy::init::secrets::{Kind, Secrets};

pub(super) fn amend(amended: &mut Amended, facts: &Facts) -> Result<(), String> {
    if !facts.has_past() {
        return Ok(());
    }
    for kind in amended.plan.secrets.clone().kinds() {
        if let Some(record) = facts.record() {
            check_machines(&amended.plan, facts, record, kind)?;
            check_sources(&amended.plan, record, kind)?;
            keep_previous(amended, facts, record, kind)?;
        } else {
            take_over(amended, facts, kind)?;
        }
        check_login(amended, facts, kind)?;
    }
    keep_nodes_together(amended, facts)
}

/// Refuses a value on a machine that neither the file nor any run has had.
fn check_machines(
    plan: &Plan,
    facts: &Facts,
    record: &Record,
    kind: Kind<'_>,
) -> Result<(), String> {
    let Some(setting) = kind.setting() else { return Ok(()) };
    for (node, machine) in plan.nodes().iter().zip(&facts.machines) {
        let variables = machine.variables();
        let Some(value) = setting_in(&variables, setting) else { continue };
        let mut records = machine.record.iter().chain([record]);
        let was_applied = records.any(|it| it.values_of(kind).iter().any(|it| it == value));
        if !was_applied && !plan.secrets.has(kind, value) {
            return Err(changed_on(node.host.name(), kind));
        }
    }
    Ok(())
}

/// Refuses a revoked value in a variable or a file. Git does not update those with `init.toml`.
fn check_sources(plan: &Plan, record: &Record, kind: Kind<'_>) -> Result<(), String> {
    let applied = record.secrets().expect("the record was checked");
    for (source, value) in &plan.values {
        let is_new = plan.secrets.has(kind, value) && !applied.has(kind, value);
        if is_new && record.revoked.contains(&digest_of(plan, &kind.key(), value)) {
            return Err(format!(
                "{source} has a value of {} that was revoked: give it the present value. To bring \
                 the revoked one back, write it into {FILE} itself",
                kind.key()
            ));
        }
    }
    Ok(())
}

/// What the machines remember of the secrets that earlier runs and this one revoke.
pub(super) fn revoked(plan: &Plan, facts: &Facts) -> BTreeSet<String> {
    let mut all = facts.record().map_or_default(|it| it.revoked.clone());
    all.extend(revoking(&plan.secrets, facts).iter().map(|it| digest_of(plan, &it.key, &it.value)));
    all
}

fn digest_of(plan: &Plan, key: &str, value: &str) -> String {
    HEXLOWER.encode(digest(&SHA256, format!("{} {key} {value}", plan.id).as_bytes()).as_ref())
}

fn changed_on(host: &str, kind: Kind<'_>) -> String {
    format!(
        "{host} has a {key} that {FILE} does not know. If it is right, put it into {FILE} as {key}, \
         or as {} to change it. If not, delete its line in /etc/driftless/driftless.env there",
        kind.previous_key(),
        key = kind.key(),
    )
}

/// Notes the old value as the previous one, if the operator has changed a secret.
fn keep_previous(
    amended: &mut Amended,
    facts: &Facts,
    record: &Record,
    kind: Kind<'_>,
) -> Result<(), String> {
    let before = record.secrets().expect("the record was checked");
    let old = before.current(kind);
    if old.is_empty() || amended.plan.secrets.has(kind, old) {
        return Ok(());
    }
    // While the cluster is down, nobody can tell. Its next look must then find the old value.
    let still_works = facts.cluster.is_err() || facts.ready().all(|it| it.accepts(kind, old));
    if still_works { note_previous(amended, kind, old) } else { Ok(()) }
}

fn note_previous(amended: &mut Amended, kind: Kind<'_>, value: &str) -> Result<(), String> {
    let Amended { plan, remarks, .. } = amended;
    let key = kind.previous_key();
    if plan.secrets.previous(kind).is_some() {
        return Err(format!(
            "{} has changed again, and only one old value can keep working: delete the line {key} \
             from {FILE}",
            kind.key()
        ));
    }
    remarks.push(format!("the old {} works until you delete {key} from {FILE}", kind.key()));
    plan.set_previous(kind, value)
}

/// Without a record, only the first files of the folder tell an old value from one changed by hand.
fn take_over(amended: &mut Amended, facts: &Facts, kind: Kind<'_>) -> Result<(), String> {
    let Some(setting) = kind.setting() else { return Ok(()) };
    let secrets = amended.plan.secrets.clone();
    let mut others = Vec::new();
    let mut is_in_use = facts.ready().any(|it| it.accepts(kind, secrets.current(kind)));
    for (node, machine) in amended.plan.nodes().iter().zip(&facts.machines) {
        match setting_in(&machine.variables(), setting) {
            Some(value) if value == secrets.current(kind) => is_in_use = true,
            Some(value) if !secrets.has(kind, value) => {
                others.push((node.host.name().to_owned(), value.to_owned()));
            }
            _ => (),
        }
    }
    let Some((host, _)) = others.first() else { return Ok(()) };
    let is_first = |value: &str| facts.first_secrets.contains(value);
    let by_hand: BTreeSet<_> = others.iter().map(|it| &it.1).filter(|it| !is_first(it)).collect();
    match by_hand.first() {
        // These machines were installed again with a secret that has been replaced.
        None if is_in_use => Ok(()),
        Some(value) if by_hand.len() == 1 && is_first(secrets.current(kind)) => {
            amended.remarks.push(format!("{FILE} takes over the {} of the machines", kind.key()));
            amended.plan.set_secret(kind, value)
        }
        _ => Err(changed_on(host, kind)),
    }
}

/// Refuses to bring back a password that someone has taken from its user.
fn check_login(amended: &Amended, facts: &Facts, kind: Kind<'_>) -> Result<(), String> {
    let Some(user) = kind.user() else { return Ok(()) };
    let secrets = &amended.plan.secrets;
    let works = |value: &str| facts.ready().any(|it| it.accepts(kind, value));
    let is_known = match &facts.cluster {
        Ok(_) if kind == Kind::Password => true,
        Ok(cluster) => {
            let is_old = facts
                .record()
                .and_then(Record::plan)
                .is_none_or(|it| !it.secrets.current(kind).is_empty());
            amended.situation.stage == Stage::Serving
                && is_old
                && cluster.stored_passwords.contains_key(user)
        }
        Err(why) => kind == Kind::Password && why.contains("WRONGPASS"),
    };
    let is_new = match facts.record().and_then(Record::secrets) {
        Some(before) => before.current(kind) != secrets.current(kind),
        None => secrets.previous(kind).is_some_and(works),
    };
    let can_grant = is_new && facts.cluster.is_ok();
    if !is_known || can_grant || works(secrets.current(kind)) {
        return Ok(());
    }
    Err(format!(
        "the user {user} does not log in with the {key} of {FILE}. Put its present password there, \
         as {key}, or as {} beside a new one",
        kind.previous_key(),
        key = kind.key(),
    ))
}

/// A node that serves keeps its links only while the others accept the secret that it proves.
fn keep_nodes_together(amended: &mut Amended, facts: &Facts) -> Result<(), String> {
    let kind = Kind::ClusterSecret;
    for process in facts.ready() {
        let proven = setting_in(&process.variables, &kind.key());
        if let Some(secret) = proven.filter(|it| !amended.plan.secrets.has(kind, it)) {
            note_previous(amended, kind, secret)?;
        }
    }
    Ok(())
}

/// The secrets that must stop working.
pub(super) fn revoking(secrets: &Secrets, facts: &Facts) -> Vec<Revoked> {
    let mut revoking = facts.record().map_or_default(|it| it.revoking.clone());
    let mut add = |kind: Kind<'_>, value: &str| {
        if !revoking.iter().any(|it| it.key == kind.key() && it.value == value) {
            revoking.push(Revoked { key: kind.key(), value: value.to_owned(), is_closed: false });
        }
    };
    let applied = facts.record().and_then(Record::secrets).unwrap_or_default();
    for kind in applied.kinds() {
        applied.valid(kind).for_each(|value| add(kind, value));
    }
    for variables in facts.machines.iter().filter(|it| it.record.is_none()).map(Machine::variables)
    {
        for kind in Kind::USUAL {
            kind.setting().and_then(|it| setting_in(&variables, it)).inspect(|it| add(kind, it));
        }
    }
    revoking.retain(|it| Kind::of_key(&it.key).is_some_and(|kind| !secrets.has(kind, &it.value)));
    revoking.sort_unstable();
    revoking
}

/// The users whose rights are new in the file, or have changed there.
pub(super) fn defined_users(plan: &Plan, facts: &Facts) -> Vec<Step> {
    let applied = facts.record().and_then(Record::plan).map_or_default(|it| it.users);
    let changed = plan.application_users().filter(|it| plan.users.get(*it) != applied.get(*it));
    changed.map(|it| Step::DefineUser(it.to_owned())).collect()
}

/// The users that the file has lost, each with its password.
pub(super) fn deleted_users(secrets: &Secrets, revoking: &[Revoked]) -> Vec<Step> {
    let kinds = revoking.iter().filter_map(|it| Kind::of_key(&it.key));
    let users: BTreeSet<_> =
        kinds.filter(|it| secrets.current(*it).is_empty()).filter_map(Kind::user).collect();
    users.into_iter().map(|it| Step::DeleteUser(it.to_owned())).collect()
}

/// The steps for the passwords of one user.
#[derive(Debug, Default)]
pub(super) struct Passwords {
    pub(super) grant: Option<Step>,
    pub(super) revoke: Option<Step>,
    /// It comes after the restarts.
    pub(super) follow: Option<Step>,
    pub(super) remark: Option<String>,
}

impl Passwords {
    pub(super) fn of(kind: Kind<'_>, secrets: &Secrets, facts: &Facts, cluster: &Cluster) -> Self {
        let Some(user) = kind.user() else { return Self::default() };
        let stored = cluster.stored_passwords.get(user).copied();
        if stored.is_none() && kind != Kind::Password {
            return Self::default();
        }
        let works = |value: &str| facts.ready().any(|it| it.accepts(kind, value));
        let before = facts.record().and_then(Record::secrets);
        let is_new = |value: &str| before.as_ref().is_some_and(|it| !it.has(kind, value));
        // A previous password that someone has taken from the user stays revoked.
        let is_wanted = |it: &&str| *it == secrets.current(kind) || works(it) || is_new(it);
        let wanted: Vec<_> = secrets.valid(kind).filter(is_wanted).map(str::to_owned).collect();
        let missing: Vec<_> = wanted.iter().filter(|it| !works(it)).cloned().collect();
        // A setting holds one password, so the cluster must store them while there are two.
        let replace_setting = stored.is_none() && (wanted.len() > 1 || !missing.is_empty());
        let passwords = if replace_setting { wanted.clone() } else { missing.clone() };
        let revoked = revoking(secrets, facts).into_iter().filter(|it| it.key == kind.key());
        let revoked = revoked.filter(|it| !it.is_closed || works(&it.value));
        let revoked: Vec<_> = revoked.map(|it| it.value).collect();
        let known = wanted.iter().chain(&revoked).filter(|it| works(it)).count();
        let has_unknown = stored.is_some_and(|count| count > known);
        let is_stored = stored.is_some() || replace_setting;
        let follows = kind == Kind::Password && is_stored && wanted.len() == 1 && !has_unknown;
        Self {
            grant: (!passwords.is_empty()).then_some(Step::Grant {
                user: user.to_owned(),
                passwords,
                replace_setting,
            }),
            // Without stored passwords, the restart of a node revokes its setting.
            revoke: (is_stored && !revoked.is_empty())
                .then_some(Step::Revoke { user: user.to_owned(), passwords: revoked }),
            follow: follows.then_some(Step::FollowSetting),
            remark: has_unknown.then(|| {
                format!("the user {user} has a password that {FILE} does not know, and keeps it")
            }),
        }
    }
}
