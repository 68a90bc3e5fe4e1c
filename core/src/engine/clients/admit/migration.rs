//! Writes of other clients than the follower, while the ring marks a [`Migration`].
//!
//! A read-only migration refuses them. In an open one, the first write waits until the ring has
//! recorded it, so that the follower never takes such a key for a copy.

use crate::command::connection::Connection;
use crate::command::spec::flag::{ADMIN, WRITE};
use crate::command::{Scope, Spec};
use crate::context::{Context, writes};
use crate::engine::clients::admit::{Bar, Offered, Stop, Verdict};
use crate::engine::clients::route::router::Router;
use crate::engine::clients::{Asked, scripts};
use crate::engine::partitions::Partitions;
use crate::ids::{Epoch, PartitionId};
use crate::resp::{Args, ArgsBuffer};
use crate::ring::{MIGRATION, Migration};
use crate::session::Sender;
use crate::time::{Instant, Span};

/// How often a waiting write is reported to partition 0, and how long writes are refused after a
/// wait in vain.
const REPORT_EVERY: Span = Span::millis(1_000);

/// The writes of one engine's clients that wait for the ring to record them.
#[derive(Debug, Default)]
pub(in crate::engine::clients) struct OtherWriters {
    /// The ring under which they wait, and until when.
    wait: Option<(Epoch, Instant)>,
    is_due: bool,
    report_at: Instant,
}

impl OtherWriters {
    #[inline(always)]
    pub(super) fn check(
        &mut self,
        command: &Offered<'_>,
        partitions: &Partitions,
        context: &Context<'_>,
    ) -> Verdict {
        match context.ring.migration() {
            Migration::None | Migration::Written => Ok(()),
            Migration::Open | Migration::ReadOnly => self.judge(command, partitions, context),
        }
    }

    #[cold]
    fn judge(
        &mut self,
        &Offered { client, spec, args, .. }: &Offered<'_>,
        partitions: &Partitions,
        context: &Context<'_>,
    ) -> Verdict {
        let connection = &context.sessions.client(client).expect("it has just asked").connection;
        if connection.is_importer || !changes_data((spec, args), connection, partitions, context) {
            return Ok(());
        }
        if context.ring.migration() == Migration::ReadOnly {
            return Err(Stop::Refuse(Bar::ReadOnly));
        }
        let now = context.now.mono;
        let epoch = context.ring.epoch();
        self.wait.take_if(|(seen, until)| *seen != epoch || until.plus(REPORT_EVERY) <= now);
        let (_, until) =
            *self.wait.get_or_insert((epoch, now.plus(context.config.timing.request_timeout)));
        self.is_due = now >= self.report_at;
        Err(if now < until { Stop::Wait } else { Stop::Refuse(Bar::Unrecorded) })
    }

    /// After a command was held back: asks partition 0 to record the write, if that is why.
    #[inline]
    pub(in crate::engine::clients) fn report(
        &mut self,
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if !core::mem::take(&mut self.is_due) || context.ring.migration() != Migration::Open {
            return;
        }
        self.report_at = context.now.mono.plus(REPORT_EVERY);
        let mut buffer = ArgsBuffer::default();
        let mut bytes = alloc::vec::Vec::new();
        let words = ["ring", "set", MIGRATION, Migration::Written.name()].map(str::as_bytes);
        let args = buffer.compose(&mut bytes, &words);
        let asked = Asked::internal(Sender::Unanswered.ticket(0), args);
        router.ask(PartitionId::RING, &asked, 0, &args, partitions, context);
    }
}

/// Whether a command that has waited for an element may no longer take one.
pub(in crate::engine) fn bars_waiter(spec: &Spec, context: &Context<'_>) -> bool {
    context.ring.migration() == Migration::ReadOnly && spec.has(WRITE)
}

/// Whether a command may change keys or functions. EXEC counts too, because the migration may have
/// begun after its commands were queued.
pub(super) fn changes_data(
    (spec, args): (&Spec, &Args<'_>),
    connection: &Connection,
    partitions: &Partitions,
    context: &Context<'_>,
) -> bool {
    let changes = |spec: &Spec, args: &Args<'_>| {
        if spec.runs_script() {
            writes(spec) && !scripts::only_reads(spec, args, partitions, context.partitioning)
        } else {
            spec.has(WRITE) && !spec.has(ADMIN)
        }
    };
    if spec.scope != Scope::Exec {
        return changes(spec, args);
    }
    let mut found = false;
    if let Some(transaction) = connection.transaction.as_ref().filter(|it| it.open && !it.failed) {
        transaction.collected.each(|spec, _, args| found |= changes(spec, args));
    }
    found
}
