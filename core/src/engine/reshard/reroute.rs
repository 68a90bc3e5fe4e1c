//! Sends commands to the new partitions that were on their way to the old ones at the switch.
//!
//! The first command of a client goes there at once, if one new partition can take it. Any other is
//! handed back to the engine of its client, which begins it anew after the earlier replies.
//!
//! **Invariant: a client with such commands sends no other until they are answered.**

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use crate::command::{self, Collected, Scope};
use crate::context::{Context, Origin, Request};
use crate::engine::clients::route::router::{Router, partition_of};
use crate::engine::clients::{Asked, WATCH};
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, Key, PartitionId};
use crate::message::{self, Agreed, Handoff, Message};
use crate::placement::Partitioning;
use crate::resp::ArgsBuffer;
use crate::session::{ENGINE, Form, Route, Sessions, Undone, Words};

/// The clients that had open commands at the last switch.
#[derive(Debug, Default)]
pub(in crate::engine) struct Rerouting(BTreeSet<ClientId>);

impl Rerouting {
    /// The ring has replaced the partitions. A blocking command waits for earlier ones by itself.
    pub(super) fn begin(&mut self, sessions: &Sessions) {
        let open = sessions.iter().filter(|(_, it)| it.unanswered() > 0 && !it.connection.blocked);
        self.0 = open.map(|(id, _)| id).collect();
    }

    /// Whether the next command of a client has to wait.
    #[inline]
    pub(in crate::engine) fn holds(&mut self, client: ClientId, sessions: &Sessions) -> bool {
        if self.0.is_empty() || !self.0.contains(&client) {
            return false;
        }
        let waits = sessions.client(client).is_some_and(|it| it.unanswered() > 0);
        if !waits {
            self.0.remove(&client);
        }
        waits
    }

    pub(in crate::engine) fn client_gone(&mut self, client: ClientId) {
        self.0.remove(&client);
    }
}

/// Sends the commands on that are known to have had no effect.
#[cold]
pub(super) fn go_on(router: &Router, partitions: &mut Partitions, context: &mut Context<'_>) {
    let mut buffer = ArgsBuffer::default();
    let agreed = Agreed::default();
    for (partition, stored) in partitions.stranded.go_on(context) {
        let Request { origin, spec, args, keyspace, proto, .. } = stored.request(&mut buffer);
        let goes_on = match origin {
            _ if origin.ticket().is_none_or(|ticket| ticket.client == ENGINE) => false,
            // The engine of the client has counted the subscription, and must not do so again.
            _ if matches!(spec.scope, Scope::Subscribe(_) | Scope::Unsubscribe(_)) => false,
            Origin::Client(ticket) => {
                let asked = Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
                send_again(&asked, partition, router, partitions, context)
            }
            Origin::Engine(to, ticket) => {
                let args = &stored.args;
                let handoff = Handoff { partition, ticket, proto, keyspace, agreed, args };
                message::send(&mut context.out.handoffs, to.0.into(), &Message::Handoff(handoff));
                true
            }
            Origin::None | Origin::Peer { .. } => false,
        };
        if !goes_on {
            context.reply_to(partition, origin, proto, |reply| reply.error(command::SEALED));
        }
    }
}

/// Lets a command of a client here go on without its `old` partition. Returns whether it can.
fn send_again(
    asked: &Asked<'_>,
    old: PartitionId,
    router: &Router,
    partitions: &mut Partitions,
    context: &mut Context<'_>,
) -> bool {
    let Some(Undone { form, is_next, is_behind }) = context.sessions.undone(asked.ticket) else {
        return false;
    };
    if asked.spec.id == WATCH {
        // The switch has outdated its transaction, so the versions of its keys do not matter.
        context.reply_to(old, Origin::Client(asked.ticket), asked.proto, |reply| reply.array(0));
        return true;
    }
    let may_leave = !is_behind && (is_next || form != Form::Whole);
    let home = new_home(asked, context.partitioning).filter(|_| may_leave);
    let is_split = matches!(asked.spec.scope, Scope::SplitRead(_) | Scope::SplitWrite(_));
    match (form, home) {
        (Form::Kept, _) => context.sessions.hand_back(asked.ticket),
        (_, Some(home)) => {
            router.ask(home, asked, asked.ticket.part, &asked.args, partitions, context);
        }
        (Form::Whole, None) if let Some(words) = words_of_client(asked) => {
            asked.keep(words, Route::to(old), context.sessions);
            context.sessions.hand_back(asked.ticket);
        }
        (Form::Part, None) if is_split && !is_behind => divide(asked, router, partitions, context),
        _ => return false,
    }
    true
}

/// The one partition that runs a command now, if it can take the command as it is.
fn new_home(asked: &Asked<'_>, partitioning: &Partitioning) -> Option<PartitionId> {
    let Asked { spec, ref args, keyspace, .. } = *asked;
    match spec.scope {
        _ if spec.runs_script() => None,
        Scope::Publish => Some(partitioning.partition_of(args.at(1))),
        Scope::Read | Scope::Write | Scope::SplitRead(_) | Scope::SplitWrite(_) => {
            partition_of(spec, args, keyspace, partitioning).ok()?
        }
        _ => None,
    }
}

/// A command as its client has sent it, without what was added for the old partition.
fn words_of_client(&Asked { spec, ref args, .. }: &Asked<'_>) -> Option<Words> {
    match spec.scope {
        Scope::Exec => Some(Words::Transaction(Collected::reopen(args))),
        _ if spec.runs_script() => Some(Words::Command(args.part(0, args.len() - 1)?.encoded())),
        _ if spec.manages_scripts() => None,
        Scope::Read
        | Scope::Write
        | Scope::SplitRead(_)
        | Scope::SplitWrite(_)
        | Scope::EveryRead(_)
        | Scope::EveryWrite(_)
        | Scope::Publish => Some(Words::Command(args.encoded())),
        _ => None,
    }
}

/// Asks each new partition for its own keys of one part of a command.
fn divide(
    asked: &Asked<'_>,
    router: &Router,
    partitions: &mut Partitions,
    context: &mut Context<'_>,
) {
    let Asked { spec, ref args, keyspace, .. } = *asked;
    let mut commands: Vec<(PartitionId, Vec<&[u8]>)> = Vec::new();
    let mut shares = Vec::new();
    for (at, keys) in spec.keys_in(args) {
        let home = context.partitioning.home_of(Key { keyspace, name: args.at(at) });
        let share = commands.iter().position(|(id, _)| *id == home).unwrap_or_else(|| {
            commands.push((home, vec![args.at(0)]));
            commands.len() - 1
        });
        commands[share].1.extend((at..at + keys.step()).map(|at| args.at(at)));
        shares.push(share as u16);
    }
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    for (part, (home, words)) in
        context.sessions.divide(asked.ticket, &shares).into_iter().zip(commands)
    {
        router.ask(home, asked, part, &buffer.compose(&mut bytes, &words), partitions, context);
    }
}
