//! Drives the scans of KEYRANGE. In each round, a few partitions take one step.
//!
//! A step is an ordinary read, and its cursor is valid at every replica. So partitions keep no
//! state, no write waits for a query, and a query survives a failover.
//!
//! **Invariant: a turn begins at most one round, whose steps share one `Limits::steps`.**
//!
//! **Invariant: all steps of a page come from one partitioning.** A query rests while a resharding
//! switches, and then begins again.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use crate::command::{KEYRANGE_STEP, Merge, RangeQuery, each_reply};
use crate::context::Context;
use crate::engine::clients::Asked;
use crate::engine::clients::route::router::{Router, partitioning_for, refuses_copies};
use crate::engine::partitions::Partitions;
use crate::engine::reshard::Resharding;
use crate::ids::{ClientId, Keyspace, PartitionId};
use crate::message::{Agreed, Ticket};
use crate::placement::Partitioning;
use crate::resp::{ArgsBuffer, Proto, Reply};
use crate::session::Parked;

/// The most partitions in a round. Each may reply with a whole page.
const WIDTH: usize = 16;
/// Names and errors look the same in both versions of the protocol.
const PROTO: Proto = Proto::Resp2;

/// The open range queries of one engine's clients.
#[derive(Debug, Default)]
pub(in crate::engine) struct Ranges {
    open: BTreeMap<ClientId, Scan>,
    /// Those whose next round can begin. They take turns.
    ready: VecDeque<ClientId>,
}

#[derive(Debug)]
struct Scan {
    ticket: Ticket,
    keyspace: Keyspace,
    agreed: Agreed,
    query: RangeQuery,
    /// The partitioning of the cursors; `None` before the first round.
    partitioning: Option<Partitioning>,
    /// One for each partition that has keys left to visit.
    cursors: VecDeque<Cursor>,
    /// The number of first cursors whose steps are on their way, and its limit.
    in_flight: usize,
    width: usize,
}

#[derive(Clone, Copy, Debug)]
struct Cursor {
    partition: PartitionId,
    place: u64,
}

impl Ranges {
    /// Parks a query. It begins after the earlier replies of its client.
    pub(in crate::engine::clients) fn begin(
        &mut self,
        asked: &Asked<'_>,
        context: &mut Context<'_>,
    ) {
        let Asked { ticket, keyspace, agreed, .. } = *asked;
        if refuses_copies(asked, WIDTH, context) {
            return;
        }
        let query = match RangeQuery::parse(&asked.args) {
            Ok(query) => query,
            Err(text) => return context.reply(ticket, PROTO, |reply| reply.error(text)),
        };
        if agreed.eventual.is_some() {
            context.sessions.note_eventual(ticket);
        }
        // With names in order, a partition needs only one step if that may visit a whole page.
        let pages = context.config.limits.steps / query.limit();
        let width = if context.config.ordered_keyspaces.has(keyspace) {
            pages.clamp(1, WIDTH)
        } else {
            WIDTH
        };
        context.sessions.headroom.take(query.memory());
        context.sessions.park(ticket, Parked::Range);
        let scan = Scan {
            ticket,
            keyspace,
            agreed,
            query,
            partitioning: None,
            cursors: VecDeque::new(),
            in_flight: 0,
            width,
        };
        self.open.insert(ticket.client, scan);
    }

    /// The next round of a client can begin.
    pub(super) fn start(&mut self, client: ClientId) {
        self.ready.push_back(client);
    }

    /// Begins the round of this turn.
    #[inline]
    pub(in crate::engine) fn go_on(
        &mut self,
        router: &Router,
        resharding: &Resharding,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let may_run = |client: &ClientId| {
            self.open[client].agreed.eventual.is_some() || !resharding.is_paused(context.now.mono)
        };
        let Some(at) = self.ready.iter().position(may_run) else { return };
        let scan = self.ready.remove(at).and_then(|client| self.open.get_mut(&client));
        scan.expect("it was just seen").ask(router, partitions, context);
        context.sessions.urgent |= !self.ready.is_empty();
    }

    /// Takes the replies to a round.
    pub(super) fn take(&mut self, client: ClientId, replies: &[u8], context: &mut Context<'_>) {
        let scan = self.open.get_mut(&client).expect("it was parked here");
        if let Some(reply) = scan.take(replies, context) {
            context.reply_bytes(scan.ticket, &reply);
            self.open.remove(&client);
        } else {
            context.sessions.park(scan.ticket, Parked::Range);
        }
    }

    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.open.remove(&client);
        self.ready.retain(|other| *other != client);
    }

    /// The number of queries in consensus keyspaces that have no step on its way.
    pub(in crate::engine) fn resting(&self) -> usize {
        self.open.values().filter(|it| it.in_flight == 0 && it.agreed.eventual.is_none()).count()
    }

    pub(super) fn memory(&self) -> usize {
        let memory = |it: &Scan| it.query.memory() + it.cursors.capacity() * size_of::<Cursor>();
        self.open.values().map(memory).sum()
    }
}

impl Scan {
    /// Sends the steps of the next round.
    fn ask(&mut self, router: &Router, partitions: &mut Partitions, context: &mut Context<'_>) {
        assert_eq!(self.in_flight, 0, "a round begins after the last one has ended");
        if !self.is_current(context) {
            self.restart(partitioning_for(self.agreed.eventual, context));
        }
        let Self { ticket, keyspace, agreed, .. } = *self;
        let limits = &context.config.limits;
        self.in_flight = self.cursors.len().min(self.width);
        let count = limits.steps.div_ceil(self.in_flight);
        let gather =
            context.sessions.split(ticket, Merge::Concat, PROTO, self.in_flight, Vec::new());
        gather.expect("its client is connected").keep_apart(limits.result_bytes);
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        for (part, cursor) in self.cursors.range(..self.in_flight).enumerate() {
            let args = self.query.step(cursor.place, count, &mut buffer, &mut bytes);
            let spec = &KEYRANGE_STEP;
            let asked = Asked { spec, args, ticket, keyspace, proto: PROTO, agreed, home: None };
            router.ask(cursor.partition, &asked, part as u16, &args, partitions, context);
        }
    }

    /// Whether its cursors belong to the partitions that serve now.
    fn is_current(&self, context: &Context<'_>) -> bool {
        self.partitioning.as_ref() == Some(partitioning_for(self.agreed.eventual, context))
    }

    fn restart(&mut self, partitioning: &Partitioning) {
        let whole = partitioning.whole(self.keyspace);
        let ids = partitioning.each_partition().filter(|id| whole.is_none_or(|it| it == *id));
        self.cursors = ids.map(|partition| Cursor { partition, place: 0 }).collect();
        self.partitioning = Some(*partitioning);
        self.query.clear();
    }

    /// Takes the replies to a round, back to back. Returns its own reply if they end the query.
    fn take(&mut self, replies: &[u8], context: &Context<'_>) -> Option<Vec<u8>> {
        let asked = core::mem::take(&mut self.in_flight);
        assert!(asked > 0, "only a round has replies");
        if !self.is_current(context) {
            return None;
        }
        let replies: Vec<&[u8]> = each_reply(replies).collect();
        if replies.len() < asked {
            // One error stands for replies that were too large together. The page may still fit.
            self.width = 1;
            return None;
        }
        for reply in replies {
            if reply.starts_with(b"-") {
                return Some(reply.to_vec());
            }
            let cursor = self.cursors.pop_front().expect("each step has a cursor");
            let next = self.query.take_step(reply).expect("a step replies with a cursor and names");
            self.cursors.extend(next.map(|place| Cursor { place, ..cursor }));
        }
        // A page that is too large ends the query, and becomes an error.
        let max = context.config.limits.result_bytes;
        (self.cursors.is_empty() || self.query.page_bytes() > max).then(|| {
            let mut bytes = Vec::new();
            Reply::new(&mut bytes, PROTO).within(max).bounded(|reply| self.query.put(reply));
            bytes
        })
    }
}
