//! Keeps the order of a connection's commands across partitions.
//!
//! **Invariant: a command leaves only once all earlier ones of its connection have their replies,
//! or it follows them on one path.** A partition keeps the order of a connection by itself. So a
//! cluster with one partition needs none of this.
//!
//! A command of an idle connection leaves at once, unless more are likely to follow. Then those of
//! this turn are gathered, and leave as a [pipeline](crate::engine::clients::route::pipelines).

use crate::command::spec::flag::{BLOCKING, PUBSUB};
use crate::command::{self, Scope, Spec};
use crate::config::Size;
use crate::context::Context;
use crate::engine::clients::WATCH;
use crate::engine::clients::admit::{Offered, Verdict, wait_if};
use crate::engine::clients::route::router::partition_of;
use crate::resp::Args;
use crate::ring::Ack;
use crate::session::{Client, Path};

/// The most commands that are gathered, and their most bytes.
const MAX_COMMANDS: Size = Size::new(1_024, 5);
const MAX_BYTES: Size = Size::new(512 << 10, 4 << 10);
/// The commands without keys that neither park nor change the user.
const HARMLESS: [&str; 6] = ["discard", "echo", "multi", "ping", "select", "unwatch"];

/// How a command keeps its place among the others of its connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::engine::clients) struct Way {
    /// Whether it has to follow the earlier commands.
    is_ordered: bool,
    /// The path on which it needs no wait for that.
    path: Option<Path>,
    /// Whether it can be part of a pipeline.
    may_gather: bool,
}

impl Way {
    /// The way of a command in a cluster with several partitions.
    #[inline(never)]
    pub(in crate::engine::clients) fn of(
        command: &Offered<'_>,
        client: &Client,
        orders_pipelines: bool,
        context: &Context<'_>,
    ) -> Self {
        let Offered { spec, args, keyspace, .. } = *command;
        let connection = &client.connection;
        let uses_no_partition = spec.scope == Scope::Connection || command.queues;
        if uses_no_partition || command.eventual.is_some() || connection.in_cluster_mode {
            return Self::default();
        }
        let path = path_of(command, client, context);
        let ack = connection.ack.unwrap_or(context.ring.settings().ack[usize::from(keyspace.0)]);
        let is_relaxed = connection.read_only || ack == Ack::Local;
        let may_gather =
            !is_relaxed && may_share(spec, args) && args.encoded_len() <= max_bytes(context);
        // Independent requests share the connections of listeners.
        let is_shared = connection.within || connection.is_of_node;
        let is_split = matches!(spec.scope, Scope::SplitRead(_) | Scope::SplitWrite(_));
        let crosses = path.is_none() && (!is_split || context.ring.has_atomic_multi_key());
        let is_ordered = orders_pipelines && !is_relaxed && !is_shared
            || may_gather && crosses
            || may_be_handed_back(spec, client);
        Self { is_ordered, path, may_gather }
    }

    /// Its command is admitted. Returns whether it waits with the others of this turn.
    #[inline(always)]
    pub(in crate::engine::clients) fn enter(self, client: &mut Client) -> bool {
        let is_idle = client.pending() == 0;
        let order = &mut client.order;
        let begins = self.is_ordered && is_idle && (order.gathers || self.path.is_none());
        if self.is_ordered || is_idle {
            order.path = self.path;
        }
        self.may_gather && (begins || !order.unsent.is_empty())
    }
}

/// A command waits unless it can leave, or join the gathered ones.
#[inline(always)]
pub(super) fn check(command: &Offered<'_>, context: &mut Context<'_>) -> Verdict {
    wait_if(match command.way {
        Some(way) => has_to_wait(command, way, context),
        None => !command.spec.is_plain && may_pass_script(command, context),
    })
}

/// With one partition: whether a message could pass those of an earlier script, which leave only
/// once that script has run.
#[inline(never)]
fn may_pass_script(command: &Offered<'_>, context: &Context<'_>) -> bool {
    let client = context.sessions.client(command.client).expect("it has just asked");
    let publishes = match command.spec.scope {
        Scope::Publish => !command.queues,
        Scope::Exec => client.connection.transaction.as_ref().is_some_and(|it| it.publishes),
        _ => false,
    };
    publishes && client.may_have_open_script()
}

#[inline(never)]
fn has_to_wait(command: &Offered<'_>, way: Way, context: &mut Context<'_>) -> bool {
    let max_commands = MAX_COMMANDS.within(&context.config.limits);
    let max_bytes = max_bytes(context);
    let client = context.sessions.client_mut(command.client).expect("it has just asked");
    let is_idle = client.pending() == 0;
    let order = &mut client.order;
    if !order.unsent.is_empty() {
        let fits = order.unsent.len() < max_commands
            && order.bytes() + command.args.encoded_len() <= max_bytes;
        // A login takes effect when it is queued, and a script leaves its text then.
        let acts = matches!(command.spec.name, "auth" | "hello") || command.spec.runs_script();
        let is_harmless = command.queues && !acts || HARMLESS.contains(&command.spec.name);
        return order.has_begun || !(way.may_gather && fits || is_harmless);
    }
    let follows = way.path.is_some() && way.path == order.path;
    let waits = way.is_ordered && !is_idle && !follows;
    order.gathers |= waits && way.may_gather;
    waits
}

/// `None` if the command uses several partitions, or may turn out to.
#[inline(always)]
fn path_of(command: &Offered<'_>, client: &Client, context: &Context<'_>) -> Option<Path> {
    let Offered { spec, args, keyspace, home, .. } = *command;
    match spec.scope {
        _ if spec.is_plain => home.map(Path::Keys),
        _ if spec.has(PUBSUB) => Some(Path::Channels),
        Scope::Exec => {
            let own = client.connection.transaction.as_deref()?;
            let is_plain = !own.is_across && !own.has_script && own.others.is_empty();
            own.partition.filter(|_| is_plain).map(Path::Keys)
        }
        _ if spec.runs_script() || spec.id == WATCH || !command::may_join(spec) => None,
        _ if spec.waits_for_element() || spec.wait_for_entries(args).is_some() => None,
        _ => partition_of(spec, args, keyspace, context.partitioning).ok()?.map(Path::Keys),
    }
}

/// Whether a command behaves the same in a transaction.
#[inline(always)]
fn may_share(spec: &Spec, args: &Args<'_>) -> bool {
    match spec.scope {
        _ if spec.is_plain => true,
        Scope::Publish => true,
        Scope::Read | Scope::Write | Scope::SplitRead(_) | Scope::SplitWrite(_) => {
            let has_own_way =
                spec.has(BLOCKING) || spec.id == WATCH || spec.name.starts_with("object|");
            let is_known = spec.runs_script() || spec.keys_in(args).next().is_some();
            command::may_join(spec) && is_known && !has_own_way
        }
        _ => false,
    }
}

/// Whether a command has a script, which may need the coordinator after all.
fn may_be_handed_back(spec: &Spec, client: &Client) -> bool {
    let transaction = client.connection.transaction.as_ref().filter(|_| spec.scope == Scope::Exec);
    spec.runs_script() || transaction.is_some_and(|it| it.has_script)
}

fn max_bytes(context: &Context<'_>) -> usize {
    MAX_BYTES.within(&context.config.limits).min(context.large_item())
}
