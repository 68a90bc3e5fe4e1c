//! Coverage: rare situations that the seeds must reach. Each once hid a mistake while no seed
//! reached it. `swarm` counts them, and the tests fail if one never happens.

pub(crate) mod calls;
pub mod excuse;
pub mod meetings;
pub mod rare;
pub mod rows;
pub(crate) mod tally;
pub mod window;

use crate::coverage::excuse::Excuse;
use crate::coverage::meetings::Meetings;
use crate::coverage::rare::{NodeState, Rare, Request, Requests};
use crate::coverage::tally::Tally;
use crate::coverage::window::{Hits, Windows};

crate::coverage::tally::listed! {
    /// A rare situation.
    pub enum Situation {
        /// A leader answers a read when less than a tenth of its lease is left.
        LeaseNearlyOver,
        /// A leader gets a read before it has committed anything in its term.
        ReadBeforeFirstCommit,
        /// A leader gets a read after it has ordered another replica to take over.
        TransferOrdered,
        /// A leader retires before it has committed anything in its term.
        RetiredBeforeFirstCommit,
        /// A read names several keys, and a write of one of them is in doubt.
        OneKeyInDoubt,
        /// A key with a time to live is overwritten without one.
        DeadlineOverwritten,
        /// WAIT is answered with the number of replicas that have the client's writes.
        WaitReplied,
        /// A command goes to several partitions, and one of them fails.
        OnePartitionFailed,
        /// Two nodes have different settings.
        SettingsDiffer,
        /// A client watches changes at a replica that lags behind.
        WatcherBehind,
        /// One write changes several keys.
        ManyKeysChanged,
        /// A user is removed while a client is logged in as that user.
        UserRemovedInUse,
        /// A machine is suspended: its clocks go on, its processes do not.
        MachineSuspended,
        /// A node is lost and never returns.
        NodeLost,
        /// A replica is repaired while clients write.
        RepairedDuringWrites,
        /// Without syncs, most replicas have lost entries that one of them has committed.
        Overruled,
        /// A subscriber gets a message.
        MessageHeard,
        /// A tracking client gets an invalidation.
        KeyInvalidated,
        /// EXEC does nothing, because another client has changed a watched key.
        WatchedKeyChanged,
        /// A client gets an element that it may have waited for.
        ElementTaken,
        /// A consumer acknowledges an entry of a stream.
        EntryAcknowledged,
        /// A client pushes an element to one that waits, and at once looks for it.
        ElementHandedOver,
        /// A command takes longer than a turn may, or has a long reply.
        CommandRanLong,
        /// A page of a collection has become two, or several.
        PageSplit,
        /// Pages of a collection have become one.
        PageJoined,
        /// A client takes a lock by script.
        LockTakenByScript,
        /// A script passes its limit of steps, and its writes are undone.
        ScriptUndone,
        /// A client reads a backup to its end.
        BackupComplete,
        /// A backup ends with an error.
        BackupFailed,
        /// A node joins the ring, or returns to it.
        NodeJoined,
        /// An operator drains a node.
        NodeDrained,
        /// The replicas of a silent node are made elsewhere.
        DeadNodeReplaced,
        /// The replication factor changes.
        FactorChanged,
        /// A leader appends the final configuration of a move.
        PartitionMoved,
        /// A node deletes a replica.
        ReplicaDeleted,
        /// New partitions replace the old ones.
        Resharded,
        /// The pause before that takes too long, and the old partitions serve again.
        SwitchPutOff,
        /// The planner drops a change or a report that is out of date.
        RingChangeVoid,
        /// A client ignores `SMIGRATED`, and gets `MOVED`.
        NoticeIgnored,
        /// A run ends with an eventual keyspace.
        EventualKeyspace,
        /// A consensus keyspace becomes eventual.
        KindChanged,
        /// An eventual replica is deleted, because its target has its records.
        HandedOver,
        /// A node that reaches no filled replica runs a command itself.
        StandIn,
        /// A comparison repairs an eventual replica.
        Mismatch,
        /// A replica removes ended keys or old tombstones, after it has heard all peers.
        Sweep,
        /// A replica does so without them, at a limit of its memory.
        EarlySweep,
        /// A node with eventual replicas starts from an old copy of its disk.
        DiskRestored,
        /// A node takes an eventual write while the cluster is split.
        WrittenInSplit,
        /// An eventual write runs alone in its turn, and is compared with the model.
        CommandAsInRedis,
        /// A node runs out of memory or disk.
        NodeFull,
        /// A seed evicts keys.
        KeysEvicted,
        /// A leader lacks committed entries that a power cut has taken.
        WritesLost,
        /// Clients wait for one key, and get their elements one by one.
        WaitersServed,
        /// A follower of a settled cluster is cut off from its leader, paused or restarted.
        FollowerTroubled,
        /// More than a third of a settled cluster is silent for longer than the grace period.
        ThirdSilent,
        /// Messages arrive again after a change of term, process, voters or partitions.
        MessagesEchoed,
    }
}

/// How often each situation was reached, and which features have met.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Coverage([u64; Situation::ALL.len()], Meetings, Tally, Requests, Windows);

impl Default for Coverage {
    fn default() -> Self {
        Self([0; _], Meetings::default(), Tally::EMPTY, Requests::default(), Windows::EMPTY)
    }
}

impl Coverage {
    /// Counts a situation.
    pub(crate) fn reach(&mut self, situation: Situation) {
        self.0[situation as usize] += 1;
    }

    /// Counts a situation that lasts, once in a run.
    pub(crate) fn reach_once(&mut self, situation: Situation) {
        self.0[situation as usize] = 1;
    }

    /// How often a situation was reached.
    pub fn count(&self, situation: Situation) -> u64 {
        self.0[situation as usize]
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, others: &Self) {
        for (own, other) in self.0.iter_mut().zip(others.0) {
            *own += other;
        }
        self.1.add(&others.1);
        self.2.add(&others.2);
        self.3.add(&others.3);
        self.4.add(&others.4);
    }

    /// Each reason for an excuse, with the number of operations that it has covered.
    pub fn excuses(&self) -> impl Iterator<Item = (Excuse, u64)> {
        Excuse::ALL.into_iter().zip(self.2.excuses)
    }

    /// Each rare state with its count.
    pub fn rare_states(&self) -> impl Iterator<Item = (Rare, u64)> {
        Rare::ALL.into_iter().zip(self.2.rare)
    }

    /// The requests by their kind and the state of their node.
    pub fn requests(&self) -> &Requests {
        &self.3
    }

    pub(crate) fn count_request(&mut self, kind: Request, state: NodeState) {
        self.3.count(kind, state);
    }

    /// What has hit each window.
    pub fn windows(&self) -> &Windows {
        &self.4
    }

    pub(crate) fn hits_mut(&mut self, window: usize) -> &mut Hits {
        &mut self.4.0[window]
    }

    /// The names of the situations, rare states, kinds of requests and windows whose count is 0.
    pub fn never_reached(&self) -> Vec<String> {
        let situations = self.iter().map(|(it, count)| (format!("{it:?}"), count));
        let states = self.rare_states().map(|(it, count)| (format!("{it:?}"), count));
        let all = situations.chain(states).chain(self.3.named()).chain(self.4.named());
        all.filter(|(_, count)| *count == 0).map(|(name, _)| name).collect()
    }

    /// Copies the named counts of this thread's run.
    pub(crate) fn collect_tally(&mut self) {
        self.2 = Tally::of_run();
    }

    /// The features that have met.
    pub fn meetings(&self) -> &Meetings {
        &self.1
    }

    pub(crate) fn meetings_mut(&mut self) -> &mut Meetings {
        &mut self.1
    }

    /// Each situation with its count.
    pub fn iter(&self) -> impl Iterator<Item = (Situation, u64)> + '_ {
        Situation::ALL.into_iter().map(|situation| (situation, self.count(situation)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_is_never_reached_until_one_run_counts_it() {
        let mut sum = Coverage::default();
        let mut run = Coverage::default();
        Tally::begin_run();
        Rare::ScriptMissing.count();
        run.collect_tally();
        run.reach(Situation::NodeLost);
        run.count_request(Request::Backup, NodeState::Stale);
        let mut reached = sum.never_reached();
        sum.add(&run);
        reached.retain(|name| !sum.never_reached().contains(name));
        assert_eq!(reached, ["NodeLost", "ScriptMissing", "Backup+Stale"]);
    }

    #[test]
    fn each_situation_has_its_own_count() {
        let mut coverage = Coverage::default();
        for situation in Situation::ALL {
            coverage.reach(situation);
        }
        coverage.reach(Situation::NodeLost);
        let mut sum = coverage;
        sum.add(&coverage);
        for (situation, count) in sum.iter() {
            let twice = situation == Situation::NodeLost;
            assert_eq!(count, if twice { 4 } else { 2 }, "{situation:?}");
        }
    }
}
