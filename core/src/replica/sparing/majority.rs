//! A leader whose majority needs a spared follower commits nothing, for as long as that disk is
//! full. It still hears a majority, so it stays, and serves the reads that need no commit.
//!
//! **Invariant: such a leader takes no new command that would wait for a commit.** The command
//! stays in its outbox, since the majority may be back soon. Once the outage has lasted for a whole
//! request timeout, it is refused at once, so that it holds up no reads of other clients. So are
//! the reads and the commands on channels that it has taken already.

use crate::command::spec::flag;
use crate::command::{self, Queued, Spec};
use crate::context::{Context, writes};
use crate::ids::{Keyspace, NodeId};
use crate::peers::Peers;
use crate::raft::{Progress, Raft};
use crate::replica::Replica;
use crate::replica::forwarding::NEEDS_FULL_DISK;
use crate::replica::read::reads::{Position, WaitingRead};
use crate::resp::Args;
use crate::store::{Type, Value};

/// Whether a follower could acknowledge a new entry if its disk had room, now or after a feed.
pub(super) fn is_sound(follower: &Progress, peers: &Peers) -> bool {
    peers.connected(follower.node) && peers.fit(follower.node) && !follower.damaged
}

/// A spared voter, if this leader has no majority without those.
pub(crate) fn awaited_disk(raft: &Raft, peers: &Peers) -> Option<NodeId> {
    let config = raft.config();
    let mut followers = raft.leading()?.progress.iter();
    let spared = followers.find(|it| it.is_spared() && config.is_voter(it.node))?;
    let can_acknowledge = |it: &Progress| is_sound(it, peers) && !it.is_spared();
    let counts = |node| raft.follower(node).is_none_or(can_acknowledge);
    (!config.quorum(counts)).then_some(spared.node)
}

impl Replica {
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

    /// Whether such commands are refused at once.
    pub(in crate::replica) fn has_given_up_on_disk(&self, context: &Context<'_>) -> bool {
        let lasts = |since| context.now.mono.since(since) >= context.config.timing.request_timeout;
        self.sparing.awaits_disk_since.is_some_and(lasts)
    }

    /// Refuses the waiting commands that are in no entry, and need a commit.
    #[cold]
    pub(in crate::replica) fn give_up_waiting(&mut self, context: &mut Context<'_>) {
        let raft = &self.base.raft;
        if !self.has_given_up_on_disk(context) || awaited_disk(raft, context.peers).is_none() {
            return;
        }
        self.reads.fail_beyond(Position::after(raft.commit()), NEEDS_FULL_DISK, context);
        // Channels work from the first commit of a term on. Until then, no subscriber is counted.
        if raft.lease_age(context.now.mono).is_none() {
            for command in self.channels.take_waiting() {
                let WaitingRead { origin, proto, .. } = command;
                context.reply_to(self.base.id, origin, proto, |reply| reply.error(NEEDS_FULL_DISK));
            }
        }
    }

    #[cold]
    fn needs_full_disk(&self, command: &Queued<'_>, context: &Context<'_>) -> bool {
        awaited_disk(&self.base.raft, context.peers).is_some()
            && (writes(command.spec) || self.read_needs_commit(command, context))
    }

    /// Whether a read needs an entry that is not committed, or a new one for an overdue key.
    fn read_needs_commit(&self, read: &Queued<'_>, context: &Context<'_>) -> bool {
        let Queued { spec, keyspace, ref args } = *read;
        if spec.has(flag::PUBSUB) {
            return false;
        }
        if self.needed_by(spec, args) > Position::after(self.base.raft.commit()) {
            return true;
        }
        let store = &self.base.store;
        let clock = self.base.clock(context);
        let mut keys = command::keys_of(spec, args, keyspace).peekable();
        if keys.peek().is_none() || spec.runs_script() || spec.name.starts_with("sort") {
            return store.next_deadline().is_some_and(|at| at <= clock);
        }
        let has_ended = |value: Value<'_>| {
            value.ends_at().is_some_and(|at| at <= clock)
                || value.items(Type::Hash).is_ok_and(|fields| fields.len_ended(clock) > 0)
        };
        keys.any(|key| store.get(key).is_some_and(has_ended))
    }
}
