//! Work that other threads do outside of turns, and its results.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_bytes, put_u16, put_u32, put_u64};
use crate::command::{Draft, LongCall, LongCommand, LongResult, LongWriteSet};
use crate::context::{Context, Origin, read_queue};
use crate::crdt::WriteApart;
use crate::ids::{ClientId, NodeId, PartitionId};
use crate::message::{ForwardReply, Fragment, Opening, Ticket, open_reply};
use crate::outputs::{Pool, Work, WorkDone};
use crate::ring::Change;
use crate::session::LOST;
use crate::time::Instant;

/// A turn frees buffers up to this size by itself.
const FREED_AT_ONCE: usize = 4 << 20;

/// Something that was done outside of turns.
#[derive(Debug)]
pub(crate) enum Done {
    /// A command of a partition has run.
    Command { partition: PartitionId, number: u64, result: Box<LongResult> },
    /// A write set of a transaction across partitions has run, and has visited this many items.
    WriteSet { partition: PartitionId, number: u64, write_set: Box<LongWriteSet>, visited: usize },
    /// A long call of a script or transaction has run. `None`: a script has its permit.
    Call { partition: PartitionId, number: u64, call: Option<Box<LongCall>> },
    /// A script that only reads has this room for its reply. `None`: it is refused.
    Headroom { partition: PartitionId, number: u64, bytes: Option<usize> },
    /// Calls of a draft have run.
    Draft { partition: PartitionId, number: u64, draft: Box<Draft> },
    /// A command of an eventual write has run.
    EventualWrite { partition: PartitionId, write: Box<WriteApart> },
    /// The twin of a write has built its reply.
    Twin { name: (PartitionId, u64), origin: Origin, bytes: Vec<u8> },
    /// Another engine of this node has the reply for a client here.
    ForwardReply { ticket: Ticket, bytes: Vec<u8> },
    /// The long reply of another node is decoded.
    Opened { opening: Opening, reply: Result<(ForwardReply<'static>, Vec<u8>), Malformed> },
    /// The planner has a plan, or nothing to do.
    Plan(Option<Change>),
    /// Memory is freed.
    Freed,
}

impl WorkDone {
    /// A result in [`crate::Outputs::passed`] as bytes. `None` for the result of [`Work`].
    pub fn encode_passed(&self) -> Option<Vec<u8>> {
        let Done::ForwardReply { ticket, bytes } = self.peek()? else { return None };
        let mut encoded = Vec::new();
        put_u32(&mut encoded, ticket.client.0);
        put_u32(&mut encoded, ticket.generation);
        put_u64(&mut encoded, ticket.sequence);
        put_u16(&mut encoded, ticket.part);
        put_bytes(&mut encoded, bytes);
        Some(encoded)
    }

    /// Decodes the output of [`WorkDone::encode_passed`].
    pub fn decode_passed(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let ticket = Ticket {
            client: ClientId(reader.u32()?),
            generation: reader.u32()?,
            sequence: reader.u64()?,
            part: reader.u16()?,
        };
        let bytes = reader.bytes()?.to_vec();
        reader.end()?;
        Ok(Self::new(Done::ForwardReply { ticket, bytes }))
    }
}

/// Lets another thread run a command and prepare the reply. The result bears `name`. A read waits
/// until its reply has room, unless it borrows a keyspace: the writes there would wait too.
pub(crate) fn command_apart(
    command: Box<LongCommand>,
    origin: Origin,
    name: (PartitionId, u64),
    context: &mut Context<'_>,
) {
    if command.pool() == Pool::SlowQueries {
        context.read_queue.slow_query.begin(name);
    }
    if origin == Origin::None || command.borrows() || !context.sessions.headroom.is_limited() {
        start_apart(command, origin, name, context);
    } else {
        read_queue::push(command, origin, name, context);
    }
}

/// Brings the error for a read to its partition, as if the read had run.
pub(super) fn refuse_apart(
    mut result: LongResult,
    origin: Origin,
    (partition, number): (PartitionId, u64),
    context: &mut Context<'_>,
) {
    result.reply = result.reply.map(|reply| origin.prepare(partition, reply, result.found));
    let done = Done::Command { partition, number, result: Box::new(result) };
    context.out.work.push(Work::new(move || done));
}

/// Returns a script that has waited for room to its replica.
pub(super) fn recall_script(
    (partition, number): (PartitionId, u64),
    bytes: Option<usize>,
    context: &mut Context<'_>,
) {
    context.out.work.push(Work::new(move || Done::Headroom { partition, number, bytes }));
}

/// Lets another thread run a command now.
pub(super) fn start_apart(
    command: Box<LongCommand>,
    origin: Origin,
    (partition, number): (PartitionId, u64),
    context: &mut Context<'_>,
) {
    let pool = command.pool();
    let work = Work::sharing(move |held| {
        if let Some(held) = held {
            held.push(Box::new(command.shared_keys()));
        }
        let mut result = command.run();
        result.reply = result.reply.map(|reply| origin.prepare(partition, reply, result.found));
        Done::Command { partition, number, result: Box::new(result) }
    });
    context.out.work.push(work.in_pool(pool));
}

/// Lets another thread build the reply of a twin.
pub(super) fn start_twin(
    twin: Box<LongCommand>,
    origin: Origin,
    name: (PartitionId, u64),
    context: &mut Context<'_>,
) {
    context.out.work.push(Work::sharing(move |held| {
        if let Some(held) = held {
            held.push(Box::new(twin.shared_keys()));
        }
        let reply = twin.into_reply().unwrap_or_else(|| LOST.to_vec());
        Done::Twin { name, origin, bytes: origin.prepare(name.0, reply, <_>::default()) }
    }));
}

impl Context<'_> {
    /// Takes the result of [`start_twin`].
    pub(crate) fn reply_to_twin(
        &mut self,
        name: (PartitionId, u64),
        origin: Origin,
        bytes: Vec<u8>,
    ) {
        self.read_queue.end(name);
        self.reply_to_long(origin, bytes);
    }

    /// Takes a fragment of a long message. Returns its frame once that is complete.
    pub(crate) fn take_fragment(
        &mut self,
        from: NodeId,
        fragment: &Fragment<'_>,
    ) -> Option<Vec<u8>> {
        if fragment.from == 0 {
            self.lines.make_room(from, fragment, self.link_share());
        }
        self.lines.arrive(from, fragment, self.now.mono)
    }

    /// A heartbeat shows that a node could send fragments. Frees the large frames that get none.
    pub(crate) fn drop_abandoned_frames(&mut self, from: NodeId) {
        let since = Instant(self.now.mono.0.saturating_sub(self.config.timing.request_timeout.0));
        self.lines.drop_abandoned(from, since, self.link_share());
    }
}

/// Lets another thread decode a long reply.
pub(crate) fn open_apart(from: NodeId, frame: Vec<u8>, context: &mut Context<'_>) {
    let opening = context.lines.begin_opening(from, &frame, context.now.mono);
    let open = move || Done::Opened { opening, reply: open_reply(frame) };
    context.out.work.push(Work::new(open));
}

/// Lets another thread free long buffers: the system needs a millisecond for about 10 MB. That
/// thread may be late, so it gets none that is larger than the `share` of its holder.
pub(super) fn free_apart(mut buffers: Vec<Vec<u8>>, share: usize, work: &mut Vec<Work>) {
    buffers.retain(|buffer| (FREED_AT_ONCE + 1..=share).contains(&buffer.capacity()));
    if !buffers.is_empty() {
        work.push(Work::freeing(move || {
            drop(buffers);
            Done::Freed
        }));
    }
}
