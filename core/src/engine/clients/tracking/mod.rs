//! CLIENT TRACKING: tells clients when keys that they may have cached change.
//!
//! **Invariant: if a key changes after a tracked read of it, the client gets an invalidation behind
//! the reply, at most [`poller::SILENCE`] after the write was acknowledged.**
//!
//! * The engine of the client follows the history of changes of each partition that its clients
//!   read: see [`Poller`]. Leaders keep nothing that a failure could lose.
//! * A read leaves only once the poller has a place in that history. The read is linearizable, so
//!   it sees all changes up to that place, and the poller brings all later ones.
//! * If a poller may have missed a change, the engine invalidates each of its keys by name. It has
//!   no names for clients in broadcast mode, and closes them. Only a flush is announced without
//!   keys, because some libraries cannot read that.
//! * A change may overtake the reply to a read. So the invalidation is repeated behind that
//!   answer: see [`Trackers`].
//! * A key that no poller covers is invalidated right behind its reply.
//! * Writes through this engine do not wait for the poller: see [`OpenWrites`].
//! * A redirection to another node may take a further second: see [`streams`].
//! * PING waits for the invalidations of earlier writes: see [`ping`].
//! * The keys that a script has read come with its reply: see [`scripts`].

mod ping;
mod poller;
mod scripts;
mod streams;
mod trackers;
mod writes;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::command::access::Users;
use crate::command::connection::{Connection, TrackingCounts, TrackingMode, TrackingOptions};
use crate::command::spec::{access, category, flag};
use crate::command::{CommandId, Scope, Spec, is_flush};
use crate::config::Size;
use crate::context::Context;
use crate::engine::clients::admit::{Offered, Verdict, wait_if};
use crate::engine::clients::server::client_ids::Place;
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, EngineId, Epoch, Key, Keyspace, NodeId, PartitionId, Term};
use crate::message::{ChangedKeys, Exchange, Feedback, Memo, RedirectStep, Ticket};
use crate::resp::{Args, Proto};
use crate::session::{NAME_BYTES, Parked};
use crate::time::Instant;

use ping::Pings;
pub(super) use ping::Source;
use poller::{News, Poller, TIMEOUT};
use scripts::RecentChanges;
use streams::{IncomingStreams, Outcome};
use trackers::{Reader, Trackers, UNKNOWN_KEYS};
use writes::{OpenWrite, OpenWrites, Written};

/// Bytes for the names of all tracked keys of an engine, with their readers.
const TABLE_BYTES: Size = Size::new(32 << 20, 1 << 10);

const PING: CommandId = CommandId::named("ping");
const SWAPDB: CommandId = CommandId::named("swapdb");

const NO_LEADER: &str = "CLUSTERDOWN BCAST needs the leaders of all partitions; nothing was done";
const NO_TARGET: &str = "ERR The client ID you want redirect to does not exist";
const OTHER_NODE: &str = "ERR The client ID you want redirect to does not exist on this node. Other \
                          nodes need cluster-wide-clients, and a client outside of cluster mode";
const SILENT_NODE: &str =
    "TRYAGAIN The node of the client you want redirect to does not answer; nothing was done";

/// The keys of a command that matter for tracking.
#[derive(Debug, Default)]
pub(super) struct Uses {
    /// Those that its client may cache, each with its partition if a poller covers that.
    reads: Vec<(Option<PartitionId>, Vec<u8>)>,
    /// Those that it may change, and that some client may have cached.
    writes: Vec<Written>,
    has_tracked_script: bool,
}

/// The tracking of one engine.
#[derive(Debug, Default)]
pub(in crate::engine) struct Tracking {
    trackers: Trackers,
    pollers: BTreeMap<PartitionId, Poller>,
    /// The bytes of the tables of all pollers.
    bytes: usize,
    joining: Vec<Joining>,
    writes: OpenWrites,
    pings: Pings,
    recent: RecentChanges,
    /// The invalidations of other nodes for connections of this one.
    incoming: IncomingStreams,
    /// The epoch of the ring whose partitions the pollers follow.
    epoch: Option<Epoch>,
}

/// A CLIENT TRACKING ON that waits for its pollers, or for the engine of its target.
#[derive(Debug)]
struct Joining {
    ticket: Ticket,
    options: Box<TrackingOptions>,
    target: Target,
    /// It waits until then.
    until: Instant,
}

/// What is known of the connection that gets the invalidations of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Target {
    /// Its node is not in contact yet.
    Unasked,
    Asked,
    Open,
    /// The command gets this error.
    Refused(&'static str),
}

impl Target {
    fn known(is_open: bool) -> Self {
        if is_open { Self::Open } else { Self::Refused(NO_TARGET) }
    }
}

/// Clients.
impl Tracking {
    /// Whether no client tracks, or is about to.
    pub(super) fn is_empty(&self) -> bool {
        self.trackers.is_empty() && self.joining.is_empty()
    }

    /// The memory of its tables, and of the names in open reads.
    pub(super) fn count_memory(&mut self, context: &Context<'_>) -> usize {
        self.bytes + self.trackers.count_open_reads(context)
    }

    /// Runs CLIENT TRACKING ON. Later commands of the client wait for its reply.
    pub(super) fn join(
        &mut self,
        ticket: Ticket,
        options: Box<TrackingOptions>,
        covers_all_nodes: bool,
        context: &mut Context<'_>,
    ) {
        let target = match options.redirect.map(|id| (id, Place::of(id, context))) {
            None => Target::Open,
            Some((id, Place::Here | Place::Engine(_))) => {
                self.trackers.ask_for(id, context).map_or(Target::Asked, Target::known)
            }
            Some((_, Place::Node(node))) if !context.ring.nodes().any(|it| it == node) => {
                Target::Refused(NO_TARGET)
            }
            Some((_, Place::Node(_))) if !covers_all_nodes => Target::Refused(OTHER_NODE),
            Some((_, Place::Node(_))) => Target::Unasked,
        };
        if options.mode == TrackingMode::Broadcast {
            self.follow_all(context);
        }
        context.sessions.park(ticket, Parked::Tracking);
        let until = context.now.mono.plus(context.config.timing.request_timeout);
        self.joining.push(Joining { ticket, options, target, until });
        self.admit(context);
    }

    /// A client does not track, or no longer.
    pub(super) fn remove(&mut self, client: ClientId) {
        self.trackers.remove(client);
        self.pings.remove(client);
        self.end_unused_pollers();
    }

    fn end_unused_pollers(&mut self) {
        if self.is_empty() {
            self.pollers.clear();
            self.bytes = 0;
        }
    }

    /// A tracked read waits until the new pollers of its keys have their places. PING waits for
    /// invalidations.
    #[inline(always)]
    pub(super) fn check(&mut self, command: &Offered<'_>, context: &Context<'_>) -> Verdict {
        if command.spec.id == PING {
            return wait_if(self.holds_ping(command.client, context));
        }
        wait_if(command.tracks && self.awaits_pollers(*command, context))
    }

    #[cold]
    fn awaits_pollers(&mut self, command: Offered<'_>, context: &Context<'_>) -> bool {
        let mut waits = false;
        let now = context.now.mono;
        let mut follow = |id| {
            let poller = self.pollers.entry(id).or_insert_with(|| Poller::new(now));
            poller.used_at = now;
            waits |= poller.is_starting(now);
        };
        if has_tracked_script(&command, context) {
            context.partitioning.each_partition().for_each(&mut follow);
        }
        each_use(&command, context, |_, home, is_written| {
            home.filter(|_| !is_written).into_iter().for_each(&mut follow);
        });
        waits
    }

    /// Looks at the keys of a command that is about to run.
    pub(super) fn uses(&self, command: &Offered<'_>, context: &Context<'_>) -> Uses {
        let mut uses = Uses::default();
        each_use(command, context, |name, home, is_written| {
            let poller = home.and_then(|id| self.pollers.get(&id));
            if !is_written {
                uses.reads
                    .push((home.filter(|_| poller.is_some_and(Poller::has_place)), name.to_vec()));
            } else if poller.is_some_and(|it| it.has_readers(name)) {
                let key = |partition| Written::Key { partition, name: name.to_vec() };
                uses.writes.extend(home.map(key));
            }
        });
        let replaces_keyspace = |spec: &Spec| is_flush(spec) || spec.id == SWAPDB;
        if !self.trackers.is_empty() && includes(command, replaces_keyspace, context) {
            uses.writes.push(Written::All);
        }
        uses.has_tracked_script = has_tracked_script(command, context);
        uses
    }

    /// A command has its place in the order of replies. Its keys come from [`Self::uses`].
    pub(super) fn note_command(
        &mut self,
        client: ClientId,
        spec: &Spec,
        Uses { reads, writes, has_tracked_script }: Uses,
        context: &mut Context<'_>,
    ) {
        self.trackers.note_command(client);
        for written in writes {
            if matches!(written, Written::All) {
                self.trackers.empty_caches(context);
                self.trackers.empty_listener(client, context);
            }
            self.writes.add(client, written, context);
        }
        if !reads.is_empty() || has_tracked_script {
            // A transaction that flushes may also read, and its reply comes after the above.
            self.trackers.note_command(client);
        }
        let Some(state) = context.sessions.client_mut(client) else { return };
        if !spec.name.starts_with("client|") {
            state.connection.end_caching();
        }
        if state.connection.tracking.is_none() {
            return;
        }
        let command = state.last_command();
        if has_tracked_script {
            self.recent.begin();
            self.trackers.note_script(client, context);
        }
        for (home, name) in reads {
            self.add_read((client, command), home, &name, context);
        }
    }

    /// The client may cache a key by its command with this number. The key has a `home` if the
    /// poller of that partition brings all changes after the read.
    fn add_read(
        &mut self,
        (client, command): (ClientId, u64),
        home: Option<PartitionId>,
        name: &[u8],
        context: &mut Context<'_>,
    ) {
        // The table has a copy, and so has the open read.
        context.sessions.headroom.take(2 * (name.len() + NAME_BYTES));
        let Some(poller) = home.and_then(|id| self.pollers.get_mut(&id)) else {
            return self.trackers.invalidate_behind(client, command, name);
        };
        self.trackers.note_read(client, command, name, context);
        if !self.trackers.is_listener(client) {
            let reader = self.trackers.reader(client).expect("it has options");
            self.bytes += poller.add_reader(name, reader);
            self.make_room(home, name, context);
        }
    }

    /// Another engine has an invalidation for a connection here, or asks whether that is open.
    pub(super) fn reply_to_engine(
        &mut self,
        from: EngineId,
        id: u64,
        keys: Option<&[u8]>,
        context: &mut Context<'_>,
    ) {
        let is_open = match keys {
            Some(keys) if self.trackers.pass_on(id, keys, context) => return,
            Some(_) => false,
            None => self.trackers.ask_for(id, context).expect("the connection would be here"),
        };
        context.send_memo(from, Memo::Connection { id, is_open });
    }

    /// Another engine or node tells whether one of its connections is open.
    pub(super) fn note_target(&mut self, id: u64, is_open: bool, context: &mut Context<'_>) {
        self.settle_target(id, Target::known(is_open), context);
        self.incoming.report(id, is_open, context);
    }

    /// Takes a step in the invalidations of another node.
    pub(super) fn take_step(
        &mut self,
        from: NodeId,
        stream: Exchange,
        number: u64,
        step: RedirectStep<'_>,
        context: &mut Context<'_>,
    ) {
        if !self.incoming.take_step(from, stream, number, step, context) {
            return;
        }
        match step {
            RedirectStep::Add(id) => {
                if let Some(is_open) = self.trackers.ask_for(id, context) {
                    self.incoming.report(id, is_open, context);
                }
            }
            RedirectStep::Invalidate { id, keys } => {
                if !self.trackers.pass_on(id, keys, context) {
                    self.incoming.report(id, false, context);
                }
            }
            RedirectStep::Remove(_) | RedirectStep::Echo(_) | RedirectStep::CaughtUp(_) => {}
        }
    }

    /// Takes the feedback of a node that gets invalidations from here.
    pub(super) fn take_feedback(
        &mut self,
        from: NodeId,
        stream: Exchange,
        feedback: Feedback,
        context: &mut Context<'_>,
    ) {
        match self.trackers.streams.take_feedback(from, stream, feedback, context) {
            Outcome::Nothing => {}
            Outcome::CatchUp(asked) => {
                self.catch_up(Source::Stream(from, stream), asked, context.now.mono);
            }
            Outcome::Target { id, is_open } => {
                self.settle_target(id, Target::known(is_open), context);
            }
            Outcome::Lost(ids) => self.lose_targets(ids, context),
        }
    }

    /// Tells the clients that redirect to a connection, or are about to, what has become of it.
    fn settle_target(&mut self, id: u64, target: Target, context: &mut Context<'_>) {
        for joining in self.joining.iter_mut().filter(|it| it.options.redirect == Some(id)) {
            if matches!(joining.target, Target::Asked | Target::Open) {
                joining.target = target;
            }
        }
        if target != Target::Open {
            self.trackers.lose_target(id, context);
        }
    }

    /// A stream has ended, perhaps for a step that was lost long ago. So the clients that still
    /// wait for their reply ask again, in a new one.
    fn lose_targets(&mut self, ids: Vec<u64>, context: &mut Context<'_>) {
        for id in ids {
            self.settle_target(id, Target::Unasked, context);
        }
    }

    /// Keeps the streams to other nodes to the targets that are in use and within reach.
    #[cold]
    fn review_streams(&mut self, context: &mut Context<'_>) {
        let mut used = self.trackers.used_targets(context);
        used.extend(self.joining.iter().filter_map(|it| it.options.redirect));
        let lost = self.trackers.streams.review(&used, context);
        self.lose_targets(lost, context);
    }

    /// Asks for the targets at other nodes once these are in contact, and gives up on late ones.
    fn reach_targets(&mut self, context: &mut Context<'_>) {
        for Joining { options, target, until, .. } in &mut self.joining {
            let Some(id) = options.redirect else { continue };
            let Place::Node(node) = Place::of(id, context) else { continue };
            if *target == Target::Unasked {
                context.need(node);
                if context.begun && context.peers.connected(node) {
                    self.trackers.streams.add(node, id, context);
                    *target = Target::Asked;
                } else if !context.seems_alive(node) {
                    *target = Target::Refused(SILENT_NODE);
                }
            }
            if matches!(target, Target::Unasked | Target::Asked) && *until <= context.now.mono {
                *target = Target::Refused(SILENT_NODE);
            }
        }
    }

    /// The figures of INFO.
    pub(super) fn counts(&self, context: &Context<'_>) -> TrackingCounts {
        let keys = self.pollers.values().map(Poller::keys).sum::<usize>() as u64;
        TrackingCounts { keys, ..self.trackers.counts(context) }
    }

    /// Answers the clients whose CLIENT TRACKING ON waits no longer.
    fn admit(&mut self, context: &mut Context<'_>) {
        self.reach_targets(context);
        let has_places = self.pollers.values().all(Poller::has_place);
        let now = context.now.mono;
        // A poller that finds its place closes all clients in broadcast mode.
        let has_pollers = |it: &TrackingOptions| has_places || it.mode != TrackingMode::Broadcast;
        let is_ready = |it: &mut Joining| {
            matches!(it.target, Target::Open | Target::Refused(_))
                && (has_pollers(&it.options) || it.until <= now)
        };
        for Joining { ticket, options, target, .. } in self.joining.extract_if(.., is_ready) {
            if !context.sessions.is_open(ticket) {
                continue;
            }
            context.sessions.resume(ticket, Parked::Tracking);
            if !has_pollers(&options) {
                context.reply(ticket, Proto::Resp2, |reply| reply.error(NO_LEADER));
            } else if let Target::Refused(text) = target {
                context.reply(ticket, Proto::Resp2, |reply| reply.error(text));
            } else {
                if options.no_loop {
                    self.pollers.values_mut().for_each(|poller| poller.ask_now(context.now.mono));
                }
                self.trackers.add(ticket.client, &options);
                let client = context.sessions.client_mut(ticket.client).expect("it is open");
                client.connection.tracking = Some(options);
                context.reply(ticket, Proto::Resp2, |reply| reply.simple("OK"));
            }
        }
        self.end_unused_pollers();
    }

    /// Forgets keys as if they had changed, while the tables are too large. The neighbours of the
    /// newest key go first, so no range of names is preferred.
    fn make_room(&mut self, id: Option<PartitionId>, newest: &[u8], context: &mut Context<'_>) {
        while self.bytes
            > TABLE_BYTES.within(&context.config.limits).min(context.sessions.headroom.portion())
            && let Some((id, name)) =
                id.and_then(|id| Some((id, self.pollers.get(&id)?.key_after(newest)?)))
        {
            self.invalidate_key(id, &name, None, context);
        }
    }

    /// Tells the readers of a key that it may have changed, except its author, and forgets them.
    fn invalidate_key(
        &mut self,
        id: PartitionId,
        name: &[u8],
        author: Option<Reader>,
        context: &mut Context<'_>,
    ) {
        let Some(poller) = self.pollers.get_mut(&id) else { return };
        for reader in poller.take_readers(name, author, &mut self.bytes) {
            if let Some(client) = self.trackers.client(reader) {
                self.trackers.invalidate(client, Some(&[name]), context);
            }
        }
    }
}

/// Pollers.
impl Tracking {
    /// Asks the leaders for changes, and gives up the places of pollers that have been silent.
    #[inline]
    pub(in crate::engine) fn go_on(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if !self.pollers.is_empty() {
            self.run_pollers(partitions, context);
        }
    }

    /// Sends what has waited for the replies of this turn.
    #[inline]
    pub(in crate::engine) fn end_turn(&mut self, context: &mut Context<'_>) {
        if self.trackers.streams.wake().is_some_and(|at| at <= context.now.mono) {
            self.review_streams(context);
        }
        for id in self.incoming.end_turn(context) {
            self.trackers.pass_on(id, UNKNOWN_KEYS, context);
        }
        if !self.joining.is_empty() {
            self.admit(context);
        }
        if !self.writes.is_empty() {
            for OpenWrite { client, written, .. } in self.writes.take_replied(context) {
                match written {
                    Written::Key { partition, name } => {
                        let author = self.trackers.author(client);
                        self.invalidate_key(partition, &name, author, context);
                    }
                    Written::All => self.trackers.empty_caches(context),
                }
            }
        }
        self.trackers.send_repeated(context);
        if !self.pings.is_empty() {
            self.serve_pings(context);
        }
    }

    /// When a poller or a stream needs a turn.
    #[inline]
    pub(in crate::engine) fn wake(&self, now: Instant) -> Option<Instant> {
        let streams = self.trackers.streams.wake().into_iter().chain(self.incoming.wake());
        self.pollers.values().map(|poller| poller.wake(now)).chain(streams).min()
    }

    /// Takes the reply of a leader.
    pub(super) fn take_changes(
        &mut self,
        id: PartitionId,
        changed: &ChangedKeys<'_>,
        users: &Users,
        context: &mut Context<'_>,
    ) {
        let Some(poller) = self.pollers.get_mut(&id) else { return };
        // Commands may wait for its place.
        context.sessions.urgent |= !poller.has_place();
        let changes = match poller.take(changed, context) {
            News::Late => return,
            News::Gap => return self.lose_changes(id, context),
            News::Flush => {
                self.recent.note_all(context.now.mono);
                poller.take_all_readers(&mut self.bytes);
                return self.trackers.announce_flush(context);
            }
            News::Keys(changes) => changes,
        };
        let mut by_client: BTreeMap<ClientId, Vec<&[u8]>> = BTreeMap::new();
        for (name, author) in changes {
            self.recent.note(name, context.now.mono);
            let readers = poller.take_readers(name, author, &mut self.bytes);
            let readers = readers.into_iter().filter_map(|reader| self.trackers.client(reader));
            let author = author.and_then(|author| self.trackers.client(author));
            let listeners = self.trackers.listeners(name, users, context);
            for client in readers.chain(listeners.filter(|it| Some(*it) != author)) {
                by_client.entry(client).or_default().push(name);
            }
        }
        for (client, mut names) in by_client {
            names.sort_unstable();
            names.dedup();
            self.trackers.invalidate(client, Some(&names), context);
        }
    }

    /// A write of a client of this engine has this version.
    pub(super) fn note_author(
        &mut self,
        id: PartitionId,
        ticket: Ticket,
        write: (Term, u64),
        context: &Context<'_>,
    ) {
        if context.sessions.is_open(ticket)
            && let Some(poller) = self.pollers.get_mut(&id)
            && let Some(author) = self.trackers.author(ticket.client)
        {
            poller.note_author(write, author);
        }
    }

    #[cold]
    fn run_pollers(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let now = context.now.mono;
        let is_wanted = self.trackers.has_listeners() || !self.joining.is_empty();
        if self.epoch.replace(context.ring.epoch()) != Some(context.ring.epoch()) && is_wanted {
            self.follow_all(context);
        }
        let is_lost = |(id, poller): &(&PartitionId, &Poller)| {
            poller.is_silent(now) || !context.partitioning.has(**id)
        };
        let lost: Vec<PartitionId> =
            self.pollers.iter().filter(is_lost).map(|(id, _)| *id).collect();
        for id in lost {
            self.pollers.entry(id).and_modify(|poller| poller.give_up_place(now));
            self.lose_changes(id, context);
        }
        self.pollers.retain(|id, poller| {
            context.partitioning.has(*id) && (is_wanted || poller.is_used(now))
        });
        for (id, poller) in &mut self.pollers {
            if let Some(query) = poller.next_query(*id, self.trackers.has_no_loop(), context) {
                partitions.ask(&query, context);
            }
        }
    }

    fn follow_all(&mut self, context: &Context<'_>) {
        for id in context.partitioning.each_partition() {
            self.pollers.entry(id).or_insert_with(|| Poller::new(context.now.mono));
        }
    }

    /// Any key of a partition may have changed. Tells the clients that may have one.
    fn lose_changes(&mut self, id: PartitionId, context: &mut Context<'_>) {
        let Some(poller) = self.pollers.get_mut(&id) else { return };
        self.recent.note_all(context.now.mono);
        let keys = poller.take_all_readers(&mut self.bytes);
        let mut by_client: BTreeMap<ClientId, Vec<&[u8]>> = BTreeMap::new();
        for (name, readers) in &keys {
            for client in readers.iter().filter_map(|reader| self.trackers.client(*reader)) {
                by_client.entry(client).or_default().push(name);
            }
        }
        for (client, names) in by_client {
            self.trackers.invalidate(client, Some(&names), context);
        }
        self.trackers.close_listeners(context);
    }
}

/// Visits the keys that a client may cache, and with `true` those that its command may change. Each
/// comes with its partition, unless that is eventual.
fn each_use(
    &Offered { client, spec, args, .. }: &Offered<'_>,
    context: &Context<'_>,
    mut visit: impl FnMut(&[u8], Option<PartitionId>, bool),
) {
    let connection = &context.sessions.client(client).expect("it has just asked").connection;
    each_key((spec, args), connection, |key, is_written| {
        if is_written || connection.tracking.as_ref().is_some_and(|it| it.covers(key.name)) {
            let is_eventual = context.ring.eventual_keyspaces().has(key.keyspace);
            visit(key.name, (!is_eventual).then(|| context.partitioning.home_of(key)), is_written);
        }
    });
}

/// Whether a command runs a script whose reads its client may cache.
fn has_tracked_script(command: &Offered<'_>, context: &Context<'_>) -> bool {
    let client = context.sessions.client(command.client).expect("it has just asked");
    let caches = |it: &TrackingOptions| it.mode == TrackingMode::Broadcast || it.covers(&[]);
    client.connection.tracking.as_deref().is_some_and(caches)
        && includes(command, Spec::runs_script, context)
}

/// Whether a command is of some kind. EXEC stands for its transaction.
fn includes(
    &Offered { client, spec, .. }: &Offered<'_>,
    is_of_kind: impl Fn(&Spec) -> bool,
    context: &Context<'_>,
) -> bool {
    let connection = &context.sessions.client(client).expect("it has just asked").connection;
    let mut found = is_of_kind(spec);
    if let Some(transaction) = connection.transaction.as_ref().filter(|_| spec.scope == Scope::Exec)
    {
        transaction.collected.each(|spec, _, _| found |= is_of_kind(spec));
    }
    found
}

/// Visits the keys that a read or a script returns, and with `true` those that a write may change.
/// EXEC stands for its transaction.
fn each_key(
    (spec, args): (&'static Spec, &Args<'_>),
    connection: &Connection,
    mut visit: impl FnMut(Key<'_>, bool),
) {
    let mut visit_command = |spec: &'static Spec, keyspace: Keyspace, args: &Args<'_>| {
        let reads = spec.has(flag::READONLY) || spec.categories & category::SCRIPTING != 0;
        for (at, keys) in spec.keys_in(args) {
            if reads || spec.has(flag::WRITE) && keys.access & access::RO == 0 {
                visit(Key { keyspace, name: args.at(at) }, !reads);
            }
        }
    };
    match &connection.transaction {
        Some(transaction) if spec.scope == Scope::Exec => transaction.collected.each(visit_command),
        _ => visit_command(spec, connection.keyspace, args),
    }
}

const _: () = assert!(TIMEOUT.0 < poller::SILENCE.0, "a new poller has time for its first answer");
