//! How a new node proves a password that the members have only as a stored hash.
//!
//! It asks for the salts, computes the hashes, and tries each as the key of a handshake. So it
//! sends nothing to a process that lacks the hash. Whoever can list the users has that hash too, so
//! the seal also holds the digest from which the hash follows.

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::discovery::lock;
use super::secret::Key;
use crate::passwords::{self, Needs};

/// The question for the salts. It stands in place of a challenge.
pub(super) const QUESTION: &[u8] = b"salts";
/// Stands in place of a salt if no password is needed, and is the key then.
const OPEN: &str = "-";
/// The most passwords that are offered or tried. Each costs a slow hash.
const MAX_SALTS: usize = 32;

/// The password of a dialer.
#[derive(Debug)]
pub(super) struct Login {
    digest: Option<String>,
    /// Its keys by their salts.
    keys: Mutex<BTreeMap<String, Option<Key>>>,
}

impl Login {
    pub(super) fn new(password: Option<&str>) -> Self {
        Self { digest: password.map(passwords::digest_of), keys: Mutex::default() }
    }

    /// The keys to try after a reply to [`QUESTION`], each with the digest to seal. Anybody knows
    /// that of an open cluster, so it seals none, and is of no use to a node that `demands` proofs.
    pub(super) fn keys(&self, reply: &[u8], demands: bool) -> Vec<(Key, Option<String>)> {
        let mut known = lock(&self.keys);
        if known.len() > MAX_SALTS {
            known.clear();
        }
        let attempt = |salt: &str| {
            if salt == OPEN {
                return (!demands).then(|| (key_of(OPEN), None));
            }
            let derive = || Some(key_of(&passwords::hash_with(self.digest.as_ref()?, salt)?));
            let key = known.entry(salt.to_owned()).or_insert_with(derive).clone()?;
            Some((key, self.digest.clone()))
        };
        String::from_utf8_lossy(reply).lines().take(MAX_SALTS).filter_map(attempt).collect()
    }
}

/// The reply to [`QUESTION`].
pub(super) fn salts(needs: &Needs) -> Vec<u8> {
    // A hash ends with `$salt$output`.
    let salts = secrets(needs).into_iter().map(|it| it.rsplit('$').nth(1).unwrap_or(OPEN));
    salts.collect::<Vec<_>>().join("\n").into_bytes()
}

/// The keys that an acceptor tries.
pub(super) fn keys(needs: &Needs) -> Vec<Key> {
    secrets(needs).into_iter().map(key_of).collect()
}

fn secrets(needs: &Needs) -> Vec<&str> {
    match needs {
        Needs::Setting => Vec::new(),
        Needs::Nothing => vec![OPEN],
        Needs::OneOf(hashes) => hashes.iter().take(MAX_SALTS).map(String::as_str).collect(),
    }
}

fn key_of(hash: &str) -> Key {
    Key::from_bytes(hash.as_bytes())
}
