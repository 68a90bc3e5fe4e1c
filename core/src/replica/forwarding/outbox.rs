//! The commands of this node's clients on their way to the leader of one partition.
//!
//! At the end of a turn, [`Outbox::flush`] gives up overdue commands and sends the others.
//! [`Outbox::on_reply`] takes the fate of each. A new attempt begins whenever the receiver
//! changes, refuses a command, or may have lost one.
//!
//! * `replies`: hands the replies to their clients.
//! * `own_replica`: gives the commands to the replica of this node, if that leads.
//! * `probe`: asks whether a long command has arrived.
//! * `turns`: slows costly writes down, so that other clients can pass them.

mod own_replica;
mod probe;
mod replies;
mod turns;

use alloc::vec::Vec;

use crate::command::{self, Spec};
use crate::config::EngineConfig;
use crate::context::{Context, Probes, Request, StoredRequest, writes};
use crate::entry::Forwarded;
use crate::ids::{Boot, NodeId, PartitionId, Term};
use crate::message::{Fate, Forward, ForwardReply, Manner, Sequence};
use crate::replica::Replica;
use crate::replica::forwarding::early::EarlyReplies;
use crate::replica::forwarding::large_write;
use crate::replica::forwarding::no_leader::{GIVE_UP, NEEDS_FULL_DISK, why_no_leader};
use crate::replica::forwarding::queue::{Queue, Resend};
use crate::replica::pubsub::channels::repeat_latest_change;
use crate::replica::transactions::submissions::timeout_with;
use crate::reply_budget::ReplyBudget;
use crate::resp::ArgsBuffer;
use crate::ring::Level;
use crate::time::{Instant, Span};

/// The expected size of the first answers, in bytes.
const FIRST_REPLIES: usize = 64 << 10;

/// Commands on their way to the leader of one partition.
#[derive(Debug)]
pub(crate) struct Outbox {
    queue: Queue,
    early: EarlyReplies,
    /// The receiver and its term. The term is 0 for a node that is not known to lead.
    target: Option<(NodeId, Term)>,
    /// The number of the present attempt, and how many of its commands were sent.
    attempt: u64,
    place: u64,
    /// When the receiver last changed.
    aimed_at: Instant,
    /// The node that got the last command, unless it has restarted since.
    sent_to: Option<NodeId>,
    /// The first command of an attempt was lost or overtaken, so it travels alone now. Otherwise
    /// short commands might overtake a long one again and again.
    alone: bool,
    /// When the oldest command on its way began to wait, and how often in a row it waited too long.
    quiet_since: Instant,
    quiet_rounds: u32,
    probes: Probes,
    reply_budget: ReplyBudget,
    window: turns::Window,
    /// The leader that other nodes have named, if this node holds no replica.
    hint: Option<(NodeId, Term)>,
    /// The replica to ask next if there is no such hint.
    ask: usize,
    /// The same node gets no command before then.
    pause_until: Option<Instant>,
    /// The leader that the last refusal named, if out of reach. Contact with it ends the pause.
    unreached: Option<(NodeId, Term)>,
    /// No command is given up before then, because the leader works on earlier ones.
    patient_until: Instant,
    /// Whether all its commands have come by [`Outbox::push_unordered`].
    is_unordered: bool,
    awaits_own_log: bool,
}

impl Default for Outbox {
    fn default() -> Self {
        Self {
            queue: Queue::default(),
            early: EarlyReplies::default(),
            target: None,
            attempt: 1,
            place: 0,
            aimed_at: Instant::default(),
            sent_to: None,
            alone: false,
            quiet_since: Instant::default(),
            quiet_rounds: 0,
            probes: Probes::default(),
            reply_budget: ReplyBudget::new(FIRST_REPLIES, 1),
            window: turns::Window::default(),
            hint: None,
            ask: 0,
            pause_until: None,
            unreached: None,
            patient_until: Instant::default(),
            is_unordered: false,
            awaits_own_log: false,
        }
    }
}

impl Outbox {
    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// The bytes of its commands.
    pub(crate) fn bytes(&self) -> usize {
        self.queue.bytes()
    }

    /// Whether its limits keep a command out. Costly writes leave half of the places to others.
    #[inline]
    pub(crate) fn busy(&self, spec: &Spec, config: &EngineConfig) -> bool {
        let limits = &config.limits;
        let queue = &self.queue;
        if queue.len() >= limits.outbox || queue.bytes() >= limits.outbox_bytes {
            return true;
        }
        spec.rereads && 2 * queue.costly() >= limits.outbox
    }

    /// Takes a command of a client. A command that every leader would refuse is answered here, so
    /// that every numbered write gets into the log.
    pub(crate) fn accept(
        &mut self,
        id: PartitionId,
        request: &Request<'_>,
        context: &mut Context<'_>,
    ) {
        if writes(request.spec)
            && let Err(refusal) = command::check(request.spec, &request.args)
        {
            context.reply_to(id, request.origin, request.proto, |reply| refusal.put(reply));
            return;
        }
        self.push(request, context);
    }

    /// Takes a command, to send at the end of the turn.
    pub(crate) fn push(&mut self, request: &Request<'_>, context: &mut Context<'_>) {
        context.counts.forwarded += 1;
        let deadline = context.now.mono.plus(context.config.timing.request_timeout);
        let before = self.queue.bytes();
        self.queue.push(request, deadline, context.pool);
        context.sessions.headroom.take(self.queue.bytes() - before);
        self.is_unordered = false;
    }

    /// The same for a checked write that later commands may pass, because its client sends none.
    pub(super) fn push_unordered(&mut self, request: &Request<'_>, context: &mut Context<'_>) {
        let is_unordered = self.may_be_passed();
        self.push(request, context);
        self.is_unordered = is_unordered;
    }

    /// Whether a later command may go to the leader here before those in the outbox.
    #[inline]
    pub(super) fn may_be_passed(&self) -> bool {
        self.is_empty() || self.is_unordered
    }

    pub(crate) fn commands(&self) -> &Queue {
        &self.queue
    }

    /// The memory of its commands, and of the replies that wait here.
    pub(crate) fn memory(&self) -> usize {
        self.queue.memory() + self.early.bytes()
    }

    /// Sends waiting commands to the known leader, as long as there is room for their replies.
    #[inline]
    pub(crate) fn flush(
        &mut self,
        id: PartitionId,
        replica: Option<&Replica>,
        context: &mut Context<'_>,
    ) {
        if !self.queue.is_empty() && self.patient_until <= context.now.mono {
            if replica.is_some_and(|it| large_write::advances(it, context)) {
                self.extend_timeouts(context);
            } else if !self.may_have_reply(context) {
                self.give_up_overdue(id, replica, context);
            }
        }
        if self.early.bytes() > 0 {
            self.release_early(context);
        }
        if self.queue.freed.capacity() > 0 {
            context.pool.offer(&mut core::mem::take(&mut self.queue.freed));
        }
        if !self.queue.is_empty() {
            self.send(id, replica, context);
        }
    }

    /// Whether a long reply has come in time, and waits for the thread that decodes it.
    fn may_have_reply(&self, context: &Context<'_>) -> bool {
        let asked = self.sent_to.zip(self.queue.deadline());
        asked.is_some_and(|(node, deadline)| context.lines.is_opening(node, deadline))
    }

    /// Finds the receiver, and goes on with the attempt or begins a new one.
    fn send(&mut self, id: PartitionId, replica: Option<&Replica>, context: &mut Context<'_>) {
        self.restart_if_quiet(context);
        let Some(target @ (node, term)) = self.choose_target(id, replica, context) else { return };
        // The replica here gets its commands from `flush_into`.
        if node == context.config.node {
            return;
        }
        self.aim(target, context);

        // That node has refused the earlier commands of this attempt, and ignores the rest.
        let is_refused = term == Term(0) && self.place > 0 && self.queue.flying() == 0;
        if is_refused {
            self.begin_attempt();
        }
        if self.resolve_unrepeatable(id, replica, context) {
            self.pass_slow_write(context);
            self.send_commands(id, target, context);
        }
    }

    /// The node that gets the commands, and its term. `None` if there is none, or during a pause.
    #[inline]
    fn choose_target(
        &mut self,
        id: PartitionId,
        replica: Option<&Replica>,
        context: &mut Context<'_>,
    ) -> Option<(NodeId, Term)> {
        if let Some(leader) = self.unreached.take_if(|(node, _)| context.peers.connected(*node)) {
            self.hint = self.hint.or(Some(leader));
            self.pause_until = None;
        }
        let is_paused = self.pause_until.is_some_and(|until| context.now.mono < until);
        match replica.filter(|replica| replica.base.learns_leader(context)) {
            Some(replica) => {
                let raft = &replica.base.raft;
                let leader = (raft.leader()?, raft.term());
                // A pause holds only for the node that has caused it, so a new leader ends it.
                let must_wait = is_paused && self.target == Some(leader);
                (!must_wait).then_some(leader)
            }
            None if is_paused => None,
            None => self.whom_to_ask(id, context),
        }
    }

    /// Sends the next commands of the attempt, while the link and their replies have room.
    #[inline]
    fn send_commands(
        &mut self,
        id: PartitionId,
        target: (NodeId, Term),
        context: &mut Context<'_>,
    ) {
        let (node, term) = target;
        // A node that may not lead gets one command; its refusal names the leader.
        let max = if term == Term(0) || self.alone { 1 } else { usize::MAX };
        let settled = self.queue.settled();
        self.probe(id, target, context);
        while self.queue.unpaced() < max && self.has_headroom(context) {
            let Some((next, _)) = self.queue.peek() else { return };
            let is_first = self.queue.flying() == 0;
            if !context.may_forward(node, next.args.len(), is_first) {
                self.pause_until = Some(context.now.mono.plus(Span::millis(1)));
                return;
            }
            if is_first {
                self.quiet_since = context.now.mono;
            }
            let (command, item) = self.queue.send_next(self.attempt).expect("it was just seen");
            if item.spec.rereads {
                self.window.spend();
            }
            // A write names itself. A repeated read names the write that it must not see.
            let named = item.number.or(item.before);
            let lacks_dates = item.manner == Manner::Dated && !knows_dates(node, context);
            let forward = Forward {
                partition: id,
                term,
                boot: context.boot,
                attempt: self.attempt,
                place: self.place,
                id: command,
                write: named.map(|number| Sequence { boot: context.boot, number, settled }),
                manner: if lacks_dates { Manner::Usual } else { item.manner },
                proto: item.proto,
                keyspace: item.keyspace,
                args: &item.args,
            };
            context.forward(node, forward, is_first);
            self.sent_to = Some(node);
            self.place += 1;
            self.probes.note_sent(context.now.mono);
        }
    }

    /// Whether the reply to one more command fits. The write of a woken client may exceed the
    /// budget by one, because the leader may hold all other commands until it comes.
    fn has_headroom(&mut self, context: &Context<'_>) -> bool {
        let budget = context.config.limits.forwarded_bytes;
        let flying = self.queue.unpaced();
        let replies = self.reply_budget;
        let waits = self.queue.awaits_long_write(context) || self.window.holds(&self.queue);
        if replies.fits(flying, 0, budget) && !waits {
            return true;
        }
        replies.fits(flying.saturating_sub(1), 0, budget) && self.queue.is_woken_next()
    }

    /// Refuses commands that were sent and cannot be repeated. Returns false instead while their
    /// replies may still come. A node may hear of a new leader before the last replies of the old
    /// one arrive, and the replica here answers some reads when it applies the rest of that term.
    fn resolve_unrepeatable(
        &mut self,
        id: PartitionId,
        replica: Option<&Replica>,
        context: &mut Context<'_>,
    ) -> bool {
        let Some((leader, term)) = self.target.filter(|_| self.queue.is_rewound()) else {
            return true;
        };
        let timing = &context.config.timing;
        let is_recent = |since| context.now.mono.since(since) < timing.usual_silence();
        // After a cut, the commands may only now reach their receiver.
        let receiver = self.sent_to.and_then(|node| context.peers.peer(node));
        let may_reply =
            receiver.is_some_and(|it| it.alive && is_recent(it.changed_at.max(self.quiet_since)));
        let lags = replica.is_some_and(|it| it.base.raft.log.term(it.base.applied) < Some(term));
        // It has that rest, and only a slow commit or slow commands come before its replies.
        let has_rest = replica.is_some_and(|it| it.base.raft.log.last_term() == term);
        let next_try = context.now.mono.plus(timing.usual_silence());
        let has_time = self.queue.deadline().is_some_and(|at| next_try < at);
        let may_reply_here = lags && (is_recent(self.aimed_at) || has_rest && has_time);
        let may_come = may_reply || may_reply_here;
        let resend = Resend { attempt: self.attempt, is_same: self.sent_to == Some(leader) };
        self.refuse_unrepeatable(id, resend, may_come, context)
    }

    /// Answers the commands that `resend` cannot repeat with their errors. Returns false instead if
    /// it is worth waiting for replies that `may_come`.
    fn refuse_unrepeatable(
        &mut self,
        id: PartitionId,
        resend: Resend,
        may_come: bool,
        context: &mut Context<'_>,
    ) -> bool {
        let Some(refusals) = self.queue.unrepeatable(resend, may_come) else { return false };
        for (refused, proto, text) in refusals {
            if let Some(origin) = self.queue.finish(refused) {
                context.reply_to(id, origin, proto, |reply| reply.error(text));
            }
        }
        true
    }

    /// Sends all commands to `target` from now on.
    fn aim(&mut self, target: (NodeId, Term), context: &Context<'_>) {
        self.unreached = None;
        if self.target != Some(target) {
            self.target = Some(target);
            self.aimed_at = context.now.mono;
            self.pause_until = None;
            self.quiet_rounds = 0;
            self.window = turns::Window::default();
            self.queue.rewind();
            self.begin_attempt();
        }
    }

    /// Begins a new attempt.
    fn begin_attempt(&mut self) {
        self.attempt += 1;
        self.place = 0;
    }

    /// Sends everything again if the oldest command has waited too long. The limit doubles each
    /// time.
    fn restart_if_quiet(&mut self, context: &Context<'_>) {
        let timing = &context.config.timing;
        let max = Span(timing.usual_silence().0 << self.quiet_rounds).min(timing.request_timeout);
        // Large commands take longer, to the leader and from there to its followers.
        let unsent = self.target.map_or(0, |(node, _)| context.peers.unsent(node));
        let way = context.config.way_of(2 * (self.queue.bytes() + unsent) as u64);
        let here = self.target.is_some_and(|(node, _)| node == context.config.node);
        let quiet = context.now.mono.since(self.quiet_since);
        if here || self.queue.flying() == 0 || quiet < Span(max.0 + way.0) {
            return;
        }
        if max < timing.request_timeout {
            self.quiet_rounds += 1;
        }
        self.restart();
    }

    /// Sends everything again, perhaps to another node.
    fn restart(&mut self) {
        self.queue.rewind();
        self.begin_attempt();
        self.ask_next_replica();
    }

    /// Forgets the leader that other nodes have named, and turns to the next replica.
    fn ask_next_replica(&mut self) {
        self.hint = None;
        self.ask += 1;
    }

    /// The leader that other nodes have named, if this node holds no replica.
    pub(crate) fn hint(&self) -> Option<NodeId> {
        self.hint.map(|(leader, _)| leader)
    }

    /// A node leads in this term, or no longer. Returns whether that changes the hint. Commands on
    /// their way learn of the leader from its replies.
    pub(crate) fn hear_claim(&mut self, node: NodeId, term: Option<Term>) -> bool {
        let claim = term.map(|term| (node, term));
        let counts = self.hint.is_none_or(|(leader, known)| leader == node || term > Some(known));
        counts && self.queue.is_empty() && core::mem::replace(&mut self.hint, claim) != claim
    }

    /// The ring has other nodes for the partition, so the leader named earlier may be gone.
    pub(crate) fn forget_hint(&mut self) {
        self.hint.take_if(|_| self.queue.is_empty());
        self.ask = 0;
    }

    /// The node to ask if this node holds no replica: the leader that other nodes have named, else
    /// each live replica in turn. A node that does not hear this one would never answer.
    pub(crate) fn whom_to_ask(
        &mut self,
        id: PartitionId,
        context: &mut Context<'_>,
    ) -> Option<(NodeId, Term)> {
        let replicas = context.ring.row(id).nodes();
        if context.peers.large {
            replicas.clone().chain(self.hint()).for_each(|node| context.need(node));
        }
        let peers = &*context.peers;
        let replies = |node: NodeId| peers.connected(node);
        if let Some(hint @ (leader, _)) = self.hint {
            if replies(leader) {
                return Some(hint);
            }
            self.ask_next_replica();
        }
        let count = replicas.clone().count();
        for asked in replicas.cycle().skip(self.ask % count).take(count) {
            if replies(asked) {
                return Some((asked, Term(0)));
            }
            self.ask += 1;
        }
        None
    }

    /// `from` does not lead the partition, where this node holds no replica. Returns whether it has
    /// named a newer leader that can be asked.
    pub(crate) fn redirect(
        &mut self,
        from: NodeId,
        leader: Option<(NodeId, Term)>,
        context: &Context<'_>,
    ) -> bool {
        let newer =
            leader.filter(|(node, _)| is_reachable(*node, context)).filter(|(node, term)| {
                *node != from && self.hint.is_none_or(|(_, known)| *term > known)
            });
        if newer.is_some() {
            self.hint = newer;
        } else if self.hint.is_none_or(|(node, _)| node == from) {
            self.ask_next_replica();
        }
        newer.is_some()
    }

    /// Takes the fate of a command or of an attempt. Returns whether anything is to be done.
    pub(crate) fn on_reply(&mut self, reply: &ForwardReply<'_>, context: &mut Context<'_>) -> bool {
        let ForwardReply { id, attempt, fate, .. } = *reply;
        // Each boot counts its commands and attempts anew, so these ids mean other commands.
        if reply.boot != context.boot {
            return false;
        }
        // A reply counts as a sign of boot only if it advances the queue: see `complete`.
        let is_reply = matches!(fate, Fate::Done | Fate::Early);
        if !is_reply && self.speaks_for_oldest(id, context.now.mono) {
            self.heard(context);
        }
        // Transactions leave the coordinator's queue one batch at a time.
        if reply.partition == PartitionId::RING && matches!(fate, Fate::Done | Fate::Running) {
            self.patient_until = context.now.mono.plus(timeout_with(reply.partition, context));
        }
        match fate {
            Fate::Done if self.keeps(reply, reply.bytes, context) => {}
            Fate::Done | Fate::Early => self.deliver(reply, reply.bytes, context),
            Fate::Running => self.queue.note_running(id, attempt, context),
            Fate::Overwritten => {
                if self.queue.rewind_to(id, attempt) {
                    self.begin_attempt();
                }
            }
            Fate::Outlived => {
                // Whatever the bytes are, beginning a later boot does no harm.
                let later = reply.bytes.try_into().map_or(reply.boot.0, u64::from_le_bytes);
                *context.outlived = Boot(later).max(*context.outlived);
                return false;
            }
            Fate::NotLeader | Fate::Busy | Fate::Gap => self.on_refusal(reply, context),
        }
        true
    }

    /// Whether word of a command lets the oldest one begin to wait again. Word of later commands
    /// must not hide for ever that the oldest one is lost.
    fn speaks_for_oldest(&self, id: u64, now: Instant) -> bool {
        id <= self.queue.first() || !self.queue.is_first_overdue(now)
    }

    /// An attempt has ended before the command that the reply names. The next one begins there.
    fn on_refusal(&mut self, reply: &ForwardReply<'_>, context: &mut Context<'_>) {
        let ForwardReply { id, attempt, fate, .. } = *reply;
        if fate == Fate::Busy && reply.bytes == large_write::AT_WORK {
            self.extend_timeouts(context);
        }
        let is_current = attempt == self.attempt;
        let has_taken_back = self.queue.take_back(id, attempt);
        // The receiver ignores the rest of the attempt, even if this command is done.
        if has_taken_back || is_current {
            self.begin_attempt();
        }
        // The end of an earlier attempt says nothing about the present receiver.
        if !is_current {
            return;
        }
        if fate == Fate::Busy
            && reply.bytes == GIVE_UP
            && self.give_up_next(reply.partition, Some(id), context)
        {
            return;
        }
        if fate == Fate::Busy && self.reorder(context) {
            // The leader may take these commands, or even wait for them. So no pause.
            return;
        }
        if fate != Fate::Gap {
            self.pause_or_follow(reply, context);
        } else if self.queue.flying() == 0 {
            // The first command was lost or overtaken.
            self.alone = true;
        }
    }

    /// The attempt has ended early: goes on with a newer leader, or with the same node after a
    /// pause.
    fn pause_or_follow(&mut self, reply: &ForwardReply<'_>, context: &Context<'_>) {
        let leader = reply.leader.filter(|leader| is_reachable(*leader, context));
        let told = leader.map(|leader| (leader, reply.term));
        if reply.fate == Fate::NotLeader {
            // A hint that has led to this refusal is no better than none.
            let lacks_hint = self.hint.is_none() || self.hint == self.target;
            let is_later = |term| self.hint.is_some_and(|(_, known)| term > known);
            let is_better = lacks_hint || is_later(reply.term);
            if told.is_some() && told != self.target && is_better {
                self.hint = told;
                return;
            }
            if lacks_hint {
                let unreached = reply.leader.filter(|_| told.is_none());
                self.unreached = unreached.map(|leader| (leader, reply.term));
                self.ask_next_replica();
            }
        }
        self.pause_until = Some(context.now.mono.plus(context.config.timing.retry_pause()));
    }

    /// The leader has shown that it works. So no command is given up before its next sign is due.
    fn extend_timeouts(&mut self, context: &Context<'_>) {
        let timing = &context.config.timing;
        let next = context.now.mono.plus(timing.usual_silence().min(timing.request_timeout));
        self.patient_until = self.patient_until.max(next);
    }

    /// The oldest command begins to wait again.
    fn heard(&mut self, context: &Context<'_>) {
        self.quiet_since = context.now.mono;
        self.quiet_rounds = 0;
    }

    /// Gives all commands up, because their outcomes are lost.
    pub(crate) fn lose_all(&mut self, id: PartitionId, context: &mut Context<'_>) {
        while let Some(origin) = self.queue.finish_first() {
            context.lose(id, origin);
        }
        self.begin_attempt();
    }

    /// Takes out all commands, because the ring has dropped their partition. A write that a leader
    /// may have taken has its name.
    pub(super) fn drain(
        &mut self,
        id: PartitionId,
        context: &mut Context<'_>,
    ) -> Vec<StoredRequest> {
        self.queue.rewind();
        self.refuse_unrepeatable(id, Resend::default(), false, context);
        let node = context.config.node;
        let boot = context.boot;
        let settled = self.queue.settled();
        let mut all = Vec::new();
        let mut buffer = ArgsBuffer::default();
        while let Some(item) = self.queue.item(self.queue.first()) {
            let sequence = item.number.map(|number| Sequence { boot, number, settled });
            let forwarded =
                sequence.map(|sequence| Forwarded { node, sequence, proto: item.proto });
            let request = Request { forwarded, ..item.request(&mut buffer) };
            all.push(StoredRequest::new(&request, context.now.mono));
            self.queue.finish_first();
        }
        all
    }

    /// Sends the commands to a node again, because they may be lost.
    pub(crate) fn peer_reset(&mut self, node: NodeId) {
        // The node may have restarted, and then refuses commands that its last boot has taken.
        if self.sent_to == Some(node) {
            self.queue.doubt_sent();
        }
        if self.target.is_some_and(|(target, _)| target == node) {
            self.quiet_rounds = 0;
            self.queue.rewind();
            self.begin_attempt();
        }
        if self.hint.is_some_and(|(leader, _)| leader == node) {
            self.ask_next_replica();
        }
    }

    /// The same, and none of its replies will come.
    pub(crate) fn peer_restarted(&mut self, node: NodeId) {
        self.peer_reset(node);
        self.sent_to.take_if(|sent_to| *sent_to == node);
    }

    /// Answers commands that found no leader for too long with an error. A write that a leader may
    /// have taken waits until its outcome is known.
    fn give_up_overdue(
        &mut self,
        id: PartitionId,
        replica: Option<&Replica>,
        context: &mut Context<'_>,
    ) {
        let mut unanswered = false;
        while let Some((overdue, proto)) = self.queue.next_overdue(context.now.mono) {
            if self.deliver_early(overdue, context) {
                continue;
            }
            unanswered |= self.queue.is_flying(overdue);
            if let Some((spec, change)) = self.queue.subscription(overdue) {
                repeat_latest_change(id, spec, &change, self, context);
            }
            let origin = self.queue.give_up(overdue).expect("only what is not done is overdue");
            let why = why_no_leader(id, replica.map(|it| &it.base.raft), context);
            context.reply_to(id, origin, proto, |reply| reply.error(why));
        }
        // The silent node may have ended the attempt, so a new one begins. With other commands on
        // their way, `restart_if_quiet` decides, which spares a slow leader.
        if unanswered && self.queue.flying() == 0 {
            self.restart();
        }
    }

    /// Refuses the next command for a full disk, unless a leader may have taken it, or it is not
    /// the `named` one. Returns whether it is gone.
    #[cold]
    fn give_up_next(
        &mut self,
        id: PartitionId,
        named: Option<u64>,
        context: &mut Context<'_>,
    ) -> bool {
        let next =
            self.queue.next_refusable().filter(|(next, _)| named.is_none_or(|it| it == *next));
        let Some((next, proto)) = next else { return false };
        let origin = self.queue.give_up(next).expect("it is not done");
        context.reply_to(id, origin, proto, |reply| reply.error(NEEDS_FULL_DISK));
        true
    }

    /// When the outbox needs a turn even if nothing arrives.
    pub(crate) fn deadline(&self, now: Instant, config: &EngineConfig) -> Option<Instant> {
        if self.queue.is_empty() {
            return None;
        }
        let regular = now.plus(config.timing.resend_every);
        let others = [self.queue.deadline(), self.pause_until];
        Some(others.into_iter().flatten().filter(|at| *at > now).fold(regular, Instant::min))
    }
}

/// Whether to follow a refusal that names this leader. A node that cannot reach the leader would
/// ask another replica instead, and get the same refusal again without a pause. So would a former
/// leader that is named itself.
fn is_reachable(leader: NodeId, context: &Context<'_>) -> bool {
    context.peers.connected(leader)
}

/// Whether a node can date its replies. It may have announced that before the cluster has risen.
fn knows_dates(node: NodeId, context: &Context<'_>) -> bool {
    let level = Some(context.ring.level()).filter(|level| *level >= Level::RELEASE_0_8);
    level.or_else(|| context.peers.level(node)) >= Some(Level::RELEASE_0_8)
}
