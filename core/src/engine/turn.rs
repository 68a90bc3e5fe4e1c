//! A turn takes all inputs. Then each touched partition finishes once, and the log is flushed once.

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::connection::{Buffered, LatencyEvent, Measured, NodeAddress, Saves, Withheld};
use crate::context::{Done, Origin, open_apart, read_queue::Way};
use crate::engine::clients::memory::crowding;
use crate::engine::clients::route::departed;
use crate::engine::clients::{self};
use crate::engine::inbound::Verdict;
use crate::engine::partitions::{Partition, leads};
use crate::engine::peers::{leaders, relay};
use crate::engine::{Engine, ring};
use crate::event::{Event, Liveness};
use crate::ids::{Boot, ClientId, NodeId, PartitionId};
use crate::message::{
    self, AppendEntries, AppendRefused, AppendReply, AskRepairs, Eventual, Fragment, Heartbeat,
    InstallSnapshot, InstallSnapshotReply, Message, Repairs, RequestVote, RequestVoteReply,
};
use crate::outputs::{Outputs, ReadToken, SecretOutcome, SyncToken, WorkDone};
use crate::resp::{self, Args, ParseError};
use crate::ring::{Change, Level};
use crate::rope::{Bytes, Rope};
use crate::session::Standing;
use crate::time::Span;
use crate::wal::Durable;

/// Whether a command was taken.
#[must_use]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// A queue is full: keep the command and stop reading this client until a later turn's outputs.
    Busy,
    /// The command will be answered, unless the client disconnects first.
    Taken,
}

/// One turn: pass all inputs, then call [`Turn::finish`].
#[must_use = "a turn does nothing until it is finished"]
#[derive(Debug)]
pub struct Turn<'t> {
    pub(super) engine: &'t mut Engine,
    pub(super) out: &'t mut Outputs,
}

/// The disk.
impl Turn<'_> {
    /// The sync or report named `token` has returned.
    pub fn disk_synced(&mut self, token: SyncToken) {
        let Engine { shared, partitions, disk, clients, failed: false, .. } = &mut *self.engine
        else {
            return;
        };
        let mut durable = core::mem::take(&mut disk.durable);
        if let Some(took) = disk.returned(token, &mut shared.context(self.out)) {
            clients.delays.note(LatencyEvent::DiskSync, took);
        }
        shared.wal.synced(token, &mut self.out.disk, &mut |news| durable.push(news));
        let mut has_ring = false;
        for news in durable.drain(..) {
            has_ring |= matches!(news, Durable::Snapshot { partition: PartitionId::RING_COPY, .. });
            shared.begun |= matches!(news, Durable::Begun);
            partitions.note_durable(&news, &mut shared.context(self.out));
        }
        disk.durable = durable;
        if has_ring {
            self.engine.adopt_ring(self.out);
            for (from, frame) in core::mem::take(&mut self.engine.ring.early) {
                self.handoff(from, &frame);
            }
        }
    }

    /// A write or sync failed. The engine stops; nothing it wrote since the last sync is trusted
    /// again.
    pub fn disk_failed(&mut self) {
        self.engine.failed = true;
        self.out.events.push(Event::DiskFailed);
    }
}

/// The same engine of other nodes.
impl Turn<'_> {
    /// The opinion of the membership layer on a node. It is a hint that makes this node doubt
    /// sooner, never a decision.
    pub fn liveness(&mut self, node: NodeId, liveness: Liveness) {
        let Engine { shared, heartbeats, .. } = &mut *self.engine;
        if !node.is_possible() {
            return;
        }
        let gone = matches!(liveness, Liveness::Dead | Liveness::Left);
        shared.peers.set_gossip(node, !gone);
        if gone {
            heartbeats.doubt(node, &mut shared.context(self.out));
        } else if !shared.peers.large {
            self.engine.meet(node);
        }
    }

    /// Replaces the levels of the protocol that nodes have announced. The driver gives all that it
    /// knows. The level of the cluster does not rise while a member is missing.
    pub fn levels(&mut self, levels: &[(NodeId, Level)]) {
        self.engine.shared.peers.set_levels(levels);
    }

    /// The number of bytes that wait to be sent to a node, until the next call. The engine sends
    /// less to a node that many bytes wait for.
    pub fn peer_unsent(&mut self, node: NodeId, bytes: usize) {
        if let Some(peer) = self.engine.shared.peers.peer_mut(node) {
            peer.unsent = bytes;
        }
    }

    /// A connection to a node was made or lost; its bytes in flight are lost.
    ///
    /// Call this before the first bytes of a new connection. Safety rests on it: that node may have
    /// restarted, and would then refuse forwarded writes that its last run has taken.
    pub fn peer_reset(&mut self, node: NodeId) {
        self.engine.meet(node);
        let Engine { shared, partitions, heartbeats, .. } = &mut *self.engine;
        let context = &mut shared.context(self.out);
        heartbeats.doubt(node, context);
        // Without a connection, this heartbeat makes the driver try a new one.
        context.peers.heartbeat_now(node);
        context.lines.drop_arriving(node);
        partitions.lose_sent(node, context);
    }

    /// There is no connection to a node, and its port has refused a new one. Its process has
    /// probably ended, so its partitions elect new leaders at once. A firewall may refuse too, so
    /// this is a hint: no safety rests on it.
    pub fn peer_refused(&mut self, node: NodeId) {
        let Engine { shared, partitions, heartbeats, .. } = &mut *self.engine;
        heartbeats.on_refusal(node, partitions, &mut shared.context(self.out));
    }

    /// Takes bytes from the same engine of another node, at least one of them new. Returns how many
    /// were used; the start of an incomplete frame is left. Bytes for an earlier run of this
    /// process must not get here. After [`Event::PeerMalformed`] the connection should be closed.
    pub fn receive(&mut self, from: NodeId, bytes: &[u8]) -> usize {
        self.engine.meet(from);
        let mut used = 0;
        while used < bytes.len() && !self.engine.failed {
            let known = self.engine.shared.peers.peer(from).is_some();
            let limits = &self.engine.shared.config.limits;
            let taken = match message::decode(&bytes[used..]) {
                Ok(None) if message::is_too_long(&bytes[used..], limits) => Err(Malformed),
                Ok(None) => {
                    // Heartbeats wait behind a large frame, so a part of it also shows that the
                    // node lives.
                    if known {
                        self.hear(from, None);
                    }
                    return used;
                }
                Ok(Some((message, length))) => {
                    used += length;
                    self.engine.shared.counts.messages += 1;
                    if known { self.on_frame(from, &message) } else { Ok(()) }
                }
                Err(_) if bytes[used..].starts_with(&message::END_OF_FRAMES) => return used,
                Err(Malformed) => Err(Malformed),
            };
            if taken.is_err() {
                self.engine.shared.counts.malformed += 1;
                self.out.events.push(Event::PeerMalformed { from });
                return bytes.len();
            }
        }
        bytes.len()
    }

    /// Applies the limits of a client that has not logged in to the start of its next command,
    /// however incomplete. [`Admission::Busy`]: it exceeds them, but a login may be on its way.
    pub fn check_stranger(&self, client: ClientId, bytes: &[u8]) -> Result<Admission, ParseError> {
        let Engine { shared, clients, .. } = &*self.engine;
        let Some(client) = shared.sessions.client(client) else { return Ok(Admission::Taken) };
        let users = &clients.users;
        match resp::check_stranger(bytes) {
            Err(_) if users.has_admitted(client, &shared.config) => Ok(Admission::Taken),
            Err(_) if client.is_held() || !users.ready() && users.may_come(shared.now.mono) => {
                Ok(Admission::Busy)
            }
            checked => checked.map(|()| Admission::Taken),
        }
    }

    fn hear(&mut self, from: NodeId, relay: Option<NodeId>) {
        let Engine { shared, partitions, heartbeats, .. } = &mut *self.engine;
        let heard = shared.peers.hear(from, relay, shared.now.mono);
        if heard.rerouted {
            self.out.events.push(Event::PeerRelayed { node: from, relay });
        }
        if heard.again {
            heartbeats.hear_again(from, partitions, &mut shared.context(self.out));
        }
    }

    fn on_frame(&mut self, from: NodeId, message: &Message<'_>) -> Result<(), Malformed> {
        self.hear(from, None);
        let Message::Relay(relay) = *message else { return self.on_message(from, message) };
        self.engine.meet(relay.from);
        let context = &mut self.engine.shared.context(self.out);
        if let Some((sender, message)) = relay::open(from, relay, context)? {
            self.hear(sender, Some(from));
            self.on_message(sender, &message)?;
        }
        Ok(())
    }

    /// Takes a fragment of a long message.
    fn on_fragment(&mut self, from: NodeId, fragment: &Fragment<'_>) -> Result<(), Malformed> {
        let context = &mut self.engine.shared.context(self.out);
        if fragment.from == 0 && message::is_too_long(fragment.bytes, &context.config.limits) {
            return Err(Malformed);
        }
        match self.engine.inbound.screen(from, fragment, context) {
            Verdict::Keep => {}
            Verdict::Skip => return Ok(()),
            Verdict::Refuse(command) => return self.on_message(from, &command),
        }
        match context.take_fragment(from, fragment) {
            Some(frame) if message::is_reply(&frame) => open_apart(from, frame, context),
            Some(frame) => return self.on_long_message(from, frame),
            None => {}
        }
        Ok(())
    }

    /// Until this boot is on disk, the recovered log may be lost, so nothing is promised. And
    /// before its first heartbeat, `from` may know of a later boot here.
    fn listens_to(&self, from: NodeId) -> bool {
        let shared = &self.engine.shared;
        shared.begun && shared.peers.peer(from).is_some_and(|peer| peer.boot != Boot(0))
    }

    fn on_message(&mut self, from: NodeId, message: &Message<'_>) -> Result<(), Malformed> {
        if !(self.listens_to(from) || matches!(message, Message::Heartbeat(_))) {
            return Ok(());
        }
        let Engine { shared, partitions, clients, heartbeats, ring, planner, large_items, .. } =
            &mut *self.engine;
        let context = &mut shared.context(self.out);
        match *message {
            Message::AppendEntries(AppendEntries { partition, .. })
            | Message::AppendReply(AppendReply { partition, .. })
            | Message::AppendRefused(AppendRefused { partition, .. })
            | Message::RequestVote(RequestVote { partition, .. })
            | Message::RequestVoteReply(RequestVoteReply { partition, .. })
            | Message::InstallSnapshot(InstallSnapshot { partition, .. })
            | Message::InstallSnapshotReply(InstallSnapshotReply { partition, .. })
            | Message::TimeoutNow { partition, .. }
            | Message::Resigned { partition, .. }
            | Message::Digest { partition, .. }
            | Message::DiskShare(message::DiskShare { partition, .. })
            | Message::AskRepairs(AskRepairs { partition, .. })
            | Message::Repairs(Repairs { question: AskRepairs { partition, .. }, .. })
            | Message::History(message::HistoryReport { partition, .. })
            | Message::Blank { partition, .. } => {
                partitions.try_replica(partition, context, |replica, context| {
                    replica.receive(from, message, context)
                })?;
            }
            Message::Heartbeat(heartbeat) => self.on_heartbeat(from, heartbeat),
            Message::Headroom(headroom, serial) => self.on_headroom(from, headroom, serial),
            Message::NeedsDisks(id) => context.hear_need_of_disks(id),
            Message::Permit(permit) => large_items.on_message(from, permit, context),
            Message::PauseReplies(on) => context.hear_pause(Way::Node(from), on),
            Message::Crowded(bar) => clients.memory.evicted += crowding::hear(bar, context),
            Message::Withdrawn(id, reads) => departed::withdraw(from, id, reads, context),
            Message::Accesses(id, hashes) => partitions.on_accesses(id, hashes, context)?,
            Message::AskLeads => leads::list(from, partitions, context),
            Message::Leads { boot, pairs } => {
                heartbeats.leads.replied(from);
                leads::take_list(from, boot, pairs, partitions, context)?;
            }
            Message::Leading(pairs) => leaders::hear(from, pairs, partitions, context)?,
            Message::AskRing => ring.note_question(from),
            Message::Ring(bytes) => ring.receive(bytes, context)?,
            Message::RingChanges(bytes) => planner.take(Change::decode(bytes)?),
            Message::AskUsers => clients.users.reply(from, context),
            Message::StoredUsers(bytes) => clients.users.take_stored(bytes)?,
            Message::Eventual(id, body) => partitions.on_eventual((from, id), &body, context)?,
            Message::Query(query) => partitions.on_query(from, &query, context),
            Message::QueryReply(reply) => partitions.on_query_reply(from, &reply, context),
            Message::Fragment(fragment) => return self.on_fragment(from, &fragment),
            Message::Forward(forward) if ring.former.has_passed(from, &forward) => {}
            Message::Forward(forward) => partitions.on_forward(from, &forward, context)?,
            Message::ForwardReply(response) => partitions.on_reply(&response, context),
            Message::AskSubscribers { partition, term } => {
                context.list_subscribers(from, partition, term);
            }
            Message::Subscribers(list) => partitions.on_subscribers(from, &list, context)?,
            Message::Published(published) => context.on_published(from, &published),
            Message::Delivery(delivery) => context.on_delivery(from, delivery),
            Message::Audience(report) => clients.audience.take(from, report, context)?,
            Message::AskAudience => clients.audience.reply(from, context),
            Message::Clients(about) => clients.on_other_node(from, about, partitions, context)?,
            Message::Everywhere(update) => clients.on_update(Way::Node(from), &update, context)?,
            Message::MessagesLost
            | Message::Departed(_)
            | Message::Memo(_)
            | Message::Relay(_)
            | Message::Handoff(_)
            | Message::Handback(_)
            | Message::Led { .. } => return Err(Malformed),
        }
        Ok(())
    }

    fn on_heartbeat(&mut self, from: NodeId, heartbeat: Heartbeat<'_>) {
        if self.engine.check_boot(from, &heartbeat, self.out) {
            let Engine { shared, partitions, heartbeats, ring, .. } = &mut *self.engine;
            let context = &mut shared.context(self.out);
            heartbeats.on_heartbeat(from, heartbeat, partitions, context);
            context.drop_abandoned_frames(from);
            // Until this boot is on disk, the peer ignores the question.
            if context.begun {
                ring.hear(from, heartbeat.epoch, context);
            }
        }
    }

    /// All fragments of a long message are here.
    fn on_long_message(&mut self, from: NodeId, frame: Vec<u8>) -> Result<(), Malformed> {
        let frame = Bytes::from(frame);
        match message::decode_long(&frame, &mut Rope::default())? {
            Message::Eventual(id, Eventual::Batch(batch)) => {
                let start = frame.len() - batch.len();
                let mut batch = Vec::from(frame);
                batch.drain(..start);
                let context = &mut self.engine.shared.context(self.out);
                return self.engine.partitions.on_long_batch((from, id), batch, context);
            }
            message @ (Message::Forward(_)
            | Message::Eventual(..)
            | Message::InstallSnapshot(_)
            | Message::StoredUsers(_)
            | Message::Query(_)
            | Message::QueryReply(_)
            | Message::Subscribers(_)
            | Message::Delivery(_)
            | Message::Audience(_)
            | Message::Clients(_)
            | Message::Everywhere(_)
            | Message::Published(_)) => self.on_message(from, &message)?,
            _ => return Err(Malformed),
        }
        if frame.is_unique() {
            self.engine.shared.lines.pool.offer(&mut frame.into());
        }
        Ok(())
    }
}

/// Other threads.
impl Turn<'_> {
    /// A part of [`Outputs::work`] is done.
    pub fn work_done(&mut self, done: WorkDone) {
        let Engine { shared, partitions, planner, clients, failed: false, .. } = &mut *self.engine
        else {
            return;
        };
        let context = &mut shared.context(self.out);
        match done.result() {
            Done::Command { partition: id, number, result } => {
                context.read_queue.end((id, number));
                context.read_queue.slow_query.end((id, number));
                if let Some(eventual) = partitions.touch_eventual(id) {
                    eventual.on_done(number, *result, context);
                } else if let Some(partition) = partitions.get_mut(id)
                    && let Some(replica) = &mut partition.replica
                {
                    replica.on_done(number, result, &mut partition.outbox, context);
                    partitions.touch(id);
                }
            }
            Done::WriteSet { partition, number, write_set, visited } => {
                if let Some(replica) = partitions.replica_mut(partition) {
                    replica.on_write_set_done(number, *write_set, visited);
                    partitions.touch(partition);
                }
            }
            Done::Headroom { partition, number, bytes } => {
                if let Some(replica) = partitions.replica_mut(partition) {
                    replica.on_script_headroom(number, bytes);
                    partitions.touch(partition);
                }
            }
            Done::Call { partition, number, call } => {
                if let Some(replica) = partitions.replica_mut(partition) {
                    replica.on_call_done(number, call);
                    partitions.touch(partition);
                }
            }
            Done::Draft { partition, number, draft } => {
                if let Some(replica) = partitions.replica_mut(partition) {
                    replica.on_draft_done(number, draft, context);
                }
                for id in context.peers.headrooms.long_drafts.end().into_iter().chain([partition]) {
                    if partitions.replica(id).is_some() {
                        partitions.touch(id);
                    }
                }
            }
            Done::EventualWrite { partition, write } => {
                if let Some(replica) =
                    partitions.touch_eventual(partition).and_then(|it| it.replica_mut())
                {
                    replica.on_write_done(*write, context);
                }
            }
            Done::ForwardReply { ticket, bytes } => {
                clients.memory.owes_receipt = context.sessions.headroom.is_limited();
                context.reply_to_long(Origin::Client(ticket), bytes);
            }
            Done::Opened { opening, reply: Ok((reply, bytes)) } => {
                context.lines.end_opening(opening);
                partitions.on_long_reply(&reply, bytes, context);
            }
            Done::Twin { name, origin, bytes } => context.reply_to_twin(name, origin, bytes),
            Done::Plan(plan) => planner.take_plan(plan),
            Done::Freed => {}
            Done::Opened { opening, reply: Err(Malformed) } => {
                context.lines.end_opening(opening);
                context.counts.malformed += 1;
                context.out.events.push(Event::PeerMalformed { from: opening.from });
            }
        }
    }
}

/// The clients.
impl Turn<'_> {
    /// A client has connected.
    pub fn client_opened(&mut self, client: ClientId) {
        let Engine { shared, clients, .. } = &mut *self.engine;
        clients.open(client, &mut shared.context(self.out));
    }

    /// The two addresses of a client's connection, for CLIENT LIST.
    pub fn client_address(&mut self, client: ClientId, peer: &str, local: &str) {
        if let Some(state) = self.engine.shared.sessions.client_mut(client) {
            state.connection.address = peer.into();
            state.connection.local = local.into();
        }
    }

    /// The client goes to the leader of a key by itself, and follows `MOVED`, as clients of Redis
    /// Cluster do.
    pub fn client_in_cluster_mode(&mut self, client: ClientId) {
        let settings = self.engine.clients.settings.clients();
        if let Some(state) = self.engine.shared.sessions.client_mut(client) {
            state.connection.in_cluster_mode = true;
            state.connection.withheld = Withheld::in_cluster_mode(settings);
        }
    }

    /// The connection belongs to this node and is shared by others, so it may be silent for ever.
    pub fn client_within(&mut self, client: ClientId) {
        if let Some(state) = self.engine.shared.sessions.client_mut(client) {
            state.connection.within = true;
        }
    }

    /// The node uses the connection for its own work, so it needs neither login nor permission.
    pub fn client_of_node(&mut self, client: ClientId) {
        if let Some(state) = self.engine.shared.sessions.client_mut(client) {
            state.connection.is_of_node = true;
            state.connection.authenticated = true;
        }
    }

    /// Takes a command. Replies of one client leave in the order of its commands.
    pub fn request(&mut self, client: ClientId, args: &Args<'_>) -> Admission {
        let Engine { shared, partitions, clients, failed: false, .. } = &mut *self.engine else {
            return Admission::Taken;
        };
        let admission = clients.request(client, args, partitions, &mut shared.context(self.out));
        if admission == Admission::Busy {
            shared.sessions.note_refused(client, shared.now.mono);
        }
        admission
    }

    /// The bytes of the commands that were taken from a client since the last call. Without them,
    /// the slow log shows only the names of commands.
    #[inline]
    pub fn client_sent(&mut self, client: ClientId, bytes: &[u8]) {
        self.engine.shared.sessions.note_sent(client, bytes);
    }

    /// The sizes of the driver's buffers for a client have changed.
    pub fn client_buffered(&mut self, client: ClientId, buffered: Buffered) {
        let shared = &mut self.engine.shared;
        shared.sessions.note_buffered(client, buffered, shared.now.mono);
    }

    /// See [`Engine::standing`].
    pub fn standing(&self, client: ClientId) -> Standing {
        self.engine.standing(client)
    }

    /// The outcomes of the passwords in the [`crate::outputs::SecretWork`] with this number, in the
    /// same order. `None` if too much work was waiting.
    pub fn secrets_done(&mut self, number: u64, outcomes: Option<&[SecretOutcome]>) {
        let Engine { shared, partitions, clients, .. } = &mut *self.engine;
        clients.secrets_done(number, outcomes, partitions, &mut shared.context(self.out));
    }

    /// A client sends no more commands. It is closed once all of them are answered. A complaint
    /// becomes its last reply.
    pub fn client_ended(&mut self, client: ClientId, complaint: Option<&str>) {
        let Engine { shared, clients, .. } = &mut *self.engine;
        clients.parked.blocked.end(client, false, shared.now.mono);
        clients::end(client, complaint, &mut shared.context(self.out));
    }

    /// A client sends no more commands, but some of them were not taken yet. The present one does
    /// not wait for an element, for replicas or for a slow query any more. Commands that a pause
    /// holds back never run, nor do writes that wait for the users: the client has given up, and
    /// may have sent them elsewhere.
    pub fn client_waits_no_longer(&mut self, client: ClientId) {
        let Engine { shared, clients, .. } = &mut *self.engine;
        let now = shared.now.mono;
        clients.parked.unblock(client, false, &mut shared.context(self.out));
        clients.parked.searches.client_waits_no_longer(client);
        if shared.sessions.client(client).is_some_and(|it| it.connection.is_paused(now)) {
            clients::end(client, None, &mut shared.context(self.out));
        }
        if let Some(client) = shared.sessions.client_mut(client) {
            client.has_given_up |= !clients.users.ready() && clients.users.may_come(now);
        }
    }

    /// A client has disconnected. Its replies are dropped.
    pub fn client_gone(&mut self, client: ClientId) {
        let Engine { shared, partitions, clients, .. } = &mut *self.engine;
        clients.close(client, partitions, &mut shared.context(self.out));
        // The next connection may get this number in the same turn.
        self.out.closes.retain(|closed| *closed != client);
    }

    /// Replaces the addresses at which clients find the nodes. The driver gives all that it knows.
    pub fn addresses(&mut self, addresses: &[NodeAddress]) {
        self.engine.clients.router.addresses = addresses.to_vec();
    }

    /// Takes the state of the backups that the driver writes: at the start, and after each change.
    pub fn saves(&mut self, saves: &Saves) {
        let Engine { shared, clients, .. } = &mut *self.engine;
        clients.parked.savers.note(saves, &mut shared.context(self.out));
    }

    /// Takes the driver's measurements since the process began, for INFO.
    pub fn measured(&mut self, measured: &Measured) {
        let Engine { shared, clients, .. } = &mut *self.engine;
        let before = core::mem::replace(&mut clients.measured, *measured);
        let took = Span(measured.busy.0.saturating_sub(before.busy.0));
        shared.sessions.tally.last_turn_took(took);
        clients.delays.note(LatencyEvent::Turn, took);
    }
}

/// The beginning and the end.
impl<'t> Turn<'t> {
    pub(super) fn begin(engine: &'t mut Engine, out: &'t mut Outputs, first: bool) -> Self {
        if first {
            engine.compare_with_ring(None, out);
            let Engine { shared, partitions, heartbeats, clients, .. } = engine;
            let context = &mut shared.context(out);
            ring::pass_on(context.ring, context);
            clients.users.begin(partitions, context);
            context.sessions.channels.scope = clients.settings.clients().cluster_pubsub;
            clients.delays.configure(&clients.settings, context);
            heartbeats.begin(context.now.mono);
            partitions.each(context, Partition::begin);
        }
        engine.shared.sessions.send_long_replies(out);
        Self { engine, out }
    }

    /// The node is about to stop: transfers leaderships. The driver runs turns until
    /// [`Engine::leads`] and [`Engine::has_clients_leaving`] are false, or until its timeout.
    pub fn retire(&mut self) {
        let Engine { shared, partitions, strays, clients, .. } = &mut *self.engine;
        clients.router.send_clients_away(&mut shared.context(self.out));
        strays.retire();
        shared.wal.delay_marks(Span(0));
        partitions.each(&mut shared.context(self.out), Partition::retire);
    }

    /// The reply to a [`DiskRead`](crate::DiskRead). After an error, `bytes` is what could
    /// be read, perhaps nothing. The engine checks them, and never stops because of them.
    pub fn disk_read(&mut self, token: ReadToken, bytes: &[u8]) {
        if let Engine { shared, partitions, failed: false, .. } = &mut *self.engine {
            partitions.on_read(token, bytes, &mut shared.context(self.out));
        }
    }

    /// Replaces the ports at which nodes present themselves as Sentinels.
    pub fn sentinel_ports(&mut self, ports: &[(NodeId, u16)]) {
        self.engine.clients.router.sentinel_ports = ports.to_vec();
    }

    /// Puts this node into another zone. The first engine asks the ring for that at its next
    /// heartbeat, as after a start. Replicas then move as for any other change of the ring.
    pub fn zone(&mut self, zone: &str) {
        assert!(zone.len() <= crate::ring::ZONE_BYTES, "no node could read a longer name");
        self.engine.ring.me.zone = zone.into();
    }

    /// The driver has sent or dropped `count` more [shared parts](crate::SharedPart) of a client's
    /// replies. Until then they count as memory of clients.
    pub fn shared_sent(&mut self, client: ClientId, count: usize) {
        self.engine.shared.sessions.note_shared_sent(client, count);
    }

    /// The connection of a client is broken, but some of its commands are left. Its writes still
    /// run. Its reads are dropped, since their replies would only crowd out those of others.
    pub fn client_unreachable(&mut self, client: ClientId) {
        let Engine { shared, clients, .. } = &mut *self.engine;
        clients.departed.add_unreachable(client, &mut shared.context(self.out));
    }

    /// Ends the turn: due timers, each touched partition once, then the log once for all of them.
    pub fn finish(mut self) {
        if self.engine.shared.lines.has_local() && !self.engine.failed {
            self.send_local_fragments();
        }
        let Self { engine, out } = self;
        if engine.failed {
            return engine.partitions.abandon();
        }
        engine.run_timers(out);
        engine.measure(out);
        engine.finish_partitions(out);
        engine.rise_if_outlived(out);
        engine.send(out);
        for &client in &out.closes {
            if engine.owes_rdb_file(client) {
                out.rdb_files.push(client);
            }
        }
        let wake = engine.next_wake();
        engine.wake = wake.0;
        out.wake_at = Some(wake);
    }
}
