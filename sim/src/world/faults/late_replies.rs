//! The fault of late replies: a node leaves a partition and returns, and then the leader gets
//! duplicates of what the deleted replica had acknowledged.

use std::collections::BTreeMap;

use driftless_core::engine::{frames, kind_of_frame};
use driftless_core::{Event, PartitionId};

use crate::fault::Fault;
use crate::trace::{Kind, Party};
use crate::world::World;
use crate::world::chances::Concern;
use crate::world::links::Message;

/// How many messages are duplicated each time a node leaves a partition.
const MESSAGES: usize = 8;

/// Duplicates of the last replies of replicas that leave.
#[derive(Debug, Default)]
pub(in crate::world) struct LateReplies {
    /// The replicas whose messages are still wanted, by node and partition.
    leaving: Vec<(usize, PartitionId)>,
    kept: BTreeMap<(usize, PartitionId), Vec<Message>>,
}

impl World {
    /// The ring takes a partition from a node. Its next replies may be duplicated.
    pub(in crate::world) fn trigger_on_leaving(&mut self, node: usize, partition: PartitionId) {
        if self.faulty && self.options.network.reordering && self.options.may(Fault::BreakMove) {
            self.late_replies.leaving.push((node, partition));
        }
    }

    /// Keeps the replies in a message, if its sender leaves a partition.
    pub(in crate::world) fn keep_replies(&mut self, message: &Message) {
        let sender = (message.from.into(), message.thread.into());
        let sends = |&(node, id): &(usize, PartitionId)| (node, self.engine_of(id)) == sender;
        let Some(at) = self.late_replies.leaving.iter().position(sends) else { return };
        let LateReplies { leaving, kept } = &mut self.late_replies;
        let replies = frames(&message.bytes).filter(|it| kind_of_frame(it) == "AppendReply");
        let messages = kept.entry(leaving[at]).or_default();
        messages.push(message.with_bytes(replies.flatten().copied().collect()));
        if messages.len() >= MESSAGES {
            leaving.remove(at);
        }
    }

    /// Delivers the duplicates once the new replica of that node hears from a leader.
    pub(super) fn trigger_on_return(&mut self, node: usize, event: &Event) {
        let Event::Following { partition, .. } = *event else { return };
        if !self.faulty || self.view(node, partition).is_none_or(|view| !view.damaged) {
            return;
        }
        let Some(messages) = self.late_replies.kept.remove(&(node, partition)) else { return };
        self.counts.faults += 1;
        self.trace.tell(
            self.now,
            Party::node(node),
            Kind::Harm,
            format_args!("has its old replies delivered again"),
        );
        let round_trip = 2 * (self.options.network.latency + self.options.network.spread);
        for message in messages.into_iter().filter(|message| !message.bytes.is_empty()) {
            let link = Concern::Link(node, message.to.into());
            let at = self.now + 1 + self.streams.of(link).up_to(2 * round_trip);
            self.plan_delivery(at, message);
        }
    }
}
