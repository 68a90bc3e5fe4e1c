//! RING REMOVE refuses a node that runs. A node that has just stopped seems to run until its
//! heartbeats are missed. So the command waits that long, and a script needs no pause before it.

use alloc::collections::BTreeMap;

use crate::command::{CommandId, named_node};
use crate::context::Context;
use crate::engine::clients::admit::{Offered, Verdict, wait_if};
use crate::ids::NodeId;
use crate::resp::Args;
use crate::time::{Instant, Span};

/// The command.
pub(in crate::engine::clients) const REMOVE: CommandId = CommandId::named("ring|remove");
/// How many election timeouts a command waits. One is enough in a small cluster. In a large one,
/// this engine first has to contact the node.
const TIMEOUTS: u64 = 4;

/// The commands that wait.
#[derive(Debug, Default)]
pub(super) struct Removals {
    /// By node: when its removal is refused.
    until: BTreeMap<NodeId, Instant>,
}

impl Removals {
    /// RING REMOVE waits while its node may have just stopped.
    #[inline(always)]
    pub(super) fn check(&mut self, command: &Offered<'_>, context: &mut Context<'_>) -> Verdict {
        wait_if(command.spec.id == REMOVE && self.holds(command.args, context))
    }

    #[cold]
    fn holds(&mut self, args: &Args<'_>, context: &mut Context<'_>) -> bool {
        let may_have_stopped =
            |node: &NodeId| *node != context.config.node && context.seems_alive(*node);
        let node = named_node(args).filter(may_have_stopped);
        let Some(node) = node else { return false };
        context.need(node);
        let now = context.now.mono;
        let wait = Span(TIMEOUTS * context.config.timing.election_timeout.0);
        // The clients of the other entries have their reply, or are gone.
        self.until.retain(|_, until| now.since(*until) < wait);
        let holds = now < *self.until.entry(node).or_insert(now.plus(wait));
        if !holds {
            self.until.remove(&node);
        }
        holds
    }
}
