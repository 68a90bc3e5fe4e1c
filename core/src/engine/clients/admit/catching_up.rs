//! An engine that was paused or cut off may have missed a change of the users, the settings or the
//! pause. So a command waits until a majority of each of its partitions has
//! [sent its state](crate::engine::clients::everywhere). The command needs those nodes anyway.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::command::Scope;
use crate::command::spec::flag::ADMIN;
use crate::context::Context;
use crate::engine::clients::admit::{Bar, Offered, Stop, Verdict, wait_if};
use crate::engine::clients::everywhere::{self, Everywhere};
use crate::engine::clients::parked::across::participants;
use crate::engine::clients::route::router::{Router, homes_of};
use crate::engine::users::Users;
use crate::ids::{NodeId, PartitionId};
use crate::time::{Instant, Span};

pub(in crate::engine::clients) const BEHIND: &str =
    "CLUSTERDOWN This node hears too few replicas of the partition; nothing was done";
/// How long commands are refused after a wait in vain. Later ones wait again.
const REFUSES_FOR: Span = Span::millis(1_000);

/// The partitions whose nodes may know more than this engine.
#[derive(Debug, Default)]
pub(in crate::engine) struct CatchingUp {
    /// Each with the time since when it is so.
    doubts: BTreeMap<PartitionId, (Doubt, Instant)>,
    /// Whether there is any doubt.
    is_behind: bool,
    /// Whether this turn ends a pause of the process.
    has_resumed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Doubt {
    /// A majority is in reach, so its replies take a round trip.
    Asked,
    /// No majority is. A command would wait in a queue, and run when the nodes return.
    OutOfReach,
}

impl CatchingUp {
    #[inline(always)]
    pub(super) fn check(
        &self,
        command: &Offered<'_>,
        users: &Users,
        context: &mut Context<'_>,
    ) -> Verdict {
        if self.is_behind { self.hold(command, users, context) } else { Ok(()) }
    }

    #[cold]
    fn hold(&self, command: &Offered<'_>, users: &Users, context: &mut Context<'_>) -> Verdict {
        let Offered { client, spec, args, keyspace, .. } = *command;
        let now = context.now.mono;
        let timeout = context.config.timing.request_timeout;
        let partitioning = context.partitioning;
        let client = context.sessions.client_mut(client).expect("it has just asked");
        let is_login = matches!(spec.name, "auth" | "hello");
        // The first command of a client logs it in, unless that needs a password.
        client.has_unsure_login |= is_login || !client.connection.authenticated;
        let is_admitted = users.has_admitted(client, context.config);
        let needs_majority = match spec.scope {
            _ if client.connection.is_of_node || command.queues => return Ok(()),
            _ if command.eventual.is_some() || !users.ready() => return Ok(()),
            Scope::Connection if !is_login && !spec.has(ADMIN) => return Ok(()),
            Scope::Wait | Scope::Subscribe(_) | Scope::Unsubscribe(_) => return Ok(()),
            Scope::Connection | Scope::WriteRing => false,
            _ => is_admitted && !(client.connection.read_only && command.only_replies()),
        };
        wait_if(self.has_resumed)?;
        let of_keys = homes_of(spec, args, keyspace, partitioning).chain(command.watched);
        let mut homes = of_keys.chain(further_partitions(command, context)).peekable();
        let lacks_all = partitioning.each_partition().all(|id| self.doubts.contains_key(&id));
        let is_keyless = homes.peek().is_none();
        let of_keys = homes.filter_map(|id| self.doubts.get(&id));
        let of_all =
            self.doubts.values().filter(|it| is_keyless && (lacks_all || it.0 == Doubt::Asked));
        let Some((_, since)) =
            of_keys.chain(of_all).find(|it| needs_majority || it.0 == Doubt::Asked)
        else {
            return Ok(());
        };
        let waited = now.since(*since);
        if !needs_majority {
            return wait_if(waited < timeout);
        }
        wait_if(waited.0 % (timeout.0 + REFUSES_FOR.0) < timeout.0)?;
        Err(Stop::Refuse(Bar::Behind))
    }

    /// Whether this engine may lack a change of the users.
    pub(in crate::engine::clients) fn may_lack_users(&self, context: &Context<'_>) -> bool {
        self.doubts.contains_key(&context.partitioning.first())
    }

    /// Whether a transaction must not go to the coordinator yet. Admission knew only its keys.
    pub(in crate::engine::clients) fn doubts_coordinator(&self) -> bool {
        self.doubts.contains_key(&PartitionId::RING)
    }

    /// Holds commands until the next review.
    pub(in crate::engine::clients) fn doubt_all(&mut self) {
        self.is_behind = true;
        self.has_resumed = true;
    }

    /// Judges the partitions anew, after answers or changes of contacts.
    pub(in crate::engine::clients) fn review(
        &mut self,
        everywhere: &Everywhere,
        router: &Router,
        context: &mut Context<'_>,
    ) {
        let before = core::mem::take(&mut self.doubts);
        let me = context.config.node;
        let is_current = |node: NodeId| node == me || everywhere.is_current_with(node);
        if everywhere::is_enabled(context) && !context.ring.nodes().all(is_current) {
            let has_current = has_majority(is_current, context);
            let has_connected = has_majority(|it| it == me || context.peers.connected(it), context);
            let all = context.partitioning.each_partition().chain([PartitionId::RING]);
            for id in all.filter(|id| !has_current(*id)) {
                let doubt = if has_connected(id) { Doubt::Asked } else { Doubt::OutOfReach };
                // The voters of a leader may differ from those in the ring.
                if doubt == Doubt::Asked || !router.leader(id).is_some_and(is_current) {
                    let lasting = before.get(&id).copied().filter(|it| it.0 == doubt);
                    self.doubts.insert(id, lasting.unwrap_or((doubt, context.now.mono)));
                }
            }
        }
        // The next turn takes the commands that were held back.
        context.sessions.urgent |= core::mem::take(&mut self.has_resumed) || self.doubts != before;
        if self.is_behind && self.doubts.is_empty() {
            context.sessions.iter_mut().for_each(|(_, client)| client.has_unsure_login = false);
        }
        self.is_behind = !self.doubts.is_empty();
    }
}

/// The partitions that a command uses besides those of its own keys.
fn further_partitions(command: &Offered<'_>, context: &Context<'_>) -> BTreeSet<PartitionId> {
    let partitioning = context.partitioning;
    let client = context.sessions.client(command.client).expect("it has just asked");
    match (command.spec.scope, client.connection.transaction.as_deref()) {
        (Scope::WriteUsers, _) => [partitioning.first()].into(),
        (Scope::Publish, _) => [partitioning.partition_of(command.args.at(1))].into(),
        (Scope::EveryWrite(_) | Scope::EveryRead(_), _) => partitioning.each_partition().collect(),
        (Scope::Exec, Some(own)) if own.publishes || !own.others.is_empty() => {
            partitioning.each_partition().collect()
        }
        (Scope::Exec, Some(own)) if own.is_across => participants(&own.collected, context),
        _ => BTreeSet::new(),
    }
}

/// Tells whether a majority of a partition passes a test. In a large cluster, any neighbour stands
/// in for a node that sends no heartbeats.
fn has_majority(
    passes: impl Fn(NodeId) -> bool,
    context: &Context<'_>,
) -> impl Fn(PartitionId) -> bool {
    let neighbours = || context.peers.peers().iter().filter(|it| it.contact.neighbour);
    let has_stand_in = neighbours().next().is_none() || neighbours().any(|it| passes(it.node));
    let is_far = |node| !context.peers.peer(node).is_some_and(|it| it.contact.neighbour);
    move |id| {
        let voters = context.ring.row(id).voters();
        let counts = |node: &&NodeId| passes(**node) || has_stand_in && is_far(**node);
        2 * voters.iter().filter(counts).count() > voters.len()
    }
}
