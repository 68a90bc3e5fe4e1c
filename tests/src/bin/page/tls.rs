//! Checks the status page of a cluster with TLS and a password: through the undo of a flush, an
//! outage of all nodes, and a change of the password.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use driftless_tests::cluster::{Cluster, binary, until};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use crate::browser::Browser;
use crate::state;
use crate::tabs::{open, pictures_in_both_widths};

/// Three nodes, and the certificate of their authority.
struct Secured {
    cluster: Cluster,
    authority: PathBuf,
}

pub(crate) fn check(browser: &Browser, pictures: &Path) {
    let mut secured = Secured::start();
    secured.send(0, "acl setuser ann on >first ~* +@all");
    secured.send(0, "mset user:1 Ann user:2 Bob");
    secured.visit(browser, 0);
    assert_eq!(browser.count(r#"#members a[href^="https:"]"#), 2, "links keep TLS");
    browser.until_text("[data-number=keys] b", |text| text == "2");
    open(browser, "cluster");
    browser.until_text("#nodes tbody", |text| text.matches("caught up").count() == 3);
    pictures_in_both_widths(browser, pictures, "tls");

    state("after an undo");
    undo(browser, &secured, pictures);
    state("with one node back of three");
    outage(browser, &mut secured, pictures);
    state("after a change of the password");
    changed_password(browser, &mut secured, pictures);
}

fn undo(browser: &Browser, secured: &Secured, pictures: &Path) {
    open(browser, "overview");
    secured.send(1, "flushall");
    let command = browser.until_text("#flushes pre", |text| !text.is_empty());
    let words = command.strip_prefix("driftless ").expect("it names the program");
    let undone = secured.run(&format!("{words} --yes"));
    assert!(undone.status.success(), "{undone:?}");
    for at in [2, 0] {
        secured.visit(browser, at);
        browser.until_text("#flushes h2 span", |text| text == "The flushed keys are back");
        assert!(browser.text("#flushes li").contains("It was undone at 2"));
        assert_eq!(browser.count("#flushes pre"), 0, "no command is offered");
    }
    browser.until_text("#top-prefixes td", |text| text == "user:");
    browser.until_text("[data-number=clients] b", |text| text == "0");
    pictures_in_both_widths(browser, pictures, "undone");
}

fn outage(browser: &Browser, Secured { cluster, .. }: &mut Secured, pictures: &Path) {
    (0..3).for_each(|at| cluster.kill(at));
    browser.until_text("#state", |text| text == "No connection to node-1");
    cluster.spawn(0);
    browser.until_text("#state", |text| text == "Not serving: node-1 is up, but not ready");
    browser.until_text("#problems", |text| text.contains("nodes 2, 3"));
    assert_eq!(browser.count("#problems a"), 0, "no link leads to a dead node");
    pictures_in_both_widths(browser, pictures, "one-back");
    (1..3).for_each(|at| cluster.spawn(at));
    browser.until_text("#state", |text| text == "Healthy");
}

fn changed_password(browser: &Browser, secured: &mut Secured, pictures: &Path) {
    // A connection keeps its login, as in Redis. The restart makes the page connect again.
    secured.send(1, "acl setuser ann resetpass >second");
    secured.cluster.kill(0);
    secured.cluster.restart(0);
    browser.until_text("#state", |text| text == "Log in again: node-1 does not accept your login");
    assert_eq!(browser.count("#problems a"), 0, "the other nodes would refuse it too");
    pictures_in_both_widths(browser, pictures, "login");

    // A headless browser has no dialog for a new password, so the old one must count again.
    secured.send(0, "acl setuser ann >first");
    browser.click("#problems button");
    browser.until_text("#state", |text| text == "Healthy");
}

impl Secured {
    fn start() -> Self {
        let mut cluster = Cluster::reserved(3);
        let place = cluster.log_path(0);
        let write = |name: &str, text: &str| {
            let path = place.with_file_name(name);
            fs::write(&path, text).expect("the cluster has a directory");
            path.display().to_string()
        };
        let [authority, cert, key] = certificates();
        let authority = write("ca.pem", &authority);
        let cert = write("cert.pem", &cert);
        let key = write("key.pem", &key);
        let files = ["--tls-ca", &authority, "--tls-cert", &cert, "--tls-key", &key];
        let uses = ["--tls-doors", "--tls-nodes", "--password=secret"];
        cluster.set_founders(&[&files[..], &uses].concat());
        (0..3).for_each(|at| cluster.spawn(at));
        let secured = Self { cluster, authority: authority.into() };
        let status = format!("status -p {}", secured.cluster.address(0).port());
        until("all is well", || secured.run(&status).status.success().then_some(()));
        secured
    }

    /// Runs the program as an administrator.
    fn run(&self, line: &str) -> Output {
        let mut words = line.split(' ');
        let mut command = Command::new(binary());
        command.args(words.next()).args(["--password=secret", "--tls", "--cacert"]);
        command.arg(&self.authority).args(words).output().expect("the program starts")
    }

    /// Sends a command to a node, until it replies OK.
    fn send(&self, at: usize, command: &str) {
        let line = format!("cli -p {} {command}", self.cluster.address(at).port());
        until(command, || self.run(&line).stdout.starts_with(b"OK").then_some(()));
    }

    /// Opens the page of a node.
    fn visit(&self, browser: &Browser, at: usize) {
        browser.open(&format!("https://ann:first@{}/", self.cluster.http_address(at)));
        browser.until_text("#state", |text| text == "Healthy");
    }
}

/// The certificate of a new authority, and a certificate and a key for all nodes, as PEM.
fn certificates() -> [String; 3] {
    let new_key = || KeyPair::generate().expect("a key can be made");
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, "authority");
    let authority_key = new_key();
    let pem = authority.self_signed(&authority_key).expect("it signs itself").pem();
    let key = new_key();
    let node = CertificateParams::new(["127.0.0.1".to_owned()]).expect("it is an address");
    let cert = node.signed_by(&key, &Issuer::new(authority, authority_key));
    [pem, cert.expect("it can be signed").pem(), key.serialize_pem()]
}
