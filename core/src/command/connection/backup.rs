//! BACKUP, which reads the cluster at one moment, and the commands on the backups that a node
//! writes: SAVE, BGSAVE and LASTSAVE.

use alloc::string::String;

use crate::command::connection::{Caller, Effect, container, help};
use crate::command::run::Run;
use crate::command::spec::category::DANGEROUS;
use crate::command::spec::flag::{
    ADMIN, FAST, LOADING, NO_ASYNC_LOADING, NO_MULTI, NOSCRIPT, STALE,
};
use crate::command::spec::{Argument, Spec};
use crate::command::texts;
use crate::resp::{Args, Reply};
use crate::time::WallTime;

pub(super) const NOTHING_TO_SAVE: &str = "ERR there is nothing to save: the log has every write; \
                                          `driftless cli --save FILE` makes a backup";
const IN_PROGRESS: &str = "ERR Background save already in progress";

const fn step(name: &'static str, arity: i8, run: Run, summary: &'static str) -> Spec {
    let row = Spec::new(name, arity, run, ADMIN | NOSCRIPT | NO_MULTI);
    row.tips(&["nondeterministic_output"]).docs(
        "server",
        "0.2.0",
        summary,
        "O(N) where N is the number of partitions.",
    )
}

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    container("backup").docs(
        "server",
        "0.2.0",
        "A container for the steps of a backup.",
        "Depends on subcommand.",
    ),
    step(
        "backup|begin",
        -2,
        Run::Session(begin),
        "Takes one moment of all partitions, for `cli --save`.",
    )
    .arguments(&[Argument::word("eventual", "EVENTUAL").optional()]),
    help("backup|help", "server", "0.2.0"),
    step(
        "backup|next",
        2,
        Run::Session(|_, _, _| Effect::Backup(BackupCommand::Next)),
        "Returns the next keys of that moment, in an internal format.",
    ),
    Spec::new("bgsave", -1, Run::Session(bgsave), ADMIN | NOSCRIPT | NO_ASYNC_LOADING)
        .docs("server", "1.0.0", "Begins a backup into the folder of the node.", "O(1)")
        .arguments(&[Argument::word("schedule", "SCHEDULE").optional()]),
    Spec::new("lastsave", 1, Run::Reply(lastsave), LOADING | STALE | FAST)
        .categories(DANGEROUS)
        .docs("server", "1.0.0", "Returns the Unix time of the last backup of the node.", "O(1)"),
    Spec::new("save", 1, Run::Session(save), ADMIN | NOSCRIPT | NO_ASYNC_LOADING | NO_MULTI).docs(
        "server",
        "1.0.0",
        "Writes a backup into the folder of the node, and waits for it.",
        "O(N) where N is the number of keys.",
    ),
];

/// A subcommand of BACKUP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupCommand {
    /// Answers with the number of keys, and the settings of the ring as names and values.
    /// A backup of the eventual keyspaces alone adds the users, as names and rules.
    Begin,
    /// Answers with the time of a log, its skew, and a chunk for
    /// [`Store::load_chunk`](crate::store::Store::load_chunk). After the last one, it answers null.
    Next,
}

/// The backups that the driver writes to its folder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Saves {
    /// Attempts that have begun since the start of the process.
    pub begun: u64,
    /// Those that have ended.
    pub ended: u64,
    /// Those that have succeeded.
    pub written: u64,
    /// Whether a client has asked for an attempt that has not begun yet.
    pub is_wanted: bool,
    /// Seconds that the last ended attempt took.
    pub took_s: Option<u64>,
    /// Why that attempt failed, in one line.
    pub error: Option<String>,
    /// When the newest backup in the folder was complete.
    pub last_at: Option<WallTime>,
}

impl Saves {
    /// Whether a backup is being written, or about to be.
    pub fn is_in_progress(&self) -> bool {
        self.is_wanted || self.begun > self.ended
    }

    /// The reply to LASTSAVE: 0 without a backup.
    pub(super) fn last_s(&self) -> u64 {
        self.last_at.map_or(0, |at| at.0 / 1_000)
    }
}

/// BACKUP BEGIN [EVENTUAL].
fn begin(args: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    if args.len() == 2 || args.len() == 3 && args.at(2).eq_ignore_ascii_case(b"eventual") {
        return Effect::Backup(BackupCommand::Begin);
    }
    reply.error(texts::SYNTAX);
    Effect::None
}

/// BGSAVE [SCHEDULE]. Nothing else competes with a backup, so the option changes nothing.
fn bgsave(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let is_known =
        args.len() == 1 || args.len() == 2 && args.at(1).eq_ignore_ascii_case(b"schedule");
    let malformed = (!is_known && caller.facts.saves.is_some()).then_some(texts::SYNTAX);
    if let Some(text) = malformed.or(refusal(caller)) {
        reply.error(text);
        return Effect::None;
    }
    reply.simple("Background saving started");
    Effect::Save { waits: false }
}

/// SAVE.
fn save(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let Some(text) = refusal(caller) else { return Effect::Save { waits: true } };
    reply.error(text);
    Effect::None
}

fn refusal(caller: &Caller<'_, '_>) -> Option<&'static str> {
    caller
        .facts
        .saves
        .map_or(Some(NOTHING_TO_SAVE), |it| it.is_in_progress().then_some(IN_PROGRESS))
}

/// LASTSAVE.
fn lastsave(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    reply.count(caller.facts.saves.map_or(0, Saves::last_s));
}
