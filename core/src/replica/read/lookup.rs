//! One look of a read at the store: its reply, or why it has none yet.

use alloc::vec::Vec;
use core::cell::Cell;

use crate::command::{self, Date, LATEST, Outcome, Reading, Scope, Spec};
use crate::context::read_queue::{awaits_headroom, headroom_for_reply};
use crate::context::{Context, Request, scan};
use crate::entry::Forwarded;
use crate::message::Manner;
use crate::replica::Replica;
use crate::replica::forwarding::OVERTAKEN;
use crate::replica::read::changes::index_of;
use crate::replica::read::reads::Found;
use crate::replica::ring::closing::refusal;
use crate::resp::Bounded;
use crate::time::WallTime;

impl Replica {
    /// Lets a read look at the store now. If it has waited, it goes by the time when it `arrived`.
    pub(in crate::replica) fn look(
        &mut self,
        request: &Request<'_>,
        arrived: Option<WallTime>,
        context: &mut Context<'_>,
    ) -> Found {
        let Request { spec, proto, args, .. } = request;
        // The history of changes hides a script that is half done, but the keys do not.
        if self.base.store.has_open_journal() && spec.scope != Scope::Changes {
            return Found::MustWait;
        }
        let is_locked = command::refuses_locked(spec, args, &self.base.store);
        if is_locked && self.participant.is_patient(context) {
            return Found::MustWait;
        }

        let seed = if spec.is_random { context.rng.bits() } else { 0 };
        let found = Cell::new(command::Found::default());
        let reading = Reading {
            log: self.base.applied_at(),
            clock: self.clock_of_read(spec, arrived, context),
            seed,
            found: &found,
            steps: context.config.limits.steps,
        };
        let mut bytes = core::mem::take(context.scratch);
        bytes.clear();
        let max = headroom_for_reply(request, self.reads.found_bytes, context);
        let mut reply = Bounded::new(&mut bytes, *proto, max);
        let error = refusal(request, &self.base.store).or(is_locked.then_some(command::LOCKED));
        let is_overtaken = request.forwarded.is_some_and(|next| self.has_passed(request, next));
        let outcome = if let Some(error) = error.or(is_overtaken.then_some(OVERTAKEN)) {
            reply.error(error);
            Outcome::Done
        } else if let Some(retry) = command::broken_guard(spec, args, &self.base.store) {
            retry.put(&mut reply);
            Outcome::Done
        } else {
            self.run_read(request, reading, &mut reply, context)
        };
        let is_done = outcome == Outcome::Done;
        let lacks_headroom =
            is_done && reply.is_spent() && awaits_headroom(request, &mut reply, context);
        if !is_done || lacks_headroom {
            *context.scratch = bytes;
            let waits = outcome == Outcome::Overdue;
            return if waits {
                Found::MustWait
            } else {
                match self.read_later(request, reading, context) {
                    Found::Long(command) => Found::Long(command.dated(self.date(request)).into()),
                    other => other,
                }
            };
        }
        if self.eviction.tracks_accesses() || spec.id == command::IDLETIME {
            self.eviction.note_read(&self.base, request, found.get().hits, &mut bytes, context);
        }
        if let Some(date) = self.date(request).filter(|_| error.is_none()) {
            date.put(&mut bytes);
        }
        // With a share, replies are bounded by their real sizes.
        self.reads.finds.note(if context.sessions.headroom.is_limited() { 0 } else { bytes.len() });
        Found::ForwardReply(bytes, found.get())
    }

    /// Whether a repeated read can no longer take effect before the `next` write of its client.
    #[cold]
    fn has_passed(&self, read: &Request<'_>, next: Forwarded) -> bool {
        let version = self.replies.version_of(next);
        self.replies.has_applied(next)
            && !read.command().is_unchanged_since(version, &self.base.store, self.base.applied_at())
    }

    /// The date of a read that looks now, if it asks for one.
    #[inline(always)]
    fn date(&self, read: &Request<'_>) -> Option<Date> {
        (read.manner == Manner::Dated).then(|| {
            let applied = self.last_begun();
            let newest = read.command().newest_version(&self.base.store, self.base.applied_at());
            debug_assert!(newest == LATEST || index_of(newest) <= applied, "it has read no more");
            Date { term: self.base.raft.term(), applied, newest: index_of(newest).min(applied) }
        })
    }

    /// The time by which a read finds keys overdue.
    #[inline(always)]
    fn clock_of_read(
        &self,
        spec: &Spec,
        arrived: Option<WallTime>,
        context: &Context<'_>,
    ) -> WallTime {
        let applied_stamp = self.base.applied_at();
        // Without deadlines, the time matters only for idle times in streams, and for scripts.
        let time_matters = self.base.store.may_expire() || spec.may_read_clock();
        if !time_matters {
            return applied_stamp;
        }
        // A read that has waited keeps its time. By a later clock, further keys could be overdue
        // at each look.
        arrived.map_or_else(|| self.base.clock(context), |arrived| arrived.max(applied_stamp))
    }

    /// The reply to a read at the present position and applied stamp, unless it takes longer.
    pub(in crate::replica) fn read_at_once(
        &mut self,
        request: &Request<'_>,
        context: &mut Context<'_>,
    ) -> Option<(Vec<u8>, command::Found)> {
        let may_read = !self.base.is_corrupt() && !request.spec.runs_script();
        match may_read.then(|| self.look(request, Some(self.base.applied_at()), context))? {
            Found::ForwardReply(reply, lookups) => Some((reply, lookups)),
            Found::MustWait | Found::Long(_) | Found::Script => None,
        }
    }

    #[inline(always)]
    fn run_read(
        &mut self,
        request: &Request<'_>,
        reading: Reading<'_>,
        reply: &mut Bounded<'_>,
        context: &mut Context<'_>,
    ) -> Outcome {
        let &Request { spec, keyspace, ref args, .. } = request;
        if spec.id == command::FT_SEARCH && !self.prepare_query(context) {
            return Outcome::Overdue;
        }
        let store = &self.base.store;
        if spec.scope == Scope::Scan {
            return scan(self.base.id, store, keyspace, args, reading, context, reply);
        }
        let command = &request.command();
        let outcome = if command.undeclared_items(store) > reading.steps {
            Outcome::Long
        } else {
            let skew =
                if command::shows_moment(spec) { self.noting.skew(&self.base, context) } else { 0 };
            command::read_within(command, store, (reading, skew), reply)
        };
        match outcome {
            Outcome::Long if spec.runs_script() => {
                self.try_script(request, reading, reply, context)
            }
            Outcome::Long if self.long_commands.holds_store() && command.borrows() => {
                Outcome::Overdue
            }
            outcome => outcome,
        }
    }
}
