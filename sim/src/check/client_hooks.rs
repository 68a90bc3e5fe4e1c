//! Hooks for what clients send and receive.

use driftless_core::NodeId;

use super::history::{Call, OperationId, Reply};
use super::wait_is_true::Claim;
use super::wall_clocks::Clocks;
use super::{Checkers, Moment, Violation, reply_matches_commit};

impl Checkers {
    pub(crate) fn first_violation_mut(&mut self) -> Option<&mut Violation> {
        self.found.first_mut()
    }

    /// A client with the acknowledgement level `all` has got a reply.
    pub(crate) fn all_have_writes(&mut self, client: u32) {
        let claim = Claim { client, since: self.found.at, count: 0 };
        self.waits.confirm(claim, &self.replies, &self.cluster, &mut self.found);
        self.waits.follow_voters(&self.cluster);
        self.waits.all_have(client, &self.cluster, &mut self.found);
    }

    /// The write with a token is acknowledged. One across partitions may only be decided so far.
    pub(crate) fn acknowledged(&mut self, client: u32, token: u32) {
        if self.replies.is_decided(token) {
            self.waits.wrote_early(client, token);
        } else if let Some(write) = self.replies.copies(token) {
            self.waits.wrote(client, write);
        }
    }

    /// The wall clocks of all nodes so far.
    pub(crate) fn wall_clocks(&self) -> &Clocks {
        &self.ttl_bounds.clocks
    }

    /// A client sends a request.
    pub fn invoked(&mut self, at: Moment, client: u32, call: &Call<'_>) -> OperationId {
        self.found.at = at;
        let id = self.history.invoked(at, client, call);
        self.linearizable.invoked(id, &self.history);
        self.exactly_once.invoked(id, &self.history);
        self.waiting.entry(client).or_default().push(id);
        self.replied.push(false);
        id
    }

    /// The stale read that a client has just sent goes to this node.
    pub(crate) fn reads_at(&mut self, id: OperationId, node: NodeId) {
        let holds = |token| {
            let last = self.replies.copies(token)?.last;
            let partition = self.cluster.partition(last.partition)?;
            let replica = &partition.replicas[partition.place(node)?];
            Some(replica.holds(last.index, partition.committed(last.index)?.term))
        };
        self.linearizable.sent_to_replica(id, &self.history, |token| holds(token) == Some(true));
    }

    /// A reply leaves a node in the outputs of a turn. Call this after [`Checkers::after_turn`]
    /// of that turn, before the client gets the reply. Without this call, [`Checkers::completed`]
    /// makes the same check, later and therefore less strictly.
    pub(crate) fn replied(&mut self, at: Moment, id: OperationId, reply: &Reply) {
        self.found.at = at;
        self.replied[id.0 as usize] = true;
        let operation = self.history.operation(id);
        let reply = &self.losses.promise(id, operation, reply.clone());
        self.replies.replied(id, &self.history, reply, &mut self.found);
        if reply_matches_commit::took_effect(operation.kind, reply)
            && let Some(token) = reply_matches_commit::write_token(operation)
        {
            self.acknowledged(operation.client, token);
        }
    }

    /// The reply to a WAIT leaves a node. `since`: when the client sent it. Returns whether the
    /// client had written anything.
    pub(crate) fn waited(&mut self, at: Moment, client: u32, since: Moment, count: i64) -> bool {
        self.found.at = at;
        if count > 0 {
            let claim = Claim { client, since, count };
            self.waits.confirm(claim, &self.replies, &self.cluster, &mut self.found);
        }
        self.waits.replied(client, since, count, &self.cluster, &mut self.found)
    }

    /// A reply has reached its client. [`Reply::Unknown`] stands for an error that promises
    /// nothing.
    pub fn completed(&mut self, at: Moment, id: OperationId, reply: Reply) {
        if !self.replied[id.0 as usize] {
            self.replied(at, id, &reply);
        }
        self.found.at = at;
        let reply = self.losses.promise(id, self.history.operation(id), reply);
        self.history.completed(at, id, reply);
        let operation = self.history.operation(id);
        if let Some(waiting) = self.waiting.get_mut(&operation.client) {
            waiting.retain(|waits| *waits != id);
        }
        if self.linearizable.expiring(operation.key) {
            let name = self.history.name(operation.key);
            let home = self.ring.as_ref().map(|it| it.partitioning().partition_of(name.as_bytes()));
            self.ttl_bounds.jumps = home.map(|id| self.ttl_kept.clocks.jumps(id).collect());
            if !self.losses.evictions().is_empty() {
                self.ttl_bounds.evicted_until = self.losses.evicted_until(&name);
            }
            self.ttl_bounds.completed(id, &self.history, &self.replies, &mut self.found);
        }
        self.exactly_once.completed(id, &self.history, &self.replies, &mut self.found);
        self.linearizable.completed(id, &self.history, &self.replies, &mut self.found);
    }

    /// A client has disconnected, and gets no more replies.
    pub fn gone(&mut self, client: u32) {
        self.waits.gone(client);
        for id in self.waiting.remove(&client).unwrap_or_default() {
            self.history.gone(id);
        }
    }
}
