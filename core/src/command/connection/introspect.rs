//! COMMAND: the command table, for clients.

#[cfg(test)]
mod tests;

use alloc::vec::Vec;

use crate::command::connection::{Caller, help};
use crate::command::glob;
use crate::command::run::Run;
use crate::command::spec::category::CONNECTION;
use crate::command::spec::flag::{LOADING, STALE};
use crate::command::spec::{Argument, KeySpec, Places, Spec, access, category, flag, names};
use crate::command::table::{all, every, lookup, subcommand};
use crate::resp::{Args, ArgsBuffer, Reply};

/// A command about the command table.
const fn command(name: &'static str, arity: i8, run: Run) -> Spec {
    Spec::new(name, arity, run, LOADING | STALE)
}

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    command("command", -1, Run::Reply(|_, _, reply| every_row(reply)))
        .categories(CONNECTION)
        .tips(&["nondeterministic_output_order"])
        .docs(
            "server",
            "2.8.13",
            "Describes all commands.",
            "O(N) where N is the number of commands.",
        ),
    command("command|count", 2, Run::Reply(|_, _, reply| reply.count(all().count() as u64)))
        .categories(CONNECTION)
        .docs("server", "2.8.13", "Returns how many commands there are.", "O(1)"),
    command("command|docs", -2, Run::Reply(docs))
        .categories(CONNECTION)
        .tips(&["nondeterministic_output_order"])
        .docs("server", "7.0.0", "Documents commands.", "O(N) where N is the number of commands.")
        .arguments(&[Argument::string("command-name").optional().multiple()]),
    command("command|getkeys", -3, Run::Reply(|args, _, reply| keys(false, args, reply)))
        .categories(CONNECTION)
        .docs(
            "server",
            "2.8.13",
            "Returns the keys of a command.",
            "O(N) where N is the number of arguments.",
        )
        .arguments(&[Argument::string("command"), Argument::string("arg").optional().multiple()]),
    command("command|getkeysandflags", -3, Run::Reply(|args, _, reply| keys(true, args, reply)))
        .categories(CONNECTION)
        .docs(
            "server",
            "7.0.0",
            "Returns the keys of a command and how it uses them.",
            "O(N) where N is the number of arguments.",
        )
        .arguments(&[Argument::string("command"), Argument::string("arg").optional().multiple()]),
    help("command|help", "server", "5.0.0").categories(CONNECTION),
    command("command|info", -2, Run::Reply(info))
        .categories(CONNECTION)
        .tips(&["nondeterministic_output_order"])
        .docs("server", "2.8.13", "Describes commands.", "O(N) where N is the number of commands.")
        .arguments(&[Argument::string("command-name").optional().multiple()]),
    command("command|list", -2, Run::Reply(list))
        .categories(CONNECTION)
        .tips(&["nondeterministic_output_order"])
        .docs(
            "server",
            "7.0.0",
            "Returns the names of commands.",
            "O(N) where N is the number of commands.",
        )
        .arguments(&[Argument::one_of(
            "filterby",
            &[
                Argument::string("module-name").after("MODULE"),
                Argument::string("category").after("ACLCAT"),
                Argument::pattern("pattern").after("PATTERN"),
            ],
        )
        .after("FILTERBY")
        .optional()]),
];

/// COMMAND.
fn every_row(reply: &mut Reply<'_>) {
    reply.array(all().count());
    all().for_each(|spec| row(spec, reply));
}

/// A command, or `container|subcommand`.
fn find(name: &[u8]) -> Option<&'static Spec> {
    match name.iter().position(|&byte| byte == b'|') {
        None => lookup(name),
        Some(at) => subcommand(lookup(&name[..at])?, &name[at + 1..]),
    }
}

/// COMMAND INFO [name ...].
fn info(args: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    if args.len() == 2 {
        return every_row(reply);
    }
    reply.array(args.len() - 2);
    for name in args.iter().skip(2) {
        match find(name) {
            Some(spec) => row(spec, reply),
            None => reply.null(),
        }
    }
}

/// The ten elements that describe a command.
fn row(spec: &Spec, reply: &mut Reply<'_>) {
    let (range, movable) = spec.key_range();
    let flags = spec.flags | if movable { flag::MOVABLEKEYS } else { 0 };
    reply.array(10);
    reply.bulk(spec.name.as_bytes());
    reply.integer(i64::from(spec.arity));
    words(flags, flag::NAMES, reply);
    for position in range {
        reply.integer(position);
    }
    words(spec.all_categories(), category::NAMES, reply);
    reply.set(spec.tips.len());
    spec.tips.iter().for_each(|tip| reply.bulk(tip.as_bytes()));
    reply.set(spec.keys.len());
    spec.keys.iter().for_each(|keys| key_spec(keys, reply));
    // Redis replies with a set if there are none, else with an array.
    match spec.subcommands().len() {
        0 => reply.set(0),
        count => reply.array(count),
    }
    spec.subcommands().iter().for_each(|spec| row(spec, reply));
}

/// Names of bits, as a set.
fn words(bits: u32, all: &'static [&'static str], reply: &mut Reply<'_>) {
    let names = names(bits, all);
    reply.set(names.clone().count());
    names.for_each(|name| reply.simple(name));
}

fn key_spec(keys: &KeySpec, reply: &mut Reply<'_>) {
    reply.map(3 + usize::from(!keys.notes.is_empty()));
    if !keys.notes.is_empty() {
        pair("notes", keys.notes, reply);
    }
    reply.bulk(b"flags");
    words(keys.access & !access::TWO_KEYSPACES, access::NAMES, reply);
    reply.bulk(b"begin_search");
    match keys.places {
        Places::Range { first: at, .. } | Places::Counted(at) | Places::CountedPairs(at) => {
            method("index", &[("index", at.into())], reply);
        }
        Places::Behind(word, from) | Places::HalfBehind(word, from) => {
            method_of("keyword", 2, reply);
            pair("keyword", word, reply);
            number("startfrom", from.into(), reply);
        }
        Places::Found(_) => method("unknown", &[], reply),
    }
    reply.bulk(b"find_keys");
    let range = |last, step, limit| [("lastkey", last), ("keystep", step), ("limit", limit)];
    match keys.places {
        Places::Range { last, step, .. } => {
            method("range", &range(last.into(), step.into(), 0), reply);
        }
        Places::Counted(_) | Places::CountedPairs(_) => {
            let step = 1 + i64::from(matches!(keys.places, Places::CountedPairs(_)));
            method("keynum", &[("keynumidx", 0), ("firstkey", 1), ("keystep", step)], reply);
        }
        Places::Behind(..) => method("range", &range(0, 1, 0), reply),
        Places::HalfBehind(..) => method("range", &range(-1, 1, 2), reply),
        Places::Found(_) => method("unknown", &[], reply),
    }
}

/// One of the ways in which Redis finds keys, and its parameters.
fn method(name: &str, parameters: &[(&str, i64)], reply: &mut Reply<'_>) {
    method_of(name, parameters.len(), reply);
    for &(name, value) in parameters {
        number(name, value, reply);
    }
}

fn method_of(name: &str, parameters: usize, reply: &mut Reply<'_>) {
    reply.map(2);
    pair("type", name, reply);
    reply.bulk(b"spec");
    reply.map(parameters);
}

fn pair(name: &str, value: &str, reply: &mut Reply<'_>) {
    reply.bulk(name.as_bytes());
    reply.bulk(value.as_bytes());
}

fn number(name: &str, value: i64, reply: &mut Reply<'_>) {
    reply.bulk(name.as_bytes());
    reply.integer(value);
}

/// COMMAND DOCS [name ...]: unknown names are left out.
fn docs(args: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let found: Vec<&Spec> = if args.len() == 2 {
        all().collect()
    } else {
        args.iter().skip(2).filter_map(find).collect()
    };
    reply.map(found.len());
    for spec in found {
        document(spec, reply);
    }
}

fn document(spec: &Spec, reply: &mut Reply<'_>) {
    let docs = &spec.docs;
    let texts = [
        ("summary", docs.summary),
        ("since", docs.since),
        ("group", docs.group),
        ("complexity", docs.complexity),
    ];
    let texts = texts.iter().filter(|(_, text)| !text.is_empty());
    let replaced = if docs.replaced.is_some() { 3 } else { 0 };
    let lists =
        usize::from(!docs.arguments.is_empty()) + usize::from(!spec.subcommands().is_empty());
    reply.bulk(spec.name.as_bytes());
    reply.map(texts.clone().count() + replaced + lists);
    texts.for_each(|(name, text)| pair(name, text, reply));
    if let Some((since, by)) = docs.replaced {
        reply.bulk(b"doc_flags");
        reply.set(1);
        reply.simple("deprecated");
        pair("deprecated_since", since, reply);
        pair("replaced_by", by, reply);
    }
    if !docs.arguments.is_empty() {
        reply.bulk(b"arguments");
        arguments(docs.arguments, reply);
    }
    if !spec.subcommands().is_empty() {
        reply.bulk(b"subcommands");
        reply.map(spec.subcommands().len());
        spec.subcommands().iter().for_each(|spec| document(spec, reply));
    }
}

fn arguments(all: &[Argument], reply: &mut Reply<'_>) {
    reply.array(all.len());
    for argument in all {
        let simple = argument.arguments.is_empty();
        let flags = [(argument.optional, "optional"), (argument.multiple, "multiple")];
        let flags = flags.iter().filter(|(set, _)| *set);
        let count = 2
            + usize::from(simple)
            + usize::from(argument.key.is_some())
            + usize::from(argument.token.is_some())
            + usize::from(flags.clone().count() > 0)
            + usize::from(!simple);
        reply.map(count);
        pair("name", argument.name, reply);
        pair("type", argument.kind, reply);
        if simple {
            pair("display_text", argument.name, reply);
        }
        if let Some(key) = argument.key {
            reply.bulk(b"key_spec_index");
            reply.integer(i64::from(key));
        }
        if let Some(token) = argument.token {
            pair("token", token, reply);
        }
        if flags.clone().count() > 0 {
            reply.bulk(b"flags");
            reply.set(flags.clone().count());
            flags.for_each(|(_, name)| reply.simple(name));
        }
        if !simple {
            reply.bulk(b"arguments");
            arguments(argument.arguments, reply);
        }
    }
}

/// COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern].
fn list(args: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let wanted: &dyn Fn(&Spec) -> bool = match args.len() {
        2 => &|_| true,
        5 if args.at(2).eq_ignore_ascii_case(b"filterby") => {
            let value = args.at(4);
            match args.at(3).to_ascii_lowercase().as_slice() {
                b"module" => &|_| false,
                b"aclcat" => &move |spec: &Spec| {
                    names(spec.all_categories(), category::NAMES)
                        .any(|name| name.as_bytes()[1..].eq_ignore_ascii_case(value))
                },
                b"pattern" => &move |spec: &Spec| glob::matches(value, spec.name.as_bytes(), true),
                _ => return reply.error("ERR syntax error"),
            }
        }
        _ => return reply.error("ERR syntax error"),
    };
    let found: Vec<&Spec> = every().filter(|spec| wanted(spec)).collect();
    reply.array(found.len());
    for spec in found {
        reply.bulk(spec.name.as_bytes());
    }
}

/// COMMAND GETKEYS and GETKEYSANDFLAGS command [argument ...].
fn keys(with_flags: bool, args: &Args<'_>, reply: &mut Reply<'_>) {
    let parts: Vec<&[u8]> = args.iter().skip(2).collect();
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let args = buffer.compose(&mut bytes, &parts);
    let found = lookup(args.at(0)).and_then(|spec| match args.get(1) {
        Some(name) if !spec.subcommands().is_empty() => subcommand(spec, name),
        _ => Some(spec),
    });
    let Some(spec) = found else { return reply.error("ERR Invalid command specified") };
    if spec.keys.iter().all(|keys| keys.access & access::NOT_KEY != 0) {
        return reply.error("ERR The command has no key arguments");
    }
    if !spec.accepts(args.len()) {
        return reply.error("ERR Invalid number of arguments specified for command");
    }
    keys_of(spec, with_flags, &args, reply);
}

/// The keys of a command, and how it uses them.
fn keys_of(spec: &Spec, with_flags: bool, args: &Args<'_>, reply: &mut Reply<'_>) {
    let found = spec.keys_in(args);
    let count = found.clone().count();
    if count == 0 || spec.miscounts(args) {
        return if spec.has(flag::NO_MANDATORY_KEYS) {
            reply.array(0);
        } else {
            reply.error("ERR Invalid arguments specified for command");
        };
    }
    reply.array(count);
    for (at, keys) in found {
        if with_flags {
            reply.array(2);
        }
        reply.bulk(args.at(at));
        if with_flags {
            words(keys.access_by(args) & !access::TWO_KEYSPACES, access::NAMES, reply);
        }
    }
}
