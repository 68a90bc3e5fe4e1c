//! A replica's part in a move: its creation, its steps as a leader, and its deletion.

use core::hint::cold_path;

use crate::config::EngineConfig;
use crate::context::Context;
use crate::context::read_queue::refuse_where;
use crate::event::Event;
use crate::ids::{Epoch, Index, PartitionId};
use crate::replica::base::Base;
use crate::replica::{Outbox, Replica};
use crate::wal::RecoveredPartition;

impl Base {
    /// Takes the next step towards the target in the ring.
    pub(in crate::replica) fn follow_ring(&mut self, context: &mut Context<'_>) {
        let row = context.ring.row(self.id);
        let config = self.raft.config();
        if !row.is_moving() && row.epoch == config.epoch && !config.is_joint() {
            return;
        }
        cold_path();
        if self.batch.is_empty()
            && let Some(next) = self.raft.step_towards(row.target, row.epoch, &mut context.raft())
        {
            self.propose_config(&next, context);
        }
    }

    /// Whether this replica knows the leader, or will hear of the next one. A replica that comes or
    /// goes may not, nor one that stays only for a backup.
    pub(crate) fn learns_leader(&self, context: &Context<'_>) -> bool {
        let Context { ring, config, .. } = context;
        if self.raft.leader().is_some() {
            return true;
        }
        if ring.row(self.id).is_moving() {
            return false;
        }
        ring.holds(config.node, self.id)
    }

    /// Whether the ring leaves this replica out, and is not older than its configuration.
    ///
    /// Its own log is never a reason: a learner reads old configurations that do not name it.
    pub(crate) fn is_left_out(&self, context: &Context<'_>) -> bool {
        let ring = context.ring;
        let me = context.config.node;
        let named = ring.holds(me, self.id);
        let current = ring.epoch() > Epoch(0) && ring.epoch() >= self.raft.config().epoch;
        !named && current
    }
}

impl Replica {
    /// Makes an empty replica. It counts as damaged, since an earlier one here may have voted.
    /// `deleted_at`: the epoch at which this process has deleted that one.
    pub(crate) fn create(
        id: PartitionId,
        deleted_at: Option<Epoch>,
        context: &mut Context<'_>,
    ) -> Self {
        context.wal.clear(id, &mut context.out.disk);
        let empty = RecoveredPartition { damaged: true, ..RecoveredPartition::default() };
        // It has no files to salvage, so it begins as any empty replica does.
        let config = &EngineConfig { salvages: false, ..context.config.clone() };
        let mut replica = Self::recover(id, config, context.ring, &empty, context.now);
        replica.base.raft.deleted_at = deleted_at;
        // Long commands of the earlier replica may still run. They have lower numbers.
        replica.long_commands.number_from(context.now.mono.0);
        replica.base.raft.ask_if_blank(None, &mut context.raft());
        replica
    }

    /// Makes a replica from the data on disk, after the engine has started without it.
    pub(crate) fn revive(
        id: PartitionId,
        mut found: RecoveredPartition,
        context: &mut Context<'_>,
    ) -> Self {
        // Recovery has salvaged it, not knowing of other replicas. Half a snapshot would pass for a
        // whole copy among those.
        if found.is_salvaged && !context.ring.votes_alone(context.config.node, id) {
            context.wal.drop_data(id, &mut context.out.disk);
            let hard_state = found.hard_state;
            found = RecoveredPartition { hard_state, damaged: true, ..<_>::default() };
        }
        let mut replica = Self::recover(id, context.config, context.ring, &found, context.now);
        if !replica.base.raft.is_salvaged() {
            context.out.events.extend(replica.loss().map(|loss| loss.event(id)));
        }
        replica.base.raft.begin(&mut context.raft());
        // It has missed the ring, which may show that it is an old copy.
        replica.row_changed(context);
        replica
    }

    /// Whether this replica can be deleted: it does not lead, and has no work left.
    pub(crate) fn is_idle(&self, context: &Context<'_>) -> bool {
        let replied =
            self.reads.is_empty() && self.channels.len() == 0 && self.base.batch.is_empty();
        let applied = self.base.applied == self.base.raft.commit();
        // A backup may still read its keys.
        let is_read = self.base.store.has_shadows();
        !self.base.raft.leads()
            && replied
            && applied
            && !is_read
            && context.wal.is_idle(self.base.id)
    }

    /// Deletes this replica from memory. The commands that it has kept go to the outbox.
    pub(crate) fn delete(mut self, outbox: &mut Outbox, context: &mut Context<'_>) {
        // The next replica here numbers its reads anew.
        refuse_where(|partition, _| partition == self.base.id, context);
        self.lose_waiters(Index(u64::MAX), context);
        self.pass_on_recalled(outbox, context);
        context.out.events.push(Event::ReplicaDeleted { partition: self.base.id });
        context.drop_apart(self);
    }
}
