//! Commands that wait for the founded ring, because only that says whether their keys are
//! colocated, whether they run as a transaction across partitions, whether WATCH can trace them,
//! and whether the cluster needs an upgrade for them.

use crate::command::access::level_of_rules;
use crate::command::{Scope, Spec, claims_idle, is_flush, may_join};
use crate::context::Context;
use crate::engine::clients::admit::{Bar, Offered, Stop, Verdict};
use crate::engine::clients::router::partition_of;
use crate::ids::Epoch;
use crate::resp::Args;
use crate::ring::Level;
use crate::time::{Instant, Span};

/// How long commands are refused after a wait in vain. Later ones wait again.
const REFUSES_FOR: Span = Span::millis(1_000);

/// The wait that all such commands of an engine share.
#[derive(Debug, Default)]
pub(super) struct Founding {
    until: Option<Instant>,
}

impl Founding {
    /// Such a command waits, and is refused if the ring has not come in time.
    #[inline(always)]
    pub(super) fn check(&mut self, command: &Offered<'_>, context: &Context<'_>) -> Verdict {
        let Offered { spec, args, .. } = *command;
        if context.ring.epoch() > Epoch(0)
            || !(needs_list(spec, args, context)
                || needs_level(command, context)
                || needs_upgrade(spec, args, context)
                || context.is_early_watch(spec))
        {
            return Ok(());
        }
        let now = context.now.mono;
        self.until.take_if(|until| until.plus(REFUSES_FOR) <= now);
        let waits = now < *self.until.get_or_insert(now.plus(context.config.timing.patience));
        Err(if waits { Stop::Wait } else { Stop::Refuse(Bar::Unfounded) })
    }
}

/// Whether a command may use a key or channel that the founding moves.
#[inline]
fn needs_list(spec: &Spec, args: &Args<'_>, Context { ring, .. }: &Context<'_>) -> bool {
    let list = ring.wanted_colocation();
    !list.is_empty()
        && ring.awaits_colocation()
        && spec.scope != Scope::Connection
        && (spec.runs_script() || args.iter().any(|word| list.displaces(word)))
}

/// Whether a command needs a level that only the founding or an operator brings.
fn needs_upgrade(spec: &Spec, args: &Args<'_>, context: &Context<'_>) -> bool {
    let level = if spec.name == "acl|setuser" { level_of_rules(args) } else { spec.level };
    let level = if claims_idle(args) { Level::RELEASE_0_5 } else { level };
    level > context.ring.level().max(Level::LAST_ON_USE)
}

/// Whether a command makes a transaction across partitions, which the founding may allow.
#[inline]
fn needs_level(command: &Offered<'_>, context: &Context<'_>) -> bool {
    let Offered { client, spec, args, queues, .. } = *command;
    let Context { ring, partitioning, .. } = *context;
    if ring.is_fixed() || partitioning.partitions() == 1 || command.eventual.is_some() {
        return false;
    }
    if is_flush(spec) {
        // Other nodes may know the ring already, and run transactions that it must not split.
        return true;
    }
    let Some(client) = context.sessions.client(client) else { return false };
    let connection = &client.connection;
    let joined = connection.transaction.as_ref().filter(|_| queues || spec.name == "watch");
    let keyspace = joined.filter(|_| queues).map_or(connection.keyspace, |it| it.keyspace);
    let is_split = !queues && matches!(spec.scope, Scope::SplitRead(_) | Scope::SplitWrite(_));
    if is_split || connection.in_cluster_mode || ring.eventual_keyspaces().has(keyspace) {
        return false;
    }
    match partition_of(spec, args, keyspace, partitioning) {
        Ok(Some(home)) => joined.and_then(|it| it.partition).is_some_and(|other| other != home),
        // Without keys, it uses those of all partitions.
        Ok(None) => queues && may_join(spec),
        Err(_) => true,
    }
}
