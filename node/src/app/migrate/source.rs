//! The server that is migrated from, and its shards.

use std::io;
use std::path::PathBuf;

use driftless_core::placement::{SLOTS, slot_of};
use serde::{Deserialize, Serialize};

use super::Server;
use crate::app::cli::uri::Uri;
use crate::app::login::Login;
use crate::app::resp::{Answer, Connection, unexpected};
use crate::app::secure::Secure;

/// Credentials and certificates for the source.
#[derive(Clone, Debug, clap::Args)]
#[expect(clippy::struct_field_names, reason = "they are the names of the flags")]
pub(super) struct SourceFlags {
    /// Password of the source, unless its address has one
    #[arg(
        long,
        env = "DRIFTLESS_SOURCE_PASSWORD",
        hide_env_values = true,
        value_name = "PASSWORD"
    )]
    source_password: Option<String>,
    /// Authorities (PEM) that may sign the certificate of the source
    #[arg(long, value_name = "FILE")]
    source_cacert: Option<PathBuf>,
    /// Client certificate (PEM) for the source
    #[arg(long, requires = "source_key", value_name = "FILE")]
    source_cert: Option<PathBuf>,
    /// Private key of --source-cert (PEM)
    #[arg(long, requires = "source_cert", value_name = "FILE")]
    source_key: Option<PathBuf>,
    /// Name in the certificate of the source [default: the host]
    #[arg(long, value_name = "NAME")]
    source_sni: Option<String>,
    /// Accept any certificate from the source
    #[arg(long, conflicts_with = "source_cacert")]
    source_insecure: bool,
}

impl SourceFlags {
    /// The server at a URI, or at `host:port`. Errors do not repeat it, as it may hold a password.
    fn server(&self, address: &str) -> Result<Server, &'static str> {
        let scheme = if address.contains("://") { "" } else { "redis://" };
        let uri = Uri::parse(&format!("{scheme}{address}"))
            .map_err(|_| "the source must be host:port, or redis://user:password@host:port")?;
        if uri.keyspace.is_some_and(|number| number > 0) {
            return Err("all databases of the source are used: remove the number from its address");
        }
        let mut secure = Secure::default();
        let own = self.clone();
        secure.tls = own.source_cacert.is_some() || own.source_insecure;
        if !secure.tls && (uri.tls || own.source_cert.is_some() || own.source_sni.is_some()) {
            return Err("TLS to the source needs --source-cacert FILE, or --source-insecure");
        }
        (secure.cacert, secure.insecure) = (own.source_cacert, own.source_insecure);
        (secure.cert, secure.key, secure.sni) = (own.source_cert, own.source_key, own.source_sni);
        let login = Login { user: uri.user, password: uri.password.or(own.source_password) };
        Ok(Server { host: uri.host, port: uri.port.unwrap_or(6379), login, secure })
    }
}

/// A standalone server, which is one shard, or a Redis Cluster.
#[derive(Debug)]
pub(super) struct Source {
    /// The address that the operator gave, without credentials.
    pub(super) address: String,
    /// In the order of their first slots.
    pub(super) shards: Vec<Shard>,
}

/// Ranges of hash slots, with both ends included.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Slots(Vec<(i64, i64)>);

/// A primary and its replicas.
#[derive(Clone, Debug)]
pub(super) struct Shard {
    pub(super) slots: Slots,
    /// The first one was the primary at the start.
    servers: Vec<Server>,
}

impl Source {
    /// Asks the server at an address for its shards.
    pub(super) fn discover(address: &str, flags: &SourceFlags) -> io::Result<Self> {
        let server = flags.server(address).map_err(io::Error::other)?;
        Self::ask(&server).map_err(|error| server.blame("source", &error))
    }

    fn ask(server: &Server) -> io::Result<Self> {
        let mut connection = server.connect()?;
        let info = connection.info("cluster")?;
        let is_cluster = info.get("cluster_enabled").is_some_and(|it| it == "1");
        let shards = if is_cluster {
            shards_in(&connection.ask(&["CLUSTER", "SLOTS"])?, server).ok_or_else(unexpected)?
        } else {
            vec![Shard { slots: Slots::all(), servers: vec![server.clone()] }]
        };
        if shards.is_empty() {
            return Err(io::Error::other("the cluster has no slots assigned"));
        }
        Ok(Self { address: server.address(), shards })
    }
}

/// The shards in a reply to CLUSTER SLOTS.
fn shards_in(answer: &Answer, asked: &Server) -> Option<Vec<Shard>> {
    let server = |node: &Answer| {
        let Answer::Array(node) = node else { return None };
        let [host, Answer::Integer(port), ..] = &node[..] else { return None };
        let host = match host {
            Answer::Bulk(host) if !host.is_empty() => String::from_utf8_lossy(host).into_owned(),
            _ => asked.host.clone(),
        };
        Some(Server { host, port: u16::try_from(*port).ok()?, ..asked.clone() })
    };
    let Answer::Array(ranges) = answer else { return None };
    let mut shards: Vec<Shard> = Vec::new();
    for range in ranges {
        let Answer::Array(range) = range else { return None };
        let [Answer::Integer(first), Answer::Integer(last), nodes @ ..] = &range[..] else {
            return None;
        };
        let servers: Vec<_> = nodes.iter().map(server).collect::<Option<_>>()?;
        let primary = servers.first()?.address();
        if let Some(shard) = shards.iter_mut().find(|it| it.address() == primary) {
            shard.slots.0.push((*first, *last));
            shard.slots.0.sort_unstable();
        } else {
            shards.push(Shard { slots: Slots(vec![(*first, *last)]), servers });
        }
    }
    shards.sort_by_key(|shard| shard.slots.0[0]);
    Some(shards)
}

impl Slots {
    fn all() -> Self {
        Self(vec![(0, i64::from(SLOTS) - 1)])
    }

    pub(super) fn has(&self, key: &[u8]) -> bool {
        let slot = i64::from(slot_of(key));
        self.0.iter().any(|(first, last)| (first..=last).contains(&&slot))
    }
}

impl Shard {
    pub(super) fn address(&self) -> String {
        self.servers[0].address()
    }

    pub(super) fn blame(&self, error: &io::Error) -> io::Error {
        self.servers[0].blame("source", error)
    }

    /// Connects to the current primary. A single server may be a replica too.
    pub(super) fn connect(&self) -> io::Result<Connection> {
        if let [only] = &self.servers[..] {
            return only.connect();
        }
        let mut last = io::Error::new(io::ErrorKind::NotFound, "the shard has no primary");
        for server in &self.servers {
            match server.connect().and_then(|mut it| Ok((it.info("replication")?, it))) {
                Ok((info, it)) if info.get("role").is_some_and(|role| role == "master") => {
                    return Ok(it);
                }
                Ok(_) => (),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// The replication ID and offset of its latest write.
    pub(super) fn head(&self) -> io::Result<(String, u64)> {
        let info = self.connect().and_then(|mut it| it.info("replication"));
        let mut info = info.map_err(|error| self.blame(&error))?;
        let offset = info.get("master_repl_offset").and_then(|it| it.parse().ok());
        info.remove("master_replid").zip(offset).ok_or_else(|| self.blame(&unexpected()))
    }
}
