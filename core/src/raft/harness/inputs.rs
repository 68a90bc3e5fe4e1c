//! What a partition may ask of consensus. Each call is one turn.

use alloc::vec::Vec;

use super::{Node, Sent};
use crate::entry::{self, Kind};
use crate::event::StepDown;
use crate::ids::{Epoch, NodeId};
use crate::raft::Raft;
use crate::time::Stamp;

impl Node {
    /// Handles the timeouts that have ended.
    pub fn tick(&mut self) -> Sent {
        self.turn(Raft::tick)
    }

    /// A leader appends an entry.
    pub fn propose(&mut self, bytes: &[u8]) -> Sent {
        self.turn(|raft, context| {
            raft.propose(bytes, context);
        })
    }

    /// A leader asks a majority whether it still leads. See [`Node::is_read_confirmed`].
    pub fn read(&mut self) -> Sent {
        let mut round = 0;
        let sent = self.turn(|raft, _| round = raft.begin_round());
        self.round = round;
        sent
    }

    /// A leader hands over to a node, or to the best follower.
    pub fn transfer(&mut self, to: Option<NodeId>) -> Sent {
        self.turn(|raft, context| {
            match to {
                Some(to) => raft.hand_back(to, context),
                None => raft.transfer(context),
            };
        })
    }

    /// A leader steps down.
    pub fn resign(&mut self) -> Sent {
        self.turn(|raft, context| raft.resign(StepDown::DiskStalled, context))
    }

    /// Takes one step of a move, if one is possible.
    pub fn step_towards(&mut self, target: &[NodeId], epoch: Epoch) -> Sent {
        self.turn(|raft, context| {
            if let Some(config) = raft.step_towards(target, epoch, context) {
                let mut bytes = Vec::new();
                entry::begin(&mut bytes, Kind::Config, Stamp(0));
                config.put(&mut bytes);
                raft.propose(&bytes, context);
            }
        })
    }

    /// Another node is heard, or not any more.
    pub fn hear(&mut self, other: NodeId, heard: bool) -> Sent {
        if heard {
            self.peers.hear(other, None, self.now);
            return self.turn(|raft, context| {
                raft.node_heard(context);
                raft.ask_if_blank(Some(other), context);
            });
        }
        self.peers.peer_mut(other).expect("it is another node").alive = false;
        self.turn(|raft, context| {
            if raft.leader() == Some(other) {
                raft.leader_lost(context);
            }
            raft.peer_reset(other, context.now);
            raft.check_quorum(context);
        })
    }

    /// The port of another node has refused a connection.
    pub fn hear_refusal(&mut self, other: NodeId) -> Sent {
        self.peers.note_refusal(other);
        self.hear(other, false)
    }

    /// A follower learns that its leader does not lead any more.
    pub fn lose_leader(&mut self) -> Sent {
        self.turn(Raft::leader_lost)
    }

    /// The messages on their way to another node may be lost.
    pub fn reset_link(&mut self, other: NodeId) -> Sent {
        self.turn(|raft, context| raft.peer_reset(other, context.now))
    }

    /// Drops the committed entries from the log, as after a snapshot.
    pub fn compact(&mut self) {
        self.raft.log.release(self.raft.commit());
    }
}
