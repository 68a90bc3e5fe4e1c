//! SCRIPT: the texts that EVALSHA runs. Each partition keeps all of them, in a hidden keyspace. So
//! the log decides whether a text is known, and snapshots and digests cover it.
//!
//! The first byte of a key says what it holds: see [`Shelf`]. The rest is a SHA-1 or a name.

use alloc::vec::Vec;

use crate::command::connection::{container, help};
use crate::command::run::{Apply, Done, Keys, Run, View};
use crate::command::scope::{Merge, Scope};
use crate::command::scripts::interpreter::{Source, compile};
use crate::command::scripts::row;
use crate::command::spec::category::SCRIPTING;
use crate::command::spec::flag::{ALLOW_BUSY, NOSCRIPT, STALE};
use crate::command::spec::{Argument, Spec};
use crate::ids::{Key, Keyspace};
use crate::resp::{Args, Reply};
use crate::store::{INDEXES, Store, Text, Value, Version};

/// Bytes of a script or a library. A turn compiles it.
pub(crate) const MAX_TEXT: usize = 1 << 20;
pub(super) const TOO_LONG: &str = "ERR a script or a library has at most 1 MB";
/// Bytes of all texts, with [`KEY_BYTES`] for each. A resharding copies them while clients wait.
pub(super) const MAX_BYTES: usize = 16 << 20;
pub(super) const KEY_BYTES: usize = 1 << 10;
pub(super) const FULL: &str =
    "ERR all scripts and libraries together have at most 16 MB: remove some with SCRIPT FLUSH";
/// One script, or all libraries, may take this many times the size of a cache.
const OVERSIZE: usize = 4;
const NO_MEMORY: &str = "OOM every partition keeps a copy of each script and library, and \
                         'maxmemory' has no room for these copies";
/// Texts of EVAL that are kept, as in Redis.
const MAX_CACHED: usize = 500;

pub(crate) const NOT_BUSY: &str = "NOTBUSY No scripts in execution right now.";
pub(crate) const UNKILLABLE: &str = "UNKILLABLE The script is in the log, and all replicas run it. \
                                     It ends by itself at the limit of steps.";

pub(super) const EVERY: &[&str] = &["request_policy:all_shards", "response_policy:all_succeeded"];
pub(super) const ANY: &[&str] = &["request_policy:all_shards", "response_policy:one_succeeded"];
pub(super) const WHEN: &[Argument] = &[Argument::one_of(
    "flush-type",
    &[Argument::word("async", "ASYNC"), Argument::word("sync", "SYNC")],
)
.optional()];
const COMPILES: &str = "O(N) where N is the length of the script.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    container("script").docs("scripting", "2.6.0", "Manages scripts.", "Depends on subcommand."),
    row("script|cache", 3, Run::Write(cache), NOSCRIPT | STALE)
        .scope(Scope::EveryWrite(Merge::FirstFound))
        .docs("scripting", "0.2.0", "Keeps a script until newer ones replace it.", COMPILES)
        .arguments(&[Argument::string("script")]),
    row("script|exists", -3, Run::Read(exists), NOSCRIPT)
        .scope(Scope::EveryRead(Merge::AllHave))
        .tips(&["request_policy:all_shards", "response_policy:agg_logical_and"])
        .docs("scripting", "2.6.0", "Tells which scripts are known.", "O(1) for each script.")
        .arguments(&[Argument::string("sha1").multiple()]),
    row("script|flush", -2, Run::Write(flush), NOSCRIPT)
        .scope(Scope::EveryWrite(Merge::AllOk))
        .tips(EVERY)
        .docs("scripting", "2.6.0", "Forgets all scripts.", "O(N) where N is their number.")
        .arguments(WHEN),
    help("script|help", "scripting", "5.0.0").categories(SCRIPTING),
    row("script|kill", 2, Run::Read(kill), NOSCRIPT | ALLOW_BUSY)
        .scope(Scope::EveryRead(Merge::AnyOk))
        .tips(ANY)
        .docs("scripting", "2.6.0", "Ends the running scripts that have not written.", "O(1)"),
    row("script|load", 3, Run::Write(load), NOSCRIPT | STALE)
        .scope(Scope::EveryWrite(Merge::FirstFound))
        .tips(EVERY)
        .docs("scripting", "2.6.0", "Keeps a script, and returns its SHA-1.", COMPILES)
        .arguments(&[Argument::string("script")]),
];

/// The SHA-1 of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sha(pub(crate) [u8; 20]);

impl Sha {
    /// Its length in hexadecimal digits.
    pub(super) const DIGITS: usize = 40;

    pub(crate) fn of(text: &[u8]) -> Self {
        Self(sha1_smol::Sha1::from(text).digest().bytes())
    }

    /// Reads its digits, in any case.
    pub(super) fn parse(digits: &[u8]) -> Option<Self> {
        let digits = <&[u8; Self::DIGITS]>::try_from(digits).ok()?;
        let mut bytes = [0; 20];
        for (byte, pair) in bytes.iter_mut().zip(digits.as_chunks::<2>().0) {
            let [high, low] = pair.map(|digit| (digit & 15) + 9 * (digit >> 6));
            *byte = high << 4 | low;
        }
        // Without an early exit, the compiler checks many digits at once.
        digits
            .iter()
            .fold(true, |all, digit| all & digit.is_ascii_hexdigit())
            .then_some(Self(bytes))
    }

    pub(super) fn digits(self) -> [u8; Self::DIGITS] {
        let half = |at: usize| self.0[at / 2] >> (4 - at % 2 * 4) & 15;
        core::array::from_fn(|at| b"0123456789abcdef"[usize::from(half(at))])
    }
}

/// The kinds of keys in the hidden keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) enum Shelf {
    /// A text of SCRIPT LOAD, by its SHA-1.
    Loaded = 0,
    /// A text of EVAL, by its SHA-1. The oldest ones make room for new texts.
    Cached = 1,
    /// The code of a library, by its name.
    Library = 2,
    /// The description of a function, by its name in lower case.
    Function = 3,
    /// The nodes through which a change of libraries has come, by the SHA-1 of its arguments.
    Repeated = 4,
}

impl Shelf {
    pub(in crate::command) fn get<'s>(self, name: &[u8], store: &'s Store) -> Option<Text<'s>> {
        self.with_key(name, |key| store.get(key))?.text().ok()
    }

    pub(super) fn set(self, name: &[u8], value: &[u8], keys: &mut Keys<'_>) {
        self.with_key(name, |key| keys.store.set(key, value, None, keys.applying.version));
    }

    pub(super) fn remove(self, name: &[u8], keys: &mut Keys<'_>) -> bool {
        self.with_key(name, |key| keys.store.remove(key, keys.applying.version))
    }

    pub(super) fn clear(self, keys: &mut Keys<'_>) {
        for name in self.names(keys.store) {
            self.remove(&name, keys);
        }
    }

    /// Appends the records of a name, for another store.
    pub(super) fn export(self, name: &[u8], store: &Store, out: &mut Vec<u8>) {
        self.with_key(name, |key| store.export_whole(key, out));
    }

    /// All names, in order.
    pub(in crate::command) fn names(self, store: &Store) -> Vec<Vec<u8>> {
        let mut names = Vec::new();
        self.each(store, |name, _| names.push(name.to_vec()));
        names.sort_unstable();
        names
    }

    pub(super) fn each(self, store: &Store, mut visit: impl FnMut(&[u8], Value<'_>)) {
        store.scan(Keyspace::SCRIPTS, 0, usize::MAX, &mut |key, value| {
            if let Some(name) = key.strip_prefix(&[self as u8]) {
                visit(name, value);
            }
        });
    }

    fn with_key<R>(self, name: &[u8], run: impl FnOnce(Key<'_>) -> R) -> R {
        run(Key { keyspace: Keyspace::SCRIPTS, name: &[&[self as u8], name].concat() })
    }
}

/// The text of a script, if the partition has it.
pub(super) fn text_of(sha: Sha, store: &Store) -> Option<Text<'_>> {
    Shelf::Loaded.get(&sha.0, store).or_else(|| Shelf::Cached.get(&sha.0, store))
}

/// Whether a partition has the text of a script.
pub(crate) fn keeps_script(sha: Sha, store: &Store) -> bool {
    text_of(sha, store).is_some()
}

/// Removes all scripts and functions.
pub(in crate::command) fn clear_scripts(store: &mut Store, version: Version) {
    let mut names = Vec::new();
    store.scan(Keyspace::SCRIPTS, 0, usize::MAX, &mut |name, _| names.push(name.to_vec()));
    for name in names.iter().filter(|name| *name != INDEXES.name) {
        store.remove(Key { keyspace: Keyspace::SCRIPTS, name }, version);
    }
}

/// Removes the oldest scripts until `values` more values of `bytes` in all fit on a shelf. Changes
/// nothing if they cannot fit. Each kind of script has its own cache, so that a flood of EVAL
/// displaces no loaded script.
pub(super) fn make_room(
    shelf: Shelf,
    values: usize,
    bytes: usize,
    keys: &mut Keys<'_>,
) -> Result<(), &'static str> {
    let new = bytes + values * KEY_BYTES;
    let seen = keys.store.len(Keyspace::SCRIPTS) as usize;
    keys.applying.visited.update(|visited| visited + seen / 16);
    let Some(cache_bytes) = keys.store.retention().map(|bytes| bytes as usize) else {
        return make_room_among_cached(new, keys);
    };
    let mut total = new;
    for kept in [Shelf::Library, Shelf::Function] {
        kept.each(keys.store, |_, value| total += value.content.bytes() + KEY_BYTES);
    }
    if total > MAX_BYTES {
        return Err(FULL);
    }
    if (if shelf == Shelf::Library { total } else { new }) > cache_bytes.saturating_mul(OVERSIZE) {
        return Err(NO_MEMORY);
    }
    for (cache, max) in [(Shelf::Loaded, usize::MAX), (Shelf::Cached, MAX_CACHED)] {
        let mut used = if cache == shelf { new } else { 0 };
        let mut texts = Vec::new();
        cache.each(keys.store, |name, value| {
            texts.push((value.version, name.to_vec(), value.content.bytes() + KEY_BYTES));
        });
        texts.sort_unstable();
        for (newer, (_, name, size)) in texts.iter().rev().enumerate() {
            // The newest text of a cache may exceed it.
            if (used > 0 && used + size > cache_bytes) || total + size > MAX_BYTES || newer >= max {
                cache.remove(name, keys);
            } else {
                used += size;
                total += size;
            }
        }
    }
    Ok(())
}

/// The rule of a log without [`Store::retention`]: only texts of EVAL make room for `new` bytes.
fn make_room_among_cached(new: usize, keys: &mut Keys<'_>) -> Result<(), &'static str> {
    let mut used = new;
    let mut cached = Vec::new();
    keys.store.scan(Keyspace::SCRIPTS, 0, usize::MAX, &mut |key, value| {
        let size = value.content.bytes() + KEY_BYTES;
        match key.strip_prefix(&[Shelf::Cached as u8]) {
            Some(name) => cached.push((value.version, name.to_vec(), size)),
            None => used += size,
        }
    });
    if used > MAX_BYTES {
        return Err(FULL);
    }
    cached.sort_unstable();
    for (newer, (_, name, size)) in cached.iter().rev().enumerate() {
        used += size;
        if used > MAX_BYTES || newer >= MAX_CACHED {
            Shelf::Cached.remove(name, keys);
        }
    }
    Ok(())
}

/// Checks the option of SCRIPT FLUSH and FUNCTION FLUSH.
pub(super) fn is_flush(args: &Args<'_>) -> bool {
    let is_known = |word: &[u8]| [&b"sync"[..], b"async"].contains(&&*word.to_ascii_lowercase());
    args.len() <= 3 && args.get(2).is_none_or(is_known)
}

/// SCRIPT CACHE script. An engine sends it for EVAL, so that EVALSHA works in all partitions.
fn cache<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    keep(Shelf::Cached, args.at(2), apply, reply)
}

/// SCRIPT LOAD script.
fn load<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    keep(Shelf::Loaded, args.at(2), apply, reply)
}

fn keep(shelf: Shelf, text: &[u8], apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'static> {
    if text.len() > MAX_TEXT {
        return Err(TOO_LONG.into());
    }
    let mut keys = apply.keys()?;
    let sha = Sha::of(text);
    let is_bounded_load = shelf == Shelf::Loaded && keys.store.retention().is_some();
    if Shelf::Loaded.get(&sha.0, keys.store).is_none() {
        if !Shelf::Cached.remove(&sha.0, &mut keys) {
            keys.applying.visited.update(|visited| visited + text.len() / 128);
            if let Err(complaint) = compile(Source::Script, text) {
                reply.error_bytes(&[&complaint]);
                return Ok(());
            }
            make_room(shelf, 1, text.len(), &mut keys)?;
        } else if is_bounded_load {
            make_room(shelf, 1, text.len(), &mut keys)?;
        }
        shelf.set(&sha.0, text, &mut keys);
    } else if is_bounded_load {
        // It becomes the newest. Another text with the same SHA-1 does not replace it.
        let known = text_of(sha, keys.store).expect("it is loaded").to_vec();
        shelf.set(&sha.0, &known, &mut keys);
    }
    reply.bulk(&sha.digits());
    Ok(())
}

/// SCRIPT EXISTS sha1 [sha1 ...].
fn exists<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    reply.array(args.len() - 2);
    for digits in args.iter().skip(2) {
        reply.count(Sha::parse(digits).is_some_and(|sha| keeps_script(sha, view.store)).into());
    }
    Ok(())
}

/// SCRIPT FLUSH [ASYNC | SYNC].
fn flush<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if !is_flush(args) {
        return Err("ERR SCRIPT FLUSH only support SYNC|ASYNC option".into());
    }
    let mut keys = apply.keys()?;
    Shelf::Loaded.clear(&mut keys);
    Shelf::Cached.clear(&mut keys);
    reply.ok();
    Ok(())
}

/// SCRIPT KILL and FUNCTION KILL where no script runs. Otherwise the replica answers.
pub(super) fn kill<'a>(_: &Args<'a>, _: &View<'_>, _: &mut Reply<'_>) -> Done<'a> {
    Err(NOT_BUSY.into())
}
