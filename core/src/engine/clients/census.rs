//! The keys of partitions that this node does not hold. INFO needs them at the port that looks like
//! one Redis.
//!
//! The engine asks for them with DBSIZE, and holds INFO back meanwhile. INFO must also work in an
//! outage. So it waits only briefly, and a silent partition counts with its last answer.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::command::connection::{Facts, shows_keyspace};
use crate::command::{self, CommandId, Spec, parse_integer};
use crate::context::Context;
use crate::engine::clients::router::{Router, partitioning_for};
use crate::engine::clients::{Asked, Clients};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, KEYSPACES, Keyspace, PartitionId};
use crate::message::{Agreed, Ticket};
use crate::resp::{Args, ArgsBuffer, Proto};
use crate::ring::Ack;
use crate::session::ENGINE;
use crate::time::{Instant, Span};

const INFO: CommandId = CommandId::named("info");

/// Marks the tickets of its questions.
pub(super) const SENDER: u32 = u32::MAX - 1;

/// The longest time that INFO waits for one round of questions.
const PATIENCE: Span = Span::millis(200);

/// The keys of one keyspace in one partition.
type Part = (PartitionId, Keyspace);

/// What an engine knows of the keys elsewhere.
#[derive(Debug, Default)]
pub(in crate::engine) struct Census {
    keys: BTreeMap<Part, u64>,
    /// The parts that were asked and have not answered, perhaps since an earlier round.
    open: BTreeSet<Part>,
    /// When the present round ends, and the clients that wait for it.
    round: Option<(Instant, BTreeSet<ClientId>)>,
    /// The clients whose round is over.
    served: BTreeSet<ClientId>,
}

impl Clients {
    /// Whether a command has to wait until the keys elsewhere are counted.
    #[inline]
    pub(super) fn awaits_census(
        &mut self,
        client: ClientId,
        spec: &Spec,
        args: &Args<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> bool {
        spec.id == INFO && self.census.holds((client, args), &self.router, partitions, context)
    }
}

impl Census {
    /// Whether the INFO of a client has to wait. Begins a round if none is under way.
    #[cold]
    fn holds(
        &mut self,
        (client, args): (ClientId, &Args<'_>),
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> bool {
        let connection = context.sessions.client(client).map(|it| &it.connection);
        if !shows_keyspace(args) || connection.is_none_or(|it| it.in_cluster_mode) {
            return false;
        }
        self.end_round(context.now.mono);
        let parts = elsewhere(context);
        if self.served.remove(&client) || parts.is_empty() {
            return false;
        }
        if self.round.is_none() {
            self.keys.retain(|part, _| parts.contains(part));
            for part in parts.into_iter().filter(|part| self.open.insert(*part)) {
                ask(part, router, partitions, context);
            }
        }
        let until = context.now.mono.plus(PATIENCE);
        self.round.get_or_insert_with(|| (until, BTreeSet::new())).1.insert(client);
        true
    }

    /// Takes the answer to a question.
    pub(super) fn take_answer(&mut self, ticket: Ticket, answer: &[u8]) {
        let part = (PartitionId((ticket.sequence >> 8) as u32), Keyspace(ticket.sequence as u8));
        self.open.remove(&part);
        let keys = answer.strip_prefix(b":").and_then(|rest| parse_integer(rest.trim_ascii_end()));
        self.keys.extend(keys.map(|keys| (part, keys.unsigned_abs())));
    }

    /// Ends the round if all parts have answered, or its time is over.
    pub(in crate::engine) fn end_round(&mut self, now: Instant) {
        let over = self.round.take_if(|(until, _)| self.open.is_empty() || *until <= now);
        self.served.extend(over.into_iter().flat_map(|(_, clients)| clients));
    }

    /// When the round needs a turn.
    pub(in crate::engine) fn wake(&self, now: Instant) -> Option<Instant> {
        self.round.as_ref().map(|(until, _)| if self.open.is_empty() { now } else { *until })
    }

    /// A client has disconnected.
    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.served.remove(&client);
    }

    /// Adds the keys elsewhere to those here.
    pub(super) fn add_to(&self, facts: &mut Facts<'_>, context: &Context<'_>) {
        for part @ (_, keyspace) in elsewhere(context) {
            facts.keyspaces[usize::from(keyspace.0)].keys += self.keys.get(&part).unwrap_or(&0);
        }
    }
}

/// Whether the replica of this node stands for a partition, so that no other node is asked.
pub(super) fn is_here(id: PartitionId, context: &Context<'_>) -> bool {
    context.ring.row(id).voters().contains(&context.config.node)
}

fn level_of(keyspace: Keyspace, context: &Context<'_>) -> Option<Ack> {
    context.ring.eventual_keyspaces().has(keyspace).then_some(Ack::Local)
}

/// The parts that only other nodes hold.
fn elsewhere(context: &Context<'_>) -> BTreeSet<Part> {
    let mut parts = BTreeSet::new();
    for keyspace in (0..KEYSPACES).map(Keyspace) {
        let partitioning = partitioning_for(level_of(keyspace, context), context);
        let whole = partitioning.whole(keyspace);
        let ids = partitioning.each_partition().filter(|id| whole.is_none_or(|only| only == *id));
        parts.extend(ids.filter(|id| !is_here(*id, context)).map(|id| (id, keyspace)));
    }
    parts
}

fn ask(
    (id, keyspace): Part,
    router: &Router,
    partitions: &mut Partitions,
    context: &mut Context<'_>,
) {
    let (mut buffer, mut bytes) = (ArgsBuffer::default(), Vec::new());
    let args = buffer.compose(&mut bytes, &[b"DBSIZE"]);
    let Ok(spec) = command::resolve(&args) else { unreachable!("it is a command") };
    let sequence = u64::from(id.0) << 8 | u64::from(keyspace.0);
    let ticket = Ticket { client: ENGINE, generation: SENDER, sequence, part: 0 };
    let agreed = Agreed { eventual: level_of(keyspace, context), ..Agreed::default() };
    let asked = Asked { spec, args, ticket, keyspace, proto: Proto::Resp2, agreed, home: None };
    router.ask(id, &asked, 0, &args, partitions, context);
}
