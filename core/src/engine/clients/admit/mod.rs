//! The checks that a command passes before it runs. [`Checks::admit`] lists them all.
//!
//! A command that has to wait is not admitted: the driver keeps its bytes, and offers it again
//! later. So it holds nothing here, and passes all checks anew.

pub(super) mod catching_up;
pub(super) mod copies;
pub(super) mod eventual;
pub(super) mod founding;
mod full;
mod large;
mod loading;
pub(in crate::engine) mod migration;
mod order;
pub(super) mod raising;
pub(super) mod read_window;
mod refusal;
pub(super) mod removal;
mod returning;

use core::hint::cold_path;

use crate::command::spec::flag;
use crate::command::{Counting, Scope, Spec};
use crate::context::Context;
use crate::engine::clients::multi;
use crate::engine::clients::route::router;
use crate::engine::clients::tracking::Tracking;
use crate::engine::clients::{kind_of, scripts};
use crate::engine::partitions::Partitions;
use crate::engine::reshard::Resharding;
use crate::engine::users::Users;
use crate::ids::{ClientId, Keyspace, PartitionId};
use crate::resp::Args;
use crate::ring::Ack;
use crate::session::{COMMAND_BYTES, Client, Kind};

use catching_up::CatchingUp;
use founding::Founding;
use full::HeadroomCheck;
use loading::IndexLoads;
use migration::OtherWriters;
pub(super) use order::Way;
use raising::Raising;
pub(in crate::engine) use refusal::Bar;
pub(super) use refusal::{refuse, refuse_unresolved};
use removal::Removals;
use returning::Returning;

/// What every check returns. `Ok`: it has nothing against the command.
pub(in crate::engine) type Verdict = Result<(), Stop>;

/// Why a command does not run now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine) enum Stop {
    /// The driver offers it again later.
    Wait,
    /// It gets an error.
    Refuse(Bar),
}

/// The verdict of a check that never refuses. Without the hint, the compiler expects each check to
/// stop half of the commands, and takes the code behind all checks for rare.
#[inline(always)]
pub(in crate::engine) fn wait_if(has_to: bool) -> Verdict {
    if has_to {
        cold_path();
        return Err(Stop::Wait);
    }
    Ok(())
}

/// A command that a client offers, with all that follows from its row and its connection.
#[derive(Clone, Copy, Debug)]
pub(in crate::engine) struct Offered<'a> {
    pub(in crate::engine) client: ClientId,
    pub(in crate::engine) spec: &'static Spec,
    pub(in crate::engine) args: &'a Args<'a>,
    pub(super) counting: Counting,
    pub(super) keyspace: Keyspace,
    /// Its level, if its keyspace is eventual.
    pub(in crate::engine) eventual: Option<Ack>,
    /// The partition of its only key.
    pub(super) home: Option<PartitionId>,
    /// The partition of the transaction of its client.
    pub(super) watched: Option<PartitionId>,
    /// Whether it waits for EXEC.
    pub(super) queues: bool,
    /// Whether its client tracks keys.
    pub(super) tracks: bool,
    /// How it keeps the order of its connection, unless a single partition sees to that.
    pub(super) way: Option<Way>,
    /// Whether its client has subscribed in RESP2, and may not use it.
    disturbs_messages: bool,
}

impl<'a> Offered<'a> {
    /// Whether it has no effect but its reply. One that blocks holds later commands back.
    pub(super) fn only_replies(&self) -> bool {
        let Self { spec, queues, .. } = *self;
        let reads = matches!(spec.scope, Scope::Read | Scope::SplitRead(_));
        reads && spec.has(flag::READONLY) && !spec.has(flag::BLOCKING) && !queues
    }

    /// Finds out where a command would run.
    #[inline(always)]
    pub(super) fn new(
        client: ClientId,
        (mut spec, args): (&'static Spec, &'a Args<'a>),
        counting: Counting,
        Client { connection, .. }: &Client,
        context: &Context<'_>,
    ) -> Self {
        let keyspace = connection.keyspace;
        if spec.scope == Scope::Exec {
            spec = multi::row_of(spec, connection);
        }
        let eventual = eventual::level_of(spec, connection, context.ring);
        let partitioning = router::partitioning_for(eventual, context);
        Self {
            client,
            spec,
            args,
            counting: if connection.is_of_node { Counting::Uncounted } else { counting },
            keyspace,
            eventual,
            home: router::home_of_only_key(spec, args, keyspace, partitioning),
            watched: connection.transaction.as_ref().and_then(|own| own.partition),
            queues: connection.queues(spec),
            tracks: connection.tracking.is_some(),
            way: None,
            disturbs_messages: connection.bars_subscriber(spec),
        }
    }

    /// Adds it to the total of commands, and returns true, unless it is uncounted.
    #[inline(always)]
    pub(super) fn count(&self, context: &mut Context<'_>) -> bool {
        if self.counting == Counting::Uncounted {
            // The memory of the other commands is booked by their total.
            context.sessions.headroom.take(COMMAND_BYTES);
            return false;
        }
        context.counts.commands += 1;
        true
    }

    /// Its kind, for statistics and limits.
    #[inline(always)]
    pub(super) fn kind(&self) -> Kind {
        let waits = !self.spec.is_plain && self.spec.wait_for_entries(self.args).is_some();
        if self.queues || waits { Kind::Other } else { kind_of(self.spec) }
    }
}

/// The checks that have a state, and no other job.
#[derive(Debug, Default)]
pub(in crate::engine) struct Checks {
    pub(in crate::engine) catching_up: CatchingUp,
    founding: Founding,
    pub(super) returning: Returning,
    pub(in crate::engine) index_loads: IndexLoads,
    pub(super) other_writers: OtherWriters,
    pub(in crate::engine) raising: Raising,
    headroom: HeadroomCheck,
    removals: Removals,
}

/// The other parts of the engine that have a say.
#[derive(Debug)]
pub(super) struct Judges<'a> {
    pub(super) users: &'a Users,
    pub(super) resharding: &'a mut Resharding,
    pub(super) tracking: &'a mut Tracking,
}

impl Checks {
    /// Whether a command runs, waits or is refused. The first check that stops it decides.
    #[inline(always)]
    pub(super) fn admit(
        &mut self,
        command: &Offered<'_>,
        Judges { users, resharding, tracking }: Judges<'_>,
        partitions: &Partitions,
        context: &mut Context<'_>,
    ) -> Verdict {
        self.catching_up.check(command, users, context)?;
        users.check(command, context)?;
        eventual::check(command, context)?;
        check_subscriber(command)?;
        check_pause(command, partitions, context)?;
        self.founding.check(command, context)?;
        self.returning.check(command, users, partitions, context)?;
        self.index_loads.check(command, partitions, context)?;
        self.other_writers.check(command, partitions, context)?;
        self.raising.check(command, context)?;
        self.headroom.check(command, partitions, context)?;
        if command.queues {
            // Its EXEC passes the others.
            order::check(command, context)?;
            return large::check(command, context);
        }
        resharding.check(command, context)?;
        self.removals.check(command, context)?;
        order::check(command, context)?;
        router::check_queues(command, partitions, context)?;
        tracking.check(command, context)?;
        large::check(command, context)
    }

    pub(super) fn client_gone(&mut self, client: ClientId) {
        self.headroom.client_gone(client);
    }
}

/// In RESP2, replies and messages look the same. So a subscriber may use only a few commands.
#[inline(always)]
fn check_subscriber(command: &Offered<'_>) -> Verdict {
    if command.disturbs_messages { Err(Stop::Refuse(Bar::Subscribed)) } else { Ok(()) }
}

/// CLIENT PAUSE holds back all commands, or only writes.
#[inline(always)]
fn check_pause(
    &Offered { client, spec, args, .. }: &Offered<'_>,
    partitions: &Partitions,
    context: &mut Context<'_>,
) -> Verdict {
    let pause = context.sessions.pause;
    let now = context.now.mono;
    let partitioning = context.partitioning;
    if !pause.lasts(now) {
        return Ok(());
    }
    let client = context.sessions.client_mut(client).expect("it has just asked");
    // A node that saves before its stop must not wait for the pause of a client.
    let is_step_of_save = matches!(spec.name, "client|pause" | "backup|begin" | "backup|next");
    if client.connection.is_of_node && is_step_of_save {
        return Ok(());
    }
    let only_reads = || scripts::only_reads(spec, args, partitions, partitioning);
    wait_if(pause.holds(spec, only_reads, &mut client.connection, now))
}
