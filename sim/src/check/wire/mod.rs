//! Checkers that hold the messages of each turn against the true state of their replica.
//!
//! A wrong message or a missing one rarely reaches a client, since timeouts and retries hide it.
//! These checkers see it in the turn in which it happens.

mod frames;
pub(crate) mod messages_are_true;
pub(crate) mod no_step_is_missed;
pub(crate) mod rounds_are_true;

use std::collections::BTreeMap;

use driftless_core::engine::Rounds;
use driftless_core::{Event, Index, Instant, NodeId, Outputs, PartitionId, ReplicaView, Term};

use super::cluster_view::{Partition, Replica, Violations};
use super::observe::{NodeSet, Observed, ReplicaState};
use frames::{Body, Frame, Link};

/// The frames of the present turn, and what the checkers remember of earlier ones.
#[derive(Debug, Default)]
pub(crate) struct Wire {
    turn: Traffic,
    replicas: BTreeMap<(NodeId, PartitionId), Memory>,
    /// The longest lease that any replica of a partition has known, in nanoseconds.
    leases: BTreeMap<PartitionId, u64>,
    rounds: rounds_are_true::RoundsAreTrue,
}

/// What an engine has received and sent in one turn.
#[derive(Debug, Default)]
struct Traffic {
    now: Instant,
    /// When the engine wants its next turn.
    wake_at: Option<Instant>,
    received: Vec<Frame>,
    sent: Vec<Frame>,
    handoffs: Vec<Frame>,
    /// The nodes to which a connection has broken.
    resets: Vec<NodeId>,
    /// Whether the engine has dropped some of its input, or a peer has come or gone.
    is_disturbed: bool,
}

#[derive(Debug, Default)]
struct Memory {
    /// The term of the newest `TimeoutNow` that has arrived.
    ordered_in: Option<Term>,
    /// The nodes that it has reacted to. Until their first heartbeat, an engine drops their frames.
    listens_to: NodeSet,
    duties: no_step_is_missed::Duties,
}

/// One replica in one turn.
struct Step<'a> {
    /// All replicas before the turn.
    partition: &'a Partition,
    /// This one before the turn, and after it.
    replica: &'a Replica,
    observed: &'a Observed<'a>,
    traffic: &'a Traffic,
    ordered_in: Option<Term>,
    listens_to: NodeSet,
}

/// What a replica shows beyond [`Observed`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Details {
    /// How many reads have needed a round, and the round of the last.
    rounds: Rounds,
    /// The longest lease that its configurations name, in nanoseconds.
    lease: u64,
    sends_snapshot: bool,
    has_ordered: bool,
}

impl Details {
    pub(super) fn of(view: &ReplicaView<'_>) -> Self {
        let lease = view.config.lease.max(view.config_at(view.commit).lease).0;
        Self {
            rounds: view.rounds(),
            lease,
            sends_snapshot: view.sends_snapshot_to().is_some(),
            has_ordered: view.has_ordered(),
        }
    }
}

impl Wire {
    /// An engine begins a turn.
    pub(super) fn begins_turn(&mut self, now: Instant) {
        self.turn.now = now;
        self.turn.received.clear();
        self.turn.sent.clear();
        self.turn.handoffs.clear();
        self.turn.resets.clear();
    }

    /// The monotonic clock of that turn.
    pub(super) fn now(&self) -> Instant {
        self.turn.now
    }

    /// That engine has taken whole frames.
    pub(crate) fn receives(&mut self, own: NodeId, peer: NodeId, bytes: &[u8]) {
        frames::read(Link { own, peer }, bytes, &mut self.turn.received);
    }

    /// That engine has taken frames of another engine of its node.
    pub(crate) fn takes_handoff(&mut self, own: NodeId, bytes: &[u8]) {
        frames::read(Link { own, peer: own }, bytes, &mut self.turn.handoffs);
    }

    /// That engine has learnt that its connection to a node broke.
    pub(crate) fn resets(&mut self, peer: NodeId) {
        self.turn.resets.push(peer);
    }

    /// That engine has finished its turn.
    pub(super) fn ends_turn(&mut self, own: NodeId, out: &Outputs) {
        for (peer, bytes) in out.sends.filled() {
            frames::read(Link { own, peer: NodeId(peer) }, bytes, &mut self.turn.sent);
        }
        self.turn.wake_at = out.wake_at.map(|(at, _)| at);
        let disturbs = |event: &Event| {
            matches!(
                event,
                Event::PeerMalformed { .. }
                    | Event::PeerRestarted { .. }
                    | Event::PeerSilent { .. }
                    | Event::PeerRelayed { .. }
                    | Event::DiskFailed
            )
        };
        self.turn.is_disturbed = out.events.iter().any(disturbs);
    }

    /// The process of a node has started.
    pub(super) fn started(&mut self, node: NodeId) {
        self.replicas.retain(|(other, _), _| *other != node);
        self.rounds.started(node);
    }

    /// Checks a replica of that engine, before `partition` has its new state.
    pub(super) fn check(
        &mut self,
        node: NodeId,
        partition: &Partition,
        observed: &Observed<'_>,
        details: Details,
        found: &mut Violations,
    ) {
        let Some(place) = partition.place(node) else { return };
        let memory = self.replicas.entry((node, partition.id)).or_default();
        let replica = &partition.replicas[place];
        let Memory { ordered_in, listens_to, .. } = *memory;
        let mut step =
            Step { partition, replica, observed, traffic: &self.turn, ordered_in, listens_to };
        let orders = step.received().filter(|it| matches!(it.body, Body::TimeoutNow { .. }));
        step.ordered_in = ordered_in.max(orders.map(|it| it.term).max());
        memory.ordered_in = step.ordered_in;
        memory.listens_to.0 |= step.reacts_to().0;
        found.predates_accepted_loss = partition.forgotten.predates_accepted_loss(replica);
        if let Err(what) = messages_are_true::check(&step) {
            found.report(messages_are_true::NAME, || format!("{}: {what}", step.who()));
        }
        let longest = self.leases.entry(partition.id).or_default();
        let lease = std::mem::replace(longest, details.lease.max(*longest));
        if let Err(what) = memory.duties.check(&step, Details { lease, ..details }) {
            found.report(no_step_is_missed::NAME, || format!("{}: {what}", step.who()));
        }
        found.predates_accepted_loss = false;
    }
}

impl Step<'_> {
    fn before(&self) -> &ReplicaState {
        &self.replica.state
    }

    fn after(&self) -> &ReplicaState {
        &self.observed.state
    }

    fn received(&self) -> impl Iterator<Item = &Frame> {
        self.traffic.received.iter().filter(|it| self.is_own(it))
    }

    fn sent(&self) -> impl Iterator<Item = &Frame> {
        self.traffic.sent.iter().filter(|it| self.is_own(it))
    }

    fn is_own(&self, frame: &Frame) -> bool {
        frame.partition == self.partition.id
            && !matches!(frame.body, Body::Fragment | Body::Delivery)
    }

    /// Whether the replica has surely got a frame that has arrived.
    fn has_taken(&self, frame: &Frame) -> bool {
        self.listens_to.has(frame.peer) && !frame.is_relayed && !self.traffic.is_disturbed
    }

    /// The nodes that it replies to in this turn, or whose acknowledgements it has counted.
    fn reacts_to(&self) -> NodeSet {
        let is_reply =
            |it: &&Frame| matches!(it.body, Body::Ack(_) | Body::Refusal(_) | Body::Vote(_));
        let counted = self.observed.matched.iter().filter(|it| it.1 > Index(0)).map(|it| it.0);
        self.sent().filter(is_reply).map(|it| it.peer).chain(counted).collect()
    }

    /// The term and index of the last entry, if the turn has left the log as it was.
    fn steady_end(&self) -> Option<(Term, Index)> {
        let last = self.after().last;
        let (term, _) = self.observed.log.entry(last)?;
        let has_append = self.received().any(|it| matches!(it.body, Body::Append(_)));
        let is_steady = self.before().last == last && self.replica.terms.at(last) == Some(term);
        (is_steady && (!has_append || self.before().term == self.after().term))
            .then_some((term, last))
    }

    fn who(&self) -> String {
        format!("partition {}, node {}", self.partition.id.0, self.replica.node.0)
    }
}

/// `Err` with a description, unless a rule holds.
macro_rules! require {
    ($holds:expr, $($what:tt)*) => {
        if !$holds {
            return Err(format!($($what)*));
        }
    };
}
pub(super) use require;
