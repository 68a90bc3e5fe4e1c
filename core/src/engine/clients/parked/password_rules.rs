//! Turns the passwords in ACL SETUSER into the hashes that the log holds.
//!
//! **Invariant: a user has either the password of the settings or stored hashes, never both. A
//! password counts from the rule that adds it until a rule that removes it.** So before a rule adds
//! a password to that of the settings, or removes it, the latter is *pinned*: it becomes a stored
//! hash. The pin is a word of the log entry. Entries of releases up to 0.4 have none, so the
//! passwords that they have revoked stay revoked.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::command::access::{PIN, Passwords};
use crate::outputs::{Given, Secret, SecretOutcome};
use crate::resp::Args;

/// The position of the first rule in ACL SETUSER.
const FIRST_RULE: usize = 3;

/// The passwords of a user before one ACL SETUSER.
#[derive(Debug, Default)]
pub(super) struct PasswordRules {
    known: Vec<String>,
    follows_settings: bool,
    /// The rule that pins the password of the settings, once that is hashed.
    pin: Option<String>,
}

impl PasswordRules {
    pub(super) fn new(before: Option<&Passwords>) -> Self {
        let known = match before {
            Some(Passwords::Hashes(hashes)) => hashes.clone(),
            _ => Vec::new(),
        };
        Self { known, follows_settings: before == Some(&Passwords::OfSettings), pin: None }
    }

    pub(super) fn needs_pin(&self, args: &Args<'_>) -> bool {
        !places_of_pins(args, self.follows_settings).is_empty()
    }

    /// The work that finds or makes the hash of a password.
    pub(super) fn hashing_of(&self, given: Given) -> Secret {
        Secret { given, against: self.known.clone(), make: true }
    }

    /// Takes the hash of the settings' password. `None` if the driver could not make one.
    pub(super) fn pin(&mut self, outcome: &SecretOutcome) -> Option<()> {
        let hash = self.hash_in(outcome)?.clone();
        self.pin = Some(format!("{PIN}{hash}"));
        if !self.known.contains(&hash) {
            self.known.push(hash);
        }
        Some(())
    }

    /// The work on the passwords in the rules. Clients that add one password at the same time give
    /// it a hash each, so a password to remove is compared with every hash.
    pub(super) fn secrets(&self, args: &Args<'_>) -> Vec<Secret> {
        let mut secrets = Vec::new();
        for edit in args.iter().skip(FIRST_RULE).filter_map(Edit::parse) {
            match edit {
                Edit::Add(given) => secrets.push(self.hashing_of(given)),
                Edit::Remove(given) => secrets.extend(self.known.chunks(1).map(|hash| Secret {
                    given: given.clone(),
                    against: hash.to_vec(),
                    make: false,
                })),
            }
        }
        secrets
    }

    /// The words for the log, from the outcomes of [`Self::secrets`]. `None`: the user lacks a
    /// password to remove.
    pub(super) fn words(
        &self,
        args: &Args<'_>,
        outcomes: &[SecretOutcome],
    ) -> Option<Vec<Vec<u8>>> {
        let pins = places_of_pins(args, self.follows_settings);
        let mut words = Vec::new();
        let mut outcomes = outcomes.iter();
        for (at, word) in args.iter().enumerate() {
            if pins.contains(&at) {
                words.extend(self.pin.clone().map(String::into_bytes));
            }
            match Edit::parse(word).filter(|_| at >= FIRST_RULE) {
                None => words.push(word.to_vec()),
                Some(Edit::Add(_)) => {
                    words.push(format!("#{}", self.hash_in(outcomes.next()?)?).into_bytes());
                }
                Some(Edit::Remove(_)) => {
                    let compared = self.known.iter().zip(&mut outcomes);
                    let mut found =
                        compared.filter(|(_, it)| **it == SecretOutcome::Match(Some(0))).peekable();
                    found.peek()?;
                    words.extend(found.map(|(hash, _)| format!("!{hash}").into_bytes()));
                }
            }
        }
        Some(words)
    }

    /// A password that the user has already keeps its hash, so adding it changes nothing.
    fn hash_in<'a>(&'a self, outcome: &'a SecretOutcome) -> Option<&'a String> {
        match outcome {
            SecretOutcome::Hash(hash) => Some(hash),
            SecretOutcome::Match(at) => self.known.get((*at)?),
        }
    }
}

/// The number of passwords in ACL SETUSER that need a slow hash.
pub(super) fn count_passwords(args: &Args<'_>) -> usize {
    args.iter().skip(FIRST_RULE).filter_map(Edit::parse).count()
}

/// Whether ACL SETUSER needs a pin, should its user have the password of the settings.
pub(super) fn may_need_pin(args: &Args<'_>) -> bool {
    !places_of_pins(args, true).is_empty()
}

/// The rules that edit the passwords of a user while it has that of the settings.
fn places_of_pins(args: &Args<'_>, mut follows_settings: bool) -> Vec<usize> {
    let mut places = Vec::new();
    for (at, rule) in args.iter().enumerate().skip(FIRST_RULE) {
        match rule.to_ascii_lowercase().as_slice() {
            b"settingspass" => follows_settings = true,
            b"nopass" | b"resetpass" | b"reset" => follows_settings = false,
            [b'>' | b'<' | b'#' | b'!', ..] if follows_settings => {
                follows_settings = false;
                places.push(at);
            }
            _ => {}
        }
    }
    places
}

/// A rule with a password, or with Redis's own hash of one.
enum Edit {
    Add(Given),
    Remove(Given),
}

impl Edit {
    fn parse(rule: &[u8]) -> Option<Self> {
        Some(match rule {
            [b'>', password @ ..] => Self::Add(Given::Password(password.to_vec())),
            [b'<', password @ ..] => Self::Remove(Given::Password(password.to_vec())),
            [b'#', hash @ ..] => Self::Add(sha256(hash)?),
            [b'!', hash @ ..] => Self::Remove(sha256(hash)?),
            _ => return None,
        })
    }
}

/// SHA-256 as Redis writes it.
fn sha256(hash: &[u8]) -> Option<Given> {
    let digits = |byte: &u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(byte);
    let text = core::str::from_utf8(hash).ok()?;
    (hash.len() == 64 && hash.iter().all(digits)).then(|| Given::Sha256(text.into()))
}
