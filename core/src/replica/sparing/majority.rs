//! A leader whose majority needs a spared follower commits nothing, for as long as that disk is
//! full. It still hears a majority, so it stays, and serves the reads that need no commit.
//!
//! **Invariant: such a leader takes no command that would wait for a commit.** The command stays in
//! its outbox, and is refused there once its patience is over.

use crate::command::spec::flag;
use crate::command::{Queued, Spec};
use crate::config::{Bug, Flaw};
use crate::context::{Context, writes};
use crate::ids::{Key, Keyspace, NodeId};
use crate::peers::Peers;
use crate::raft::Progress;
use crate::replica::Replica;
use crate::replica::read::reads::Position;
use crate::resp::Args;
use crate::store::{Kind, Value};

/// Whether a follower can acknowledge a new entry, now or after a feed.
fn can_acknowledge(follower: &Progress, peers: &Peers) -> bool {
    peers.connected(follower.node) && !follower.damaged && !follower.is_spared()
}

impl Replica {
    /// A spared voter, if this leader has no majority without those.
    pub(crate) fn awaited_disk(&self, peers: &Peers) -> Option<NodeId> {
        let raft = &self.base.raft;
        let config = raft.config();
        let mut followers = raft.leading()?.progress.iter();
        let spared = followers.find(|it| it.is_spared() && config.is_voter(it.node))?;
        let counts = |node| raft.follower(node).is_none_or(|it| can_acknowledge(it, peers));
        (!config.quorum(Bug::None, counts)).then_some(spared.node)
    }

    /// Whether a command has to stay outside, because it would wait for a full disk here.
    #[inline]
    pub(in crate::replica) fn waits_for_disk(
        &self,
        spec: &'static Spec,
        keyspace: Keyspace,
        args: &Args<'_>,
        context: &Context<'_>,
    ) -> bool {
        self.sparing.has_full_follower()
            && self.needs_full_disk(&Queued { spec, keyspace, args: *args }, context)
    }

    #[cold]
    fn needs_full_disk(&self, command: &Queued<'_>, context: &Context<'_>) -> bool {
        self.awaited_disk(context.peers).is_some()
            && (writes(command.spec) || self.read_needs_commit(command, context))
            && !Flaw::WriteWaitsForFullDisk.active(context.flaw)
    }

    /// Whether a read needs an entry that is not committed, or a new one for an overdue key.
    fn read_needs_commit(&self, read: &Queued<'_>, context: &Context<'_>) -> bool {
        let Queued { spec, keyspace, ref args } = *read;
        if spec.has(flag::PUBSUB) {
            return false;
        }
        if self.needed_by(spec, args, context) > Position::after(self.base.raft.commit()) {
            return true;
        }
        let store = &self.base.store;
        let clock = self.base.clock(context);
        if !spec.is_plain {
            return store.next_deadline().is_some_and(|at| at <= clock);
        }
        let has_ended = |value: Value<'_>| {
            value.ends_at().is_some_and(|at| at <= clock)
                || value.items(Kind::Hash).is_ok_and(|fields| fields.len_ended(clock) > 0)
        };
        store.get(Key { keyspace, name: args.at(1) }).is_some_and(has_ended)
    }
}
