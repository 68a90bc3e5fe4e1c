//! A deposed leader passes the commands of its own clients on to its successor.
//!
//! Unlike forwarded writes, theirs have no numbers, so the successor could not tell a repeated one.
//! They cost nothing extra until the leadership ends. Then the leader copies them out of its log.
//!
//! **Invariant: such a write is sent again only once a committed entry has replaced its own.**
//!
//! **Invariant: until then, no other command of its client leaves for this partition.** All of them
//! then enter the outbox in the order in which the client has sent them. Other clients do not wait.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use crate::bytes::Reader;
use crate::command::spec::flag;
use crate::command::{self, Scope};
use crate::context::{Caller, Context, Origin, Request, StoredRequest, writes};
use crate::entry::{self, Kind};
use crate::ids::{Index, PartitionId, Term};
use crate::message::{Fate, Manner};
use crate::raft::Log;
use crate::replica::base::Base;
use crate::replica::forwarding::{NO_LEADER, OVERTAKEN};
use crate::replica::{Outbox, Replica};
use crate::resp::{ArgsBuffer, Proto};
use crate::session::ENGINE;
use crate::time::{Instant, Span, Stamp};

/// A client, the number of its command, and the part of that.
type Place = (Caller, u64, u16);

/// The commands that a deposed leader has taken back.
#[derive(Debug, Default)]
pub(in crate::replica) struct Recalled {
    /// The writes in the log whose fate is unknown.
    logged: BTreeMap<Place, StoredRequest>,
    /// The commands that have had no effect.
    unsent: BTreeMap<Place, StoredRequest>,
    /// Writes whose Unix times the log has changed, from the moment at which they were taken.
    originals: BTreeMap<Place, StoredRequest>,
    bytes: usize,
    /// [`Replica::commands`] when the writes were last copied.
    copied_at: u64,
    /// Whether the outbox may have later commands of these clients.
    has_new: bool,
    /// Whether some client may have no write in the log any more.
    is_due: bool,
}

/// `None` unless a client of this node has sent the command. Engines repeat their own.
fn place_of(origin: Origin) -> Option<Place> {
    let ticket = origin.ticket().filter(|ticket| ticket.client != ENGINE)?;
    Some((origin.client()?, ticket.sequence, ticket.part))
}

fn all_of(client: Caller) -> RangeInclusive<Place> {
    (client, 0, 0)..=(client, u64::MAX, u16::MAX)
}

impl Recalled {
    #[inline]
    pub(in crate::replica) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    pub(in crate::replica) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether [`Self::pass_on`] has work.
    #[inline]
    pub(in crate::replica) fn is_due(&self) -> bool {
        self.is_due
    }

    /// Keeps a write that the log will not hold as its client has sent it.
    #[cold]
    pub(super) fn keep_original(&mut self, request: &Request<'_>, context: &mut Context<'_>) {
        if let Some(place) = place_of(request.origin) {
            let original = self.store(request, context);
            self.originals.insert(place, original);
        }
    }

    /// Takes a command that has had no effect. Returns false if it has no order to keep. Changes of
    /// subscriptions have that of their node.
    pub(in crate::replica) fn add(
        &mut self,
        request: &Request<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        let place = place_of(request.origin);
        let Some(place) = place.filter(|_| !matches!(request.spec.scope, Scope::Subscribe(_)))
        else {
            return false;
        };
        if !self.has(place.0) {
            self.has_new = true;
            self.is_due = true;
        }
        let command = self.store(request, context);
        assert!(self.unsent.insert(place, command).is_none(), "a command is in one place");
        true
    }

    /// Takes a command if its client has others here.
    #[cold]
    pub(in crate::replica) fn holds(
        &mut self,
        request: &Request<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        let has_earlier = request.origin.client().is_some_and(|client| self.has(client));
        has_earlier && self.add(request, context)
    }

    /// Gives the outbox the commands of the clients that have no write in the log. They fail if
    /// they are too old, or their client has left: it may have written newer values since.
    #[cold]
    pub(in crate::replica) fn pass_on(
        &mut self,
        id: PartitionId,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        assert!(!self.has_new, "their later commands have left the outbox");
        let logged = &self.logged;
        let mut buffer = ArgsBuffer::default();
        let is_free = |place: &Place| logged.range(all_of(place.0)).next().is_none();
        for (_, command) in self.unsent.extract_if(.., |place, _| is_free(place)) {
            self.bytes -= size(&command);
            let waited = context.now.mono.since(command.since);
            if waited < context.config.timing.request_timeout && !context.has_left(command.origin) {
                outbox.accept(id, &command.request(&mut buffer), context);
            } else {
                context.reply_to(id, command.origin, command.proto, |reply| reply.error(NO_LEADER));
            }
        }
        self.is_due = false;
    }

    fn has(&self, client: Caller) -> bool {
        [&self.logged, &self.unsent].iter().any(|it| it.range(all_of(client)).next().is_some())
    }

    fn store(&mut self, request: &Request<'_>, context: &mut Context<'_>) -> StoredRequest {
        let command = StoredRequest::new(request, context.now.mono);
        self.bytes += size(&command);
        context.sessions.headroom.take(size(&command));
        command
    }

    /// Copies the last operations of a batch, one for each of these waiters. They count as
    /// waiting `since` then.
    fn copy(
        &mut self,
        batch: &[u8],
        since: Instant,
        waiters: impl DoubleEndedIterator<Item = (Origin, Proto)>,
        context: &mut Context<'_>,
    ) {
        let mut reader = Reader::new(batch);
        let mut operations: Vec<_> =
            core::iter::from_fn(|| entry::take_operation(&mut reader).ok()?).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        for (origin, proto) in waiters.rev() {
            let operation = operations.pop().expect("each waiter has an operation");
            let place = place_of(origin).filter(|place| !self.logged.contains_key(place));
            // The log has only the reply of a transaction across partitions. Its engine retries.
            let Some((place, (keyspace, words))) = place.zip(command::words_of(operation.bytes))
            else {
                continue;
            };
            let args = buffer.compose(&mut bytes, &words);
            let Ok(spec) = command::resolve_sent(&args) else { unreachable!("it was resolved") };
            let request = Request {
                origin,
                spec,
                keyspace,
                proto,
                args,
                forwarded: None,
                manner: Manner::Usual,
            };
            let original = self.originals.remove(&place);
            let mut write = original.unwrap_or_else(|| self.store(&request, context));
            write.since = since;
            self.logged.insert(place, write);
            self.has_new = true;
        }
    }

    /// Forgets a write that will not be sent again. Returns the earlier reads of its client.
    fn settle(&mut self, write: Origin) -> Vec<StoredRequest> {
        let Some(place) = place_of(write) else { return Vec::new() };
        let write = self.logged.remove(&place).or_else(|| self.originals.remove(&place));
        let is_read = |it: &StoredRequest| !writes(it.spec) && !it.spec.has(flag::PUBSUB);
        let earlier = self.unsent.extract_if((place.0, 0, 0)..place, |_, it| is_read(it));
        let reads: Vec<_> = earlier.map(|(_, read)| read).collect();
        self.bytes -= reads.iter().chain(&write).map(size).sum::<usize>();
        self.is_due |= !self.unsent.is_empty();
        reads
    }
}

fn size(command: &StoredRequest) -> usize {
    size_of::<StoredRequest>() + command.args.len()
}

/// Takes back all commands that a replica can no longer finish, if it has lost its leadership.
#[inline]
pub(in crate::replica) fn all(
    replica: &mut Replica,
    outbox: &mut Outbox,
    context: &mut Context<'_>,
) {
    let Replica { base, recalled, reads, channels, held, commands, .. } = &*replica;
    let is_working_leader = base.raft.leads() && !base.is_corrupt();
    if is_working_leader {
        return;
    }
    let has_uncopied_writes = recalled.copied_at != *commands;
    if has_uncopied_writes || recalled.has_new || reads.len() + channels.len() + held.len() > 0 {
        take_back(replica, outbox, context);
    }
}

#[cold]
fn take_back(replica: &mut Replica, outbox: &mut Outbox, context: &mut Context<'_>) {
    copy_writes(replica, context);
    replica.return_reads(outbox, context);
    replica.return_held(outbox, context);
    let recalled = &mut replica.recalled;
    if core::mem::take(&mut recalled.has_new) {
        outbox.withdraw_unsent(&mut |request| recalled.holds(request, context));
    }
}

/// Copies the unapplied writes of this node's clients, before the log or the batch drops them.
#[cold]
pub(in crate::replica) fn copy_writes(replica: &mut Replica, context: &mut Context<'_>) {
    let Replica { base, recalled, waiters, commands, .. } = replica;
    let Base { raft, batch, log_clock, .. } = base;
    if core::mem::replace(&mut recalled.copied_at, *commands) == *commands {
        return;
    }
    // A corrupt leader still commits its log. From now on, only that gives these writes a reply.
    for waiter in &mut *waiters {
        waiter.local = false;
    }
    batch.reply_after_commit();
    for same in waiters.make_contiguous().chunk_by(|a, b| (a.index, a.term) == (b.index, b.term)) {
        if same.iter().any(|waiter| place_of(waiter.origin).is_some())
            && let Some((body, stamp)) = batch_at(same[0].index, same[0].term, &raft.log)
        {
            // The process may have been paused for long before it noticed anything.
            let age = log_clock.read(context.now).wall().0.saturating_sub(stamp.wall().0);
            let since = Instant(context.now.mono.0.saturating_sub(Span::millis(age).0));
            recalled.copy(&body, since, same.iter().map(|it| (it.origin, it.proto)), context);
        }
    }
    batch.copy_shared(usize::MAX);
    recalled.copy(batch.operations(), context.now.mono, batch.origins(), context);
}

/// The operations and the stamp of the batch that ends with an entry, unless that was replaced.
fn batch_at(last: Index, term: Term, log: &Log) -> Option<(Vec<u8>, Stamp)> {
    let at = |index| entry::decode(log.entry(Index(index)).filter(|it| it.0 == term)?.1).ok();
    let earlier = (1..last.0).rev().map_while(at).take_while(|entry| entry.kind == Kind::Part);
    let mut parts: Vec<_> = [at(last.0)?].into_iter().chain(earlier).map(|it| it.body).collect();
    parts.reverse();
    Some((parts.concat(), at(last.0)?.stamp))
}

/// A write will never be applied from this log, so it goes to the next leader.
pub(in crate::replica) fn overwritten(
    replica: &mut Replica,
    write: Origin,
    context: &mut Context<'_>,
) {
    let Replica { base: Base { id, raft, .. }, recalled, .. } = replica;
    let place = place_of(write);
    if let Some((place, write)) = place.and_then(|place| recalled.logged.remove_entry(&place)) {
        recalled.unsent.insert(place, write);
        recalled.is_due = true;
    } else {
        context.not_taken(*id, write, Fate::Overwritten, raft.term(), raft.leader());
        forget(replica, write, context);
    }
}

/// A committed write is applied next. This is the last state that earlier reads of its client may
/// see, and it is recent enough, because the write came after them.
#[cold]
pub(in crate::replica) fn committed(
    replica: &mut Replica,
    write: Origin,
    context: &mut Context<'_>,
) {
    let mut buffer = ArgsBuffer::default();
    for read in replica.recalled.settle(write) {
        match replica.read_at_once(&read.request(&mut buffer), context) {
            Some((reply, lookups)) => {
                context.reply_to_read(replica.base.id, read.origin, &reply, lookups);
            }
            None => {
                context
                    .reply_to(replica.base.id, read.origin, read.proto, |it| it.error(OVERTAKEN));
            }
        }
    }
}

/// A write has got its reply in another way, and may be applied.
#[cold]
pub(in crate::replica) fn forget(replica: &mut Replica, write: Origin, context: &mut Context<'_>) {
    for read in replica.recalled.settle(write) {
        context.reply_to(replica.base.id, read.origin, read.proto, |reply| reply.error(OVERTAKEN));
    }
}
