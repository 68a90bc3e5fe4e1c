//! Asks a leader whether a long command has arrived: see [`Probes`].

use super::Outbox;
use crate::context::{Context, Probes, Unanswered};
use crate::ids::{Keyspace, NodeId, PartitionId, Term};
use crate::message::{Forward, Manner};
use crate::resp::Proto;

impl Outbox {
    /// Sends a probe to the receiver of the attempt, if one is due.
    pub(super) fn probe(
        &mut self,
        id: PartitionId,
        (node, term): (NodeId, Term),
        context: &mut Context<'_>,
    ) {
        if self.place == 0 || self.queue.flying() == 0 {
            return;
        }
        let oldest = self.queue.first();
        let bytes = self.queue.bytes();
        let sent = Unanswered { node, oldest, quiet_since: self.quiet_since, bytes };
        let Some(args) = self.probes.take_due(sent, context) else { return };
        let probe = Forward {
            partition: id,
            term,
            boot: context.boot,
            attempt: self.attempt,
            place: Probes::BEYOND,
            id: Probes::BEYOND,
            write: None,
            manner: Manner::Usual,
            proto: Proto::Resp2,
            keyspace: Keyspace(0),
            args: &args,
        };
        context.forward(node, probe, false);
    }
}
