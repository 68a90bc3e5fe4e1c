//! Nodes with the settings and certificates of their folders.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use driftless_tests::cluster::until;
use driftless_tests::launched::ports_in_a_row;
use driftless_tests::running::Running;

use super::{Operator, assert_has, outcome};

const HOSTS: [&str; 4] = ["127.95.0.1", "127.95.0.2", "127.95.0.3", "127.95.0.4"];

impl Operator {
    fn start(&self, host: &str) -> Running {
        let log = File::options().create(true).append(true).open(self.0.join(host)).unwrap();
        let mut serve = self.serve(host);
        serve.args(["--backup-dir", "backups"]).stdout(log.try_clone().unwrap()).stderr(log);
        Running::start(&mut serve)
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

fn found(name: &str, flags: &str) -> (Operator, Vec<Running>) {
    let operator = Operator::new(name);
    let hosts = HOSTS[..3].join(" ");
    operator.run(&format!("init {hosts} --first-port {} {flags}", ports_in_a_row(1)));
    let nodes = HOSTS[..3].iter().map(|host| operator.start(host)).collect();
    assert_has(&operator.run("init --found"), "founded a cluster of 3 nodes");
    (operator, nodes)
}

#[test]
fn applications_can_neither_flush_nor_configure() {
    let (operator, _nodes) = found("application", "--partitions 4");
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
        ("module list", "search"),
        ("ft.create books schema title text", "OK"),
        ("ft.search books * limit 0 0", "0"),
        ("ft.info books", "num_docs"),
        ("ft._list", "books"),
        ("ft.dropindex books dd", "OK"),
    ] {
        assert_has(&operator.ask_as_application(words), reply);
    }
    // A repeated founding undoes no decision of the operator.
    assert_has(&operator.ask("acl deluser app"), "1");
    assert_has(&operator.run("init --found"), "founded already");
    assert_has(&operator.ask_as_application("get a"), "WRONGPASS");
}

#[test]
fn tools_take_the_urls_of_applications_with_and_without_a_shell() {
    let operator = Operator::new("urls");
    let port = ports_in_a_row(1);
    operator.run(&format!("init {} --first-port {port}", HOSTS[0]));
    let _node = operator.start(HOSTS[0]);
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
    let literal = super::pairs(&operator.read("application.env"), "=").remove("REDIS_PY_URL");
    let line = format!("cli -u {} -h {} -p {port} acl whoami", literal.unwrap(), HOSTS[0]);
    assert_has(&operator.run(&line), "app");
    for owner in [&operator, &stranger] {
        assert!(!owner.read("application.env").contains(['\'', '"']));
        owner.edit("application.env", "\nREDIS_URL", "\nCELERY_BROKER_URL='of 0.7.0'\nREDIS_URL");
        owner.run("apply --render");
        assert!(!owner.read("application.env").contains("NODE_EXTRA_CA_CERTS"));
    }
    for variable in ["REDIS_PY_URL", "CELERY_BROKER_URL"] {
        assert_has(&ask(&operator, variable).unwrap(), "app");
        assert_has(&ask(&stranger, variable).unwrap_err(), "certificate");
    }
}

#[test]
fn missing_volumes_lead_to_no_second_founding() {
    let operator = Operator::new("second");
    operator.run(&format!("init {} --first-port {}", HOSTS[0], ports_in_a_row(1)));
    let node = operator.start(HOSTS[0]);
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
    let old = [0, 1].map(|at| format!("{}/node.pem", HOSTS[at])).map(|it| (operator.read(&it), it));
    operator.run("init --renew");
    operator.run(&format!("init --add {} --zones d", HOSTS[3]));
    nodes.clear();
    // Two nodes still show certificates of the old authority.
    for (certificate, name) in old {
        fs::write(operator.path(&name), certificate).unwrap();
    }
    nodes.extend([3, 0, 1, 2].map(|at| operator.start(HOSTS[at])));
    for host in HOSTS {
        let line = format!("cli --url cluster/connection.toml -h {host} get greeting");
        let reply = until("the node serves", || outcome(&mut operator.command(&line)).ok());
        assert_has(&reply, "hello");
    }
    until("the ring has the new node in its zone", || {
        let members = operator.run("ring nodes --url cluster/connection.toml");
        members.lines().find(|line| line.contains(" d ")).map(drop)
    });
    assert_has(&operator.ask_as_application("set greeting again"), "NOPERM");
}

#[test]
fn present_machines_found_again_but_no_running_node_is_renumbered() {
    let (operator, mut nodes) = found("again", "--partitions 1");
    operator.run(&format!("init --add {}", HOSTS[3]));
    operator.run(&format!("init --remove {}", HOSTS[0]));
    fs::remove_file(operator.path("founded")).unwrap();
    operator.run("init --renew");
    assert_eq!(operator.variables(HOSTS[3])["NODE_NUM"], "4");

    nodes.clear();
    fs::remove_dir_all(operator.0.join("data")).unwrap();
    operator.refuses("init --found", "run `driftless init --renew`");
    operator.run("init --renew");
    assert_eq!(operator.variables(HOSTS[3])["NODE_NUM"], "1");
    nodes.extend(HOSTS[1..].iter().map(|host| operator.start(host)));
    assert_has(&operator.run("init --found"), "founded a cluster of 3 nodes");
    assert_has(&operator.ask_as_application("set greeting hello"), "OK");
}

#[test]
fn a_node_takes_the_previous_token_and_answers_a_check_of_its_port() {
    let operator = Operator::new("previous");
    let port = ports_in_a_row(1);
    operator.run(&format!("init {} --first-port {port}", HOSTS[0]));
    operator.edit("init.toml", "[secrets]\n", "[secrets]\nprevious-metrics-token = \"old\"\n");
    operator.run("apply --render");
    let variables = operator.variables(HOSTS[0]);
    let gossip = format!("{}:{}", HOSTS[0], variables["GOSSIP_PORT"]);
    let mut serve = operator.serve(HOSTS[0]);
    serve.env("DRIFTLESS_TLS_DOORS", "false").env("DRIFTLESS_FOUNDING", "auto");
    let _node = Running::start(serve.stdout(Stdio::null()).stderr(Stdio::null()));
    let status_for = |token: &str| {
        let port = variables["DRIFTLESS_HTTP_PORT"].parse().unwrap();
        let mut stream = TcpStream::connect((HOSTS[0], port)).ok()?;
        write!(stream, "GET /metrics HTTP/1.0\r\nauthorization: Bearer {token}\r\n\r\n").ok()?;
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line).ok()?;
        line.split(' ').nth(1).map(str::to_owned)
    };
    for (token, status) in
        [("old", "200"), (&variables["DRIFTLESS_METRICS_TOKEN"], "200"), ("x", "401")]
    {
        until("the node judges the token", || status_for(token).filter(|it| it == status));
    }
    let check = format!("check-ports tcp/{gossip} udp/{gossip}");
    until("its port answers", || operator.run(&check).is_empty().then_some(()));
}

#[test]
fn a_load_can_keep_a_revoked_password_revoked() {
    let (operator, _nodes) = found("keeping", "--partitions 1");
    assert_has(&operator.ask("acl setuser app -get"), "OK");
    operator.run("cli --url cluster/connection.toml --save backup");
    assert_has(&operator.ask("acl setuser app resetpass >new +get"), "OK");
    operator.run("cli --url cluster/connection.toml --load backup --keep-passwords default,app");
    assert_has(&operator.ask_as_application("ping"), "WRONGPASS");
    assert_has(&operator.ask("--user app --password new set a 1"), "OK");
    assert_has(&operator.ask("--user app --password new get a"), "NOPERM");
}
