//! Sends commands to the new partitions that were on their way to the old ones at the switch.
//!
//! **Invariant: a client with such commands sends no other until they are answered.**

use alloc::collections::BTreeSet;

use crate::command::{self, Scope};
use crate::context::{Context, Origin, Request};
use crate::engine::clients::router::{Router, partition_of};
use crate::engine::clients::{Asked, WATCH};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, PartitionId};
use crate::message::{self, Agreed, Handoff, Message};
use crate::placement::Partitioning;
use crate::resp::ArgsBuffer;
use crate::session::{ENGINE, Sessions};

/// The clients that had open commands at the last switch.
#[derive(Debug, Default)]
pub(in crate::engine) struct Rerouting(BTreeSet<ClientId>);

impl Rerouting {
    /// The ring has replaced the partitions. A blocking command waits for earlier ones by itself.
    pub(super) fn begin(&mut self, sessions: &Sessions) {
        let open = sessions.iter().filter(|(_, it)| it.unanswered() > 0 && !it.connection.blocked);
        self.0 = open.map(|(id, _)| id).collect();
    }

    /// Whether the next command of a client has to wait.
    #[inline]
    pub(in crate::engine) fn holds(&mut self, client: ClientId, sessions: &Sessions) -> bool {
        if self.0.is_empty() || !self.0.contains(&client) {
            return false;
        }
        let waits = sessions.client(client).is_some_and(|it| it.unanswered() > 0);
        if !waits {
            self.0.remove(&client);
        }
        waits
    }

    pub(in crate::engine) fn client_gone(&mut self, client: ClientId) {
        self.0.remove(&client);
    }
}

/// Sends the commands on that are known to have had no effect.
#[cold]
pub(super) fn go_on(router: &Router, partitions: &mut Partitions, context: &mut Context<'_>) {
    let (mut buffer, agreed) = (ArgsBuffer::default(), Agreed::default());
    for (partition, stored) in partitions.stranded.go_on(context) {
        let request @ Request { origin, spec, args, keyspace, proto, .. } =
            stored.request(&mut buffer);
        match (origin, new_home(&request, context.partitioning)) {
            (Origin::Client(ticket), Some(home)) => {
                let asked = Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
                router.ask(home, &asked, ticket.part, &args, partitions, context);
            }
            (Origin::Engine(to, ticket), Some(_)) => {
                let args = &stored.args;
                let handoff = Handoff { partition, ticket, proto, keyspace, agreed, args };
                message::send(&mut context.out.handoffs, to.0.into(), &Message::Handoff(handoff));
            }
            _ => context.answer(partition, origin, proto, |reply| reply.error(command::SEALED)),
        }
    }
}

/// The partition that runs a command of a client now. `None` if its keys lie in several, or if it
/// was made for the old one, as scripts and transactions are.
fn new_home(request: &Request<'_>, partitioning: &Partitioning) -> Option<PartitionId> {
    let Request { origin, spec, ref args, keyspace, .. } = *request;
    match spec.scope {
        _ if origin.ticket()?.client == ENGINE || spec.runs_script() || spec.id == WATCH => None,
        Scope::Publish => Some(partitioning.partition_of(args.at(1))),
        Scope::Read | Scope::Write | Scope::SplitRead(_) | Scope::SplitWrite(_) => {
            partition_of(spec, args, keyspace, partitioning).ok()?
        }
        _ => None,
    }
}
