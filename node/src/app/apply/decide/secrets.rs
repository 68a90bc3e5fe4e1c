//! The change of a secret.
//!
//! **Invariants:** a value stops working only after the operator has deleted it from a file that
//! called it previous. A value that has stopped working, by hand or by `apply`, works again only if
//! the operator writes it into the file anew.

use std::collections::BTreeSet;

use super::Amended;
use crate::app::apply::facts::{Cluster, Facts, Record, Revoked, Stage};
use crate::app::apply::step::Step;
use crate::app::init::choices::setting_in;
use crate::app::init::plan::{FILE, Plan};
use crate::app::init::secrets::{Kind, Secrets};

pub(super) fn amend(amended: &mut Amended, facts: &Facts) -> Result<(), String> {
    if !facts.has_past() {
        return Ok(());
    }
    for kind in Kind::ALL {
        if let Some(record) = facts.record() {
            check_machines(&amended.plan, facts, record, kind)?;
            keep_previous(amended, facts, record, kind)?;
        } else {
            take_over(amended, facts, kind)?;
        }
        check_login(amended, facts, kind)?;
    }
    keep_nodes_together(amended, facts)
}

/// Refuses a value on a machine that neither the file nor any run has had.
fn check_machines(plan: &Plan, facts: &Facts, record: &Record, kind: Kind) -> Result<(), String> {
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

fn changed_on(host: &str, kind: Kind) -> String {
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
    kind: Kind,
) -> Result<(), String> {
    let before = record.secrets().expect("the record was checked");
    let old = before.current(kind);
    if amended.plan.secrets.has(kind, old) {
        return Ok(());
    }
    // While the cluster is down, nobody can tell. Its next look must then find the old value.
    let still_works = facts.cluster.is_err() || facts.ready().all(|it| it.accepts(kind, old));
    if still_works { note_previous(amended, kind, old) } else { Ok(()) }
}

fn note_previous(amended: &mut Amended, kind: Kind, value: &str) -> Result<(), String> {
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
    plan.set_secret(&key, value)
}

/// Without a record, only the first files of the folder tell an old value from one changed by hand.
fn take_over(amended: &mut Amended, facts: &Facts, kind: Kind) -> Result<(), String> {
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
            amended.plan.set_secret(kind.key(), value)
        }
        _ => Err(changed_on(host, kind)),
    }
}

/// Refuses to bring back a password that someone has taken from its user.
fn check_login(amended: &Amended, facts: &Facts, kind: Kind) -> Result<(), String> {
    let Some(user) = kind.user() else { return Ok(()) };
    let secrets = &amended.plan.secrets;
    let works = |value: &str| facts.ready().any(|it| it.accepts(kind, value));
    let is_known = match &facts.cluster {
        Ok(_) if kind == Kind::Password => true,
        Ok(cluster) => {
            amended.situation.stage == Stage::Serving && cluster.application_passwords.is_some()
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
        let proven = setting_in(&process.variables, kind.key());
        if let Some(secret) = proven.filter(|it| !amended.plan.secrets.has(kind, it)) {
            note_previous(amended, kind, secret)?;
        }
    }
    Ok(())
}

/// The secrets that must stop working.
pub(super) fn revoking(secrets: &Secrets, facts: &Facts) -> Vec<Revoked> {
    let mut revoking = BTreeSet::new();
    for kind in Kind::ALL {
        let mut values = facts.record().map(|it| it.values_of(kind)).unwrap_or_default();
        if let Some(setting) = kind.setting() {
            for machine in facts.machines.iter().filter(|it| it.record.is_none()) {
                values.extend(setting_in(&machine.variables(), setting).map(str::to_owned));
            }
        }
        values.retain(|value| !secrets.has(kind, value));
        revoking.extend(values.into_iter().map(|value| Revoked { key: kind.key().into(), value }));
    }
    revoking.into_iter().collect()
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
    pub(super) fn of(kind: Kind, secrets: &Secrets, facts: &Facts, cluster: &Cluster) -> Self {
        let stored = match kind {
            Kind::Password => cluster.stored_passwords,
            _ if cluster.application_passwords.is_none() => return Self::default(),
            _ => cluster.application_passwords,
        };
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
        let revoked: Vec<_> = revoked.map(|it| it.value).collect();
        let known = wanted.iter().chain(&revoked).filter(|it| works(it)).count();
        let has_unknown = stored.is_some_and(|count| count > known);
        let is_stored = stored.is_some() || replace_setting;
        let follows = kind == Kind::Password && is_stored && wanted.len() == 1 && !has_unknown;
        let user = kind.user().unwrap_or_default();
        Self {
            grant: (!passwords.is_empty()).then_some(Step::Grant {
                kind,
                passwords,
                replace_setting,
            }),
            // Without stored passwords, the restart of a node revokes its setting.
            revoke: (is_stored && !revoked.is_empty())
                .then_some(Step::Revoke { kind, passwords: revoked }),
            follow: follows.then_some(Step::FollowSetting),
            remark: has_unknown.then(|| {
                format!("the user {user} has a password that {FILE} does not know, and keeps it")
            }),
        }
    }
}
