//! An eventual partition at one node: its replica, if the node holds one, and the way of commands
//! to a replica that serves.

mod wait;

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::{self, LongResult};
use crate::config::EngineConfig;
use crate::context::read_queue::is_swamped;
use crate::context::{Context, Origin, Request, writes};
use crate::event::Event;
use crate::eventual::choice::{Choice, Way, is_too_slow};
use crate::eventual::comparison::{Asked, SentDiffs};
use crate::eventual::deferred::Deferred;
use crate::eventual::inbox::{self, Inbox, Readiness};
use crate::eventual::outbox::Outbox;
use crate::eventual::reads::LongReads;
use crate::eventual::recover::{Recovered, Restore};
use crate::eventual::writer::Writer;
use crate::eventual::{EventualReplica, home, is_founded, stand_in};
use crate::ids::{Boot, Key, NodeId, PartitionId};
use crate::message::{Command, Eventual, Fate, ForwardReply};
use crate::resp::ArgsBuffer;
use crate::ring::{Ack, Change};
use crate::rng::Rng;
use crate::session::Holding;
use crate::store::Store;
use crate::time::Instant;
use crate::wal::{Durable, RecoveredPartition};

/// An eventual partition of an engine.
#[derive(Debug)]
pub(crate) struct EventualPartition {
    id: PartitionId,
    replica: Option<EventualReplica>,
    outbox: Outbox,
    choice: Choice,
    /// All commands of this node go to the home until then.
    home_until: Instant,
    inbox: Inbox,
    sent_chunks: SentDiffs,
    deferred: Deferred,
    long_reads: LongReads,
    writer: Writer,
    /// Whether the replica has run a command without serving, since it last served.
    stands_in: bool,
    /// The share of its replica in [`crate::config::Limits::tombstones`].
    max_tombstones: u64,
    /// The node is about to stop, and takes no more commands of other nodes.
    is_retiring: bool,
    /// The backups that scan its replica. It is not deleted before they end.
    scans: u32,
}

/// Commands.
impl EventualPartition {
    /// Takes a command of this node's client.
    pub(crate) fn dispatch(
        &mut self,
        request: &Request<'_>,
        level: Ack,
        context: &mut Context<'_>,
    ) {
        if refuse(self.id, request, context) {
            return;
        }
        let needs_home = home::is_needed(request, level);
        if needs_home {
            self.home_until = context.now.mono.plus(home::STAY);
        }
        let runs = |it: &EventualReplica| it.serves() && it.has_time(context.config);
        if self.outbox.is_empty()
            && !is_too_slow(context.config.node, self.id, context)
            && self.replica.as_ref().is_some_and(runs)
            && (context.now.mono >= self.home_until || self.way(context) == Way::Here)
            && !self.replica.as_mut().is_some_and(|it| it.holds(request, needs_home, context))
        {
            self.run_own(request, level, context);
        } else {
            self.outbox.push(request, level, needs_home, context);
        }
    }

    /// Whether further commands of clients have to wait.
    pub(crate) fn is_full(&self, config: &EngineConfig) -> bool {
        self.outbox.is_full(config)
    }

    /// Whether commands of this node's clients wait here.
    pub(crate) fn has_commands(&self) -> bool {
        !self.outbox.is_empty()
    }

    /// See [`Outbox::each_read`].
    pub(crate) fn each_forwarded_read(&self, visit: &mut dyn FnMut(u64, Origin)) -> Option<NodeId> {
        self.outbox.each_read(visit)
    }

    /// The commands and replies that wait here.
    pub(crate) fn holding(&self) -> Holding {
        let replies = self.replica.as_ref().map_or(0, EventualReplica::reply_bytes);
        Holding { commands: self.outbox.memory(), replies, ..Holding::default() }
    }

    fn run_own(&mut self, request: &Request<'_>, level: Ack, context: &mut Context<'_>) {
        if writes(request.spec) {
            self.writer.note((context.config.node, context.boot));
        }
        self.run(request, level, context);
    }

    fn run(&mut self, request: &Request<'_>, level: Ack, context: &mut Context<'_>) {
        let replica = self.replica.as_mut().expect("a command runs at a replica");
        if let Some(long) = replica.run(request, level, context) {
            self.long_reads.begin(self.id, (long, request.origin), context);
        }
    }

    /// A read has run outside of turns.
    pub(crate) fn on_done(&mut self, number: u64, result: LongResult, context: &mut Context<'_>) {
        self.long_reads.end(number, result, context);
        if self.long_reads.is_borrower(number) {
            self.replica.as_mut().expect("a replica outlasts its loan").loan.end(context);
        }
    }

    fn way(&mut self, context: &mut Context<'_>) -> Way {
        if !self.is_in_ring(context) {
            return Way::Unknown;
        }
        if context.now.mono < self.home_until
            && let Some(way) = self.way_home(context)
        {
            return way;
        }
        let serves = self.replica.as_ref().is_some_and(EventualReplica::serves);
        // Another node answers sooner than a disk that hangs.
        let looks =
            context.begun && (!serves || is_too_slow(context.config.node, self.id, context));
        match looks.then(|| self.choice.node(self.id, context)).flatten() {
            Some(node) => Way::To(node),
            None if serves => Way::Here,
            None if looks && self.choice.is_deserted(self.id, context) => Way::Deserted,
            None => Way::Unknown,
        }
    }

    /// The way to the home, unless no replica is fit for that.
    fn way_home(&mut self, context: &mut Context<'_>) -> Option<Way> {
        if !context.begun {
            return Some(Way::Unknown);
        }
        let is_slow = is_too_slow(context.config.node, self.id, context);
        let replica = self.replica.as_ref().filter(|it| it.serves() && !is_slow);
        let serves = replica.is_some_and(|it| !self.is_retiring && !it.steps_aside(context));
        let way = self.choice.home(self.id, serves, context)?;
        // The home has to get the earlier writes of this node first.
        let is_own = |origin| !matches!(origin, Origin::Peer { .. });
        let waits = way != Way::Here && replica.is_some_and(|it| it.waiting().any(is_own));
        Some(if waits { Way::Unknown } else { way })
    }

    /// Runs or sends the commands that wait. Returns whether the rest waits for time or room here.
    fn serve_outbox(&mut self, context: &mut Context<'_>) -> bool {
        if !self.outbox.watch(self.id, context) {
            return false;
        }
        if self.outbox.needs_home() {
            self.home_until = context.now.mono.plus(home::STAY);
        }
        let way = self.way(context);
        let mut buffer = ArgsBuffer::default();
        if matches!(way, Way::Here | Way::To(_)) {
            self.outbox.take_turns(context);
        }
        match way {
            Way::Here => {
                while self.has_time(context.config)
                    && let Some(item) = self.outbox.front()
                {
                    let request = item.request(&mut buffer);
                    if self
                        .replica
                        .as_mut()
                        .is_some_and(|it| it.holds(&request, item.needs_home, context))
                    {
                        self.outbox.defer(context);
                        continue;
                    }
                    let item = self.outbox.pop().expect("it was just looked at");
                    self.run_own(&item.request(&mut buffer), item.level, context);
                }
            }
            Way::To(node) => {
                let boot = context.peers.peer(node).expect("a node that was chosen is known").boot;
                if self.outbox.send(self.id, (node, boot), context) {
                    self.writer.note((node, boot));
                }
            }
            Way::Deserted => self.stand_in(context),
            Way::Unknown => {}
        }
        let waits_here = way == Way::Here || (way == Way::Deserted && self.replica.is_some());
        let serves = self.replica.as_ref().is_some_and(EventualReplica::serves);
        let awaits_home = way == Way::Unknown && serves && self.is_in_ring(context);
        if !waits_here && !awaits_home {
            self.outbox.fail_overdue(self.id, context);
        }
        waits_here && self.outbox.front().is_some()
    }

    fn has_time(&self, config: &EngineConfig) -> bool {
        self.replica.as_ref().is_some_and(|replica| replica.has_time(config))
    }

    /// Runs the commands that need no filled replica, and fails the others.
    #[cold]
    fn stand_in(&mut self, context: &mut Context<'_>) {
        let mut buffer = ArgsBuffer::default();
        while let Some(item) = self.outbox.front() {
            if self.replica.is_some() && !self.has_time(context.config) {
                return;
            }
            let records = self.replica.as_ref().and_then(EventualReplica::trusted);
            let runs = stand_in::may_stand_in(context)
                && stand_in::can_run(&item.request(&mut buffer), records);
            if runs {
                self.create_replica(context);
                if !self.has_time(context.config) {
                    return;
                }
            }
            let item = self.outbox.pop().expect("it was just looked at");
            if !runs {
                item.fail(self.id, context);
                continue;
            }
            if !core::mem::replace(&mut self.stands_in, true) {
                context.counts.eventual.stand_ins += 1;
                context.out.events.push(Event::StandsIn { partition: self.id });
            }
            self.run_own(&item.request(&mut buffer), item.level, context);
        }
    }

    /// Takes a command of another node's client, or refuses it.
    fn on_command(
        &mut self,
        from: NodeId,
        command: &Command<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let config = context.config;
        let mut buffer = ArgsBuffer::default();
        let takes = |replica: &&mut EventualReplica| replica.serves() && !self.is_retiring;
        let replica = self.replica.as_mut().filter(takes);
        if command.args.is_empty() {
            // The engine had no room for them.
            let readiness = if replica.is_some() { Readiness::Busy } else { Readiness::Absent };
            self.inbox.admits(from, self.id, command, readiness, context);
            return Ok(());
        }
        let request = inbox::open(from, command, &mut buffer)?;
        let needs_home = home::is_needed(&request, command.level);
        let readiness = match replica {
            None => Readiness::Absent,
            Some(replica) if needs_home && replica.steps_aside(context) => Readiness::Absent,
            Some(replica) if replica.takes_forwarded(config) && !is_swamped(from, context) => {
                if replica.holds(&request, needs_home, context) {
                    Readiness::Held
                } else {
                    Readiness::Ready
                }
            }
            Some(_) => Readiness::Busy,
        };
        if self.inbox.admits(from, self.id, command, readiness, context)
            && !refuse(self.id, &request, context)
        {
            self.run(&request, command.level, context);
        }
        Ok(())
    }

    /// Takes the outcome of a command that was forwarded from here. `long` has the bytes of a long
    /// reply, which are not copied.
    pub(crate) fn on_reply(
        &mut self,
        reply: &ForwardReply<'_>,
        long: Option<Vec<u8>>,
        context: &mut Context<'_>,
    ) {
        match (reply.fate, self.outbox.sender_of(reply, context)) {
            (Fate::Done, _) => {
                self.choice.note_service();
                self.note_acknowledged(reply, context);
                let length = long.as_ref().map_or(reply.bytes.len(), Vec::len);
                let Some(origin) = self.outbox.complete(reply, length, context) else { return };
                context.count_lookups(origin, reply.lookups());
                match long {
                    Some(bytes) => context.reply_to_long(origin, bytes),
                    None => context.reply_bytes_to(self.id, origin, reply.bytes),
                }
            }
            (Fate::NotLeader, None) => {
                if let Some(stopping) = reply.leader {
                    self.choice.note_refusal(stopping, true, context);
                }
            }
            (_, None) | (Fate::Early, _) => {}
            (Fate::Overwritten | Fate::Outlived, _) => {
                if let Some(origin) = self.outbox.complete(reply, 0, context) {
                    context.lose(self.id, origin);
                }
            }
            (Fate::Running, _) => self.outbox.note_running(reply.id, context),
            (Fate::NotLeader, Some(node)) => {
                self.choice.note_refusal(node, false, context);
                self.outbox.take_back(reply, context);
            }
            (Fate::Busy | Fate::Gap, _) => self.outbox.take_back(reply, context),
        }
    }
}

/// Backups.
impl EventualPartition {
    /// The keys of the replica here, if it has all of them and they are intact.
    pub(crate) fn view(&self) -> Option<&Store> {
        let replica = self.replica.as_ref().filter(|it| it.standing().is_filled())?;
        (!replica.standing().is_leaving()).then_some(replica.trusted()?.view())
    }

    /// The keys of its replica for a scan that has begun, even if the replica is leaving by now.
    pub(crate) fn scanned(&self) -> Option<&Store> {
        Some(self.replica.as_ref()?.trusted()?.view())
    }

    /// A backup begins to scan its replica.
    pub(crate) fn begin_scan(&mut self) {
        self.scans += 1;
    }

    /// Such a scan ends.
    pub(crate) fn end_scan(&mut self) {
        self.scans -= 1;
    }
}

/// The replica.
impl EventualPartition {
    /// A partition without a replica.
    pub(crate) fn new(id: PartitionId) -> Self {
        Self {
            id,
            replica: None,
            outbox: Outbox::default(),
            choice: Choice::default(),
            home_until: Instant(0),
            inbox: Inbox::default(),
            sent_chunks: SentDiffs::default(),
            deferred: Deferred::default(),
            long_reads: LongReads::default(),
            writer: Writer::default(),
            stands_in: false,
            max_tombstones: u64::MAX,
            is_retiring: false,
            scans: 0,
        }
    }

    /// Makes the replica from the data on disk, whatever the ring says: no ring is a reason to
    /// delete records. Returns whether all of the data could be decoded.
    pub(crate) fn recover(
        &mut self,
        (restore, found): (Restore, &RecoveredPartition),
        config: &EngineConfig,
        run: (Boot, &mut Rng),
    ) -> bool {
        assert!(self.replica.is_none(), "a new replica would have cleared the data");
        let Some(read) = restore.finish(found, config, run) else { return true };
        let is_decoded = read.is_decoded;
        self.replica = Some(EventualReplica::new(self.id, read));
        is_decoded
    }

    /// Whether its replica comes from damaged files, which no snapshot has replaced yet.
    pub(crate) fn is_salvaged(&self) -> bool {
        self.replica.as_ref().is_some_and(|replica| replica.snapshots.is_salvage())
    }

    pub(crate) fn replica(&self) -> Option<&EventualReplica> {
        self.replica.as_ref()
    }

    pub(crate) fn replica_mut(&mut self) -> Option<&mut EventualReplica> {
        self.replica.as_mut()
    }

    fn is_in_ring(&self, context: &Context<'_>) -> bool {
        is_founded(context.ring) && context.ring.is_eventual(self.id)
    }

    /// Makes an empty replica if there is none, once the log has finished with the last one.
    fn create_replica(&mut self, context: &mut Context<'_>) {
        if self.replica.is_none() && context.begun && context.wal.is_idle(self.id) {
            let replica = self
                .replica
                .insert(EventualReplica::new(self.id, Recovered::create(self.id, context)));
            replica.allow_tombstones(self.max_tombstones);
            replica.follow_row(context);
        }
    }

    /// The engine follows a new ring, in which a replica may keep this many tombstones.
    pub(crate) fn follow_ring(&mut self, max_tombstones: u64, context: &mut Context<'_>) {
        self.max_tombstones = max_tombstones;
        if let Some(replica) = &mut self.replica {
            replica.allow_tombstones(max_tombstones);
            replica.follow_row(context);
        }
    }

    /// The step of a move that this node can report to the ring.
    pub(crate) fn report(&self, context: &Context<'_>) -> Option<Change> {
        let row = context.ring.row(self.id);
        let me = context.config.node;
        match &self.replica {
            None if !row.target.contains(&me) => Some(Change::Left(self.id, row.epoch, me)),
            Some(replica) if row.target.contains(&me) && replica.is_target_filled(context) => {
                Some(Change::Reached(self.id, row.epoch))
            }
            Some(_) | None => None,
        }
    }

    /// Takes a message from another node.
    pub(crate) fn receive(
        &mut self,
        from: NodeId,
        message: &Eventual<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        if self.deferred.takes(from, message) {
            Ok(())
        } else {
            self.handle(from, message, context)
        }
    }

    fn handle(
        &mut self,
        from: NodeId,
        message: &Eventual<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        match (*message, &mut self.replica) {
            (Eventual::WriterLost | Eventual::WriterLeft(_), _) => return Err(Malformed),
            (Eventual::Synced(synced), _) => self.on_synced(synced, context),
            (Eventual::Command(command), _) => self.on_command(from, &command, context)?,
            (Eventual::AskChunk { comparison, source, ask }, replica) => {
                let crdt = replica.as_mut().map(|replica| replica.as_source(context));
                let asked = Asked { from, comparison, source, ask };
                self.sent_chunks.reply(self.id, asked, crdt, context)?;
            }
            (_, None) => {}
            (Eventual::Batch(batch), Some(replica)) => {
                replica.on_batch(from, batch.into(), context)?;
            }
            (Eventual::BatchReply { actor, through }, Some(replica)) => {
                replica.on_batch_reply(from, actor, through, context.now.mono);
            }
            (Eventual::Summary(summary), Some(replica)) => {
                replica.on_summary(from, &summary, context)?;
            }
            (Eventual::ChunkOfRange { comparison, chunk }, Some(replica)) => {
                replica.on_chunk((from, comparison), chunk, context)?;
            }
            (Eventual::NoChunk { comparison, ever }, Some(replica)) => {
                replica.on_no_chunk(from, comparison, ever, context);
            }
            (Eventual::Receipt(receipt), Some(replica)) => replica.on_receipt(from, receipt),
        }
        Ok(())
    }

    /// A node is heard or silent, or has reported something new. Returns whether the partition has
    /// to finish in this turn.
    pub(crate) fn peer_changed(&mut self, node: NodeId) -> bool {
        self.replica.as_mut().is_some_and(|replica| replica.doubt(node))
            || self.writer.node() == Some(node)
            || self.has_commands()
    }

    /// The bytes on their way to and from a node may be lost.
    pub(crate) fn link_reset(&mut self, node: NodeId, context: &mut Context<'_>) -> bool {
        if self.outbox.sends_to(node) {
            self.outbox.give_up_attempt(self.id, context);
        }
        self.peer_changed(node)
    }

    /// The boot of this node has risen. Other nodes ignore what bears the old one.
    pub(crate) fn rise(&mut self, context: &mut Context<'_>) {
        self.outbox.give_up_attempt(self.id, context);
        self.inbox = Inbox::default();
        self.replica.iter_mut().for_each(|replica| replica.change_actor(context));
    }

    /// The node is about to stop. Other nodes turn to another replica, because they could not
    /// repeat a write that stays unanswered here.
    pub(crate) fn retire(&mut self, context: &mut Context<'_>) {
        self.is_retiring = true;
        if self.replica.is_some() {
            inbox::announce_stop(self.id, context);
        }
    }

    /// A sync does not return, so other nodes may turn to another home. This is repeated at each
    /// heartbeat that tells them so.
    pub(crate) fn disk_stalled(&mut self, context: &Context<'_>) {
        self.replica.iter_mut().for_each(|replica| replica.follow_failover(context));
    }

    pub(crate) fn note_durable(&mut self, news: &Durable, context: &mut Context<'_>) {
        self.replica.iter_mut().for_each(|replica| replica.note_durable(news, context));
    }

    /// Asks for a snapshot, so that the log gets shorter. Returns whether that is news.
    pub(crate) fn want_snapshot(&mut self) -> bool {
        self.replica.as_mut().is_some_and(EventualReplica::want_snapshot)
    }

    /// Verifies a part of the replica's memory. Returns whether that was the last part, and whether
    /// the partition has to finish in this turn.
    pub(crate) fn verify(&mut self, budget: &mut usize, context: &mut Context<'_>) -> (bool, bool) {
        let Some(replica) = &mut self.replica else { return (true, false) };
        (replica.verify(budget, context), replica.has_work())
    }

    /// Corrupts a key of the replica, for tests and simulations.
    pub(crate) fn spoil(&mut self, key: Key<'_>, in_view: bool) -> bool {
        self.replica.as_mut().is_some_and(|replica| replica.spoil(key, in_view))
    }

    /// Finishes its turn. Returns when it needs the next one.
    pub(crate) fn finish(&mut self, context: &mut Context<'_>) -> Option<Instant> {
        let is_wanted = self.is_in_ring(context)
            && context.ring.row(self.id).target.contains(&context.config.node);
        if is_wanted {
            self.create_replica(context);
        }
        while let Some(waiting) = self.deferred.pop() {
            // A malformed one changes nothing, and counts as lost.
            _ = self.handle(waiting.from, &waiting.message(), context);
        }
        if let Some(replica) = &mut self.replica {
            replica.catch_up(context);
            if replica.serves() {
                self.stands_in = false;
                self.choice.note_service();
            }
        }
        let waits_here = self.has_commands() && self.serve_outbox(context);
        self.replica.iter_mut().for_each(|replica| replica.finish(context));
        self.note_own_batches(context);
        self.delete_if_handed_over(context);
        let waiting = self.replica.iter().flat_map(EventualReplica::waiting);
        self.inbox.report_running(self.id, waiting.chain(self.long_reads.origins()), context);
        self.check_writer(context);
        let now = context.now.mono;
        let config = context.config;
        if waits_here && self.has_time(config) || !self.deferred.is_empty() {
            return Some(Instant(now.0 + 1));
        }
        // No event says that a pause is over, or that the log has finished with a replica.
        let polls = self.has_commands() || (is_wanted && context.begun && self.replica.is_none());
        let poll = polls.then(|| now.plus(config.timing.retry_pause()));
        let replica = self.replica.as_ref().map(|replica| replica.deadline(context));
        [poll, replica, self.inbox.deadline()].into_iter().flatten().min()
    }

    fn delete_if_handed_over(&mut self, context: &mut Context<'_>) {
        let may_go =
            |it: &mut EventualReplica| it.is_handed_over(context) && context.wal.is_idle(self.id);
        if let Some(replica) = self.replica.take_if(|it| self.scans == 0 && may_go(it)) {
            context.wal.clear(self.id, &mut context.out.disk);
            context.drop_apart(replica);
            context.counts.eventual.handovers += 1;
            context.out.events.push(Event::HandedOver { partition: self.id });
            self.stands_in = false;
        }
    }
}

/// Answers a write whose arguments are wrong. Returns whether it did.
fn refuse(id: PartitionId, request: &Request<'_>, context: &mut Context<'_>) -> bool {
    let checked = writes(request.spec).then(|| command::check(request.spec, &request.args));
    let Some(Err(refusal)) = checked else { return false };
    context.reply_to(id, request.origin, request.proto, |reply| refusal.put(reply));
    true
}
