//! JSON documents. `README.md` beside this file has their design.

pub(in crate::command) mod facts;
mod fault;
mod first_error;
pub(in crate::command) mod get;
pub(in crate::command) mod set;
mod target;
pub(in crate::command) mod update;
mod work;

pub(in crate::command) use fault::Fault;
pub(in crate::command) use first_error::FirstError;

use crate::bytes::Malformed;
use crate::command::cost::Growth;
use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Run, View};
use crate::command::spec::flag::{DENYOOM, READONLY, WRITE};
use crate::command::spec::{Argument, CHANGE, KEY, Spec, TAKE, category};
use crate::command::table::CommandId;
use crate::command::types::ModuleType;
use crate::rdb::ModuleId;
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::Type;

/// The row of the type.
pub(super) const TYPE: ModuleType = ModuleType {
    value_type: Type::Json,
    level: Level::RELEASE_0_7,
    id: ModuleId::new(Type::Json.name(), 3),
    max_bytes: work::MAX_DOCUMENT,
    reads: "JSON.GET",
    comparable: |text, out, floats| {
        driftless_json::sorted(text, out, floats).map_err(|_| Malformed)
    },
    normalize: |text, out| driftless_json::compact(text, out).map(drop).map_err(|_| Malformed),
    later: (4, |cbor| driftless_json::from_cbor(cbor, work::MAX_DOCUMENT).ok_or(Malformed)),
};

/// The commands whose keys may lie in several partitions.
pub(in crate::command) const MGET: CommandId = CommandId::named("json.mget");
pub(in crate::command) const MSET: CommandId = CommandId::named("json.mset");

const GROUP: &str = "json";
const SINCE: &str = "8.0.0";

const PATH: Argument = Argument::string("path");
const VALUE: Argument = Argument::string("value");
const KEY_AND_PATH: &[Argument] = &[KEY, PATH.optional()];

type ReadFn = for<'a> fn(&Args<'a>, &View<'_>, &mut Reply<'_>) -> Done<'a>;
type WriteFn = for<'a> fn(&Args<'a>, Apply<'_>, &mut Reply<'_>) -> Done<'a>;

impl Spec {
    /// Whether it reads or writes documents.
    pub(in crate::command) fn is_of_documents(&self) -> bool {
        self.categories & category::JSON != 0
    }
}

const fn row(name: &'static str, arity: i8, run: Run, flags: u32, summary: &'static str) -> Spec {
    Spec::new(name, arity, run, flags)
        .level(TYPE.level)
        .revised_at(Level::RELEASE_0_8)
        .merges(Merging::Refused(Reason::Nests))
        .categories(category::JSON)
        .docs(
            GROUP,
            SINCE,
            summary,
            "O(log(N)) for each value that the path visits, where N is the size of the document.",
        )
}

/// The row of a read.
const fn reading(name: &'static str, arity: i8, run: ReadFn, summary: &'static str) -> Spec {
    row(name, arity, Run::Read(run), READONLY, summary).keys(TAKE)
}

/// The row of a write that makes no document longer. Like all writes, it may visit the whole text.
const fn writing(name: &'static str, arity: i8, run: WriteFn, summary: &'static str) -> Spec {
    row(name, arity, Run::Write(run), WRITE, summary).keys(CHANGE).rereading()
}

/// The row of any other write. It stores its arguments once for each match.
const fn growing(name: &'static str, arity: i8, run: WriteFn, summary: &'static str) -> Spec {
    Spec { flags: WRITE | DENYOOM, ..writing(name, arity, run, summary) }.growing(Growth::Claimed)
}
