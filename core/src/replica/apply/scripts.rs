//! Scripts at a replica. A script takes the steps of one turn at a time, so heartbeats and other
//! partitions go on while it runs.
//!
//! **Invariant: a script sees no change but its own, and nothing sees it half done.**
//!
//! * While a script of the log is unfinished, no later operation is applied and no read looks.
//! * While a script that only reads is unfinished, nothing is applied. Such reads run one by one.
//!   Their clients send nothing meanwhile, so each may see a later state than the one it asked for.

mod reads;

use alloc::boxed::Box;
use alloc::collections::VecDeque;

use crate::budget::Holder;
use crate::budget::permits::Purpose;
use crate::command::{
    self, Applied, Effects, ITEMS_OF_CALLS, LongCall, Micros, ScriptRead, ScriptWrite,
};
use crate::config::Size;
use crate::context::{Context, Origin, Request};
use crate::ids::Index;
use crate::replica::Replica;
use crate::replica::apply::NextOperation;
use crate::replica::apply::large_replies::originals_for;
use crate::replica::pubsub::audience::LoggedAudience;
use crate::replica::read::changes::index_of;
use crate::resp::Bounded;
use reads::QueuedRead;

/// A script with a heap up to this size never holds up other partitions.
const SMALL_HEAP: Size = Size::new(256 << 10, 1 << 10);

/// The scripts of a replica that need more than a turn.
#[derive(Debug, Default)]
pub(in crate::replica) struct Scripts {
    write: ScriptWrite,
    /// The reads, oldest first, and the run of the first one.
    reads: VecDeque<QueuedRead>,
    running: Option<ScriptRead>,
    /// The earliest time that the next read may get from TIME.
    earliest: Micros,
    /// The entries that have waited for the last read. They come before the next one.
    held_up: Index,
    audience: LoggedAudience,
    /// The number of the last script that has begun.
    number: u64,
}

impl Scripts {
    /// Whether a read needs the store as it is.
    #[inline]
    pub(in crate::replica) fn holds_store(&self) -> bool {
        self.running.is_some()
    }

    /// Whether a script of the log waits for its next steps.
    #[inline]
    pub(in crate::replica) fn has_write(&self) -> bool {
        self.write.is_unfinished()
    }

    /// Whether a read waits for its next steps.
    #[inline]
    pub(in crate::replica) fn has_reads(&self) -> bool {
        !self.reads.is_empty()
    }

    /// The number of the running script, unless its `command` is large and has a permit already.
    fn number_for_permit(&self, command: &[u8], context: &Context<'_>) -> Option<u64> {
        (command.len() <= context.large_item()).then_some(self.number)
    }

    /// A long call has run.
    pub(in crate::replica) fn take_back(&mut self, call: Box<LongCall>) {
        let of_read = self.running.as_mut().and_then(ScriptRead::detour);
        of_read.unwrap_or(self.write.detour()).arrive(call);
    }

    /// A snapshot replaces the store. A read begins anew, and a write is part of the snapshot.
    pub(super) fn forget_store(&mut self) {
        self.write = ScriptWrite::default();
        self.running = None;
    }
}

impl Replica {
    /// Whether the script with this number is unfinished. Its last call may outlast a kill.
    pub(crate) fn runs_script(&self, number: u64) -> bool {
        let is_paused = self.scripts.has_write() || self.scripts.holds_store();
        self.scripts.number == number && (is_paused || self.long_commands.has_call())
    }

    /// Whether a script may begin, or one that `is_paused` may go on.
    fn admits_script(&self, is_paused: bool, context: &mut Context<'_>) -> bool {
        let permit = Purpose::Script(self.base.id, self.scripts.number);
        is_paused && context.peers.headrooms.permits.has(permit)
            || context.interpreter.heaps.admits(self.base.id, is_paused, context.now.mono)
    }

    /// Logs the changes of the audience ahead of a write, if that has scripts.
    pub(in crate::replica) fn update_audience(
        &mut self,
        write: &Request<'_>,
        context: &Context<'_>,
    ) {
        if let Some(update) =
            self.scripts.audience.news(write, self.base.raft.term(), &self.base.store, context)
        {
            self.base.push_operation(|entry| command::encode_audience(&update, entry));
        }
    }

    /// Gives an operation with scripts the steps of this turn. Only the replica that has proposed
    /// it publishes its messages and reports its calls, so that happens once.
    #[inline(never)]
    pub(super) fn apply_script(
        &mut self,
        operation: NextOperation<'_>,
        reply: &mut Bounded<'_>,
        origin: Origin,
        context: &mut Context<'_>,
    ) -> Applied {
        let NextOperation { bytes: op, applying, proposed } = operation;
        let was_paused = self.scripts.has_write();
        let before = applying.visited.get();
        if !self.admits_script(was_paused, context) {
            return Applied::Later;
        }
        if !self.scripts.write.is_unfinished() {
            self.scripts.number += 1;
            self.scripts.write.keep(originals_for(origin, op, &self.base.store, context));
        }
        context.interpreter.calls.is_muted = !proposed;
        self.eviction.ask_for_accesses(context);
        let state = (&mut self.base.store, &mut *context.interpreter);
        let buffer = &mut self.applying.arguments;
        let steps = context.config.limits.steps;
        let when = (applying, self.base.applied_stamp);
        let effects = self.scripts.write.resume(op, when, steps, state, buffer, reply);
        context.interpreter.calls.is_muted = false;
        self.eviction.note_scripts(context);
        self.note_heap(self.scripts.write.heap(), context);
        if self.scripts.write.is_unfinished() {
            self.snapshot.replay_items += applying.steps as u64;
            self.backlog.note_visited(applying.steps.saturating_mul(ITEMS_OF_CALLS));
            let script = self.scripts.number_for_permit(op, context);
            self.long_commands.call_apart(
                self.base.id,
                script,
                self.scripts.write.detour(),
                context,
            );
        }
        let Some(Effects { changed, mut published, originals }) = effects else {
            return Applied::Later;
        };
        if let Some(originals) = originals {
            self.applying.twin.prepare_script(
                op,
                applying,
                self.base.applied_stamp,
                *originals,
                reply,
                &self.base.store,
            );
        }
        self.backlog.note_visited((applying.visited.get() - before).saturating_mul(ITEMS_OF_CALLS));
        if was_paused && self.scripts.has_reads() {
            // Ends the turn. A read could never begin if each turn ended within a script.
            applying.visited.update(|visited| visited.saturating_add(applying.steps));
        }
        let index = index_of(applying.version);
        for name in &changed {
            self.blocked.note_applied(index, name);
        }
        if proposed && !published.is_empty() {
            context.published.append(&mut published);
            context.sessions.urgent = true;
        }
        Applied::Whole(0)
    }

    /// Notes the heap that a script keeps until the next turn.
    fn note_heap(&self, bytes: u64, context: &mut Context<'_>) {
        let part =
            context.accounts.budget().share(Holder::Scripts) as u64 / self.memory.portion.replicas;
        context.interpreter.heaps.note(
            self.base.id,
            (bytes > part.max(SMALL_HEAP.within(&context.config.limits) as u64)).then_some(bytes),
            context.now.mono,
        );
    }
}
