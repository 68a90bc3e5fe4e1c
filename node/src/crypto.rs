//! The cryptography of TLS, for the ports of a node and for its clients.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, ring};

/// The algorithms of all connections. They have no post-quantum key exchange.
#[expect(deprecated, reason = "the other provider, aws-lc, is a far larger build of C code")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
