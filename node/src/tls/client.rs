//! TLS for the other programs of this crate, which connect to a node as clients.

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use rustls::ClientConfig;
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::ring;
use rustls::sign::SingleCertAndKey;

use super::files::{VERSIONS, authorities, own};
use super::trust::{AnyVerifier, NodeVerifier};
use crate::error::NodeError;

/// The certificates that a client accepts. The files contain authorities in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// Those signed by an authority, if they name the server.
    Named(PathBuf),
    /// Those signed by an authority, for any name.
    Signed(PathBuf),
    /// All certificates.
    Anybody,
}

/// The TLS configuration for connections to a server. `shown` is the client's certificate and its
/// key. Errors name the flags of `redis-cli`.
pub fn to_server(
    trust: &Trust,
    shown: Option<(&Path, &Path)>,
) -> Result<Arc<ClientConfig>, NodeError> {
    let verifier: Arc<dyn ServerCertVerifier> = match trust {
        Trust::Named(path) => by_name(authorities("cacert", path)?)?,
        Trust::Signed(path) => Arc::new(NodeVerifier::new(authorities("cacert", path)?)),
        Trust::Anybody => Arc::new(AnyVerifier),
    };
    configure(verifier, shown)
}

/// Like [`to_server`], for a server whose certificate is signed by an authority of the operating
/// system. `SSL_CERT_FILE` and `SSL_CERT_DIR` name other authorities.
pub fn to_public_server(shown: Option<(&Path, &Path)>) -> Result<Arc<ClientConfig>, NodeError> {
    static ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        Arc::new(roots)
    });
    if ROOTS.is_empty() {
        return Err(NodeError::setting(
            "cacert",
            "is needed, because the system has no authorities",
        ));
    }
    configure(by_name(Arc::clone(&ROOTS))?, shown)
}

fn by_name(roots: Arc<RootCertStore>) -> Result<Arc<WebPkiServerVerifier>, NodeError> {
    let provider = Arc::new(ring::default_provider());
    let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider);
    verifier.build().map_err(|error| NodeError::setting("cacert", error.to_string()))
}

fn configure(
    verifier: Arc<dyn ServerCertVerifier>,
    shown: Option<(&Path, &Path)>,
) -> Result<Arc<ClientConfig>, NodeError> {
    let provider = Arc::new(ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .expect(VERSIONS)
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let config = match shown {
        Some((cert, key)) => {
            let own = own(("cert", cert), ("key", key), &provider)?;
            config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)))
        }
        None => config.with_no_client_auth(),
    };
    Ok(Arc::new(config))
}
