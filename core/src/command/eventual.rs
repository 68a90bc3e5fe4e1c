//! Commands in eventual keyspaces: how each write merges, or why it is refused.

use crate::command::scope::Scope;
use crate::command::spec::Spec;
use crate::command::transaction::Transaction;
use crate::resp::{Args, Reply};

/// How a write merges with concurrent writes at other replicas of an eventual keyspace.
#[derive(Clone, Copy, Debug)]
pub enum Merging {
    /// The command changes no key.
    Nothing,
    /// It sets or removes keys or elements.
    Assign,
    /// The same, but its result depends on the old value. So one replica runs all such commands.
    Rewrite,
    /// It adds to a number. Concurrent increments add up.
    Add,
    /// It changes deadlines, and leaves the values alone.
    Deadline,
    /// It is refused.
    Refused(Reason),
    /// It is refused because of this option.
    RefusedWith(&'static str, Reason),
    /// The arguments decide.
    Varies(fn(&Args<'_>) -> Self),
}

/// Why a command needs a consensus keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// It promises that only one client creates a key or field.
    Claims,
    /// It promises that only one client gets an element.
    Takes,
    /// It promises to notice all writes.
    Watches,
    /// It changes a list.
    Orders,
    /// It writes a value that it has read from other keys.
    Copies,
    /// It reads the history of a partition.
    Follows,
    /// It changes a stream, or waits for its entries.
    Numbers,
    /// It adds to a string that many clients change, such as a bitmap.
    Accumulates,
    /// It runs a script.
    Decides,
    /// It reads or changes a JSON document.
    Nests,
    /// It defines or queries a search index.
    Searches,
}

impl Reason {
    const fn text(self) -> &'static str {
        match self {
            Self::Claims => "two nodes could both say yes",
            Self::Takes => "two clients could get the same element",
            Self::Watches => "it cannot see writes on other nodes",
            Self::Orders => "the order of a list cannot be merged",
            Self::Copies => "it copies a whole value",
            Self::Follows => "replicas have no common order of changes",
            Self::Numbers => "two nodes could give entries the same id",
            Self::Accumulates => "a merge would lose the bits that other nodes have set",
            Self::Decides => "a script decides by values that other nodes may change meanwhile",
            Self::Nests => "JSON documents cannot be merged",
            Self::Searches => "a query could miss a write",
        }
    }
}

/// A command that an eventual keyspace refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unmergeable {
    name: &'static str,
    option: Option<&'static str>,
    reason: &'static str,
}

impl Unmergeable {
    /// Replies with an error that names the command and the reason.
    #[cold]
    pub(crate) fn put(&self, reply: &mut Reply<'_>) {
        let name = self.name.to_ascii_uppercase().replace('|', " ");
        let reason = self.reason;
        let (space, option) = self.option.map_or(("", ""), |option| (" ", option));
        reply.error_format(format_args!(
            "ERR {name}{space}{option} is not available in an eventual keyspace: {reason}"
        ));
    }
}

impl Spec {
    /// How the command merges with these arguments. Never [`Merging::Varies`].
    #[inline]
    pub fn merging_of(&self, args: &Args<'_>) -> Merging {
        if let Merging::Varies(decide) = self.merging { decide(args) } else { self.merging }
    }
}

/// Whether a command could overwrite a concurrent one that another replica runs, although it should
/// build on it.
#[inline]
pub(crate) fn rewrites(spec: &Spec, args: &Args<'_>) -> bool {
    let compares =
        |word: &[u8]| word.eq_ignore_ascii_case(b"GT") || word.eq_ignore_ascii_case(b"LT");
    match spec.merging_of(args) {
        Merging::Rewrite => true,
        Merging::Deadline => args.iter().skip(3).any(compares),
        _ if spec.scope == Scope::Exec => Transaction::parse(args)
            .is_ok_and(|all| all.commands.iter().any(|it| rewrites(it.spec, &it.args))),
        _ => false,
    }
}

/// Why an eventual keyspace refuses a command, if it does. For EXEC, that is the first refusal
/// within the transaction.
#[inline]
pub(crate) fn refusal_in_eventual(spec: &'static Spec, args: &Args<'_>) -> Option<Unmergeable> {
    let name = spec.name;
    match spec.merging_of(args) {
        Merging::Refused(reason) => Some(Unmergeable { name, option: None, reason: reason.text() }),
        Merging::RefusedWith(option, reason) => {
            Some(Unmergeable { name, option: Some(option), reason: reason.text() })
        }
        _ if spec.scope == Scope::Exec => refusal_within(args),
        _ => None,
    }
}

fn refusal_within(args: &Args<'_>) -> Option<Unmergeable> {
    let Transaction { watched, commands, .. } = Transaction::parse(args).ok()?;
    if !watched.is_empty() {
        return Some(Unmergeable { name: "watch", option: None, reason: Reason::Watches.text() });
    }
    commands.iter().find_map(|command| refusal_in_eventual(command.spec, &command.args))
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec::Vec;

    use super::*;
    use crate::command::spec::flag::{ADMIN, WRITE};
    use crate::command::table::{every, resolve};
    use crate::resp::{ArgsBuffer, Proto};

    fn refusal(line: &str) -> Option<String> {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let mut out = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        let refusal = refusal_in_eventual(resolve(&args).expect("a command"), &args)?;
        refusal.put(&mut Reply::new(&mut out, Proto::Resp2));
        String::from_utf8(out).ok()
    }

    #[test]
    fn every_write_of_keys_says_how_it_merges() {
        for spec in every().filter(|spec| spec.has(WRITE) && !spec.has(ADMIN)) {
            if spec.manages_scripts() {
                continue;
            }
            assert!(!matches!(spec.merging, Merging::Nothing), "{}", spec.name);
        }
    }

    #[test]
    fn refusals_name_the_command_and_the_reason() {
        for (line, name, reason) in [
            ("set k v ex 1 nx", "SET NX", "two nodes could both say yes"),
            ("HSETNX k f v", "HSETNX", "two nodes could both say yes"),
            ("BZPOPMIN k 0", "BZPOPMIN", "two clients could get the same element"),
            ("WATCH k", "WATCH", "it cannot see writes on other nodes"),
            ("BLPOP k 0", "BLPOP", "the order of a list cannot be merged"),
            ("lpush k v", "LPUSH", "the order of a list cannot be merged"),
            ("XADD k * f v", "XADD", "two nodes could give entries the same id"),
            ("XGROUP DESTROY k g", "XGROUP DESTROY", "two nodes could give entries the same id"),
            ("SORT k STORE d", "SORT STORE", "it copies a whole value"),
            ("SET k v ifeq w", "SET IFEQ", "two nodes could both say yes"),
            ("DELEX k IFDNE w", "DELEX IFDNE", "two nodes could both say yes"),
            ("MSETEX 1 k v NX", "MSETEX NX", "two nodes could both say yes"),
            ("HSETEX k FIELDS 1 f v FNX", "HSETEX FNX", "two nodes could both say yes"),
            ("PFADD k a", "PFADD", "a merge would lose the bits that other nodes have set"),
            ("GEORADIUS k 0 0 1 m STORE d", "GEORADIUS STORE", "it copies a whole value"),
            ("JSON.SET k $ 1", "JSON.SET", "JSON documents cannot be merged"),
            ("JSON.MGET a b $", "JSON.MGET", "JSON documents cannot be merged"),
            ("CHANGES 1 $", "CHANGES", "replicas have no common order of changes"),
        ] {
            let wanted = alloc::format!(
                "-ERR {name} is not available in an eventual keyspace: {reason}\r\n"
            );
            assert_eq!(refusal(line), Some(wanted));
        }
        for line in ["SET nx nx", "SET k v XX", "SORT k BY store", "ZADD k NX 1 m", "LLEN k"] {
            assert_eq!(refusal(line), None, "{line}");
        }
    }
}
