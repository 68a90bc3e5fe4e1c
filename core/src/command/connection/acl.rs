//! The subcommands of ACL that the session answers: about the own user, categories and refusals.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::command::access::{Denied, category_named};
use crate::command::connection::described::line;
use crate::command::connection::{
    Caller, Connection, Effect, container, help, integer, unknown_or_arity,
};
use crate::command::run::Run;
use crate::command::spec::flag::{ADMIN, LOADING, NOSCRIPT, STALE};
use crate::command::spec::{Argument, Spec, category};
use crate::command::{self, Unresolved, texts};
use crate::resp::{Args, ArgsBuffer, Reply};
use crate::time::{Now, WallTime};

/// Refusals that an engine remembers.
const MAX_REFUSALS: usize = 128;
/// Bytes of a refused name that it remembers.
const MAX_OBJECT: usize = 128;
/// Entries that ACL LOG shows without a count.
const SHOWN: usize = 10;
const NO_FILE: &str = "ERR users are kept by the cluster itself: there is no ACL file";

/// The latest refusals, newest first.
#[derive(Debug, Default)]
pub struct Refusals {
    entries: VecDeque<Entry>,
    /// The number of all refusals so far.
    count: u64,
    /// How often each reason has applied, since the counters were reset.
    by_reason: BTreeMap<&'static str, u64>,
}

/// What a user was refused.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Denial {
    reason: &'static str,
    object: Vec<u8>,
    user: Vec<u8>,
}

impl Denial {
    pub(crate) fn new(spec: &Spec, args: &Args<'_>, denied: Denied, user: &[u8]) -> Self {
        let (reason, object) = match denied {
            Denied::Command | Denied::Pattern(_) => ("command", spec.name.as_bytes()),
            Denied::Key(at) => ("key", args.at(at)),
            Denied::Channel(at) => ("channel", args.at(at)),
        };
        Self {
            reason,
            object: object[..object.len().min(MAX_OBJECT)].to_vec(),
            user: user.to_vec(),
        }
    }
}

/// A refusal that happened once or several times.
#[derive(Debug)]
struct Entry {
    id: u64,
    count: u64,
    denial: Denial,
    /// `toplevel`, `multi` or `lua`.
    context: &'static str,
    client: String,
    created: WallTime,
    updated: WallTime,
}

impl Refusals {
    /// Notes that a command was refused.
    pub fn note_command(
        &mut self,
        spec: &Spec,
        args: &Args<'_>,
        denied: Denied,
        by: &Connection,
        now: Now,
    ) {
        let is_queued = by.transaction.as_ref().is_some_and(|it| it.open);
        self.note_within(if is_queued { "multi" } else { "toplevel" }, spec, args, denied, by, now);
    }

    /// The same, in a given context.
    pub(crate) fn note_within(
        &mut self,
        context: &'static str,
        spec: &Spec,
        args: &Args<'_>,
        denied: Denied,
        by: &Connection,
        now: Now,
    ) {
        self.note(Denial::new(spec, args, denied, by.user()), 1, context, &line(by, now), now);
    }

    /// Notes refused calls of a script, whose client may be at another node.
    pub(crate) fn note_script(&mut self, denial: Denial, times: u64, now: Now) {
        let client = line(&Connection::new(0, now), now)
            .replace("user=default", &alloc::format!("user={}", denial.user.escape_ascii()));
        self.note(denial, times, "lua", &client, now);
    }

    /// Notes a failed login as `user`.
    pub(crate) fn note_login(&mut self, user: &[u8], by: &Connection, now: Now) {
        let object = b"AUTH".to_vec();
        let user = user[..user.len().min(MAX_OBJECT)].to_vec();
        self.note(Denial { reason: "auth", object, user }, 1, "toplevel", &line(by, now), now);
    }

    /// The number of refusals for a reason of ACL LOG.
    pub(super) fn count_of(&self, reason: &str) -> u64 {
        self.by_reason.get(reason).copied().unwrap_or(0)
    }

    pub(crate) fn reset_counters(&mut self) {
        self.by_reason.clear();
    }

    fn note(&mut self, denial: Denial, count: u64, context: &'static str, client: &str, now: Now) {
        *self.by_reason.entry(denial.reason).or_default() += count;
        let client = client.trim_end().to_string();
        let same = |entry: &Entry| entry.denial == denial && entry.context == context;
        if let Some(at) = self.entries.iter().position(same)
            && let Some(mut entry) = self.entries.remove(at)
        {
            entry.count += count;
            entry.updated = now.wall;
            entry.client = client;
            self.entries.push_front(entry);
            return;
        }
        let id = self.count;
        self.count += 1;
        let created = now.wall;
        let updated = now.wall;
        let entry = Entry { id, count, denial, context, client, created, updated };
        self.entries.push_front(entry);
        self.entries.truncate(MAX_REFUSALS);
    }

    /// Forgets all refusals.
    pub fn clear(&mut self) {
        self.entries.clear();
    }

    fn put(&self, max: usize, now: Now, reply: &mut Reply<'_>) {
        reply.array(self.entries.len().min(max));
        for entry in self.entries.iter().take(max) {
            reply.map(10);
            let age = now.wall.0.saturating_sub(entry.created.0);
            let seconds = alloc::format!("{}.{:03}", age / 1_000, age % 1_000);
            reply.bulk(b"count");
            reply.count(entry.count);
            for (name, value) in [
                ("reason", entry.denial.reason.as_bytes()),
                ("context", entry.context.as_bytes()),
                ("object", &entry.denial.object),
                ("username", &entry.denial.user),
            ] {
                reply.bulk(name.as_bytes());
                reply.bulk(value);
            }
            reply.bulk(b"age-seconds");
            reply.double(&seconds);
            reply.bulk(b"client-info");
            reply.bulk(entry.client.as_bytes());
            for (name, value) in [
                ("entry-id", entry.id),
                ("timestamp-created", entry.created.0),
                ("timestamp-last-updated", entry.updated.0),
            ] {
                reply.bulk(name.as_bytes());
                reply.count(value);
            }
        }
    }
}

/// Replies with the reason of a refusal.
pub(crate) fn put_denied(spec: &Spec, denied: Denied, user: &[u8], reply: &mut Reply<'_>) {
    match denied {
        Denied::Command => reply.error_bytes(&[
            b"NOPERM User ",
            user,
            b" has no permissions to run the '",
            spec.name.as_bytes(),
            b"' command",
        ]),
        Denied::Key(_) => reply.error("NOPERM No permissions to access a key"),
        Denied::Channel(_) => reply.error("NOPERM No permissions to access a channel"),
        Denied::Pattern(option) => reply.error_format(format_args!(
            "ERR {option} option of SORT denied due to insufficient ACL permissions."
        )),
    }
}

/// A subcommand that the session answers.
const fn row(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, NOSCRIPT | LOADING | STALE | flags)
}

const USERNAME: Argument = Argument::string("username");

/// The rows, by name. Those on stored users are in [`crate::command::users`].
pub(in crate::command) const ROWS: &[Spec] = &[
    container("acl").docs(
        "server",
        "6.0.0",
        "A container for commands on users.",
        "Depends on subcommand.",
    ),
    row("acl|cat", -2, Run::Reply(cat), 0)
        .docs(
            "server",
            "6.0.0",
            "Lists the categories, or the commands of one.",
            "O(1) since the categories and commands are a fixed set.",
        )
        .arguments(&[Argument::string("category").optional()]),
    row("acl|dryrun", -4, Run::Reply(dry_run), ADMIN)
        .docs(
            "server",
            "7.0.0",
            "Returns whether a user may run a command, without running it.",
            "O(1).",
        )
        .arguments(&[
            USERNAME,
            Argument::string("command"),
            Argument::string("arg").optional().multiple(),
        ]),
    row("acl|genpass", -2, Run::Session(generate), 0)
        .docs("server", "6.0.0", "Returns a random password.", "O(1)")
        .arguments(&[Argument::integer("bits").optional()]),
    help("acl|help", "server", "6.0.0"),
    row("acl|load", 2, Run::Reply(|_, _, reply| reply.error(NO_FILE)), ADMIN).docs(
        "server",
        "6.0.0",
        "Not supported: the cluster stores the users itself.",
        "O(1)",
    ),
    row("acl|log", -2, Run::Session(log), ADMIN)
        .docs(
            "server",
            "6.0.0",
            "Lists or clears the latest refusals of this node.",
            "O(N) where N is the number of entries shown.",
        )
        .arguments(&[Argument::one_of(
            "operation",
            &[Argument::integer("count"), Argument::word("reset", "RESET")],
        )
        .optional()]),
    row("acl|save", 2, Run::Reply(|_, _, reply| reply.error(NO_FILE)), ADMIN).docs(
        "server",
        "6.0.0",
        "Not supported: the cluster stores the users itself.",
        "O(1)",
    ),
    row("acl|whoami", 2, Run::Reply(|_, caller, reply| reply.bulk(caller.connection.user())), 0)
        .docs("server", "6.0.0", "Returns the name of the connection's user.", "O(1)"),
];

/// ACL CAT [category].
fn cat(args: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let Some(name) = args.get(2) else {
        reply.array(category::NAMES.len());
        for name in category::NAMES {
            reply.bulk(&name.as_bytes()[1..]);
        }
        return;
    };
    if args.len() > 3 {
        return unknown_or_arity(args, reply);
    }
    let lower = String::from_utf8_lossy(name).to_ascii_lowercase();
    let Some(bit) = category_named(&lower) else {
        return reply.error_bytes(&[b"ERR Unknown category '", name, b"'"]);
    };
    let found: Vec<&Spec> =
        command::every().filter(|spec| spec.all_categories() & bit != 0).collect();
    reply.array(found.len());
    for spec in found {
        reply.bulk(spec.name.as_bytes());
    }
}

/// ACL DRYRUN username command [arg ...].
fn dry_run(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let name = args.at(2);
    let Some(account) = caller.facts.users.find(name) else {
        return reply.error_bytes(&[b"ERR User '", name, b"' not found"]);
    };
    let words: Vec<&[u8]> = args.iter().skip(3).collect();
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let inner = buffer.compose(&mut bytes, &words);
    let spec = match command::resolve(&inner) {
        Ok(spec) => spec,
        Err(Unresolved::Arity(spec)) => {
            return reply.error_format(format_args!(
                "ERR wrong number of arguments for '{}' command",
                spec.name
            ));
        }
        Err(_) => return reply.error_bytes(&[b"ERR Command '", words[0], b"' not found"]),
    };
    let mut text = b"User ".to_vec();
    text.extend_from_slice(name);
    match account.user.check(spec, &inner) {
        // Redis refuses patterns only when the command runs.
        Ok(()) | Err(Denied::Pattern(_)) => return reply.ok(),
        Err(Denied::Command) => {
            text.extend_from_slice(b" has no permissions to run the '");
            text.extend_from_slice(spec.name.as_bytes());
            text.extend_from_slice(b"' command");
        }
        Err(Denied::Key(at)) => {
            text.extend_from_slice(b" has no permissions to access the '");
            text.extend_from_slice(inner.at(at));
            text.extend_from_slice(b"' key");
        }
        Err(Denied::Channel(at)) => {
            text.extend_from_slice(b" has no permissions to access the '");
            text.extend_from_slice(inner.at(at));
            text.extend_from_slice(b"' channel");
        }
    }
    reply.bulk(&text);
}

/// ACL GENPASS [bits].
fn generate(args: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let bits = args.get(2).map_or(Some(256), integer);
    match bits.and_then(|bits| usize::try_from(bits).ok()) {
        _ if args.len() > 3 => unknown_or_arity(args, reply),
        Some(bits @ 1..=4096) => return Effect::GeneratePassword { digits: bits.div_ceil(4) },
        _ => reply.error(
            "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096",
        ),
    }
    Effect::None
}

/// ACL LOG [count | RESET].
fn log(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let Caller { facts, now, .. } = *caller;
    let Some(option) = args.get(2) else {
        facts.refusals.put(SHOWN, now, reply);
        return Effect::ShowRefusals;
    };
    if args.len() > 3 {
        unknown_or_arity(args, reply);
    } else if option.eq_ignore_ascii_case(b"reset") {
        reply.ok();
        return Effect::ForgetRefusals;
    } else if let Some(count) = integer(option).and_then(|count| usize::try_from(count).ok()) {
        facts.refusals.put(count, now, reply);
        return Effect::ShowRefusals;
    } else {
        reply.error(texts::NOT_POSITIVE);
    }
    Effect::None
}
