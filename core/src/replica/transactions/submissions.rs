//! The transactions that wait at the leader of partition 0. Each has come as a write, but enters
//! the log only as its reply, together with the write sets of its batch.
//!
//! **Invariant: numbered writes enter the log in the order of their arrival.** So the coordinator
//! can tell beforehand which of them the replicas will take for repeated ones, and runs the others.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

use crate::command::{Scope, Step};
use crate::context::{Context, Origin, Request, StoredRequest};
use crate::entry::Forwarded;
use crate::ids::{BatchId, PartitionId, Term};
use crate::message::Fate;
use crate::replica::Replica;
use crate::replica::base::Base;
use crate::replica::forwarding::{Replies, Verdict};
use crate::resp::{ArgsBuffer, Proto};
use crate::rope::{Bytes, Rope};
use crate::time::Span;

/// A step may need two commits in a row, and each may wait for a sync that is under way.
const SYNCS_OF_STEP: u64 = 4;
/// However slow the disks are, a step waits no longer than this many times the usual request
/// timeout.
const MAX_TIMEOUTS: u64 = 6;

/// What the leader of partition 0 has got for its coordinator.
#[derive(Debug, Default)]
pub(crate) struct Submissions {
    waiting: VecDeque<StoredRequest>,
    /// Their bytes.
    bytes: usize,
    /// Whether the first of them are in the coordinator's batch.
    pub(crate) has_batch: bool,
    /// Whether that batch needs a permit. It keeps it until its decision is applied.
    pub(crate) has_large_batch: bool,
    /// The participants that wait for the outcome of a batch.
    pub(crate) locked: BTreeSet<(PartitionId, BatchId)>,
}

impl Submissions {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(in crate::replica) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether one of them has more than these bytes.
    pub(crate) fn has_larger(&self, bytes: usize) -> bool {
        self.bytes > bytes && self.waiting.iter().any(|command| command.args.len() > bytes)
    }

    /// The receivers of their replies, in order.
    pub(crate) fn origins(&self) -> impl Iterator<Item = Origin> {
        self.waiting.iter().map(|command| command.origin)
    }

    /// Takes a write of partition 0, if it is a transaction or has to stay behind one.
    #[cold]
    pub(in crate::replica) fn takes(
        &mut self,
        request: &Request<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        let is_transaction = request.spec.scope == Scope::Exec;
        // A numbered write must not pass one that waits here: see the invariant.
        let stays_behind = request.forwarded.is_some() && !self.is_empty();
        let takes = is_transaction || stays_behind;
        if takes {
            self.bytes += request.args.encoded_len();
            context.sessions.headroom.take(request.args.encoded_len());
            self.waiting.push_back(StoredRequest::new(request, context.now.mono));
        }
        takes
    }

    fn pop(&mut self) -> StoredRequest {
        let command = self.waiting.pop_front().expect("the caller has seen it");
        self.bytes -= command.args.len();
        command
    }

    /// Offers the first transactions for a batch, as long as `take` returns true. It also learns
    /// whether each is fresh. Other ones must not run, and their replies will be ignored.
    pub(crate) fn offer(
        &mut self,
        base: &Base,
        replies: &Replies,
        mut take: impl FnMut(&Request<'_>, bool) -> bool,
    ) {
        assert!(is_settled(base), "no numbered write is on its way into the log");
        // The replicas will judge these writes in this order, so a copy foretells their verdicts.
        let mut replies = replies.without_replies();
        let mut buffer = ArgsBuffer::default();
        self.has_batch = true;
        for command in self.waiting.iter().take_while(|it| it.spec.scope == Scope::Exec) {
            let is_fresh =
                command.forwarded.is_none_or(|write| foretell_fresh(&mut replies, write));
            if !take(&command.request(&mut buffer), is_fresh) {
                break;
            }
        }
    }

    /// Tells other nodes that their transactions are not lost, as long as this leader commits.
    pub(crate) fn reassure(&self, base: &Base, context: &mut Context<'_>) {
        let timeout = timeout_with(base.id, context);
        let works = base.accepts() && base.raft.commits(context.now.mono, timeout);
        let mut nodes = BTreeSet::new();
        for origin in self.origins().filter(|_| works) {
            if matches!(origin, Origin::Peer { node, .. } if nodes.insert(node)) {
                context.not_taken(base.id, origin, Fate::Running, Term(0), None);
            }
        }
    }

    /// Returns the transactions to their senders, if this replica can decide them no longer.
    pub(in crate::replica) fn return_if_deposed(&mut self, base: &Base, context: &mut Context<'_>) {
        if !base.raft.leads() || base.is_corrupt() {
            let term = base.raft.term();
            let leader = base.raft.leader();
            for command in core::mem::take(self).waiting {
                context.not_taken(base.id, command.origin, Fate::Overwritten, term, leader);
            }
        }
    }
}

/// Whether the replicas will apply a numbered write. If so, it counts as applied in `replies`.
fn foretell_fresh(replies: &mut Replies, write: Forwarded) -> bool {
    let is_fresh = replies.judge(write.node, write.sequence) == Verdict::Fresh;
    if is_fresh {
        replies.record(write.node, write.sequence, &[], <_>::default());
    }
    is_fresh
}

/// Whether a leader has applied its whole log, and so knows each decision that can ever commit in
/// its term or an earlier one.
pub(crate) fn is_settled(base: &Base) -> bool {
    base.accepts() && base.last_taken() == Some(base.applied)
}

/// Proposes the changes of the ring that no transaction is ahead of.
pub(crate) fn release_others(replica: &mut Replica, context: &mut Context<'_>) {
    // With the queue in its place, `accept_write` would put these writes back into it.
    let mut own = core::mem::take(&mut replica.submissions);
    let mut buffer = ArgsBuffer::default();
    while own.waiting.front().is_some_and(|first| first.spec.scope != Scope::Exec) {
        replica.accept_write(&own.pop().request(&mut buffer), context);
    }
    replica.submissions = own;
}

/// Proposes some steps and the replies to the first transactions. They are applied all or none.
pub(crate) fn propose(
    replica: &mut Replica,
    steps: impl Iterator<Item = Rope>,
    replies: Vec<Vec<u8>>,
    context: &mut Context<'_>,
) {
    assert!(replica.base.accepts(), "only the leader of its term decides a batch");
    replica.propose_whole(context);
    for step in steps {
        replica.base.batch.push_shared((Origin::None, Proto::Resp2), None, &step);
    }
    replica.submissions.has_batch &= replies.is_empty();
    for reply in replies {
        let StoredRequest { origin, proto, forwarded, .. } = replica.submissions.pop();
        let step = Step::Reply(&[]).followed_by(&Bytes::from(reply).into());
        replica.base.batch.push_shared((origin, proto), forwarded, &step);
    }
    replica.settle_shared(context.config);
}

/// How long a step of a transaction may wait for a partition. Slow syncs of a majority extend the
/// request timeout. A disk that hangs completes none, so it gains no time.
pub(crate) fn timeout_with(id: PartitionId, context: &Context<'_>) -> Span {
    let disks = context.peers.disks(context.config.node, context.now.mono);
    let reports = context.ring.row(id).nodes().filter_map(|node| disks.of(node));
    let mut syncs: Vec<Span> = reports.map(|report| report.last_sync).collect();
    syncs.sort_unstable();
    let median = syncs.get(syncs.len() / 2).map_or(0, |sync| sync.0);
    let usual = context.config.timing.request_timeout.0;
    Span((SYNCS_OF_STEP * median).clamp(usual, MAX_TIMEOUTS * usual))
}

/// A participant knows a batch of this term that the leader here has not begun. Either it is
/// deposed, or partition 0 has lost terms with its disks. The next leader must be above that term.
pub(crate) fn yield_to(term: Term, base: &mut Base, context: &mut Context<'_>) {
    base.raft.skip_term(term, &mut context.raft());
}
