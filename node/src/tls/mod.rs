//! TLS: accepts connections with or without it, and reloads the certificates when their files
//! change.

mod client;
mod files;
mod pem;
mod refusal;
mod trial;
mod trust;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ClientHello;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

pub use client::{Check, to_checked_server};
pub use pem::Pem;
pub(crate) use refusal::Refusal;
pub use refusal::with_remedy;
pub use trust::is_of_server;

use crate::error::NodeError;
use crate::net::{self, Hangups, MAGIC, Stream, TcpStream};
use crate::settings::{Settings, TlsSettings};
use files::Configs;

/// How long a connection may take to show its protocol. Nodes and TLS clients send first.
const FIRST_BYTES_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a connection may take until it is accepted, TLS handshake included.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client without TLS has to read its error.
const HINT_TIMEOUT: Duration = Duration::from_secs(1);
/// Time between two looks at the files.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// First byte of a TLS handshake.
const TLS: u8 = 0x16;
/// First bytes of an HTTP request.
const METHODS: [[u8; 4]; 4] = [*b"GET ", *b"HEAD", *b"POST", *b"DELE"];
/// The known prefixes of four bytes. Only the port for nodes has to know all of them.
const KNOWN: [[u8; 4]; 5] = [MAGIC, METHODS[0], METHODS[1], METHODS[2], METHODS[3]];

/// Protocol names for ALPN.
const NODE: &[u8] = b"driftless";
const HTTP: &[u8] = b"http/1.1";
const GRPC: &[u8] = b"h2";
/// The ALPN name by which `driftless status` and `driftless restore` ask for HTTP at a port for
/// Redis clients.
pub const TOOL_PROTOCOL: &[u8] = b"driftless-http";

/// The purpose of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    /// For Redis clients.
    Redis,
    /// For lines of JSON or text.
    Lines,
    /// For HTTP.
    Http,
    /// For gRPC.
    Grpc,
    /// For nodes.
    Nodes {
        /// Whether the port serves HTTP too.
        http: bool,
    },
}

/// An accepted connection. Nodes may connect to any port.
#[derive(Debug)]
pub enum Incoming {
    /// A node.
    Node(Stream),
    /// A client of the port's protocol.
    Client(Stream),
}

/// The certificate of a caller at the port for nodes, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Shown {
    Nothing,
    /// It is valid for clients and servers, but may be that of an application.
    Trusted,
    OfNode,
}

/// The TLS settings of a node and its current certificates.
#[derive(Debug)]
pub struct Tls {
    settings: TlsSettings,
    node_names: Vec<ServerName<'static>>,
    /// The hosts of the peers on other machines.
    peer_names: Vec<ServerName<'static>>,
    configs: Mutex<Configs>,
    /// The state of the files at the start.
    read: Stamps,
    /// Signals new certificates for the links between nodes.
    reloaded: Notify,
}

/// The protocol that the first bytes of a connection show.
enum Protocol {
    Tls,
    Node,
    Client,
    /// The other side sent nothing in time.
    Unknown,
}

impl Tls {
    /// Loads the files that the settings name.
    pub fn new(settings: &Settings) -> Result<Arc<Self>, NodeError> {
        let has_others = settings.shared.total_nodes > 1 || settings.membership.joined;
        let peer_names = settings.own.peers.iter().filter_map(|peer| remote_host(peer)).collect();
        let node_names = node_names(&settings.tls, &settings.own.tls_node_names)?;
        let settings = settings.tls.clone();
        let read = Stamps::of(&settings);
        let configs = files::load(&settings, &node_names)?;
        configs.check_as_client(settings.nodes && has_others)?;
        let configs = Mutex::new(configs);
        let reloaded = Notify::new();
        Ok(Arc::new(Self { settings, node_names, peer_names, configs, read, reloaded }))
    }

    /// What the certificate of a connection proves. Its handshake has checked the authority, and
    /// `tls-node-names` if there are any.
    pub(crate) fn shown_by(&self, stream: &Stream) -> Shown {
        let Some(theirs) = stream.peer_certificate() else { return Shown::Nothing };
        let is_like_own = |own: CertificateDer<'_>| {
            let holder = trust::holder(&own);
            own[..] == theirs[..] || (holder.is_some() && holder == trust::holder(theirs))
        };
        let is_of_node = !self.node_names.is_empty()
            || self.configs().own.is_some_and(is_like_own)
            || trust::has_name(theirs, &self.peer_names);
        if is_of_node { Shown::OfNode } else { Shown::Trusted }
    }

    /// Whether this node has a certificate to show that its links do not use.
    pub(crate) fn can_show_certificate(&self) -> bool {
        self.settings.clients && !self.settings.nodes
    }

    /// For each setting with certificates in use, the Unix time at which the first one expires.
    pub(crate) fn expiries(&self) -> Vec<(&'static str, u64)> {
        self.configs().expiries
    }

    /// Whom this node trusts: `tls-ca` and `tls-node-names`, if in use, each in a few words that
    /// are the same for the same value.
    pub(crate) fn trusted(&self) -> BTreeMap<&'static str, String> {
        let names: BTreeSet<_> = self.node_names.iter().map(ServerName::to_str).collect();
        let names = Vec::from_iter(names).join(",");
        let names = if names.is_empty() { "any name".to_owned() } else { names };
        let names = self.settings.nodes.then_some(("tls-node-names", names));
        self.configs().authorities.map(|it| ("tls-ca", it)).into_iter().chain(names).collect()
    }

    /// Whether the listeners for clients require TLS.
    pub fn listeners(&self) -> bool {
        self.settings.listeners
    }

    /// Finds the protocol of a new connection and completes its TLS handshake. Returns `None` if
    /// the connection was refused.
    pub async fn accept(&self, port: Port, stream: TcpStream) -> Option<Incoming> {
        self.accept_with(port, false, stream).await
    }

    /// The same for a port that may also speak [`TOOL_PROTOCOL`].
    pub(crate) async fn accept_with(
        &self,
        port: Port,
        serves_tools: bool,
        stream: TcpStream,
    ) -> Option<Incoming> {
        if port == (Port::Nodes { http: false }) && !self.allows_tls(port) {
            return Some(Incoming::Node(Stream::Plain(stream)));
        }
        let peer = stream.peer_addr();
        let detected = timeout(HANDSHAKE_TIMEOUT, self.detect(port, serves_tools, stream)).await;
        // Nothing but a handshake takes that long.
        if let (Err(_), Ok(peer)) = (&detected, peer) {
            let others = tracing::field::Empty;
            tracing::warn!(%peer, ?port, others, "TLS handshake timed out");
        }
        detected.ok().flatten()
    }

    async fn detect(
        &self,
        port: Port,
        serves_tools: bool,
        mut stream: TcpStream,
    ) -> Option<Incoming> {
        let known = if matches!(port, Port::Nodes { .. }) { &KNOWN[..] } else { &KNOWN[..1] };
        let first = timeout(FIRST_BYTES_TIMEOUT, net::first_bytes(&stream, known)).await;
        let protocol = protocol_of(port, first.ok().and_then(Result::ok));
        let is_node = match protocol {
            Protocol::Tls if self.allows_tls(port) => {
                return self.accept_tls(port, serves_tools, stream).await;
            }
            Protocol::Node => true,
            Protocol::Client => false,
            // The port's own protocol decides about unknown bytes.
            Protocol::Tls | Protocol::Unknown => matches!(port, Port::Nodes { .. }),
        };
        match (is_node, self.settings.nodes, self.settings.listeners) {
            (true, false, _) => return Some(Incoming::Node(Stream::Plain(stream))),
            (false, _, false) => return Some(Incoming::Client(Stream::Plain(stream))),
            (true, true, _) | (false, _, true) => Self::refuse(&protocol, is_node, port, &stream),
        }
        if matches!(protocol, Protocol::Client) && stream.write_all(hint(port)).await.is_ok() {
            let _ = timeout(HINT_TIMEOUT, net::linger(stream)).await;
        }
        None
    }

    /// Logs a connection without TLS to a port that requires it. A connection without any bytes is
    /// harmless, such as a port check.
    fn refuse(protocol: &Protocol, is_node: bool, port: Port, stream: &TcpStream) {
        if matches!(protocol, Protocol::Unknown) {
            return;
        }
        if let Ok(peer) = stream.peer_addr() {
            let others = tracing::field::Empty;
            let who = if is_node { "node" } else { "client" };
            tracing::warn!(%peer, ?port, who, others, "refused a connection without TLS");
        }
    }

    /// Whether any client of a port may use TLS.
    fn allows_tls(&self, port: Port) -> bool {
        let verifies_nodes = self.settings.nodes || self.settings.clients;
        verifies_nodes || (self.settings.listeners && port != Port::Nodes { http: false })
    }

    async fn accept_tls(
        &self,
        port: Port,
        serves_tools: bool,
        mut stream: TcpStream,
    ) -> Option<Incoming> {
        let peer = stream.peer_addr().ok()?;
        let configs = self.configs();
        let handshake = async {
            let accepted = net::read_hello(&mut stream).await?;
            let is_node = offers(&accepted.client_hello(), NODE);
            let config = if is_node {
                configs.nodes
            } else if serves_tools && offers(&accepted.client_hello(), TOOL_PROTOCOL) {
                configs.tools
            } else {
                config_for_clients(configs, port)
            };
            let config = config.ok_or_else(|| {
                io::Error::other("this port does not support TLS for this protocol")
            })?;
            Ok::<_, io::Error>((is_node, net::accept(stream, accepted, config).await?))
        };
        match handshake.await {
            Ok((true, stream)) => Some(Incoming::Node(stream)),
            Ok((false, stream)) => Some(Incoming::Client(stream)),
            Err(error) => {
                let error = with_remedy(error);
                let others = tracing::field::Empty;
                tracing::warn!(%peer, ?port, %error, others, "TLS handshake failed");
                None
            }
        }
    }

    /// Turns a connection to the node at `address` into a TLS connection, if nodes use TLS.
    pub(crate) async fn connect_to_node(
        &self,
        stream: TcpStream,
        address: SocketAddr,
    ) -> io::Result<Stream> {
        match self.configs().to_nodes {
            Some(config) => net::connect(stream, ServerName::from(address.ip()), config).await,
            None => Ok(Stream::Plain(stream)),
        }
    }

    /// The same for one handshake that shows the certificate, if [`Tls::can_show_certificate`].
    pub(crate) async fn connect_to_screen(
        &self,
        stream: TcpStream,
        address: SocketAddr,
    ) -> io::Result<Stream> {
        let config = self.configs().to_screens.expect("the node can show its certificate");
        net::connect(stream, ServerName::from(address.ip()), config).await
    }

    /// Turns a connection to the HTTP listener at `address` into a TLS connection, if it `has_tls`.
    pub(crate) async fn connect_to_listener(
        &self,
        stream: TcpStream,
        address: SocketAddr,
        has_tls: bool,
    ) -> io::Result<Stream> {
        match self.configs().to_http.filter(|_| has_tls) {
            Some(config) => net::connect(stream, ServerName::from(address.ip()), config).await,
            None if has_tls => {
                Err(io::Error::other("other nodes cannot be verified without tls-ca"))
            }
            None => Ok(Stream::Plain(stream)),
        }
    }

    /// Whether that fails for lack of a CA.
    pub(crate) fn lacks_ca_for_http(&self) -> bool {
        self.settings.listeners && self.configs().to_http.is_none()
    }

    fn configs(&self) -> Configs {
        self.configs.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Reloads the files when they change, and after SIGHUP. New connections use the new
    /// certificates. Returns at once if there are no files.
    pub(crate) async fn reload_on_change(self: Arc<Self>) {
        if self.settings.files.is_none() {
            return;
        }
        let mut hangups = match Hangups::listen() {
            Ok(hangups) => hangups,
            Err(error) => {
                tracing::error!(%error, "cannot listen for signals: certificates will not be reloaded");
                return;
            }
        };
        let mut read = self.read.clone();
        let mut seen = read.clone();
        let mut is_refused = false;
        loop {
            let signalled = tokio::select! {
                biased;
                () = hangups.next() => true,
                () = sleep(POLL_EVERY) => false,
            };
            let now = Stamps::of(&self.settings);
            // A changed file may still be incomplete, so this waits until all files are stable.
            let settled = now == seen;
            seen = now;
            let is_news = signalled || (settled && seen != read);
            // Files may become usable without a change: by their permissions, or as time passes.
            if is_news || (settled && is_refused) {
                read = seen.clone();
                let refusal = self.reload_files().err();
                is_refused = refusal.is_some();
                if let Some(error) = refusal.filter(|_| is_news) {
                    tracing::warn!(%error, "cannot use the changed certificates: the old ones stay in use");
                }
            }
        }
    }

    fn reload_files(&self) -> Result<(), NodeError> {
        let configs = files::load(&self.settings, &self.node_names)?;
        configs.check_as_client(self.settings.nodes && self.configs().unfit_as_client.is_none())?;
        *self.configs.lock().unwrap_or_else(PoisonError::into_inner) = configs;
        tracing::info!("reloaded the certificates");
        if self.settings.nodes {
            self.reloaded.notify_one();
        }
        Ok(())
    }
}

/// The names that mark the certificate of a node.
fn node_names(
    settings: &TlsSettings,
    names: &[String],
) -> Result<Vec<ServerName<'static>>, NodeError> {
    let wrong = |problem: String| NodeError::setting("tls-node-names", problem);
    if !settings.nodes && !settings.clients && !names.is_empty() {
        return Err(wrong("it needs tls-nodes or tls-clients".to_owned()));
    }
    let parse = |name: &String| {
        ServerName::try_from(name.clone())
            .map_err(|_| wrong(format!("{name:?} is neither a DNS name nor an IP address")))
    };
    names.iter().map(parse).collect()
}

/// The host in the address of a peer, unless it is this machine, whose name any certificate may
/// have.
fn remote_host(peer: &str) -> Option<ServerName<'static>> {
    let host = peer.rsplit_once(':').map_or(peer, |(host, _)| host).trim_matches(['[', ']']);
    let is_own = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|it| it.is_loopback());
    ServerName::try_from(host.to_owned()).ok().filter(|_| !is_own)
}

/// Finds the protocol of the first bytes, if they arrived in time.
fn protocol_of(port: Port, bytes: Option<[u8; 4]>) -> Protocol {
    match (bytes, port) {
        (None | Some([0, ..]), _) => Protocol::Unknown,
        (Some([TLS, ..]), _) => Protocol::Tls,
        (Some(MAGIC), _) => Protocol::Node,
        (Some(method), Port::Nodes { http: true }) if METHODS.contains(&method) => Protocol::Client,
        (Some(_), Port::Nodes { .. }) => Protocol::Node,
        (Some(_), _) => Protocol::Client,
    }
}

/// The error for a client without TLS, in the protocol of a port.
fn hint(port: Port) -> &'static [u8] {
    match port {
        Port::Redis => b"-ERR this port requires TLS: connect with --tls, or a rediss:// URL\r\n",
        Port::Lines => b"{\"status\":\"ERROR\",\"message\":\"this port requires TLS\"}\n",
        Port::Http | Port::Nodes { .. } => {
            b"HTTP/1.0 400 Bad Request\r\n\r\nthis port requires TLS: use https://\n"
        }
        Port::Grpc => b"",
    }
}

fn offers(hello: &ClientHello<'_>, protocol: &[u8]) -> bool {
    hello.alpn().is_some_and(|mut names| names.any(|name| name == protocol))
}

fn config_for_clients(configs: Configs, port: Port) -> Option<Arc<ServerConfig>> {
    match port {
        Port::Redis | Port::Lines => configs.plain,
        Port::Http | Port::Nodes { http: true } => configs.http,
        Port::Grpc => configs.grpc,
        Port::Nodes { http: false } => None,
    }
}

/// Modification time and length of each file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Stamps(Vec<Option<(SystemTime, u64)>>);

impl Stamps {
    fn of(settings: &TlsSettings) -> Self {
        let files = settings.files.iter().flat_map(|files| {
            [Some(&files.cert), Some(&files.key), files.ca.as_ref()].into_iter().flatten()
        });
        Self(files.map(|path: &PathBuf| stamp(path)).collect())
    }
}

fn stamp(path: &Path) -> Option<(SystemTime, u64)> {
    let facts = fs::metadata(path).ok()?;
    Some((facts.modified().ok()?, facts.len()))
}
