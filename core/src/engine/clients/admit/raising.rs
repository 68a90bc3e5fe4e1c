//! `RING UPGRADE`, and the commands that need it first.
//!
//! If all members have announced the newest [`Level`], `RING UPGRADE` waits while the ring rises to
//! it. Otherwise its error names a member that has not. So no log gets an entry that a replica
//! cannot read. A member that is down counts with its last announcement: an older program could not
//! connect.
//!
//! **Invariant: only `RING UPGRADE` asks for more than [`Level::LOWEST`].** A rise ends the way
//! back to the previous release, so an operator decides on it.

use alloc::format;
use alloc::string::String;

use crate::command::{self, CommandId};
use crate::context::Context;
use crate::engine::clients::admit::founding::Missing;
use crate::engine::clients::admit::{Bar, Offered, Stop, Verdict};
use crate::event::{Event, Rise};
use crate::eventual::is_founded;
use crate::ids::{ClientId, NodeId, PartitionId};
use crate::resp::Args;
use crate::resp::Reply;
use crate::ring::{Change, Level};
use crate::time::Instant;

const SETUSER: CommandId = CommandId::named("acl|setuser");
const FT_CREATE: CommandId = CommandId::named("ft.create");
const RING_SET: CommandId = CommandId::named("ring|set");
const UPGRADE: CommandId = CommandId::named("ring|upgrade");

const RING_STUCK: &str =
    "TRYAGAIN The ring cannot raise the level of the cluster; nothing was done";
const NOT_UPGRADED: &str = "ERR this command needs `driftless ring upgrade` first";

/// Why the cluster does not rise to the level of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine) enum Obstacle {
    /// An operator has to ask for it.
    NotUpgraded,
    /// The ring has not risen in time.
    RingStuck,
    /// The level of this member is unknown.
    Silent(NodeId),
    /// This member speaks a lower level.
    TooOld { node: NodeId, spoken: Level },
}

impl Obstacle {
    /// Replies with the error.
    pub(super) fn put(self, reply: &mut Reply<'_>) {
        let needed = Level::SPOKEN;
        match self {
            Self::NotUpgraded => reply.error(NOT_UPGRADED),
            Self::RingStuck => reply.error(RING_STUCK),
            Self::Silent(NodeId(node)) => reply.error_format(format_args!(
                "ERR node {node} is silent, and {} need all members: start it, or remove it",
                needed.feature()
            )),
            Self::TooOld { node: NodeId(node), spoken: Level(spoken) } => {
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

/// The `RING UPGRADE` commands of one engine that wait for the ring.
#[derive(Debug, Default)]
pub(in crate::engine) struct Raising {
    /// The first one that has asked since the last heartbeat.
    wanted: Option<Rise>,
    /// Whether the ring was asked at the last heartbeat.
    has_asked: bool,
    /// The heartbeat at which commands began to wait.
    since: Option<Instant>,
}

impl Raising {
    /// Refuses a command that needs a higher level, and holds `RING UPGRADE` until that has come.
    #[inline(always)]
    pub(super) fn check(&mut self, command: &Offered<'_>, context: &Context<'_>) -> Verdict {
        let Offered { client, spec, args, .. } = *command;
        let level = context.ring.level();
        if level == Level::SPOKEN {
            return Ok(());
        }
        let needed = match spec.id {
            UPGRADE => return self.upgrade(client, context),
            SETUSER => command::access::level_of_rules(args),
            FT_CREATE => command::level_of_definition(args),
            RING_SET if splits_multi_key(args) => Level::RELEASE_0_8,
            _ => spec.level,
        };
        if needed > level { Err(Stop::Refuse(Bar::Level(Obstacle::NotUpgraded))) } else { Ok(()) }
    }

    #[cold]
    fn upgrade(&mut self, client: ClientId, context: &Context<'_>) -> Verdict {
        let sender = &context.sessions.client(client).expect("it has just asked").connection;
        if sender.transaction.is_some() {
            // A transaction refuses it, so it must have no effect.
            return Ok(());
        }
        let waited = self.since.map(|since| context.now.mono.since(since));
        let is_stuck = waited >= Some(context.config.timing.request_timeout);
        // The founding brings its level in a moment.
        let bar = match obstacle(context).filter(|_| is_founded(context.ring)) {
            Some(obstacle) => Bar::Level(obstacle),
            None if is_stuck && !is_founded(context.ring) => Bar::Unfounded(Missing::of(context)),
            None if is_stuck => Bar::Level(Obstacle::RingStuck),
            None => {
                let user = String::from_utf8_lossy(sender.user());
                let address = sender.address_or_unknown();
                let cause = format!("RING UPGRADE from user {user} at {address}").into();
                self.wanted.get_or_insert(Rise { level: Level::SPOKEN, cause });
                return Err(Stop::Wait);
            }
        };
        Err(Stop::Refuse(bar))
    }

    /// At each heartbeat: the change to ask for, while commands wait.
    pub(in crate::engine) fn tick(&mut self, context: &mut Context<'_>) -> Option<Change> {
        let wanted = self.wanted.take().filter(|_| context.ring.level() < Level::SPOKEN);
        let had_asked = core::mem::take(&mut self.has_asked);
        // The ring may have got another member since the command was held back.
        let is_possible = wanted.is_some() && obstacle(context).is_none();
        // While a member is in the way, nothing waits for the ring, so that time does not count.
        let waits = is_possible || wanted.is_some() && !is_founded(context.ring);
        self.since = waits.then(|| self.since.unwrap_or(context.now.mono));
        let rise = wanted.filter(|_| is_possible)?;
        self.has_asked = true;
        if !had_asked && is_founded(context.ring) {
            context.out.events.push(Event::Rise(rise.into()));
        }
        Some(Change::Raise(context.ring.epoch(), Level::SPOKEN))
    }
}

/// A member whose level is unknown, or too low.
fn obstacle(context: &Context<'_>) -> Option<Obstacle> {
    let Context { ring, peers, .. } = context;
    // A removed node may still lead the ring, and then has to read the request.
    let deciders = ring.row(PartitionId::RING).nodes().filter(|node| peers.alive(*node));
    ring.nodes().chain(deciders).find_map(|node| match context.level_of(node) {
        None => Some(Obstacle::Silent(node)),
        Some(spoken) => (spoken < Level::SPOKEN).then_some(Obstacle::TooOld { node, spoken }),
    })
}

/// Whether a `RING SET` turns `atomic-multi-key` off.
fn splits_multi_key(args: &Args<'_>) -> bool {
    let is =
        |at, word: &str| args.get(at).is_some_and(|it| it.eq_ignore_ascii_case(word.as_bytes()));
    is(2, "atomic-multi-key") && (is(3, "no") || is(3, "off"))
}
