//! The commands on search indexes. `store/index/README.md` has their design.
//!
//! * `define`: the changes of indexes and aliases, as each partition applies them.
//! * `inquiry`: the rounds in which the engine of a client asks the partitions.
//! * `subject`: the index that an inquiry is about, behind any alias.
//! * `step`: what a partition does in a round. `plan` and `finding`: its question and its reply.
//! * `slow`: the rounds that need more than their limit of steps.
//! * `page` and `info`: the replies of FT.SEARCH and FT.INFO. `rows`: those of aggregations.

mod define;
mod finding;
mod info;
mod inquiry;
mod page;
mod plan;
mod rows;
mod slow;
mod step;
mod subject;

use alloc::vec::Vec;

pub(crate) use inquiry::{Inquiry, Next, Question};
pub(crate) use rows::{paging_in, put_table};
pub(crate) use slow::{LATER, StepLimit};
pub(crate) use step::{SEARCH_STEP, index_of_step, is_slow_step};
pub(crate) use subject::Reach;

use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Done, Run, View};
use crate::command::scope::{Merge, Scope};
use crate::command::spec::flag::{DENYOOM, NO_MULTI, NOSCRIPT, READONLY, WRITE};
use crate::command::spec::{Argument, Spec, category};
use crate::command::table::CommandId;
use crate::resp::{Args, Proto, Reply};
use crate::ring::Level;

/// The steps of `driftless_search` that take as long as an item of `Limits::steps`.
pub(crate) const SEARCH_STEPS_AN_ITEM: u64 = 32;

const ADD_ALIAS: CommandId = CommandId::named("ft.aliasadd");
const DROP_ALIAS: CommandId = CommandId::named("ft.aliasdel");
const MOVE_ALIAS: CommandId = CommandId::named("ft.aliasupdate");
const ALTER: CommandId = CommandId::named("ft.alter");
const CREATE: CommandId = CommandId::named("ft.create");
const DROP: CommandId = CommandId::named("ft.dropindex");
const INFO: CommandId = CommandId::named("ft.info");
const LIST: CommandId = CommandId::named("ft._list");
const AGGREGATE: CommandId = CommandId::named("ft.aggregate");
const TAGVALS: CommandId = CommandId::named("ft.tagvals");
pub(crate) const FT_CURSOR: CommandId = CommandId::named("ft.cursor");
pub(crate) const FT_SEARCH: CommandId = CommandId::named("ft.search");

/// It lasts if a partition has lost the definition with its data. FT.CREATE adds it there.
pub(crate) const REPLACED: &str =
    "TRYAGAIN Not all partitions have this index. If this lasts, repeat its FT.CREATE";

const INDEX: Argument = Argument::string("index");
const ALIAS: Argument = Argument::string("alias");
const ALL_INDEXES: &str = "O(N) where N is the number of indexes.";
const ALL_MATCHES: &str = "O(N) where N is the number of matches.";
const EVERY_WRITE: Scope = Scope::EveryWrite(Merge::AllOk);

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[
    // Libraries and backups send this unasked, which must neither fail nor raise the level.
    query("ft._list", 1, "Returns the names of all search indexes.", ALL_INDEXES)
        .level(Level::FIRST)
        .merges(Merging::Nothing),
    query("ft.aggregate", -3, "Groups, sorts and transforms the matches of a query.", ALL_MATCHES)
        .level(Level::RELEASE_0_8)
        .arguments(&[
            INDEX,
            Argument::string("query"),
            Argument::string("stage").optional().multiple(),
        ]),
    change("ft.aliasadd", 3, Run::Write(define::add_alias), DENYOOM)
        .docs(GROUP, SINCE, "Gives a search index another name.", ALL_INDEXES)
        .arguments(&[ALIAS, INDEX]),
    change("ft.aliasdel", 2, Run::Write(define::drop_alias), 0)
        .docs(GROUP, SINCE, "Removes an alias of a search index.", ALL_INDEXES)
        .arguments(&[ALIAS]),
    change("ft.aliasupdate", 3, Run::Write(define::move_alias), DENYOOM)
        .docs(GROUP, SINCE, "Moves an alias to a search index, or adds it.", ALL_INDEXES)
        .arguments(&[ALIAS, INDEX]),
    change("ft.alter", -5, Run::Write(define::alter), DENYOOM)
        .docs(GROUP, SINCE, "Adds fields to a search index.", ALL_INDEXES)
        .arguments(&[
            INDEX,
            Argument::word("schema", "SCHEMA"),
            Argument::string("field").after("ADD").multiple(),
        ]),
    row("ft.create", -4, Run::Write(define::create), WRITE | DENYOOM | NO_MULTI)
        .scope(EVERY_WRITE)
        .docs(GROUP, SINCE, "Creates a search index on hashes or JSON documents.", ALL_INDEXES)
        .arguments(&[
            INDEX,
            Argument::one_of(
                "type",
                &[Argument::word("hash", "HASH"), Argument::word("json", "JSON")],
            )
            .after("ON")
            .optional(),
            listed("prefixes", "PREFIX", &[COUNT, Argument::string("prefix").multiple()]),
            Argument::double("score").after("SCORE").optional(),
            listed(
                "stopwords",
                "STOPWORDS",
                &[COUNT, Argument::string("word").optional().multiple()],
            ),
            Argument::string("field").after("SCHEMA").multiple(),
        ]),
    // It lacks READONLY, because clients repeat such commands, and would then miss a page.
    row("ft.cursor", -4, Run::Read(refuse_whole), 0)
        .scope(Scope::EveryRead(Merge::Concat))
        .categories(category::READ)
        .docs(GROUP, SINCE, "Reads or deletes a cursor.", "O(N) where N is the number of rows.")
        .level(Level::RELEASE_0_8)
        .arguments(&[
            Argument::one_of(
                "action",
                &[Argument::word("read", "READ"), Argument::word("del", "DEL")],
            ),
            INDEX,
            Argument::integer("cursor"),
            COUNT.after("COUNT").optional(),
        ]),
    row("ft.dropindex", -2, Run::Write(define::drop_index), WRITE | NO_MULTI)
        .scope(EVERY_WRITE)
        .docs(
            GROUP,
            SINCE,
            "Removes a search index, and with DD its keys.",
            "O(N) where N is the number of deleted keys.",
        )
        .arguments(&[INDEX, Argument::word("delete-docs", "DD").optional()]),
    query("ft.info", 2, "Returns the definition, size and progress of a search index.", "O(1)")
        .arguments(&[INDEX]),
    query("ft.search", -3, "Returns the keys that match a query.", ALL_MATCHES).arguments(&[
        INDEX,
        Argument::string("query"),
        Argument::word("nocontent", "NOCONTENT").optional(),
        Argument::word("verbatim", "VERBATIM").optional(),
        Argument::word("withscores", "WITHSCORES").optional(),
        listed("return", "RETURN", &[COUNT, Argument::string("field").multiple()]),
        listed("sortby", "SORTBY", &[Argument::string("field"), ORDER]),
        listed("limit", "LIMIT", &[Argument::integer("offset"), COUNT]),
        listed("params", "PARAMS", &[COUNT, PARAMETER]),
        Argument::integer("dialect").after("DIALECT").optional(),
    ]),
    // In a transaction, it has an envelope as one more argument.
    query("ft.tagvals", -3, "Returns all tags of a field.", "O(N) where N is the number of tags.")
        .level(Level::RELEASE_0_8)
        .arguments(&[INDEX, Argument::string("field")]),
];

const GROUP: &str = "search";
const SINCE: &str = "8.0.0";
const COUNT: Argument = Argument::integer("count");
const ORDER: Argument =
    Argument::one_of("order", &[Argument::word("asc", "ASC"), Argument::word("desc", "DESC")])
        .optional();
const PARAMETER: Argument =
    Argument::block("parameter", &[Argument::string("name"), Argument::string("value")]).multiple();

impl Spec {
    /// Whether it changes the definitions or the aliases of indexes.
    pub(crate) fn changes_indexes(&self) -> bool {
        matches!(self.id, CREATE | ALTER | DROP | ADD_ALIAS | MOVE_ALIAS | DROP_ALIAS)
    }

    /// Whether an engine adds an envelope to it in a transaction.
    pub(crate) fn has_envelope(&self) -> bool {
        self.runs_script() || self.is_query()
    }

    /// Whether it finds documents, at one moment in all partitions.
    pub(crate) fn is_query(&self) -> bool {
        matches!(self.id, FT_SEARCH | AGGREGATE | TAGVALS)
    }

    /// Whether it is FT.DROPINDEX.
    pub(crate) fn drops_index(&self) -> bool {
        self.id == DROP
    }

    /// Whether it reads indexes. The engine of its client runs it, as an [`Inquiry`].
    pub(crate) fn queries_indexes(&self) -> bool {
        self.is_of_search() && !self.has(WRITE)
    }

    /// Whether it begins as an [`Inquiry`]. A change has to learn what its index covers.
    pub(crate) fn is_inquiry(&self) -> bool {
        self.is_of_search() && self.id != CREATE
    }

    pub(super) fn is_of_search(&self) -> bool {
        self.categories & category::SEARCH != 0
    }
}

/// The error for an FT.CREATE whose definition is wrong. So no log gets a definition that a later
/// release might accept.
pub(crate) fn refusal_of_definition(spec: &Spec, args: &Args<'_>, proto: Proto) -> Option<Vec<u8>> {
    let error = (spec.id == CREATE).then(|| define::parse(args).err()).flatten()?;
    let mut bytes = Vec::new();
    put_error(&error, &mut Reply::new(&mut bytes, proto));
    Some(bytes)
}

/// The level that an FT.CREATE needs for its fields.
pub(crate) fn level_of_definition(args: &Args<'_>) -> Level {
    let fields = define::parse(args).map_or_default(|definition| definition.fields);
    let is_later = fields.iter().any(driftless_search::Field::is_of_0_8);
    if is_later { Level::RELEASE_0_8 } else { CREATE.spec().level }
}

/// The prefixes of the keys that a command would index, if it is a sound FT.CREATE.
pub(super) fn prefixes_to_index(spec: &Spec, args: &Args<'_>) -> Vec<Vec<u8>> {
    let definition = (spec.id == CREATE).then(|| define::parse(args).ok()).flatten();
    definition.map_or_else(Vec::new, |definition| definition.prefixes)
}

const fn row(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, flags | NOSCRIPT)
        .level(Level::RELEASE_0_7)
        .merges(Merging::Refused(Reason::Searches))
        .categories(category::SEARCH)
}

const fn change(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    row(name, arity, run, flags | WRITE | NO_MULTI).level(Level::RELEASE_0_8).scope(EVERY_WRITE)
}

const fn query(name: &'static str, arity: i8, summary: &'static str, cost: &'static str) -> Spec {
    row(name, arity, Run::Read(refuse_whole), READONLY)
        .scope(Scope::EveryRead(Merge::Concat))
        .docs(GROUP, SINCE, summary, cost)
}

/// An option with several arguments.
const fn listed(name: &'static str, token: &'static str, parts: &'static [Argument]) -> Argument {
    Argument::block(name, parts).after(token).optional()
}

/// A partition has only its own part of a result.
fn refuse_whole<'a>(_: &Args<'a>, _: &View<'_>, _: &mut Reply<'_>) -> Done<'a> {
    Err("ERR a partition runs only the steps of a search".into())
}

fn put_error(error: &driftless_search::Error, reply: &mut Reply<'_>) {
    reply.error_format(format_args!("ERR {error}"));
}
