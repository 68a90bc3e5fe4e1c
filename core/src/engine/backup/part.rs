//! What a backup knows of one partition, and what it asks there next.

use super::incoming::Incoming;
use crate::context::Context;
use crate::context::window::Window;
use crate::engine::partitions::Partitions;
use crate::ids::{NodeId, PartitionId};
use crate::message::{
    BackupFailure, BackupOutcome, BackupQuestion, BackupReply, BackupStep, Query, Question,
};
use crate::time::{Instant, Span};

/// How often a shadow is asked to stay within a request timeout.
const KEEPS: u64 = 2;

/// How far a partition is. A stage that ends in `ing` waits for a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Probing,
    Ready,
    Holding,
    Held,
    Releasing,
    Readable,
}

/// One partition of a backup.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) partition: PartitionId,
    is_eventual: bool,
    stage: Stage,
    /// When the stage began, or the wait for a page.
    since: Instant,
    ask_at: Instant,
    /// Questions so far. An eventual partition has no leader, so they go to its replicas in turn.
    questions: usize,
    /// The node that has the shadow, and the name of the shadow.
    source: Option<(NodeId, u64)>,
    pub(super) keys: u64,
    pub(super) pages: Incoming,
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
            pages: Incoming::default(),
        }
    }

    pub(super) fn stage(&self) -> Stage {
        self.stage
    }

    /// Asks its first question only at this time.
    pub(super) fn postpone(&mut self, start: Instant) {
        assert_eq!(self.questions, 0, "it holds no write back meanwhile");
        self.since = start;
        self.ask_at = start;
    }

    /// Begins a stage, if the present one is `from`.
    pub(super) fn go(&mut self, from: Stage, to: Stage, now: Instant) {
        if self.stage == from {
            self.stage = to;
            self.since = now;
            self.ask_at = if self.waits() { now } else { self.ask_at };
        }
    }

    /// The node that has its shadow, once that is known.
    pub(super) fn node(&self) -> Option<NodeId> {
        self.source.map(|(node, _)| node)
    }

    /// Whether several of its pages may be on their way. This node has no round trip to hide.
    pub(super) fn reads_ahead(&self, context: &Context<'_>) -> bool {
        self.node().is_some_and(|node| node != context.config.node)
    }

    /// Expects `count` pages beyond those that the client has.
    pub(super) fn read(&mut self, count: usize, window: &Window, context: &Context<'_>) {
        assert_eq!(self.stage, Stage::Readable, "only a released shadow has pages");
        let was_idle = !self.waits();
        self.pages.expect(count, window.depart(context.now.mono));
        if was_idle && self.waits() {
            self.since = context.now.mono;
            self.ask_at = window.resend_at(context);
        }
    }

    fn waits(&self) -> bool {
        matches!(self.stage, Stage::Probing | Stage::Holding | Stage::Releasing)
            || self.pages.waits()
    }

    /// When the backup gives up, unless a reply comes. The holds of the other partitions end
    /// soon, so it waits least for a hold.
    pub(super) fn gives_up_at(&self, context: &Context<'_>) -> Option<Instant> {
        let config = context.config;
        let wait = if self.stage == Stage::Holding {
            config.longest_hold()
        } else {
            config.timing.request_timeout
        };
        self.waits().then(|| self.since.plus(wait))
    }

    pub(super) fn is_overdue(&self, context: &Context<'_>) -> bool {
        self.gives_up_at(context).is_some_and(|at| at <= context.now.mono)
    }

    /// Takes a reply, unless it is late or concerns another shadow.
    pub(super) fn take(
        &mut self,
        reply: &BackupReply<'_>,
        window: &mut Window,
        context: &Context<'_>,
    ) -> Result<(), BackupFailure> {
        let source = (reply.node, reply.shadow);
        let now = context.now.mono;
        if self.source.is_some_and(|own| own != source) {
            return Ok(());
        }
        match reply.outcome {
            BackupOutcome::Ready => self.go(Stage::Probing, Stage::Ready, now),
            BackupOutcome::Held(keys) if self.is_eventual => {
                self.source = Some(source);
                self.keys = keys;
                self.go(Stage::Probing, Stage::Readable, now);
            }
            BackupOutcome::Held(keys) => {
                self.source = Some(source);
                self.keys = keys;
                self.go(Stage::Holding, Stage::Held, now);
            }
            BackupOutcome::Released => self.go(Stage::Releasing, Stage::Readable, now),
            BackupOutcome::Page(head, chunk) => {
                if let Some(departure) = self.pages.take(head, chunk) {
                    // A window counts pages, so each has the usual size there.
                    window.arrive(departure, context.config.limits.chunk_bytes, now);
                    self.since = now;
                    self.ask_at = window.resend_at(context);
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
            Stage::Readable if self.pages.waits() => {
                return Some(self.ask_for_pages(backup, partitions, context));
            }
            Stage::Held | Stage::Readable => BackupStep::Keep,
        };
        if self.ask_at <= context.now.mono {
            let timing = &context.config.timing;
            let again = if self.waits() {
                timing.resend_every
            } else {
                Span(timing.request_timeout.0 / KEEPS)
            };
            self.ask_at = context.now.mono.plus(again);
            self.send(backup, step, partitions, context);
            self.questions += 1;
        }
        Some(self.ask_at)
    }

    fn ask_for_pages(
        &mut self,
        backup: u64,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Instant {
        if self.ask_at <= context.now.mono {
            self.ask_at = context.now.mono.plus(context.config.timing.resend_every);
            self.pages.ask_again();
        }
        if let Some(pages) = self.pages.ask() {
            let step = if self.reads_ahead(context) {
                BackupStep::ReadAhead(pages)
            } else {
                BackupStep::Read(pages.received + 1)
            };
            self.send(backup, step, partitions, context);
        }
        self.ask_at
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
        let partition = self.partition;
        let engine = context.config.engine;
        let boot = context.boot;
        partitions.ask(&Query { partition, engine, boot, question }, context);
    }

    /// The eventual replica to ask, beginning with that of this node.
    fn next_replica(&self, context: &Context<'_>) -> Option<NodeId> {
        let row = context.ring.has(self.partition).then(|| context.ring.row(self.partition))?;
        let own = row.nodes().position(|node| node == context.config.node);
        row.nodes().cycle().nth(own.unwrap_or(0) + self.questions)
    }
}
