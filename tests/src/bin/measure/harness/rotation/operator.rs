//! The steps that an operator can take in a cluster with all its secrets. Each ends with a check.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use driftless_tests::cluster::{Cluster, until};

use super::clients::{Client, Credentials, Protocol, REQUESTS, trusting};
use crate::harness::round::{Round, Server};
use crate::harness::tally::Tally;
use crate::harness::{Program, lock};
use crate::{Failure, machine};

const NODES: usize = 3;
const HEALTHY: &str = "no problems";

/// The secrets in the flags of a node.
#[derive(Clone, Copy)]
pub(super) struct Secrets {
    pub(super) password: &'static str,
    pub(super) cluster: &'static str,
    pub(super) accepted: Option<&'static str>,
}

pub(super) struct Operator {
    program: PathBuf,
    cluster: Cluster,
    servers: Vec<Arc<Server>>,
    secrets: Secrets,
    clients: Vec<Arc<Client>>,
    credentials: Arc<RwLock<Credentials>>,
    round: Arc<Round>,
}

impl Operator {
    /// Founds the cluster, and starts its clients.
    pub(super) fn start(program: &Program, think: Duration) -> Result<Self, Failure> {
        let mut cluster = Cluster::empty(None);
        let nodes = [(); NODES].map(|()| cluster.reserve());
        let old = cluster.log_path(0).with_file_name("old");
        machine::issue_certificates(&old)?;
        let tls = trusting(&old.join("ca.pem"))?;
        let mut operator = Self {
            program: program.path().to_owned(),
            servers: nodes.map(|at| Server::new(&cluster, at)).into(),
            cluster,
            secrets: Secrets { password: "old", cluster: "earlier", accepted: None },
            clients: Vec::new(),
            credentials: Arc::new(Credentials { of_default: "old", of_app: "first", tls }.into()),
            round: Arc::default(),
        };
        for at in nodes {
            operator.copy(at, &["ca.pem", "node.pem", "node.key"].map(|it| (it, old.join(it))))?;
            operator.spawn(at);
        }
        for at in nodes {
            operator.await_health(at);
        }
        operator.send("ACL SETUSER app on >first ~* +@all")?;
        for at in nodes {
            operator.start_clients(at, think);
        }
        operator.check("the start").map(|()| operator)
    }

    pub(super) fn send(&self, command: &str) -> Result<(), Failure> {
        match self.tool(0, "cli", command).trim() {
            "OK" => self.check(command),
            reply => Err(format!("{command}: {reply}").into()),
        }
    }

    pub(super) fn tell_clients(
        &self,
        change: impl FnOnce(&mut Credentials),
    ) -> Result<(), Failure> {
        change(&mut self.credentials.write().unwrap_or_else(PoisonError::into_inner));
        self.check("a change at the clients")
    }

    /// A rolling restart with other flags.
    pub(super) fn roll(&mut self, change: impl FnOnce(&mut Secrets)) -> Result<(), Failure> {
        change(&mut self.secrets);
        for at in 0..NODES {
            self.servers[at].set_serving(false);
            if self.cluster.stop(at) != Some(0) {
                return Err(format!("node {} has not stopped in order", at + 1).into());
            }
            if self.tool((at + 1) % NODES, "status", "").contains(HEALTHY) {
                return Err(format!("status has {HEALTHY} while node {} is down", at + 1).into());
            }
            self.spawn(at);
            self.await_health(at);
            self.check(&format!("the restart of node {}", at + 1))?;
        }
        Ok(())
    }

    pub(super) fn folder(&self, name: &str) -> PathBuf {
        self.cluster.log_path(0).with_file_name(name)
    }

    /// Makes a new authority and a certificate, and returns their folder.
    pub(super) fn issue(&self, name: &str) -> Result<PathBuf, Failure> {
        machine::issue_certificates(&self.folder(name)).map(|()| self.folder(name))
    }

    /// Replaces TLS files, node by node.
    pub(super) fn install(&self, files: &[(&str, PathBuf)]) -> Result<(), Failure> {
        for at in 0..NODES {
            let trials = || self.cluster.log(at).matches("the certificates fit").count();
            let before = trials();
            self.copy(at, files)?;
            until("the node has tried the new files", || (trials() > before).then_some(()));
            self.check(&format!("a new {} at node {}", files[0].0, at + 1))?;
        }
        Ok(())
    }

    pub(super) fn await_refusal(&self, user: &str, password: &str) {
        let tls = self.credentials.read().unwrap_or_else(PoisonError::into_inner).tls.clone();
        for client in self.clients.iter().filter(|it| it.user == user) {
            until("the old password is refused", || {
                client.is_refused(&tls, password).then_some(())
            });
        }
    }

    pub(super) fn expect_no_join_with(&mut self, secret: &'static str) -> Result<(), Failure> {
        let at = self.cluster.reserve();
        self.configure(at, &self.flags(0, Secrets { cluster: secret, ..self.secrets }));
        match self.cluster.refusal(at) {
            error if error.contains("secret") => self.check("a join with the old secret"),
            error => Err(format!("a node with the old secret ends with: {error}").into()),
        }
    }

    /// Each client has to connect anew and get no error. Then each node has to report just that.
    pub(super) fn check(&self, step: &str) -> Result<(), Failure> {
        let before: Vec<_> = self.clients.iter().map(|it| lock(&it.tally).operations).collect();
        for (client, before) in self.clients.iter().zip(before) {
            let harm = until("the clients go on", || {
                let tally = lock(&client.tally);
                let harm = tally.harms().next();
                (harm.is_some() || tally.operations > before + REQUESTS).then_some(harm)
            });
            if let Some(harm) = harm {
                return Err(format!("after {step}: {harm}").into());
            }
        }
        for at in 0..NODES {
            let agrees = || self.tool(at, "status", "").contains(HEALTHY).then_some(());
            until(&format!("node {} reports {HEALTHY} after {step}", at + 1), agrees);
        }
        Ok(())
    }

    /// The operations of all clients since the last call, and their longest wait.
    pub(super) fn take_tally(&self) -> Tally {
        let mut total = Tally::default();
        for mut tally in self.clients.iter().map(|it| lock(&it.tally)) {
            total.operations += std::mem::take(&mut tally.operations);
            total.add_wait(std::mem::take(&mut tally.longest));
        }
        total
    }

    fn start_clients(&mut self, node: usize, think: Duration) {
        for protocol in [Protocol::Redis, Protocol::Http] {
            for user in ["default", "app"] {
                let server = self.servers[node].clone();
                let tally = Tally::default().into();
                let client = Arc::new(Client { node, server, protocol, user, tally });
                self.clients.push(client.clone());
                let credentials = self.credentials.clone();
                let round = self.round.clone();
                std::thread::spawn(move || client.run(&credentials, &round, think));
            }
        }
    }

    fn spawn(&mut self, at: usize) {
        let mut flags = self.flags(at, self.secrets);
        flags.extend([format!("--node-num={}", at + 1), format!("--total-nodes={NODES}")]);
        self.configure(at, &flags);
        self.cluster.restart(at);
    }

    fn configure(&mut self, at: usize, flags: &[String]) {
        self.cluster.set_program(at, &self.program);
        self.cluster.set_arguments(at, &flags.iter().map(String::as_str).collect::<Vec<_>>());
    }

    fn flags(&self, at: usize, Secrets { password, cluster, accepted }: Secrets) -> Vec<String> {
        let peers: Vec<_> =
            (0..NODES).map(|at| self.cluster.nodes_address(at).to_string()).collect();
        let mut flags = vec![
            format!("--peers={}", peers.join(",")),
            format!("--password={password}"),
            format!("--cluster-secret={cluster}"),
            "--tls-doors".to_owned(),
            "--tls-nodes".to_owned(),
        ];
        flags.extend(accepted.map(|it| format!("--accepted-secret={it}")));
        for (flag, name) in [("ca", "ca.pem"), ("cert", "node.pem"), ("key", "node.key")] {
            flags.push(format!("--tls-{flag}={}", self.file(at, name).display()));
        }
        flags
    }

    /// Waits until another node may stop. Then the clients of this one return.
    fn await_health(&self, at: usize) {
        let mut health = Command::new(&self.program);
        health.args(["health", "--caught-up"]).args(self.flags(at, self.secrets));
        health.arg(format!("--port={}", self.cluster.address(at).port()));
        health.arg(format!("--http-port={}", self.cluster.http_address(at).port()));
        until("the node is caught up", || health.output().ok().filter(|it| it.status.success()));
        self.servers[at].set_serving(true);
    }

    /// All output of a command of `driftless`.
    fn tool(&self, at: usize, name: &str, words: &str) -> String {
        let password = self.credentials.read().unwrap_or_else(PoisonError::into_inner).of_default;
        let mut tool = Command::new(&self.program);
        tool.args([name, "--port", &self.cluster.address(at).port().to_string(), "-a", password]);
        tool.args(["--tls", "--cacert"]).arg(self.file(at, "ca.pem"));
        let output = tool.args(words.split_whitespace()).output().expect("the program starts");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }

    fn file(&self, at: usize, name: &str) -> PathBuf {
        self.folder(&format!("{}-{name}", at + 1))
    }

    fn copy(&self, at: usize, files: &[(&str, PathBuf)]) -> std::io::Result<()> {
        files.iter().try_for_each(|(name, from)| fs::copy(from, self.file(at, name)).map(drop))
    }
}

impl Drop for Operator {
    fn drop(&mut self) {
        self.round.end();
    }
}
