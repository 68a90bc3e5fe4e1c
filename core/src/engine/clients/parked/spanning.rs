//! Runs the commands whose keys lie in several eventual partitions, stage by stage. Replicas get
//! only ordinary commands, so no majority and no coordinator is needed.
//!
//! **Invariant: later commands of the client wait for the last stage**, also within a transaction.
//! Earlier ones need not be answered, because each partition keeps the order of a client.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::command::{self, Merge, Queued, Spanning, Stage, each_reply};
use crate::context::{Context, Done, writes};
use crate::engine::clients::Asked;
use crate::engine::clients::route::router::{Router, partition_of, partitioning_for};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, Keyspace};
use crate::message::{Agreed, Ticket};
use crate::outputs::Work;
use crate::resp::{ArgsBuffer, Proto};
use crate::session::{LOST, PARTIAL, Parked};

/// The open commands of one engine's clients.
#[derive(Debug, Default)]
pub(in crate::engine::clients) struct Spans {
    open: BTreeMap<ClientId, Job>,
}

#[derive(Debug)]
struct Job {
    ticket: Ticket,
    keyspace: Keyspace,
    agreed: Agreed,
    /// `None` once the next reply is its reply.
    command: Option<Spanning>,
    /// The commands of its stage that wait, and the replies to the others.
    unsent: Vec<Vec<u8>>,
    replies: Vec<u8>,
    /// Whether the commands on their way are writes, and whether any write was applied.
    is_writing: bool,
    has_written: bool,
    /// Bytes of all commands and replies so far.
    bytes: usize,
}

/// Whether a command has to run in stages.
#[inline]
pub(in crate::engine::clients) fn spans(asked: &Asked<'_>, context: &Context<'_>) -> bool {
    let Asked { spec, ref args, keyspace, agreed, .. } = *asked;
    agreed.eventual.is_some()
        && command::may_span(spec)
        && partition_of(spec, args, keyspace, partitioning_for(agreed.eventual, context)).is_err()
}

impl Spans {
    /// Bytes of memory. Copies exist as dumps and as values.
    pub(super) fn memory(&self) -> usize {
        self.open.values().map(|job| 2 * job.bytes).sum()
    }

    pub(in crate::engine::clients) fn begin(
        &mut self,
        asked: &Asked<'_>,
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, args, ticket, keyspace, proto, agreed, .. } = *asked;
        let mut job = Job {
            ticket,
            keyspace,
            agreed,
            command: Some(Spanning::new(&Queued { spec, keyspace, args }, proto, context.config)),
            unsent: Vec::new(),
            replies: Vec::new(),
            is_writing: false,
            has_written: false,
            bytes: args.encoded_len(),
        };
        context.sessions.headroom.take(job.bytes);
        match job.advance(router, partitions, context) {
            Some(reply) => context.reply_bytes(ticket, &reply),
            None => _ = self.open.insert(ticket.client, job),
        }
    }

    /// Takes the replies to a stage.
    pub(super) fn take(
        &mut self,
        ticket: Ticket,
        response: &[u8],
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let job = self.open.get_mut(&ticket.client).expect("it was parked here");
        let reply =
            job.take(response, context).or_else(|| job.advance(router, partitions, context));
        if let Some(reply) = reply {
            context.reply_bytes(job.ticket, &reply);
            self.open.remove(&ticket.client);
        }
    }

    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.open.remove(&client);
    }
}

impl Job {
    /// Takes the replies to the commands on their way. Returns its own reply if they end it.
    fn take(&mut self, response: &[u8], context: &Context<'_>) -> Option<Vec<u8>> {
        if self.command.is_none() {
            return Some(response.to_vec());
        }
        if each_reply(response).any(|reply| reply == LOST) {
            return Some(LOST.to_vec());
        }
        self.has_written |= self.is_writing && each_reply(response).any(|it| !it.starts_with(b"-"));
        if let Some(error) = each_reply(response).find_map(|reply| reply.strip_prefix(b"-")) {
            let code = if self.has_written { PARTIAL } else { b"" };
            return Some([&b"-"[..], code, error].concat());
        }
        self.bytes += response.len();
        self.replies.extend_from_slice(response);
        let is_too_large = self.replies.len() > context.config.limits.result_bytes;
        (is_too_large && !self.has_written).then(Spanning::too_large)
    }

    /// Sends its next commands, or returns its reply.
    fn advance(
        &mut self,
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Option<Vec<u8>> {
        let partitioning = partitioning_for(self.agreed.eventual, context);
        while self.unsent.is_empty() {
            let command = self.command.as_mut().expect("it has stages left");
            match command.advance(core::mem::take(&mut self.replies), partitioning) {
                Stage::Ask(commands) => self.unsent = commands,
                Stage::Read => return self.read(context),
                Stage::Reply(reply) => return Some(reply),
            }
            self.bytes += self.unsent.iter().map(Vec::len).sum::<usize>();
            self.unsent.reverse();
        }
        let Self { ticket, keyspace, agreed, .. } = *self;
        let proto = Proto::Resp2;
        let limits = &context.config.limits;
        // A stage takes no more room in the queues than a pipeline of its client could.
        let count = self.unsent.len().min(limits.client_reads.clamp(1, u16::MAX.into()));
        context.sessions.park(ticket, Parked::Stage);
        let gather = context.sessions.split(ticket, Merge::Concat, proto, count, Vec::new());
        gather.expect("its client is connected").keep_apart(limits.result_bytes);
        let mut buffer = ArgsBuffer::default();
        for (part, encoded) in self.unsent.drain(self.unsent.len() - count..).rev().enumerate() {
            let args = buffer.decode(&encoded).expect("it was encoded here");
            let spec = command::lookup(args.at(0)).expect("a stage has known commands");
            let home = partition_of(spec, &args, keyspace, partitioning).ok().flatten();
            let asked = Asked { spec, args, ticket, keyspace, proto, agreed, home };
            self.is_writing = writes(spec);
            let home = home.expect("each command of a stage has one partition");
            router.ask(home, &asked, part as u16, &args, partitions, context);
        }
        None
    }

    /// Runs a read on its copies. A long one goes to another thread.
    fn read(&mut self, context: &mut Context<'_>) -> Option<Vec<u8>> {
        let mut command = self.command.take().expect("a read runs once");
        let ticket = self.ticket;
        let steps = context.config.limits.steps;
        // Each element of a dump has at least a byte.
        let reply = (self.bytes <= steps).then(|| command.read(steps)).flatten();
        if reply.is_none() {
            context.sessions.park(ticket, Parked::Stage);
            context.counts.long += 1;
            context.out.work.push(Work::new(move || {
                let bytes = command.read(usize::MAX).expect("it has no limit of steps");
                Done::ForwardReply { ticket, bytes }
            }));
        }
        reply
    }
}
