//! The partitions' side of backups: answers their queries, and keeps their shadows.
//!
//! **Invariant: a backup that stops asking costs nothing for long.** A hold ends after
//! [`EngineConfig::longest_hold`](crate::config::EngineConfig::longest_hold), and a shadow after
//! [`KEPT_FOR`] request timeouts without a question.

mod outgoing;
mod scan;
mod shadow;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::hint::cold_path;

use crate::budget::Holder;
use crate::context::{Context, window};
use crate::engine::partitions::Partitions;
use crate::engine::partitions::partition::Partition;
use crate::headroom::Occupancy;
use crate::ids::{NodeId, PartitionId, Term};
use crate::message::{
    BackupFailure, BackupOutcome, BackupQuestion, BackupReply, BackupStep, Finding, Query, Question,
};
use crate::store::Store;
use crate::time::{Instant, Span};

use shadow::Shadow;

/// Backups that a partition serves at once. Each may keep a copy of every changed value.
const MAX_BACKUPS: usize = 8;
/// How long a shadow outlasts the last question, in multiples of the request timeout.
const KEPT_FOR: u64 = 3;
/// Shadows may always take this part of a node's limit of memory, even if keys fill the rest.
const MEMORY_PART: u64 = 8;
/// Pages that a turn sends ahead: about a millisecond.
const PAGES_A_TURN: usize = 2;

/// The shadows in the partitions of one engine, by partition and backup.
#[derive(Debug, Default)]
pub(in crate::engine) struct Shadows {
    all: BTreeMap<(PartitionId, u64), Served>,
    /// When the next hold ends by itself. A shadow that waits for its leader needs a look at least
    /// in each turn, so then this is set too.
    due: Option<Instant>,
    /// The stores that a resharding or a snapshot has replaced, while backups still read them.
    remains: Vec<Store>,
    /// Since when writes wait for the memory of shadows, of which no page was read.
    stalled_since: Option<Instant>,
}

/// A shadow, and its last question.
#[derive(Debug)]
struct Served {
    shadow: Shadow,
    asker: Asker,
    asked_at: Instant,
    /// When a page was last sent ahead.
    sent_at: Instant,
}

/// A question of a backup, and the node that waits for the reply.
#[derive(Clone, Copy, Debug)]
struct Asker {
    node: NodeId,
    query: Query<'static>,
    backup: u64,
}

impl Asker {
    fn reply(&self, shadow: u64, outcome: BackupOutcome<'_>, context: &mut Context<'_>) {
        let reply = BackupReply { backup: self.backup, node: context.config.node, shadow, outcome };
        context.reply_to_query(self.node, &self.query.reply(Finding::Backup(reply)));
    }

    /// Names the leader, as far as a partition knows it.
    fn redirect(&self, partition: Option<&Partition>, context: &mut Context<'_>) {
        let raft = partition.and_then(|it| Some(it.replica.as_ref()?.base.raft()));
        let (term, leader) = raft.map_or((Term(0), None), |raft| (raft.term(), raft.leader()));
        let finding = Finding::NotLeader { question: self.query.question, term, leader };
        context.reply_to_query(self.node, &self.query.reply(finding));
    }
}

impl Served {
    /// Gives up a shadow, and tells its backup.
    fn fail(
        &mut self,
        failure: BackupFailure,
        partition: Option<&mut Partition>,
        context: &mut Context<'_>,
    ) {
        self.shadow.fail(failure, partition);
        self.asker.reply(self.shadow.id, BackupOutcome::Failed(failure), context);
    }
}

impl Shadows {
    /// When a turn is needed even if nothing arrives.
    pub(in crate::engine) fn wake(&self) -> Option<Instant> {
        self.due
    }

    /// Takes over a store with shadows that its replica no longer needs.
    pub(in crate::engine) fn inherit(&mut self, store: Option<Store>) {
        self.remains.extend(store);
    }

    /// Frees the remains that no backup reads any more.
    fn drop_remains(&mut self, context: &mut Context<'_>) {
        let alive = || self.all.values().map(|it| &it.shadow).filter(|it| it.failure().is_none());
        let is_unread = |store: &mut Store| !alive().any(|shadow| store.has_shadow(shadow.id));
        self.remains.extract_if(.., is_unread).for_each(|store| context.drop_apart(store));
    }

    /// Whether backups may keep these bytes. Beyond their share they borrow from the keys, which
    /// slows writers down to the speed of the readers. A reader that stops then loses its backup,
    /// before writers lose their request timeout.
    fn may_keep(&mut self, bytes: u64, context: &Context<'_>) -> bool {
        let budget = context.accounts.budget();
        let config = context.config;
        let now = context.now.mono;
        if budget.process().is_none() {
            return bytes <= memory_for_shadows(context);
        }
        let share = budget.share(Holder::Snapshots) as u64;
        let is_at_limit =
            context.peers.headrooms.of(config.node).is_some_and(Occupancy::is_at_limit);
        self.stalled_since =
            (bytes > share && is_at_limit).then(|| self.stalled_since.unwrap_or(now));
        // Writes in flight, and deletions, go on while other writes wait.
        bytes <= memory_for_shadows(context).saturating_add(share.saturating_mul(2))
            && self
                .stalled_since
                .is_none_or(|at| now.since(at).0 < config.timing.request_timeout.0 / 2)
    }

    /// Answers a question before there is a shadow, or begins one.
    fn begin(
        &mut self,
        step: BackupStep,
        asker: Asker,
        partition: &mut Partition,
        context: &mut Context<'_>,
    ) {
        let id = partition.id;
        let others = self.all.range((id, 0)..=(id, u64::MAX));
        if others.filter(|(_, other)| other.shadow.failure().is_none()).count() >= MAX_BACKUPS {
            asker.reply(0, BackupOutcome::Failed(BackupFailure::Busy), context);
        } else if step == BackupStep::Probe {
            asker.reply(0, BackupOutcome::Ready, context);
        } else {
            let shadow = Shadow::begin(partition, context);
            shadow.held().inspect(|held| asker.reply(shadow.id, *held, context));
            let now = context.now.mono;
            self.all
                .insert((id, asker.backup), Served { shadow, asker, asked_at: now, sent_at: now });
        }
    }

    fn serve(
        &mut self,
        BackupQuestion { backup, node, shadow: named, step }: BackupQuestion,
        asker: Asker,
        partition: Option<&mut Partition>,
        context: &mut Context<'_>,
    ) {
        let key = (asker.query.partition, backup);
        let is_first = matches!(step, BackupStep::Probe | BackupStep::Hold);
        if step == BackupStep::End {
            if let Some(mut served) = self.all.remove(&key) {
                served.shadow.fail(BackupFailure::Gone, partition);
            }
            return;
        }
        let served = self.all.get_mut(&key).filter(|served| is_first || served.shadow.id == named);
        let remains = self.remains.iter_mut().find(|store| store.has_shadow(named));
        match (served, partition) {
            (Some(Served { shadow, asked_at, .. }), partition) => {
                *asked_at = context.now.mono;
                self.stalled_since
                    .take_if(|_| matches!(step, BackupStep::Read(_) | BackupStep::ReadAhead(_)));
                let id = shadow.id;
                let outcome = match step {
                    _ if shadow.failure().is_some() => None,
                    BackupStep::Hold => shadow.held(),
                    BackupStep::Release => shadow.release(partition),
                    BackupStep::Read(number) => {
                        shadow.outgoing.forget(number.saturating_sub(1));
                        shadow.read(number, partition, remains, context)
                    }
                    BackupStep::ReadAhead(pages) => {
                        shadow.outgoing.want(pages);
                        None
                    }
                    BackupStep::Probe | BackupStep::Keep | BackupStep::End => None,
                };
                outcome.inspect(|outcome| asker.reply(id, *outcome, context));
                shadow.failure().inspect(|it| asker.reply(id, BackupOutcome::Failed(*it), context));
            }
            _ if !is_first => {
                asker.reply(named, BackupOutcome::Failed(BackupFailure::Gone), context);
            }
            (_, Some(partition)) if partition.serves() => {
                self.begin(step, asker, partition, context);
            }
            (_, partition) if node.is_none() => asker.redirect(partition.as_deref(), context),
            // The backup will ask another eventual replica.
            _ => {}
        }
    }
}

impl Partitions {
    /// Takes a question of a backup from a node, perhaps this one.
    pub(in crate::engine) fn on_backup_question(
        &mut self,
        from: NodeId,
        query: &Query<'_>,
        question: BackupQuestion,
        context: &mut Context<'_>,
    ) {
        let query = Query { question: Question::Backup(question), ..*query };
        let asker = Asker { node: from, query, backup: question.backup };
        let mut shadows = core::mem::take(&mut self.shadows);
        shadows.serve(question, asker, self.touched_mut(query.partition), context);
        if matches!(
            question.step,
            BackupStep::Hold | BackupStep::Release | BackupStep::ReadAhead(_)
        ) {
            shadows.due = Some(context.now.mono);
        }
        self.shadows = shadows;
    }

    /// Before the partitions finish: ends the holds that have lasted for too long.
    #[inline]
    pub(in crate::engine) fn end_holds(&mut self, context: &mut Context<'_>) {
        let now = context.now.mono;
        if self.shadows.due.is_none_or(|due| due > now) {
            return;
        }
        cold_path();
        let mut shadows = core::mem::take(&mut self.shadows);
        for ((id, _), served) in &mut shadows.all {
            if served.shadow.hold_ends().is_some_and(|until| until <= now) {
                served.shadow.lapse(self.touched_mut(*id));
            }
        }
        self.shadows = shadows;
    }

    /// After the partitions have finished: answers the questions that waited for their leaders, or
    /// for time.
    #[inline]
    pub(in crate::engine) fn advance_shadows(&mut self, context: &mut Context<'_>) {
        if self.shadows.due.is_none() {
            return;
        }
        cold_path();
        let mut shadows = core::mem::take(&mut self.shadows);
        shadows.due = None;
        for ((id, _), served) in &mut shadows.all {
            let Served { shadow, asker, .. } = served;
            if shadow.is_waiting() {
                if let Some(leader) = self.replica_mut(*id).filter(|it| shadow.is_led_by(&it.base))
                {
                    shadow
                        .advance(leader, context)
                        .inspect(|it| asker.reply(shadow.id, *it, context));
                } else {
                    served.fail(BackupFailure::Deposed, self.get_mut(*id), context);
                    self.arm(*id, Some(Instant(context.now.mono.0 + 1)));
                }
            }
            let look = context.now.mono.plus(context.config.timing.resend_every);
            let due = served.shadow.hold_ends().or(served.shadow.is_waiting().then_some(look));
            shadows.due = shadows.due.into_iter().chain(due).min();
        }
        self.send_pages(&mut shadows, context);
        self.shadows = shadows;
    }

    /// Sends a few of the pages that backups have asked for ahead. The shadows take turns.
    fn send_pages(&mut self, shadows: &mut Shadows, context: &mut Context<'_>) {
        let max = window::max_bytes(context);
        for _ in 0..PAGES_A_TURN {
            let due = shadows.all.iter_mut().filter_map(|((id, _), served)| {
                Some((served.shadow.outgoing.due(max)?, *id, served))
            });
            let Some((number, id, Served { shadow, asker, sent_at, .. })) =
                due.min_by_key(|(.., served)| served.sent_at)
            else {
                return;
            };
            if context.clogged(asker.node) {
                // The backup will ask again.
                shadow.outgoing.cancel();
                continue;
            }
            shadow.outgoing.advance();
            *sent_at = context.now.mono;
            let name = shadow.id;
            let remains = shadows.remains.iter_mut().find(|store| store.has_shadow(name));
            let page = shadow.read(number, self.get_mut(id), remains, context);
            page.inspect(|page| asker.reply(name, *page, context));
            shadow.failure().inspect(|it| asker.reply(name, BackupOutcome::Failed(*it), context));
            // The store frees what the shadow has kept.
            self.arm(id, Some(Instant(context.now.mono.0 + 1)));
        }
        shadows.due = Some(context.now.mono);
    }

    /// At each heartbeat: drops the shadows that nobody asks for, and all if memory is short.
    pub(in crate::engine) fn review_shadows(&mut self, context: &mut Context<'_>) {
        if self.shadows.all.is_empty() && self.shadows.remains.is_empty() {
            return;
        }
        let now = context.now.mono;
        let mut shadows = core::mem::take(&mut self.shadows);
        let kept_for = Span(KEPT_FOR * context.config.timing.request_timeout.0);
        let is_stale = |_: &_, served: &mut Served| now.since(served.asked_at) >= kept_for;
        for ((id, _), mut served) in shadows.all.extract_if(.., is_stale) {
            served.shadow.fail(BackupFailure::Gone, self.touched_mut(id));
        }
        let memory = |((id, _), served): (&(PartitionId, u64), &Served)| {
            self.replica(*id)
                .map_or(0, |replica| replica.base.store.shadow_memory(served.shadow.id) as u64)
        };
        shadows.drop_remains(context);
        let remains = shadows.remains.iter().map(|store| store.memory() as u64);
        let bytes = shadows.all.iter().map(memory).chain(remains).sum();
        if !shadows.may_keep(bytes, context) {
            for ((id, _), served) in &mut shadows.all {
                served.fail(BackupFailure::Memory, self.touched_mut(*id), context);
            }
        }
        self.shadows = shadows;
    }

    /// A partition, if it is here. It will finish in this turn.
    fn touched_mut(&mut self, id: PartitionId) -> Option<&mut Partition> {
        self.get(id)?;
        self.touch(id);
        self.get_mut(id)
    }
}

/// This engine's share of the memory that its node has for shadows.
fn memory_for_shadows(context: &Context<'_>) -> u64 {
    context.peers.headrooms.of(context.config.node).map_or(u64::MAX, |headroom| {
        let free = headroom.memory.saturating_sub(headroom.used.memory);
        free.max(headroom.memory / MEMORY_PART) / u64::from(context.config.engines)
    })
}
