//! Repair: how a replica takes part again after its disk has lost promises, which are votes and
//! acknowledgements.
//!
//! The replica may have given them in terms that the current leader does not know. So it neither
//! votes nor is counted until a leader has repaired it. Once the leader knows of the loss, it adds
//! an entry. A majority of the **other** voters must hold this entry. Then the replica takes the
//! log up to it.
//!
//! Why at most one candidate gets a quorum in each term, and why no committed entry is lost:
//!
//! * **A forgotten vote elects no leader.** The candidate stood before the voter lost its disk. So
//!   its log lacks the entry. Each quorum includes another voter that holds the entry. That voter
//!   refuses a log without it. Had it voted first, it would have refused the entry, which is of an
//!   earlier term. So the replica may vote in that term again.
//! * **In the leader's own term** the replica votes for no other candidate. Its log ends with an
//!   entry of that term, and no candidate of the term has one.
//! * **A forgotten acknowledgement holds.** It went to a leader of an earlier term, whose committed
//!   entries this leader has. Or it went to this leader, whose log has them before the new entry.
//!   It cannot have gone to a leader of a later term: that one would lack the new entry.
//! * **Any number of disks may be lost, one by one.** Suppose that some leader lacks an
//!   entry that enough others held. Take the first such entry. Its holders and the leader's voters
//!   have a replica in common. If that replica lost its disk between the two promises, an entry
//!   repaired it. Either the leader lacks that entry too, and it would be the first. Or the replica
//!   held the chosen entry again when it voted, and refused.
//!
//! **A repair counts for one boot.** The replica may lose its disk again before the leader knows,
//! and then the entry is older than the loss. So the message that names the entry also names the
//! boot that has reported the damage. Literature: Michael and others, *Recovering Shared Objects
//! Without Stable Storage* (DISC 2017), where quorums of this kind are called crash-consistent.
//!
//! **In a partition of two** each quorum has both voters. So the voter with an intact disk knows of
//! every promise. The other one votes for it at once, whatever its own log holds. Its repair needs
//! no third replica. The candidate says whether they are two: a damaged log may be outdated.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::config::EngineConfig;
use crate::event::{Event, StepDown};
use crate::ids::Index;
use crate::message::{self, AppendEntries, Message, Relay};
use crate::peers::Missed;
use crate::raft::progress::Progress;
use crate::raft::{Context, Journal, Raft, Role};
use crate::time::Instant;

impl Raft {
    /// Whether a damaged follower needs an entry that has not been made yet.
    pub(crate) fn owes_entry(&self) -> bool {
        let last = self.log.last();
        let leading = self.leading.as_ref();
        leading.is_some_and(|leading| leading.progress.iter().any(|follower| follower.heal > last))
    }

    /// Whether this damaged replica has the leader's log, whose end is not committed, and has not
    /// been told of a repair. Then the other voters are too few to commit.
    pub(crate) fn awaits_majority(&self) -> bool {
        let last = self.log.last();
        let following = &self.following;
        self.damaged && following.heal == Index(0) && following.agreed == last && self.commit < last
    }

    /// Finds out which followers can be repaired by now.
    pub(super) fn judge_repairs(&mut self) {
        let count = self.leading.as_ref().map_or(0, |leading| leading.progress.len());
        for at in 0..count {
            let leading = self.leading.as_ref().expect("it has followers");
            let follower = leading.progress[at];
            if follower.damaged && !follower.heals {
                let holds = |node| self.reached(node) >= follower.heal;
                // Each quorum then has another voter with the entry, which refuses older logs.
                let others_hold_entry = self.config().quorum_beside(follower.node, holds);
                // The winner of an unclean election repairs its voters without a majority.
                let heals = others_hold_entry || self.unclean.has_vote_of(&follower, self.term);
                self.leading.as_mut().expect("it has followers").progress[at].heals = heals;
                if heals {
                    self.note_repair(follower.heal);
                }
            }
        }
    }

    /// After an append with this header, names the entry that repairs the follower, if there is
    /// one. The envelope of relays carries the boot, and every release opens it.
    pub(super) fn send_repair<J: Journal>(
        &self,
        follower: &Progress,
        header: AppendEntries<'_>,
        context: &mut Context<'_, J>,
    ) {
        if !follower.heals {
            return;
        }
        let repair = AppendEntries { heal: follower.heal, reply: false, ..header };
        let repair = Message::AppendEntries(repair);
        let mut frame = Vec::new();
        message::put(&mut frame, &repair);
        let from = self.me;
        let to = follower.node;
        let boot = follower.boot;
        let sealed = Message::Relay(Relay { from, to, boot, frame: &frame });
        message::send(context.sends, to.0, &sealed);
    }

    /// When a damaged replica reports its damage again. An idle leader may not know of it.
    pub(super) fn damage_due(&self, config: &EngineConfig) -> Option<Instant> {
        let due = self.following.told_at.plus(config.timing.resend_every);
        (self.damaged && self.leader.is_some()).then_some(due)
    }

    /// Writes that this replica is repaired, once it holds the entry that repairs it.
    pub(super) fn heal_if_whole<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let following = &mut self.following;
        if !self.damaged || following.heal == Index(0) || following.repair_asked {
            return;
        }
        // Late messages to a deleted replica must not repair its successor.
        let is_member = Some(self.configs.at(following.heal).epoch) > self.deleted_at;
        let holds_entry = self.durable.min(following.agreed) >= following.heal;
        if is_member && holds_entry {
            following.repair_asked = true;
            self.returning = None;
            context.journal.repaired(self.partition);
        }
    }

    /// The disk has missed later boots of its node. Returns whether the replica counts as damaged:
    /// not if a leader has repaired it since this boot began.
    pub(crate) fn forget<J: Journal>(
        &mut self,
        missed: Missed,
        context: &mut Context<'_, J>,
    ) -> bool {
        if self.healed {
            return false;
        }
        self.returning = match missed {
            Missed::Substitutes => self.prepare_return().map(Box::new),
            Missed::TrustedBoot => None,
        };
        if self.role == Role::Leader {
            self.resign(StepDown::Forgot, context);
        }
        self.damaged = true;
        self.role = Role::Follower;
        self.leader = None;
        self.campaign_at = None;
        self.electing = super::election::Electing::default();
        self.unclean = super::unclean::Unclean::default();
        self.following = super::follow::Following::default();
        true
    }

    /// The record of the repair is on disk.
    pub(crate) fn repaired<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        if self.damaged && self.following.repair_asked {
            self.damaged = false;
            // If it has resumed without a repair, its disk may still turn out to be an old copy.
            self.healed = self.returning.take().is_none();
            // No leader has repaired a blank replica: it has found that the partition is new.
            if self.is_blank() {
                context.events.push(Event::Born { partition: self.partition });
                self.begin(context);
                return;
            }
            context.events.push(Event::Repaired { partition: self.partition, index: self.durable });
            // The leader counts this replica again once a reply reports no damage.
            self.following.reply_due = true;
            if self.leader.is_none() {
                self.plan_campaign(context.config.timing.election_timeout, context);
            }
        }
    }
}
