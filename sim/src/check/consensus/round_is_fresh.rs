//! **`RoundIsFresh`**: a round confirms a read only if a majority has spoken in the leader's term
//! since that read arrived.
//!
//! Ongaro's thesis, section 6.4. The checker reads no message and trusts no number of a round. It
//! knows when each read arrived, and when each replica last took a turn that sent something.
//!
//! Finds: `ReadJoinsEarlierRound`.

use std::collections::{BTreeMap, VecDeque};

use driftless_core::engine::Rounds;
use driftless_core::{NodeId, PartitionId, Role, Term};

use crate::check::cluster_view::Violations;
use crate::check::observe::{Moment, NodeSet, ReplicaState};

/// The name in violations.
pub(crate) const NAME: &str = "RoundIsFresh";

/// What each replica has done.
#[derive(Debug, Default)]
pub(crate) struct RoundIsFresh(BTreeMap<(PartitionId, NodeId), Replica>);

#[derive(Debug, Default)]
struct Replica {
    /// Its term and [`Rounds::asked`] after its last turn.
    term: Term,
    asked: u64,
    /// The reads that wait for a round here, oldest first.
    waiting: VecDeque<Read>,
    /// Its last turn that has sent something, for each range of terms in which it was.
    spoken: Vec<Speech>,
}

#[derive(Clone, Copy, Debug)]
struct Read {
    round: u64,
    arrived: Moment,
}

#[derive(Clone, Copy, Debug)]
struct Speech {
    first: Term,
    last: Term,
    at: Moment,
}

impl RoundIsFresh {
    /// The process of a node has started.
    pub(crate) fn started(&mut self, node: NodeId) {
        for (_, replica) in self.0.iter_mut().filter(|(place, _)| place.1 == node) {
            replica.asked = 0;
            replica.waiting.clear();
        }
    }

    /// A replica has finished a turn. `has_sent`: whether its engine sends anything.
    pub(crate) fn observe(
        &mut self,
        node: NodeId,
        state: &ReplicaState,
        rounds: Rounds,
        has_sent: bool,
        found: &mut Violations,
    ) {
        let replica = self.0.entry((state.partition, node)).or_default();
        let before = std::mem::replace(&mut replica.term, state.term);
        if has_sent {
            replica.speaks(Speech {
                first: before.min(state.term),
                last: state.term,
                at: found.at,
            });
        }
        if state.role != Role::Leader || before != state.term {
            replica.waiting.clear();
        }
        let has_asked = std::mem::replace(&mut replica.asked, rounds.asked) < rounds.asked;
        if has_asked && state.role == Role::Leader && before == state.term {
            replica.waiting.push_back(Read { round: rounds.asked_round, arrived: found.at });
        }
        let mut newest = None;
        while let Some(read) = replica.waiting.pop_front_if(|it| it.round <= rounds.confirmed) {
            newest = Some(read);
        }
        if let Some(read) = newest {
            self.judge(node, state, read, found);
        }
    }

    fn judge(&self, leader: NodeId, state: &ReplicaState, read: Read, found: &mut Violations) {
        let id = state.partition;
        let replicas = self.0.range((id, NodeId(0))..=(id, NodeId::MAX));
        let fresh = replicas.filter(|(_, it)| it.has_spoken(state.term, read.arrived));
        let fresh: NodeSet = fresh.map(|((_, node), _)| *node).chain([leader]).collect();
        if !state.voters.is_quorum(fresh) {
            found.report(NAME, || {
                format!(
                    "partition {}, node {}: round {} confirms a read of {} us, but no majority has \
                     spoken in term {} since",
                    id.0,
                    leader.0,
                    read.round,
                    read.arrived.0 / 1_000,
                    state.term.0
                )
            });
        }
    }
}

impl Replica {
    fn speaks(&mut self, speech: Speech) {
        self.spoken.pop_if(|it| it.first == speech.first && it.last == speech.last);
        self.spoken.push(speech);
    }

    fn has_spoken(&self, term: Term, since: Moment) -> bool {
        let mut later = self.spoken.iter().rev().take_while(|it| it.at > since);
        later.any(|it| (it.first..=it.last).contains(&term))
    }
}
