//! The thin half of `apply`: carries out the steps in order, and stops at the first trouble.

mod trial;
mod waiting;

use std::process::{Command, Stdio};
use std::time::Duration;

use driftless_core::ring::{Kind as KeyspaceKind, Setting};
use serde_json::Value;

use self::waiting::{Pending, patiently};
use super::cluster::{known_values, stored_passwords};
use super::decide::{Decision, Wanted};
use super::dialer::Dialer;
use super::facts::{Facts, Record};
use super::site::{RECORD, Site, data_directory};
use super::step::{Afterwards, Installation, Step, Target};
use crate::app::connect::own_node::parse_variables;
use crate::app::connect::resp::Connection;
use crate::app::deploy::init::folder::Folder;
use crate::app::deploy::init::machine::SETTINGS;
use crate::app::deploy::init::plan::Plan;
use crate::app::deploy::init::secrets::Kind;
use crate::app::deploy::init::{clients, founding, users};
use crate::app::inspect::ring;
use crate::app::process::Failure;

/// How long a node or a command may show no progress.
const TIMEOUT: Duration = Duration::from_mins(1);
/// The same for replicas that move, and for a backup. Neither shows progress within a partition.
const TIMEOUT_WITH_DATA: Duration = Duration::from_hours(2);

#[derive(Debug)]
pub(super) struct Runner<'a> {
    plan: &'a Plan,
    facts: &'a Facts,
    wanted: &'a Wanted,
    decision: &'a Decision,
    folder: &'a mut Folder,
    site: &'a mut Site,
    dialer: Dialer,
}

impl<'a> Runner<'a> {
    pub(super) fn new(
        (plan, facts): (&'a Plan, &'a Facts),
        (wanted, decision): (&'a Wanted, &'a Decision),
        folder: &'a mut Folder,
        site: &'a mut Site,
    ) -> Result<Self, Failure> {
        let dialer = site.dialer(folder, plan)?;
        Ok(Self { plan, facts, wanted, decision, folder, site, dialer })
    }

    pub(super) fn carry_out(mut self) -> Result<(), Failure> {
        let steps = &self.decision.steps;
        for (done, step) in steps.iter().enumerate() {
            say!("[{}/{}] {step}", done + 1, steps.len());
            self.take(step).map_err(|error| {
                format!("stopped in step {}: {error}. Mend that, and run this again", done + 1)
            })?;
        }
        Ok(())
    }

    fn take(&mut self, step: &Step) -> Result<(), Failure> {
        match step {
            Step::Grant { user, passwords, replace_setting } => {
                self.grant(user, passwords, *replace_setting)
            }
            Step::DefineUser(user) => self.anywhere(|it| Ok(users::define(it, self.plan, user)?)),
            Step::WriteFolder => self.folder.commit().map(drop),
            Step::Record(record) => self.record(record),
            Step::Revoke { user, passwords } => self.revoke(user, passwords),
            Step::DeleteUser(user) => {
                self.anywhere(|it| Ok(it.ask(&["ACL", "DELUSER", user]).map(drop)?))
            }
            Step::FollowSetting => self.follow_setting(),
            Step::Tune { target, settings } => self.tune(target, settings),
            Step::Install(installation) => self.install(installation),
            Step::Start(target) => self.start(target),
            Step::AcceptLoss(target) => self.call(target.at, &["start_accepting_loss"]),
            Step::Stop(target) => {
                self.await_others(target).and_then(|()| self.call(target.at, &["stop"]))
            }
            Step::Adopt { target, folder } => self.adopt(target, folder),
            Step::Restart(target) => self.restart(target),
            Step::Await(target) => self.await_node(target.at),
            Step::Found => self.call(0, &["found"]),
            Step::Load { backup } => self.without_eviction(|| self.load(backup)),
            Step::SetUp => self.anywhere(|it| Ok(users::set_up(it, self.plan)?)),
            Step::SetRing { name, value } => self.set_ring(name, value),
            Step::Settle => self.settle(&Value::Null),
            Step::Retire { number, host, .. } => self.retire(*number, host),
            Step::Disable { host } => self.disable(host),
            Step::Backup(target) => self.back_up(target),
            Step::Mark => founding::mark(self.folder).and_then(|()| self.folder.commit().map(drop)),
            Step::LookAgain => Ok(()),
        }
    }

    fn call(&mut self, at: usize, words: &[&str]) -> Result<(), Failure> {
        Ok(self.site.shell(at).call(words).map(drop)?)
    }

    /// The positions of the machines that are not away.
    fn present(&self) -> impl Iterator<Item = usize> + use<'a> {
        let away = &self.decision.away;
        (0..self.plan.nodes().len()).filter(|at| !away.contains(at))
    }

    fn record(&mut self, record: &Record) -> Result<(), Failure> {
        let text = toml::to_string(&record.with_file(self.plan))?;
        for at in self.present() {
            self.site.shell(at).send(&["receive_file", RECORD], text.as_bytes())?;
            self.call(at, &["install_files", "reload", "0", RECORD])?;
        }
        Ok(())
    }

    fn install(&mut self, installation: &Installation) -> Result<(), Failure> {
        let Installation { target, files, has_program, then, .. } = installation;
        let is_restarted = self.decision.steps.contains(&Step::Restart(target.clone()));
        let is_last = *has_program || files.contains(&SETTINGS);
        let then = if is_restarted && is_last { Afterwards::Restart } else { *then };
        let revision = self.plan.revision.to_string();
        let mut words = vec!["install_files", then.word(), &revision];
        words.extend(has_program.then_some("program"));
        words.extend(files);
        if then == Afterwards::Reload {
            return self.on_trial(target, then, |it| it.call(target.at, &words));
        }
        self.keep_good(target)?;
        self.call(target.at, &words)
    }

    fn adopt(&mut self, target: &Target, folder: &str) -> Result<(), Failure> {
        let variables = parse_variables(&self.wanted.machines[target.at].files[SETTINGS]);
        self.call(target.at, &["adopt", folder, data_directory(&variables)])
    }

    fn start(&mut self, target: &Target) -> Result<(), Failure> {
        // It may have begun to serve since the plan was made.
        if self.call(target.at, &["health", "--caught-up"]).is_ok() {
            return self.restart(target);
        }
        self.call(target.at, &["start"])
    }

    fn restart(&mut self, target: &Target) -> Result<(), Failure> {
        self.await_others(target)?;
        self.on_trial(target, Afterwards::Restart, |it| {
            it.call(target.at, &["start"])?;
            it.await_node(target.at)
        })
    }

    fn await_others(&mut self, target: &Target) -> Result<(), Failure> {
        let down = &self.decision.down;
        let mut others = self.present().filter(|at| *at != target.at && !down.contains(at));
        others.try_for_each(|at| self.await_node(at))
    }

    /// Waits until a node has caught up. Fails at once if its process has ended.
    fn await_node(&mut self, at: usize) -> Result<(), Failure> {
        let shell = self.site.shell(at);
        let host = shell.host().to_owned();
        patiently(TIMEOUT, || {
            let Err(said) = shell.call(&["health", "--caught-up"]) else { return Ok(()) };
            if shell.call(&["process_id"]).map_err(Pending::Failed)? == "0" {
                say!("{}", shell.call(&["last_words"]).unwrap_or_default());
                return Err(Pending::Failed(format!("the node on {host} has ended")));
            }
            // The command first says which settings it uses, and which port and route it asks.
            let after = |words| said.split_once(words).map(|(_, rest)| rest);
            let reason = after("caught-up: ").or(after("; ")).unwrap_or(&said);
            Err(Pending::Waits(format!("{host}: {reason}")))
        })
    }

    fn grant(
        &self,
        user: &str,
        passwords: &[String],
        replace_setting: bool,
    ) -> Result<(), Failure> {
        let mut command = ["ACL", "SETUSER", user].map(str::to_owned).to_vec();
        command.extend(replace_setting.then(|| "resetpass".to_owned()));
        command.extend(passwords.iter().map(|it| format!(">{it}")));
        self.anywhere(|it| Ok(it.ask(&command).map(drop)?))?;
        passwords.iter().try_for_each(|it| self.await_login(user, it, true))
    }

    fn revoke(&self, user: &str, passwords: &[String]) -> Result<(), Failure> {
        for password in passwords {
            self.anywhere(|it| match it.ask(&["ACL", "SETUSER", user, &format!("<{password}")]) {
                Err(error) if !error.to_string().contains("does not exist") => Err(error.into()),
                _ => Ok(()),
            })?;
            self.await_login(user, password, false)?;
        }
        for host in self.dialer.hosts() {
            // A node that takes no connection has none either, or is about to be restarted.
            if let Ok(mut connection) = self.connect(host) {
                match connection.ask(&["CLIENT", "KILL", "USER", user]) {
                    // The command reports the nodes that are down.
                    Err(error) if !error.to_string().starts_with("PARTIAL") => Err(error)?,
                    _ => (),
                }
            }
        }
        Ok(())
    }

    /// Waits until no node that answers gives the wrong verdict on a password.
    fn await_login(&self, user: &str, password: &str, should_work: bool) -> Result<(), Failure> {
        self.dialer.hosts().try_for_each(|host| {
            patiently(TIMEOUT, || match self.dialer.log_in(host, user, password) {
                Ok(login) if login.is_some() != should_work => {
                    Err(Pending::Waits(format!("{host} has not learned of the change yet")))
                }
                _ => Ok(()),
            })
        })
    }

    fn follow_setting(&self) -> Result<(), Failure> {
        self.anywhere(|connection| {
            // Someone may have added a password since the plan was made.
            if stored_passwords(connection, "default")? == Some(1) {
                connection.ask(&["ACL", "SETUSER", "default", "settingspass"])?;
            }
            Ok(())
        })
    }

    /// A load has a tunnel to one node only, so it could not tell whether the others have evicted.
    fn without_eviction(&self, work: impl FnOnce() -> Result<(), Failure>) -> Result<(), Failure> {
        let mut evicting = Vec::new();
        for (node, machine) in self.plan.nodes().iter().zip(&self.wanted.machines) {
            let mut variables = parse_variables(&machine.files[SETTINGS]);
            if let Some(policy) = variables.remove("DRIFTLESS_MAXMEMORY_POLICY") {
                evicting.push((node.host.name(), policy));
            }
        }
        let set = |host, policy| trial::set(&mut self.connect(host)?, "maxmemory-policy", policy);
        let stopped = evicting.iter().try_for_each(|(host, _)| set(host, "noeviction"));
        let done = stopped.and_then(|()| work());
        let resumed = evicting.iter().try_for_each(|(host, policy)| set(host, policy));
        done.and(resumed)
    }

    /// Runs `cli --load` with the variables of a node, which lead to the bucket.
    fn load(&self, backup: &str) -> Result<(), Failure> {
        let mut variables = parse_variables(&self.wanted.machines[0].files[SETTINGS]);
        variables.retain(|name, _| !name.starts_with("DRIFTLESS_") || name.contains("S3_"));
        let mut load = Command::new(std::env::current_exe()?);
        load.arg("cli").arg("--url").arg(self.folder.path(clients::CONNECTION));
        let host = self.plan.nodes()[0].host.name();
        let (_, (address, port)) = self.dialer.open(host)?;
        load.args(["-h", &address, "-p", &port.to_string(), "--tls", "--sni", host]);
        load.arg(format!("--load={backup}"));
        let users: Vec<_> = self.plan.application_users().collect();
        load.arg(format!("--keep-passwords=default,{}", users.join(",")));
        let status = load.envs(variables).stdin(Stdio::null()).status()?;
        if status.success() { Ok(()) } else { Err("the backup is not loaded".into()) }
    }

    fn retire(&mut self, number: usize, host: &str) -> Result<(), Failure> {
        let number = number.to_string();
        let epoch = self.change_ring(&["drain", &number])?;
        self.settle(&epoch)?;
        self.disable(host)?;
        let epoch = self.change_ring(&["remove", &number])?;
        self.settle(&epoch)
    }

    fn disable(&mut self, host: &str) -> Result<(), Failure> {
        if let Some(shell) = self.site.leaving(host) {
            shell.call(&["retire", &self.plan.id])?;
        }
        Ok(())
    }

    /// The ring may refuse a kind, or give a resharding up, after it has accepted the request.
    fn set_ring(&self, name: &str, value: &str) -> Result<(), Failure> {
        let epoch = self.change_ring(&["set", name, value])?;
        if let Ok(Setting::Kind(keyspace, KeyspaceKind::Eventual)) = Setting::parse(name, value) {
            self.anywhere(|it| ring::await_kind(it, keyspace, &epoch))?;
        }
        if matches!(name, "partitions" | "colocate") {
            self.settle(&epoch)?;
            let status = self.anywhere(|it| ring::ask(it, &["status"]))?;
            ring::given_up(name, &status).map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    /// Returns the epoch of the change.
    fn change_ring(&self, words: &[&str]) -> Result<Value, Failure> {
        let epoch = self.anywhere(|it| ring::ask(it, words))?;
        self.await_ring(|status| status["epoch"].as_u64() >= epoch.as_u64())?;
        Ok(epoch)
    }

    fn settle(&self, epoch: &Value) -> Result<(), Failure> {
        self.await_ring(|status| ring::is_done(status, epoch))
    }

    fn await_ring(&self, is_done: impl Fn(&Value) -> bool) -> Result<(), Failure> {
        patiently(TIMEOUT_WITH_DATA, || {
            let status = self.anywhere(|it| ring::ask(it, &["status"]));
            let status = status.map_err(|error| Pending::Failed(error.to_string()))?;
            if is_done(&status) {
                return Ok(());
            }
            let moves = status["moves"].as_array().map_or(0, Vec::len);
            let note = status["notes"][0].as_str().map_or_default(|it| format!("; {it}"));
            Err(Pending::Waits(format!("partitions that are moving: {moves}{note}")))
        })
    }

    fn back_up(&self, target: &Target) -> Result<(), Failure> {
        let mut connection = self.connect(&target.host)?;
        connection.set_timeout(TIMEOUT_WITH_DATA)?;
        patiently(TIMEOUT_WITH_DATA, || match connection.ask(&["SAVE"]) {
            Ok(_) => Ok(()),
            Err(error) if error.to_string().contains("in progress") => {
                Err(Pending::Waits(format!("{target} is still writing an earlier backup")))
            }
            Err(error) => Err(Pending::Failed(format!("{target} cannot write backups: {error}"))),
        })
    }

    /// Does something at the first node that can. An error of the command itself is final.
    fn anywhere<T>(
        &self,
        mut action: impl FnMut(&mut Connection) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut hosts = self.dialer.hosts().cycle();
        let mut last_problem = String::new();
        let outcome = patiently(TIMEOUT, || {
            let host = hosts.next().expect("a cluster has a node");
            let problem = match self.connect(host).map(|mut it| action(&mut it)) {
                Ok(Ok(outcome)) => return Ok(outcome),
                Ok(Err(error)) if !is_temporary(&*error) => {
                    return Err(Pending::Failed(error.to_string()));
                }
                Ok(Err(error)) | Err(error) => error,
            };
            last_problem = format!("{host}: {problem}");
            Err(Pending::Waits("no node has taken the command yet".to_owned()))
        });
        outcome.map_err(|error| match last_problem.as_str() {
            "" => error,
            problem => format!("{error} ({problem})").into(),
        })
    }

    fn connect(&self, host: &str) -> Result<Connection, Failure> {
        let current = self.plan.secrets.current(Kind::Password);
        let known = known_values(self.plan, self.facts, Kind::Password);
        let others = known.iter().map(String::as_str).filter(|it| *it != current);
        for password in [current].into_iter().chain(others) {
            if let Some(connection) = self.dialer.log_in(host, "default", password)? {
                return Ok(connection);
            }
        }
        Err(format!("{host} refuses the password").into())
    }
}

/// Whether a connection has failed, or a node expects to do better soon.
fn is_temporary(error: &(dyn std::error::Error + 'static)) -> bool {
    let kind = error.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
    let text = error.to_string();
    let is_unsure = text.starts_with("UNKNOWN") || driftless::reply::is_for_now(&text);
    is_unsure || kind.is_some_and(|kind| kind != std::io::ErrorKind::Other)
}
