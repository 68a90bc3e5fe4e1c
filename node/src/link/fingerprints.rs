//! Fingerprints of the secrets of a node, by which members notice that theirs differ.
//!
//! **Invariant: no fingerprint reaches a client.** A member gets them only for a recent signature,
//! and passes on no more than which nodes agree. One that leaks all the same takes the hash secret
//! to test a guess against, and an Argon2id hash for each guess.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::Guard;
use super::secret::{Key, Purpose};
use crate::settings::Settings;

/// The fingerprint of each secret setting by its name, or `None` if it is not set.
pub(crate) type Fingerprints = BTreeMap<String, Option<String>>;

/// The fingerprints of this node. Without any secret it has none, since any process could
/// sign a request for them.
pub(super) fn of(settings: &Settings, guard: &Guard) -> Fingerprints {
    let Some(own_key) = guard.own_key() else { return Fingerprints::new() };
    let own = &settings.own;
    let own_secret = own.cluster_secret.as_deref().or(own.password.as_deref());
    let salt = settings.hash_secret().to_le_bytes();
    let fingerprint = |name: &str, secret: &str| {
        let key = if Some(secret) == own_secret { own_key.clone() } else { Key::of(secret) };
        BASE64_STANDARD.encode(key.sign(Purpose::Fingerprint, &[&salt, name.as_bytes()].concat()))
    };
    let mut secrets = vec![("password", &own.password), ("cluster-secret", &own.cluster_secret)];
    // Otherwise the password signs requests, and clients know that.
    if own.cluster_secret.is_some() {
        secrets.push(("metrics-token", &own.metrics_token));
    }
    secrets
        .into_iter()
        .map(|(name, secret)| (name.to_owned(), secret.as_ref().map(|it| fingerprint(name, it))))
        .collect()
}
