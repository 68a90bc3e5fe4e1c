//! TLS for the commands that are clients, with the flags of `redis-cli`.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use driftless::NodeError;
use driftless::settings::{ClientCertificates, Flags};
use driftless::tls::{Check, Pem, TOOL_PROTOCOL, to_checked_server, with_remedy};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};
use serde::{Deserialize, Serialize};
use socket2::{Domain, Socket, Type};

/// Whether and how to use TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Secure {
    pub(crate) tls: bool,
    /// The authorities that may sign the certificate of a server, if not those of the system.
    pub(crate) cacert: Option<Pem>,
    pub(crate) cert: Option<Pem>,
    pub(crate) key: Option<Pem>,
    /// The name in the certificate of a server, if not its host.
    pub(crate) sni: Option<String>,
    /// Whether any certificate is accepted.
    pub(crate) insecure: bool,
    /// Whether any name in the certificate is accepted.
    pub(crate) any_name: bool,
    /// Whether any name is accepted, and also a certificate of `cacert` itself.
    pub(crate) as_redis_cli: bool,
    /// An address of this machine, at which any certificate is accepted.
    pub(crate) own_host: Option<String>,
}

/// The flags for TLS.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct TlsFlags {
    /// Use TLS
    #[arg(long)]
    tls: bool,
    /// Authorities (PEM) that may sign the certificate of the server [default: the system's]
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Certificate of this client (PEM)
    #[arg(long, requires = "key", value_name = "FILE")]
    cert: Option<PathBuf>,
    /// Private key of --cert (PEM)
    #[arg(long, requires = "cert", value_name = "FILE")]
    key: Option<PathBuf>,
    /// Name in the certificate of the server [default: the host]
    #[arg(long, value_name = "NAME")]
    sni: Option<String>,
    /// Accept any certificate
    #[arg(long, conflicts_with = "cacert")]
    insecure: bool,
}

impl TlsFlags {
    /// A flag that needs `--tls`, if that is missing.
    pub(crate) fn lacking_tls(&self) -> Option<&'static str> {
        let all = [
            ("--cacert", self.cacert.is_some()),
            ("--sni", self.sni.is_some()),
            ("--insecure", self.insecure),
        ];
        all.into_iter().find(|(_, is_given)| *is_given && !self.tls).map(|(flag, _)| flag)
    }

    /// Replaces what these flags name.
    pub(crate) fn over(&self, mut secure: Secure) -> Secure {
        let pem = |path: &Option<PathBuf>| path.as_deref().map(Pem::file);
        if self.cacert.is_some() || self.sni.is_some() {
            secure.any_name = false;
            secure.own_host = None;
        }
        Secure {
            tls: self.tls || secure.tls,
            cacert: pem(&self.cacert).or(secure.cacert),
            cert: pem(&self.cert).or(secure.cert),
            key: pem(&self.key).or(secure.key),
            sni: self.sni.clone().or(secure.sni),
            insecure: self.insecure,
            ..secure
        }
    }
}

/// Files for TLS between and with the nodes of a local cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[serde(rename_all = "kebab-case")]
#[expect(clippy::struct_field_names, reason = "they are named as the settings of a node are")]
pub(crate) struct LocalFiles {
    /// Certificate of the nodes (PEM); turns on TLS for clients and nodes
    #[arg(long, env = "DRIFTLESS_TLS_CERT", requires_all = ["tls_key", "tls_ca"], value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// Private key of --tls-cert (PEM)
    #[arg(long, env = "DRIFTLESS_TLS_KEY", requires = "tls_cert", value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Authorities (PEM) that sign the certificates of nodes and clients
    #[arg(long, env = "DRIFTLESS_TLS_CA", requires = "tls_cert", value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls_ca: Option<PathBuf>,
    /// Whether clients must show a certificate: off or require
    #[arg(long, env = "DRIFTLESS_TLS_CLIENTS", requires = "tls_cert", value_name = "WHAT")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tls_clients: Option<String>,
}

impl LocalFiles {
    /// Variables of a node with the same settings.
    pub(crate) const VARIABLES: [&str; 6] = [
        "DRIFTLESS_TLS_CERT",
        "DRIFTLESS_TLS_KEY",
        "DRIFTLESS_TLS_CA",
        "DRIFTLESS_TLS_CLIENTS",
        "DRIFTLESS_TLS_DOORS",
        "DRIFTLESS_TLS_NODES",
    ];

    /// The same files with absolute paths.
    pub(crate) fn absolute(&self) -> io::Result<Self> {
        let path = |path: &Option<PathBuf>| path.as_ref().map(std::path::absolute).transpose();
        Ok(Self {
            tls_cert: path(&self.tls_cert)?,
            tls_key: path(&self.tls_key)?,
            tls_ca: path(&self.tls_ca)?,
            tls_clients: self.tls_clients.clone(),
        })
    }

    /// The settings of a node that use these files.
    pub(crate) fn flags(&self) -> Vec<(&'static str, String)> {
        let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        let on = self.tls_cert.as_ref().map(|_| "true".to_owned());
        [
            ("tls-cert", path(&self.tls_cert)),
            ("tls-key", path(&self.tls_key)),
            ("tls-ca", path(&self.tls_ca)),
            ("tls-clients", self.tls_clients.clone()),
            ("tls-doors", on.clone()),
            ("tls-nodes", on),
        ]
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .collect()
    }

    /// The scheme for web addresses of the nodes.
    pub(crate) fn scheme(&self) -> &'static str {
        if self.tls_cert.is_some() { "https" } else { "http" }
    }

    /// TLS for a client of these nodes, with their own certificate.
    pub(crate) fn secure(&self) -> Secure {
        Secure {
            tls: self.tls_cert.is_some(),
            cacert: self.tls_ca.as_deref().map(Pem::file),
            cert: self.tls_cert.as_deref().map(Pem::file),
            key: self.tls_key.as_deref().map(Pem::file),
            any_name: true,
            ..Secure::default()
        }
    }
}

/// A connection to a server.
#[derive(Debug)]
pub(crate) enum Link {
    Plain(TcpStream),
    Secured(Session, TcpStream),
}

/// The TLS state of both directions. Locked while bytes are encrypted or decrypted, never while the
/// socket blocks.
#[derive(Clone, Debug)]
pub(crate) struct Session(Arc<Mutex<ClientConnection>>);

impl Secure {
    /// For the node at `host`, on this machine, that has these settings. Its certificate need not
    /// be valid for a local address, and `tls-ca` need not have signed it. Other nodes are checked.
    /// The node outlasts unusable files, so they count only if it asks for a client certificate.
    pub(crate) fn of_own_node(flags: &Flags, host: &str) -> Self {
        if flags.tls_doors != Some(true) {
            return Self::default();
        }
        let pem = |path: &Option<PathBuf>| path.as_deref().map(Pem::file);
        let is_signed = flags.tls_nodes == Some(true);
        let secure = Self {
            tls: true,
            cacert: pem(&flags.tls_ca),
            cert: pem(&flags.tls_cert),
            key: pem(&flags.tls_key),
            any_name: is_signed && flags.tls_node_names.as_ref().is_none_or(Vec::is_empty),
            own_host: Some(host.to_owned()),
            ..Self::default()
        };
        let is_needed = flags.tls_clients == Some(ClientCertificates::Require);
        if is_needed || secure.rules(host).is_ok() {
            return secure;
        }
        Self { cert: None, key: None, ..secure }
    }

    /// Fails if a certificate or key cannot be used.
    pub(crate) fn check(&self, host: &str) -> Result<(), String> {
        if self.tls { self.rules(host).map(drop) } else { Ok(()) }
    }

    /// Connects to the first address of `host` that answers. `timeout` limits each read and write.
    pub(crate) fn connect(&self, host: &str, port: u16, timeout: Duration) -> io::Result<Link> {
        let stream = dial(host, port, timeout)?;
        if !self.tls {
            return Ok(Link::Plain(stream));
        }
        self.shake_hands(host, stream, Vec::new())
    }

    /// Connects to a port for Redis clients, to speak HTTP there. That needs TLS, and a node of
    /// 0.7.0 or newer that has loaded.
    pub(crate) fn connect_as_tool(
        &self,
        host: &str,
        port: u16,
        timeout: Duration,
    ) -> io::Result<Link> {
        let unsupported = || io::Error::new(io::ErrorKind::Unsupported, "this port serves no HTTP");
        if !self.tls {
            return Err(unsupported());
        }
        let stream = dial(host, port, timeout)?;
        let link = self.shake_hands(host, stream, vec![TOOL_PROTOCOL.to_vec()])?;
        let agrees = matches!(&link, Link::Secured(it, _) if it.state().alpn_protocol().is_some());
        if agrees { Ok(link) } else { Err(unsupported()) }
    }

    fn shake_hands(
        &self,
        host: &str,
        mut stream: TcpStream,
        protocols: Vec<Vec<u8>>,
    ) -> io::Result<Link> {
        let rules = self.rules(host).map_err(io::Error::other)?;
        let name = self.sni.as_deref().unwrap_or(host).to_owned();
        let name = ServerName::try_from(name).map_err(io::Error::other)?;
        let mut session =
            ClientConnection::new_with_alpn(rules, name, protocols).map_err(io::Error::other)?;
        while session.is_handshaking() {
            session
                .complete_io(&mut stream)
                .map_err(with_remedy)
                .map_err(super::resp::name_silence)?;
        }
        Ok(Link::Secured(Session(Arc::new(Mutex::new(session))), stream))
    }

    fn rules(&self, host: &str) -> Result<Arc<ClientConfig>, String> {
        let check = match &self.cacert {
            _ if self.insecure || self.own_host.as_deref() == Some(host) => Check::Nothing,
            Some(pem) if self.as_redis_cli => Check::SignedOrListed(pem),
            Some(pem) if self.any_name => Check::Signed(pem),
            Some(pem) => Check::Named(pem),
            None => Check::Public,
        };
        let own = self.cert.as_ref().zip(self.key.as_ref());
        to_checked_server(check, own).map_err(|error| match error {
            NodeError::Setting { name, problem } => format!("--{name} {problem}"),
            error => error.to_string(),
        })
    }
}

impl Link {
    /// The same connection for another thread: one sends, the other receives.
    pub(crate) fn sender(&self) -> io::Result<Self> {
        Ok(match self {
            Self::Plain(stream) => Self::Plain(stream.try_clone()?),
            Self::Secured(session, stream) => Self::Secured(session.clone(), stream.try_clone()?),
        })
    }
}

impl Session {
    fn state(&self) -> MutexGuard<'_, ClientConnection> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads decrypted bytes; waits if there are none.
    fn read(&self, stream: &mut TcpStream, bytes: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.state().reader().read(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => (),
                told => return told,
            }
            // Waits without the lock. The session takes no records until its plaintext is read.
            stream.peek(&mut [0])?;
            let mut state = self.state();
            state.read_tls(stream)?;
            state.process_new_packets().map_err(io::Error::other)?;
        }
    }

    /// Sends some of these bytes, and pending messages of TLS itself.
    fn write(&self, stream: &mut TcpStream, bytes: &[u8]) -> io::Result<usize> {
        let mut records = Vec::new();
        let mut state = self.state();
        let taken = state.writer().write(bytes)?;
        while state.wants_write() {
            state.write_tls(&mut records)?;
        }
        drop(state);
        stream.write_all(&records)?;
        Ok(taken)
    }
}

fn dial(host: &str, port: u16, timeout: Duration) -> io::Result<TcpStream> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "no such host");
    for address in (host, port).to_socket_addrs()? {
        match open(address, timeout) {
            Ok(stream) => return Ok(stream),
            Err(error) => last = error,
        }
    }
    Err(last)
}

fn open(address: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    // A node may then listen on the port that this connection happens to get.
    socket.set_reuse_address(true)?;
    socket.connect_timeout(&address.into(), timeout)?;
    let stream = TcpStream::from(socket);
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    Ok(stream)
}

impl Read for Link {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(stream) => stream.read(bytes),
            Self::Secured(session, stream) => session.read(stream, bytes),
        }
    }
}

impl Write for Link {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(stream) => stream.write(bytes),
            Self::Secured(session, stream) => session.write(stream, bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(stream) | Self::Secured(_, stream) => stream.flush(),
        }
    }
}
