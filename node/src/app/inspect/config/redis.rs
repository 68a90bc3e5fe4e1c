//! `driftless config translate`: a `redis.conf` as a file of settings.

use std::collections::BTreeMap;
use std::path::Path;

use driftless::NodeError;
use driftless::settings::{Flags, Settings};

use crate::app::stand_in::redis_conf::{self, Directive};

/// Directives whose value a setting takes as it is.
const SAME: [(&str, &str); 17] = [
    ("cluster-announce-hostname", "advertise-name"),
    ("cluster-announce-ip", "advertise"),
    ("latency-monitor-threshold", "latency-monitor-threshold"),
    ("loglevel", "log-level"),
    ("maxclients", "max-clients"),
    ("maxmemory", "maxmemory"),
    ("maxmemory-clients", "maxmemory-clients"),
    ("maxmemory-policy", "maxmemory-policy"),
    ("port", "port"),
    ("requirepass", "password"),
    ("slowlog-log-slower-than", "slowlog-log-slower-than"),
    ("slowlog-max-len", "slowlog-max-len"),
    ("tcp-keepalive", "tcp-keepalive"),
    ("timeout", "client-timeout"),
    ("tls-ca-cert-file", "tls-ca"),
    ("tls-cert-file", "tls-cert"),
    ("tls-key-file", "tls-key"),
];

/// The beginnings of other directives, and why they are left out.
const LEFT_OUT: [(&[&str], &str); 12] = [
    (&["append", "aof-", "auto-aof-", "no-append"], "every write is logged and synced; see fsync"),
    (&["save", "rdb", "dbfilename", "stop-writes"], "snapshots are automatic; see backup-dir"),
    (&["repl", "slave", "master", "primary", "min-"], "nodes replicate by Raft; see peers"),
    (&["cluster-"], "see peers, partitions, cluster-port and advertise-ports"),
    (&["user", "aclfile"], "USERS ARE NOT CARRIED OVER: load them with `driftless cli --load`"),
    (&["rename-command"], "THE COMMANDS STAY AVAILABLE: deny them with ACL rules"),
    (&["notify-keyspace-events"], "set it once with CONFIG SET, and the cluster keeps it"),
    (&["loadmodule"], "modules are not supported"),
    (&["databases"], "there are always 16 keyspaces"),
    (&["daemonize", "pidfile", "supervised", "logfile", "syslog-"], "left to the service manager"),
    (&["client-output-buffer-limit"], "see client-output-bytes"),
    (&["io-threads-do-reads"], "I/O threads always read"),
];

/// Reads a file and those that it includes.
pub(super) fn translate(path: &Path) -> Result<Translation, String> {
    let mut file = Translation::default();
    let (directives, unmatched) = redis_conf::read_copy(path)?;
    for directive in directives {
        file.add(directive)?;
    }
    file.left_out.extend(unmatched.iter().map(|it| format!("include {it}: no file matches")));
    file.listeners();
    file.tls_between_nodes();
    if let Some(dir) = file.take("dir") {
        file.set("dir", "data-dir", &Path::new(&dir).join("driftless").to_string_lossy());
    }
    if let Some(count) = file.take("io-threads") {
        // Redis counts its main thread too.
        let count = count.parse().map_or(count, |all: u64| all.saturating_sub(1).to_string());
        file.set("io-threads", "io-threads", &count);
    }
    for (directive, setting) in SAME {
        if let Some(value) = file.take(directive).filter(|value| !value.is_empty()) {
            let is_choice = matches!(directive, "loglevel" | "maxmemory-policy");
            file.set(directive, setting, &if is_choice { value.to_lowercase() } else { value });
        }
    }
    for name in std::mem::take(&mut file.directives).into_keys() {
        let known = LEFT_OUT.iter().find(|row| row.0.iter().any(|start| name.starts_with(start)));
        file.left_out.push(format!("{name}: {}", known.map_or("no such setting", |row| row.1)));
    }
    Ok(file)
}

#[derive(Default)]
pub(super) struct Translation {
    /// The last arguments of each directive that is not translated yet.
    directives: BTreeMap<String, Vec<String>>,
    lines: Vec<String>,
    left_out: Vec<String>,
}

impl Translation {
    /// The settings, followed by comments that name all that is left out.
    pub(super) fn to_toml(&self) -> String {
        let mut lines = self.lines.clone();
        lines.extend(self.left_out.first().map(|_| "\n# Left out:".to_owned()));
        lines.extend(self.left_out().map(|remark| format!("# {remark}")));
        lines.join("\n")
    }

    /// What is left out and why, one line each.
    pub(super) fn left_out(&self) -> impl Iterator<Item = String> {
        self.left_out.iter().map(|remark| remark.replace(char::is_control, " "))
    }

    /// Whether the settings fit together.
    pub(super) fn check(&self) -> Result<(), NodeError> {
        Settings::check(&Flags::from_toml(Path::new(""), &self.to_toml())?).map(drop)
    }

    fn add(&mut self, Directive { place, name, values }: Directive) -> Result<(), String> {
        let is_name = name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.".contains(&it));
        if !is_name || values.len() > 1 && values[0] == "=" {
            return Err(format!("{place}: this is no directive of Redis, such as `port 6379`"));
        }
        let is_single = SAME.iter().any(|row| row.0 == name)
            || matches!(&*name, "dir" | "include" | "io-threads" | "tls-port" | "tls-auth-clients");
        if is_single && values.len() != 1 {
            return Err(format!("{place}: {name} takes one value, and no comment behind it"));
        }
        self.directives.insert(name, values);
        Ok(())
    }

    /// A node has one address, and serves clients either with TLS or without.
    fn listeners(&mut self) {
        match self.directives.remove("bind").as_deref() {
            Some([first, others @ ..]) => {
                let is_local =
                    |it: &str| it.starts_with("127.") || matches!(it, "::1" | "localhost");
                let all = || [first].into_iter().chain(others).map(|it| it.trim_start_matches('-'));
                let chosen = all().min_by_key(|it| is_local(it)).unwrap_or_default();
                let address = match chosen {
                    "*" => "0.0.0.0",
                    "::*" => "::",
                    "localhost" => "127.0.0.1",
                    address => address,
                };
                self.set("bind", "bind", address);
                let rest = all().filter(|it| *it != chosen);
                self.left_out.extend(rest.map(|it| format!("bind {it}: a node has one address")));
            }
            _ => self.left_out.push("listening on all addresses by default: see bind".to_owned()),
        }
        if self.take("protected-mode").is_some_and(|it| it.eq_ignore_ascii_case("no")) {
            self.left_out.push("protected-mode: set password, or else allow-open".to_owned());
        }
        if let Some(port) = self.take("tls-port").filter(|port| port != "0") {
            if self.take("port").is_none_or(|port| port != "0") {
                self.left_out.push("port: with tls-doors, all clients need TLS".to_owned());
            }
            self.set("tls-port", "port", &port);
            self.lines.push("tls-doors = true".to_owned());
            if self.take("tls-auth-clients").is_none_or(|it| it.eq_ignore_ascii_case("yes")) {
                self.set("tls-auth-clients", "tls-clients", "require");
            }
        }
    }

    /// Redis secures replication and the cluster bus apart. Nodes have one kind of connection.
    fn tls_between_nodes(&mut self) {
        let needed = ["tls-cert-file", "tls-key-file", "tls-ca-cert-file"];
        let has_files = needed.iter().all(|name| self.directives.contains_key(*name));
        let mut asking = vec!["tls-replication", "tls-cluster"];
        asking.retain(|name| self.take(name).is_some_and(|it| it.eq_ignore_ascii_case("yes")));
        match asking.first() {
            Some(_) if has_files => self.lines.push("tls-nodes = true".to_owned()),
            Some(directive) => self.left_out.push(format!(
                "{directive}: NODES USE NO TLS: set tls-nodes, with tls-cert, tls-key and tls-ca"
            )),
            None => (),
        }
    }

    fn take(&mut self, directive: &str) -> Option<String> {
        self.directives.remove(directive)?.into_iter().next()
    }

    /// Adds a setting, unless a node would reject its value.
    fn set(&mut self, directive: &str, setting: &str, value: &str) {
        let number = value.parse::<i64>().ok().filter(|it| it.to_string() == value);
        let line =
            format!("{setting} = {}", number.map_or_else(|| value.into(), toml::Value::Integer));
        if Flags::from_toml(Path::new(""), &line).is_ok() && line != "port = 0" {
            self.lines.push(line);
        } else {
            self.left_out.push(format!("{directive}: {setting} does not take this value"));
        }
    }
}
