//! Anti-entropy: members compare their whole views. First they compare a digest. If it differs, one
//! sends a summary in pages, and both exchange the updates that differ.
//!
//! So a node joins, and updates that gossip missed still spread. Dead members are included now and
//! then, so that the sides of a healed network partition merge.

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Swim;
use super::config::ClusterOutputs;
use super::member::Precedence;
use super::message::{LINES_MAX, Line, Message, Writer};
use crate::event::Liveness;
use crate::ids::NodeId;

impl Swim {
    /// Compares views with the next live member and a random dead one. All live ones have their
    /// turn, so a node that reaches only one of them soon hears of the others.
    pub(super) fn compare_due(&mut self, out: &mut ClusterOutputs) {
        if self.compare_at.is_none_or(|at| at > self.now) {
            return;
        }
        let every = self.config.timing.digest_every;
        self.compare_at = Some(self.now.plus(every));
        let own = self.config.node;
        let live = self.next_live_partner();
        let dead = self.view.pick(&mut self.peers, 1, |member| member.liveness == Liveness::Dead);
        for node in live.into_iter().chain(dead) {
            let member = self.view.member(node).expect("picked nodes are members");
            let to = member.address;
            let liveness = member.liveness;
            // A member that counts as suspect or dead learns so, and can refute it.
            let subject = if liveness == Liveness::Alive { own } else { node };
            self.send(to, Some(subject), &Message::Digest { digest: self.view.digest() }, out);
        }
    }

    /// The live member whose turn it is to compare views.
    fn next_live_partner(&mut self) -> Option<NodeId> {
        let own = self.config.node;
        let others = self.view.members().filter(|member| member.is_live() && member.node != own);
        let others: Vec<NodeId> = others.map(|member| member.node).collect();
        // Each node counts from its own place, so that nodes which began together choose apart.
        let next = others.partition_point(|node| *node < own) + self.comparisons;
        self.comparisons += 1;
        next.checked_rem(others.len()).map(|at| others[at])
    }

    /// Contacts the seeds that have not answered yet.
    pub(super) fn join_due(&mut self, out: &mut ClusterOutputs) {
        let every = self.config.timing.join_every;
        for to in self.seeds.due(self.now, &self.view, every, &mut self.peers) {
            let message = Message::Digest { digest: self.view.digest() };
            self.send(to, Some(self.config.node), &message, out);
        }
    }

    /// Answers a digest that differs from this view's with a summary of the view, in pages.
    pub(super) fn on_digest(
        &mut self,
        from: SocketAddr,
        subject: Option<NodeId>,
        digest: u64,
        out: &mut ClusterOutputs,
    ) {
        if digest == self.view.digest() {
            return;
        }
        let mut first = NodeId(0);
        loop {
            let lines = self.view.lines(first, LINES_MAX);
            // The pages cover all ids without a gap, so the receiver sees which members are absent.
            let full = lines.len() == LINES_MAX;
            let end = lines.last().filter(|_| full).map_or(u32::MAX, |line| line.node.0);
            self.send(from, subject, &Message::Summary { first, last: NodeId(end), lines }, out);
            match end.checked_add(1) {
                Some(next) => first = NodeId(next),
                None => return,
            }
        }
    }

    /// Compares a page of a summary with the members from `first` to `last` here. Requests the
    /// updates in which the sender is ahead, and sends those in which it is behind.
    pub(super) fn on_summary(
        &mut self,
        from: SocketAddr,
        first: NodeId,
        last: NodeId,
        lines: &[Line],
        out: &mut ClusterOutputs,
    ) {
        let theirs = |line: &Line| Precedence {
            incarnation: line.incarnation,
            liveness: line.liveness,
            tag: line.tag,
        };
        let mut wanted = Vec::new();
        for line in lines {
            if self.view.precedence(line.node).is_none_or(|held| theirs(line).overrides(held)) {
                wanted.push(line.node);
            }
        }
        let mut missing = Vec::new();
        for (node, held) in self.view.between(first, last) {
            let line = lines.binary_search_by_key(&node, |line| line.node);
            if line.map_or(true, |at| held.overrides(theirs(&lines[at]))) {
                missing.push(node);
            }
        }
        if !wanted.is_empty() {
            self.send(from, None, &Message::Request { nodes: wanted }, out);
        }
        self.send_updates(from, &missing, out);
    }

    /// Sends updates in as many datagrams as necessary.
    pub(super) fn send_updates(
        &mut self,
        to: SocketAddr,
        nodes: &[NodeId],
        out: &mut ClusterOutputs,
    ) {
        let header = self.header();
        let updates = nodes.iter().filter_map(|&node| self.view.update(node, self.now));
        let mut updates = updates.peekable();
        while updates.peek().is_some() {
            let mut writer = Writer::begin(&mut out.bytes, header, &Message::Updates);
            let mut packed = 0;
            while updates.next_if(|update| writer.update(&mut out.bytes, update)).is_some() {
                packed += 1;
            }
            assert!(packed > 0, "a single update always fits");
            let start = writer.finish(&mut out.bytes);
            out.datagrams.push((to, start as u32..out.bytes.len() as u32));
        }
    }
}
