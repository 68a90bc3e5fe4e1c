//! The model of ACL rules, as Redis documents them.
//!
//! From the core it takes only the command table, which `tests/` compares with that of Redis.

use driftless_core::command::Spec;
use driftless_core::command::spec::{KeySpec, access, category};
use driftless_core::resp::ArgsBuffer;

use super::database::{Bytes, is_match, sorts_by_pattern};
use crate::generate::spec_of;

/// What a user lacks. If selectors lack different things, the error names the last of this list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Denial {
    Command,
    Key,
    Channel,
    /// SORT with a pattern may read any key.
    AllKeys,
}

impl Denial {
    /// The start of the error for a client.
    pub(crate) fn error(self) -> &'static str {
        match self {
            Self::Command => "NOPERM User ",
            Self::Key => "NOPERM No permissions to access a key",
            Self::Channel => "NOPERM No permissions to access a channel",
            Self::AllKeys => "ERR ",
        }
    }
}

/// The rules of a user: its own, and then those of each selector.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct User(Vec<Rules>);

#[derive(Debug, Default, PartialEq, Eq)]
struct Rules {
    /// Names of commands and categories, each with whether it is allowed. The last match decides.
    commands: Vec<(String, bool)>,
    readable: Vec<String>,
    writable: Vec<String>,
    channels: Vec<String>,
}

impl User {
    /// Applies rules, with spaces between them, to a new user. Those for logins are ignored.
    pub(crate) fn new(rules: &[u8]) -> Self {
        let mut all = vec![Rules::default()];
        let mut at = 0;
        let text = String::from_utf8_lossy(rules).replace('(', " ( ").replace(')', " ) ");
        for rule in text.split_whitespace() {
            match rule {
                "(" => {
                    at = all.len();
                    all.push(Rules::default());
                }
                ")" => at = 0,
                "reset" if at == 0 => all = vec![Rules::default()],
                "clearselectors" if at == 0 => all.truncate(1),
                _ => all[at].add(rule),
            }
        }
        Self(all)
    }

    /// Why the user may not run a command. One set of rules must allow all of it.
    pub(crate) fn denial(&self, spec: &Spec, words: &[Bytes]) -> Option<Denial> {
        if ["auth", "hello", "quit", "reset"].contains(&spec.name) {
            return None;
        }
        self.0.iter().try_fold(Denial::Command, |max, it| Some(max.max(it.denial(spec, words)?)))
    }

    /// Whether it may read all keys that the arguments of an FT.CREATE cover.
    pub(crate) fn reads_index(&self, definition: &[Bytes]) -> bool {
        self.0.iter().any(|rules| rules.reads_index(definition))
    }
}

impl Rules {
    fn add(&mut self, rule: &str) {
        match rule {
            "allcommands" => self.add("+@all"),
            "nocommands" => self.add("-@all"),
            "allkeys" => self.add("~*"),
            "allchannels" => self.add("&*"),
            "resetkeys" => {
                self.readable = Vec::new();
                self.writable = Vec::new();
            }
            "resetchannels" => self.channels.clear(),
            _ if let Some(name) = rule.strip_prefix(['+', '-']) => {
                self.commands.push((name.to_lowercase(), rule.starts_with('+')));
            }
            _ if let Some(pattern) = rule.strip_prefix('&') => self.channels.push(pattern.into()),
            _ if let Some((ways, pattern)) = rule.split_once('~') => {
                self.readable.extend((!ways.eq_ignore_ascii_case("%W")).then(|| pattern.into()));
                self.writable.extend((!ways.eq_ignore_ascii_case("%R")).then(|| pattern.into()));
            }
            _ => {}
        }
    }

    fn denial(&self, spec: &Spec, words: &[Bytes]) -> Option<Denial> {
        let with_first =
            words.get(1).map(|it| format!("{}|{}", spec.name, it.escape_ascii()).to_lowercase());
        let reads_all = self.readable.iter().any(|pattern| pattern == "*");
        // A backup has all keys, and the users.
        let lists_users = || spec_of(&["acl", "list"]).is_some_and(|it| self.has_command(it, None));
        if !self.has_command(spec, with_first.as_ref())
            || spec.name == "backup|begin" && !(reads_all && lists_users())
        {
            return Some(Denial::Command);
        }
        let channels = match spec.name {
            "publish" | "spublish" => &words[1..2],
            "subscribe" | "ssubscribe" | "psubscribe" => &words[1..],
            _ => &[],
        };
        let has_channel = |name: &Bytes| {
            self.channels.iter().map(String::as_bytes).any(|pattern| match spec.name {
                "psubscribe" => pattern == b"*" || pattern == name,
                _ => is_match(pattern, name),
            })
        };
        if !channels.iter().all(has_channel) {
            return Some(Denial::Channel);
        }
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &words.iter().map(Vec::as_slice).collect::<Vec<_>>());
        if !spec.keys_in(&args).all(|(at, key)| self.has_key(&words[at], needs(spec, key, words))) {
            return Some(Denial::Key);
        }
        if spec.name == "ft.create" && !self.reads_index(words) {
            return Some(Denial::Key);
        }
        (!reads_all && sorts_by_pattern(spec.name, &words[1..])).then_some(Denial::AllKeys)
    }

    /// `with_first` is the name of the command with its first argument.
    fn has_command(&self, spec: &Spec, with_first: Option<&String>) -> bool {
        let mut rules = self.commands.iter();
        rules
            .rfind(|(name, _)| covers(name, spec) || Some(name) == with_first)
            .is_some_and(|it| it.1)
    }

    fn reads_index(&self, definition: &[Bytes]) -> bool {
        prefixes_in(definition).iter().all(|prefix| self.reads_all_with(prefix))
    }

    /// Whether one pattern matches each key with a prefix, because it ends with a star. One with
    /// a class of characters does not count.
    fn reads_all_with(&self, prefix: &[u8]) -> bool {
        let mut open = self.readable.iter().filter(|it| it.ends_with('*') && !it.contains('['));
        open.any(|pattern| is_match(pattern.as_bytes(), prefix))
    }

    /// One pattern must give all the access that a key needs.
    fn has_key(&self, name: &[u8], Needs { reads, writes }: Needs) -> bool {
        self.readable.iter().chain(&self.writable).any(|pattern| {
            is_match(pattern.as_bytes(), name)
                && (!reads || self.readable.contains(pattern))
                && (!writes || self.writable.contains(pattern))
        })
    }
}

/// The access to one key that a command needs.
#[derive(Clone, Copy)]
struct Needs {
    reads: bool,
    writes: bool,
}

/// Whether the name of a category, a command or a subcommand covers a row.
fn covers(name: &str, spec: &Spec) -> bool {
    match category::NAMES.iter().position(|known| *known == name) {
        Some(bit) => spec.all_categories() & (1 << bit) != 0,
        None if name == "scan" => matches!(spec.name, "scan" | "keyrange"),
        None => name == "@all" || name == spec.name || spec.name.split('|').next() == Some(name),
    }
}

/// Whether a command needs to read a key, and whether to write it.
fn needs(spec: &Spec, key: &KeySpec, words: &[Bytes]) -> Needs {
    let has = |flags| key.access & flags != 0;
    match spec.name {
        "set" => Needs {
            reads: words[3..].iter().any(|word| word.eq_ignore_ascii_case(b"GET")),
            writes: true,
        },
        "bitfield" => Needs { reads: true, writes: !only_gets(&words[2..]) },
        _ => Needs {
            reads: has(access::ACCESS),
            writes: has(access::INSERT | access::UPDATE | access::DELETE),
        },
    }
}

/// The prefixes of the keys that FT.CREATE indexes.
fn prefixes_in(words: &[Bytes]) -> Vec<&[u8]> {
    let mut rest = words.iter().skip_while(|word| *word != b"PREFIX").skip(1);
    let count = rest.next().and_then(|it| str::from_utf8(it).ok()?.parse().ok());
    count.map_or_else(|| vec![&[][..]], |count| rest.take(count).map(Vec::as_slice).collect())
}

fn only_gets(operations: &[Bytes]) -> bool {
    match operations {
        [name, _, _, rest @ ..] if name.eq_ignore_ascii_case(b"GET") => only_gets(rest),
        [name, _, rest @ ..] if name.eq_ignore_ascii_case(b"OVERFLOW") => only_gets(rest),
        rest => rest.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generate::spec_of;

    #[test]
    fn rules_deny_what_redis_denies() {
        for (rules, command, right) in [
            ("~* +@all -@write +set", "SET a 1", None),
            ("~* +set -@string", "SET a 1", Some(Denial::Command)),
            ("+client -client|id", "CLIENT ID", Some(Denial::Command)),
            ("+@all %W~a*", "STRLEN a", None),
            ("+@all %W~a*", "SET a 1 GET", Some(Denial::Key)),
            ("+@all %W~a* %R~a*", "GETDEL a", None),
            ("+@all %W~a* %R~a", "GETDEL a", Some(Denial::Key)),
            ("+@all ~a (+@all ~b)", "DEL b", None),
            ("+@all ~a (+@all ~b)", "DEL a b", Some(Denial::Key)),
            ("+@all &a*", "PSUBSCRIBE ab*", Some(Denial::Channel)),
            ("+@all ~a*", "SORT a BY a*", Some(Denial::AllKeys)),
            ("+@all -@search ~*", "FT.INFO i", Some(Denial::Command)),
            ("+@search %R~a*", "FT.CREATE i PREFIX 2 a ab SCHEMA t TAG", None),
            ("+@search ~a", "FT.CREATE i PREFIX 1 a SCHEMA t TAG", Some(Denial::Key)),
            ("+@search ~a*", "FT.CREATE i SCHEMA t TAG", Some(Denial::Key)),
        ] {
            let words: Vec<_> = command.split(' ').map(Bytes::from).collect();
            let spec = spec_of(&words).expect("a command");
            assert_eq!(
                User::new(rules.as_bytes()).denial(spec, &words),
                right,
                "{rules}: {command}"
            );
        }
    }
}
