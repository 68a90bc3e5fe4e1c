//! TLS for the other programs of this crate, which connect to a node as clients.

use std::sync::{Arc, LazyLock};

use rustls::ClientConfig;
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::sign::SingleCertAndKey;

use super::Pem;
use super::files::{VERSIONS, authorities, own};
use super::trust::{AnyVerifier, NodeVerifier};
use crate::error::NodeError;

/// How a client checks the certificate of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check<'a> {
    /// An authority of the operating system has signed it, and it names the server.
    Public,
    /// One of these authorities has signed it, and it names the server.
    Named(&'a Pem),
    /// One of these authorities has signed it, for any name.
    Signed(&'a Pem),
    /// Not at all.
    Nothing,
    /// One of these authorities has signed it for any name, or it is that of one of them.
    SignedOrListed(&'a Pem),
}

/// The TLS configuration for connections to a server. `shown` is the client's certificate and its
/// key. Errors name the flags of `redis-cli`.
pub fn to_checked_server(
    check: Check<'_>,
    shown: Option<(&Pem, &Pem)>,
) -> Result<Arc<ClientConfig>, NodeError> {
    let verifier: Arc<dyn ServerCertVerifier> = match check {
        Check::Public => by_name(public_roots()?)?,
        Check::Named(pem) => by_name(authorities("cacert", pem)?)?,
        Check::Signed(pem) => Arc::new(NodeVerifier::new(authorities("cacert", pem)?)),
        Check::SignedOrListed(pem) => {
            Arc::new(NodeVerifier::new(authorities("cacert", pem)?).with_authorities())
        }
        Check::Nothing => Arc::new(AnyVerifier),
    };
    configure(verifier, shown)
}

fn public_roots() -> Result<Arc<RootCertStore>, NodeError> {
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
    Ok(Arc::clone(&ROOTS))
}

fn by_name(roots: Arc<RootCertStore>) -> Result<Arc<WebPkiServerVerifier>, NodeError> {
    let provider = crate::crypto::provider();
    let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider);
    verifier.build().map_err(|error| NodeError::setting("cacert", error.to_string()))
}

fn configure(
    verifier: Arc<dyn ServerCertVerifier>,
    shown: Option<(&Pem, &Pem)>,
) -> Result<Arc<ClientConfig>, NodeError> {
    let provider = crate::crypto::provider();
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
