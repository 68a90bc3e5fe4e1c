//! Large replies to writes, when their receivers have no room for them.
//!
//! A write has to run at its place in the log, but its reply need not be kept. Just before a write
//! that may return much, the replica makes its *twin*: a [`LongCommand`] that shares the keys as
//! they are. If the reply is too large then, the twin waits among the large reads, and builds the
//! same reply once more when there is room.
//!
//! **Invariant: a twin changes only its own copy of the keys.** So no replica depends on it.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::command::{self, Applying, Found, LongCommand, Originals, Queued};
use crate::context::read_queue::{headroom_for, push_twin};
use crate::context::{Context, Origin};
use crate::effort;
use crate::entry::Forwarded;
use crate::ids::PartitionId;
use crate::message::CommandName;
use crate::replica::apply::{NextOperation, tell_reply};
use crate::replica::forwarding::LARGE_REPLY;
use crate::replica::{Outbox, Replica, Waiter};
use crate::resp::{Proto, Reply};
use crate::session::LOST;
use crate::store::{Store, Version};
use crate::time::Stamp;

/// A twin takes this many bytes at least, and as many times the bytes of its operation. A smaller
/// reply is cheaper to keep.
const MIN_BYTES: usize = 4 << 10;
const OPERATION_COPIES: usize = 4;

/// The twin of the last write that has needed one.
#[derive(Debug, Default)]
pub(in crate::replica) struct Twin(Option<(Version, Box<LongCommand>)>);

/// Those who may wait here for the reply to a write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Receivers<'a> {
    pub(in crate::replica) waiter: &'a Waiter,
    pub(in crate::replica) forwarded: &'a Option<Forwarded>,
}

impl Receivers<'_> {
    pub(in crate::replica) fn proto(self) -> Proto {
        self.forwarded.map_or(self.waiter.proto, |forwarded| forwarded.proto)
    }

    /// The receiver itself. A write with a number of this node has it in the outbox.
    pub(in crate::replica) fn origin(self, outbox: &mut Outbox, context: &Context<'_>) -> Origin {
        let own = self.forwarded.filter(|it| it.is_of(context.config.node, context.boot));
        own.and_then(|it| outbox.origin_of_write(it.sequence.number)).unwrap_or(self.waiter.origin)
    }
}

impl Twin {
    /// Makes the twin of a write that is applied next, if its reply may lack room.
    #[inline(never)]
    pub(super) fn prepare(
        &mut self,
        operation: NextOperation<'_>,
        write: &Queued<'_>,
        store: &Store,
        receivers: Receivers<'_>,
        outbox: &mut Outbox,
        context: &Context<'_>,
    ) {
        if !context.sessions.headroom.is_limited() {
            return;
        }
        let NextOperation { bytes: op, applying, .. } = operation;
        let origin = receivers.origin(outbox, context);
        let max = context.config.limits.result_bytes;
        let headroom = headroom_for(origin, context).max(MIN_BYTES + OPERATION_COPIES * op.len());
        if origin != Origin::None
            && headroom < max
            && headroom < command::largest_reply(write.spec, write.keyspace, &write.args, store)
        {
            let twin = LongCommand::twin((op, write), (receivers.proto(), max), applying, store);
            self.0 = twin.map(|twin| (applying.version, Box::new(twin)));
        }
    }

    /// Makes the twin of an operation with scripts that has just ended, if its reply is large.
    #[cold]
    pub(super) fn prepare_script(
        &mut self,
        op: &[u8],
        applying: Applying<'_>,
        stamp: Stamp,
        originals: Originals,
        reply: &Reply<'_>,
        store: &Store,
    ) {
        if reply.bytes_len() > MIN_BYTES + OPERATION_COPIES * op.len() {
            let twin =
                originals.into_twin(op, (applying, stamp), (reply.bytes(), reply.proto()), store);
            self.0 = twin.map(|twin| (applying.version, Box::new(twin.within(reply.max()))));
        }
    }

    /// The twin of the write with this version.
    pub(in crate::replica) fn take(&mut self, version: Version) -> Option<Box<LongCommand>> {
        self.0.take().filter(|(of, _)| *of == version).map(|(_, twin)| twin)
    }
}

/// Nothing shows how much a script will return. So it prepares for a twin only once its receiver
/// has no room for any large reply.
pub(super) fn originals_for(
    origin: Origin,
    op: &[u8],
    store: &Store,
    context: &Context<'_>,
) -> Option<Box<Originals>> {
    let headroom = &context.sessions.headroom;
    let may_wait = headroom.is_limited();
    (may_wait && origin != Origin::None && headroom_for(origin, context) <= headroom.small())
        .then(|| Originals::new(op, store).into())
}

/// Whether the reply to an earlier attempt of a forwarded write still waits or travels. It was too
/// large to keep, and an `UNKNOWN` would overtake it.
#[cold]
pub(super) fn is_on_its_way(partition: PartitionId, origin: Origin, context: &Context<'_>) -> bool {
    let name_of = |origin| match origin {
        Origin::Peer { node, boot, id, .. } => Some((node, CommandName { partition, boot, id })),
        Origin::None | Origin::Client(_) | Origin::Engine(..) => None,
    };
    let Some(name @ (node, command)) = name_of(origin) else { return false };
    context.lines.is_replying(node, command)
        || context.read_queue.twins_of(partition).any(|twin| name_of(twin) == Some(name))
}

impl Replica {
    /// Counts a large reply as work. So a turn builds few of them, clients can read in between,
    /// and few such writes wait in the log.
    #[cold]
    pub(super) fn count_reply(&mut self, bytes: usize, context: &Context<'_>) {
        context.visited.update(|visited| visited + command::items_for(bytes));
        self.backlog.note_reply(bytes);
        effort::reply(bytes);
    }

    /// Like [`Replica::reply_to_write`], for a reply of any size. It may take the `reply` away.
    #[cold]
    pub(super) fn reply_to_large_write(
        &mut self,
        receivers: Receivers<'_>,
        reply: &mut Vec<u8>,
        (version, twin): (Version, Option<Box<LongCommand>>),
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        self.count_reply(reply.len(), context);
        let origin = receivers.origin(outbox, context);
        let twin = twin.filter(|twin| {
            origin != Origin::None
                && reply.len() > headroom_for(origin, context).max(twin.own_memory())
        });
        if let Some(Forwarded { node, sequence, .. }) = *receivers.forwarded {
            let is_kept = reply.len() <= context.sessions.headroom.portion().max(LARGE_REPLY);
            let kept = if is_kept { &reply[..] } else { LOST };
            self.replies.record(node, sequence, kept, version);
            context.sessions.headroom.take(kept.len());
        }
        let Some(twin) = twin else {
            if reply.len() > context.large_item() {
                return self.hand_over(receivers, core::mem::take(reply), outbox, context);
            }
            let Receivers { waiter, forwarded } = receivers;
            return tell_reply(&self.base, *waiter, *forwarded, reply, outbox, context);
        };
        match (origin, *receivers.forwarded) {
            // That node applies the write too, and then has a twin of its own.
            (Origin::Peer { node, .. }, _) if self.base.raft.lacks(node).is_some() => return,
            (Origin::Peer { .. }, _) | (_, None) => {}
            (_, Some(_)) if self.base.is_corrupt() => return,
            (_, Some(own)) => _ = outbox.finish_write(own.sequence.number, 0, context),
        }
        let name = (self.base.id, self.long_commands.begin(context));
        push_twin(twin, reply.len(), origin, name, context);
    }

    /// Like [`tell_reply`], but the receiver gets the buffer itself. No permit covers this reply,
    /// so it must have no further copies.
    fn hand_over(
        &self,
        Receivers { waiter, forwarded }: Receivers<'_>,
        mut reply: Vec<u8>,
        outbox: &mut Outbox,
        context: &mut Context<'_>,
    ) {
        let own = forwarded.filter(|it| it.is_of(context.config.node, context.boot));
        let own = own.filter(|_| !self.base.is_corrupt());
        let own = own.and_then(|it| outbox.finish_write(it.sequence.number, reply.len(), context));
        let origin = match own {
            Some(origin) => {
                tell_reply(&self.base, *waiter, None, &reply, outbox, context);
                origin
            }
            None if context.withholds(waiter.origin, reply.len()) => return,
            None if waiter.origin == Origin::None => return,
            None => waiter.origin,
        };
        reply.shrink_to_fit();
        context.reply_to_long(origin, origin.prepare(self.base.id, reply, Found::default()));
    }
}
