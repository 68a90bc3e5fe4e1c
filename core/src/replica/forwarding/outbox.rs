//! The commands of this node's clients on their way to the leader of one partition.

use alloc::vec::Vec;

use crate::answer_budget::AnswerBudget;
use crate::command;
use crate::config::{Bug, EngineConfig, Timing, planted};
use crate::context::{Context, Origin, Request, writes};
use crate::entry::Forwarded;
use crate::ids::{Life, NodeId, PartitionId, Term};
use crate::message::{Answer, Fate, Forward, Sequence};
use crate::replica::Replica;
use crate::replica::channels::repeat_latest_change;
use crate::replica::forwarding::no_leader::{NO_LEADER, why_no_leader};
use crate::replica::forwarding::queue::Queue;
use crate::resp::{ArgsBuffer, Proto};
use crate::time::{Instant, Span};

/// Commands that may always be on their way, whatever the expected size of their answers.
const LEAST_FLYING: usize = 16;
/// The expected size of the first answers, in bytes.
const FIRST_ANSWERS: usize = 64 << 10;

/// Commands on their way to the leader of one partition.
#[derive(Debug)]
pub(crate) struct Outbox {
    queue: Queue,
    /// The receiver, the number of the attempt, and how many of its commands were sent.
    target: Option<(NodeId, Term)>,
    attempt: u64,
    place: u64,
    /// The node that got the last command, unless its answers may be lost.
    sent_to: Option<NodeId>,
    /// The first command of an attempt was lost or overtaken, so it travels alone now. Otherwise
    /// short commands might overtake a long one again and again.
    alone: bool,
    /// When the oldest command on its way began to wait, and how often in a row it waited too long.
    quiet_since: Instant,
    quiet_rounds: u32,
    answer_budget: AnswerBudget,
    /// The leader that other nodes have named, if this node holds no replica.
    hint: Option<(NodeId, Term)>,
    /// The replica to ask next if there is no such hint.
    ask: usize,
    /// The same node gets no command before then.
    pause_until: Option<Instant>,
    /// Whether all its commands have come by [`Outbox::push_unordered`].
    is_unordered: bool,
}

impl Default for Outbox {
    fn default() -> Self {
        Self {
            queue: Queue::default(),
            target: None,
            attempt: 1,
            place: 0,
            sent_to: None,
            alone: false,
            quiet_since: Instant::default(),
            quiet_rounds: 0,
            answer_budget: AnswerBudget::new(FIRST_ANSWERS, 1),
            hint: None,
            ask: 0,
            pause_until: None,
            is_unordered: false,
        }
    }
}

impl Outbox {
    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Whether its limits are reached.
    pub(crate) fn busy(&self, config: &EngineConfig) -> bool {
        let limits = &config.limits;
        self.queue.len() >= limits.outbox || self.queue.bytes() >= limits.outbox_bytes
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
            context.answer(id, request.origin, request.proto, |reply| refusal.put(reply));
            return;
        }
        self.push(request, context);
    }

    /// Takes a command, to send at the end of the turn.
    pub(crate) fn push(&mut self, request: &Request<'_>, context: &mut Context<'_>) {
        context.counts.forwarded += 1;
        let (patience, bug) = (context.config.timing.patience, context.config.bug);
        let patience = planted!(patience, bug, GivesUpEarly => Span(patience.0 / 10));
        let deadline = context.now.mono.plus(patience);
        let before = self.queue.bytes();
        self.queue.push(request, deadline, context.pool);
        context.sessions.room.take(self.queue.bytes() - before);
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

    /// Gives all commands to the replica here, in order, if it leads.
    pub(crate) fn flush_into(&mut self, replica: &mut Replica, context: &mut Context<'_>) {
        let here = self.target.is_some_and(|(node, _)| node == context.config.node);
        if here && replica.is_corrupt() {
            // It withholds answers. So all commands are sent again, even if it remains the leader.
            self.target = None;
        }
        if self.queue.is_empty() || !replica.serves() || replica.is_proposing() || replica.is_held()
        {
            return;
        }
        let (node, life) = (context.config.node, context.life);
        self.aim((node, replica.raft.term()));
        if !self.resolve_unrepeatable(replica.id, context) {
            return;
        }
        let settled = self.queue.settled();
        let mut buffer = ArgsBuffer::default();
        while !(replica.may_hold() && self.waits_for_claim(replica, context))
            && let Some((id, item)) = self.queue.send_next(self.attempt)
        {
            let args = buffer.decode(&item.args).expect("it was encoded here");
            let (spec, keyspace, proto) = (item.spec, item.keyspace, item.proto);
            if let Some(number) = item.number {
                let sequence = Sequence { life, number, settled };
                let forwarded = Some(Forwarded { node, sequence, proto });
                let origin = Origin::None;
                let request =
                    Request { origin, spec, keyspace, proto, args, forwarded, local: false };
                replica.accept_write(&request, context);
            } else {
                let origin = item.origin;
                let request =
                    Request { origin, spec, keyspace, proto, args, forwarded: None, local: false };
                replica.accept_read(&request, context);
                self.queue.finish_here(id, self.attempt);
            }
        }
    }

    /// Whether the next command has to wait for a woken client, or for the end of a lock.
    #[cold]
    fn waits_for_claim(&mut self, replica: &Replica, context: &Context<'_>) -> bool {
        let Some((item, deadline)) = self.queue.peek() else { return false };
        let since = Instant(deadline.0.saturating_sub(context.config.timing.patience.0));
        let mut buffer = ArgsBuffer::default();
        replica.must_wait(&item.request(&mut buffer), since, replica.held.is_idle(), context)
            && (!self.queue.advance_woken() || self.waits_for_claim(replica, context))
    }

    /// Sends waiting commands to the known leader, as long as there is room for their answers.
    #[inline]
    pub(crate) fn flush(
        &mut self,
        id: PartitionId,
        replica: Option<&Replica>,
        context: &mut Context<'_>,
    ) {
        if !self.queue.is_empty() {
            self.give_up_overdue(id, replica, context);
        }
        if self.queue.freed.capacity() > 0 {
            context.pool.offer(&mut core::mem::take(&mut self.queue.freed));
        }
        if !self.queue.is_empty() {
            self.send(id, replica, context);
        }
    }

    fn send(&mut self, id: PartitionId, replica: Option<&Replica>, context: &mut Context<'_>) {
        self.restart_if_quiet(context);
        let paused = self.pause_until.is_some_and(|until| context.now.mono < until);
        let target = match replica.filter(|replica| replica.learns_leader(context)) {
            Some(replica) => replica
                .raft
                .leader()
                .map(|leader| (leader, replica.raft.term()))
                .filter(|target| !paused || self.target != Some(*target)),
            None if paused => None,
            None => self.whom_to_ask(id, context),
        };
        let Some(target) = target.filter(|(node, _)| *node != context.config.node) else { return };
        self.aim(target);
        // A node that may not lead gets one command; its refusal names the leader.
        let most = if target.1 == Term(0) || self.alone { 1 } else { usize::MAX };
        if !self.resolve_unrepeatable(id, context) {
            return;
        }
        let settled = self.queue.settled();
        while self.queue.unpaced() < most && self.has_room(context) {
            let Some((next, _)) = self.queue.peek() else { return };
            let is_first = self.queue.flying() == 0;
            if !context.may_forward(target.0, next.args.len(), is_first) {
                return self.pause_until = Some(context.now.mono.plus(Span::millis(1)));
            }
            if is_first {
                self.quiet_since = context.now.mono;
            }
            let (number, item) = self.queue.send_next(self.attempt).expect("it was just seen");
            let forward = Forward {
                partition: id,
                term: target.1,
                life: context.life,
                attempt: self.attempt,
                place: self.place,
                id: number,
                write: item.number.map(|number| Sequence { life: context.life, number, settled }),
                local: item.local,
                proto: item.proto,
                keyspace: item.keyspace,
                args: &item.args,
            };
            context.forward(target.0, forward, is_first);
            (self.sent_to, self.place) = (Some(target.0), self.place + 1);
        }
    }

    /// Whether the answer to one more command fits. The write of a woken client may exceed the
    /// budget by one, because the leader may hold all other commands until it comes.
    fn has_room(&mut self, context: &Context<'_>) -> bool {
        let budget = context.config.limits.forwarded_bytes;
        let (flying, answers) = (self.queue.unpaced(), self.answer_budget);
        (answers.fits(flying, 0, budget) && !self.queue.awaits_long_write(context))
            || (answers.fits(flying - 1, 0, budget) && self.queue.is_woken_next())
    }

    /// Refuses commands that were sent and cannot be repeated. Returns false instead while their
    /// receiver may still answer: a node may hear of a new leader before the last answers of the
    /// old one arrive.
    fn resolve_unrepeatable(&mut self, id: PartitionId, context: &mut Context<'_>) -> bool {
        let EngineConfig { timing, bug, .. } = context.config;
        let may_answer = || {
            let recent = context.now.mono.since(self.quiet_since) < usual_silence(timing);
            let connected = self.sent_to.is_some_and(|node| context.peers.connected(node));
            planted!(recent && connected, *bug, OldLeaderNotAwaited => false)
        };
        let next = (self.attempt, self.sent_to == self.target.map(|(node, _)| node));
        let Some(refusals) = self.queue.unrepeatable(next, may_answer) else {
            return false;
        };
        for (refused, proto, text) in refusals {
            if let Some(origin) = self.queue.finish(refused) {
                context.answer(id, origin, proto, |reply| reply.error(text));
            }
        }
        true
    }

    /// Sends all commands to `target` from now on.
    fn aim(&mut self, target: (NodeId, Term)) {
        if self.target != Some(target) {
            self.target = Some(target);
            self.pause_until = None;
            self.quiet_rounds = 0;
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
        let most = Span(usual_silence(timing).0 << self.quiet_rounds).min(timing.patience);
        // Large commands take longer, to the leader and from there to its followers.
        let unsent = self.target.map_or(0, |(node, _)| context.peers.unsent(node));
        let way = context.config.way_of(2 * (self.queue.bytes() + unsent) as u64);
        let here = self.target.is_some_and(|(node, _)| node == context.config.node);
        let quiet = context.now.mono.since(self.quiet_since);
        if here || self.queue.flying() == 0 || quiet < Span(most.0 + way.0) {
            return;
        }
        if most < timing.patience {
            self.quiet_rounds += 1;
        }
        self.restart();
    }

    /// Sends everything again, perhaps to another node.
    fn restart(&mut self) {
        self.queue.rewind();
        self.begin_attempt();
        self.hint = None;
        self.ask += 1;
    }

    /// The leader that other nodes have named, if this node holds no replica.
    pub(crate) fn hint(&self) -> Option<NodeId> {
        self.hint.map(|(leader, _)| leader)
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
        let (peers, bug) = (&*context.peers, context.config.bug);
        let answers =
            |node: NodeId| planted!(peers.connected(node), bug, DeafNodeAsked => peers.alive(node));
        if let Some(hint) = self.hint {
            if answers(hint.0) {
                return Some(hint);
            }
            self.hint = None;
            self.ask += 1;
        }
        let count = replicas.clone().count();
        for asked in replicas.cycle().skip(self.ask % count).take(count) {
            if answers(asked) {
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
            self.hint = None;
            self.ask += 1;
        }
        newer.is_some()
    }

    /// Takes the fate of a command or of an attempt. Returns whether anything is to be done.
    pub(crate) fn on_answer(&mut self, answer: &Answer<'_>, context: &mut Context<'_>) -> bool {
        let Answer { id, attempt, fate, .. } = *answer;
        if answer.life != context.life {
            return false;
        }
        if fate != Fate::Done {
            self.heard(context);
        }
        match fate {
            Fate::Done if !self.queue.admits(answer, context) => {}
            Fate::Done => {
                if let Some(origin) = self.complete(id, answer.bytes.len(), context) {
                    context.counts.add_lookups(answer.lookups());
                    context.answer_bytes(answer.partition, origin, answer.bytes);
                }
            }
            Fate::Running => self.queue.note_running(id, attempt, context),
            Fate::Overwritten => {
                if self.queue.rewind_to(id, attempt) {
                    self.begin_attempt();
                }
            }
            Fate::Outlived => {
                // Whatever the bytes are, beginning a later life does no harm.
                let later = answer.bytes.try_into().map_or(answer.life.0, u64::from_le_bytes);
                *context.outlived = Life(later).max(*context.outlived);
                return false;
            }
            Fate::NotLeader | Fate::Busy | Fate::Gap => {
                let current = attempt == self.attempt;
                // The receiver ignores the rest of the attempt, even if this command is done.
                if self.queue.take_back(id, attempt) || current {
                    self.begin_attempt();
                }
                if current && fate == Fate::Busy && self.queue.advance_woken() {
                    // The leader may wait for just these writes, so they go without a pause.
                    return true;
                }
                if current && fate != Fate::Gap {
                    self.pause_or_follow(answer, context);
                } else if current && self.queue.flying() == 0 {
                    self.alone = planted!(true, context.config.bug, OvertakenAgain => false);
                }
            }
        }
        true
    }

    /// The attempt has ended early: goes on with a newer leader, or with the same node after a
    /// pause.
    fn pause_or_follow(&mut self, answer: &Answer<'_>, context: &Context<'_>) {
        let leader = answer.leader.filter(|leader| is_reachable(*leader, context));
        let told = leader.map(|leader| (leader, answer.term));
        let newer = told.filter(|told| {
            Some(*told) != self.target
                && (self.hint.is_none_or(|known| told.1 > known.1) || self.hint == self.target)
        });
        if answer.fate == Fate::NotLeader && newer.is_some() {
            self.hint = newer;
            return;
        }
        if answer.fate == Fate::NotLeader && (self.hint.is_none() || self.hint == self.target) {
            self.hint = None;
            self.ask += 1;
        }
        self.pause_until =
            Some(context.now.mono.plus(Span(context.config.timing.resend_every.0 / 4)));
    }

    /// The oldest command begins to wait again.
    fn heard(&mut self, context: &Context<'_>) {
        self.quiet_since = context.now.mono;
        self.quiet_rounds = 0;
    }

    /// Takes a long answer, without a copy.
    pub(crate) fn on_long_answer(
        &mut self,
        answer: &Answer<'_>,
        bytes: Vec<u8>,
        context: &mut Context<'_>,
    ) {
        if answer.life == context.life
            && self.queue.admits(answer, context)
            && let Some(origin) = self.complete(answer.id, bytes.len(), context)
        {
            context.counts.add_lookups(answer.lookups());
            context.answer_long(origin, bytes);
        }
    }

    /// A command has an answer of `length` bytes. Returns its origin unless it was done before.
    fn complete(&mut self, id: u64, length: usize, context: &mut Context<'_>) -> Option<Origin> {
        let (oldest, length) = (self.queue.first(), self.queue.weight(id, length, context));
        let origin = self.queue.finish(id)?;
        self.alone = false;
        if self.queue.first() != oldest {
            self.heard(context);
        }
        // After a long answer, a few commands may still be on their way at a time. Otherwise all
        // would wait behind the next long one.
        self.answer_budget.note(length.min(context.config.limits.forwarded_bytes / LEAST_FLYING));
        if self.queue.flying() == 0 {
            // The leader has finished all work for this node.
            self.pause_until = None;
        }
        Some(origin)
    }

    /// The origin of a command of the present attempt that has no answer yet.
    pub(crate) fn origin(&self, attempt: u64, id: u64) -> Option<Origin> {
        self.queue.origin(id).filter(|_| attempt == self.attempt)
    }

    /// Answers a write of this node that was applied here, whichever leader took it.
    pub(crate) fn complete_write(
        &mut self,
        number: u64,
        answer: &[u8],
        partition: PartitionId,
        context: &mut Context<'_>,
    ) {
        if let Some(id) = self.queue.find(number)
            && let Some(origin) = self.complete(id, answer.len(), context)
        {
            context.answer_bytes(partition, origin, answer);
        }
    }

    /// Gives all commands up, because their outcomes are lost.
    pub(crate) fn lose_all(&mut self, id: PartitionId, context: &mut Context<'_>) {
        while let Some(origin) = self.queue.finish_first() {
            context.lose(id, origin);
        }
        self.begin_attempt();
    }

    /// Gives all commands up, because the ring has dropped their partition.
    pub(crate) fn abandon(&mut self, id: PartitionId, context: &mut Context<'_>) {
        while let (in_doubt, Some(origin)) =
            (self.queue.is_first_in_doubt(), self.queue.finish_first())
        {
            if in_doubt {
                context.lose(id, origin);
            } else {
                context.answer(id, origin, Proto::Resp2, |reply| reply.error(command::SEALED));
            }
        }
    }

    /// Sends the commands to a node again, because they may be lost.
    pub(crate) fn peer_reset(&mut self, node: NodeId, bug: Bug) {
        let was_receiver = self.sent_to.take_if(|sent_to| *sent_to == node).is_some();
        if was_receiver && !planted!(RefusalOutlivesLife, bug) {
            self.queue.doubt_sent();
        }
        if self.target.is_some_and(|(target, _)| target == node) {
            self.quiet_rounds = 0;
            self.queue.rewind();
            self.begin_attempt();
        }
        if self.hint.is_some_and(|(leader, _)| leader == node) {
            self.hint = None;
            self.ask += 1;
        }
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
            unanswered |= self.queue.is_flying(overdue);
            if let Some((spec, change)) = self.queue.subscription(overdue) {
                repeat_latest_change(id, spec, &change, self, context);
            }
            let origin = self.queue.finish(overdue).expect("only what is not done is overdue");
            let why = replica.map_or(NO_LEADER, |it| why_no_leader(&it.raft, context.peers));
            context.answer(id, origin, proto, |reply| reply.error(why));
        }
        // The silent node may have ended the attempt, so a new one begins. With other commands on
        // their way, `restart_if_quiet` decides, which spares a slow leader.
        if unanswered && self.queue.flying() == 0 {
            self.restart();
        }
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

/// How long a leader may take to answer, before its commands count as lost.
fn usual_silence(timing: &Timing) -> Span {
    Span(timing.resend_every.0 * 4)
}

/// Whether to follow a refusal that names this leader. A node that cannot reach the leader would
/// ask another replica instead, and get the same refusal again without a pause. So would a former
/// leader that is named itself.
fn is_reachable(leader: NodeId, context: &Context<'_>) -> bool {
    planted!(context.peers.connected(leader), context.config.bug, UnreachableLeaderFollowed => true)
}
