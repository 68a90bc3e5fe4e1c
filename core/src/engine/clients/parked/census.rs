//! The keys of partitions that this node does not hold. INFO needs them at the port that looks like
//! one Redis. In cluster mode, it needs those of the eventual partitions that this node stands for.
//!
//! The engine asks their partitions, and parks INFO meanwhile. INFO must also work in an
//! outage. So it waits only briefly, and a silent partition counts with its last reply.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::command::connection::{Facts, shows_keyspace};
use crate::command::{CommandId, KEY_COUNTS, KeyCounts};
use crate::context::Context;
use crate::engine::clients::route::router::{Router, partitioning_for};
use crate::engine::clients::{Asked, StoredCommand};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, KEYSPACES, Keyspace, PartitionId};
use crate::message::{Agreed, Ticket};
use crate::resp::ArgsBuffer;
use crate::ring::Ack;
use crate::session::{Parked, Sender};
use crate::time::{Instant, Span};

const INFO: CommandId = CommandId::named("info");

/// The longest time that INFO waits for one round of questions.
const TIMEOUT: Span = Span::millis(200);

/// The keys of one keyspace in one partition.
type Part = (PartitionId, Keyspace);

/// What an engine knows of the keys elsewhere.
#[derive(Debug, Default)]
pub(in crate::engine) struct Census {
    keys: BTreeMap<Part, KeyCounts>,
    /// The parts that were asked and have not answered, perhaps since an earlier round.
    open: BTreeSet<Part>,
    /// When the present round ends.
    until: Option<Instant>,
    /// The commands that wait for that.
    waiting: BTreeMap<ClientId, StoredCommand>,
}

/// Whether a command shows the number of keys, and other nodes hold some of them.
#[inline]
pub(in crate::engine::clients) fn is_needed(
    asked: &Asked<'_>,
    router: &Router,
    context: &Context<'_>,
) -> bool {
    asked.spec.id == INFO
        && shows_keyspace(&asked.args)
        && context
            .sessions
            .client(asked.ticket.client)
            .is_some_and(|it| !shown(it.connection.in_cluster_mode, router, context).is_empty())
}

impl Census {
    /// Parks an INFO until the end of a round. Begins one if none is under way.
    #[cold]
    pub(in crate::engine::clients) fn begin(
        &mut self,
        asked: &Asked<'_>,
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        context.sessions.park(asked.ticket, Parked::Census);
        self.waiting.insert(asked.ticket.client, StoredCommand::new(asked));
        if self.until.is_none() {
            self.until = Some(context.now.mono.plus(TIMEOUT));
            let parts = elsewhere(context);
            self.keys.retain(|part, _| parts.contains(part));
            for part in parts.into_iter().filter(|part| self.open.insert(*part)) {
                ask(part, router, partitions, context);
            }
        }
    }

    /// Ends the round if all parts have answered, or its time is over. Returns its commands.
    #[inline]
    pub(in crate::engine::clients) fn end_round(
        &mut self,
        context: &mut Context<'_>,
    ) -> Option<Vec<StoredCommand>> {
        let now = context.now.mono;
        self.until.take_if(|until| self.open.is_empty() || *until <= now)?;
        for command in self.waiting.values() {
            context.sessions.resume(command.ticket, Parked::Census);
            context.sessions.begin_now(command.ticket, now);
        }
        Some(core::mem::take(&mut self.waiting).into_values().collect())
    }

    /// The bytes of the parked commands.
    pub(super) fn memory(&self) -> usize {
        self.waiting.values().map(StoredCommand::memory).sum()
    }

    /// Takes the reply to a question.
    pub(in crate::engine::clients) fn take_reply(&mut self, ticket: Ticket, reply: &[u8]) {
        let part = (PartitionId((ticket.sequence >> 8) as u32), Keyspace(ticket.sequence as u8));
        self.open.remove(&part);
        self.keys.extend(KeyCounts::take(reply).map(|counts| (part, counts)));
    }

    /// When the round needs a turn even if nothing arrives.
    pub(in crate::engine) fn wake(&self) -> Option<Instant> {
        self.until
    }

    /// A client has disconnected.
    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.waiting.remove(&client);
    }

    /// Adds the keys elsewhere to those here.
    pub(in crate::engine::clients) fn add_to(
        &self,
        facts: &mut Facts<'_>,
        router: &Router,
        context: &Context<'_>,
    ) {
        for part @ (_, keyspace) in shown(facts.in_cluster_mode, router, context) {
            let counts = self.keys.get(&part).copied().unwrap_or_default();
            let total = &mut facts.keyspaces[usize::from(keyspace.0)];
            total.keys += counts.keys;
            total.expiring += counts.expiring;
        }
    }
}

/// Whether the replica of this node stands for a partition, so that no other node is asked.
pub(in crate::engine::clients) fn is_here(id: PartitionId, context: &Context<'_>) -> bool {
    context.ring.row(id).voters().contains(&context.config.node)
}

fn level_of(keyspace: Keyspace, context: &Context<'_>) -> Option<Ack> {
    context.ring.eventual_keyspaces().has(keyspace).then_some(Ack::Local)
}

/// The parts elsewhere that INFO shows. A client in cluster mode adds up the figures of all nodes.
fn shown(in_cluster_mode: bool, router: &Router, context: &Context<'_>) -> BTreeSet<Part> {
    let mut parts = elsewhere(context);
    if in_cluster_mode {
        parts.retain(|(id, _)| context.ring.is_eventual(*id) && router.leads_here(*id, context));
    }
    parts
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
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let spec = &KEY_COUNTS;
    let args = buffer.compose(&mut bytes, &[spec.name.as_bytes()]);
    let ticket = Sender::Census.ticket(u64::from(id.0) << 8 | u64::from(keyspace.0));
    let agreed = Agreed { eventual: level_of(keyspace, context), ..Agreed::default() };
    let asked = Asked { keyspace, agreed, ..Asked::internal(ticket, args) };
    router.ask(id, &asked, 0, &args, partitions, context);
}
