//! The reply to a write of level `local`. It names the entry of the write, so that the engine of
//! the client can learn whether that was committed.

use crate::context::{Context, Origin};
use crate::ids::{Index, PartitionId, Term};
use crate::message::{self, Fate, Finding, ForwardReply, Message, QueryReply};

impl Context<'_> {
    /// Answers a write with OK, although its entry is not committed yet.
    pub(crate) fn reply_early(
        &mut self,
        partition: PartitionId,
        origin: Origin,
        (term, index): (Term, Index),
    ) {
        let (engine, ticket) = match origin {
            Origin::None => return,
            Origin::Client(ticket) => (self.config.engine, ticket),
            Origin::Engine(engine, ticket) => (engine, ticket),
            Origin::Peer { node, boot, attempt, id } => {
                let fate = Fate::Early;
                let leader = None;
                let bytes = &index.0.to_le_bytes();
                let reply =
                    ForwardReply { partition, boot, attempt, id, fate, term, leader, bytes };
                return message::send(&mut self.out.sends, node.0, &Message::ForwardReply(reply));
            }
        };
        let boot = self.boot;
        let finding = Finding::Early { ticket, term, index };
        self.reply_to_query(self.config.node, &QueryReply { partition, engine, boot, finding });
        self.reply_bytes_to(partition, origin, b"+OK\r\n");
    }
}
