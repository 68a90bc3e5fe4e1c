//! The secret of a cluster, and the keys that follow from it.
//!
//! The secret may be a password that a person has chosen. So Argon2id turns it into the key, and
//! each guess costs as much as one against the stored hash of a user.

use argon2::Argon2;
use ring::aead::{self, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::hmac;

use crate::settings::Own;

/// A new node knows nothing of its cluster yet, so all clusters have the same salt.
const SALT: &[u8] = b"the secret of a driftless cluster";

/// Bytes of a signature.
pub(super) const SIGNATURE_BYTES: usize = 32;

/// What a key is used for. Nothing that was made for one purpose is valid for another.
#[derive(Clone, Copy, Debug)]
pub(super) enum Purpose {
    /// The `Hello` of the node that has connected.
    Question = 1,
    /// The `Hello` in the reply.
    Replies = 2,
    /// A datagram of gossip.
    Gossip = 3,
    /// A request for the statistics of a node.
    Report = 4,
    /// The label of a cluster on its gossip.
    Label = 5,
    /// The fingerprint of a secret setting.
    Fingerprint = 6,
    /// The veiled form of the hash secret.
    Veil = 7,
}

/// One of the [`Secrets`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Choice {
    Own,
    Accepted,
}

/// The secret of a node, and the one that other nodes may have during a change.
#[derive(Debug)]
pub(super) struct Secrets {
    own: Key,
    other: Option<Key>,
}

impl Secrets {
    /// The secrets in the settings, if there is one. Each takes tens of milliseconds.
    pub(super) fn of(own: &Own) -> Option<Self> {
        let secret = own.cluster_secret.as_ref().or(own.password.as_ref())?;
        Some(Self { own: Key::of(secret), other: own.accepted_secret.as_deref().map(Key::of) })
    }

    /// The key of one of the secrets.
    pub(super) fn key(&self, choice: Choice) -> &Key {
        match choice {
            Choice::Own => &self.own,
            Choice::Accepted => self.other.as_ref().unwrap_or(&self.own),
        }
    }

    /// The secrets that this node has, its own first.
    pub(super) fn choices(&self) -> &'static [Choice] {
        if self.other.is_some() { &[Choice::Own, Choice::Accepted] } else { &[Choice::Own] }
    }
}

/// The key of one secret.
#[derive(Clone, Debug)]
pub(super) struct Key(hmac::Key);

impl Key {
    pub(super) fn of(secret: &str) -> Self {
        let mut bytes = [0; 32];
        let hashed = Argon2::default().hash_password_into(secret.as_bytes(), SALT, &mut bytes);
        hashed.expect("all lengths are within the limits of Argon2");
        Self::from_bytes(&bytes)
    }

    /// The key of bytes that need no slow hash.
    pub(super) fn from_bytes(bytes: &[u8]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, bytes))
    }

    pub(super) fn sign(&self, purpose: Purpose, message: &[u8]) -> hmac::Tag {
        hmac::sign(&self.0, &[&[purpose as u8], message].concat())
    }

    /// Compares in constant time.
    pub(super) fn has_signed(&self, purpose: Purpose, message: &[u8], signature: &[u8]) -> bool {
        hmac::verify(&self.0, &[&[purpose as u8], message].concat(), signature).is_ok()
    }

    /// Encrypts and authenticates one message. The challenges must be new.
    pub(super) fn seal(&self, purpose: Purpose, challenges: &[u8], mut bytes: Vec<u8>) -> Vec<u8> {
        let (key, nonce) = self.for_one_message(purpose, challenges);
        key.seal_in_place_append_tag(nonce, Aad::empty(), &mut bytes).expect("a Hello is short");
        bytes
    }

    /// The message, if this key has sealed it for this purpose and these challenges.
    pub(super) fn open(
        &self,
        purpose: Purpose,
        challenges: &[u8],
        sealed: &[u8],
    ) -> Option<Vec<u8>> {
        let (key, nonce) = self.for_one_message(purpose, challenges);
        key.open_in_place(nonce, Aad::empty(), &mut sealed.to_vec()).ok().map(|it| it.to_vec())
    }

    /// Each message has a key of its own, so the nonce can be constant.
    fn for_one_message(&self, purpose: Purpose, challenges: &[u8]) -> (LessSafeKey, Nonce) {
        let bytes = self.sign(purpose, challenges);
        let key = UnboundKey::new(&aead::CHACHA20_POLY1305, bytes.as_ref());
        let nonce = Nonce::assume_unique_for_key([0; aead::NONCE_LEN]);
        (LessSafeKey::new(key.expect("both have 32 bytes")), nonce)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_opens_only_with_its_key_purpose_and_challenges() {
        let key = Key::from_bytes(b"one");
        let other = Key::from_bytes(b"other");
        let sealed = key.seal(Purpose::Question, b"challenges", b"hello".to_vec());
        assert!(!sealed.starts_with(b"hello"));
        assert_eq!(key.open(Purpose::Question, b"challenges", &sealed).unwrap(), b"hello");
        assert_eq!(other.open(Purpose::Question, b"challenges", &sealed), None);
        assert_eq!(key.open(Purpose::Replies, b"challenges", &sealed), None, "reflected");
        assert_eq!(key.open(Purpose::Question, b"later ones", &sealed), None, "replayed");
        assert_eq!(key.open(Purpose::Question, b"challenges", &sealed[1..]), None, "changed");
        assert_eq!(key.open(Purpose::Question, b"challenges", b""), None);
    }
}
