//! The outbox and the replica of its own node, which may lead, and applies its writes in any case.
//!
//! **Invariant: no client has writes with and without numbers in flight in one partition.** A new
//! leader first finishes those that its predecessor may have taken. So it can pass the others on
//! in their order if it is deposed in turn.
//!
//! **Invariant: a read before a write with a number stays open here while it needs its leader.** So
//! it keeps its place before that write. The replica has a copy, and answers only once it has
//! [taken the read over](Outbox::hand_over).

use alloc::vec::Vec;

use crate::context::{Context, Origin, Request, writes};
use crate::entry::Forwarded;
use crate::ids::PartitionId;
use crate::message::{Fate, ForwardReply, Manner, Sequence};
use crate::replica::Replica;
use crate::replica::forwarding::{Outbox, moves_element, pauses_writes};
use crate::resp::ArgsBuffer;
use crate::session::LOST;
use crate::time::Instant;

impl Outbox {
    /// Takes the fate of a command, as [`Outbox::on_reply`] does. A leader keeps no large reply to
    /// a write. But that reply may have arrived just before, and a `replica` that is still on its
    /// way to the write will build the same.
    #[inline]
    pub(crate) fn on_reply_beside(
        &mut self,
        reply: &ForwardReply<'_>,
        replica: Option<&Replica>,
        context: &mut Context<'_>,
    ) -> bool {
        let is_lost = reply.fate == Fate::Done && reply.bytes == LOST;
        let will_come = || {
            context.lines.is_opening_reply(reply.command())
                || replica.is_some_and(|it| self.is_ahead_of(reply.id, it, context))
        };
        if is_lost && will_come() {
            return self
                .on_reply(&ForwardReply { fate: Fate::Running, bytes: &[], ..*reply }, context);
        }
        self.on_reply(reply, context)
    }

    /// Whether a command is a write that a replica has not reached yet, while it applies its log.
    #[cold]
    fn is_ahead_of(&self, id: u64, replica: &Replica, context: &Context<'_>) -> bool {
        let Some(number) = self.queue.item(id).and_then(|item| item.number) else { return false };
        !replica.base.is_corrupt()
            && replica.base.applied < replica.base.raft.commit()
            && !replica.replies.has_passed(context.config.node, context.boot, number)
    }

    /// Gives the commands to the replica here, in order, if it leads.
    pub(crate) fn flush_into(&mut self, replica: &mut Replica, context: &mut Context<'_>) {
        let here = self.target.is_some_and(|(node, _)| node == context.config.node);
        if here && replica.base.is_corrupt() {
            // It withholds answers. So all commands are sent again, even if it remains the leader.
            self.target = None;
        }
        self.awaits_own_log = !self.queue.is_empty() && replica.base.store.is_sealed();
        if self.queue.is_empty() || !replica.base.serves() || pauses_writes(replica) {
            return;
        }
        let node = context.config.node;
        self.aim((node, replica.base.raft.term()), context);
        if !self.resolve_unrepeatable(replica.base.id, Some(replica), context) {
            self.awaits_own_log = true;
            return;
        }
        let settled = self.queue.settled();
        let mut buffer = ArgsBuffer::default();
        let mut has_numbered = None;
        while !(replica.may_hold() && self.waits_for_claim(replica, context))
            && let Some((next, _)) = self.queue.peek()
        {
            if replica.sparing.has_full_follower() {
                let Request { spec, keyspace, args, .. } = next.request(&mut buffer);
                // A write in doubt cannot be refused, and would hold up all commands behind it.
                if next.number.is_none() && replica.waits_for_disk(spec, keyspace, &args, context) {
                    let gives_up = replica.has_given_up_on_disk(context);
                    if gives_up && self.give_up_next(replica.base.id, None, context) {
                        continue;
                    }
                    return;
                }
            }
            if !replica.backlog.has_headroom(node, next.spec) {
                if self.await_backlog(context) {
                    continue;
                }
                self.awaits_own_log = true;
                return;
            }
            let is_long_write =
                writes(next.spec) && next.args.len() > context.config.limits.entry_bytes;
            if is_long_write && !replica.has_log_headroom() {
                self.awaits_own_log = true;
                return;
            }
            // Writes with and without numbers are never in flight together: see the invariant.
            let needs_number = next.number.is_some() || moves_element(next.origin, next.spec);
            let is_plain_write = writes(next.spec) && !needs_number;
            if is_plain_write
                && *has_numbered.get_or_insert_with(|| self.queue.has_numbered_write())
            {
                self.awaits_own_log = true;
                return;
            }
            self.give_next(replica, needs_number, settled, &mut buffer, context);
        }
    }

    /// Gives the next command to the leader here. It stays in the queue if another leader may have
    /// to get it again in its place.
    #[inline]
    fn give_next(
        &mut self,
        replica: &mut Replica,
        needs_number: bool,
        settled: u64,
        buffer: &mut ArgsBuffer,
        context: &mut Context<'_>,
    ) {
        let node = context.config.node;
        let boot = context.boot;
        let next = self.queue.take_next(self.attempt, needs_number);
        let (id, item) = next.expect("it was just seen");
        let sequence = item.number.or(item.before).map(|number| Sequence { boot, number, settled });
        let forwarded = sequence.map(|sequence| Forwarded { node, sequence, proto: item.proto });
        let request = Request { forwarded, ..item.request(buffer) };
        if item.number.is_some() {
            // `finish_write` finds the client by the number, once the write is applied.
            let request = Request { origin: Origin::None, manner: Manner::Usual, ..request };
            replica.accept_write(&request, context);
            return;
        }
        if writes(item.spec) {
            replica.accept_write(&request, context);
        } else {
            let place = replica.reads.len();
            replica.accept_read(&request, context);
            if item.before.is_some() && replica.reads.leave_open(place, (id, self.attempt)) {
                // The election may have taken most of its request timeout, but now it has a leader.
                self.patient_until = context.now.mono.plus(context.config.timing.request_timeout);
                return;
            }
        }
        self.queue.finish_here(id, self.attempt);
    }

    /// Lets the replica here answer an open read. Returns false if that has got another reply, or
    /// needs the one of a later attempt.
    #[cold]
    pub(in crate::replica) fn hand_over(
        &mut self,
        partition: PartitionId,
        (id, attempt): (u64, u64),
        context: &mut Context<'_>,
    ) -> bool {
        assert!(attempt <= self.attempt, "the replica has its copy from this outbox");
        let counts = self.queue.admits(partition, id, attempt, context);
        if counts {
            self.queue.note_reply(id, attempt);
            self.queue.finish(id);
        }
        if self.awaits_own_log {
            // The writes that have waited for this read need another turn.
            self.pause_until = Some(Instant(context.now.mono.0 + 1));
        }
        counts
    }

    /// Whether further commands wait until the leader here has applied more entries.
    #[inline]
    pub(crate) fn awaits_own_log(&self) -> bool {
        self.awaits_own_log
    }

    /// Whether the next command has to wait for a woken client, or for the end of a lock.
    #[cold]
    fn waits_for_claim(&mut self, replica: &Replica, context: &Context<'_>) -> bool {
        let Some((item, deadline)) = self.queue.peek() else { return false };
        let since = Instant(deadline.0.saturating_sub(context.config.timing.request_timeout.0));
        let mut buffer = ArgsBuffer::default();
        let request = item.request(&mut buffer);
        if !replica.must_wait(&request, since, replica.held.is_idle(), context) {
            return false;
        }
        // The write that ends the claim may be further back in this queue.
        let has_reordered = self.queue.advance_woken();
        !has_reordered || self.waits_for_claim(replica, context)
    }

    /// Offers the commands that no leader can have taken. Those that `take` takes are gone.
    pub(crate) fn withdraw_unsent(&mut self, take: &mut dyn FnMut(&Request<'_>) -> bool) {
        self.queue.withdraw_unsent(take);
    }

    /// The replica here applies a forwarded write next. It answers the open reads before that write
    /// in place of the leader: all of them, or none. `is_in_doubt`: that leader's term is over.
    pub(crate) fn reply_to_reads_before(
        &mut self,
        write: Forwarded,
        is_in_doubt: bool,
        replica: &mut Replica,
        context: &mut Context<'_>,
    ) {
        let is_own = write.is_of(context.config.node, context.boot);
        let Some(id) = is_own.then(|| self.queue.seek_applied(write.sequence.number)).flatten()
        else {
            return;
        };
        let client = self.queue.item(id).and_then(|item| item.origin.client());
        let reader = client.filter(|client| self.early.follows_read(*client, id, &self.queue));
        let Some((attempt, ids)) = reader.and_then(|_| self.queue.reads_before(id)) else { return };
        // Large replies wait for room, as long as their leader can still send them.
        let is_lost = is_in_doubt || self.queue.is_rewound();
        if !is_lost && (replica.base.raft.leads() || self.queue.is_any_paced(&ids)) {
            return;
        }
        let mut buffer = ArgsBuffer::default();
        let read = |id| {
            let reply =
                replica.read_at_once(&self.queue.item(id)?.request(&mut buffer), context)?;
            context.sessions.headroom.take(reply.0.len());
            Some((id, reply))
        };
        let replies: Option<Vec<_>> = ids.into_iter().map(read).collect();
        for (id, (reply, lookups)) in replies.into_iter().flatten() {
            if self.queue.admits(replica.base.id, id, attempt, context)
                && let Some(origin) = self.complete(id, reply.len(), context)
            {
                context.reply_to_read(replica.base.id, origin, &reply, lookups);
            }
        }
    }
}
