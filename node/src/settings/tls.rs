//! The settings for TLS.

use std::path::PathBuf;

use super::{ClientCertificates, Own};
use crate::error::NodeError;

/// Where TLS is used, and its files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsSettings {
    /// The files, if TLS is used anywhere.
    pub files: Option<TlsFiles>,
    /// Whether all ports for clients require TLS.
    pub listeners: bool,
    /// Whether clients must show a certificate.
    pub clients: bool,
    /// Whether nodes use TLS and show their certificates to each other.
    pub nodes: bool,
}

/// Files in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate of this node, followed by intermediate certificates.
    pub cert: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// Authorities that sign the certificates of nodes and clients.
    pub ca: Option<PathBuf>,
}

/// Checks that the settings for TLS fit together.
pub(super) fn check(own: &Own) -> Result<TlsSettings, NodeError> {
    let listeners = own.tls_doors;
    let nodes = own.tls_nodes;
    let clients = own.tls_clients == ClientCertificates::Require;
    let files = check_files(own)?;
    let user = match (listeners, nodes) {
        (true, _) => Some("tls-doors"),
        (false, true) => Some("tls-nodes"),
        (false, false) => None,
    };
    let problem = match (user, &files) {
        (Some(user), None) => Some((user, "it needs tls-cert and tls-key")),
        (None, Some(_)) => Some(("tls-cert", "nothing uses it: set tls-doors, tls-nodes, or both")),
        _ if clients && !listeners => Some(("tls-clients", "it needs tls-doors")),
        (Some(user), Some(files)) if files.ca.is_none() && (nodes || clients) => {
            let name = if nodes { "tls-nodes" } else { "tls-clients" };
            assert!(nodes || user == "tls-doors", "clients need listeners");
            Some((name, "it needs tls-ca"))
        }
        _ if cfg!(madsim) && user.is_some() => Some(("tls-cert", "a simulated network has no TLS")),
        _ => None,
    };
    match problem {
        Some((name, problem)) => Err(NodeError::setting(name, problem)),
        None => Ok(TlsSettings { files, listeners, clients, nodes }),
    }
}

fn check_files(own: &Own) -> Result<Option<TlsFiles>, NodeError> {
    let missing = |name, there| Err(NodeError::setting(name, format!("{there} needs it")));
    match (&own.tls_cert, &own.tls_key, &own.tls_ca) {
        (None, None, None) => Ok(None),
        (Some(cert), Some(key), ca) => {
            Ok(Some(TlsFiles { cert: cert.clone(), key: key.clone(), ca: ca.clone() }))
        }
        (None, Some(_), _) => missing("tls-cert", "tls-key"),
        (Some(_), None, _) => missing("tls-key", "tls-cert"),
        (None, None, Some(_)) => missing("tls-cert", "tls-ca"),
    }
}
