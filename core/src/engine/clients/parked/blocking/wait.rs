//! One blocking command, and what its engine sends on behalf of its client.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::command::{Collected, awaited_keys, awaited_kind};
use crate::context::Context;
use crate::engine::clients::parked::across;
use crate::engine::clients::route::router::{Router, partition_of};
use crate::engine::clients::{Asked, StoredCommand};
use crate::engine::partitions::Partitions;
use crate::ids::{Key, PartitionId};
use crate::message::{Agreed, Rank};
use crate::resp::ArgsBuffer;
use crate::session::{Sender, UNCOUNTED_READ};
use crate::store::Type;
use crate::time::Instant;

#[derive(Debug)]
pub(super) struct Wait {
    pub(super) command: StoredCommand,
    pub(super) homes: Homes,
    /// When the leader was first asked.
    pub(super) since: Option<Instant>,
    /// Its ranks, one for each partition that has queued it.
    pub(super) ranks: Vec<Rank>,
    /// `None`: no timeout.
    pub(super) until: Option<Instant>,
    /// Whether CLIENT UNBLOCK has ended it with an error.
    pub(super) unblocked: bool,
    /// Whether it may end without another look at its keys.
    pub(super) may_end: bool,
    /// Whether it was last sent after its timeout.
    pub(super) is_last_try: bool,
    /// Whether the command puts elements back.
    pub(super) puts_back: bool,
    /// Whether the command has to run before the leader is asked.
    pub(super) runs_first: bool,
    pub(super) state: State,
    /// When the engine checks the command again.
    pub(super) timer: Option<Instant>,
}

/// The partitions of a command.
#[derive(Debug)]
pub(super) struct Homes {
    /// Those of the keys that it waits for. There is at least one.
    pub(super) awaited: Vec<PartitionId>,
    /// Whether its keys lie in several.
    pub(super) is_across: bool,
}

impl Homes {
    /// `Err` is the error to reply with.
    pub(super) fn of(asked: &Asked<'_>, context: &Context<'_>) -> Result<Self, &'static str> {
        let Asked { spec, ref args, keyspace, ticket, .. } = *asked;
        let partitioning = context.partitioning;
        let client = context.sessions.client(ticket.client);
        match partition_of(spec, args, keyspace, partitioning) {
            Ok(home) => {
                let awaited = [home.expect("the command names a key")].into();
                Ok(Self { awaited, is_across: false })
            }
            Err(_) if across::is_offered(client) => {
                let keys = awaited_keys(spec, args).map(|name| Key { keyspace, name });
                let homes: BTreeSet<_> = keys.map(|key| partitioning.home_of(key)).collect();
                Ok(Self { awaited: homes.into_iter().collect(), is_across: true })
            }
            Err(text) => Err(text),
        }
    }
}

impl Wait {
    /// Sends the command, which has this number, on behalf of its client.
    pub(super) fn run(
        &self,
        number: u64,
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let mut buffer = ArgsBuffer::default();
        let asked @ Asked { args, keyspace, proto, .. } = self.on_behalf(number, &mut buffer);
        if self.homes.is_across {
            let words = Collected::of(keyspace, &args, context.ring.level()).finish();
            return across::send((asked.ticket, proto), &words, router, partitions, context);
        }
        router.ask(self.homes.awaited[0], &asked, 0, &args, partitions, context);
    }

    /// Reads the length of each key that it waits for. Returns its next state.
    pub(super) fn look(
        &self,
        number: u64,
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> State {
        let mut buffer = ArgsBuffer::default();
        let Asked { spec, args, ticket, keyspace, proto, .. } = self.on_behalf(number, &mut buffer);
        let length: &[u8] = match awaited_kind(spec) {
            Type::List => b"llen",
            Type::SortedSet => b"zcard",
            _ => b"xlen",
        };
        let mut places = ArgsBuffer::default();
        let mut bytes = Vec::new();
        for name in awaited_keys(spec, &args) {
            let args = places.compose(&mut bytes, &[length, name]);
            let asked = Asked { keyspace, proto, ..Asked::internal(ticket, args) };
            let home = context.partitioning.home_of(Key { keyspace, name });
            router.ask(home, &asked, UNCOUNTED_READ, &args, partitions, context);
        }
        State::Looking { left: awaited_keys(spec, &args).count(), found: false }
    }

    /// The command as the engine sends it. Its reply comes to the engine, from the leader.
    fn on_behalf<'a>(&'a self, number: u64, buffer: &'a mut ArgsBuffer) -> Asked<'a> {
        let ticket = Sender::Pop.ticket(number);
        let agreed = Agreed::default();
        Asked { ticket, agreed, ..self.command.asked(buffer) }
    }

    /// Its rank in a partition, or else in one that a resharding has replaced.
    pub(super) fn rank_for(&self, id: PartitionId, context: &Context<'_>) -> Option<Rank> {
        let counts =
            |rank: &Rank| rank.partition == id || !context.partitioning.has(rank.partition);
        self.ranks.iter().copied().filter(counts).max_by_key(|rank| rank.partition == id)
    }

    /// Whether a leader has been missing for too long after its timeout.
    pub(super) fn has_timed_out(&self, context: &Context<'_>) -> bool {
        let timeout = context.config.timing.request_timeout;
        self.until.is_some_and(|until| until.plus(timeout) <= context.now.mono)
    }

    /// Whether its element goes into another list, or stays in a stream. Then it is safe, whatever
    /// happens to the client.
    pub(super) fn moves(&self) -> bool {
        let spec = self.command.spec;
        matches!(spec.name, "blmove" | "brpoplpush") || spec.may_wait_for_entries()
    }
}

/// The progress of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The client has earlier commands without a reply.
    Behind,
    /// The leader is asked when its timer is due.
    Unasked,
    /// The leader was asked for an element.
    Asked,
    /// There is an element.
    Ready,
    /// Its time is over, and this many keys have yet to tell their lengths.
    Looking { left: usize, found: bool },
    /// The command was sent to take the element.
    Running,
}
