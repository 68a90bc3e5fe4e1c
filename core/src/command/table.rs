//! The command table, made by the compiler from the rows of all families, and the ways into it.

#[cfg(test)]
mod tests;

use crate::command::connection::{
    about, acl, backup, client, cluster, config, hello, info, introspect, multi, sentinel, server,
    slowlog, spikes,
};
use crate::command::edition::{Edition, Revision};
use crate::command::run::Run;
use crate::command::scripts;
use crate::command::spec::Spec;
use crate::command::types::json;
use crate::command::types::sorted_sets::{combine, geo, members, pop, range};
use crate::command::types::streams;
use crate::command::types::{bitmaps, comparisons, field_values, hyperloglog};
use crate::command::types::{
    field_expiry, hashes, lists, numbers, set_operations, sets, strings, substrings,
};
use crate::command::{
    blocking, changes, channels, expiry, inspect, keys, ring, scan, shared_settings, sort,
    transaction, users,
};
use crate::command::{dump, key_range, keyspaces, restore, search};
use crate::resp::{Args, Reply};

/// The rows of all families, each family sorted by name. A new file of commands is added here.
const FAMILIES: &[&[Spec]] = &[
    about::ROWS,
    acl::ROWS,
    backup::ROWS,
    bitmaps::ROWS,
    blocking::ROWS,
    changes::ROWS,
    channels::ROWS,
    client::ROWS,
    cluster::ROWS,
    comparisons::ROWS,
    config::ROWS,
    dump::ROWS,
    expiry::ROWS,
    field_expiry::ROWS,
    field_values::ROWS,
    hashes::ROWS,
    hello::ROWS,
    hyperloglog::ROWS,
    info::ROWS,
    inspect::ROWS,
    introspect::ROWS,
    json::facts::ROWS,
    json::get::ROWS,
    json::set::ROWS,
    json::update::ROWS,
    key_range::ROWS,
    keys::ROWS,
    keyspaces::ROWS,
    lists::ROWS,
    multi::ROWS,
    numbers::ROWS,
    restore::ROWS,
    ring::ROWS,
    scan::ROWS,
    search::ROWS,
    sentinel::ROWS,
    scripts::ROWS,
    scripts::functions::ROWS,
    scripts::texts::ROWS,
    server::ROWS,
    set_operations::ROWS,
    sets::ROWS,
    shared_settings::ROWS,
    combine::ROWS,
    geo::ROWS,
    members::ROWS,
    pop::ROWS,
    range::ROWS,
    slowlog::ROWS,
    sort::ROWS,
    spikes::ROWS,
    streams::entries::ROWS,
    streams::groups::ROWS,
    streams::info::ROWS,
    streams::pending::ROWS,
    streams::read::ROWS,
    streams::references::ROWS,
    streams::release::ROWS,
    strings::ROWS,
    substrings::ROWS,
    transaction::ROWS,
    users::ROWS,
];

/// A command or a subcommand: its position in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CommandId(u16);

impl CommandId {
    /// The number of commands and subcommands.
    pub const COUNT: usize = {
        let mut count = 0;
        let mut family = 0;
        while family < FAMILIES.len() {
            count += FAMILIES[family].len();
            family += 1;
        }
        count
    };

    /// An upper bound of [`CommandId::COUNT`], for types.
    pub(super) const MAX: usize = 1024;

    pub(super) const FIRST: Self = Self(0);

    /// The command of this name, in lower case. Panics without one, so it belongs into a constant.
    pub const fn named(name: &str) -> Self {
        let mut at = 0;
        while at < TABLE.len() {
            if !is_before(TABLE[at].name, name) {
                assert!(!is_before(name, TABLE[at].name), "no command has this name");
                return TABLE[at].id;
            }
            at += 1;
        }
        panic!("no command has this name")
    }

    /// Its row.
    pub(crate) const fn spec(self) -> &'static Spec {
        &TABLE[self.at()]
    }

    /// The position, to index arrays of [`CommandId::COUNT`] elements.
    #[inline]
    pub const fn at(self) -> usize {
        self.0 as usize
    }
}

/// All rows by name. Subcommands follow their container.
static TABLE: [Spec; CommandId::COUNT] = {
    let mut table = [FAMILIES[0][0]; CommandId::COUNT];
    let mut taken = [0; FAMILIES.len()];
    let mut at = 0;
    let mut container = 0;
    let mut revised = 0;
    while at < table.len() {
        let mut first = FAMILIES.len();
        let mut family = 0;
        while family < FAMILIES.len() {
            let rows = FAMILIES[family];
            let next = taken[family];
            if next < rows.len()
                && (first == FAMILIES.len()
                    || is_before(rows[next].name, FAMILIES[first][taken[first]].name))
            {
                first = family;
            }
            family += 1;
        }
        let row = FAMILIES[first][taken[first]];
        taken[first] += 1;
        assert!(
            at == 0 || is_before(table[at - 1].name, row.name),
            "the rows of a family are sorted by name, and every name is there once"
        );
        let id = CommandId(at as u16);
        let code = code_of(row.name);
        table[at] = Spec { id, code, is_plain: row.looks_plain(), ..row };
        if let Some(revision) = &mut table[at].revision {
            revision.earlier = revised;
            revised = revised + 1;
            table[at].code = !code;
        }
        if is_subcommand(row.name) {
            table[container].subcommands += 1;
        } else {
            container = at;
        }
        at += 1;
    }
    assert!(table.len() <= CommandId::MAX, "arrays of types have room for all commands");
    table
};

/// The number of commands with two editions.
const REVISED: usize = {
    let mut count = 0;
    let mut at = 0;
    while at < TABLE.len() {
        count += TABLE[at].revision.is_some() as usize;
        at += 1;
    }
    count
};

/// Their earlier rows. These have the codes of their names, and the current rows the complements.
static EARLIER: [Spec; REVISED] = {
    let mut rows = [TABLE[0]; REVISED];
    let mut at = 0;
    while at < TABLE.len() {
        let row = TABLE[at];
        if let Some(revision) = row.revision {
            rows[revision.earlier as usize] =
                Spec { edition: Edition::Earlier, revision: None, code: !row.code, ..row };
        }
        at += 1;
    }
    rows
};

/// The earlier row of a revised command.
pub(super) fn earlier(revision: Revision) -> &'static Spec {
    &EARLIER[usize::from(revision.earlier)]
}

const fn rank(letter: u8) -> u8 {
    if letter == b'|' { 0 } else { letter }
}

/// Whether a name comes before another one. A `|` comes before any letter.
const fn is_before(one: &str, other: &str) -> bool {
    let one = one.as_bytes();
    let other = other.as_bytes();
    let mut at = 0;
    while at < one.len() && at < other.len() {
        if one[at] != other[at] {
            return rank(one[at]) < rank(other[at]);
        }
        at += 1;
    }
    one.len() < other.len()
}

const fn is_subcommand(name: &str) -> bool {
    let name = name.as_bytes();
    let mut at = 0;
    while at < name.len() {
        if name[at] == b'|' {
            return true;
        }
        at += 1;
    }
    false
}

/// All commands, without subcommands.
pub fn all() -> impl Iterator<Item = &'static Spec> + Clone {
    TABLE.iter().filter(|spec| !is_subcommand(spec.name))
}

/// All commands and subcommands.
pub fn every() -> impl Iterator<Item = &'static Spec> + Clone {
    TABLE.iter()
}

/// Places in an index: a power of two, and at least three times the commands, so that chains are
/// short.
const PLACES: usize = 2048;
const PLACE_BITS: u32 = PLACES.trailing_zeros();

/// The longest name in the index.
const LONGEST: usize = 24;

/// A name in a form that compares quickly: its first and its last letters, and its length.
#[derive(Clone, Copy, Debug)]
struct Packed {
    low: u64,
    high: u64,
    length: u8,
}

/// Upper and lower case differ in this bit alone. It makes no other byte a letter.
const FOLD: u64 = 0x2020_2020_2020_2020;

/// A name in any case; `None` if no command has such a length.
#[inline]
const fn pack(name: &[u8]) -> Option<Packed> {
    let length = name.len();
    let (low, high) = if length >= 8 {
        match (name.first_chunk(), name.last_chunk()) {
            (Some(first), Some(last)) if length <= LONGEST => {
                (u64::from_le_bytes(*first), u64::from_le_bytes(*last))
            }
            _ => return None,
        }
    } else if length >= 4 {
        match (name.first_chunk(), name.last_chunk()) {
            (Some(first), Some(last)) => {
                (u32::from_le_bytes(*first) as u64, u32::from_le_bytes(*last) as u64)
            }
            _ => return None,
        }
    } else if length >= 1 {
        let ends = name[0] as u64 | (name[length - 1] as u64) << 8;
        (ends, name[length / 2] as u64)
    } else {
        return None;
    };
    Some(Packed { low: low | FOLD, high: high | FOLD, length: length as u8 })
}

impl Packed {
    #[inline]
    const fn is(self, other: Self) -> bool {
        self.low == other.low && self.high == other.high && self.length == other.length
    }

    /// Where the search for it begins.
    #[inline]
    const fn place(self) -> usize {
        let folded = self.low ^ self.high.rotate_left(29) ^ self.length as u64;
        (folded.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> (64 - PLACE_BITS)) as usize
    }

    /// Whether no other name has the same packed form: it has all letters, and no other byte
    /// becomes one of them.
    const fn is_exact(name: &[u8]) -> bool {
        let mut at = 0;
        while at < name.len() {
            if !name[at].is_ascii_lowercase() {
                return false;
            }
            at += 1;
        }
        name.len() <= 16
    }
}

/// A place in [`INDEX`]. A length of 0 marks an empty one.
#[derive(Clone, Copy)]
struct Indexed {
    packed: Packed,
    exact: bool,
    id: CommandId,
}

/// Names and their rows: an open hash table made by the compiler.
static INDEX: [Indexed; PLACES] = {
    let empty = Packed { low: 0, high: 0, length: 0 };
    let mut index = [Indexed { packed: empty, exact: true, id: CommandId::FIRST }; PLACES];
    let mut at = 0;
    let mut count = 0;
    while at < TABLE.len() {
        let name = TABLE[at].name.as_bytes();
        if !is_subcommand(TABLE[at].name) {
            let packed = pack(name).expect("a command's name has at most 24 letters");
            let mut place = packed.place();
            while index[place].packed.length != 0 {
                place = (place + 1) % PLACES;
            }
            index[place] = Indexed { packed, exact: Packed::is_exact(name), id: TABLE[at].id };
            count += 1;
        }
        at += 1;
    }
    assert!(count * 3 <= PLACES, "chains stay short while two thirds are empty");
    index
};

/// The row of a command, by its name in any case.
#[inline]
pub fn lookup(name: &[u8]) -> Option<&'static Spec> {
    let packed = pack(name)?;
    let mut place = packed.place();
    loop {
        let there = &INDEX[place];
        if there.packed.is(packed) {
            let spec = &TABLE[there.id.at()];
            if there.exact || spec.name.as_bytes().eq_ignore_ascii_case(name) {
                return Some(spec);
            }
        }
        if there.packed.length == 0 {
            return None;
        }
        place = (place + 1) % PLACES;
    }
}

/// Stands for a name in the log: the FNV-1a hash of the name. New rows do not change it, as they
/// would change a position. So other versions can read the log.
pub(super) const fn code_of(name: &str) -> u32 {
    let name = name.as_bytes();
    let mut code = 0x811C_9DC5_u32;
    let mut at = 0;
    while at < name.len() {
        code = (code ^ name[at] as u32).wrapping_mul(0x0100_0193);
        at += 1;
    }
    code
}

/// The codes of all writes and their rows: an open hash table made by the compiler. No write has
/// the code 0.
static CODES: [(u32, CommandId); PLACES] = {
    let mut codes = [(0, CommandId::FIRST); PLACES];
    let mut at = 0;
    while at < TABLE.len() + REVISED {
        let Spec { code, id, run, .. } =
            if at < REVISED { EARLIER[at] } else { TABLE[at - REVISED] };
        if let Run::Write(_) = run {
            let mut place = code as usize % PLACES;
            while codes[place].0 != 0 {
                assert!(codes[place].0 != code, "two commands have the same code");
                place = (place + 1) % PLACES;
            }
            assert!(code != 0, "0 marks an empty place");
            codes[place] = (code, id);
        }
        at += 1;
    }
    codes
};

/// The row of a write, by its code.
#[inline]
pub(super) fn write_of(code: u32) -> Option<&'static Spec> {
    let mut place = code as usize % PLACES;
    loop {
        let (there, id) = CODES[place];
        if there == 0 {
            let unlisted =
                [&scripts::FUNCTION_VIA, &restore::RESTORE_MODULE, &restore::RESTORE_0_8];
            return unlisted.into_iter().find(|spec| spec.code == code);
        }
        if there == code {
            let spec = &TABLE[id.at()];
            return if spec.code == code { Some(spec) } else { spec.revision.map(earlier) };
        }
        place = (place + 1) % PLACES;
    }
}

impl Spec {
    /// The subcommands of a container; none of another command.
    #[inline]
    pub fn subcommands(&self) -> &'static [Self] {
        let first = self.id.at() + 1;
        &TABLE[first..first + usize::from(self.subcommands)]
    }
}

/// The row of a subcommand, by its own name in any case.
pub fn subcommand(container: &Spec, name: &[u8]) -> Option<&'static Spec> {
    container.subcommands().iter().find(|spec| {
        let (_, own) = spec.name.split_once('|').unwrap_or(("", spec.name));
        own.as_bytes().eq_ignore_ascii_case(name)
    })
}

/// Why a client's words are no command.
#[derive(Clone, Copy, Debug)]
pub enum Unresolved {
    /// No command has this name.
    Unknown,
    /// The container has no such subcommand.
    Subcommand(&'static Spec),
    /// The command takes another number of arguments.
    Arity(&'static Spec),
}

/// The row of a command: of its subcommand, if it is a container. The number of arguments fits the
/// row. `args` must not be empty.
#[inline(always)]
pub fn resolve(args: &Args<'_>) -> Result<&'static Spec, Unresolved> {
    let spec = args.get(0).and_then(lookup).ok_or(Unresolved::Unknown)?;
    let spec = match args.get(1) {
        Some(name) if spec.subcommands > 0 => {
            subcommand(spec, name).ok_or(Unresolved::Subcommand(spec))?
        }
        _ => spec,
    };
    if spec.accepts(args.len()) { Ok(spec) } else { Err(Unresolved::Arity(spec)) }
}

impl Unresolved {
    /// Replies with the error that Redis gives.
    pub fn put(self, args: &Args<'_>, reply: &mut Reply<'_>) {
        let name = |at| clip(args.get(at).unwrap_or_default(), 128);
        match self {
            Self::Unknown => unknown(args, reply),
            Self::Subcommand(container) => {
                let upper = container.name.to_ascii_uppercase();
                reply.error_bytes(&[
                    b"ERR unknown subcommand '",
                    name(1),
                    b"'. Try ",
                    upper.as_bytes(),
                    b" HELP.",
                ]);
            }
            Self::Arity(spec) => reply.error_bytes(&[
                b"ERR wrong number of arguments for '",
                spec.name.as_bytes(),
                b"' command",
            ]),
        }
    }
}

/// The first `max` bytes.
fn clip(bytes: &[u8], max: usize) -> &[u8] {
    &bytes[..bytes.len().min(max)]
}

fn unknown(args: &Args<'_>, reply: &mut Reply<'_>) {
    let mut text = b"ERR unknown command '".to_vec();
    text.extend_from_slice(clip(args.get(0).unwrap_or_default(), 128));
    text.extend_from_slice(b"', with args beginning with: ");
    let mut left = 128;
    for argument in args.iter().skip(1) {
        if left == 0 {
            break;
        }
        let shown = clip(argument, left);
        text.push(b'\'');
        text.extend_from_slice(shown);
        text.extend_from_slice(b"' ");
        left = left.saturating_sub(shown.len() + 3);
    }
    reply.error_bytes(&[&text]);
}
