//! A transaction that only reads is a read. It needs no entry, and its reply can wait for room.
//!
//! It has the arguments of EXEC under the name `exec_ro`. That row is not in the table, so only an
//! engine can send it.

use crate::command::across::CALLS_RO;
use crate::command::key_counts::KEY_COUNTS;
use crate::command::key_range::KEYRANGE_STEP;
use crate::command::operation::names_its_keys;
use crate::command::run::{Done, Reading, Run, Stop, View};
use crate::command::scripts::{FUNCTION_VIA, is_via};
use crate::command::search::SEARCH_STEP;
use crate::command::spec::Spec;
use crate::command::spec::flag::READONLY;
use crate::command::table::{Unresolved, resolve};
use crate::command::transaction::{
    EXEC, MALFORMED, Queued, Transaction, max_replies, replies_too_long, seed_at,
};
use crate::resp::{Args, Reply};
use crate::ring::Level;

/// Its name between engines.
pub(super) const NAME: &[u8] = b"exec_ro";

/// The row of such a transaction. Statistics and permissions take it for EXEC.
pub(crate) static EXEC_RO: Spec = Spec {
    run: Run::Read(exec_ro),
    flags: EXEC.spec().flags | READONLY,
    level: Level::RELEASE_0_4,
    is_random: true,
    growth: super::Growth::None,
    returns_values: false,
    rereads: false,
    ..*EXEC.spec()
};

/// The row of a command that another engine or node has sent.
#[inline(always)]
pub(crate) fn resolve_sent(args: &Args<'_>) -> Result<&'static Spec, Unresolved> {
    resolve(args).or_else(|unresolved| match args.get(0) {
        Some(NAME) if Transaction::parse(args).is_ok_and(|it| it.only_reads()) => Ok(&EXEC_RO),
        _ if is_via(args) => Ok(&FUNCTION_VIA),
        name => [&CALLS_RO, &KEYRANGE_STEP, &KEY_COUNTS, &SEARCH_STEP]
            .into_iter()
            .find(|row| name == Some(row.name.as_bytes()) && row.accepts(args.len()))
            .ok_or(unresolved),
    })
}

/// All commands on one state of the store, or none if a watched key has changed.
fn exec_ro<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let transaction = Transaction::parse(args).map_err(|_| MALFORMED)?;
    let View { store, reading, skew, .. } = *view;
    let can_leave = |it: &Queued<'_>| names_its_keys(it.spec, &it.args) || it.reads_table();
    let may_leave = reading.steps < usize::MAX && transaction.commands.iter().all(can_leave);
    reading.settle(transaction.named_keys(), store)?;
    let steps = if may_leave {
        view.afford(args.len())?;
        reading.steps / transaction.commands.len().max(1)
    } else {
        usize::MAX
    };
    if !transaction.is_current(store, reading.log) {
        reply.null_array();
        return Ok(());
    }
    let start = reply.bytes_len();
    let done = transaction.each(reply, |command, place, reply| {
        let reading = Reading { seed: seed_at(reading.seed, place), steps, ..reading };
        let store = command.source(store);
        if command.undeclared_items(store) > steps {
            return Err(Stop::Long);
        }
        command.read(store, (reading, skew), reply).into_done()
    });
    done.inspect_err(|_: &Stop<'_>| reply.truncate(start))
}

impl Queued<'_> {
    /// Whether it runs in a transaction that has `replied` with this many bytes. A read gets an
    /// error instead if they are too many, and is left out if nobody gets its reply.
    #[inline]
    pub(crate) fn runs_after(&self, replied: usize, reply: &mut Reply<'_>) -> bool {
        let reads = matches!(self.spec.run, Run::Read(_));
        let max = max_replies(reply.max());
        if reads && (reply.is_spent() || replied > max) {
            reply.spend();
            replies_too_long(max, reply);
            return false;
        }
        !(reads && reply.is_nowhere())
    }
}
