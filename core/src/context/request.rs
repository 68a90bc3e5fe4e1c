//! A command for a partition, and the receiver of its reply.

use alloc::vec::Vec;

use crate::command::spec::flag::READONLY;
use crate::command::{Found, Queued, Scope, Spec};
use crate::entry::Forwarded;
use crate::ids::{Boot, ClientId, EngineId, Keyspace, NodeId, PartitionId};
use crate::message::{self, Fate, ForwardReply, Manner, Ticket};
use crate::resp::{Args, ArgsBuffer, Proto};
use crate::time::Instant;

/// A command for a partition, from any sender.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request<'a> {
    pub(crate) origin: Origin,
    pub(crate) spec: &'static Spec,
    pub(crate) keyspace: Keyspace,
    pub(crate) proto: Proto,
    pub(crate) args: Args<'a>,
    /// Its permanent name, if it is a forwarded write. A read that is sent again may have the name
    /// of a later write of its client, which it must not see.
    pub(crate) forwarded: Option<Forwarded>,
    pub(crate) manner: Manner,
}

impl<'a> Request<'a> {
    #[inline(always)]
    pub(crate) fn command(&self) -> Queued<'a> {
        Queued { spec: self.spec, keyspace: self.keyspace, args: self.args }
    }
}

/// A [`Request`] that owns its arguments.
#[derive(Debug)]
pub(crate) struct StoredRequest {
    pub(crate) origin: Origin,
    pub(crate) spec: &'static Spec,
    keyspace: Keyspace,
    pub(crate) proto: Proto,
    pub(crate) args: Vec<u8>,
    pub(crate) forwarded: Option<Forwarded>,
    manner: Manner,
    /// When it began to wait.
    pub(crate) since: Instant,
}

impl StoredRequest {
    pub(crate) fn new(request: &Request<'_>, since: Instant) -> Self {
        let args = request.args.encoded();
        let Request { origin, spec, keyspace, proto, forwarded, manner, .. } = *request;
        Self { origin, spec, keyspace, proto, args, forwarded, manner, since }
    }

    pub(crate) fn request<'a>(&'a self, buffer: &'a mut ArgsBuffer) -> Request<'a> {
        let Self { origin, spec, keyspace, proto, forwarded, manner, .. } = *self;
        let args = buffer.decode(&self.args).expect("it was encoded here");
        Request { origin, spec, keyspace, proto, args, forwarded, manner }
    }
}

/// A connection of this node: its engine if that is another one, its id and its generation.
pub(crate) type Caller = (Option<EngineId>, ClientId, u32);

/// Whether a command changes anything.
#[inline]
pub(crate) fn writes(spec: &Spec) -> bool {
    matches!(
        spec.scope,
        Scope::Write
            | Scope::SplitWrite(_)
            | Scope::EveryWrite(_)
            | Scope::WriteUsers
            | Scope::WriteRing
    ) || spec.scope == Scope::Exec && !spec.has(READONLY)
}

/// Whether the reply to a write depends neither on its keys nor on its stamp.
pub(crate) fn always_replies_ok(spec: &Spec, args: &Args<'_>) -> bool {
    // A very long time to live is refused only once the stamp is known.
    let modest = |at| args.at(at).len() < 12;
    let expires =
        |word: &[u8]| word.eq_ignore_ascii_case(b"ex") || word.eq_ignore_ascii_case(b"px");
    match (spec.name, args.len()) {
        ("set", 3) | ("mset", _) => true,
        ("set", 5) => expires(args.at(3)) && modest(4),
        ("setex" | "psetex", _) => modest(2),
        _ => false,
    }
}

/// The receiver of a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// No receiver.
    None,
    /// A client of this engine.
    Client(Ticket),
    /// A client of another engine of this node.
    Engine(EngineId, Ticket),
    /// Another node, which forwarded the command.
    Peer { node: NodeId, boot: Boot, attempt: u64, id: u64 },
}

impl Origin {
    /// The reply to a command as [`super::Context::reply_to_long`] takes it.
    pub(crate) fn prepare(self, partition: PartitionId, reply: Vec<u8>, found: Found) -> Vec<u8> {
        let Self::Peer { boot, attempt, id, .. } = self else { return reply };
        let fate = Fate::Done;
        let leader = None;
        let bytes = &[];
        let term = ForwardReply::term_of_lookups(found.hits, found.misses);
        let response = ForwardReply { partition, boot, attempt, id, fate, term, leader, bytes };
        message::frame_reply(&response, reply)
    }

    /// The client that waits for the reply, if it is connected to this node.
    pub(crate) fn client(self) -> Option<Caller> {
        match self {
            Self::Client(ticket) => Some((None, ticket.client, ticket.generation)),
            Self::Engine(engine, ticket) => Some((Some(engine), ticket.client, ticket.generation)),
            Self::None | Self::Peer { .. } => None,
        }
    }

    /// The ticket of that client.
    #[inline]
    pub(crate) fn ticket(self) -> Option<Ticket> {
        match self {
            Self::Client(ticket) | Self::Engine(_, ticket) => Some(ticket),
            Self::None | Self::Peer { .. } => None,
        }
    }
}
