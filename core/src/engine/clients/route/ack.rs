//! Writes with another acknowledgement level than `majority`. See [`Ack`].
//!
//! A write of level `all` runs as usual. An empty reply stands before its own, and holds that back
//! until the leaders have counted all voters, as for WAIT. If a voter fails meanwhile, the write
//! is applied all the same, and the client gets `PARTIAL`.

use alloc::collections::BTreeSet;

use crate::command::{self, Scope};
use crate::context::{Context, always_replies_ok};
use crate::engine::clients::parked::across;
use crate::engine::clients::parked::wait::silent_voter;
use crate::engine::clients::{Asked, Clients, multi};
use crate::engine::partitions::Partitions;
use crate::ids::PartitionId;
use crate::message::Manner;
use crate::ring::Ack;

impl Clients {
    /// Carries out such a write.
    #[cold]
    pub(in crate::engine::clients) fn start_at_level(
        &mut self,
        (level, gathers): (Ack, bool),
        mut asked: Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if level == Ack::Local && always_replies_ok(asked.spec, &asked.args) {
            asked.agreed.manner = Manner::Local;
            multi::client(asked.ticket, context).forget_open_writes();
        } else if level == Ack::All {
            let written = written_by(&asked, context);
            if let Some(node) = written.iter().find_map(|id| silent_voter(*id, context)) {
                return refuse(&asked, node.0, context);
            }
            contact_unknown_voters(&written, context);
            let before = asked.ticket;
            asked.ticket = context.sessions.step_back(before);
            self.parked.waits.await_all(before, &written, context);
        }
        self.start_in_turn(&asked, gathers, partitions, context);
    }
}

/// The gossip never tells of a node that died long before this one started.
fn contact_unknown_voters(written: &BTreeSet<PartitionId>, context: &mut Context<'_>) {
    for &node in written.iter().flat_map(|id| context.ring.row(*id).voters()) {
        if context.peers.is_unknown(node, context.now.mono) {
            context.need(node);
        }
    }
}

fn refuse(asked: &Asked<'_>, silent: u32, context: &mut Context<'_>) {
    let client = context.sessions.client_mut(asked.ticket.client).expect("it has just asked");
    client.connection.transaction.take_if(|_| asked.spec.scope == Scope::Exec);
    context.reply(asked.ticket, asked.proto, |reply| {
        reply.error_format(format_args!("NOREPLICAS node {silent} is not heard; nothing was done"));
    });
}

/// The partitions that a command writes.
fn written_by(asked: &Asked<'_>, context: &Context<'_>) -> BTreeSet<PartitionId> {
    let partitioning = context.partitioning;
    match asked.spec.scope {
        Scope::EveryWrite(_) => partitioning.each_partition().collect(),
        // Only its run tells the partition of a script without keys.
        _ if asked.spec.runs_script() && asked.spec.keys_in(&asked.args).next().is_none() => {
            partitioning.each_partition().collect()
        }
        Scope::Exec => {
            let client = context.sessions.client(asked.ticket.client);
            match client.and_then(|it| it.connection.transaction.as_ref()) {
                Some(own) if own.is_across => across::participants(&own.collected, context),
                own => own.and_then(|own| own.partition).into_iter().collect(),
            }
        }
        _ => {
            let keys = command::keys_of(asked.spec, &asked.args, asked.keyspace);
            keys.map(|key| partitioning.home_of(key)).collect()
        }
    }
}
