//! The verification of certificates between nodes. Nodes find each other by addresses from gossip,
//! so the address of a peer proves nothing. The names in the settings tell a node's certificate
//! from the others that its authority has signed.

use std::collections::BTreeSet;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};

/// Accepts any server. The connection is encrypted, but the server may be an impostor.
///
/// An impostor can sign with a certificate of its own, so signatures are not checked either. That
/// would only refuse certificates which webpki cannot parse, such as those of X.509 version 1.
#[derive(Debug)]
pub(super) struct AnyVerifier;

impl ServerCertVerifier for AnyVerifier {
    fn verify_server_cert(
        &self,
        _certificate: &CertificateDer<'_>,
        _between: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        crate::crypto::provider().signature_verification_algorithms.supported_schemes()
    }
}

/// Accepts servers with a certificate of a trusted authority.
#[derive(Clone, Debug)]
pub(super) struct NodeVerifier {
    /// A certificate needs one of these names, unless there are none.
    names: Vec<ServerName<'static>>,
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
    /// Whether a server may show the certificate of an authority itself.
    accepts_authorities: bool,
}

impl NodeVerifier {
    /// Accepts the servers of these authorities.
    pub(super) fn new(roots: Arc<RootCertStore>) -> Self {
        let algorithms = crate::crypto::provider().signature_verification_algorithms;
        Self { names: Vec::new(), roots, algorithms, accepts_authorities: false }
    }

    /// Also accepts the authorities themselves as servers, as OpenSSL does. The self-signed
    /// certificate of `openssl req -x509` is that of an authority.
    pub(super) fn with_authorities(self) -> Self {
        Self { accepts_authorities: true, ..self }
    }

    /// Accepts only those with one of these names, unless there are none.
    pub(super) fn named(self, names: &[ServerName<'static>]) -> Self {
        Self { names: names.to_vec(), ..self }
    }

    /// Checks the certificate of a node.
    pub(super) fn check(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let certificate = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            &certificate,
            &self.roots,
            between,
            now,
            algorithms,
        )?;
        let has = |name| verify_server_name(&certificate, name).is_ok();
        if self.names.is_empty() || self.names.iter().any(has) {
            return Ok(());
        }
        Err(CertificateError::NotValidForName.into())
    }

    /// Whether a certificate has the name and the key of a trusted authority.
    fn is_authority(&self, certificate: &CertificateDer<'_>) -> bool {
        let mut shown = RootCertStore::empty();
        shown.add(certificate.clone()).is_ok() && self.roots.roots.contains(&shown.roots[0])
    }
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.check(certificate, between, now) {
            // webpki has checked the dates before it refuses an authority with this error.
            Err(Error::InvalidCertificate(CertificateError::Other(_)))
                if self.accepts_authorities && self.is_authority(certificate) =>
            {
                Ok(ServerCertVerified::assertion())
            }
            checked => checked.map(|()| ServerCertVerified::assertion()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Also accepts a client that shows the certificate of an authority itself, as OpenSSL does. The
/// handshake proves that it has the key, with which it could sign any certificate.
#[derive(Debug)]
pub(super) struct ListedVerifier {
    signed: Arc<dyn ClientCertVerifier>,
    authorities: Vec<CertificateDer<'static>>,
}

impl ListedVerifier {
    /// Accepts what `signed` accepts, and these certificates.
    pub(super) fn new(
        signed: Arc<dyn ClientCertVerifier>,
        authorities: Vec<CertificateDer<'static>>,
    ) -> Self {
        Self { signed, authorities }
    }
}

impl ClientCertVerifier for ListedVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.signed.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let is_listed = || self.authorities.iter().any(|it| it[..] == certificate[..]);
        match self.signed.verify_client_cert(certificate, between, now) {
            // webpki has checked the dates before it refuses an authority with this error.
            Err(error) if is_of_webpki(&error, "CaUsedAsEndEntity") && is_listed() => {
                Ok(ClientCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signed.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signed.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signed.supported_verify_schemes()
    }
}

/// Whether a certificate is valid for one of these names.
pub(super) fn has_name(certificate: &CertificateDer<'_>, names: &[ServerName<'_>]) -> bool {
    ParsedCertificate::try_from(certificate)
        .is_ok_and(|it| names.iter().any(|name| verify_server_name(&it, name).is_ok()))
}

/// The subject of a certificate and all its names, which a renewal keeps.
pub(super) fn holder(certificate: &CertificateDer<'_>) -> Option<(Vec<u8>, BTreeSet<String>)> {
    let mut parsed = RootCertStore::empty();
    parsed.add(certificate.clone()).ok()?;
    // The verifier lists the names for one that no certificate has.
    let absent = ServerName::try_from("invalid").ok()?;
    match verify_server_name(&ParsedCertificate::try_from(certificate).ok()?, &absent) {
        Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext {
            presented,
            ..
        })) => Some((parsed.roots[0].subject.to_vec(), presented.into_iter().collect())),
        _ => None,
    }
}

/// Whether a certificate is that of a server, and not that of an authority. The verifier checks
/// this before it looks for an issuer.
pub fn is_of_server(certificate: &CertificateDer<'_>, now: UnixTime) -> bool {
    ParsedCertificate::try_from(certificate).is_ok_and(|it| {
        let no_roots = RootCertStore::empty();
        let verdict = verify_server_cert_signed_by_trust_anchor(&it, &no_roots, &[], now, &[]);
        verdict == Err(CertificateError::UnknownIssuer.into())
    })
}

/// Whether a certificate is refused because it has X.509 version 1.
pub(super) fn is_of_version_1(error: &Error) -> bool {
    is_of_webpki(error, "UnsupportedCertVersion")
}

/// rustls has no variants for some errors of webpki, and passes them on without their type.
fn is_of_webpki(error: &Error, name: &str) -> bool {
    matches!(error, Error::InvalidCertificate(CertificateError::Other(it)) if it.to_string() == name)
}

/// Accepts other nodes as clients. Their certificates must be valid for clients and for servers. A
/// certificate for clients only, as users have, is not enough.
#[derive(Debug)]
pub(super) struct PeerVerifier {
    client: Arc<dyn ClientCertVerifier>,
    node: NodeVerifier,
    own: Option<CertificateDer<'static>>,
}

impl PeerVerifier {
    /// Accepts certificates that both `client` and `node` accept. Accepts `own` from any issuer.
    pub(super) fn new(
        client: Arc<dyn ClientCertVerifier>,
        node: NodeVerifier,
        own: Option<CertificateDer<'static>>,
    ) -> Self {
        Self { client, node, own }
    }
}

impl ClientCertVerifier for PeerVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.client.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.own.as_ref().is_some_and(|own| own[..] == certificate[..]) {
            return Ok(ClientCertVerified::assertion());
        }
        self.node.check(certificate, between, now)?;
        self.client.verify_client_cert(certificate, between, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.client.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.client.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.client.supported_verify_schemes()
    }
}
