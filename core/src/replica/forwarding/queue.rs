//! The commands of an outbox, in order, with their state. Positions in the queue move only over
//! changed commands, so no turn visits all of them.
//!
//! Three ids cut the queue into parts:
//!
//! | ids | commands |
//! |---|---|
//! | from `first` to `next` | are on their way |
//! | from `next` to `reached` | were sent before, and will be sent again |
//! | from `reached` on | no leader can have taken, so they may be reordered or withdrawn |
//!
//! **Invariant: numbers rise along the queue without a gap, and a write keeps its number once a
//! leader may have taken it.**
//!
//! * `repeat`: decides which commands can be sent again.
//! * `turns`: reorders the commands that no leader can have taken.

mod repeat;
mod turns;

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

use crate::bytes::BufferPool;
use crate::command::{Scope, Spec};
use crate::context::{Caller, Context, Origin, Request, writes};
use crate::ids::{Keyspace, PartitionId};
use crate::message::Manner;
use crate::replica::forwarding::moves_element;
use crate::replica::read::read_order::{self, PASSED};
use crate::resp::{ArgsBuffer, Proto};
use crate::time::Instant;

pub(super) use repeat::Resend;

/// The reply to a read that cannot be repeated, because a later write of its client is applied,
/// and its keys may have changed since.
pub(crate) const OVERTAKEN: &str =
    "TRYAGAIN The leader was lost before it answered, and the key was written since: read it again";

/// Buffers kept for later, at most, and their largest capacity.
const SPARE: usize = 64;
const SPARE_BYTES: usize = 4 << 10;
/// An empty queue keeps room for this many commands.
const KEPT_ITEMS: usize = 1 << 10;

/// A command on its way to a leader.
#[derive(Debug)]
pub(super) struct Item {
    pub(super) origin: Origin,
    pub(super) spec: &'static Spec,
    pub(super) keyspace: Keyspace,
    pub(super) proto: Proto,
    /// [`crate::resp::Args::put`].
    pub(super) args: Vec<u8>,
    /// Its number among the writes, once a leader may have taken it.
    pub(super) number: Option<u64>,
    /// For a read that is sent again: the number of the next write of its client.
    pub(super) before: Option<u64>,
    pub(super) manner: Manner,
    writes: bool,
    /// The attempt that last sent it; 0 if no present attempt may have been taken.
    attempt: u64,
    /// The leader of an earlier attempt may have taken it.
    in_doubt: bool,
    /// The first attempt whose leader may have taken it.
    first_attempt: u64,
    /// An earlier read of its client was sent again in this attempt.
    min_attempt: u64,
    /// A later read of its client was answered before this attempt.
    passed_before: u64,
    done: bool,
    /// It is done because a leader has answered it.
    has_reply: bool,
    deadline: Instant,
}

impl Item {
    /// The command, without its number.
    pub(super) fn request<'a>(&'a self, buffer: &'a mut ArgsBuffer) -> Request<'a> {
        let Self { origin, spec, keyspace, proto, manner, .. } = *self;
        let args = buffer.decode(&self.args).expect("it was encoded here");
        Request { origin, spec, keyspace, proto, args, forwarded: None, manner }
    }

    /// Whether a leader may have taken it, in the last attempt that sent it or in an earlier one.
    fn may_be_taken(&self) -> bool {
        self.attempt != 0 || self.in_doubt
    }

    /// Whether its number, if any, can never go to another write. The replicas would take that
    /// write for a repetition of this one.
    fn keeps_number(&self) -> bool {
        if self.done { self.number.is_some() } else { self.may_be_taken() }
    }

    /// Whether it is a message in a channel that a leader may have published.
    fn may_be_published(&self) -> bool {
        self.spec.scope == Scope::Publish && !self.done && self.attempt != 0
    }
}

/// Commands in the order of their arrival, with consecutive ids.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    items: VecDeque<Item>,
    /// The id of the first item, which is not done.
    first: u64,
    /// The id of the next item to send. All items before it are on their way.
    next: u64,
    /// No leader can have taken an item from this id on. Only writes before it have numbers, in
    /// order.
    reached: u64,
    /// Items before `next` that are not done.
    flying: usize,
    /// Those among them whose replies the leader sends only when they have room.
    paced: BTreeSet<u64>,
    /// Bytes of all commands.
    bytes: usize,
    /// The number of writes that [reread](Spec::rereads).
    costly: usize,
    /// The last number given to a write.
    numbered: u64,
    /// All writes with smaller ids are done.
    unsettled: u64,
    /// The replica here has applied all writes with smaller ids.
    applied: u64,
    /// All items with smaller ids were checked after their deadlines.
    overdue: u64,
    /// The latest attempt that has brought a reply.
    newest_reply: u64,
    /// The same for the replies of leaders to reads, which may be ahead of the replica here.
    newest_read: u64,
    /// Some items will be sent again.
    rewound: bool,
    /// The items before this id were here when a leader last refused some.
    refused: u64,
    /// The write of a woken client may be among the unsent items.
    has_woken: bool,
    /// [`Queue::give_turns`] pauses until then.
    sorted_until: Instant,
    spare: Vec<Vec<u8>>,
    /// The last buffer that was too large to keep here.
    pub(super) freed: Vec<u8>,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// The id of the oldest that is not done.
    pub(super) fn first(&self) -> u64 {
        self.first
    }

    pub(in crate::replica) fn len(&self) -> usize {
        self.items.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn costly(&self) -> usize {
        self.costly
    }

    /// Visits the id and origin of each read that is not done.
    pub(crate) fn each_read(&self, visit: &mut dyn FnMut(u64, Origin)) {
        let reads = (self.first..).zip(&self.items).filter(|(_, it)| !it.done && !it.writes);
        reads.for_each(|(id, item)| visit(id, item.origin));
    }

    /// The memory of its commands.
    pub(crate) fn memory(&self) -> usize {
        self.bytes + self.items.len() * size_of::<Item>()
    }

    /// The size by which the reply to a command limits the next ones.
    #[inline]
    pub(super) fn weight(&self, id: u64, reply: usize, context: &Context<'_>) -> usize {
        let paced = context.paced_reply(reply);
        let has_waited = || self.item(id).is_some_and(|it| !it.writes) || self.paced.contains(&id);
        if paced < reply && has_waited() { paced } else { reply }
    }

    /// Whether a command is on its way.
    pub(super) fn is_flying(&self, id: u64) -> bool {
        id < self.next
    }

    /// The number of commands on their way.
    pub(super) fn flying(&self) -> usize {
        self.flying
    }

    /// The number of those whose replies may come at any time.
    pub(super) fn unpaced(&self) -> usize {
        self.flying - self.paced.len()
    }

    /// Whether the next command waits for a long write. A leader refuses writes while it proposes
    /// one, so the whole queue would be sent again for each of them.
    pub(super) fn awaits_long_write(&self, context: &Context<'_>) -> bool {
        let max = context.config.limits.entry_bytes;
        let is_long = |item: &Item| item.writes && !item.done && item.args.len() > max;
        (1..self.refused).contains(&self.next)
            && context.sessions.headroom.is_limited()
            && self.item(self.next - 1).is_some_and(is_long)
    }

    pub(super) fn push(&mut self, request: &Request<'_>, deadline: Instant, pool: &mut BufferPool) {
        let bytes = request.args.encoded_len();
        let spare = self.spare.pop_if(|_| bytes <= SPARE_BYTES);
        let mut args = spare.unwrap_or_else(|| pool.take(bytes));
        args.clear();
        request.args.put(&mut args);
        self.bytes += args.len();
        self.costly += usize::from(request.spec.rereads);
        self.has_woken |= request.spec.waits_for_element();
        self.items.push_back(Item {
            origin: request.origin,
            spec: request.spec,
            keyspace: request.keyspace,
            proto: request.proto,
            args,
            number: None,
            before: None,
            manner: request.manner,
            writes: writes(request.spec),
            attempt: 0,
            in_doubt: false,
            first_attempt: 0,
            min_attempt: 0,
            passed_before: u64::MAX,
            done: false,
            has_reply: false,
            deadline,
        });
    }

    /// The next command to send, and its deadline.
    pub(super) fn peek(&self) -> Option<(&Item, Instant)> {
        let mut unsent = self.items.range((self.next - self.first) as usize..);
        unsent.find(|item| !item.done).map(|item| (item, item.deadline))
    }

    /// Whether the write of a woken client is the next command to send, or has now become that.
    pub(super) fn is_woken_next(&mut self) -> bool {
        if self.has_woken {
            self.advance_woken();
            self.has_woken = self.peek().is_some_and(|(item, _)| item.spec.waits_for_element());
        }
        self.has_woken
    }

    /// Takes the next command to send, with its id. A write gets its number.
    pub(super) fn send_next(&mut self, attempt: u64) -> Option<(u64, &Item)> {
        self.take_next(attempt, true)
    }

    /// The same, but a write gets a number only if it `needs_number`.
    pub(super) fn take_next(&mut self, attempt: u64, needs_number: bool) -> Option<(u64, &Item)> {
        let (id, at) = loop {
            let id = self.next;
            let at = (self.next - self.first) as usize;
            if !self.items.get(at)?.done {
                break (id, at);
            }
            self.next += 1;
        };
        self.next = id + 1;
        self.reached = self.reached.max(self.next);
        self.flying += 1;
        let item = &mut self.items[at];
        // No refusal has come for the last attempt, so its leader may have taken the command.
        item.in_doubt |= item.attempt != 0;
        item.first_attempt = if item.in_doubt { item.first_attempt } else { attempt };
        item.attempt = attempt;
        if needs_number && item.writes && item.number.is_none() {
            self.numbered += 1;
            item.number = Some(self.numbered);
        }
        Some((id, item))
    }

    /// The last number before the oldest write that is not done. No write up to it is sent again,
    /// so the replicas may forget those replies.
    pub(super) fn settled(&mut self) -> u64 {
        self.seek_unsettled();
        let number = self.item(self.unsettled).and_then(|item| item.number);
        number.map_or(self.numbered, |number| number - 1)
    }

    /// Moves `unsettled` to the oldest write that is not done.
    fn seek_unsettled(&mut self) {
        self.unsettled = self.unsettled.max(self.first);
        while self.item(self.unsettled).is_some_and(|item| item.done || !item.writes) {
            self.unsettled += 1;
        }
    }

    /// The write of this number, if it is not done.
    pub(super) fn find(&mut self, number: u64) -> Option<u64> {
        self.seek_unsettled();
        let start = (self.unsettled - self.first) as usize;
        let reached = (self.reached - self.first) as usize;
        let numbered = self.items.range(start.min(reached)..reached);
        // Numbers rise along the queue, and most often the first one matches.
        let mut later = numbered.enumerate().skip_while(|(_, item)| item.number < Some(number));
        let (at, item) = later.next()?;
        (item.number == Some(number) && !item.done).then_some(self.unsettled + at as u64)
    }

    /// The write that the replica here applies next, even if it is done. `None` if no open command
    /// is before it.
    pub(super) fn seek_applied(&mut self, number: u64) -> Option<u64> {
        self.applied = self.applied.max(self.first);
        while self.applied < self.reached && self.item(self.applied)?.number < Some(number) {
            self.applied += 1;
        }
        let is_found = self.item(self.applied)?.number == Some(number);
        (is_found && self.applied > self.first).then_some(self.applied)
    }

    /// Whether the leader holds the reply to one of these commands back, until it has room.
    pub(super) fn is_any_paced(&self, ids: &[u64]) -> bool {
        ids.iter().any(|id| self.paced.contains(id))
    }

    /// The origin of a command that is not done.
    pub(super) fn origin(&self, id: u64) -> Option<Origin> {
        self.item(id).filter(|item| !item.done).map(|item| item.origin)
    }

    /// The client of a read that is not done, if its order matters.
    pub(super) fn reader(&self, id: u64) -> Option<Caller> {
        self.item(id).filter(|it| !it.done).and_then(|it| read_order::reader(it.origin, it.spec))
    }

    /// Whether a client waits for a write that has a number, or for a read before such a write.
    pub(super) fn has_numbered_write(&self) -> bool {
        let mut sent = self.items.range(..(self.reached - self.first) as usize);
        let is_numbered = |it: &Item| it.number.is_some() && !moves_element(it.origin, it.spec);
        sent.any(|it| !it.done && (it.before.is_some() || is_numbered(it)))
    }

    /// Offers the commands that no leader can have taken, and finishes those that `take` takes.
    pub(super) fn withdraw_unsent(&mut self, take: &mut dyn FnMut(&Request<'_>) -> bool) {
        let mut buffer = ArgsBuffer::default();
        for id in self.reached..self.first + self.items.len() as u64 {
            if self.item(id).is_some_and(|item| !item.done && take(&item.request(&mut buffer))) {
                self.finish(id);
            }
        }
    }

    /// Whether a reply counts. Along the reads of a client, the attempts that answer them never
    /// fall. So a reply that is too old is ignored, and one that is too new fails its read.
    pub(super) fn admits(
        &mut self,
        partition: PartitionId,
        id: u64,
        attempt: u64,
        context: &mut Context<'_>,
    ) -> bool {
        let item = id.checked_sub(self.first).and_then(|at| self.items.get_mut(at as usize));
        let Some(item) = item.filter(|item| !item.done) else { return false };
        // This reply may show a newer state than a later read of the client has seen.
        if attempt >= item.passed_before {
            context.reply_to(partition, item.origin, item.proto, |reply| reply.error(PASSED));
            self.finish(id);
            return false;
        }
        // The replies of a slow attempt still count, as long as they all come first.
        let is_next = id == self.first && self.newest_reply <= attempt;
        if attempt < item.min_attempt && !is_next {
            return false;
        }
        item.has_reply = true;
        self.newest_reply = self.newest_reply.max(attempt);
        true
    }

    /// A leader has answered a command in `attempt`.
    #[inline]
    pub(super) fn note_reply(&mut self, id: u64, attempt: u64) {
        if attempt > self.newest_read && self.reader(id).is_some() {
            self.newest_read = attempt;
        }
    }

    /// Finishes a command that the replica here has taken in `attempt`.
    pub(super) fn finish_here(&mut self, id: u64, attempt: u64) {
        self.newest_reply = attempt;
        // Any other read follows the open reads of its client, and waits for them in the replica.
        if self.item(id).is_some_and(|item| item.before.is_some()) {
            self.newest_read = attempt;
        }
        self.finish(id);
    }

    /// Finishes a command. Returns its origin unless it was done before.
    pub(super) fn finish(&mut self, id: u64) -> Option<Origin> {
        let at = id.checked_sub(self.first)? as usize;
        let item = self.items.get_mut(at).filter(|item| !item.done)?;
        item.done = true;
        let origin = item.origin;
        if id < self.next {
            self.flying -= 1;
            self.paced.remove(&id);
        }
        while let Some(Item { args, spec, .. }) = self.items.pop_front_if(|item| item.done) {
            self.first += 1;
            self.costly -= usize::from(spec.rereads);
            self.bytes -= args.len();
            if args.capacity() > SPARE_BYTES {
                self.freed = args;
            } else if self.spare.len() < SPARE {
                self.spare.push(args);
            }
        }
        if self.items.is_empty() && self.items.capacity() > KEPT_ITEMS {
            self.items.shrink_to(KEPT_ITEMS);
        }
        self.next = self.next.max(self.first);
        self.reached = self.reached.max(self.first);
        Some(origin)
    }

    /// Whether the oldest command has waited for its whole request timeout.
    pub(super) fn is_first_overdue(&self, now: Instant) -> bool {
        self.items.front().is_some_and(|item| item.deadline <= now)
    }

    /// Gives up the oldest command.
    pub(super) fn finish_first(&mut self) -> Option<Origin> {
        self.finish(self.first)
    }

    /// Marks all commands to be sent again.
    pub(super) fn rewind(&mut self) {
        self.rewound = true;
        self.next = self.first;
        self.flying = 0;
        self.paced.clear();
    }

    /// A receiver may have forgotten what it took, so its refusals prove nothing of sent commands.
    pub(super) fn doubt_sent(&mut self) {
        let reached = self.items.range_mut(..(self.reached - self.first) as usize);
        reached.for_each(|item| item.in_doubt |= item.attempt != 0);
    }

    /// Marks all commands from `id` on to be sent again, if `attempt` has sent that one. No leader
    /// has done it.
    pub(super) fn rewind_to(&mut self, id: u64, attempt: u64) -> bool {
        let Some(at) = id.checked_sub(self.first) else { return false };
        let item = self.items.get_mut(at as usize);
        let item = item.filter(|item| !item.done && item.attempt == attempt);
        let Some(item) = item else { return false };
        if !item.writes {
            item.attempt = 0;
        }
        if id >= self.next {
            return false;
        }
        let flying =
            self.items.range((id - self.first) as usize..(self.next - self.first) as usize);
        self.flying -= flying.filter(|item| !item.done).count();
        self.paced.retain(|paced| *paced < id);
        self.next = id;
        self.rewound = true;
        true
    }

    /// No leader took the commands that `attempt` has sent from `id` on, so they are sent again.
    /// Writes that no earlier attempt sent lose their numbers. Returns whether there were any.
    pub(super) fn take_back(&mut self, id: u64, attempt: u64) -> bool {
        let Some(lowest) = self.first_sent_in(attempt, id) else { return false };
        self.rewind_to(lowest, attempt);
        self.refused = self.first + self.items.len() as u64;
        for id in lowest..self.reached {
            let item = &mut self.items[(id - self.first) as usize];
            if item.attempt == attempt {
                item.attempt = 0;
            }
        }
        self.overdue = self.overdue.min(lowest);
        self.take_numbers_back(lowest);
        true
    }

    /// The first command from the id `from` on that is not done, and that `attempt` has sent last.
    fn first_sent_in(&self, attempt: u64, from: u64) -> Option<u64> {
        (from.max(self.first)..self.reached).find(|id| {
            let item = &self.items[(id - self.first) as usize];
            !item.done && item.attempt == attempt
        })
    }

    /// Takes numbers back from the last numbered writes, down to `min`, if no leader can have
    /// taken them.
    fn take_numbers_back(&mut self, min: u64) {
        while self.reached > min {
            let item = &mut self.items[(self.reached - 1 - self.first) as usize];
            // Numbers have no gaps, so all writes before this command keep theirs too.
            if item.keeps_number() {
                return;
            }
            if let Some(number) = item.number.take() {
                assert_eq!(number, self.numbered, "numbers rise along the queue");
                self.numbered -= 1;
            }
            item.before = None;
            self.reached -= 1;
            self.applied = self.applied.min(self.reached);
        }
    }

    /// The next overdue command that can be given up: a read, or a write that no leader can have
    /// taken.
    pub(super) fn next_overdue(&mut self, now: Instant) -> Option<(u64, Proto)> {
        self.overdue = self.overdue.max(self.first);
        while let Some(item) = self.item(self.overdue).filter(|item| item.deadline <= now) {
            if !item.done && item.number.is_none() && !item.may_be_published() {
                return Some((self.overdue, item.proto));
            }
            self.overdue += 1;
        }
        None
    }

    /// The next command to send, if it is a client's read, or a write that no leader can have
    /// taken.
    pub(super) fn next_refusable(&self) -> Option<(u64, Proto)> {
        let mut unsent = (self.next..).zip(self.items.range((self.next - self.first) as usize..));
        let (id, item) = unsent.find(|(_, item)| !item.done)?;
        (item.number.is_none() && item.origin.client().is_some()).then_some((id, item.proto))
    }

    /// Finishes an overdue command. Its place may stay for long behind a write in doubt, and the
    /// engine repeats its own commands. So their bytes go at once; only those of clients are read
    /// again, to keep their order.
    pub(super) fn give_up(&mut self, id: u64) -> Option<Origin> {
        let item = self.items.get_mut(id.checked_sub(self.first)? as usize)?;
        if item.origin.client().is_none() {
            self.bytes -= core::mem::take(&mut item.args).len();
        }
        self.finish(id)
    }

    /// The row and the arguments of a command, if it reports a change of subscribers.
    pub(super) fn subscription(&self, id: u64) -> Option<(&'static Spec, Vec<u8>)> {
        let item = self.item(id).filter(|item| matches!(item.spec.scope, Scope::Subscribe(_)))?;
        Some((item.spec, item.args.clone()))
    }

    /// The leader still works on a command, which gets more time.
    pub(super) fn note_running(&mut self, id: u64, attempt: u64, context: &Context<'_>) {
        let deadline = context.now.mono.plus(context.config.timing.request_timeout);
        let at = id.checked_sub(self.first).map(|at| at as usize);
        if let Some(item) = at.and_then(|at| self.items.get_mut(at)) {
            item.deadline = item.deadline.max(deadline);
            let is_flying = id < self.next && !item.done && item.attempt == attempt;
            if is_flying && !item.spec.runs_script() && context.paces_replies() {
                self.paced.insert(id);
            }
        }
    }

    /// The number of commands from the oldest write on that is not done.
    pub(crate) fn open_writes(&self) -> usize {
        self.items.iter().position(|it| it.writes && !it.done).map_or(0, |at| self.items.len() - at)
    }

    /// The next deadline.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.item(self.overdue.max(self.first)).map(|item| item.deadline)
    }

    pub(super) fn item(&self, id: u64) -> Option<&Item> {
        self.items.get(id.checked_sub(self.first)? as usize)
    }
}

#[cfg(test)]
mod tests;
