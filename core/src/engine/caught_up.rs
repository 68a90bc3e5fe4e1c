//! Whether another node may stop: the verdict behind `/health/caught-up`.
//!
//! **Invariant: an engine is caught up only if it counts for each majority that it belongs to, and
//! its eventual replicas are filled.** So if the nodes that stay are caught up, and are a majority,
//! one other node may stop and even lose its disk. No key is lost, and writes wait no longer than
//! in an ordinary failover.
//!
//! The verdict rests on what the engine has heard anyway. It changes nothing in the engine, so no
//! founding, election or repair can come to wait for it.

use alloc::vec::Vec;

use crate::engine::{Engine, ReplicaView, Shared};
use crate::eventual::is_founded;
use crate::ids::{Life, NodeId, PartitionId};
use crate::ring::Row;
use crate::room::Resource;

/// Why a replica does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Shortfall {
    /// It is empty, damaged or corrupt, or it gets a full copy.
    Refilling,
    /// It lacks writes that other replicas have had for a while.
    Lagging,
    /// It follows no leader that commits, so it cannot know what it lacks.
    Leaderless,
}

/// What keeps an engine from being caught up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verdict {
    /// Whether it knows which replicas it should have.
    pub knows_ring: bool,
    /// Whether its disk does not answer.
    pub is_stalled: bool,
    /// What it has too little of for a copy that is on its way in.
    pub copy_lacks: Option<Resource>,
    /// Its replicas that do not count.
    pub shortfalls: Vec<(PartitionId, Shortfall)>,
    /// Whether it has been caught up since its start, and since it was last refilled.
    pub has_caught_up: bool,
}

impl Verdict {
    /// Whether the engine is caught up now.
    pub fn is_caught_up(&self) -> bool {
        self.knows_ring && !self.is_stalled && self.shortfalls.is_empty()
    }
}

/// Judges one engine, again and again.
///
/// A replica that a move or a resharding brings belongs to no majority yet. But an engine that has
/// just started cannot tell it from one that had become a voter before the disk was lost. So such
/// replicas count against the engine until it has first caught up, and not afterwards.
#[derive(Debug, Default)]
pub struct Judge {
    /// The life in which the engine was found caught up, unless it was refilled since.
    caught_up_in: Option<Life>,
}

impl Judge {
    /// The verdict as of the engine's last turn.
    pub fn judge(&mut self, engine: &Engine) -> Verdict {
        let Shared { ring, config, peers, life, .. } = &engine.shared;
        let case = Case { engine, me: config.node, is_starting: self.caught_up_in != Some(*life) };
        let own = ring
            .rows()
            .filter(|(id, row)| row.has(config.node) && id.engine(config.engines) == config.engine);
        let mut verdict = Verdict {
            knows_ring: !case.is_starting || case.has_newest_ring(),
            is_stalled: peers.stalled,
            copy_lacks: engine.partitions.replicas().find_map(|it| it.snapshot.lacks()),
            shortfalls: own.filter_map(|(id, row)| Some((id, case.shortfall(id, row)?))).collect(),
            has_caught_up: false,
        };
        if verdict.is_caught_up() {
            self.caught_up_in = Some(*life);
        } else if verdict.shortfalls.iter().any(|(_, it)| *it == Shortfall::Refilling) {
            self.caught_up_in = None;
        }
        verdict.has_caught_up = self.caught_up_in == Some(*life);
        verdict
    }
}

/// An engine before the judge.
struct Case<'e> {
    engine: &'e Engine,
    me: NodeId,
    /// Whether it has yet to catch up, and so may have forgotten where it votes.
    is_starting: bool,
}

impl Case<'_> {
    /// The ring of an empty or old disk may leave out replicas on which others rely.
    fn has_newest_ring(&self) -> bool {
        let Shared { ring, peers, begun, .. } = &self.engine.shared;
        let heard = || peers.peers().iter().filter(|peer| peer.alive && peer.life != Life(0));
        let is_alone = !peers.peers().iter().any(|peer| peer.contact.neighbour);
        *begun
            && is_founded(ring)
            && (is_alone || heard().next().is_some())
            && heard().all(|peer| peer.epoch <= ring.epoch())
    }

    fn shortfall(&self, id: PartitionId, row: Row<'_>) -> Option<Shortfall> {
        let ring = &self.engine.shared.ring;
        // A row with a founder that was removed before its first start never begins.
        if row.is_new() && !row.nodes().all(|node| ring.nodes().any(|member| member == node)) {
            return None;
        }
        let is_settled = row.voters().contains(&self.me) && (!row.is_new() || ring.is_fixed());
        let is_relied_on = is_settled || self.is_starting;
        let shortfall = if ring.is_eventual(id) {
            let unsure = self.is_unsure(row).then_some(Shortfall::Lagging);
            self.of_eventual(id, row).or(unsure).filter(|_| is_relied_on)?
        } else if let Some(view) = self.engine.view(id) {
            // The log learns of a new voter before the ring does.
            let votes = !view.damaged && !row.is_new() && view.config.is_voter(self.me);
            self.of_consensus(&view, row).filter(|_| is_relied_on || votes)?
        } else {
            is_relied_on.then_some(Shortfall::Refilling)?
        };
        // The replicas of a new partition are empty, and have lost nothing.
        let awaits_bootstrap =
            row.is_new() && !ring.is_fixed() && shortfall == Shortfall::Refilling;
        Some(if awaits_bootstrap { Shortfall::Leaderless } else { shortfall })
    }

    fn of_consensus(&self, view: &ReplicaView<'_>, row: Row<'_>) -> Option<Shortfall> {
        let Shared { peers, now, .. } = &self.engine.shared;
        let replica = self.engine.partitions.replica(view.partition)?;
        let gets_copy = replica.snapshot.received().is_some() || replica.raft().overruled();
        if view.damaged || view.corrupt || gets_copy {
            return Some(Shortfall::Refilling);
        }
        let is_led = view.leader.is_some_and(|it| it == self.me || peers.connected(it));
        if !is_led && !view.is_in_handover() {
            // A leader sends nothing more to a replica that a move has taken out.
            let has_left = !row.target.contains(&self.me) && !view.config.voters.contains(&self.me);
            return (!has_left).then_some(Shortfall::Leaderless);
        }
        if !replica.lag.is_close(now.mono) {
            return Some(Shortfall::Lagging);
        }
        // The commit index of a new leader may be far too low, until it has committed an entry.
        (!view.has_working_leader() || self.is_unsure(row)).then_some(Shortfall::Leaderless)
    }

    /// Whether the other replicas may have gone on while this process was paused.
    fn is_unsure(&self, row: Row<'_>) -> bool {
        self.engine.heartbeats.has_just_resumed(self.engine.shared.now.mono)
            && row.nodes().any(|node| node != self.me)
    }

    fn of_eventual(&self, id: PartitionId, row: Row<'_>) -> Option<Shortfall> {
        let Shared { peers, now, config, .. } = &self.engine.shared;
        let replica = self.engine.partitions.eventual(id).and_then(|it| it.replica());
        match replica.filter(|it| it.standing().is_filled() && !it.standing().is_leaving()) {
            // It may be the source of the next refill, so it needs the writes that it has missed.
            Some(replica) => {
                let lags = replica.awaits_merge(peers, now.mono, &config.timing, self.is_starting);
                lags.then_some(Shortfall::Lagging)
            }
            None => row.target.contains(&self.me).then_some(Shortfall::Refilling),
        }
    }
}

impl Engine {
    /// The nodes whose disks do not answer, as far as this engine knows. It may be among them.
    pub fn stalled_nodes(&self) -> impl Iterator<Item = NodeId> {
        let Shared { peers, config, .. } = &self.shared;
        let others = peers.peers().iter().filter(|peer| peer.alive && peer.stalled);
        others.map(|peer| peer.node).chain(peers.stalled.then_some(config.node))
    }
}
