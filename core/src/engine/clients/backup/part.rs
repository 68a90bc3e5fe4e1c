//! What a backup knows of one partition, and what it asks there next.

use alloc::vec::Vec;

use crate::context::Context;
use crate::engine::partitions::Partitions;
use crate::ids::{NodeId, PartitionId};
use crate::message::{
    BackupAnswer, BackupFailure, BackupOutcome, BackupQuestion, BackupStep, PageHead, Query,
    Question,
};
use crate::time::{Instant, Span};

/// How often a shadow is asked to stay within a patience.
const KEEPS: u64 = 2;

/// How far a partition is. A stage that ends in `ing` waits for an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Probing,
    Ready,
    Holding,
    Held,
    Releasing,
    Readable,
    Reading,
    /// A page waits for the client.
    Read,
}

/// One partition of a backup.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) partition: PartitionId,
    is_eventual: bool,
    stage: Stage,
    /// When the stage began.
    since: Instant,
    ask_at: Instant,
    /// Questions so far. An eventual partition has no leader, so they go to its replicas in turn.
    questions: usize,
    /// The node that has the shadow, and the name of the shadow.
    source: Option<(NodeId, u64)>,
    pub(super) keys: u64,
    /// The last page that has arrived.
    pub(super) head: PageHead,
    pub(super) chunk: Vec<u8>,
}

impl Part {
    pub(super) fn new(partition: PartitionId, context: &Context<'_>) -> Self {
        let now = context.now.mono;
        Self {
            partition,
            is_eventual: context.ring.is_eventual(partition),
            stage: Stage::Probing,
            since: now,
            ask_at: now,
            questions: 0,
            source: None,
            keys: 0,
            head: PageHead::default(),
            chunk: Vec::new(),
        }
    }

    pub(super) fn stage(&self) -> Stage {
        self.stage
    }

    /// Begins a stage, if the present one is `from`.
    pub(super) fn go(&mut self, from: Stage, to: Stage, now: Instant) {
        if self.stage == from {
            (self.stage, self.since) = (to, now);
            self.ask_at = if self.waits() { now } else { self.ask_at };
        }
    }

    fn waits(&self) -> bool {
        matches!(self.stage, Stage::Probing | Stage::Holding | Stage::Releasing | Stage::Reading)
    }

    /// When the backup gives up, unless an answer comes. The holds of the other partitions end
    /// soon, so it waits least for a hold.
    pub(super) fn gives_up_at(&self, context: &Context<'_>) -> Option<Instant> {
        let config = context.config;
        let wait = if self.stage == Stage::Holding {
            config.longest_hold()
        } else {
            config.timing.patience
        };
        self.waits().then(|| self.since.plus(wait))
    }

    /// Takes an answer, unless it is late or concerns another shadow.
    pub(super) fn take(
        &mut self,
        answer: &BackupAnswer<'_>,
        now: Instant,
    ) -> Result<(), BackupFailure> {
        let source = (answer.node, answer.shadow);
        if self.source.is_some_and(|own| own != source) {
            return Ok(());
        }
        match answer.outcome {
            BackupOutcome::Ready => self.go(Stage::Probing, Stage::Ready, now),
            BackupOutcome::Held(keys) if self.is_eventual => {
                (self.source, self.keys) = (Some(source), keys);
                self.go(Stage::Probing, Stage::Readable, now);
            }
            BackupOutcome::Held(keys) => {
                (self.source, self.keys) = (Some(source), keys);
                self.go(Stage::Holding, Stage::Held, now);
            }
            BackupOutcome::Released => self.go(Stage::Releasing, Stage::Readable, now),
            BackupOutcome::Page(head, chunk) => {
                if self.stage == Stage::Reading && head.number == self.head.number + 1 {
                    (self.head, self.chunk) = (head, chunk.to_vec());
                    self.go(Stage::Reading, Stage::Read, now);
                }
            }
            BackupOutcome::Failed(failure) => return Err(failure),
        }
        Ok(())
    }

    /// Asks the question of its stage, if that is due. Returns when to ask again.
    pub(super) fn ask(
        &mut self,
        backup: u64,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Option<Instant> {
        let step = match self.stage {
            Stage::Probing if !self.is_eventual => BackupStep::Probe,
            Stage::Ready => return None,
            Stage::Probing | Stage::Holding => BackupStep::Hold,
            Stage::Releasing => BackupStep::Release,
            Stage::Reading => BackupStep::Read(self.head.number + 1),
            Stage::Held | Stage::Readable | Stage::Read => BackupStep::Keep,
        };
        if self.ask_at <= context.now.mono {
            let timing = &context.config.timing;
            let again =
                if self.waits() { timing.resend_every } else { Span(timing.patience.0 / KEEPS) };
            self.ask_at = context.now.mono.plus(again);
            self.send(backup, step, partitions, context);
            self.questions += 1;
        }
        Some(self.ask_at)
    }

    /// Sends a question once.
    pub(super) fn send(
        &self,
        backup: u64,
        step: BackupStep,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let (node, shadow) = match self.source {
            Some((node, shadow)) => (Some(node), shadow),
            None if self.is_eventual => (self.next_replica(context), 0),
            None => (None, 0),
        };
        let question = Question::Backup(BackupQuestion { backup, node, shadow, step });
        let (partition, engine, life) = (self.partition, context.config.engine, context.life);
        partitions.ask(&Query { partition, engine, life, question }, context);
    }

    /// The eventual replica to ask, beginning with that of this node.
    fn next_replica(&self, context: &Context<'_>) -> Option<NodeId> {
        let row = context.ring.has(self.partition).then(|| context.ring.row(self.partition))?;
        let own = row.nodes().position(|node| node == context.config.node);
        row.nodes().cycle().nth(own.unwrap_or(0) + self.questions)
    }
}
