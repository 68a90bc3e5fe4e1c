//! Whether another node may stop: the verdict behind `/health/caught-up`.
//!
//! **Invariant: an engine is caught up only if it counts for each majority that it belongs to, and
//! its eventual replicas are filled.** So if the nodes that stay are caught up, and are a majority,
//! one other node may stop and even lose its disk. No key is lost, and writes wait no longer than
//! in an ordinary failover.
//!
//! It also has to hold the replicas that the cluster lacks, and that are to come to its node.
//! Without them, the nodes that stay may be no majority.
//!
//! The verdict rests on what the engine has heard anyway. It changes nothing in the engine, so no
//! founding, election or repair can come to wait for it.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cell::LazyCell;

use crate::engine::{Engine, ReplicaView, Shared};
use crate::eventual::is_founded;
use crate::headroom::Resource;
use crate::ids::{Boot, Index, NodeId, PartitionId};
use crate::ring::{Member, NodeRole, Row, Space, State};
use crate::time::Span;

/// A disk hangs once a sync takes this long, while others are faster. After a shorter stall, its
/// node is back before a load balancer has reacted.
const HANGS_AFTER: Span = Span::millis(3_000);

/// Why a replica does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortfall {
    /// It is empty, damaged or corrupt, or it gets a full copy.
    Refilling,
    /// It lacks writes that other replicas have had for a while, or a search index after a start.
    Lagging,
    /// It follows no leader that commits, so it cannot know what it lacks.
    Leaderless,
    /// Its partition lacks a replica, and this one has yet to arrive.
    Awaited,
}

/// What keeps an engine from being caught up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Whether it knows which replicas it should have.
    pub knows_ring: bool,
    /// Whether its disk does not answer.
    pub is_stalled: bool,
    /// What it has too little of for a copy that is on its way in.
    pub copy_lacks: Option<Resource>,
    /// Its replicas that do not count.
    pub shortfalls: Vec<(PartitionId, Shortfall)>,
    /// Whether it has been caught up since its start, since it was last refilled, and since its
    /// disk last hung, or was so full that it fell behind.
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
/// replicas count against the engine until it has first caught up, and afterwards only if their
/// partitions lack a replica.
#[derive(Debug, Default)]
pub struct Judge {
    /// The boot in which the engine was found caught up, unless it was set back since.
    caught_up_in: Option<Boot>,
}

impl Judge {
    /// The verdict as of the engine's last turn.
    pub fn judge(&mut self, engine: &Engine) -> Verdict {
        let Shared { ring, config, peers, boot, .. } = &engine.shared;
        let case = Case { engine, me: config.node, is_starting: self.caught_up_in != Some(*boot) };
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
        case.add_awaited(&mut verdict.shortfalls);
        let is_refilled = verdict.shortfalls.iter().any(|(_, it)| *it == Shortfall::Refilling);
        if verdict.is_caught_up() {
            self.caught_up_in = Some(*boot);
        } else if is_refilled || case.has_hung_disk() || case.is_behind_full_disk() {
            self.caught_up_in = None;
        }
        verdict.has_caught_up = self.caught_up_in == Some(*boot);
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
        let heard = || peers.peers().iter().filter(|peer| peer.alive && peer.boot != Boot(0));
        let is_alone = !peers.peers().iter().any(|peer| peer.contact.neighbour);
        *begun
            && is_founded(ring)
            && !self.awaits_admission()
            && (is_alone || heard().next().is_some())
            && heard().all(|peer| peer.epoch <= ring.epoch())
    }

    /// Whether the node is to get keys, and the ring does not list it yet.
    fn awaits_admission(&self) -> bool {
        self.engine.ring.me.role != NodeRole::Gateway
            && !self.engine.shared.ring.nodes().any(|node| node == self.me)
    }

    /// Whether the disk has hung for seconds, and is not just as slow as those of its peers. An
    /// idle disk seems fast, so the peers that have got the same entries decide.
    fn has_hung_disk(&self) -> bool {
        let Shared { ring, config, peers, now, .. } = &self.engine.shared;
        if !peers.stalled || peers.disk.waiting < HANGS_AFTER {
            return false;
        }
        let own = ring.rows().filter(|(id, row)| {
            *id != PartitionId::RING
                && row.has(self.me)
                && id.engine(config.engines) == config.engine
        });
        let has_unsynced = |id| self.engine.view(id).is_some_and(|view| view.durable < view.last);
        let (busy, idle): (Vec<_>, Vec<_>) = own.partition(|(id, _)| has_unsynced(*id));
        let rows = if busy.is_empty() { idle } else { busy };
        let mut others = rows.iter().flat_map(|(_, row)| row.voters());
        others.any(|other| peers.disks(self.me, now.mono).outpaces(*other, self.me))
    }

    /// Whether a replica acknowledges no new entry, because its full disk lacks earlier ones.
    fn is_behind_full_disk(&self) -> bool {
        self.engine.partitions.replicas().any(|replica| replica.sparing.is_behind())
    }

    /// Adds the replicas that partitions lack, and that are to come to this node.
    ///
    /// The planner starts a few moves at a time. Until it has chosen a receiver, that may be any
    /// store with room. An engine that has caught up waits only if there is no other choice.
    fn add_awaited(&self, shortfalls: &mut Vec<(PartitionId, Shortfall)>) {
        let Shared { ring, config, peers, .. } = &self.engine.shared;
        if ring.is_settled() {
            return;
        }
        let state = |node| ring.member(node).map(|(_, state)| *state);
        let present = |nodes: &[NodeId]| {
            nodes
                .iter()
                .filter(|it| matches!(state(**it), Some(State::In | State::Draining)))
                .count()
        };
        let is_store =
            |(it, state): &&(Member, State)| *state == State::In && it.role != NodeRole::Gateway;
        let stores = ring.members().iter().filter(is_store).count();
        let copies = ring.factor();
        let voters = ring.consensus_factor();
        let may_receive = LazyCell::new(|| {
            let space = Space::new(ring, |node| peers.headrooms.of(node).copied(), |_| false);
            ring.member(self.me).is_some_and(|it| is_store(&it)) && space.takes_replica(self.me, 0)
        });
        let is_awaited = |&(id, row): &(PartitionId, Row<'_>)| {
            let wanted = match id {
                PartitionId::RING => voters.min(3),
                _ if ring.partitioning().has(id) => voters,
                _ if ring.is_eventual(id) => copies,
                _ => 0,
            };
            if row.voters().contains(&self.me) || self.never_begins(row) {
                return false;
            }
            let left = present(row.voters());
            // Without its majority, a consensus partition cannot move.
            let min = if ring.is_eventual(id) { 1 } else { row.voters().len() / 2 + 1 };
            let is_open = present(row.target) < wanted && (self.is_starting || stores <= wanted);
            (min..wanted).contains(&left)
                && (row.target.contains(&self.me) || (is_open && *may_receive))
        };
        let listed: BTreeSet<_> = shortfalls.iter().map(|(id, _)| *id).collect();
        let own = ring.rows().filter(|(id, _)| id.engine(config.engines) == config.engine);
        let awaited = own.filter(is_awaited).filter(|(id, _)| !listed.contains(id));
        shortfalls.extend(awaited.map(|(id, _)| (id, Shortfall::Awaited)));
    }

    /// A row with a founder that was removed before its first start never begins.
    fn never_begins(&self, row: Row<'_>) -> bool {
        let ring = &self.engine.shared.ring;
        row.is_new() && !row.nodes().all(|node| ring.nodes().any(|member| member == node))
    }

    /// Whether the replica here shows that its partition has had a leader, and takes commands. The
    /// ring learns of that later, and never if the partition loses its majority before.
    fn has_begun(&self, id: PartitionId) -> bool {
        self.engine.shared.ring.partitioning().has(id)
            && self.engine.view(id).is_some_and(|view| view.last > Index(0))
    }

    fn shortfall(&self, id: PartitionId, row: Row<'_>) -> Option<Shortfall> {
        let ring = &self.engine.shared.ring;
        let is_new = row.is_new() && !self.has_begun(id);
        if is_new && self.never_begins(row) {
            return None;
        }
        let is_settled = row.voters().contains(&self.me) && !is_new;
        let is_relied_on = is_settled || self.is_starting;
        let shortfall = if ring.is_eventual(id) {
            let unsure = self.is_unsure(row).then_some(Shortfall::Lagging);
            self.of_eventual(id, row).or(unsure).filter(|_| is_relied_on)?
        } else if let Some(view) = self.engine.view(id) {
            // The log learns of a new voter before the ring does.
            let votes = !view.damaged && !is_new && view.config.is_voter(self.me);
            self.of_consensus(&view, row).filter(|_| is_relied_on || votes)?
        } else {
            is_relied_on.then_some(Shortfall::Refilling)?
        };
        // The replicas of a new partition are empty, and have lost nothing.
        let awaits_bootstrap = is_new && shortfall == Shortfall::Refilling;
        Some(if awaits_bootstrap { Shortfall::Leaderless } else { shortfall })
    }

    fn of_consensus(&self, view: &ReplicaView<'_>, row: Row<'_>) -> Option<Shortfall> {
        let Shared { peers, now, .. } = &self.engine.shared;
        let replica = self.engine.partitions.replica(view.partition)?;
        let gets_copy = replica.snapshot.received().is_some() || replica.base.raft().overruled();
        if view.damaged || view.corrupt || gets_copy {
            return Some(Shortfall::Refilling);
        }
        let is_led = view.leader.is_some_and(|it| it == self.me || peers.connected(it));
        if !is_led && !view.is_in_handover() {
            // A leader sends nothing more to a replica that a move has taken out.
            let has_left = !row.target.contains(&self.me) && !view.config.voters.contains(&self.me);
            return (!has_left).then_some(Shortfall::Leaderless);
        }
        // After a start, the next node should keep running until this one can answer queries.
        if !replica.lag.is_close(now.mono) || self.is_starting && replica.builds_index() {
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
