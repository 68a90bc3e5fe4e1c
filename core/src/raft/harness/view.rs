//! What a checker may see of a node.

use alloc::string::String;

use super::{Node, show};
use crate::ids::{Index, NodeId, Term};
use crate::message::{self, Message};
use crate::raft::Leading;
use crate::time::Instant;

impl Node {
    /// Its role, term and log in words.
    pub fn describe(&self) -> String {
        show::state(self).join(" ")
    }

    /// Whether its process runs.
    pub fn is_up(&self) -> bool {
        self.up
    }

    /// Whether it hears another node.
    pub fn hears(&self, other: NodeId) -> bool {
        self.peers.alive(other)
    }

    /// Its term.
    pub fn term(&self) -> Term {
        self.raft.term()
    }

    /// The leader that it knows.
    pub fn leader(&self) -> Option<NodeId> {
        self.raft.leader()
    }

    /// Whether it runs and leads.
    pub fn leads(&self) -> bool {
        self.up && self.raft.leads()
    }

    /// Whether it leads, and is not handing over.
    pub fn takes_writes(&self) -> bool {
        self.leads() && !self.raft.leading().is_some_and(Leading::transferring)
    }

    /// Its commit index.
    pub fn commit(&self) -> Index {
        self.raft.commit()
    }

    /// The last entry that a snapshot covers.
    pub fn snapshot_index(&self) -> Index {
        self.raft.log.before()
    }

    /// The term of an entry, from the last one of the snapshot on.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.raft.log.term(index)
    }

    /// The bytes of an entry behind the snapshot.
    pub fn bytes_at(&self, index: Index) -> Option<&[u8]> {
        Some(self.raft.log.entry(index)?.1)
    }

    /// The voters of its newest configuration, unless that is joint.
    pub fn voters(&self) -> Option<&[NodeId]> {
        let config = self.raft.config();
        (!config.is_joint()).then_some(&config.voters)
    }

    /// Whether the lease lets it answer reads.
    pub fn has_lease(&self) -> bool {
        self.raft.lease_holds(self.now, &self.config)
    }

    /// Whether a majority has confirmed its last read.
    pub fn is_read_confirmed(&self) -> bool {
        self.raft.leads() && self.round > 0 && self.raft.confirmed_round() >= self.round
    }

    /// When it has something to do even if nothing arrives.
    pub fn deadline(&self) -> Option<Instant> {
        self.raft.deadline(self.now, &self.config, &self.peers)
    }

    /// Whether it has written anything that is not durable.
    pub fn is_dirty(&self) -> bool {
        self.disk.is_dirty()
    }

    /// Whether a restart would find its disk damaged or empty.
    pub fn has_damaged_disk(&self) -> bool {
        self.disk.is_damaged()
    }

    /// Whether a restart would find an entry.
    pub fn has_on_disk(&self, index: Index, term: Term) -> bool {
        self.disk.has_entry(index, Some(term))
    }

    /// Whether its disk has the vote or the entries that a message of its last turn promises.
    pub fn is_durable(&self, to: NodeId, frame: &[u8]) -> bool {
        let (message, _) = message::decode(frame).ok().flatten().expect("it has sent that");
        match message {
            Message::RequestVote(request) if !request.pre => {
                self.disk.has_vote(request.term, self.id)
            }
            Message::RequestVoteReply(reply) if reply.granted && !reply.pre => {
                self.disk.has_vote(reply.term, to)
            }
            Message::AppendReply(reply) => {
                self.disk.has_entry(reply.matched, self.term_at(reply.matched))
            }
            _ => true,
        }
    }
}
