//! The fault of late replies: a node leaves a partition and returns, and then the leader gets
//! duplicates of what the deleted replica had acknowledged.

use std::collections::BTreeMap;

use driftless_core::engine::{frames, kind_of_frame};
use driftless_core::{Event, PartitionId};

use crate::fault::Fault;
use crate::machines::Context;
use crate::machines::links::Message;
use crate::machines::rngs::Concern;
use crate::trace::{Kind, Party, tell};

/// How many messages are duplicated each time a node leaves a partition.
const MESSAGES: usize = 8;

/// Duplicates of the last replies of replicas that leave.
#[derive(Debug, Default)]
pub(crate) struct LateReplies {
    /// The replicas whose messages are still wanted, by node and partition.
    leaving: Vec<(usize, PartitionId)>,
    kept: BTreeMap<(usize, PartitionId), Vec<Message>>,
}

impl LateReplies {
    /// The ring takes a partition from a node. Its next replies may be duplicated.
    pub(crate) fn trigger_on_leaving(
        &mut self,
        node: usize,
        partition: PartitionId,
        context: &mut Context<'_>,
    ) {
        if context.machines.faulty
            && context.options.network.reordering
            && context.options.may(Fault::BreakMove)
        {
            self.leaving.push((node, partition));
        }
    }

    /// Keeps the replies in a message, if its sender leaves a partition.
    pub(crate) fn keep_replies(&mut self, message: &Message, context: &mut Context<'_>) {
        let sender = (message.from.into(), message.thread.into());
        let sends =
            |&(node, id): &(usize, PartitionId)| (node, context.machines.engine_of(id)) == sender;
        let Some(at) = self.leaving.iter().position(sends) else { return };
        let LateReplies { leaving, kept } = self;
        let replies = frames(&message.bytes).filter(|it| kind_of_frame(it) == "AppendReply");
        let messages = kept.entry(leaving[at]).or_default();
        messages.push(message.with_bytes(replies.flatten().copied().collect()));
        if messages.len() >= MESSAGES {
            leaving.remove(at);
        }
    }

    /// Delivers the duplicates once the new replica of that node hears from a leader.
    pub(super) fn trigger_on_return(
        &mut self,
        node: usize,
        event: &Event,
        context: &mut Context<'_>,
    ) {
        let Event::Following { partition, .. } = *event else { return };
        if !context.machines.faulty
            || context.machines.view(node, partition).is_none_or(|view| !view.damaged)
        {
            return;
        }
        let Some(messages) = self.kept.remove(&(node, partition)) else { return };
        context.counts.faults += 1;
        tell!(context, Party::node(node), Kind::Harm, "has its old replies delivered again");
        let round_trip = 2 * (context.options.network.latency + context.options.network.spread);
        for message in messages.into_iter().filter(|message| !message.bytes.is_empty()) {
            let link = Concern::Link(node, message.to.into());
            let at =
                context.machines.now + 1 + context.machines.streams.of(link).up_to(2 * round_trip);
            context.machines.plan_delivery(at, message);
        }
    }
}
