//! Keys of any type: DEL, EXISTS, RENAME, COPY and their relatives.

use crate::command::cost::Growth;
use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Keys, Run, Stop, View};
use crate::command::scope::{Merge, Scope};
use crate::command::spec::access::{ACCESS, DELETE, INSERT, OW, RM, RO, RW, UPDATE};
use crate::command::spec::category::{DANGEROUS, KEYSPACE};
use crate::command::spec::flag::{DENYOOM, FAST, READONLY, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Spec};
use crate::command::texts;
use crate::command::types::numbers::integer;
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::resp::{Args, Reply};
use crate::store::EventClass;

/// A command on keys of any type.
pub(super) const fn generic(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, flags).categories(KEYSPACE)
}

/// The complexity of a command on several keys.
const LINEAR: &str = "O(N) where N is the number of keys.";

/// The complexity of a command that walks over a keyspace.
pub(super) const WALK: &str = "O(N) where N is the number of keys in the keyspace.";

/// How FLUSHDB and FLUSHALL free memory.
const FLUSH: Argument = Argument::one_of(
    "flush-type",
    &[Argument::word("async", "ASYNC"), Argument::word("sync", "SYNC")],
)
.optional();

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[
    generic("copy", -3, Run::Write(copy), WRITE | DENYOOM)
        .amplifying()
        .merges(Merging::Refused(Reason::Copies))
        .keys(&[KeySpec::one(1, RO | ACCESS), KeySpec::one(2, OW | UPDATE)])
        .docs(
            "generic",
            "6.2.0",
            "Copies the value of a key to another key.",
            "O(N) where N is the length of the value.",
        )
        .arguments(&[
            Argument::key("source", 0),
            Argument::key("destination", 1),
            Argument::integer("destination-db").after("DB").optional(),
            Argument::word("replace", "REPLACE").optional(),
        ]),
    generic("dbsize", 1, Run::Read(dbsize), READONLY | FAST)
        .scope(Scope::EveryRead(Merge::Sum))
        .tips(&["request_policy:all_shards", "response_policy:agg_sum"])
        .docs("server", "1.0.0", "Returns the number of keys in the keyspace.", "O(1)"),
    generic("del", -2, Run::Write(del), WRITE)
        .merges(Merging::Assign)
        .scope(Scope::SplitWrite(Merge::Sum))
        .keys(&[KeySpec::rest(1, 1, RM | DELETE)])
        .tips(&["request_policy:multi_shard", "response_policy:agg_sum"])
        .docs("generic", "1.0.0", "Deletes keys.", LINEAR)
        .arguments(&[KEY.multiple()]),
    generic("exists", -2, Run::Read(exists), READONLY | FAST)
        .scope(Scope::SplitRead(Merge::Sum))
        .keys(&[KeySpec::rest(1, 1, RO)])
        .tips(&["request_policy:multi_shard", "response_policy:agg_sum"])
        .docs("generic", "1.0.0", "Counts the keys that exist.", LINEAR)
        .arguments(&[KEY.multiple()]),
    generic("flushall", -1, Run::Write(flushall), WRITE)
        .merges(Merging::Assign)
        .scope(Scope::EveryWrite(Merge::AllOk))
        .categories(DANGEROUS)
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"])
        .docs(
            "server",
            "1.0.0",
            "Removes all keys of all keyspaces.",
            "O(N) where N is the number of keys.",
        )
        .arguments(&[FLUSH]),
    generic("flushdb", -1, Run::Write(flushdb), WRITE)
        .merges(Merging::Assign)
        .scope(Scope::EveryWrite(Merge::AllOk))
        .categories(DANGEROUS)
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"])
        .docs("server", "1.0.0", "Removes all keys of the keyspace.", WALK)
        .arguments(&[FLUSH]),
    generic("rename", 3, Run::Write(rename), WRITE)
        .growing(Growth::Arguments)
        .merges(Merging::Refused(Reason::Copies))
        .keys(&[KeySpec::one(1, RW | ACCESS | DELETE), KeySpec::one(2, OW | UPDATE)])
        .docs("generic", "1.0.0", "Renames a key. Replaces a key of the new name.", "O(1)")
        .arguments(&[Argument::key("key", 0), Argument::key("newkey", 1)]),
    generic("renamenx", 3, Run::Write(renamenx), WRITE | FAST)
        .growing(Growth::Arguments)
        .merges(Merging::Refused(Reason::Copies))
        .keys(&[KeySpec::one(1, RW | ACCESS | DELETE), KeySpec::one(2, OW | INSERT)])
        .docs("generic", "1.0.0", "Renames a key if the new name is free.", "O(1)")
        .arguments(&[Argument::key("key", 0), Argument::key("newkey", 1)]),
    generic("touch", -2, Run::Read(exists), READONLY | FAST)
        .scope(Scope::SplitRead(Merge::Sum))
        .keys(&[KeySpec::rest(1, 1, RO)])
        .tips(&["request_policy:multi_shard", "response_policy:agg_sum"])
        .docs("generic", "3.2.1", "Counts the keys that exist, as reads of them.", LINEAR)
        .arguments(&[KEY.multiple()]),
    generic("type", 2, Run::Read(type_of), READONLY | FAST)
        .keys(&[KeySpec::one(1, RO)])
        .docs("generic", "1.0.0", "Returns the type of the value of a key.", "O(1)")
        .arguments(&[KEY]),
    generic("unlink", -2, Run::Write(del), WRITE | FAST)
        .merges(Merging::Assign)
        .scope(Scope::SplitWrite(Merge::Sum))
        .keys(&[KeySpec::rest(1, 1, RM | DELETE)])
        .tips(&["request_policy:multi_shard", "response_policy:agg_sum"])
        .docs("generic", "4.0.0", "Deletes keys, and frees their memory later.", LINEAR)
        .arguments(&[KEY.multiple()]),
];

/// COPY source destination [DB keyspace] [REPLACE].
fn copy<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut target = None;
    let mut replace = false;
    let mut at = 3;
    while let Some(option) = args.get(at) {
        if option.eq_ignore_ascii_case(b"REPLACE") {
            replace = true;
        } else if option.eq_ignore_ascii_case(b"DB") {
            at += 1;
            let number = integer(args.get(at).ok_or(texts::SYNTAX)?)?;
            let known = u8::try_from(number).ok().filter(|&number| number < KEYSPACES);
            target = Some(Keyspace(known.ok_or(texts::DB_INDEX)?));
        } else {
            return Err(texts::SYNTAX.into());
        }
        at += 1;
    }
    let mut keys = apply.keys()?;
    let from = keys.key(args.at(1));
    let to = Key { keyspace: target.unwrap_or(keys.keyspace), name: args.at(2) };
    if from == to {
        return Err(texts::SAME_OBJECTS.into());
    }
    let copies = keys.get_at(from).is_some() && (replace || keys.get_at(to).is_none());
    if copies {
        // The copy shares its memory only until a snapshot is loaded.
        keys.budget.claim(keys.get_at(from).map_or(0, |value| value.content.bytes()))?;
        duplicate(from, to, &mut keys);
        keys.note(EventClass::Generic, "copy_to", to);
    }
    reply.integer(copies.into());
    Ok(())
}

/// The keyspace of the second key of a command, if it is not that of the client. It may be out of
/// range. That decides whether a script leaves its partition, so old logs depend on it.
pub(super) fn target_keyspace(spec: &Spec, args: &Args<'_>) -> Option<Keyspace> {
    if spec.name != "copy" {
        return None;
    }
    let mut options = args.iter().skip(3);
    options.find(|option| option.eq_ignore_ascii_case(b"DB"))?;
    integer(options.next()?).ok().and_then(|number| u8::try_from(number).ok()).map(Keyspace)
}

/// Copies a value that exists, with its deadline.
pub(super) fn duplicate(from: Key<'_>, to: Key<'_>, keys: &mut Keys<'_>) {
    if keys.store.has_event_setting() {
        keys.note_creation(to, true);
    }
    let deadline = keys.store.get(from).expect("the key was found before").expires_at;
    keys.store.duplicate(from, to, deadline, keys.applying.version);
}

/// DBSIZE.
fn dbsize<'a>(_: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let View { store, keyspace, reading, .. } = *view;
    let ended = store.len_ended(keyspace, reading.log);
    if store.len_ended(keyspace, reading.clock) > ended {
        return Err(Stop::Overdue);
    }
    reply.integer((store.len(keyspace) - ended).cast_signed());
    Ok(())
}

/// DEL key [key ...], and UNLINK.
fn del<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    let mut removed = 0;
    for name in args.iter().skip(1) {
        removed += i64::from(keys.get(name).is_some());
        // A key that has ended goes as well, and does not count.
        keys.remove(name);
    }
    reply.integer(removed);
    Ok(())
}

/// EXISTS key [key ...], and TOUCH. A key that is named twice counts twice.
fn exists<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut count = 0;
    for name in args.iter().skip(1) {
        count += i64::from(view.look(name)?.is_some());
    }
    reply.integer(count);
    Ok(())
}

/// FLUSHALL [ASYNC | SYNC].
fn flushall<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    check_flush(args)?;
    let mut keys = apply.keys()?;
    keys.flush(None);
    reply.ok();
    Ok(())
}

/// FLUSHDB [ASYNC | SYNC].
fn flushdb<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    check_flush(args)?;
    let mut keys = apply.keys()?;
    keys.flush(Some(keys.keyspace));
    reply.ok();
    Ok(())
}

/// ASYNC and SYNC make no difference here.
fn check_flush(args: &Args<'_>) -> Result<(), &'static str> {
    let known = |option: &[u8]| {
        option.eq_ignore_ascii_case(b"ASYNC") || option.eq_ignore_ascii_case(b"SYNC")
    };
    match (args.get(1), args.len()) {
        (None, _) => Ok(()),
        (Some(option), 2) if known(option) => Ok(()),
        _ => Err(texts::SYNTAX),
    }
}

/// RENAME key newkey.
fn rename<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    move_key(args, &mut apply.keys()?)?;
    reply.ok();
    Ok(())
}

/// RENAMENX key newkey.
fn renamenx<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    let taken = keys.get(args.at(1)).is_some() && keys.get(args.at(2)).is_some();
    if !taken {
        move_key(args, &mut keys)?;
    }
    reply.integer((!taken).into());
    Ok(())
}

fn move_key(args: &Args<'_>, keys: &mut Keys<'_>) -> Result<(), &'static str> {
    let from = keys.key(args.at(1));
    let to = keys.key(args.at(2));
    if keys.get_at(from).is_none() {
        return Err(texts::NO_SUCH_KEY);
    }
    if from != to {
        duplicate(from, to, keys);
        keys.store.remove(from, keys.applying.version);
        keys.note(EventClass::Generic, "rename_from", from);
        keys.note(EventClass::Generic, "rename_to", to);
    }
    Ok(())
}

/// TYPE key.
fn type_of<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let value = view.look(args.at(1))?;
    reply.simple(value.map_or("none", |value| value.content.value_type().name()));
    Ok(())
}
