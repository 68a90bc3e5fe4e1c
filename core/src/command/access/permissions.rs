//! One set of permissions: commands, and the keys and channels for them.

use alloc::vec::Vec;

use crate::command::access::Commands;
use crate::command::changes::ChangesOptions;
use crate::command::channels::ChannelKind;
use crate::command::glob;
use crate::command::scope::Scope;
use crate::command::search::prefixes_to_index;
use crate::command::sort::patterns;
use crate::command::spec::{Spec, access, flag};
use crate::command::table::CommandId;
use crate::resp::Args;

const SYNTAX: &str = "Syntax error";
const BACKUP_BEGIN: CommandId = CommandId::named("backup|begin");
const ACL_LIST: CommandId = CommandId::named("acl|list");

const AFTER_ALL_KEYS: &str = "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not \
                              have any effect. Try 'resetkeys' to start with an empty list of patterns";
const AFTER_ALL_CHANNELS: &str = "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and \
                                  does not have any effect. Try 'resetchannels' to start with an empty list of \
                                  channels";

/// Why a command is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Denied {
    /// The user may not run the command at all.
    Command,
    /// The user may not use the key at this argument.
    Key(usize),
    /// The user may not use the channel at this argument.
    Channel(usize),
    /// The user may not read all keys, as this option of SORT requires.
    Pattern(&'static str),
}

/// A pattern of keys, and the right to read or write them.
#[derive(Clone, Debug, PartialEq, Eq)]
struct KeyPattern {
    read: bool,
    write: bool,
    glob: Vec<u8>,
}

impl KeyPattern {
    /// Whether it allows everything.
    fn is_everything(&self) -> bool {
        self.read && self.write && self.glob == b"*"
    }
}

/// Commands, and the keys and channels that they may use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permissions {
    commands: Commands,
    keys: Vec<KeyPattern>,
    channels: Vec<Vec<u8>>,
}

impl Permissions {
    pub(super) fn none() -> Self {
        Self { commands: Commands::none(), keys: Vec::new(), channels: Vec::new() }
    }

    pub(super) fn all() -> Self {
        let any = KeyPattern { read: true, write: true, glob: b"*".to_vec() };
        let channels = alloc::vec![b"*".to_vec()];
        Self { commands: Commands::all(), keys: alloc::vec![any], channels }
    }

    /// The commands.
    pub fn commands(&self) -> &Commands {
        &self.commands
    }

    /// Whether they permit everything.
    pub(super) fn is_all(&self) -> bool {
        let every_channel = self.channels.iter().any(|glob| glob == b"*");
        self.commands.is_all() && every_channel && self.keys.iter().any(KeyPattern::is_everything)
    }

    /// Takes one more rule.
    pub(super) fn apply(&mut self, rule: &[u8]) -> Result<(), &'static str> {
        match rule.to_ascii_lowercase().as_slice() {
            b"allcommands" => return self.commands.apply("+@all"),
            b"nocommands" => return self.commands.apply("-@all"),
            b"allkeys" => return self.add_keys(true, true, b"*"),
            b"resetkeys" => self.keys.clear(),
            b"allchannels" => return self.add_channels(b"*"),
            b"resetchannels" => self.channels.clear(),
            // Valkey lists this for each user that may use all keyspaces.
            b"alldbs" => {}
            _ => return self.apply_signed(rule),
        }
        Ok(())
    }

    fn apply_signed(&mut self, rule: &[u8]) -> Result<(), &'static str> {
        match rule {
            [b'+' | b'-', ..] => {
                self.commands.apply(core::str::from_utf8(rule).map_err(|_| SYNTAX)?)
            }
            [b'~', glob @ ..] => self.add_keys(true, true, glob),
            [b'&', glob @ ..] => self.add_channels(glob),
            [b'%', rest @ ..] => {
                let at = rest.iter().position(|byte| *byte == b'~').ok_or(SYNTAX)?;
                let ways = rest[..at].to_ascii_lowercase();
                let glob = &rest[at + 1..];
                let known = !ways.is_empty() && ways.iter().all(|way| b"rw".contains(way));
                if !known {
                    return Err(SYNTAX);
                }
                self.add_keys(ways.contains(&b'r'), ways.contains(&b'w'), glob)
            }
            _ => Err(SYNTAX),
        }
    }

    fn add_keys(&mut self, read: bool, write: bool, glob: &[u8]) -> Result<(), &'static str> {
        if !is_pattern(glob) {
            return Err(SYNTAX);
        }
        if self.keys.iter().any(KeyPattern::is_everything) {
            return if glob == b"*" { Ok(()) } else { Err(AFTER_ALL_KEYS) };
        }
        match self.keys.iter_mut().find(|key| key.glob == glob) {
            Some(key) => (key.read, key.write) = (key.read || read, key.write || write),
            None => self.keys.push(KeyPattern { read, write, glob: glob.to_vec() }),
        }
        // A pattern for all keys replaces the others.
        if self.keys.iter().any(KeyPattern::is_everything) {
            self.keys.retain(KeyPattern::is_everything);
        }
        Ok(())
    }

    fn add_channels(&mut self, glob: &[u8]) -> Result<(), &'static str> {
        if !is_pattern(glob) {
            return Err(SYNTAX);
        }
        let all = self.channels.iter().any(|channel| channel == b"*");
        if all {
            return if glob == b"*" { Ok(()) } else { Err(AFTER_ALL_CHANNELS) };
        }
        if glob == b"*" {
            self.channels.clear();
        }
        if !self.channels.iter().any(|channel| channel == glob) {
            self.channels.push(glob.to_vec());
        }
        Ok(())
    }

    /// Whether its rules allow a command with this first argument.
    pub(super) fn may_run(&self, spec: &Spec, args: &Args<'_>) -> bool {
        self.may_run_on(spec, Some(args.get(1).unwrap_or_default()))
    }

    /// The same for another first argument. `None` asks for all of them.
    pub(super) fn may_run_on(&self, spec: &Spec, first: Option<&[u8]>) -> bool {
        if self.has_command(spec) {
            !self.commands.denies_first_argument(spec, first)
        } else {
            first.is_some() && self.commands.has_first_argument(spec, first)
        }
    }

    /// Whether a command may be run. Its number of arguments has been checked.
    pub(super) fn check(&self, spec: &Spec, args: &Args<'_>) -> Result<(), Denied> {
        if spec.has(flag::NO_AUTH) {
            return Ok(());
        }
        if !self.may_run(spec, args) {
            return Err(Denied::Command);
        }
        if let Some(at) = self.denied_channel(spec, args) {
            return Err(Denied::Channel(at));
        }
        for (at, keys) in spec.keys_in(args) {
            let access = keys.access_by(args);
            let read = access & access::ACCESS != 0;
            let write = access & (access::INSERT | access::UPDATE | access::DELETE) != 0;
            if !self.may(args.at(at), read, write) {
                return Err(Denied::Key(at));
            }
        }
        if let [(option, _), ..] = patterns(spec, args)[..]
            && !self.keys.iter().any(|key| key.read && key.glob == b"*")
        {
            return Err(Denied::Pattern(option));
        }
        if !prefixes_to_index(spec, args).iter().all(|prefix| self.may_all(prefix, false)) {
            return Err(Denied::Key(1));
        }
        // CHANGES shows any key of a partition, so its pattern must be one that the user may read.
        if spec.scope == Scope::Changes {
            let glob = ChangesOptions::parse(args).ok().and_then(|options| options.pattern);
            let within = |key: &KeyPattern| {
                key.read && (key.glob == b"*" || glob.is_some_and(|glob| glob == key.glob))
            };
            let one = glob.is_some_and(|glob| is_plain(glob) && self.may(glob, true, false));
            if !one && !self.keys.iter().any(within) {
                return Err(Denied::Key(1));
            }
        }
        Ok(())
    }

    /// Whether they allow a command, if its keys and channels are allowed too.
    pub(super) fn has_command(&self, spec: &Spec) -> bool {
        self.commands.has(spec) && (spec.id != BACKUP_BEGIN || self.sees_everything())
    }

    /// The position of the first channel that a command may not use.
    fn denied_channel(&self, spec: &Spec, args: &Args<'_>) -> Option<usize> {
        let (kind, count) = match spec.scope {
            Scope::Subscribe(kind) => (kind, args.len() - 1),
            Scope::Publish => (ChannelKind::Channel, 1),
            _ => return None,
        };
        (1..=count).find(|at| !self.may_listen(kind, args.at(*at)))
    }

    /// Whether they allow to read all that a backup has: every key, and the users.
    fn sees_everything(&self) -> bool {
        self.keys.iter().any(|key| key.read && key.glob == b"*")
            && self.commands.has(ACL_LIST.spec())
    }

    /// Whether a channel or a pattern may be used. A pattern must be one of the rules.
    pub(super) fn may_listen(&self, kind: ChannelKind, name: &[u8]) -> bool {
        self.channels.iter().any(|glob| match kind {
            ChannelKind::Pattern => glob == b"*" || glob == name,
            ChannelKind::Channel | ChannelKind::Shard => glob::matches(glob, name, false),
        })
    }

    pub(super) fn may(&self, name: &[u8], read: bool, write: bool) -> bool {
        let ways = self.keys.iter().filter(|key| (key.read || !read) && (key.write || !write));
        ways.into_iter().any(|key| glob::matches(&key.glob, name, false))
    }

    /// Whether all keys that begin with a prefix may be read, and perhaps written. A pattern that
    /// matches the prefix and ends with a `*` matches all of them.
    pub(super) fn may_all(&self, prefix: &[u8], write: bool) -> bool {
        let mut ways = self.keys.iter().filter(|key| key.read && (key.write || !write));
        ways.any(|key| {
            has_open_end(&key.glob) && (key.glob == b"*" || glob::matches(&key.glob, prefix, false))
        })
    }

    /// The rules for commands, in order.
    pub(crate) fn put_commands(&self, text: &mut Vec<u8>) {
        put_words(text, self.commands.rules().map(|rule| rule.as_bytes().to_vec()));
    }

    /// The rules for keys.
    pub fn put_keys(&self, text: &mut Vec<u8>) {
        let rules = self.keys.iter().map(|key| {
            let sign: &[u8] = match (key.read, key.write) {
                (true, true) => b"~",
                (true, false) => b"%R~",
                _ => b"%W~",
            };
            [sign, &key.glob].concat()
        });
        put_words(text, rules);
    }

    /// The rules for channels.
    pub(crate) fn put_channels(&self, text: &mut Vec<u8>) {
        put_words(text, self.channels.iter().map(|glob| [b"&", glob.as_slice()].concat()));
    }

    /// All rules.
    pub(super) fn put(&self, text: &mut Vec<u8>) {
        self.put_keys(text);
        if self.channels.is_empty() {
            put_words(text, [b"resetchannels".to_vec()].into_iter());
        } else {
            self.put_channels(text);
        }
        self.put_commands(text);
    }
}

/// Appends words, each behind a space if the text is not empty.
pub(super) fn put_words(text: &mut Vec<u8>, words: impl Iterator<Item = Vec<u8>>) {
    for word in words {
        // No space follows the parenthesis of a selector.
        if !text.is_empty() && !text.ends_with(b" (") {
            text.push(b' ');
        }
        text.extend_from_slice(&word);
    }
}

/// Whether a glob matches only itself.
fn is_plain(glob: &[u8]) -> bool {
    !glob.iter().any(|byte| b"*?[\\".contains(byte))
}

/// Whether a glob surely ends with a wildcard. One with brackets or escapes may not.
fn has_open_end(glob: &[u8]) -> bool {
    glob.ends_with(b"*") && !glob.ends_with(b"\\*") && !glob.contains(&b'[')
}

fn is_pattern(glob: &[u8]) -> bool {
    !glob.iter().any(|byte| byte.is_ascii_whitespace() || *byte == 0 || *byte == b')')
}
