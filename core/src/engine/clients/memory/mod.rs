//! Keeps all that clients make an engine hold within one share: `maxmemory-clients`.
//!
//! **Invariant: after each turn, clients hold at most their share and one item.** A share that is
//! smaller than that item also allows for the copy that a script's client keeps. Once the share is
//! tight, only modest clients are served, large reads wait, and other nodes hold their large
//! replies back. If that brings no relief, the clients that hold most are closed.
//!
//! * `suspects`: the clients behind memory that the accounts miss.
//! * `crowding`: what the clients of other nodes make a leader keep.
//! * `shedding`: when to look for the old values that waiting reads hold.
//! * `report`: the memory of the whole node, for INFO.
//! * `idle`: closes clients that were silent for too long.

pub(in crate::engine) mod crowding;
pub(super) mod idle;
pub(super) mod report;
mod shedding;
mod suspects;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::budget::Holder;
use crate::command::{self, Ceiling, Scope, Spec, can_run_later};
use crate::context::read_queue::{PAUSE_LASTS, shed_outdated, start_reads};
use crate::context::{Context, writes};
use crate::engine::clients::memory::crowding::Crowding;
use crate::engine::clients::memory::shedding::Shedding;
use crate::engine::clients::memory::suspects::Suspects;
use crate::engine::clients::{Clients, kind_of};
use crate::engine::partitions::Partitions;
use crate::headroom::Lack;
use crate::ids::ClientId;
use crate::message::{self, Message};
use crate::replica::Replica;
use crate::resp::Args;
use crate::session::{COMMAND_BYTES, ClientShare, Holding, Kind, NAME_BYTES};
use crate::time::{Instant, Span};

/// The holders that draw on the share.
const HOLDERS: [Holder; 4] = [Holder::Commands, Holder::Replies, Holder::Sessions, Holder::Output];
/// How long commands wait for clients that make no room.
const TIMEOUT: Span = Span::millis(1_000);
/// No client can read while its engine stalls. So a turn uses at most this much of the request
/// timeout.
const LONGEST_TURN: Span = Span::millis(100);
/// The time between two counts while there is much room.
const COUNT_EVERY: Span = Span::millis(500);
/// The time between two turns while anything waits. A client that reads causes no turn.
const POLL_EVERY: Span = Span::millis(10);
/// A command may count this often: at its client, on its way, and at its partition.
const COUNTED_COPIES: usize = 3;
/// The fixed memory of a connection, and that of one which the node translates for.
const CONNECTION_BYTES: usize = 2 << 10;
const TRANSLATED_BYTES: usize = 24 << 10;

/// The last count of what clients hold, and its consequences.
#[derive(Debug, Default)]
pub(in crate::engine) struct Memory {
    held: Holding,
    /// The part of it beyond the share that waits for its clients: to read, or to send EXEC.
    pub(in crate::engine) resting: usize,
    counted_at: Instant,
    /// The next count is due at this time, or at this use.
    due: (Instant, usize),
    /// The commands that the headroom has counted.
    commands: u64,
    /// Whether a command was refused in this turn.
    has_refused: bool,
    waiting: Option<Waiting>,
    /// Whether the other engines and the other nodes were asked to pause, and when to repeat it.
    paused: (bool, bool),
    repeat_at: Instant,
    /// Whether another engine has passed a long reply in this turn.
    pub(in crate::engine) owes_receipt: bool,
    shedding: Shedding,
    crowding: Crowding,
    suspects: Suspects,
    pub(in crate::engine) wake: Option<Instant>,
    /// The clients that were closed for their memory.
    pub(in crate::engine) evicted: u64,
}

/// A period in which commands wait, and clients read too little to make room.
#[derive(Debug)]
struct Waiting {
    /// The time that clients have had to make room, counted up to `seen_at`.
    lasted: Span,
    seen_at: Instant,
    max_unread: usize,
}

impl Clients {
    /// Whether a command has to wait for memory.
    #[inline(always)]
    pub(super) fn lacks_memory(
        &mut self,
        client: ClientId,
        args: &Args<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> bool {
        context.sessions.headroom.is_tight()
            && self.waits_for_headroom(client, args, partitions, context)
    }

    /// The same, now that the headroom seems tight.
    #[cold]
    fn waits_for_headroom(
        &mut self,
        client: ClientId,
        args: &Args<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> bool {
        if self.memory.counted_at < context.now.mono {
            self.count_memory(partitions, context);
        }
        let waits =
            context.sessions.headroom.is_tight() && !self.memory.spares(client, args, context);
        self.memory.has_refused |= waits;
        waits
    }

    /// Ends a turn: closes clients, starts reads, and tells others whether to pause.
    #[inline]
    pub(in crate::engine) fn review_memory(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let memory = &mut self.memory;
        let headroom = &mut context.sessions.headroom;
        let now = context.now.mono;
        let before = core::mem::replace(&mut memory.commands, context.counts.commands);
        headroom.take(memory.commands.saturating_sub(before) as usize * COMMAND_BYTES);
        let is_due = now >= memory.due.0 || headroom.used() >= memory.due.1;
        if is_due
            || headroom.is_tight()
            || memory.wake.is_some()
            || memory.owes_receipt
            || context.read_queue.has_waiting()
            || context.read_queue.has_scripts()
            || context.read_queue.is_sibling_behind(headroom.portion(), now)
        {
            self.relieve(is_due, partitions, context);
        }
    }

    #[cold]
    fn relieve(&mut self, is_due: bool, partitions: &mut Partitions, context: &mut Context<'_>) {
        let now = context.now.mono;
        let log_bytes = context.wal.bytes();
        let runs = |id, number| partitions.replica(id).is_some_and(|it| it.runs_read(number));
        context.read_queue.end_scripts(runs);
        let shedding = &mut self.memory.shedding;
        if context.read_queue.has_waiting()
            && shedding.is_due(now, log_bytes, context.sessions.headroom.portion())
        {
            let compared = shed_outdated(|id| partitions.get(id)?.store(), context);
            shedding.note_search(now, log_bytes, compared);
        }
        if is_due {
            self.count_memory(partitions, context);
        }
        let suspects = self.memory.suspects.close(context);
        self.memory.evicted += suspects;
        let has_closed = suspects > 0 || self.memory.close_greedy(context);
        if has_closed {
            self.count_memory(partitions, context);
        }
        let memory = &mut self.memory;
        start_reads(without_item(memory.held, context), context);
        memory.announce(context);
        let waits = core::mem::take(&mut memory.has_refused) || context.read_queue.has_waiting();
        let may_go_on = has_closed || context.out.replies.filled().next().is_some();
        let pause = if may_go_on { Span(0) } else { POLL_EVERY };
        memory.wake =
            (waits || memory.paused.1 || memory.waiting.is_some()).then(|| now.plus(pause));
    }

    /// Counts what clients hold, here and in all partitions.
    fn count_memory(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let mut held = context.read_queue.holding();
        let mut spared = 0;
        let mut fixed = 0;
        let mut queued = 0;
        for (_, client) in context.sessions.iter_mut() {
            queued += client.connection.transaction.as_ref().map_or(0, |it| it.memory());
            let mut own = client.holding(&context.out.replies);
            own.commands += client.tidy();
            spared +=
                if client.connection.no_evict { own.total() + client.shared_bytes() } else { 0 };
            held.add(own);
            fixed += if client.connection.within { TRANSLATED_BYTES } else { CONNECTION_BYTES };
        }
        held.output += context.sessions.channels.shared.bytes();
        let audience = context.sessions.channels.audience.memory();
        let mut kept = context.sessions.headroom.portion();
        let mut for_others = audience.remote;
        partitions.each(context, |partition, _| {
            held.add(partition.count_for_clients(&mut kept));
            for_others += partition.replica.as_ref().map_or(0, Replica::held_for_others);
            false
        });
        held.commands += self.parked.memory() + self.cluster_wide.memory();
        held.add(self.publishers.holding());
        held.replies +=
            context.sessions.channels.reports.iter().map(|it| it.1.len()).sum::<usize>();
        held.sessions += self.tracking.count_memory(context);
        let copies = for_others + audience.local;
        let counts = [held.commands, held.replies, held.sessions + copies, held.output];
        let mut share = 0_usize;
        for (holder, bytes) in HOLDERS.into_iter().zip(counts) {
            context.accounts.set(holder, bytes);
            share = share.saturating_add(context.accounts.budget().share(holder));
        }
        if context.accounts.budget().process().is_some() {
            // Neither waiting nor closing greedy clients frees it, so it leaves half of the share.
            share -= fixed.min(share / 2);
        }
        let engines = u64::from(context.config.engines);
        let setting = (self.settings.clients().memory_bytes / engines) as usize;
        if setting > 0 {
            // Clients with NO-EVICT may exceed the setting, but not the memory of the node.
            share = setting.saturating_add(2 * spared).min(share.max(setting));
        }
        self.memory.crowding.review(for_others, share, context);
        let heap = context.accounts.heap();
        let headroom = &mut context.sessions.headroom;
        let now = context.now.mono;
        let share = heap.shrink(share);
        // No client here can free these copies, so they must not fill the share.
        held.sessions += copies.min(share / 2);
        // Only the budget of a whole process has room for an item that is larger than the share.
        let is_derived = setting == 0 && context.accounts.budget().process().is_some();
        let item = context.config.limits.result_bytes;
        *headroom =
            ClientShare::new(share, if is_derived { item } else { item.min(share) }, held.total());
        headroom.note_lasting(held.commands + held.sessions);
        headroom
            .keep_for_waiting(self.memory.waiting.is_some() && context.read_queue.has_waiting());
        if heap.is_critical() {
            headroom.keep_for_modest();
        }
        // Beyond half of the share, each turn counts.
        let mark = if headroom.used() < share / 2 { headroom.used() + share / 8 } else { 0 };
        self.memory.held = held;
        self.memory.resting = held.total().saturating_sub(share).min(held.unread + queued);
        self.memory.counted_at = now;
        self.memory.due = (now.plus(COUNT_EVERY), mark);
    }
}

/// Leaves the largest incomplete reply out of a full share: it is the item that may exceed that.
/// Its client cannot read it, so its other parts would wait for room in vain.
fn without_item(held: Holding, context: &Context<'_>) -> Holding {
    if !context.sessions.headroom.is_full() || !context.read_queue.has_waiting() {
        return held;
    }
    let item = context.sessions.iter().map(|(_, client)| client.incomplete_bytes()).max();
    Holding { replies: held.replies.saturating_sub(item.unwrap_or(0)), ..held }
}

/// The use beyond which clients are closed. A script exists twice, since its client keeps a copy in
/// case it is handed back. A share that is smaller than the largest command has no room for that.
fn max_with_copy(context: &Context<'_>) -> usize {
    let headroom = &context.sessions.headroom;
    let item = headroom.max() - headroom.share();
    let copy = context.sessions.iter().map(|(_, client)| client.keeping.bytes).max().unwrap_or(0);
    headroom.max() + if item > headroom.share() { copy.min(item) } else { 0 }
}

/// Whether a write of this size would wait only because keys have filled the heap. No client can
/// make room then. So a deletion has to run, and a growing write has to get its error.
fn would_wait_in_vain(spec: &Spec, bytes: usize, context: &Context<'_>) -> bool {
    let headroom = &context.sessions.headroom;
    let is_write = writes(spec) && spec.scope != Scope::Exec && !spec.runs_script();
    let is_refused = || spec.ceiling() == Some(Ceiling::Full) && is_node_full(context);
    is_write
        && context.accounts.heap().is_critical()
        && !headroom.is_full()
        && (bytes <= headroom.share() / 2 || is_refused())
}

fn is_node_full(context: &Context<'_>) -> bool {
    let config = context.config;
    let now = context.now.mono;
    matches!(
        context.peers.headrooms.lack(config.node, now, config.timing.request_timeout),
        Some(Lack::Full(_))
    )
}

/// Whether a command is a read whose reply cannot wait for room.
fn is_unbounded(spec: &Spec, args: &Args<'_>) -> bool {
    kind_of(spec) == Kind::Read && spec.name != "dbsize" && !can_run_later(spec, args)
}

/// Whether a critical heap stops a read. SCAN then takes small steps, to find the keys to delete.
fn lacks_heap(spec: &Spec, args: &Args<'_>, context: &Context<'_>) -> bool {
    context.accounts.heap().is_critical()
        && is_unbounded(spec, args)
        && !matches!(spec.name, "scan" | "randomkey" | "watch")
}

/// Whether such a read gets an error instead of waiting, which it does once growing writes do.
pub(super) fn refuses_read(spec: &Spec, args: &Args<'_>, context: &Context<'_>) -> bool {
    // A watcher waits anyway, and the commands of a transaction have passed this check.
    !matches!(spec.scope, Scope::Changes | Scope::Exec)
        && lacks_heap(spec, args, context)
        && is_node_full(context)
}

impl Memory {
    /// The heap has changed, so the end of this turn counts again.
    pub(in crate::engine) fn count_soon(&mut self) {
        self.due.0 = Instant(0);
    }

    /// Whether a command runs although the headroom is tight.
    fn spares(&self, client: ClientId, args: &Args<'_>, context: &Context<'_>) -> bool {
        let headroom = &context.sessions.headroom;
        let Some(client) = context.sessions.client(client).filter(|it| !it.closing) else {
            return true;
        };
        let spec = (!args.is_empty()).then(|| command::resolve(args).ok()).flatten();
        let frees = spec.is_some_and(|spec| {
            matches!(spec.scope, Scope::Exec | Scope::Unsubscribe(_))
                || matches!(spec.name, "discard" | "unwatch" | "reset" | "quit")
        });
        let lacks_headroom = spec.is_some_and(|spec| {
            headroom.is_full() && is_unbounded(spec, args)
                || lacks_heap(spec, args, context) && !refuses_read(spec, args, context)
        });
        let own = client.holding(&context.out.replies);
        let holds = if frees { own.unread } else { own.total() };
        let bytes = args.bytes_len() + args.len() * NAME_BYTES;
        let is_stuck = || spec.is_some_and(|spec| would_wait_in_vain(spec, bytes, context));
        let is_modest = client.pending() == 0
            && (holds + bytes <= headroom.small() || holds <= headroom.small() && is_stuck())
            && !lacks_headroom
            && (frees || !self.suspects.include(client, context));
        // Small commands can have large replies, so each turn takes only so much beyond the share.
        let has_headroom =
            !headroom.is_full() || headroom.used() < self.held.total() + headroom.portion();
        client.connection.is_of_node || (is_modest && has_headroom)
    }

    /// Whether other engines and nodes should hold their large replies back.
    fn wants_pause(&self, headroom: &ClientShare) -> bool {
        self.held.unread >= headroom.portion()
            && self.held.replies + self.held.output >= headroom.share() / 2
    }

    /// Whether commands have waited too long, while clients have read too little to make room.
    fn has_timed_out(&mut self, context: &Context<'_>) -> bool {
        let headroom = &context.sessions.headroom;
        let now = context.now.mono;
        let unread = self.held.unread;
        let reads = || context.sessions.iter().any(|(_, client)| client.awaits_partition());
        let permits = &context.peers.headrooms.permits;
        let waits = self.has_refused
            || context.read_queue.is_awaited(now)
            || permits.is_hurried(&context.config.timing, now);
        if !((headroom.is_tight() && waits) || (self.wants_pause(headroom) && reads())) {
            self.waiting = None;
            return false;
        }
        let begun = || Waiting { lasted: Span(0), seen_at: now, max_unread: unread };
        let waiting = self.waiting.get_or_insert_with(begun);
        waiting.lasted.0 += now.since(waiting.seen_at).min(LONGEST_TURN).0;
        waiting.seen_at = now;
        if unread + headroom.portion() / 2 < waiting.max_unread
            && !headroom.is_tight_without_replies()
        {
            *waiting = begun();
        }
        waiting.max_unread = waiting.max_unread.max(unread);
        if headroom.is_tight() && permits.has_recent_command(&context.config.timing, now) {
            // That command will make room, and no further one begins meanwhile.
            waiting.lasted = Span(0);
        }
        self.waiting.take_if(|waiting| waiting.lasted >= TIMEOUT).is_some()
    }

    /// Closes the clients that hold most, if that is due. Returns whether there were any.
    fn close_greedy(&mut self, context: &mut Context<'_>) -> bool {
        let is_overdue = self.has_timed_out(context);
        let headroom = &context.sessions.headroom;
        if !is_overdue && self.held.total() <= headroom.max() {
            return false;
        }
        // The allowance covers a command with a permit, and closing its client would not end it.
        let permitted: BTreeMap<_, _> =
            context.peers.headrooms.permits.running_commands().collect();
        let max = max_with_copy(context) + COUNTED_COPIES * permitted.values().sum::<usize>();
        let share = headroom.share();
        let small = headroom.small();
        let closable = context.sessions.iter().filter(|(_, it)| !it.connection.is_of_node);
        let closable = closable.filter(|(id, _)| !permitted.contains_key(id));
        let mut theirs = context.sessions.channels.shared.bytes();
        let mut clients: Vec<(bool, Reverse<usize>, ClientId)> = closable
            .map(|(id, it)| {
                let own = it.holding(&context.out.replies).total();
                let bytes = own + it.shared_bytes();
                theirs += own;
                (it.connection.no_evict || bytes <= small, Reverse(bytes), id)
            })
            .collect();
        let mut used = self.held.total();
        let before = self.evicted;
        clients.sort_unstable();
        for (is_spared, _, id) in clients {
            // Waiting commands get much room at once, or each would have to wait as long again.
            let is_enough = match (is_overdue, is_spared) {
                (true, false) => theirs <= share / 4,
                (true, true) => theirs <= share / 2 || !ClientShare::new(share, 0, used).is_tight(),
                (false, false) => used <= max,
                (false, true) => used <= max || theirs <= share / 2,
            };
            if is_enough {
                break;
            }
            let bytes = context.evict(id);
            used = used.saturating_sub(bytes);
            theirs = theirs.saturating_sub(bytes);
            self.evicted += 1;
        }
        self.evicted > before
    }

    /// Tells the other engines and nodes whether to hold their large replies back.
    fn announce(&mut self, context: &mut Context<'_>) {
        let headroom = &context.sessions.headroom;
        let now = context.now.mono;
        let config = context.config;
        let own = self.wants_pause(headroom);
        let any = own || context.read_queue.is_sibling_behind(headroom.portion(), now);
        let before = core::mem::replace(&mut self.paused, (own, any));
        let repeats = self.repeat_at <= now;
        if repeats {
            self.repeat_at = now.plus(Span(PAUSE_LASTS.0 / 3));
        }
        if core::mem::take(&mut self.owes_receipt) || own != before.0 || (own && repeats) {
            for to in (0..config.engines).filter(|to| *to != config.engine.0) {
                message::send(&mut context.out.handoffs, to.into(), &Message::PauseReplies(own));
            }
        }
        if context.begun && (any != before.1 || (any && repeats)) {
            for peer in context.peers.peers().iter().filter(|peer| peer.alive) {
                message::send(&mut context.out.sends, peer.node.0, &Message::PauseReplies(any));
            }
        }
    }
}
