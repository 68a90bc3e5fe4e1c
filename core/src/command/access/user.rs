//! One user and its rights.

use alloc::string::String;
use alloc::vec::Vec;

use crate::command::access::internal::served_by;
use crate::command::access::permissions::put_words;
use crate::command::access::{Denied, PIN, Permissions};
use crate::command::channels::{ByChannel, ChannelKind};
use crate::command::search::Reach;
use crate::command::spec::Spec;
use crate::resp::Args;
use crate::ring::Level;

const SYNTAX: &str = "Syntax error";
const NO_SUCH_PASSWORD: &str = "The password you are trying to remove from the user does not exist";
/// The longest hash of a password. One of Argon2id takes about 100 bytes.
const MAX_HASH: usize = 256;

/// How a user logs in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Passwords {
    /// With the password of the node's settings, or without any if they have none. `default` begins
    /// like this.
    OfSettings,
    /// With any password, or none.
    NotNeeded,
    /// With a password that has one of these slow hashes. An empty list admits no client.
    Hashes(Vec<String>),
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    enabled: bool,
    passwords: Passwords,
    root: Permissions,
    /// Further permissions. Each is enough by itself.
    selectors: Vec<Permissions>,
}

impl User {
    /// A new user of ACL SETUSER: cannot log in, and has no rights.
    pub fn nobody() -> Self {
        let passwords = Passwords::Hashes(Vec::new());
        Self { enabled: false, passwords, root: Permissions::none(), selectors: Vec::new() }
    }

    /// The first state of `default`: all rights, with the password of the settings.
    pub fn everybody() -> Self {
        let root = Permissions::all();
        let selectors = Vec::new();
        Self { enabled: true, passwords: Passwords::OfSettings, root, selectors }
    }

    /// Reads the stored form: words with spaces between them. `Err` says what is wrong.
    pub fn parse(text: &[u8]) -> Result<Self, &'static str> {
        let words: Vec<&[u8]> = text.split(|byte| *byte == b' ').collect();
        let mut user = Self::nobody();
        for word in join_selectors(&words)? {
            user.apply(&word)?;
        }
        Ok(user)
    }

    /// Takes one more rule, a word of ACL SETUSER. A selector is one word. `Err` says what is
    /// wrong, and leaves the user unchanged.
    pub fn apply(&mut self, rule: &[u8]) -> Result<(), &'static str> {
        match rule.to_ascii_lowercase().as_slice() {
            b"on" => self.enabled = true,
            b"off" => self.enabled = false,
            b"nopass" => self.passwords = Passwords::NotNeeded,
            b"settingspass" => self.passwords = Passwords::OfSettings,
            b"resetpass" => self.passwords = Passwords::Hashes(Vec::new()),
            b"clearselectors" => self.selectors.clear(),
            b"reset" => *self = Self::nobody(),
            // RESTORE checks each payload in full.
            b"sanitize-payload" | b"skip-sanitize-payload" => {}
            _ => return self.apply_signed(rule),
        }
        Ok(())
    }

    fn apply_signed(&mut self, rule: &[u8]) -> Result<(), &'static str> {
        if let Some(hash) = rule.strip_prefix(PIN.as_bytes()).filter(|it| it.starts_with(b"$")) {
            let follows_settings = self.passwords == Passwords::OfSettings;
            return if follows_settings { self.add_hash(hash) } else { Ok(()) };
        }
        match rule {
            [b'#', hash @ ..] => self.add_hash(hash),
            [b'!', hash @ ..] => {
                let Passwords::Hashes(hashes) = &mut self.passwords else {
                    return Err(NO_SUCH_PASSWORD);
                };
                let at = hashes.iter().position(|known| known.as_bytes() == hash);
                hashes.remove(at.ok_or(NO_SUCH_PASSWORD)?);
                Ok(())
            }
            [b'(', rules @ .., b')'] => {
                let mut selector = Permissions::none();
                let words = rules.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
                for word in words {
                    selector.apply(word)?;
                }
                self.selectors.push(selector);
                Ok(())
            }
            _ => self.root.apply(rule),
        }
    }

    fn add_hash(&mut self, hash: &[u8]) -> Result<(), &'static str> {
        let readable = hash.iter().all(u8::is_ascii_graphic);
        let hash = core::str::from_utf8(hash)
            .ok()
            .filter(|hash| readable && hash.len() <= MAX_HASH && hash.starts_with('$'));
        let hash = hash.ok_or(SYNTAX)?;
        if !matches!(self.passwords, Passwords::Hashes(_)) {
            self.passwords = Passwords::Hashes(Vec::new());
        }
        if let Passwords::Hashes(hashes) = &mut self.passwords
            && !hashes.iter().any(|known| known == hash)
        {
            hashes.push(hash.into());
        }
        Ok(())
    }

    /// Whether it may log in at all.
    pub fn enabled(&self) -> bool {
        self.enabled
    }

    /// How it logs in.
    pub fn passwords(&self) -> &Passwords {
        &self.passwords
    }

    /// Its rights without selectors.
    pub fn root(&self) -> &Permissions {
        &self.root
    }

    /// Further rights: each selector is enough by itself.
    pub(crate) fn selectors(&self) -> &[Permissions] {
        &self.selectors
    }

    /// Whether it has all rights.
    pub(crate) fn may_do_all(&self) -> bool {
        self.root.is_all()
    }

    /// Whether it may run a command. The number of arguments has been checked.
    pub fn check(&self, spec: &Spec, args: &Args<'_>) -> Result<(), Denied> {
        let mut all = core::iter::once(&self.root).chain(&self.selectors);
        if served_by(spec).is_some_and(|served| !all.any(|it| it.has_command(served))) {
            return Err(Denied::Command);
        }
        self.check_row(spec, args)
    }

    /// The same for a call of a script of this level, which can call no internal command. Old
    /// entries of the log depend on these replies, and in them every user may ask for HELP.
    pub(crate) fn check_call(
        &self,
        spec: &Spec,
        args: &Args<'_>,
        level: Level,
    ) -> Result<(), Denied> {
        let is_free = level < Level::RELEASE_0_3 && spec.name.ends_with("|help");
        if is_free { Ok(()) } else { self.check_row(spec, args) }
    }

    fn check_row(&self, spec: &Spec, args: &Args<'_>) -> Result<(), Denied> {
        let mut denied = Denied::Command;
        for permissions in core::iter::once(&self.root).chain(&self.selectors) {
            match permissions.check(spec, args) {
                Ok(()) => return Ok(()),
                // The most specific reason is the reply.
                Err(why) => denied = denied.max(why),
            }
        }
        Err(denied)
    }

    /// Whether some of its rules let it read a key.
    pub(crate) fn may_read(&self, name: &[u8]) -> bool {
        core::iter::once(&self.root).chain(&self.selectors).any(|it| it.may(name, true, false))
    }

    /// Whether it may run a command on an index. That reads all keys with its prefixes, and may
    /// `write` them.
    pub(crate) fn may_use_index(
        &self,
        spec: &Spec,
        args: &Args<'_>,
        Reach { name, prefixes }: Reach<'_>,
        write: bool,
    ) -> bool {
        let mut all = core::iter::once(&self.root).chain(&self.selectors);
        all.any(|permissions| {
            permissions.may_run(spec, args)
                && permissions.may_run_on(spec, name)
                && prefixes.iter().all(|prefix| permissions.may_all(prefix, write))
        })
    }

    /// Whether it may keep all these subscriptions.
    pub(crate) fn may_listen(&self, subscriptions: &ByChannel<u64>) -> bool {
        let all = || core::iter::once(&self.root).chain(&self.selectors);
        ChannelKind::ALL.into_iter().all(|kind| {
            let mut names = subscriptions.of(kind).keys();
            names.all(|name| all().any(|permissions| permissions.may_listen(kind, name)))
        })
    }

    /// All rules, in the stored form that [`User::parse`] reads.
    pub fn text(&self) -> Vec<u8> {
        let mut text = if self.enabled { b"on".to_vec() } else { b"off".to_vec() };
        match &self.passwords {
            Passwords::OfSettings => text.extend_from_slice(b" settingspass"),
            Passwords::NotNeeded => text.extend_from_slice(b" nopass"),
            Passwords::Hashes(hashes) => {
                put_words(&mut text, hashes.iter().map(|hash| [b"#", hash.as_bytes()].concat()));
            }
        }
        self.put_rights(text)
    }

    /// The rules without those for logins. [`User::parse`] reads them too.
    pub(crate) fn rights(&self) -> Vec<u8> {
        self.put_rights(b"on".to_vec())
    }

    fn put_rights(&self, mut text: Vec<u8>) -> Vec<u8> {
        self.root.put(&mut text);
        for selector in &self.selectors {
            text.extend_from_slice(b" (");
            selector.put(&mut text);
            text.push(b')');
        }
        text
    }
}

/// Joins the words of each selector, from `(` to `)`.
pub fn join_selectors(words: &[&[u8]]) -> Result<Vec<Vec<u8>>, &'static str> {
    let mut joined: Vec<Vec<u8>> = Vec::with_capacity(words.len());
    let mut open = false;
    for word in words {
        if open && let Some(selector) = joined.last_mut() {
            selector.push(b' ');
            selector.extend_from_slice(word);
        } else {
            joined.push(word.to_vec());
        }
        open = joined.last().is_some_and(|last| last.starts_with(b"(") && !last.ends_with(b")"));
    }
    if open { Err("Unmatched parenthesis in acl selector") } else { Ok(joined) }
}
