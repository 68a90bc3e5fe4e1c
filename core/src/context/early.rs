//! The reply to a write of level `local`. It names the entry of the write, so that the engine of
//! the client can learn whether that was committed.

use crate::context::{Context, Origin};
use crate::ids::{Index, PartitionId, Term};
use crate::message::{self, Answer, Fate, Finding, Message, QueryReply};

impl Context<'_> {
    /// Answers a write with OK, although its entry is not committed yet.
    pub(crate) fn answer_early(
        &mut self,
        partition: PartitionId,
        origin: Origin,
        (term, index): (Term, Index),
    ) {
        let (engine, ticket) = match origin {
            Origin::None => return,
            Origin::Client(ticket) => (self.config.engine, ticket),
            Origin::Engine(engine, ticket) => (engine, ticket),
            Origin::Peer { node, life, attempt, id } => {
                let fate = Fate::Early;
                let leader = None;
                let bytes = &index.0.to_le_bytes();
                let answer = Answer { partition, life, attempt, id, fate, term, leader, bytes };
                return message::send(&mut self.out.sends, node.0, &Message::Answer(answer));
            }
        };
        let life = self.life;
        let finding = Finding::Early { ticket, term, index };
        self.answer_query(self.config.node, &QueryReply { partition, engine, life, finding });
        self.answer_bytes(partition, origin, b"+OK\r\n");
    }
}
