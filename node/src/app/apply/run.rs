//! The thin half of `apply`: carries out the steps in order, and stops at the first trouble.

mod waiting;

use std::collections::BTreeSet;
use std::process::{Command, Stdio};
use std::time::Duration;

use driftless_core::ring::{Kind as KeyspaceKind, Setting};
use serde_json::Value;

use self::waiting::{Pending, patiently};
use super::cluster::{Dialer, stored_passwords};
use super::decide::{Wanted, name_in_redis};
use super::facts::Record;
use super::site::{RECORD, Site};
use super::step::{Afterwards, Installation, Step, Target, Tuning};
use crate::app::init::authority::{NODE_CERTIFICATE, NODE_KEY};
use crate::app::init::folder::Folder;
use crate::app::init::machine::{SETTINGS, file_of};
use crate::app::init::plan::Plan;
use crate::app::init::secrets::Kind;
use crate::app::init::{clients, founding};
use crate::app::own_node::parse_variables;
use crate::app::resp::Connection;
use crate::app::{Failure, ring};

/// How long a node or a command may show no progress.
const PATIENCE: Duration = Duration::from_mins(2);
/// The same for replicas that move, and for a backup. Neither shows progress within a partition.
const PATIENCE_WITH_DATA: Duration = Duration::from_hours(2);

#[derive(Debug)]
pub(super) struct Runner<'a> {
    plan: &'a Plan,
    wanted: &'a Wanted,
    folder: &'a mut Folder,
    site: &'a mut Site,
    /// Those with which `default` may log in at some node.
    passwords: BTreeSet<String>,
}

impl<'a> Runner<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        wanted: &'a Wanted,
        folder: &'a mut Folder,
        site: &'a mut Site,
        passwords: BTreeSet<String>,
    ) -> Self {
        Self { plan, wanted, folder, site, passwords }
    }

    pub(super) fn carry_out(mut self, steps: &[Step]) -> Result<(), Failure> {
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
            Step::Grant { kind, passwords, replace_setting } => {
                self.grant(*kind, passwords, *replace_setting)
            }
            Step::WriteFolder => self.folder.commit().map(drop),
            Step::Record(record) => self.record(record),
            Step::Revoke { kind, passwords } => self.revoke(*kind, passwords),
            Step::FollowSetting => self.follow_setting(),
            Step::Tune { target, settings } => self.tune(target, settings),
            Step::Install(installation) => self.install(installation),
            Step::Start(target) => self.start(target.at),
            Step::Restart(target) => self.restart(target.at),
            Step::Await(target) => self.await_node(target.at),
            Step::Found => founding::order(self.folder, self.plan).map(drop),
            Step::Load { backup } => self.load(backup),
            Step::SetUp => self.anywhere(|it| Ok(founding::set_up(it, self.plan)?)),
            Step::SetRing { name, value } => self.set_ring(name, value),
            Step::Settle => self.settle(&Value::Null),
            Step::Retire { number, host, .. } => self.retire(*number, host),
            Step::Disable { host } => self.disable(host),
            Step::Backup(target) => self.back_up(target),
            Step::Mark => founding::mark(self.folder).and_then(|()| self.folder.commit().map(drop)),
            Step::LookAgain => Ok(()),
        }
    }

    fn record(&mut self, record: &Record) -> Result<(), Failure> {
        let file = self.plan.text().to_owned();
        let text =
            toml::to_string(&Record { revision: self.plan.revision, file, ..record.clone() })?;
        for shell in &mut self.site.shells {
            shell.send(&["receive_file", RECORD], text.as_bytes())?;
            shell.call(&["install_files", "reload", "0", RECORD])?;
        }
        Ok(())
    }

    fn install(&mut self, installation: &Installation) -> Result<(), Failure> {
        let Installation { target, files, has_program, then, .. } = installation;
        let then = if *then == Afterwards::Restart { "restart" } else { "reload" };
        let revision = self.plan.revision.to_string();
        let mut words = vec!["install_files", then, &revision];
        words.extend(has_program.then_some("program"));
        words.extend(files);
        self.site.shells[target.at].call(&words)?;
        Ok(())
    }

    fn start(&mut self, at: usize) -> Result<(), Failure> {
        let shell = &mut self.site.shells[at];
        // It may have begun to serve since the plan was made.
        if shell.call(&["health", "--caught-up"]).is_ok() {
            return self.restart(at);
        }
        shell.call(&["start"])?;
        Ok(())
    }

    fn restart(&mut self, at: usize) -> Result<(), Failure> {
        for other in (0..self.site.shells.len()).filter(|other| *other != at) {
            self.await_node(other)?;
        }
        self.site.shells[at].call(&["start"])?;
        self.await_node(at)
    }

    /// Waits until a node has caught up. Fails at once if its process has ended.
    fn await_node(&mut self, at: usize) -> Result<(), Failure> {
        let shell = &mut self.site.shells[at];
        let host = shell.host().to_owned();
        patiently(PATIENCE, || {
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

    fn tune(&self, target: &Target, settings: &[Tuning]) -> Result<(), Failure> {
        let mut connection = self.connect(&target.host)?;
        for Tuning { setting, to, .. } in settings {
            let name = name_in_redis(setting);
            match connection.ask(&["CONFIG", "SETLOCAL", name, to]) {
                // Until then, CONFIG SET changes one node.
                Err(error) if is_before_ring_upgrade(&error.to_string()) => {
                    connection.ask(&["CONFIG", "SET", name, to])?
                }
                reply => reply?,
            };
        }
        Ok(())
    }

    fn grant(
        &self,
        kind: Kind,
        passwords: &[String],
        replace_setting: bool,
    ) -> Result<(), Failure> {
        let user = kind.user().expect("only users have passwords");
        let mut command = ["ACL", "SETUSER", user].map(str::to_owned).to_vec();
        command.extend(replace_setting.then(|| "resetpass".to_owned()));
        command.extend(passwords.iter().map(|it| format!(">{it}")));
        self.anywhere(|it| Ok(it.ask(&command).map(drop)?))?;
        passwords.iter().try_for_each(|it| self.await_login(user, it, true))
    }

    fn revoke(&self, kind: Kind, passwords: &[String]) -> Result<(), Failure> {
        let user = kind.user().expect("only users have passwords");
        for password in passwords {
            self.anywhere(|it| match it.ask(&["ACL", "SETUSER", user, &format!("<{password}")]) {
                Err(error) if !error.to_string().contains("does not exist") => Err(error.into()),
                _ => Ok(()),
            })?;
            self.await_login(user, password, false)?;
        }
        for host in self.hosts() {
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
        let dialer = Dialer::new(self.folder, self.plan)?;
        self.hosts().try_for_each(|host| {
            patiently(PATIENCE, || match dialer.log_in(host, user, password) {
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

    /// Runs `cli --load` with the variables of a node, which lead to the bucket.
    fn load(&self, backup: &str) -> Result<(), Failure> {
        let mut variables = parse_variables(&self.wanted.machines[0].files[SETTINGS]);
        variables.retain(|name, _| !name.starts_with("DRIFTLESS_") || name.contains("S3_"));
        let mut load = Command::new(std::env::current_exe()?);
        load.arg("cli").arg("--url").arg(self.folder.path(clients::CONNECTION));
        if let Some(node) = founding::node_that_demands_certificates(self.plan) {
            load.arg("--cert").arg(self.folder.path(&file_of(node, NODE_CERTIFICATE)));
            load.arg("--key").arg(self.folder.path(&file_of(node, NODE_KEY)));
        }
        load.arg(format!("--load={backup}"));
        load.arg(format!("--keep-passwords=default,{}", founding::APPLICATION_USER));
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
        if let Some(shell) = self.site.leaving.iter_mut().find(|it| it.host() == host) {
            shell.call(&["disable", &self.plan.id])?;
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
        patiently(PATIENCE_WITH_DATA, || {
            let status = self.anywhere(|it| ring::ask(it, &["status"]));
            let status = status.map_err(|error| Pending::Failed(error.to_string()))?;
            if is_done(&status) {
                return Ok(());
            }
            let moves = status["moves"].as_array().map_or(0, Vec::len);
            let note = status["notes"][0].as_str().map(|it| format!("; {it}")).unwrap_or_default();
            Err(Pending::Waits(format!("partitions that are moving: {moves}{note}")))
        })
    }

    fn back_up(&self, target: &Target) -> Result<(), Failure> {
        let mut connection = self.connect(&target.host)?;
        connection.set_patience(PATIENCE_WITH_DATA)?;
        patiently(PATIENCE_WITH_DATA, || match connection.ask(&["SAVE"]) {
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
        let mut hosts = self.hosts().cycle();
        let mut last_problem = String::new();
        let outcome = patiently(PATIENCE, || {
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
        let dialer = Dialer::new(self.folder, self.plan)?;
        let current = self.plan.secrets.current(Kind::Password);
        let others = self.passwords.iter().map(String::as_str).filter(|it| *it != current);
        for password in [current].into_iter().chain(others) {
            if let Some(connection) = dialer.log_in(host, "default", password)? {
                return Ok(connection);
            }
        }
        Err(format!("{host} refuses the password").into())
    }

    /// All machines whose nodes may run.
    fn hosts(&self) -> impl Iterator<Item = &str> + Clone {
        self.site.shells.iter().chain(&self.site.leaving).map(super::shell::Shell::host)
    }
}

/// Whether a connection has failed, or a node expects to do better soon.
fn is_temporary(error: &(dyn std::error::Error + 'static)) -> bool {
    let kind = error.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
    let text = error.to_string();
    let is_unsure = text.starts_with("UNKNOWN") || driftless::answer::is_for_now(&text);
    is_unsure || kind.is_some_and(|kind| kind != std::io::ErrorKind::Other)
}

/// Whether an error says that the node or its cluster lacks a command of this release.
fn is_before_ring_upgrade(error: &str) -> bool {
    error.contains("unknown subcommand") || error.contains("ring upgrade")
}
