//! One partition of an engine: its replica, if this node holds one, and the commands that wait for
//! its leader.

use alloc::boxed::Box;

use crate::context::{Context, Origin};
use crate::engine::partitions::leads::Leadership;
use crate::eventual::EventualPartition;
use crate::ids::{Epoch, NodeId, PartitionId};
use crate::replica::{Outbox, Replica};
use crate::session::Holding;
use crate::store::Store;
use crate::time::{Instant, Span};

/// How often the stay of a partition doubles, at most.
const MAX_DOUBLINGS: u32 = 6;

/// A partition of this engine, whether or not this node holds a replica of it.
#[derive(Debug)]
pub(in crate::engine) struct Partition {
    pub(in crate::engine) id: PartitionId,
    pub(in crate::engine) replica: Option<Replica>,
    /// If it is eventual, this has its replica and its commands, and all other fields are unused.
    pub(in crate::engine) eventual: Option<Box<EventualPartition>>,
    pub(in crate::engine) outbox: Outbox,
    pub(in crate::engine) home: Home,
    /// Its leader when the sums in heartbeats were last updated.
    known: Option<Leadership>,
    /// The epoch of the target that was reported as reached, since the last heartbeat.
    pub(in crate::engine) reported: Option<Epoch>,
    /// The epoch at which this process has deleted its replica.
    pub(in crate::engine) deleted_at: Option<Epoch>,
    /// The memory of its keys after its last turn.
    memory: usize,
    /// Whether it will finish at the end of this turn.
    pub(super) touched: bool,
    /// When it needs a turn even if nothing arrives.
    pub(super) deadline: Option<Instant>,
    /// Its timer, which may be earlier: most deadlines move many times before they are near.
    pub(super) timer: Option<Instant>,
}

impl Partition {
    pub(in crate::engine) fn new(id: PartitionId, replica: Option<Replica>) -> Self {
        let outbox = Outbox::default();
        let home = Home::default();
        Self {
            id,
            replica,
            eventual: None,
            outbox,
            home,
            known: None,
            reported: None,
            deleted_at: None,
            memory: 0,
            touched: false,
            deadline: None,
            timer: None,
        }
    }

    pub(in crate::engine) fn of_eventual(id: PartitionId, eventual: EventualPartition) -> Self {
        Self { eventual: Some(Box::new(eventual)), ..Self::new(id, None) }
    }

    /// Its leader, as far as this engine knows.
    pub(in crate::engine) fn leader(&self) -> Option<NodeId> {
        match &self.replica {
            Some(replica) => replica.base.raft().leader(),
            None => self.outbox.hint(),
        }
    }

    /// Compares the leader that its replica knows now with the one at the last call. Returns both
    /// if they differ.
    #[inline]
    pub(in crate::engine) fn new_leader(&mut self) -> Option<[Option<Leadership>; 2]> {
        let raft = self.replica.as_ref().map(|replica| replica.base.raft());
        let same = match (&self.known, raft) {
            (Some(known), Some(raft)) => known.is_of(raft),
            (known, raft) => known.is_none() && raft.is_none_or(|raft| raft.leader().is_none()),
        };
        (!same).then(|| self.note_leader())
    }

    #[cold]
    fn note_leader(&mut self) -> [Option<Leadership>; 2] {
        let now = self.replica.as_ref().and_then(|replica| Leadership::of(replica.base.raft()));
        [core::mem::replace(&mut self.known, now.clone()), now]
    }

    /// Bytes by which the keys of its consensus replica have grown since the last call.
    #[inline]
    pub(in crate::engine) fn take_growth(&mut self) -> u64 {
        let eventual = || Some(self.eventual.as_ref()?.replica()?.crdt().live_memory());
        let store = self.replica.as_ref().map(|replica| &replica.base.store);
        let consensus = store.map(|store| store.live_memory() + store.index_memory());
        let now = consensus.or_else(eventual).unwrap_or(0);
        now.saturating_sub(core::mem::replace(&mut self.memory, now)) as u64
    }

    /// Counts what it holds for clients. The replies to forwarded writes take of `kept`.
    pub(in crate::engine) fn count_for_clients(&mut self, kept: &mut usize) -> Holding {
        let mut held = self.replica.as_ref().map_or_default(Replica::holding);
        held.commands += self.outbox.memory();
        held.add(self.eventual.as_ref().map_or_default(|it| it.holding()));
        if let Some(Replica { replies, .. }) = &mut self.replica {
            replies.shed(*kept);
            *kept = kept.saturating_sub(replies.bytes());
            held.replies += replies.bytes();
        }
        held
    }

    /// Visits the id and origin of each open read in its outbox. Returns the node that gets them.
    pub(in crate::engine) fn each_forwarded_read(
        &self,
        visit: &mut dyn FnMut(u64, Origin),
    ) -> Option<NodeId> {
        if let Some(eventual) = &self.eventual {
            return eventual.each_forwarded_read(visit);
        }
        self.outbox.commands().each_read(visit);
        self.leader().or(self.outbox.hint())
    }

    /// The keys of its replica, of either kind.
    pub(in crate::engine) fn store(&self) -> Option<&Store> {
        self.replica.as_ref().map(|replica| &replica.base.store).or_else(|| self.view())
    }

    /// The keys of its eventual replica, if that serves.
    pub(super) fn view(&self) -> Option<&Store> {
        self.eventual.as_ref()?.view()
    }

    /// Whether it has a leader here that takes commands, or an eventual replica that does.
    pub(super) fn serves(&self) -> bool {
        self.replica.as_ref().is_some_and(|replica| replica.base.serves()) || self.view().is_some()
    }

    /// Whether commands wait for its leader, or for an eventual replica.
    pub(in crate::engine) fn has_commands(&self) -> bool {
        !self.outbox.is_empty() || self.eventual.as_ref().is_some_and(|it| it.has_commands())
    }

    /// Lets its replica act, and returns the result. Without a replica, it returns false.
    pub(super) fn with_replica(
        &mut self,
        context: &mut Context<'_>,
        act: impl FnOnce(&mut Replica, &mut Context<'_>) -> bool,
    ) -> bool {
        let Some(replica) = &mut self.replica else { return false };
        let touched = act(replica, context);
        replica.open_term(context);
        touched
    }

    /// Finishes its turn. Returns when it needs the next one.
    pub(super) fn finish(&mut self, context: &mut Context<'_>) -> Option<Instant> {
        if let Some(replica) = &mut self.replica {
            replica.finish(&mut self.outbox, context);
        } else if let Some(eventual) = &mut self.eventual {
            return eventual.finish(context);
        }
        if context.begun {
            self.outbox.flush(self.id, self.replica.as_ref(), context);
        }
        let replica = self.replica.as_ref().and_then(|replica| replica.deadline(context));
        let outbox = self.outbox.deadline(context.now.mono, context.config);
        Instant::earlier(replica, outbox)
    }
}

/// When a partition may be handed back. If it keeps returning here, it stays longer each time.
#[derive(Debug, Default)]
pub(in crate::engine) struct Home {
    pub(super) not_before: Instant,
    left_at: Instant,
    /// How often it was handed back lately.
    tries: u32,
}

impl Home {
    /// This node now leads the partition.
    pub(super) fn arrive(&mut self, now: Instant, calm: Span) {
        if now.since(self.left_at) >= Span(calm.0 << (self.tries + 4)) {
            self.tries = 0;
        }
        self.not_before = now.plus(Span(calm.0 << self.tries));
    }

    /// The partition is handed back now.
    pub(super) fn leave(&mut self, now: Instant, calm: Span) {
        self.left_at = now;
        self.tries = (self.tries + 1).min(MAX_DOUBLINGS);
        self.not_before = now.plus(Span(calm.0 << self.tries));
    }
}
