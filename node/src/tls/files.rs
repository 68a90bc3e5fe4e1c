//! The TLS files of a node, and the configurations made of them. Errors name the setting and the
//! file.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::Resumption;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoClientAuth, NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, Error, RootCertStore, ServerConfig};

use super::trust::{AnyVerifier, ListedVerifier, NodeVerifier, PeerVerifier, is_of_version_1};
use super::{GRPC, HTTP, NODE, Pem, TOOL_PROTOCOL};
use crate::error::NodeError;
use crate::settings::{TlsFiles, TlsSettings};
use crate::system::clock;

/// The TLS configurations of a node. `None` stands for connections without TLS.
#[derive(Clone, Debug, Default)]
pub(super) struct Configs {
    /// For Redis clients, and for lines of JSON or text.
    pub(super) plain: Option<Arc<ServerConfig>>,
    /// For HTTP clients.
    pub(super) http: Option<Arc<ServerConfig>>,
    /// For tools that ask for HTTP at a port for Redis clients.
    pub(super) tools: Option<Arc<ServerConfig>>,
    /// For gRPC clients.
    pub(super) grpc: Option<Arc<ServerConfig>>,
    /// For connections from other nodes.
    pub(super) nodes: Option<Arc<ServerConfig>>,
    /// For connections to other nodes.
    pub(super) to_nodes: Option<Arc<ClientConfig>>,
    /// For handshakes that show the certificate of this node, although links have no TLS.
    pub(super) to_screens: Option<Arc<ClientConfig>>,
    /// The certificate of this node.
    pub(super) own: Option<CertificateDer<'static>>,
    /// For connections to the HTTP listeners of other nodes.
    pub(super) to_http: Option<Arc<ClientConfig>>,
    /// See [`super::Tls::expiries`].
    pub(super) expiries: Vec<(&'static str, u64)>,
    /// See [`summary`].
    pub(super) authorities: Option<String>,
    /// Why nodes that ask for a client certificate refuse this one.
    pub(super) unfit_as_client: Option<String>,
}

impl Configs {
    /// Refuses a certificate that is unfit for a client if links depend on that, and else warns.
    pub(super) fn check_as_client(&self, is_needed: bool) -> Result<(), NodeError> {
        let Some(why) = &self.unfit_as_client else { return Ok(()) };
        let error = NodeError::setting("tls-cert", why.clone());
        if is_needed {
            return Err(error);
        }
        tracing::warn!(%error, "ports that ask for a client certificate will refuse this node");
        Ok(())
    }
}

/// Loads the files, and checks that they are valid now and fit together.
pub(super) fn load(
    settings: &TlsSettings,
    node_names: &[ServerName<'static>],
) -> Result<Configs, NodeError> {
    let Some(files) = &settings.files else { return Ok(Configs::default()) };
    let provider = crate::crypto::provider();
    let cert = Pem::file(&files.cert);
    let key = Pem::file(&files.key);
    let own = own(("tls-cert", &cert), ("tls-key", &key), &provider)?;
    let ca = files.ca.as_deref().map(Pem::file);
    let roots = ca.as_ref().map(|ca| authorities("tls-ca", ca)).transpose()?;
    let node = roots.clone().map(|roots| NodeVerifier::new(roots).named(node_names));
    check_own(files, &own, node.as_ref().filter(|_| settings.nodes))?;
    let signers = ca.as_ref().map(|ca| certificates("tls-ca", ca)).transpose()?;
    let authorities = signers.as_deref().map(summary);
    let signers = signers.unwrap_or_default();
    let expiries = [("tls-cert", &own.cert), ("tls-ca", &signers)]
        .into_iter()
        .filter_map(|(name, all)| Some((name, all.iter().filter_map(expiry).min()?)))
        .collect();
    let chain = own.cert.clone();
    let own = Arc::new(SingleCertAndKey::from(own));
    let builder = Builder { provider, own, signers };
    let mut configs =
        Configs { expiries, authorities, own: Some(chain[0].clone()), ..Configs::default() };
    if let Some(roots) = roots.as_ref().filter(|_| settings.nodes || settings.clients) {
        let verdict =
            builder.shown(files, roots)?.verify_client_cert(&chain[0], &chain[1..], now());
        configs.unfit_as_client = verdict.err().map(|error| {
            let path = files.cert.display();
            let why = explain(&error);
            format!("{path}: nodes also show it as a client certificate, but {why}")
        });
    }
    if settings.listeners {
        let shown = roots.as_ref().filter(|_| settings.clients);
        let shown = shown.map(|roots| builder.shown(files, roots)).transpose()?;
        let server = |names| Some(Arc::new(builder.server(shown.clone(), names)));
        configs.plain = server(&[]);
        configs.http = server(&[HTTP]);
        configs.grpc = server(&[GRPC]);
        configs.tools = server(&[TOOL_PROTOCOL]);
    }
    configs.to_http = node.clone().map(|node| Arc::new(builder.client(node, HTTP)));
    let verifies_nodes = settings.nodes || settings.clients;
    if let Some((roots, node)) = roots.as_ref().zip(node).filter(|_| verifies_nodes) {
        // Without TLS between nodes, `tls-ca` may be the authority of the clients alone.
        let own = configs.own.clone().filter(|_| !settings.nodes);
        let verifier = PeerVerifier::new(builder.shown(files, roots)?, node.clone(), own);
        configs.nodes = Some(Arc::new(builder.server(Some(Arc::new(verifier)), &[NODE])));
        if settings.nodes {
            configs.to_nodes = Some(Arc::new(builder.client(node, NODE)));
        } else {
            // The dialer has sent the same without TLS before.
            configs.to_screens = Some(Arc::new(builder.client(AnyVerifier, NODE)));
        }
    }
    Ok(configs)
}

/// The number of authorities, and a short digest that does not depend on their order.
fn summary(authorities: &[CertificateDer<'_>]) -> String {
    let distinct: BTreeSet<&[u8]> = authorities.iter().map(AsRef::as_ref).collect();
    let count = distinct.len();
    let digest =
        ::ring::digest::digest(&::ring::digest::SHA256, &Vec::from_iter(distinct).concat());
    let short = u32::from_be_bytes(*digest.as_ref().first_chunk().expect("it has 32 bytes"));
    format!("{count} {} ({short:08x})", if count == 1 { "authority" } else { "authorities" })
}

/// Loads a certificate with its key.
pub(super) fn own(
    (cert_name, cert): (&'static str, &Pem),
    (key_name, key): (&'static str, &Pem),
    provider: &CryptoProvider,
) -> Result<CertifiedKey, NodeError> {
    let chain = certificates(cert_name, cert)?;
    let text = read(key_name, key)?;
    let cert = cert.path();
    let key = key.path();
    let secret = PrivateKeyDer::from_pem_slice(&text).map_err(|error| match error {
        pem::Error::NoItemsFound => wrong(key_name, key, "it contains no unencrypted key"),
        error => unreadable(key_name, key, &error),
    })?;
    let secret = provider
        .key_provider
        .load_private_key(secret)
        .map_err(|error| wrong(key_name, key, &error.to_string()))?;
    let own = CertifiedKey::new(chain, secret);
    match keys_match(&own) {
        Ok(()) | Err(Error::InconsistentKeys(rustls::InconsistentKeys::Unknown)) => Ok(own),
        Err(Error::InconsistentKeys(_)) => {
            let problem = format!("it does not match {cert_name}, {}", cert.display());
            Err(wrong(key_name, key, &problem))
        }
        Err(error) => Err(wrong(cert_name, cert, &explain(&error))),
    }
}

/// Whether the key is that of the certificate. webpki reads one of X.509 version 1 only as an
/// authority, but the other side of a connection may accept it.
fn keys_match(own: &CertifiedKey) -> Result<(), Error> {
    match own.keys_match() {
        Err(error) if is_of_version_1(&error) => (),
        verdict => return verdict,
    }
    let mut parsed = RootCertStore::empty();
    parsed.add(own.end_entity_cert()?.clone())?;
    // An authority has its key without the header of the sequence.
    let certified = &parsed.roots[0].subject_public_key_info;
    let is_same = own.key.public_key().is_some_and(|key| key.ends_with(certified));
    if is_same { Ok(()) } else { Err(rustls::InconsistentKeys::KeyMismatch.into()) }
}

/// Checks that this node's certificate is valid now, and that other nodes accept it.
fn check_own(
    files: &TlsFiles,
    own: &CertifiedKey,
    nodes: Option<&NodeVerifier>,
) -> Result<(), NodeError> {
    let without_roots = NodeVerifier::new(Arc::new(RootCertStore::empty()));
    let (certificate, between) = own.cert.split_first().expect("a file has one at least");
    match nodes.unwrap_or(&without_roots).check(certificate, between, now()) {
        Err(error) if nodes.is_some() || is_out_of_date(&error) => {
            Err(wrong("tls-cert", &files.cert, &explain(&error)))
        }
        // The signer matters only if other nodes have to verify it.
        Ok(()) | Err(_) => Ok(()),
    }
}

fn now() -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_millis(clock::wall().0))
}

/// The Unix time at which a certificate expires. The verifier names it for any later time.
fn expiry(certificate: &CertificateDer<'_>) -> Option<u64> {
    let verifier = NodeVerifier::new(Arc::new(RootCertStore::empty()));
    match verifier.check(certificate, &[], UnixTime::since_unix_epoch(Duration::MAX)) {
        Err(Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => {
            Some(not_after.as_secs())
        }
        _ => None,
    }
}

fn is_out_of_date(error: &Error) -> bool {
    use CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
    let Error::InvalidCertificate(why) = error else { return false };
    matches!(why, Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. })
}

/// Describes a problem of a certificate.
pub(super) fn explain(error: &Error) -> String {
    use CertificateError::{
        BadSignature, Expired, ExpiredContext, NotValidYet, NotValidYetContext, UnknownIssuer,
    };
    let Error::InvalidCertificate(why) = error else { return error.to_string() };
    match why {
        Expired | ExpiredContext { .. } => "it has expired".to_owned(),
        NotValidYet | NotValidYetContext { .. } => "it is not valid yet".to_owned(),
        BadSignature | UnknownIssuer => "it is not signed by an authority in tls-ca".to_owned(),
        CertificateError::NotValidForName => "it is valid for none of tls-node-names".to_owned(),
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "its extended key usage does not have both serverAuth and clientAuth".to_owned()
        }
        _ if is_of_version_1(error) => "it has X.509 version 1, which Driftless cannot verify: \
            sign it again with an extension, as by `openssl x509 -req -extfile`"
            .to_owned(),
        why => format!("other nodes would refuse it: {why}"),
    }
}

/// Loads the authorities of a file.
pub(super) fn authorities(name: &'static str, pem: &Pem) -> Result<Arc<RootCertStore>, NodeError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(name, pem)? {
        roots.add(certificate).map_err(|error| wrong(name, pem.path(), &error.to_string()))?;
    }
    Ok(Arc::new(roots))
}

/// Loads the certificates of a file, at least one.
fn certificates(name: &'static str, pem: &Pem) -> Result<Vec<CertificateDer<'static>>, NodeError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(name, pem)?).collect();
    match all {
        Ok(all) if all.is_empty() => Err(wrong(name, pem.path(), "it contains no certificate")),
        Ok(all) => Ok(all),
        Err(error) => Err(unreadable(name, pem.path(), &error)),
    }
}

fn read(name: &'static str, pem: &Pem) -> Result<Vec<u8>, NodeError> {
    pem.read().map_err(|error| wrong(name, pem.path(), &error.to_string()))
}

fn unreadable(name: &'static str, path: &Path, error: &pem::Error) -> NodeError {
    // These two errors would repeat their line, which may hold a whole key.
    let why = match error {
        pem::Error::IllegalSectionStart { .. } | pem::Error::MissingSectionEnd { .. } => {
            "BEGIN and END need a line each".to_owned()
        }
        error => error.to_string(),
    };
    wrong(name, path, &format!("it is not valid PEM: {why}"))
}

fn wrong(name: &'static str, path: &Path, problem: &str) -> NodeError {
    NodeError::setting(name, format!("{}: {problem}", path.display()))
}

/// The common parts of all configurations.
struct Builder {
    provider: Arc<CryptoProvider>,
    own: Arc<SingleCertAndKey>,
    /// The certificates of `tls-ca`.
    signers: Vec<CertificateDer<'static>>,
}

/// Why the choice of TLS versions cannot fail.
pub(super) const VERSIONS: &str = "ring knows TLS 1.2 and 1.3";

impl Builder {
    /// Accepts client certificates that one of these authorities has signed, and their own.
    fn shown(
        &self,
        files: &TlsFiles,
        roots: &Arc<RootCertStore>,
    ) -> Result<Arc<dyn ClientCertVerifier>, NodeError> {
        let provider = self.provider.clone();
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider);
        let signed = verifier.build().map_err(|error| {
            let path = files.ca.as_deref().unwrap_or(&files.cert);
            wrong("tls-ca", path, &error.to_string())
        })?;
        Ok(Arc::new(ListedVerifier::new(signed, self.signers.clone())))
    }

    fn server(&self, shown: Option<Arc<dyn ClientCertVerifier>>, names: &[&[u8]]) -> ServerConfig {
        let shows = shown.is_some();
        let verifier = shown.unwrap_or_else(|| Arc::new(NoClientAuth));
        let mut config = ServerConfig::builder_with_provider(self.provider.clone())
            .with_safe_default_protocol_versions()
            .expect(VERSIONS)
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(self.own.clone());
        config.alpn_protocols = names.iter().map(|name| name.to_vec()).collect();
        if shows {
            // A resumed session shows no certificate, so it could outlive the certificate.
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
        }
        config
    }

    fn client(&self, verifier: impl ServerCertVerifier + 'static, name: &[u8]) -> ClientConfig {
        let mut config = ClientConfig::builder_with_provider(self.provider.clone())
            .with_safe_default_protocol_versions()
            .expect(VERSIONS)
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_cert_resolver(self.own.clone());
        config.alpn_protocols = vec![name.to_vec()];
        config.resumption = Resumption::disabled();
        config
    }
}
