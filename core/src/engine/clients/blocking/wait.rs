//! One blocking command, and what its engine sends on behalf of its client.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::command::{self, Collected, Spec, awaited_keys, awaited_kind};
use crate::context::Context;
use crate::engine::clients::router::{Router, partition_of};
use crate::engine::clients::{Asked, across};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, Key, Keyspace, PartitionId};
use crate::message::{Agreed, Ticket};
use crate::resp::{Args, ArgsBuffer, Proto};
use crate::session::{ENGINE, LAST_LOOK};
use crate::store::Kind;
use crate::time::Instant;

#[derive(Debug)]
pub(super) struct Wait {
    pub(super) ticket: Ticket,
    pub(super) homes: Homes,
    pub(super) keyspace: Keyspace,
    pub(super) proto: Proto,
    pub(super) args: Vec<u8>,
    /// When the leader was first asked.
    pub(super) since: Option<Instant>,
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
    pub(super) fn of(
        (spec, keyspace, args): (&Spec, Keyspace, &Args<'_>),
        client: ClientId,
        context: &Context<'_>,
    ) -> Result<Self, &'static str> {
        let (partitioning, client) = (context.partitioning, context.sessions.client(client));
        match partition_of(spec, args, keyspace, partitioning) {
            Ok(home) => {
                let awaited = [home.expect("the command names a key")].into();
                Ok(Self { awaited, is_across: false })
            }
            Err(_) if across::is_offered(client, context.ring) => {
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
        let (Self { keyspace, proto, .. }, mut buffer) = (self, ArgsBuffer::default());
        let args = buffer.decode(&self.args).expect("it was encoded here");
        let ticket = Ticket { client: ENGINE, generation: 0, sequence: number, part: 0 };
        if self.homes.is_across {
            let words = Collected::of(*keyspace, &args).finish();
            return across::send((ticket, *proto), &words, router, partitions, context);
        }
        let Ok(spec) = command::resolve(&args) else { unreachable!("it was resolved") };
        let (keyspace, proto, agreed) = (*keyspace, *proto, Agreed::default());
        let asked = Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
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
        let (Self { keyspace, proto, .. }, mut buffer) = (self, ArgsBuffer::default());
        let args = buffer.decode(&self.args).expect("it was encoded here");
        let Ok(spec) = command::resolve(&args) else { unreachable!("it was resolved") };
        let length: &[u8] = match awaited_kind(spec) {
            Kind::List => b"llen",
            Kind::SortedSet => b"zcard",
            _ => b"xlen",
        };
        let ticket = Ticket { client: ENGINE, generation: 0, sequence: number, part: LAST_LOOK };
        let (keyspace, proto, agreed) = (*keyspace, *proto, Agreed::default());
        let (mut places, mut bytes) = (ArgsBuffer::default(), Vec::new());
        for name in awaited_keys(spec, &args) {
            let args = places.compose(&mut bytes, &[length, name]);
            let Ok(spec) = command::resolve(&args) else { unreachable!("it is in the table") };
            let asked = Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
            let home = context.partitioning.home_of(Key { keyspace, name });
            router.ask(home, &asked, LAST_LOOK, &args, partitions, context);
        }
        State::Looking { left: awaited_keys(spec, &args).count(), found: false }
    }

    /// Whether a leader has been missing for too long after its timeout.
    pub(super) fn has_lost_patience(&self, context: &Context<'_>) -> bool {
        let patience = context.config.timing.patience;
        self.until.is_some_and(|until| until.plus(patience) <= context.now.mono)
    }

    /// Whether its element goes into another list, or stays in a stream. Then it is safe, whatever
    /// happens to the client.
    pub(super) fn moves(&self) -> bool {
        let mut buffer = ArgsBuffer::default();
        let name = buffer.decode(&self.args).expect("it was encoded here").at(0);
        name.eq_ignore_ascii_case(b"blmove")
            || name.eq_ignore_ascii_case(b"brpoplpush")
            || command::lookup(name).is_some_and(Spec::may_wait_for_entries)
    }
}

/// The progress of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The client has earlier commands without an answer.
    Behind,
    /// The leader was asked for an element.
    Asked,
    /// There is an element.
    Ready,
    /// Its time is over, and this many keys have yet to tell their lengths.
    Looking { left: usize, found: bool },
    /// The command was sent to take the element.
    Running,
}
