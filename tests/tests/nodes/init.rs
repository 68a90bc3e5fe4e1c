//! `driftless init`: its files, its refusals, and the cluster that they make. `tests/guide.sh` adds
//! the parts that need other tools.

mod rendering;
// Each node has a loopback address of its own, and macOS has only one.
#[cfg(target_os = "linux")]
mod running;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use driftless_tests::cargo::root;
use driftless_tests::cluster::binary;

type Pairs = BTreeMap<String, String>;

/// The working folder of an operator. Dropping it removes it.
struct Operator(PathBuf);

impl Operator {
    fn new(name: &str) -> Self {
        let name = format!("driftless-init-{name}-{}", std::process::id());
        let path = std::env::temp_dir().join(name);
        fs::create_dir_all(&path).expect("the system has a directory for temporary files");
        Self(path)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(binary());
        command.args(line.split(' ')).current_dir(&self.0).env_clear();
        command
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        outcome(&mut self.command(line)).unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    /// Checks that a command fails with these words, and changes no file.
    #[track_caller]
    fn refuses(&self, line: &str, words: &str) {
        let before = self.files();
        assert_has(&outcome(&mut self.command(line)).expect_err(line), words);
        assert_eq!(self.files(), before, "{line}");
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.join("cluster").join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    /// All files of the cluster's folder, by their paths in it.
    fn files(&self) -> Pairs {
        let mut files = Pairs::new();
        let mut folders = vec![self.path("")];
        while let Some(folder) = folders.pop() {
            for path in fs::read_dir(folder).into_iter().flatten().map(|it| it.unwrap().path()) {
                let name = path.strip_prefix(self.path("")).unwrap().to_str().unwrap().to_owned();
                if path.is_dir() {
                    folders.push(path);
                } else {
                    files.insert(name, fs::read_to_string(path).unwrap());
                }
            }
        }
        files
    }

    #[track_caller]
    fn edit(&self, name: &str, from: &str, to: &str) {
        let text = self.read(name);
        assert_has(&text, from);
        fs::write(self.path(name), text.replacen(from, to, 1)).unwrap();
    }

    /// The settings in the folder of a machine.
    fn variables(&self, host: &str) -> Pairs {
        pairs(&self.read(&format!("{host}/driftless.env")), "=")
    }

    /// A node that is not installed.
    fn serve(&self, host: &str) -> Command {
        let files = format!("cluster/{host}");
        let mut serve = self.command(&format!(
            "serve --data-dir data/{host} --tls-key {files}/node.key --tls-cert {files}/node.pem \
             --tls-ca {files}/ca.pem"
        ));
        serve.envs(self.variables(host));
        serve
    }

    /// The settings that a node makes of the variables in its folder.
    fn settings(&self, host: &str) -> Pairs {
        let checked = outcome(self.serve(host).arg("--check"));
        pairs(&checked.unwrap_or_else(|error| panic!("{host}: {error}")), " = ")
    }
}

impl Drop for Operator {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the files and logs are in {}", self.0.display());
        } else {
            let _ = fs::remove_dir_all(&self.0);
        }
    }
}

/// All that a program prints, as an error if it fails.
fn outcome(command: &mut Command) -> Result<String, String> {
    let output = command.output().expect("the program starts");
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(printed) } else { Err(printed) }
}

fn pairs(text: &str, between: &str) -> Pairs {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let pairs = lines.filter_map(|line| line.split_once(between));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

#[track_caller]
fn assert_settings(settings: &Pairs, wanted: &str) {
    for (name, value) in wanted.split(' ').filter_map(|pair| pair.split_once('=')) {
        assert_eq!(settings[name], value, "{name}");
    }
}

#[test]
fn all_nodes_get_equal_ports_and_safe_settings() {
    let operator = Operator::new("settings");
    operator.run("init 192.0.2.1 DB2.example.org.=192.0.2.2 203.0.113.3=192.0.2.3 --zones a,b,c");
    for (host, own) in [
        ("192.0.2.1", "node-num=1 zone=a advertise=192.0.2.1 advertise-name=(none)"),
        ("db2.example.org", "node-num=2 zone=b advertise-name=db2.example.org"),
        ("203.0.113.3", "advertise=192.0.2.3 peers=192.0.2.1:16379,192.0.2.2:16379"),
    ] {
        let settings = operator.settings(host);
        assert_settings(&settings, own);
        assert_settings(
            &settings,
            "bind=0.0.0.0 port=6379 http-port=8001 gossip-port=16379 cluster-port=7379 \
             lines-port=7001 grpc-port=50051 tls-doors=true tls-nodes=true founding=explicit \
             cluster-wide-clients=true withhold-moving=true cluster-pubsub=own \
             backup-dir=/var/lib/driftless-backups zones=a,b,c",
        );
        let unit = fs::read_to_string(root().join("node/packaging/driftless.service")).unwrap();
        assert_eq!(operator.read(&format!("{host}/driftless.service")), unit);
        let key = &operator.variables(host)["DRIFTLESS_TLS_KEY"];
        let key = key.strip_prefix("/run/credentials/driftless.service/").unwrap();
        assert_has(&unit, &format!("\nLoadCredential={key}:/etc/driftless/{key}\n"));
        assert_has(&unit, &format!("\nSetCredential={key}:"));
    }
}

#[test]
fn replicas_follow_the_number_of_hosts() {
    for (hosts, flags, wanted, said) in [
        (1, "", "replication-factor=1 partitions=1", "stops if any machine fails"),
        (2, "", "replication-factor=2 partitions=1", "stops if any machine fails"),
        (3, " --zones a,a,b", "replication-factor=3 partitions=1", "fewer than three zones"),
        (4, "", "replication-factor=3 partitions=1", "3 of the 4 nodes hold the keys"),
        (5, "", "replication-factor=5 partitions=1", "5 replicas"),
        (7, "", "replication-factor=5 partitions=1", "5 of the 7 nodes hold the keys"),
        (5, " --partitions 16", "replication-factor=3 partitions=16", "16 partitions"),
    ] {
        let operator = Operator::new("replicas");
        let hosts: Vec<_> = (1..=hosts).map(|number| format!("192.0.2.{number}")).collect();
        assert_has(&operator.run(&format!("init {}{flags}", hosts.join(" "))), said);
        assert_settings(&operator.settings(&hosts[hosts.len() - 1]), wanted);
    }
}

#[test]
fn ipv6_addresses_get_brackets_and_folders_without_colons() {
    let operator = Operator::new("ipv6");
    let said = operator.run("init [2001:db8::1] 2001:DB8:0::2 db3 --proxy 2001:db8::9");
    assert_has(&said, "\n  driftless apply\n");
    let said = operator.run("init --renew");
    assert_has(&said, "scp -r cluster/2001_db8__2 ");
    assert_has(&said, " '[2001:db8::2]:'\n");
    let peers = "peers=[2001:db8::2]:16379,db3:16379";
    assert_settings(&operator.settings("2001_db8__1"), &format!("bind=:: {peers}"));
    assert_eq!(operator.variables("db3")["DRIFTLESS_BIND"], "::");
    assert_has(&operator.read("connection.toml"), "\"[2001:db8::1]:6379\"");
    assert_has(&operator.read("haproxy.cfg"), "server node2 [2001:db8::2]:6379\n");
    assert_has(&operator.read("application.env"), "@[2001:db8::9]:6380\n");
}

#[test]
fn haproxy_prefers_the_ip_version_on_which_a_named_node_listens() {
    let operator = Operator::new("versions");
    operator.run("init db1 192.0.2.2");
    let written = operator.read("haproxy.cfg");
    assert_has(&written, "server node1 ipv4@db1:6379\n    server node2 192.0.2.2:6379\n");
    assert!(written.ends_with("allbackups\n    server node1-any db1:6379 backup\n"), "{written}");
}

#[test]
fn secrets_are_random_and_private_under_any_umask() {
    let mut seen = Vec::new();
    for umask in ["000", "277"] {
        let operator = Operator::new("secrets");
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("umask {umask}; exec \"$0\" init db1 db2 db3")]).arg(binary());
        let said = outcome(shell.current_dir(&operator.0)).unwrap();
        let mut secrets = pairs(&operator.read("init.toml"), " = ");
        secrets
            .retain(|name, _| ["password", "secret", "token"].iter().any(|it| name.contains(it)));
        assert_eq!(secrets.len(), 4);
        for secret in secrets.values().map(|it| it.trim_matches('"').to_owned()) {
            assert!(secret.len() >= 32 && !seen.contains(&secret) && !said.contains(&secret));
            seen.push(secret);
        }
        let authority = operator.read("ca.key");
        for (name, text) in operator.files() {
            let is_secret = text.contains("PRIVATE KEY") || seen.iter().any(|it| text.contains(it));
            assert_eq!(
                mode(&operator.path(&name)),
                if is_secret { 0o600 } else { 0o644 },
                "{name}"
            );
            assert!(name == "ca.key" || !text.contains(&authority), "{name}");
        }
        assert_eq!([mode(&operator.path("")), mode(&operator.path("db1"))], [0o700; 2]);
        assert_ne!(operator.read("db1/node.key"), operator.read("db2/node.key"));
    }
}

#[test]
fn wrong_arguments_write_nothing() {
    let operator = Operator::new("arguments");
    for (line, words) in [
        ("init", "<HOST>"),
        ("init db1 db2 DB1.", "has db1 already"),
        ("init db1=192.0.2.1 192.0.2.1", "has 192.0.2.1 already"),
        ("init ::ffff:192.0.2.1 192.0.2.1", "has 192.0.2.1 already"),
        ("init localhost db2", "only one is a loopback address"),
        ("init 192.0.2.1 2001:db8::2", "use IPv4 or IPv6 for all"),
        ("init 0.0.0.0", "cannot connect to this address"),
        ("init fe80::1", "cannot connect to this address"),
        ("init db1:6379", "without a port"),
        ("init root@db1", "without a user"),
        ("init db1,db2,db3", "spaces between the hosts"),
        ("init db1=db2", "an IP address must follow"),
        ("init 192.0.2.256", "neither a host name"),
        ("init ../db1", "neither a host name"),
        ("init db1..", "neither a host name"),
        ("init db1;ls", "neither a host name"),
        ("init -- -db1", "neither a host name"),
        ("init db1 --proxy $(ls)", "neither a host name"),
        ("init db1 --cluster a\nPEERS=b", "letters, digits"),
        ("init db1 --zones a\"", "letters, digits"),
        ("init db1 db2 --zones a,", "letters, digits"),
        ("init db1 db2 db3 --zones a,b", "one zone for each host: 3, not 2"),
        ("init db1 --partitions 0", "--partitions"),
        ("init ca.pem", "nothing was written"),
        ("init --renew", "has no init.toml"),
        ("init --add db4", "has no init.toml"),
        ("init --add", "<HOST>"),
        ("init --renew db1", "cannot be used with"),
        ("init --renew --found", "cannot be used with"),
        ("init --add db4 --partitions 2", "cannot be used with"),
    ] {
        operator.refuses(line, words);
    }
    operator.run("init db1 db2 db3");
}

#[test]
fn no_step_loses_a_file() {
    let operator = Operator::new("steps");
    operator.run("init db1 db2 db3 --zones a,b,c");
    operator.refuses("init db1 db2 db3", "has a cluster already");
    operator.refuses("init --add db2 --zones a", "has db2 already");
    operator.refuses("init --add db4", "one zone for each host");
    fs::create_dir(operator.path("db9")).unwrap();
    operator.refuses("init --add db9 --zones a", "db9 exists already");
    fs::write(operator.path("db1/driftless.env"), "# edited\n").unwrap();
    for (line, said, new) in [
        ("init --add db4 --zones a", "3 of the 4 nodes", "db4/node.pem haproxy.cfg init.toml"),
        ("init --add db5 --zones b", "ring set factor 5", "connection.toml prometheus.yaml"),
        ("init --renew", "730 days", "db1/node.pem db5/node.pem"),
        ("init --renew --proxy lb", "application.env", "db1/node.pem haproxy.cfg"),
        ("init --new-authority", "init --renew", "ca.key ca.pem db1/ca.pem"),
    ] {
        let before = operator.files();
        assert_has(&operator.run(line), said);
        let after = operator.files();
        for (name, text) in &before {
            assert!(after.values().any(|it| it == text), "{line} has lost {name}");
        }
        for name in new.split(' ') {
            assert_ne!(Some(&after[name]), before.get(name), "{line}: {name}");
        }
    }
    assert_eq!(operator.variables("db5")["NODE_NUM"], "5");
}

#[test]
fn an_incomplete_folder_names_its_remedy() {
    let operator = Operator::new("incomplete");
    operator.run("init db1 db2 db3");
    operator.run("init db1 --dir other");
    fs::copy(operator.0.join("other/ca.key"), operator.path("ca.key")).unwrap();
    operator.refuses("init --renew", "ca.key is not the key of");
    fs::remove_file(operator.path("ca.key")).unwrap();
    operator.refuses("init --add db4", "ca.key is missing: restore it, or run");
    operator.run("init --new-authority");
    let settings = operator.read("db2/driftless.env");
    fs::remove_dir_all(operator.path("db2")).unwrap();
    operator.run("init --renew");
    assert_eq!(operator.read("db2/driftless.env"), settings);
    fs::write(operator.path("init.toml"), "cluster = ").unwrap();
    operator.refuses("init --renew", "init.toml has an error");
    fs::remove_file(operator.path("init.toml")).unwrap();
    operator.refuses("init db1 db2 db3", "an interrupted `init`");
}

#[test]
fn a_removed_host_leaves_all_later_files_but_keeps_its_number() {
    let operator = Operator::new("removal");
    operator.run("init db1 db2 db3");
    operator.refuses("init --remove db9", "has no host db9");
    operator.refuses("init --remove db1 db2 db3", "no host left");
    assert_has(&operator.run("init --remove db3"), "ring drain 3");
    assert!(!operator.run("init --renew").contains("db3"));
    operator.run("init --add db4");
    for name in ["connection.toml", "haproxy.cfg", "prometheus.yaml", "db4/driftless.env"] {
        let text = operator.read(name);
        assert!(text.contains("db2:") && !text.contains("db3:"), "{name}: {text}");
    }
    assert_has(&operator.read("db4/driftless.env"), "NODE_NUM=4\n");
    assert_has(&operator.read("db4/driftless.env"), "TOTAL_NODES=3\n");
}
