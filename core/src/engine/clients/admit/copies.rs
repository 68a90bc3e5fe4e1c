//! Refuses a large command whose copies would not fit into a node, even if it runs alone.
//!
//! The largest request is chosen so that a plain write always fits. Other commands have more
//! copies, so their largest size depends on the keys of the node.

use crate::budget::Budget;
use crate::context::Context;
use crate::ids::NodeId;
use crate::resp::Reply;

/// The way of a command. It decides how often one node may hold the command at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine::clients) enum Way {
    /// In the outbox, on a link, in the log, joined from its parts, and in the store. The next
    /// command waits in the input meanwhile.
    Plain,
    /// A transaction in one partition also stays with its client. An eventual write is also a
    /// draft and a record of its batch.
    Collected,
    /// A write that returns the old value also has a twin, and a reply that travels and is kept. A
    /// large key name is also in the deadlines, in the history of changes and in its removal.
    Echoed,
    /// The coordinator also has it in its queue, as a call, and in a draft.
    Across,
}

impl Way {
    fn copies(self) -> usize {
        match self {
            Self::Plain => 6,
            Self::Collected => 7,
            Self::Echoed | Self::Across => 10,
        }
    }

    /// The same at the only engine of a cluster. Neither the command nor its reply is on a link or
    /// arrives in parts there.
    fn copies_without_links(self) -> usize {
        match self {
            Self::Plain | Self::Collected => 5,
            Self::Echoed => 7,
            Self::Across => 8,
        }
    }
}

/// A script adds its heap, and the arguments of its call.
const SCRIPT_COPIES: usize = 2;

/// The memory that a command needs at a node.
#[derive(Clone, Copy, Debug)]
pub(in crate::engine::clients) struct Copies {
    pub(in crate::engine::clients) way: Way,
    pub(in crate::engine::clients) has_script: bool,
    pub(in crate::engine::clients) bytes: usize,
}

/// A node that lacks this memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine) struct TooLarge {
    node: NodeId,
    /// The size of the largest such command that would fit.
    max: usize,
}

impl Copies {
    /// The first of these nodes that lacks the memory.
    pub(in crate::engine::clients) fn exceed(
        self,
        mut nodes: impl Iterator<Item = NodeId>,
        context: &Context<'_>,
    ) -> Option<TooLarge> {
        let is_alone = context.config.engines == 1 && context.ring.nodes().nth(1).is_none();
        let on_way = if is_alone { self.way.copies_without_links() } else { self.way.copies() };
        let count = on_way + if self.has_script { SCRIPT_COPIES } else { 0 };
        nodes.find_map(|node| {
            let max = free_memory(node, context)? / count;
            (self.bytes > max).then_some(TooLarge { node, max })
        })
    }
}

impl TooLarge {
    /// Replies with the error.
    pub(in crate::engine::clients) fn put(self, reply: &mut Reply<'_>) {
        reply.error_format(format_args!(
            "OOM node {} has memory for such a command only up to {} KB: send less at once, delete \
             keys, or add memory",
            self.node.0,
            self.max >> 10
        ));
    }
}

/// What a node has for the copies of a command, by its last report.
fn free_memory(node: NodeId, context: &Context<'_>) -> Option<usize> {
    let headroom = context.peers.headrooms.of(node)?;
    let mut process = context.accounts.budget().process()?;
    if node != context.config.node {
        // No report names the memory of a process. A higher `maxmemory` suggests a larger one.
        let keys = usize::try_from(headroom.memory).unwrap_or(usize::MAX);
        process = process.max(Budget::process_for_keys(keys));
    }
    Some(Budget::of_process(process as u64).beside_keys(headroom.used.memory as usize))
}
