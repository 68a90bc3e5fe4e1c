//! FUNCTION: libraries, and the functions that they register. Each partition keeps all of them,
//! beside the texts of scripts.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_short};
use crate::command::connection::{container, help};
use crate::command::edition::Edition;
use crate::command::glob;
use crate::command::run::{Apply, Done, Keys, Run, Stop, View};
use crate::command::scope::{Merge, Scope};
use crate::command::scripts::registration::{MAX_STEPS, Registration, functions_of};
use crate::command::scripts::shebang::{self, Complaint, Flags};
use crate::command::scripts::texts::{
    ANY, EVERY, FULL, KEY_BYTES, MAX_BYTES, MAX_TEXT, Sha, Shelf, TOO_LONG, WHEN, is_flush, kill,
    make_room,
};
use crate::command::scripts::{STEPS_AN_ITEM, row};
use crate::command::spec::category::SCRIPTING;
use crate::command::spec::flag::{ALLOW_BUSY, DENYOOM, NOSCRIPT, WRITE};
use crate::command::spec::{Argument, Spec};
use crate::rdb;
use crate::resp::{Args, Reply};
use crate::store::{Store, Text};

const TOO_MANY_FOR_FLUSH: &str =
    "ERR unknown subcommand or wrong number of arguments for 'flush'. Try FUNCTION HELP.";
const TOO_MANY_FOR_RESTORE: &str =
    "ERR unknown subcommand or wrong number of arguments for 'restore'. Try FUNCTION HELP.";
const WRONG_POLICY: &str =
    "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.";
const ALL: &str = "O(N) where N is the number of functions.";

const fn change(
    name: &'static str,
    arity: i8,
    run: Run,
    flags: u32,
    summary: &'static str,
) -> Spec {
    row(name, arity, run, NOSCRIPT | WRITE | flags)
        .scope(Scope::EveryWrite(Merge::FirstFound))
        .tips(EVERY)
        .docs("scripting", "7.0.0", summary, ALL)
}

/// All partitions have the same libraries, so the first one answers, as for users.
const fn look(name: &'static str, arity: i8, run: Run, summary: &'static str) -> Spec {
    row(name, arity, run, NOSCRIPT).scope(Scope::ReadUsers).docs("scripting", "7.0.0", summary, ALL)
}

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    container("function").docs(
        "scripting",
        "7.0.0",
        "Manages functions.",
        "Depends on subcommand.",
    ),
    change("function|delete", 3, Run::Write(delete), 0, "Removes a library.")
        .arguments(&[Argument::string("library-name")]),
    look("function|dump", 2, Run::Read(dump), "Returns all libraries, for FUNCTION RESTORE."),
    change("function|flush", -2, Run::Write(flush), 0, "Removes all libraries.").arguments(WHEN),
    help("function|help", "scripting", "7.0.0").categories(SCRIPTING),
    row("function|kill", 2, Run::Read(kill), NOSCRIPT | ALLOW_BUSY)
        .scope(Scope::EveryRead(Merge::AnyOk))
        .tips(ANY)
        .docs("scripting", "7.0.0", "Ends the running functions that have not written.", "O(1)"),
    look("function|list", -2, Run::Read(list), "Describes the libraries.")
        .tips(&["nondeterministic_output_order"])
        .arguments(&[
            Argument::string("library-name-pattern").after("LIBRARYNAME").optional(),
            Argument::word("withcode", "WITHCODE").optional(),
        ]),
    change("function|load", -3, Run::Write(load), DENYOOM, "Adds a library.").revised().arguments(
        &[Argument::word("replace", "REPLACE").optional(), Argument::string("function-code")],
    ),
    change("function|restore", -3, Run::Write(restore), DENYOOM, "Adds the libraries of a dump.")
        .revised()
        .arguments(&[
            Argument::string("serialized-value"),
            Argument::one_of(
                "policy",
                &[
                    Argument::word("flush", "FLUSH"),
                    Argument::word("append", "APPEND"),
                    Argument::word("replace", "REPLACE"),
                ],
            )
            .optional(),
        ]),
    look("function|stats", 2, Run::Read(stats), "Counts libraries and functions.").tips(&[
        "nondeterministic_output",
        "request_policy:all_shards",
        "response_policy:special",
    ]),
];

/// A function as a partition keeps it: `sha | flags u8 | library | name | description, if any`.
#[derive(Debug)]
pub(super) struct Described {
    /// The SHA-1 of the code of its library.
    pub(super) sha: Sha,
    pub(super) flags: Flags,
    pub(super) library: Vec<u8>,
    pub(super) name: Vec<u8>,
    description: Option<Vec<u8>>,
}

impl Described {
    /// The function of this name, in any case.
    pub(super) fn find(name: &[u8], store: &Store) -> Option<Self> {
        Self::decode(&Shelf::Function.get(&name.to_ascii_lowercase(), store)?.to_vec()).ok()
    }

    fn all(store: &Store) -> Vec<Self> {
        Shelf::Function.names(store).iter().filter_map(|name| Self::find(name, store)).collect()
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = [&self.sha.0[..], &[self.flags.0]].concat();
        for string in [&self.library, &self.name].into_iter().chain(&self.description) {
            put_short(&mut bytes, string);
        }
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        Ok(Self {
            sha: Sha(reader.take(20)?.try_into().map_err(|_| Malformed)?),
            flags: Flags(reader.u8()?),
            library: reader.short()?.to_vec(),
            name: reader.short()?.to_vec(),
            description: reader.short().ok().map(<[u8]>::to_vec),
        })
    }

    fn put(&self, reply: &mut Reply<'_>) {
        reply.map(3);
        reply.bulk(b"name");
        reply.bulk(&self.name);
        reply.bulk(b"description");
        match &self.description {
            Some(description) => reply.bulk(description),
            None => reply.null(),
        }
        reply.bulk(b"flags");
        reply.set(self.flags.names().count());
        self.flags.names().for_each(|name| reply.simple(name));
    }
}

/// What happens to the libraries that a partition has when it gets new ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Policy {
    /// They stay, and none may have the name of a new one.
    Append,
    /// Those with the name of a new one go.
    Replace,
    /// All go.
    Flush,
}

/// FUNCTION DELETE, LOAD or RESTORE, with its arguments read.
#[derive(Debug)]
pub(super) struct Change<'a>(Subject<'a>);

#[derive(Debug)]
enum Subject<'a> {
    Delete(&'a [u8]),
    Load(&'a [u8], Policy),
    Restore(Vec<Vec<u8>>, Policy),
}

impl<'a> Change<'a> {
    pub(super) fn of_delete(args: &Args<'a>) -> Self {
        Self(Subject::Delete(args.at(2)))
    }

    pub(super) fn of_load(args: &Args<'a>) -> Result<Self, Stop<'a>> {
        let code = args.at(args.len() - 1);
        let mut options = args.iter().take(args.len() - 1).skip(2);
        if let Some(option) = options.find(|option| !option.eq_ignore_ascii_case(b"replace")) {
            return Err(Stop::ErrorAt("ERR Unknown option given: ", option));
        }
        if code.len() > MAX_TEXT {
            return Err(TOO_LONG.into());
        }
        Ok(Self(Subject::Load(code, if args.len() > 3 { Policy::Replace } else { Policy::Append })))
    }

    pub(super) fn of_restore(args: &Args<'a>) -> Result<Self, Stop<'a>> {
        let policy = match args.get(3).map(<[u8]>::to_ascii_lowercase).as_deref() {
            _ if args.len() > 4 => return Err(TOO_MANY_FOR_RESTORE.into()),
            None | Some(b"append") => Policy::Append,
            Some(b"replace") => Policy::Replace,
            Some(b"flush") => Policy::Flush,
            Some(_) => return Err(WRONG_POLICY.into()),
        };
        let codes = rdb::libraries(args.at(2), MAX_BYTES);
        let codes = codes.map_err(|_| "ERR DUMP payload version or checksum are wrong")?;
        Ok(Self(Subject::Restore(codes, policy)))
    }

    /// Changes the libraries, or nothing.
    pub(super) fn make(&self, keys: &mut Keys<'_>) -> Result<(), Complaint> {
        match &self.0 {
            Subject::Delete(name) => {
                Shelf::Library.get(name, keys.store).ok_or("ERR Library not found")?;
                remove(|library| library == *name, keys);
                Ok(())
            }
            Subject::Load(code, policy) => add(&[*code], *policy, b"'", keys),
            Subject::Restore(codes, policy) => {
                add(&codes.iter().map(Vec::as_slice).collect::<Vec<_>>(), *policy, b"", keys)
            }
        }
    }

    /// Whether the libraries that it names are as it would leave them.
    pub(super) fn is_in_effect(&self, store: &Store) -> bool {
        let is_kept = |code: &[u8]| {
            let name = shebang::of_library(code, Edition::Current).ok();
            let kept = name.and_then(|(name, _)| Shelf::Library.get(name, store));
            kept.is_some_and(|kept| kept.to_vec() == code)
        };
        match &self.0 {
            Subject::Delete(name) => Shelf::Library.get(name, store).is_none(),
            Subject::Load(code, _) => is_kept(code),
            Subject::Restore(codes, _) => codes.iter().all(|code| is_kept(code)),
        }
    }

    pub(super) fn reply(&self, outcome: Result<(), Complaint>, reply: &mut Reply<'_>) {
        let name = outcome.and_then(|()| match self.0 {
            Subject::Load(code, _) => shebang::of_library(code, Edition::Current).map(Some),
            Subject::Delete(_) | Subject::Restore(..) => Ok(None),
        });
        match name {
            Ok(Some((name, _))) => reply.bulk(name),
            Ok(None) => reply.ok(),
            Err(complaint) => reply.error_bytes(&[&complaint]),
        }
    }

    fn run(&self, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
        self.reply(self.make(&mut apply.keys()?), reply);
        Ok(())
    }
}

/// Adds all of these libraries, or none. An error puts a name between two `quote`s.
fn add(
    codes: &[&[u8]],
    policy: Policy,
    quote: &[u8],
    keys: &mut Keys<'_>,
) -> Result<(), Complaint> {
    if codes.iter().map(|code| code.len() + 2 * KEY_BYTES).sum::<usize>() > MAX_BYTES {
        return Err(FULL.into());
    }
    let mut libraries = Vec::new();
    let mut functions = Vec::new();
    let mut left = MAX_STEPS;
    for code in codes {
        let (library, _) = shebang::of_library(code, keys.spec.edition)?;
        let sha = Sha::of(code);
        let is_kept = policy == Policy::Append && Shelf::Library.get(library, keys.store).is_some();
        if is_kept || libraries.contains(&library) {
            return Err([b"ERR Library ", quote, library, quote, b" already exists"].concat());
        }
        let (registered, steps) = functions_of(code, left)?;
        left = left.saturating_sub(steps);
        let items = code.len() / 128 + (steps / STEPS_AN_ITEM) as usize;
        keys.applying.visited.update(|visited| visited + items);
        libraries.push(library);
        functions.extend(registered.into_iter().map(|registration| {
            let Registration { name, description, flags, .. } = registration;
            Described { sha, flags, library: library.to_vec(), name, description }
        }));
    }
    let goes = |library: &[u8]| policy == Policy::Flush || libraries.contains(&library);
    let mut names = BTreeSet::new();
    for Described { name, .. } in &functions {
        let is_kept = Described::find(name, keys.store).is_some_and(|old| !goes(&old.library));
        if is_kept || !names.insert(name.to_ascii_lowercase()) {
            return Err([b"ERR Function ", &name[..], b" already exists"].concat());
        }
    }
    let encoded: Vec<Vec<u8>> = functions.iter().map(Described::encode).collect();
    let bytes = codes.iter().map(|code| code.len()).chain(encoded.iter().map(Vec::len)).sum();
    make_room(Shelf::Library, codes.len() + encoded.len(), bytes, keys)?;
    remove(goes, keys);
    for (library, code) in libraries.iter().zip(codes) {
        Shelf::Library.set(library, code, keys);
    }
    for (function, bytes) in functions.iter().zip(&encoded) {
        Shelf::Function.set(&function.name.to_ascii_lowercase(), bytes, keys);
    }
    Ok(())
}

/// Removes the libraries that `goes` chooses, with their functions.
fn remove(goes: impl Fn(&[u8]) -> bool, keys: &mut Keys<'_>) {
    for function in Described::all(keys.store).iter().filter(|it| goes(&it.library)) {
        Shelf::Function.remove(&function.name.to_ascii_lowercase(), keys);
        Shelf::Library.remove(&function.library, keys);
    }
}

/// FUNCTION DELETE library-name.
fn delete<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Change::of_delete(args).run(apply, reply)
}

/// FUNCTION DUMP.
fn dump<'a>(_: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let names = Shelf::Library.names(view.store);
    let codes = names.iter().filter_map(|name| Shelf::Library.get(name, view.store));
    let codes: Vec<Vec<u8>> = codes.map(Text::to_vec).collect();
    reply.bulk_with(|out| rdb::put_libraries(out, codes.iter().map(Vec::as_slice)));
    Ok(())
}

/// FUNCTION FLUSH [ASYNC | SYNC].
fn flush<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if args.len() > 3 {
        return Err(TOO_MANY_FOR_FLUSH.into());
    }
    if !is_flush(args) {
        return Err("ERR FUNCTION FLUSH only supports SYNC|ASYNC option".into());
    }
    remove(|_| true, &mut apply.keys()?);
    reply.ok();
    Ok(())
}

/// FUNCTION LIST [LIBRARYNAME library-name-pattern] [WITHCODE].
fn list<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut words = args.iter().skip(2);
    let mut pattern = None;
    let mut with_code = false;
    while let Some(word) = words.next() {
        if !with_code && word.eq_ignore_ascii_case(b"withcode") {
            with_code = true;
        } else if pattern.is_none() && word.eq_ignore_ascii_case(b"libraryname") {
            pattern = Some(words.next().ok_or("ERR library name argument was not given")?);
        } else {
            return Err(Stop::ErrorAt("ERR Unknown argument ", word));
        }
    }
    let mut names = Shelf::Library.names(view.store);
    let functions = Described::all(view.store);
    names.retain(|name| pattern.is_none_or(|pattern| glob::matches(pattern, name, true)));
    reply.array(names.len());
    for name in &names {
        reply.map(3 + usize::from(with_code));
        for word in [b"library_name", &name[..], b"engine", b"LUA", b"functions"] {
            reply.bulk(word);
        }
        let own = functions.iter().filter(|function| function.library == *name);
        reply.array(own.clone().count());
        own.for_each(|function| function.put(reply));
        if let Some(code) = Shelf::Library.get(name, view.store).filter(|_| with_code) {
            reply.bulk(b"library_code");
            reply.bulk_chunks(code.len(), code.chunks());
        }
    }
    Ok(())
}

/// FUNCTION LOAD [REPLACE] function-code.
fn load<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Change::of_load(args)?.run(apply, reply)
}

/// FUNCTION RESTORE serialized-value [FLUSH | APPEND | REPLACE].
fn restore<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Change::of_restore(args)?.run(apply, reply)
}

/// FUNCTION STATS. A read waits for the running script of its partition, so it never sees one.
fn stats<'a>(_: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    reply.map(2);
    reply.bulk(b"running_script");
    reply.null();
    reply.bulk(b"engines");
    reply.map(1);
    reply.bulk(b"LUA");
    reply.map(2);
    for (name, shelf) in [("libraries_count", Shelf::Library), ("functions_count", Shelf::Function)]
    {
        reply.bulk(name.as_bytes());
        reply.count(shelf.names(view.store).len() as u64);
    }
    Ok(())
}
