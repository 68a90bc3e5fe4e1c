//! Scripts and functions in Lua. `README.md` shows their path through a cluster.
//!
//! * `envelope`: the argument that an engine adds to each command that runs a script.
//! * `texts`, `functions`: the scripts and libraries that each partition keeps.
//! * `repeats`: changes of libraries that a client in cluster mode sends to every master.
//! * `interpreter`: the compiled texts of an engine. `heaps` bounds its paused scripts.
//! * `script`: one run of a script. `calls` and `redis_table` answer it, and `values` translates.
//! * `call_log`: its calls, for operators. `constant`: replies that must not depend on a node.
//! * `clock`: the time that a run sees. `publish`: its messages.
//! * `report`: what it leaves to the engine of its client.
//! * `read`, `write`: a run as a read, or as an operation of the log. Both may span turns.
//! * `twin`: a second run of such an operation, for a reply that had no room.
//! * `across`: a run at the coordinator, on the keys of several partitions.
//!
//! **Invariant: a run depends on the store, the arguments, the stamp and the version alone.** Even
//! its count of steps does, so a script that passes a limit does so on all replicas.

mod across;
mod call_log;
mod calls;
mod clock;
mod constant;
mod envelope;
pub(super) mod functions;
mod heaps;
mod interpreter;
mod publish;
mod read;
mod redis_table;
mod registration;
mod repeats;
mod report;
mod script;
mod shebang;
pub(super) mod texts;
mod twin;
mod values;
mod write;

pub(super) use across::{ScriptAcross, Yield, export_texts};
pub(crate) use clock::Micros;
pub(crate) use envelope::{Envelope, Retry};
pub(crate) use interpreter::Interpreter;
pub(crate) use publish::{Publication, ReturnedMessages};
pub(crate) use read::ScriptRead;
pub(super) use repeats::is_via;
pub(crate) use repeats::{FUNCTION_VIA, via_node};
pub(crate) use report::{Reported, ScriptReport};
pub(crate) use script::KILLED;
pub(super) use texts::clear_scripts;
pub(crate) use texts::{MAX_TEXT, NOT_BUSY, Sha, UNKILLABLE, keeps_script};
pub(crate) use twin::Originals;
pub(super) use twin::Rerun;
pub(crate) use write::{Effects, ScriptWrite};

use crate::command::cost::Growth;
use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Run, Stop, View};
use crate::command::scope::Scope;
use crate::command::spec::access::{ACCESS, RO, RW, UPDATE};
use crate::command::spec::category::SCRIPTING;
use crate::command::spec::flag::{
    ALLOW_BUSY, NO_MANDATORY_KEYS, NOSCRIPT, READONLY, SKIP_MONITOR, STALE,
};
use crate::command::spec::{Argument, KEY, KeySpec, Places, Spec};
use crate::command::transaction::Transaction;
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::Store;

const FLAGS: u32 = NOSCRIPT | STALE | SKIP_MONITOR | NO_MANDATORY_KEYS;
const DEPENDS: &str = "Depends on the script.";

/// The arguments of a command that names its script with this word.
const fn arguments(first: &'static str) -> [Argument; 4] {
    [
        Argument::string(first),
        Argument::integer("numkeys"),
        KEY.optional().multiple(),
        Argument::string("arg").optional().multiple(),
    ]
}

const BY_TEXT: &[Argument] = &arguments("script");
const BY_SHA: &[Argument] = &arguments("sha1");
const BY_NAME: &[Argument] = &arguments("function");

const CHANGED: &[KeySpec] = &[KeySpec::new(Places::Counted(2), RW | ACCESS | UPDATE)];
const READ: &[KeySpec] = &[KeySpec::new(Places::Counted(2), RO | ACCESS)];

/// A command on scripts or functions. A mere look at them has no level.
const fn row(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    let only_looks = matches!(run, Run::Read(_)) && flags & READONLY == 0;
    let level = if only_looks { Level::FIRST } else { Level::SCRIPTS };
    Spec::new(name, arity, run, flags).categories(SCRIPTING).level(level)
}

const fn writing(name: &'static str) -> Spec {
    row(name, -3, Run::Write(write_script), FLAGS)
        .keys(CHANGED)
        .merges(REFUSED)
        .growing(Growth::OfCommands)
}

const fn reading(name: &'static str) -> Spec {
    row(name, -3, Run::Read(read_script), FLAGS | READONLY).keys(READ).merges(REFUSED).random()
}

const REFUSED: Merging = Merging::Refused(Reason::Decides);

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[
    writing("eval").docs("scripting", "2.6.0", "Runs a script.", DEPENDS).arguments(BY_TEXT),
    reading("eval_ro")
        .docs("scripting", "7.0.0", "Runs a script that only reads.", DEPENDS)
        .arguments(BY_TEXT),
    writing("evalsha")
        .docs("scripting", "2.6.0", "Runs the script with this SHA-1.", DEPENDS)
        .arguments(BY_SHA),
    reading("evalsha_ro")
        .docs("scripting", "7.0.0", "Runs the script with this SHA-1, which only reads.", DEPENDS)
        .arguments(BY_SHA),
    writing("fcall").docs("scripting", "7.0.0", "Runs a function.", DEPENDS).arguments(BY_NAME),
    reading("fcall_ro")
        .docs("scripting", "7.0.0", "Runs a function that only reads.", DEPENDS)
        .arguments(BY_NAME),
];

impl Spec {
    /// Whether the command runs a script, which may use any key of its partition.
    #[inline]
    pub const fn runs_script(&self) -> bool {
        self.categories & SCRIPTING != 0 && !self.keys.is_empty()
    }

    /// Whether it runs a script or a function with the flag `no-writes`. Any partition has the
    /// texts.
    pub(crate) fn declares_no_writes(&self, args: &Args<'_>, store: Option<&Store>) -> bool {
        let of_text = |text: &[u8]| shebang::of_script(text).ok()?.0;
        let flags = || match self.name {
            "eval" => of_text(args.at(1)),
            "evalsha" => of_text(texts::text_of(Sha::parse(args.at(1))?, store?)?.chunks().next()?),
            "fcall" => Some(functions::Described::find(args.at(1), store?)?.flags),
            _ => None,
        };
        flags().is_some_and(shebang::Flags::forbid_writes)
    }

    /// Whether the command manages scripts or functions. It uses no keyspace.
    #[inline]
    pub(crate) const fn manages_scripts(&self) -> bool {
        self.categories & SCRIPTING != 0 && self.keys.is_empty()
    }

    /// Whether clients read or change the stored scripts and libraries with it.
    pub fn uses_texts(&self) -> bool {
        let is_of_clients = self.scope != Scope::Connection && self.name != "script|cache";
        self.manages_scripts() && is_of_clients && !self.has(ALLOW_BUSY)
    }
}

/// Whether a write is a script, or a transaction with one.
pub(crate) fn has_script(spec: &Spec, args: &Args<'_>) -> bool {
    spec.runs_script()
        || spec.scope == Scope::Exec && Transaction::parse(args).is_ok_and(|it| it.has_script())
}

/// EVAL, EVALSHA and FCALL. A function cannot span turns, so [`ScriptWrite`] takes over.
fn write_script<'a>(args: &Args<'a>, apply: Apply<'_>, _: &mut Reply<'_>) -> Done<'a> {
    Envelope::of(args)?;
    apply.keys()?;
    Err(Stop::Long)
}

/// Their forms that only read. [`ScriptRead`] takes over.
fn read_script<'a>(args: &Args<'a>, _: &View<'_>, _: &mut Reply<'_>) -> Done<'a> {
    Envelope::of(args)?;
    Err(Stop::Long)
}

/// The steps of Lua that take as long as a write takes for one item.
const STEPS_AN_ITEM: u64 = 400;
/// The items that the calls of a script can visit within those steps.
pub(crate) const ITEMS_OF_CALLS: usize = (STEPS_AN_ITEM / calls::ITEM_STEPS) as usize;

/// The steps that a script takes in one turn, if the writes of a turn may visit this many items.
pub(crate) fn steps_of_turn(items: usize) -> u64 {
    (items.max(1) as u64).saturating_mul(STEPS_AN_ITEM)
}
