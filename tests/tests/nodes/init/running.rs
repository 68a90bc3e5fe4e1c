//! Nodes with the settings and certificates of their folders.

use std::fs::{self, File};
use std::process::{Child, Command};

use driftless_tests::cluster::until;
use driftless_tests::launched::ports_in_a_row;

use super::{Operator, assert_has, outcome};

const HOSTS: [&str; 4] = ["127.95.0.1", "127.95.0.2", "127.95.0.3", "127.95.0.4"];

/// Dropping it kills the node.
struct Node(Child);

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Operator {
    fn start(&self, host: &str, certificate: &str, authorities: &str) -> Node {
        let log = File::options().create(true).append(true).open(self.0.join(host)).unwrap();
        let mut serve = self.serve(host, certificate, authorities);
        serve.args(["--backup-dir", "backups"]).stdout(log.try_clone().unwrap()).stderr(log);
        Node(serve.spawn().expect("the node starts"))
    }

    /// The reply to a command, which may be an error.
    fn ask(&self, words: &str) -> String {
        let line = format!("cli --url cluster/connection.toml {words}");
        outcome(&mut self.command(&line)).unwrap_or_else(|error| error)
    }

    fn ask_as_application(&self, words: &str) -> String {
        let url = self.read("application.env");
        let password = url.split(['@', ':']).nth(2).expect("the URL has a password");
        self.ask(&format!("--user app --password {password} {words}"))
    }
}

fn found(name: &str, flags: &str) -> (Operator, Vec<Node>) {
    let operator = Operator::new(name);
    let hosts = HOSTS[..3].join(" ");
    operator.run(&format!("init {hosts} --first-port {} {flags}", ports_in_a_row(1)));
    let nodes = HOSTS[..3].iter().map(|host| operator.start(host, "node.pem", "ca.pem")).collect();
    assert_has(&operator.run("init --found"), "founded a cluster of 3 nodes");
    (operator, nodes)
}

#[test]
fn applications_can_neither_flush_nor_configure() {
    let (operator, _nodes) = found("application", "--partitions 4");
    assert_has(&operator.ask("ring status"), "atomic-multi-key");
    for (words, reply) in [
        ("mset a 1 b 2", "OK"),
        ("info server", "redis_version"),
        ("client list", "user=app"),
        ("keys a*", "a"),
        ("publish news hello", "0"),
        ("eval return(redis.call('get',KEYS[1])) 1 b", "2"),
        ("eval return(redis.call('flushall')) 0", "permissions"),
        ("eval return(redis.call('flushdb')) 0", "permissions"),
        ("flushall", "NOPERM"),
        ("flushdb", "NOPERM"),
        ("swapdb 0 1", "NOPERM"),
        ("script flush", "NOPERM"),
        ("function flush", "NOPERM"),
        ("config set maxmemory 1", "NOPERM"),
        ("acl setuser app +@all", "NOPERM"),
        ("ring set factor 1", "NOPERM"),
        ("client pause 1", "NOPERM"),
        ("exists a b", "2"),
    ] {
        assert_has(&operator.ask_as_application(words), reply);
    }
    // A repeated founding undoes no decision of the operator.
    assert_has(&operator.ask("acl deluser app"), "1");
    assert_has(&operator.run("init --found"), "founded already");
    assert_has(&operator.ask_as_application("get a"), "WRONGPASS");
}

#[test]
fn tools_take_the_urls_of_applications_as_a_shell_reads_them() {
    let operator = Operator::new("urls");
    let port = ports_in_a_row(1);
    operator.run(&format!("init {} --first-port {port}", HOSTS[0]));
    let _node = operator.start(HOSTS[0], "node.pem", "ca.pem");
    operator.run("init --found");
    let stranger = Operator::new("urls-of-another-cluster");
    stranger.run(&format!("init {}", HOSTS[0]));
    let ask = |owner: &Operator, variable: &str| {
        let script = format!(". cluster/application.env; printf %s \"${variable}\"");
        let url = outcome(Command::new("sh").args(["-c", &script]).current_dir(&owner.0)).unwrap();
        outcome(
            &mut operator.command(&format!("cli -u {url} -h {} -p {port} acl whoami", HOSTS[0])),
        )
    };
    for variable in ["REDIS_PY_URL", "CELERY_BROKER_URL", "CELERY_RESULT_BACKEND"] {
        assert_has(&ask(&operator, variable).unwrap(), "app");
        assert_has(&ask(&stranger, variable).unwrap_err(), "certificate");
    }
}

#[test]
fn missing_volumes_lead_to_no_second_founding() {
    let operator = Operator::new("second");
    operator.run(&format!("init {} --first-port {}", HOSTS[0], ports_in_a_row(1)));
    let node = operator.start(HOSTS[0], "node.pem", "ca.pem");
    assert_has(&operator.run("init --found"), "founded a cluster");
    drop(node);
    // No node answers, so an order would fail.
    assert_has(&operator.run("init --found"), "mount their volumes");
}

#[test]
fn a_cluster_grows_and_outlives_the_key_of_its_authority() {
    let (operator, mut nodes) = found("growth", "--zones a,b,c");
    assert_has(&operator.ask_as_application("set greeting hello"), "OK");
    assert_has(&operator.ask("acl setuser app -set"), "OK");
    fs::remove_file(operator.path("ca.key")).unwrap();
    operator.run("init --new-authority");
    operator.run("init --renew");
    operator.run(&format!("init --add {} --zones d", HOSTS[3]));
    nodes.clear();
    // Two nodes still show certificates of the old authority.
    nodes.push(operator.start(HOSTS[3], "node.pem", "ca.pem"));
    nodes.push(operator.start(HOSTS[0], "node.pem", "ca.2.pem"));
    nodes.push(operator.start(HOSTS[1], "node.pem", "ca.2.pem"));
    nodes.push(operator.start(HOSTS[2], "node.2.pem", "ca.2.pem"));
    for host in HOSTS {
        let line = format!("cli --url cluster/connection.3.toml -h {host} get greeting");
        let reply = until("the node serves", || outcome(&mut operator.command(&line)).ok());
        assert_has(&reply, "hello");
    }
    until("the ring has the new node in its zone", || {
        let members = operator.run("ring nodes --url cluster/connection.3.toml");
        members.lines().find(|line| line.contains(" d ")).map(drop)
    });
    assert_has(&operator.ask_as_application("set greeting again"), "NOPERM");
}
