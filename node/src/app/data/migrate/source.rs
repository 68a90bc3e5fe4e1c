//! The server that is migrated from, and its shards.

use std::io;
use std::path::PathBuf;

use driftless::tls::Pem;
use driftless_core::placement::{SLOTS, slot_of};
use serde::{Deserialize, Serialize};

use super::Server;
use super::evictions::Evictions;
use super::sentinel::{Sentinels, is_sentinel};
use super::shard::{Authority, Shard};
use crate::app::connect::login::Login;
use crate::app::connect::resp::{Reply, unexpected};
use crate::app::connect::secure::Secure;
use crate::app::connect::uri::{Address, Uri};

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
    /// Name of the primary, if the source is a Sentinel [default: the only one]
    #[arg(long, requires = "source", value_name = "NAME")]
    source_master: Option<String>,
    /// Password of the Sentinels [default: that of the source, if they need one]
    #[arg(
        long,
        env = "DRIFTLESS_SOURCE_SENTINEL_PASSWORD",
        hide_env_values = true,
        value_name = "PASSWORD"
    )]
    source_sentinel_password: Option<String>,
    /// Authorities (PEM) that may sign the certificate of the source [default: the system's]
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
    /// Whether one of the flags for TLS is given.
    pub(super) fn has_tls_flag(&self) -> bool {
        let has_file = self.source_cacert.is_some() || self.source_cert.is_some();
        has_file || self.source_sni.is_some() || self.source_insecure
    }

    /// The server at a URI, or at `host:port`. Errors do not repeat it, as it may hold a password.
    fn server(&self, address: &str) -> Result<Server, &'static str> {
        let scheme = if address.contains("://") { "" } else { "redis://" };
        let uri = Uri::parse(&format!("{scheme}{address}"))
            .map_err(|_| "the source must be host:port, or redis://user:password@host:port")?;
        if uri.keyspace.is_some_and(|number| number > 0) {
            return Err("all databases of the source are used: remove the number from its address");
        }
        let Ok([Address { host, port }]) = <[_; 1]>::try_from(uri.addresses) else {
            return Err("the source is one address, which leads to the others of its cluster");
        };
        let pem = |path: &Option<PathBuf>| path.as_deref().map(Pem::file);
        let secure = Secure {
            tls: uri.secure.tls || self.source_cacert.is_some() || self.source_insecure,
            cacert: pem(&self.source_cacert).or(uri.secure.cacert),
            cert: pem(&self.source_cert),
            key: pem(&self.source_key),
            sni: self.source_sni.clone(),
            insecure: self.source_insecure,
            ..Secure::default()
        };
        if !secure.tls && (secure.cert.is_some() || secure.sni.is_some()) {
            return Err("--source-cert and --source-sni need TLS: use a rediss:// address");
        }
        let password = uri.login.password.or_else(|| self.source_password.clone());
        Ok(Server { host, port, login: Login { user: uri.login.user, password }, secure })
    }
}

/// A standalone server, which is one shard, or a Redis Cluster.
#[derive(Clone, Debug)]
pub(super) struct Source {
    /// The address that the operator gave, without credentials.
    pub(super) address: String,
    /// In the order of their first slots.
    pub(super) shards: Vec<Shard>,
    /// Their counters when this tool began.
    pub(super) evictions: Evictions,
}

/// Ranges of hash slots, with both ends included.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Slots(Vec<(i64, i64)>);

impl Source {
    /// Asks the server at an address for its shards.
    pub(super) fn discover(address: &str, flags: &SourceFlags) -> io::Result<Self> {
        let server = flags.server(address).map_err(io::Error::other)?;
        let shards = shards(&server, flags).map_err(|error| server.blame("source", &error))?;
        Ok(Self { address: server.address(), evictions: Evictions::of(&shards)?, shards })
    }

    /// Fails if a shard is a replica that does not get the writes of its primary.
    pub(super) fn check_fresh(&self) -> io::Result<()> {
        self.shards.iter().try_for_each(|shard| {
            shard.contact().and_then(|it| it.check_fresh()).map_err(|error| shard.blame(&error))
        })
    }
}

fn shards(server: &Server, flags: &SourceFlags) -> io::Result<Vec<Shard>> {
    let mut sentinel = server.clone();
    if let Some(password) = &flags.source_sentinel_password {
        sentinel.login = Login { user: None, password: Some(password.clone()) };
    }
    if flags.source_master.is_some() || is_sentinel(&sentinel) {
        let sentinels = Sentinels::discover(sentinel, flags.source_master.as_deref())?;
        let (host, port) = sentinels.primary()?;
        let primary = server.at(&host, port);
        let authority = Authority::Sentinels(sentinels);
        return Ok(vec![Shard::new(Slots::all(), primary, Vec::new(), authority)]);
    }
    let mut connection = server.connect()?;
    if flags.source_sentinel_password.is_some() {
        eprintln!(
            "Warning: --source-sentinel-password is not used, because the source is no Sentinel"
        );
    }
    let is_cluster = match connection.info_if_any("cluster")?.get("cluster_enabled") {
        Some(flag) => flag == "1",
        None => {
            matches!(connection.call(&["CLUSTER", "SLOTS"])?, Reply::Array(it) if !it.is_empty())
        }
    };
    if !is_cluster {
        return Ok(vec![Shard::new(Slots::all(), server.clone(), Vec::new(), Authority::Operator)]);
    }
    let found =
        shards_in(&connection.ask(&["CLUSTER", "SLOTS"])?, server).ok_or_else(unexpected)?;
    if found.is_empty() {
        return Err(io::Error::other("the cluster has no slots assigned"));
    }
    Ok(found)
}

/// The shards in a reply to CLUSTER SLOTS.
fn shards_in(reply: &Reply, asked: &Server) -> Option<Vec<Shard>> {
    let server = |node: &Reply| {
        let Reply::Array(node) = node else { return None };
        let [host, Reply::Integer(port), ..] = &node[..] else { return None };
        let host = match host {
            Reply::Bulk(host) if !host.is_empty() => String::from_utf8_lossy(host).into_owned(),
            _ => asked.host.clone(),
        };
        Some(Server { host, port: u16::try_from(*port).ok()?, ..asked.clone() })
    };
    let Reply::Array(ranges) = reply else { return None };
    let mut shards: Vec<Shard> = Vec::new();
    for range in ranges {
        let Reply::Array(range) = range else { return None };
        let [Reply::Integer(first), Reply::Integer(last), nodes @ ..] = &range[..] else {
            return None;
        };
        let mut servers = nodes.iter().map(server);
        let primary = servers.next()??;
        let replicas = servers.collect::<Option<_>>()?;
        if let Some(shard) = shards.iter_mut().find(|it| it.address() == primary.address()) {
            shard.slots.0.push((*first, *last));
            shard.slots.0.sort_unstable();
        } else {
            let slots = Slots(vec![(*first, *last)]);
            shards.push(Shard::new(slots, primary, replicas, Authority::Cluster));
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
