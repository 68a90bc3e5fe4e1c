//! How a key is stored: OBJECT, MEMORY USAGE, DEBUG OBJECT.

use alloc::format;
use alloc::vec::Vec;

use crate::command::run::{Done, Run, View};
use crate::command::spec::access::RO;
use crate::command::spec::category::KEYSPACE;
use crate::command::spec::flag::{ADMIN, LOADING, NOSCRIPT, READONLY, STALE};
use crate::command::spec::{Argument, KeySpec, ONLY_KEY, Spec};
use crate::command::texts;
use crate::command::types::numbers::{integer, length, parse_integer};
use crate::resp::{Args, ArgsBuffer, Reply};
use crate::store::{Content, Field, Text, Type, Value, score_of};

/// Redis stores strings up to this length together with their object.
const MAX_EMBEDDED: usize = 44;

/// Redis keeps short elements in a list, up to this length.
const LISTED_ITEM: usize = 64;
/// Redis keeps a list in one piece up to about this many bytes.
const LISTED_LIST: usize = 8000;

/// The last word of MEMORY USAGE in a script. Replicas lay a value out differently, so the figure
/// then goes by its contents.
const BY_CONTENTS: &[u8] = b"BYCONTENTS";
/// What that figure adds for a key, and for each element. Scripts may store it, so these numbers
/// are part of the format of the log.
const KEY_BYTES: usize = 32;
const ELEMENT_BYTES: usize = 4;

/// The key behind the names of container and subcommand.
const SECOND: &[KeySpec] = &[KeySpec::one(2, RO)];

/// A subcommand that reads a key.
const fn keyed(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, flags).keys(SECOND).arguments(ONLY_KEY)
}

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[
    keyed("debug|object", -3, Run::Read(debug), ADMIN | NOSCRIPT | LOADING | STALE).docs(
        "server",
        "1.0.0",
        "Describes the encoding of a value.",
        "O(1)",
    ),
    keyed("memory|usage", -3, Run::Read(memory), READONLY)
        .docs("server", "4.0.0", "Returns the memory of a key in bytes.", "O(1)")
        .arguments(&[
            Argument::key("key", 0),
            Argument::integer("count").after("SAMPLES").optional(),
        ]),
    keyed("object|encoding", 3, Run::Read(encoding), READONLY)
        .categories(KEYSPACE)
        .tips(&["nondeterministic_output"])
        .docs("generic", "2.2.3", "Returns the encoding of a value.", "O(1)"),
    keyed("object|freq", 3, Run::Read(freq), READONLY)
        .categories(KEYSPACE)
        .tips(&["nondeterministic_output"])
        .docs("generic", "4.0.0", "Returns the access frequency of a key.", "O(1)"),
    keyed("object|idletime", 3, Run::Read(idletime), READONLY)
        .categories(KEYSPACE)
        .tips(&["nondeterministic_output"])
        .docs("generic", "2.2.3", "Returns the time since the last use of a key.", "O(1)"),
    keyed("object|refcount", 3, Run::Read(refcount), READONLY)
        .categories(KEYSPACE)
        .tips(&["nondeterministic_output"])
        .docs("generic", "2.2.3", "Returns the reference count of a value.", "O(1)"),
];

/// Replies with a fact about a value, or null without the key.
fn object<'a>(
    args: &Args<'a>,
    view: &View<'_>,
    reply: &mut Reply<'_>,
    put: impl FnOnce(Value<'_>, &mut Reply<'_>),
) -> Done<'a> {
    match view.look(args.at(2))? {
        None => reply.null(),
        Some(value) => put(value, reply),
    }
    Ok(())
}

/// OBJECT ENCODING key.
fn encoding<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    object(args, view, reply, |value, reply| reply.bulk(encoding_of(value.content).as_bytes()))
}

/// OBJECT FREQ key.
fn freq<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    object(args, view, reply, |_, reply| reply.error(texts::NO_LFU))
}

/// OBJECT IDLETIME key. The store knows no reads, so the leader replaces this reply.
fn idletime<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    object(args, view, reply, |_, reply| reply.integer(0))
}

/// OBJECT REFCOUNT key.
fn refcount<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    object(args, view, reply, |_, reply| reply.integer(1))
}

/// MEMORY USAGE key [SAMPLES count].
fn memory<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let last = args.len() - 1;
    let of_script = args.part(0, last).filter(|_| last > 2 && args.at(last) == BY_CONTENTS);
    check_samples(of_script.as_ref().unwrap_or(args))?;
    let key = view.key(args.at(2));
    let bytes = view.look(key.name)?.and_then(|Value { content, .. }| {
        if of_script.is_none() {
            return view.store.memory_of(key);
        }
        let elements = if let Content::Items(items) = content { items.len() } else { 0 };
        Some(KEY_BYTES + key.name.len() + content.bytes() + elements * ELEMENT_BYTES)
    });
    match bytes {
        None => reply.null(),
        Some(bytes) => reply.integer(length(bytes)),
    }
    Ok(())
}

/// Passes on the arguments with which a script runs MEMORY USAGE.
pub(super) fn by_contents<R>(args: &Args<'_>, run: impl FnOnce(&Args<'_>) -> R) -> R {
    let words: Vec<_> = args.iter().chain([BY_CONTENTS]).collect();
    run(&ArgsBuffer::default().compose(&mut Vec::new(), &words))
}

/// DEBUG OBJECT key.
fn debug<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let value = view.look(args.at(2))?.ok_or(texts::NO_SUCH_KEY)?;
    reply.simple(&format!(
        "Value at:0x0 refcount:1 encoding:{} serializedlength:{} lru:0 lru_seconds_idle:0",
        encoding_of(value.content),
        value.content.bytes()
    ));
    Ok(())
}

fn check_samples(args: &Args<'_>) -> Result<(), &'static str> {
    match (args.get(3), args.get(4), args.len()) {
        (None, ..) => Ok(()),
        (Some(option), Some(number), 5) if option.eq_ignore_ascii_case(b"SAMPLES") => {
            if integer(number)? < 0 { Err(texts::SYNTAX) } else { Ok(()) }
        }
        _ => Err(texts::SYNTAX),
    }
}

/// The encoding that Redis gives such a value.
fn encoding_of(content: Content<'_>) -> &'static str {
    let items = match content {
        Content::Text(text) => return encoding_of_text(text),
        Content::Items(items) => items,
    };
    let short = |item: &[u8]| item.len() <= LISTED_ITEM;
    let listed =
        |max, short: fn(&[u8]) -> bool| items.len() <= max && items.read().all(|item| short(&item));
    let is_number = |item: &[u8]| parse_integer(item).is_some();
    match items.value_type() {
        Type::Set if listed(512, is_number) => "intset",
        Type::Set if listed(128, short) => "listpack",
        Type::Hash
            if listed(512, |item| {
                let Field { name, value, .. } = Field::of(item);
                name.len().max(value.len()) <= LISTED_ITEM
            }) =>
        {
            let ends = items.iter().any(|item| Field::of(item).expires_at.is_some());
            if ends { "listpackex" } else { "listpack" }
        }
        Type::Set | Type::Hash => "hashtable",
        Type::SortedSet if listed(128, |item| score_of(item).1.len() <= LISTED_ITEM) => "listpack",
        Type::SortedSet => "skiplist",
        Type::Stream => "stream",
        Type::Json => "raw",
        Type::List if items.bytes() <= LISTED_LIST => "listpack",
        Type::List | Type::String => "quicklist",
    }
}

fn encoding_of_text(bytes: Text<'_>) -> &'static str {
    if bytes.whole().and_then(parse_integer).is_some() {
        "int"
    } else if bytes.len() <= MAX_EMBEDDED {
        "embstr"
    } else {
        "raw"
    }
}
