//! Explains a handshake that has failed over a certificate.

use std::{fmt, io};

use rustls::{AlertDescription, Error};

use super::files::explain;
use super::trust::is_of_version_1;

/// Adds the remedy to the error of a handshake, if the other side has a certificate of X.509
/// version 1.
pub fn with_remedy(error: io::Error) -> io::Error {
    match Refusal::of(&error) {
        Some(Refusal::Ours(cause)) if is_of_version_1(cause) => {
            io::Error::new(error.kind(), format!("invalid peer certificate: {}", explain(cause)))
        }
        _ => error,
    }
}

/// One side does not accept the certificate of the other.
#[derive(Debug)]
pub(crate) enum Refusal<'a> {
    /// This node has refused.
    Ours(&'a Error),
    /// The other node has.
    Theirs(AlertDescription),
}

impl<'a> Refusal<'a> {
    /// `None` if the error has another cause.
    pub(crate) fn of(error: &'a io::Error) -> Option<Self> {
        use AlertDescription::{
            BadCertificate, CertificateExpired, CertificateRequired, CertificateUnknown,
            DecryptError, UnknownCA, UnsupportedCertificate,
        };
        match error.get_ref()?.downcast_ref()? {
            error @ Error::InvalidCertificate(_) => Some(Self::Ours(error)),
            Error::AlertReceived(
                alert @ (BadCertificate
                | CertificateExpired
                | CertificateRequired
                | CertificateUnknown
                | DecryptError
                | UnknownCA
                | UnsupportedCertificate),
            ) => Some(Self::Theirs(*alert)),
            _ => None,
        }
    }
}

impl fmt::Display for Refusal<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ours(error) => {
                write!(out, "the certificate of that node is refused here: {}", explain(error))
            }
            Self::Theirs(alert) => write!(
                out,
                "that node refuses the certificate from here ({alert:?}): tls-cert must fit its \
                 tls-ca and tls-node-names"
            ),
        }
    }
}
