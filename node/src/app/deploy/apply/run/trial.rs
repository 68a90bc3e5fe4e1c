//! A change of a node that serves is on trial: if the node stops serving, it is taken back.
//!
//! **Invariant: no further node gets a change before this one has passed.**

use std::time::Duration;

use super::Runner;
use super::waiting::{Pending, patiently};
use crate::app::connect::resp::Connection;
use crate::app::deploy::apply::decide::name_in_redis;
use crate::app::deploy::apply::facts::INSTALLED;
use crate::app::deploy::apply::step::{Afterwards, Target, Tuning};
use crate::app::deploy::init::secrets::Kind;
use crate::app::process::Failure;

/// How long a node that has caught up may fail its clients.
const SERVES_WITHIN: Duration = Duration::from_secs(10);
/// A key that does not exist. Its deletion goes through the log, and changes nothing.
const PROBE: &str = "driftless-apply-probe";

impl Runner<'_> {
    /// Makes a change of the files or the process of a node.
    pub(super) fn on_trial(
        &mut self,
        target: &Target,
        then: Afterwards,
        change: impl FnOnce(&mut Self) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if !self.keep_good(target)? {
            return change(self);
        }
        let Err(problem) = change(self).and_then(|()| self.check_service(target)) else {
            return self.keep_good(target).map(drop);
        };
        say!("      {target} gets its last good settings back");
        let taken_back = self.site.shell(target.at).call(&["take_back", then.word()]);
        let taken_back = taken_back.map_err(Failure::from).and_then(|_| self.await_node(target.at));
        Err(verdict(target, &problem, taken_back))
    }

    /// Lets a machine keep its files, if its node has served. Returns whether it did.
    pub(super) fn keep_good(&mut self, target: &Target) -> Result<bool, Failure> {
        let has_served = self.facts.cluster.is_ok()
            && self.facts.machines[target.at].ready().is_some_and(|it| !it.logins.is_empty());
        if has_served {
            self.site.shell(target.at).call(&[&["keep_good"][..], &INSTALLED].concat())?;
        }
        Ok(has_served)
    }

    /// The connection stays open, because the change may keep any new one out.
    pub(super) fn tune(&mut self, target: &Target, settings: &[Tuning]) -> Result<(), Failure> {
        let mut connection = self.connect(&target.host)?;
        let tuned = settings.iter().try_for_each(|it| set(&mut connection, it.setting, &it.to));
        let tried = tuned.and_then(|()| self.check_service_beside(target, Some(&mut connection)));
        let Err(problem) = tried else { return Ok(()) };
        let taken_back =
            settings.iter().try_for_each(|it| set(&mut connection, it.setting, &it.from));
        Err(verdict(target, &problem, taken_back))
    }

    fn check_service(&mut self, target: &Target) -> Result<(), Failure> {
        self.check_service_beside(target, None)?;
        // The tunnel ends on the node's own machine, so it cannot tell whether others get through.
        let mut others = self.present().filter(|at| *at != target.at);
        let witness = others.find(|at| self.wanted.machines[*at].program.checks_ports());
        let Some(witness) = witness else { return Ok(()) };
        let address = self.plan.nodes()[target.at].host.for_nodes(self.plan.ports().http);
        let shell = self.site.shell(witness);
        match shell.call(&["reach", &format!("tcp/{address}")])?.lines().next() {
            Some(problem) => Err(format!("{} cannot reach {problem}", shell.host()).into()),
            None => Ok(()),
        }
    }

    /// Whether the operator and an application get in and can write. Meanwhile, `kept` is in use,
    /// so that no idle timeout ends it.
    fn check_service_beside(
        &self,
        target: &Target,
        mut kept: Option<&mut Connection>,
    ) -> Result<(), Failure> {
        let mut last_problem = String::new();
        let outcome = patiently(SERVES_WITHIN, || {
            if let Some(kept) = &mut kept {
                let _ = kept.call(&["PING"]);
            }
            self.probe(&target.host).map_err(|problem| {
                last_problem = problem.to_string();
                Pending::Waits(format!("{target} does not serve yet"))
            })
        });
        outcome.map_err(|_| last_problem.into())
    }

    fn probe(&self, host: &str) -> Result<(), Failure> {
        let mut operator = self.connect(host)?;
        operator.ask(&["DEL", PROBE])?;
        let exists = |user: &&str| {
            self.facts.cluster.as_ref().is_ok_and(|it| it.stored_passwords.contains_key(*user))
        };
        let Some(user) = self.plan.application_users().find(exists) else { return Ok(()) };
        let login = self.dialer.log_in(host, user, self.plan.secrets.current(Kind::User(user)))?;
        // Any reply will do, since its rules may forbid the command.
        login.ok_or_else(|| format!("{user} cannot log in"))?.call(&["PING"])?;
        Ok(())
    }
}

fn verdict(target: &Target, problem: &Failure, taken_back: Result<(), Failure>) -> Failure {
    let outcome = match taken_back {
        Ok(()) => "It has its last good settings again".to_owned(),
        Err(error) => format!("The change could not be taken back ({error})"),
    };
    format!("{target} does not serve after this change: {problem}. {outcome}").into()
}

pub(super) fn set(
    connection: &mut Connection,
    setting: &'static str,
    value: &str,
) -> Result<(), Failure> {
    let name = name_in_redis(setting);
    match connection.ask(&["CONFIG", "SETLOCAL", name, value]) {
        // Until then, CONFIG SET changes one node.
        Err(error) if is_before_ring_upgrade(&error.to_string()) => {
            connection.ask(&["CONFIG", "SET", name, value])?
        }
        reply => reply?,
    };
    Ok(())
}

/// Whether an error says that the node or its cluster lacks a command of this release.
fn is_before_ring_upgrade(error: &str) -> bool {
    error.contains("unknown subcommand") || error.contains("ring upgrade")
}
