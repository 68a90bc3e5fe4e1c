//! Changes of membership, by joint consensus (Ongaro's thesis, sections 4.2 and 4.3).
//!
//! The leader compares its configuration with a target, and takes one step at a time:
//!
//! 1. It adds the new nodes as learners.
//! 2. Once they have nearly the whole log, it appends the joint configuration.
//! 3. It appends the final one. A leader that leaves first hands over to a node that stays.
//!
//! **Invariant: the quorums of two consecutive configurations overlap, and a configuration is
//! appended only after the one before it is committed.**
//!
//! **Invariant: a learner gets no entry of a term before the leader has committed one.** Otherwise
//! the learner may be left with the newest log. It would not campaign, and it would refuse its
//! vote. A candidate whose joint configuration was never committed needs that vote.
//!
//! Each configuration bears the epoch of its target. So a leader with an old ring undoes no move.

use alloc::vec::Vec;

use crate::ids::{Epoch, Index, NodeId};
use crate::message::{self, Message};
use crate::peers::Peers;
use crate::quorum::{Config, same_nodes};
use crate::raft::progress::{Progress, State};
use crate::raft::transfer::Transfer;
use crate::raft::{Context, Journal, Raft};

impl Raft {
    /// Takes the next step towards the target of an epoch. Returns a configuration to propose.
    pub(crate) fn step_towards<J: Journal>(
        &mut self,
        target: &[NodeId],
        epoch: Epoch,
        context: &mut Context<'_, J>,
    ) -> Option<Config> {
        let config = self.config();
        if !self.may_reconfigure() {
            return None;
        }
        // A change that has begun is finished first, whatever the target is by now.
        if config.is_joint() {
            return self.leave_joint_config(context);
        }
        // New nodes begin as learners, so that no commit waits while they catch up (Ongaro's
        // thesis, section 4.2.1).
        if epoch > config.epoch {
            let learners = target.iter().copied().filter(|node| !config.is_voter(*node)).collect();
            return Some(Config { learners, epoch, ..config.clone() });
        }
        // The ring of this leader is older than its log.
        if epoch < config.epoch {
            return None;
        }
        // The founders come from settings, which may be wrong. They move nothing.
        if epoch == Epoch(0) {
            return None;
        }
        if same_nodes(&config.voters, target) {
            return None;
        }
        self.joint_config(target, context)
    }

    /// The configuration in which both the present voters and `target` decide, if it would not hold
    /// up commits: all learners and a majority of the target must be up to date.
    fn joint_config<J>(&self, target: &[NodeId], context: &Context<'_, J>) -> Option<Config> {
        let config = self.config();
        let next = Config { voters: target.to_vec(), learners: Vec::new(), ..config.clone() };
        let is_up_to_date = |node| node == self.me || self.is_up_to_date(node, context);
        let learners_are_ready = config.learners.iter().all(|node| is_up_to_date(*node));
        let is_ready = learners_are_ready && next.quorum(is_up_to_date);
        if !is_ready {
            return None;
        }
        // Without the old voters, the two sets could each elect a leader (Raft, section 6).
        Some(Config { outgoing: config.voters.clone(), ..next })
    }

    /// The final configuration, if this leader is among its voters. Otherwise the leader hands over
    /// to one of them, which appends it (Ongaro's thesis, section 4.2.2).
    fn leave_joint_config<J>(&mut self, context: &Context<'_, J>) -> Option<Config> {
        let config = self.config();
        if config.voters.contains(&self.me) {
            return Some(Config { outgoing: Vec::new(), ..config.clone() });
        }
        let is_fit = |node: &NodeId| {
            self.is_up_to_date(*node, context) && context.peers.fit(*node) && !self.is_barred(*node)
        };
        let successor = config.voters.iter().copied().find(is_fit)?;
        self.leading.as_mut()?.transfer = Some(Transfer::new(successor, context));
        None
    }

    /// The configuration of this leader, if it is committed, of this epoch, and not joint.
    pub(crate) fn stable_config(&self, epoch: Epoch) -> Option<&Config> {
        let stable = |it: &&Config| it.epoch == epoch && !it.is_joint();
        Some(self.config()).filter(stable).filter(|_| self.may_reconfigure())
    }

    /// Whether a leader that has to leave should go on waiting for its successor. If it took writes
    /// again, a slow successor would never catch up.
    pub(super) fn awaits_successor(&self, peers: &Peers) -> bool {
        let transfer = self.leading().and_then(|leading| leading.transfer);
        let fit =
            transfer.is_some_and(|it| !it.ordered && peers.fit(it.to) && peers.connected(it.to));
        fit && !self.config().voters.contains(&self.me) && !self.owes_entry()
    }

    /// Whether this replica leads, and may append a configuration now.
    pub(super) fn may_reconfigure(&self) -> bool {
        let Some(leading) = self.leading() else { return false };
        // Only the quorums of consecutive configurations overlap, so one change runs at a time.
        let is_committed = self.configs.last() <= self.commit;
        // Without a commit in this term, the configuration of another leader might still win.
        is_committed && leading.has_committed() && !leading.transferring()
    }

    /// Whether a follower has the present configuration, and would not hold up commits.
    fn is_up_to_date<J>(&self, node: NodeId, context: &Context<'_, J>) -> bool {
        let Some(follower) = self.follower(node) else { return false };
        let has_config = follower.counted() >= self.configs.last();
        // The voters may lack the uncommitted entries too, so those do not count.
        let uncommitted = self.log.bytes_after(self.commit);
        let lacks = self.lacks(node).map_or(u64::MAX, |it| it.saturating_sub(uncommitted));
        follower.state == State::Pipeline
            && !follower.is_spared()
            && has_config
            && lacks <= context.config.limits.in_flight_bytes as u64
            && context.peers.connected(node)
    }

    /// The bytes of the log that a follower lacks. `None` if it needs a snapshot.
    pub(crate) fn lacks(&self, node: NodeId) -> Option<u64> {
        let matched = self.leading()?.progress.iter().find(|it| it.node == node)?.matched;
        (matched >= self.log.before()).then(|| self.log.bytes_after(matched))
    }

    /// Whether this leader knows that all voters have an entry on disk.
    pub(crate) fn all_have(&self, index: Index) -> bool {
        let mut voters = self.config().voters.iter().chain(&self.config().outgoing);
        voters.all(|node| self.reached(*node) >= index)
    }

    /// The other members, if this replica leads.
    pub(crate) fn followers(&self) -> impl Iterator<Item = NodeId> {
        self.leading().map_or(&[][..], |leading| &leading.matched).iter().map(|(node, _)| *node)
    }

    /// Makes the followers those of a configuration that this leader has just appended.
    pub(super) fn update_followers<J>(&mut self, context: &mut Context<'_, J>) {
        let partition = self.partition;
        let term = self.term;
        let members = self.config().members();
        let leading = self.leading.as_mut().expect("only a leader appends configurations");
        // A removed member gets no more appends, so it must not go on waiting for this leader.
        for gone in leading.progress.extract_if(.., |it| !members.contains(&it.node)) {
            message::send(context.sends, gone.node.0, &Message::Resigned { partition, term });
        }
        for node in members {
            if node != self.me && leading.of(node).is_none() {
                leading.progress.push(Progress::new(node, self.log.last(), context.now));
            }
        }
        leading.matched = leading.progress.iter().map(|it| (it.node, it.counted())).collect();
    }

    /// Takes over the configuration that an appended entry holds. Returns whether it holds one.
    pub(super) fn note_config(&mut self, index: Index, bytes: &[u8]) -> bool {
        let Some(config) = crate::entry::config_of(bytes) else { return false };
        self.configs.append(index, config);
        self.configs.release(self.log.before());
        true
    }
}
