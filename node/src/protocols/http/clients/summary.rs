//! CLIENT LIST, condensed to a size that does not depend on the number of clients.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::protocols::http::excerpt::shortened;
use crate::status::ListenerPorts;

/// Clients choose their names, so those are cut to this length.
const NAME_BYTES: usize = 128;
/// Hosts that a row names.
const MAX_HOSTS: usize = 4;
/// The local address of the sessions in which a node does its own work.
const NO_ADDRESS: &str = "0.0.0.0:0";

/// The clients of one node, or of several.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Summary {
    total: Counts,
    /// The time since the oldest count.
    age_ms: u64,
    /// Those with the most clients first.
    libraries: Vec<Row<String>>,
    names: Vec<Row<Identity>>,
    /// Those that have waited longest first.
    blocked: Vec<Blocked>,
}

/// The node that has written a list.
pub(super) struct Origin {
    pub(super) node: String,
    pub(super) ports: ListenerPorts,
    /// The addresses of its status pages, which do not count.
    pub(super) pages: BTreeSet<Arc<str>>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Counts {
    clients: u64,
    blocked: u64,
    subscribed: u64,
    memory_bytes: u64,
}

/// The clients that have something in common.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Row<Common> {
    of: Common,
    #[serde(flatten)]
    counts: Counts,
    hosts: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Identity {
    name: String,
    library: String,
    user: String,
}

/// A client that waits for an element, for replicas or for the end of a pause.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Blocked {
    node: String,
    address: String,
    name: String,
    command: String,
    keyspace: u64,
    seconds: u64,
}

/// The fields of a line of CLIENT LIST that a summary needs.
#[derive(Default)]
struct Line<'a> {
    address: &'a str,
    local: &'a str,
    name: &'a str,
    user: &'a str,
    library: &'a str,
    version: &'a str,
    command: &'a str,
    flags: &'a str,
    keyspace: u64,
    idle_seconds: u64,
    memory_bytes: u64,
}

impl Summary {
    /// The summary of a reply to CLIENT LIST, with at most `rows` rows of each kind.
    pub(super) fn of(list: &str, origin: &Origin, rows: usize) -> Self {
        let mut all = Self::default();
        let is_own =
            |line: &Line<'_>| line.local == NO_ADDRESS || origin.pages.contains(line.address);
        for line in list.lines().map(Line::parse).filter(|line| !is_own(line)) {
            all.add(&line, origin);
        }
        all.condensed(rows)
    }

    /// The summary of several nodes, with at most `rows` rows of each kind.
    pub(super) fn sum(parts: Vec<Self>, rows: usize) -> Self {
        let mut all = Self::default();
        for part in parts {
            all.total.add(part.total);
            all.age_ms = all.age_ms.max(part.age_ms);
            all.libraries.extend(part.libraries);
            all.names.extend(part.names);
            all.blocked.extend(part.blocked);
        }
        all.condensed(rows)
    }

    pub(super) fn aged(self, age: Duration) -> Self {
        Self { age_ms: age.as_millis() as u64, ..self }
    }

    fn add(&mut self, line: &Line<'_>, origin: &Origin) {
        let counts = line.counts();
        let name = shortened(line.name, NAME_BYTES);
        let library = line.library(origin.ports);
        let host = line.address.rsplit_once(':').map_or(line.address, |(host, _)| host);
        let hosts = BTreeSet::from([host.to_owned()]);
        self.total.add(counts);
        if counts.blocked > 0 {
            self.blocked.push(Blocked {
                node: origin.node.clone(),
                address: line.address.to_owned(),
                name: name.clone(),
                command: line.command.to_owned(),
                keyspace: line.keyspace,
                seconds: line.idle_seconds,
            });
        }
        self.libraries.push(Row { of: library.clone(), counts, hosts: hosts.clone() });
        let identity = Identity { name, library, user: shortened(line.user, NAME_BYTES) };
        self.names.push(Row { of: identity, counts, hosts });
    }

    fn condensed(mut self, rows: usize) -> Self {
        self.libraries = largest(self.libraries, rows);
        self.names = largest(self.names, rows);
        self.blocked.sort_by_key(|client| Reverse(client.seconds));
        self.blocked.truncate(rows);
        self.blocked.shrink_to_fit();
        self
    }
}

/// Adds up equal rows, and keeps those with the most clients.
fn largest<Common: Clone + Ord>(rows: Vec<Row<Common>>, max: usize) -> Vec<Row<Common>> {
    let mut sums: BTreeMap<Common, Row<Common>> = BTreeMap::new();
    for row in rows {
        if let Some(sum) = sums.get_mut(&row.of) {
            sum.counts.add(row.counts);
            let headroom = MAX_HOSTS.saturating_sub(sum.hosts.len());
            let new: Vec<_> = row.hosts.difference(&sum.hosts).take(headroom).cloned().collect();
            sum.hosts.extend(new);
        } else {
            sums.insert(row.of.clone(), row);
        }
    }
    let mut sums: Vec<_> = sums.into_values().collect();
    sums.sort_by_key(|row| Reverse(row.counts.clients));
    sums.truncate(max);
    sums.shrink_to_fit();
    sums
}

impl Counts {
    fn add(&mut self, other: Self) {
        self.clients += other.clients;
        self.blocked += other.blocked;
        self.subscribed += other.subscribed;
        self.memory_bytes += other.memory_bytes;
    }
}

impl<'a> Line<'a> {
    /// No value has a space, so no name can pose as another field.
    fn parse(text: &'a str) -> Self {
        let mut line = Self::default();
        for (field, value) in text.split(' ').filter_map(|pair| pair.split_once('=')) {
            let number = || value.parse().unwrap_or_default();
            match field {
                "addr" => line.address = value,
                "laddr" => line.local = value,
                "name" => line.name = value,
                "user" => line.user = value,
                "lib-name" => line.library = value,
                "lib-ver" => line.version = value,
                "cmd" => line.command = value,
                "flags" => line.flags = value,
                "db" => line.keyspace = number(),
                "idle" => line.idle_seconds = number(),
                "tot-mem" => line.memory_bytes = number(),
                _ => {}
            }
        }
        line
    }

    fn counts(&self) -> Counts {
        Counts {
            clients: 1,
            blocked: self.flags.contains('b').into(),
            subscribed: self.flags.contains('P').into(),
            memory_bytes: self.memory_bytes,
        }
    }

    /// The library with its version. The clients of other listeners cannot name one, so the name of
    /// their listener stands for it.
    fn library(&self, ports: ListenerPorts) -> String {
        let port = self.local.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        let listeners = [(ports.http, "HTTP"), (ports.grpc, "gRPC"), (ports.lines, "lines")];
        let listener =
            listeners.into_iter().find(|(own, _)| Some(*own) == port && *own != ports.clients);
        match listener {
            Some((_, name)) if self.library.is_empty() => name.to_owned(),
            _ if self.library.is_empty() || self.version.is_empty() => {
                shortened(self.library, NAME_BYTES)
            }
            _ => {
                let version = shortened(self.version, NAME_BYTES);
                format!("{} {version}", shortened(self.library, NAME_BYTES))
            }
        }
    }
}
