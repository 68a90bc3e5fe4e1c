//! Decides who may learn the hash secret, which makes a process a member.
//!
//! **Invariant: without a cluster secret, a caller needs the hash secret already, or what an
//! administrator needs at the port for clients now.** See the README beside this file.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use driftless_core::ring::Level;

use super::discovery::lock;
use super::secret::{Choice, Key, Purpose};
use super::{Hello, admit};
use crate::passwords::{self, Needs};
use crate::settings::Settings;
use crate::status::NodeStatus;
use crate::tls::Shown;

/// Marks a veiled hash secret. Real ones have 63 bits.
const VEILED: u64 = 1 << 63;

/// The key with which a handshake or a datagram is sealed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proof {
    /// That of the cluster secret, or of the password in the settings.
    Setting(Choice),
    /// That of the hash secret, which the data directory of a member has.
    Directory,
    /// That of a stored password. See [`super::login`].
    Login,
}

/// What a caller has shown.
#[derive(Clone, Copy, Debug)]
pub(super) struct Caller<'a> {
    pub(super) hello: &'a Hello,
    pub(super) proof: Option<Proof>,
    /// See [`super::proof::Sealed::digest`].
    pub(super) digest: Option<&'a str>,
    pub(super) certificate: Shown,
}

/// The reply to a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Admit,
    /// Its password may have been revoked, so it gets the hash secret veiled, and asks again.
    Hold,
    Refuse,
}

/// The screen of a node that has a data directory.
#[derive(Debug)]
pub(crate) struct Screen {
    hash_secret: Option<u64>,
    has_cluster_secret: bool,
    has_accepted_secret: bool,
    needs_certificate: bool,
    /// The digest of the password in the settings.
    own_digest: Option<String>,
    /// See [`super::Admission::proof`].
    own_proof: u64,
    status: Arc<NodeStatus>,
    users: Mutex<Users>,
    /// Whether the directory had the format of [`Level::RELEASE_0_8`] at the start.
    was_upgraded: AtomicBool,
    /// Whether members may differ in their passwords, or hide the hash secret. It stays set until
    /// the node stops, so no change of the users parts running members.
    relies_on_directories: AtomicBool,
}

/// What the screen knows of the users.
#[derive(Debug, Default)]
struct Users {
    needs: Needs,
    /// Whether a leader may soon tell of other ones.
    are_doubted: bool,
    /// The last digest that was right. A waiting node asks often, and each check is slow.
    verified: Option<String>,
}

impl Screen {
    pub(super) fn new(settings: &Settings, status: Arc<NodeStatus>) -> Self {
        let own = &settings.own;
        Self {
            hash_secret: settings.membership.hash_secret,
            has_cluster_secret: own.cluster_secret.is_some(),
            has_accepted_secret: own.accepted_secret.is_some(),
            needs_certificate: settings.tls.clients,
            own_digest: own.password.as_deref().map(passwords::digest_of),
            own_proof: admit::proof(settings),
            status,
            users: Mutex::default(),
            was_upgraded: AtomicBool::new(false),
            relies_on_directories: AtomicBool::new(settings.tls.clients),
        }
    }

    /// Takes what an administrator needs from now on.
    pub(crate) fn demand(&self, needs: Needs) {
        self.relies_on_directories.fetch_or(needs != Needs::Setting, Ordering::Relaxed);
        *lock(&self.users) = Users { needs, ..Users::default() };
    }

    /// Sets whether new nodes wait for news of the users.
    pub(crate) fn doubt(&self, are_doubted: bool) {
        lock(&self.users).are_doubted = are_doubted;
    }

    /// Notes before the ring is read that all members can prove their directories.
    pub(crate) fn recall_upgrade(&self) {
        self.was_upgraded.store(true, Ordering::Relaxed);
    }

    /// Notes that another member proves its directory.
    pub(super) fn rely_on_directories(&self) {
        self.relies_on_directories.store(true, Ordering::Relaxed);
    }

    /// Whether the password in the settings, or its absence, may be too little for a new node.
    pub(super) fn is_closed(&self) -> bool {
        let users = lock(&self.users);
        let has_passwords = matches!(users.needs, Needs::OneOf(_));
        !self.has_cluster_secret && (has_passwords || self.needs_certificate)
    }

    /// The same, or whether it may turn out so.
    pub(super) fn may_be_closed(&self) -> bool {
        self.is_closed() || (!self.has_cluster_secret && lock(&self.users).are_doubted)
    }

    /// Whether only a proof of the directory gets the hash secret from this node when it dials.
    /// Members of older releases have no such proof.
    pub(super) fn hides(&self) -> bool {
        let ring = self.status.ring();
        let has_level = ring.epoch().0 > 0 && ring.level() >= Level::RELEASE_0_8;
        let is_upgraded = has_level || self.was_upgraded.load(Ordering::Relaxed);
        is_upgraded && self.hash_secret.is_some() && self.is_closed()
    }

    /// Whether this node may prove its directory. An enforced cluster secret has no substitute.
    pub(super) fn offers_directory(&self, demands: bool) -> bool {
        let has_final_secret = demands && self.has_cluster_secret && !self.has_accepted_secret;
        self.hash_secret.is_some() && !has_final_secret
    }

    /// Whether it accepts that proof. While the password in the settings decides, a change of it
    /// shuts old directories out.
    pub(super) fn accepts_directory(&self, demands: bool) -> bool {
        let is_needed = self.relies_on_directories.load(Ordering::Relaxed);
        self.offers_directory(demands) && (is_needed || !demands)
    }

    pub(super) fn needs(&self) -> Needs {
        lock(&self.users).needs.clone()
    }

    /// Whether stored passwords have taken the place of the one in the settings.
    pub(crate) fn has_revoked_setting(&self) -> bool {
        let mut users = lock(&self.users);
        matches!(users.needs, Needs::OneOf(_)) && !users.verify(self.own_digest.as_deref())
    }

    /// The hash secret, if this is its veiled form.
    pub(super) fn unveil(&self, veiled: Option<u64>) -> Option<u64> {
        self.hash_secret.filter(|secret| veiled == Some(veil(*secret)))
    }

    pub(super) fn judge(&self, caller: Caller<'_>) -> Verdict {
        if self.is_member(caller) {
            return Verdict::Admit;
        }
        if self.unveil(caller.hello.hash_secret).is_some() {
            // A member knows of a change that this node has missed. Its next call succeeds.
            self.rely_on_directories();
            return Verdict::Refuse;
        }
        let mut users = lock(&self.users);
        let has_own = matches!(caller.proof, Some(Proof::Setting(Choice::Own)))
            || (caller.proof.is_none() && caller.hello.admission.proof == self.own_proof);
        let (needs_password, has_password) = match users.needs {
            Needs::Nothing => (false, false),
            Needs::Setting => (self.own_digest.is_some(), has_own),
            Needs::OneOf(_) if has_own => (true, users.verify(self.own_digest.as_deref())),
            Needs::OneOf(_) => (true, users.verify(caller.digest)),
        };
        if needs_password && !has_password {
            return Verdict::Refuse;
        }
        // Without a password, only its certificate sets a node apart from an application.
        let min = if needs_password { Shown::Trusted } else { Shown::OfNode };
        if self.needs_certificate && caller.certificate < min {
            return Verdict::Refuse;
        }
        if users.are_doubted { Verdict::Hold } else { Verdict::Admit }
    }

    fn is_member(&self, Caller { hello, proof, .. }: Caller<'_>) -> bool {
        match proof {
            Some(Proof::Directory) => true,
            Some(Proof::Setting(_)) if self.has_cluster_secret => true,
            _ if self.hash_secret.is_some() => hello.hash_secret == self.hash_secret,
            // The directories of a cluster from release 0.1 have no secret.
            _ => hello.hash_secret.is_none() && hello.node.is_possible() && hello.instance > 0,
        }
    }
}

impl Users {
    /// Whether a digest is that of a stored password.
    fn verify(&mut self, digest: Option<&str>) -> bool {
        let (Needs::OneOf(hashes), Some(digest)) = (&self.needs, digest) else { return false };
        if self.verified.as_deref() == Some(digest) {
            return true;
        }
        let is_right = hashes.iter().any(|hash| passwords::matches(digest, hash));
        if is_right {
            self.verified = Some(digest.to_owned());
        }
        is_right
    }
}

/// Stands for a hash secret. It tells a node that a cluster exists, and admits nobody.
pub(super) fn veil(secret: u64) -> u64 {
    let hash = Key::from_bytes(&secret.to_le_bytes()).sign(Purpose::Veil, &[]);
    VEILED | u64::from_le_bytes(*hash.as_ref().first_chunk().expect("it has 32 bytes"))
}

pub(super) fn is_veiled(secret: Option<u64>) -> bool {
    secret.is_some_and(|secret| secret & VEILED != 0)
}
