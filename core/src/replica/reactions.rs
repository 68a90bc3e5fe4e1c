//! What a replica does when its engine reports an event: of another node, of the disk, or of this
//! node. A method that returns `bool` says whether the replica has to finish in this turn.

use crate::context::Context;
use crate::event::StepDown;
use crate::ids::{Index, NodeId, Term};
use crate::peers::Missed;
use crate::raft::Leading;
use crate::replica::{Outbox, Replica};
use crate::wal::Durable;

/// Other nodes.
impl Replica {
    /// A node has been silent for too long.
    pub(crate) fn peer_lost(&mut self, node: NodeId, context: &mut Context<'_>) -> bool {
        let lost = self.base.raft.leader() == Some(node);
        let led = self.base.raft.leads();
        if lost {
            self.base.raft.leader_lost(&mut context.raft());
        }
        self.forget_clients(node, context);
        // Nothing is sent to the node until it is heard again.
        self.base.raft.peer_reset(node, context.now.mono);
        self.base.raft.check_quorum(&mut context.raft());
        lost || led
    }

    /// A node that was silent is heard again.
    pub(crate) fn peer_heard(&mut self, context: &mut Context<'_>) -> bool {
        self.base.raft.node_heard(&mut context.raft());
        self.base.raft.leads() || self.base.raft.leader().is_none()
    }

    /// A node has begun a new boot.
    pub(crate) fn peer_restarted(&mut self, node: NodeId, context: &mut Context<'_>) -> bool {
        let lost = self.peer_unfit(node, context);
        self.snapshot.sender_gone(node, context);
        self.forget_clients(node, context);
        self.link_reset(node, context) || lost
    }

    /// A node is lost or has restarted: forgets its clients. If they still wait, it asks again.
    fn forget_clients(&mut self, node: NodeId, context: &Context<'_>) {
        self.channels.forget_node(node, context);
        self.blocked.forget_node(node);
    }

    /// A node cannot lead, so this replica stops following it.
    pub(crate) fn peer_unfit(&mut self, node: NodeId, context: &mut Context<'_>) -> bool {
        let lost = self.base.raft.leader() == Some(node);
        if lost {
            self.base.raft.leader_lost(&mut context.raft());
        }
        lost
    }

    /// A node does not hear this one any more, so it gets no entries either.
    pub(crate) fn peer_deaf(&mut self, context: &mut Context<'_>) -> bool {
        let led = self.base.raft.leads();
        self.base.raft.check_quorum(&mut context.raft());
        led && !self.base.raft.leads()
    }

    /// What was in flight to a node may be lost.
    pub(crate) fn link_reset(&mut self, node: NodeId, context: &Context<'_>) -> bool {
        self.base.raft.peer_reset(node, context.now.mono);
        self.base.raft.leads()
    }

    /// A node has listed its leaderships. If this replica follows it wrongly, it has no leader.
    pub(crate) fn peer_leads(
        &mut self,
        node: NodeId,
        leads_in: impl FnOnce(Term) -> bool,
        context: &mut Context<'_>,
    ) -> bool {
        !leads_in(self.base.raft.term()) && self.peer_unfit(node, context)
    }

    /// Probes a node that is a learner without entries.
    pub(crate) fn probe_learner(&mut self, node: NodeId, context: &Context<'_>) -> bool {
        let empty =
            self.base.raft.leading().is_some_and(|it| it.matched.contains(&(node, Index(0))));
        empty && !self.base.raft.config().is_voter(node) && self.link_reset(node, context)
    }

    /// A damaged replica needs no repair if its partition is new, or if its disk has only returned
    /// late. Asks the other replicas about that, or only one node.
    pub(crate) fn ask_others(&mut self, only: Option<NodeId>, context: &mut Context<'_>) -> bool {
        let raft = &mut self.base.raft;
        raft.ask_if_blank(only, &mut context.raft());
        raft.ask_for_repairs(only, &mut context.raft());
        only.inspect(|node| raft.ask_for_history(*node, &mut context.raft()));
        raft.is_unborn() || raft.is_returning()
    }
}

/// The disk.
impl Replica {
    /// Something of this replica is now on disk.
    #[inline]
    pub(crate) fn note_durable(&mut self, news: &Durable, context: &mut Context<'_>) {
        match *news {
            Durable::Entry { index, record, .. } => {
                self.base.raft.entries_durable(index, record, &mut context.raft());
            }
            Durable::HardState { term, vote, .. } => {
                self.base.raft.hard_state_durable(term, vote, &mut context.raft());
            }
            Durable::Snapshot { index, .. } => self.snapshot_durable(index, context),
            // The snapshot continues at the end of the turn.
            Durable::Chunks { .. } => {}
            Durable::Repaired { .. } => {
                if self.base.raft.is_blank() {
                    context.peers.own_boots.trust();
                }
                self.base.raft.repaired(&mut context.raft());
            }
            Durable::Begun => unreachable!("a life belongs to no partition"),
        }
    }

    /// A sync does not return. A leader resigns, if faster nodes can take over.
    pub(crate) fn disk_stalled(&mut self, context: &mut Context<'_>) -> bool {
        let resigns = self.base.raft.leads() && self.base.raft.is_outpaced(&context.raft());
        if resigns {
            self.base.raft.resign(StepDown::DiskStalled, &mut context.raft());
        }
        resigns
    }

    /// The disk lacks promises of earlier boots, so this replica may count as damaged.
    pub(crate) fn disk_forgot(&mut self, missed: Missed, context: &mut Context<'_>) {
        if self.base.raft.forget(missed, &mut context.raft()) {
            context.wal.mark_damaged(self.base.id);
        }
    }
}

/// This node, and its place in the ring.
impl Replica {
    /// The engine takes its first turn. The replica waits a little for a leader, then campaigns.
    pub(crate) fn begin(&mut self, context: &mut Context<'_>) {
        self.base.raft.begin(&mut context.raft());
    }

    /// At each heartbeat: notes the commit index on disk, and looks for a second history. Returns
    /// whether a leader has resigned.
    pub(crate) fn on_heartbeat(&mut self, context: &mut Context<'_>) -> bool {
        self.note_commit(context);
        self.eviction.ask_followers(&self.base, context);
        let led = self.base.raft.leads();
        self.compare_histories(context);
        led && !self.base.raft.leads()
    }

    fn compare_histories(&mut self, context: &mut Context<'_>) {
        let ring = context.ring;
        let row = ring.row(self.base.id);
        if !row.has(context.config.node) {
            row.nodes().for_each(|node| context.need(node));
        }
        self.base.raft.compare_histories(row, &mut context.raft());
    }

    /// The ring leaves this replica out. Returns whether it may be deleted now.
    pub(crate) fn clear_for_deletion(&mut self, context: &mut Context<'_>) -> bool {
        if !self.is_idle(context) {
            return false;
        }
        let is_clear = self.base.raft.clear_for_deletion(&mut context.raft());
        if !is_clear {
            self.compare_histories(context);
        }
        is_clear
    }

    fn note_commit(&self, context: &mut Context<'_>) {
        if let Some(entry) = self.base.raft.commit_to_note(&context.raft()) {
            context.wal.note_commit(self.base.id, entry, context.now.mono);
        }
    }

    /// The node is about to stop, so a leader transfers its leadership. Without a successor it
    /// resigns, once it has published its events. A very large write ends first, because it may
    /// take longer than a transfer can.
    pub(crate) fn retire(&mut self, context: &mut Context<'_>) {
        self.note_commit(context);
        if !self.base.raft.leads() {
            return;
        }
        let owes_parts = self.base.owes_parts(context);
        let has_successor = !owes_parts && self.base.raft.transfer(&mut context.raft());
        // A transfer expires if a long write holds it up, so it may have to begin again.
        if has_successor || owes_parts || self.channels.owes_events(&self.base, context) {
            self.retires_in = Some(self.base.raft.term());
        } else {
            self.resign(context);
        }
    }

    /// Retires at the end of a turn, unless a transfer is under way, or events or a large write
    /// still hold that up.
    #[cold]
    pub(super) fn resume_retiring(&mut self, outbox: &mut Outbox, context: &mut Context<'_>) {
        let is_held_up = self.base.raft.leading().is_some_and(Leading::transferring)
            || self.channels.owes_events(&self.base, context)
            || self.base.owes_parts(context);
        if !is_held_up && self.retires_in.take() == Some(self.base.raft.term()) {
            self.retire(context);
            // A former leader gives its waiting commands back.
            self.finish(outbox, context);
        }
    }

    /// Gives up the leadership without a successor.
    pub(crate) fn resign(&mut self, context: &mut Context<'_>) {
        self.base.raft.resign(StepDown::Transferred, &mut context.raft());
    }

    /// Transfers the leadership to the node that should have it, if that node is ready.
    pub(crate) fn hand_back(&mut self, to: NodeId, context: &mut Context<'_>) -> bool {
        self.base.raft.hand_back(to, &mut context.raft())
    }

    /// The ring has another row for this partition.
    pub(crate) fn row_changed(&mut self, context: &mut Context<'_>) {
        let row = context.ring.row(self.base.id);
        self.base.raft.may_be_new = row.is_new();
        if self.base.raft.is_outdated_by(row) {
            self.disk_forgot(Missed::TrustedBoot, context);
        }
    }
}
