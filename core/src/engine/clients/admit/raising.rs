//! Commands that need a higher [`Level`] than the cluster has.
//!
//! If all members have announced that level, the command waits while the ring rises to it.
//! Otherwise its error names a member that has not. So no log gets an entry that a replica cannot
//! read. A member that is down counts with its last announcement: an older program could not
//! connect.

use crate::command::{self, Scope, Spec};
use crate::context::Context;
use crate::engine::clients::admit::founding::Missing;
use crate::engine::clients::admit::rise::{Rise, UPGRADE};
use crate::engine::clients::admit::{Bar, Offered, Stop, Verdict, wait_if};
use crate::event::Event;
use crate::eventual::is_founded;
use crate::ids::{ClientId, NodeId, PartitionId};
use crate::resp::{Args, Reply};
use crate::ring::{Change, Level};
use crate::time::Instant;

const RING_STUCK: &str =
    "TRYAGAIN The ring cannot raise the level of the cluster; nothing was done";
const NOT_UPGRADED: &str = "ERR this command needs `driftless ring upgrade` first";

/// Why the cluster does not rise to the level of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine::clients) enum Obstacle {
    /// An operator has to ask for it.
    NotUpgraded,
    /// The ring has not risen in time.
    RingStuck,
    /// The level of this member is unknown.
    Silent { node: NodeId, needed: Level },
    /// This member speaks a lower level.
    TooOld { node: NodeId, spoken: Level, needed: Level },
}

impl Obstacle {
    /// Replies with the error.
    pub(super) fn put(self, reply: &mut Reply<'_>) {
        match self {
            Self::NotUpgraded => reply.error(NOT_UPGRADED),
            Self::RingStuck => reply.error(RING_STUCK),
            Self::Silent { node: NodeId(node), needed } => reply.error_format(format_args!(
                "ERR node {node} is silent, and {} need all members: start it, or remove it",
                needed.feature()
            )),
            Self::TooOld { node: NodeId(node), spoken: Level(spoken), needed } => {
                reply.error_format(format_args!(
                    "ERR node {node} speaks level {spoken} of the protocol, and {} need level {}: \
                     upgrade it",
                    needed.feature(),
                    needed.0
                ));
            }
        }
    }
}

/// The commands of one engine that wait for a level.
#[derive(Debug, Default)]
pub(in crate::engine) struct Raising {
    /// The highest level that a command has asked for since the last heartbeat.
    wanted: Option<Rise>,
    /// The level that the ring was asked for at the last heartbeat.
    asked: Level,
    /// The heartbeat at which commands began to wait.
    since: Option<Instant>,
}

impl Raising {
    /// A command that needs a higher level waits for it, or is refused if it cannot come.
    #[inline(always)]
    pub(super) fn check_level(&mut self, command: &Offered<'_>, context: &Context<'_>) -> Verdict {
        let Offered { client, spec, args, .. } = *command;
        if may_stop(spec, args, context.ring.level()) {
            self.stop(client, spec, args, context)
        } else {
            Ok(())
        }
    }

    #[cold]
    fn stop(
        &mut self,
        client: ClientId,
        spec: &Spec,
        args: &Args<'_>,
        context: &Context<'_>,
    ) -> Verdict {
        let level = match spec.name {
            _ if spec.id == UPGRADE => Level::SPOKEN,
            "acl|setuser" => command::access::level_of_rules(args),
            _ if command::claims_idle(args) => Level::RELEASE_0_5,
            _ if let Some(level) = command::needs_module(spec, args) => level,
            _ if spec.has_new_options(args, context.ring.level()) => Level::RELEASE_0_3,
            _ if command::needs_its_level(spec, args, context.ring) => spec.level,
            _ => Level::FIRST,
        };
        if level <= context.ring.level() {
            return Ok(());
        }
        let waited = self.since.map(|since| context.now.mono.since(since));
        let stuck = waited >= Some(context.config.timing.patience);
        // The founding brings its level in a moment.
        let obstacle = obstacle(level, context).filter(|_| context.ring.epoch().0 > 0);
        let connection = &context.sessions.client(client).expect("it has just asked").connection;
        if spec.id == UPGRADE && connection.transaction.is_some() {
            // A transaction refuses it, so it must have no effect.
            return Ok(());
        }
        let obstacle = match (Rise::for_command(level, spec, connection), obstacle) {
            (None, _) => Obstacle::NotUpgraded,
            (_, Some(obstacle)) => obstacle,
            _ if stuck && !is_founded(context.ring) => {
                return Err(Stop::Refuse(Bar::Unfounded(Missing::of(context))));
            }
            _ if stuck => Obstacle::RingStuck,
            (Some(rise), None) => {
                self.note(rise);
                return Err(Stop::Wait);
            }
        };
        Err(Stop::Refuse(Bar::Level(obstacle)))
    }

    /// Asks for a level at the next heartbeat, without a command.
    pub(in crate::engine) fn want(&mut self, level: Level) {
        if level > Level::FIRST {
            self.note(Rise::for_feature(level));
        }
    }

    fn note(&mut self, rise: Rise) {
        if self.wanted.as_ref().is_none_or(|wanted| wanted.level() < rise.level()) {
            self.wanted = Some(rise);
        }
    }

    /// The same, if all members speak the level. Returns whether they do.
    pub(in crate::engine) fn ask(&mut self, level: Level, context: &Context<'_>) -> bool {
        let is_possible = level <= Level::LAST_ON_USE && obstacle(level, context).is_none();
        if is_possible {
            self.want(level);
        }
        is_possible
    }

    /// A write waits until the log can carry its bound. If the level cannot rise, the write runs
    /// without a bound, as in older releases.
    #[inline(always)]
    pub(super) fn check_bound(&mut self, command: &Offered<'_>, context: &Context<'_>) -> Verdict {
        let Offered { client, spec, args, eventual, .. } = *command;
        if !command::may_multiply(spec) || eventual.is_some() {
            return Ok(());
        }
        let multiplies = if spec.scope == Scope::Exec {
            let client = context.sessions.client(client);
            let transaction = client.and_then(|client| client.connection.transaction.as_ref());
            transaction.is_some_and(|it| it.eventual.is_none() && it.growth.multiplies())
        } else {
            command::multiplies(spec, args)
        };
        let waited = self.since.map(|since| context.now.mono.since(since));
        let stuck = waited >= Some(context.config.timing.patience);
        let holds = multiplies && !stuck && context.may_rise_to(Level::BOUNDED);
        if holds {
            self.want(Level::BOUNDED);
        }
        wait_if(holds)
    }

    /// At each heartbeat: the change to ask for, while commands wait.
    pub(in crate::engine) fn tick(&mut self, context: &mut Context<'_>) -> Option<Change> {
        let wanted = self.wanted.take().filter(|rise| rise.level() > context.ring.level());
        let before = core::mem::take(&mut self.asked);
        // The ring may have got another member since the command was held back.
        let is_possible = |rise: &Rise| obstacle(rise.level(), context).is_none();
        // While a member is in the way, nothing waits for the ring, so that time does not count.
        let waits =
            wanted.as_ref().is_some_and(|it| context.ring.epoch().0 == 0 || is_possible(it));
        self.since = waits.then(|| self.since.unwrap_or(context.now.mono));
        let rise = wanted.filter(is_possible)?;
        self.asked = rise.level();
        if self.asked != before && context.ring.epoch().0 > 0 {
            context.out.events.push(Event::Rise(rise.into()));
        }
        Some(Change::Raise(context.ring.epoch(), self.asked))
    }
}

/// Whether a command may need a higher level than the cluster has. [`Raising::stop`] decides.
#[inline(always)]
fn may_stop(spec: &Spec, args: &Args<'_>, level: Level) -> bool {
    command::exceeds_level(spec, args, level)
        || spec.has_new_options(args, level)
        || level < Level::RELEASE_0_5 && command::claims_idle(args)
        || command::needs_module(spec, args).is_some_and(|needed| level < needed)
        || spec.scope == Scope::WriteUsers
        || spec.id == UPGRADE
}

/// A member whose level is unknown, or too low.
fn obstacle(needed: Level, context: &Context<'_>) -> Option<Obstacle> {
    let Context { ring, peers, .. } = context;
    // A removed node may still lead the ring, and then has to read the request.
    let deciders = ring.row(PartitionId::RING).nodes().filter(|node| peers.alive(*node));
    ring.nodes().chain(deciders).find_map(|node| match context.level_of(node) {
        None => Some(Obstacle::Silent { node, needed }),
        Some(spoken) => (spoken < needed).then_some(Obstacle::TooOld { node, spoken, needed }),
    })
}
