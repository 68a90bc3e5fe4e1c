//! The owners of parked commands, one for each reason in [`Parked`].
//!
//! An owner parks a command with [`Sessions::park`](crate::session::Sessions::park), keeps its
//! state, and resumes it. Whatever happens to a parked command from outside is one `match` here.
//! Backups and tracking are larger parts of their own, which park commands in the same way.

pub(super) mod across;
pub(super) mod blocking;
pub(super) mod census;
mod cursors;
pub(super) mod exec;
mod former_writers;
pub(in crate::engine) mod login;
mod password_rules;
pub(super) mod questions;
mod ranges;
mod saves;
mod scans;
mod searches;
pub(super) mod spanning;
pub(super) mod wait;

use alloc::borrow::Cow;

use crate::command::connection::Refusals;
use crate::command::{self, Collected};
use crate::context::Context;
use crate::engine::backup::Backups;
use crate::engine::clients::Asked;
use crate::engine::clients::route::router::Router;
use crate::engine::clients::scripts::enveloped;
use crate::engine::partitions::Partitions;
use crate::engine::reshard::Resharding;
use crate::engine::users::Users;
use crate::ids::ClientId;
use crate::message::Ticket;
use crate::resp::ArgsBuffer;
use crate::session::Parked;

use across::Submitter;
use blocking::Blocked;
use census::Census;
use login::Logins;
use ranges::Ranges;
use saves::Savers;
use scans::Scans;
use searches::Searches;
use spanning::Spans;
use wait::Waits;

/// The parked commands of one engine.
#[derive(Debug, Default)]
pub(in crate::engine) struct ParkedCommands {
    pub(in crate::engine) blocked: Blocked,
    pub(in crate::engine) waits: Waits,
    pub(in crate::engine) logins: Logins,
    pub(in crate::engine) savers: Savers,
    pub(in crate::engine) census: Census,
    pub(in crate::engine) submitter: Submitter,
    pub(in crate::engine) ranges: Ranges,
    pub(in crate::engine) searches: Searches,
    pub(super) scans: Scans,
    pub(super) spans: Spans,
}

/// The other parts of the engine that an owner may need.
#[derive(Clone, Copy, Debug)]
pub(super) struct Parts<'a> {
    pub(super) router: &'a Router,
    pub(super) users: &'a Users,
    pub(super) resharding: &'a Resharding,
}

impl ParkedCommands {
    /// Resumes a command whose reply was caught, and gives that to its owner. Returns the reply to
    /// a unit of a pipeline.
    pub(super) fn take_reply<'r>(
        &mut self,
        ticket: Ticket,
        reply: &'r [u8],
        parts: Parts<'_>,
        refusals: &mut Refusals,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Option<Cow<'r, [u8]>> {
        let reason = context.sessions.parked(ticket.client).expect("only then is a reply caught");
        context.sessions.resume(ticket, reason);
        match reason {
            Parked::Users => self.logins.take_change(ticket, reply, context),
            Parked::Watch => exec::take_watched(ticket, reply, context),
            Parked::Exec => exec::take_applied(ticket, reply, context),
            Parked::Across => {
                let cursors = &mut self.searches.cursors;
                return self.submitter.take(ticket, reply, (parts, cursors), partitions, context);
            }
            Parked::Pipeline => return Some(reply.into()),
            Parked::Stage => self.spans.take(ticket, reply, parts.router, partitions, context),
            Parked::Scan => self.scans.take(ticket.client, reply, parts, partitions, context),
            Parked::Range => self.ranges.take(ticket.client, reply, context),
            Parked::Search => {
                let rest =
                    self.searches.take(ticket.client, reply, parts.users, refusals, context)?;
                let mut buffer = ArgsBuffer::default();
                let asked = &rest.asked(&mut buffer);
                if asked.spec.changes_indexes() {
                    self.change_indexes(asked, parts.router, partitions, context);
                } else {
                    self.submitter.submit(asked, enveloped(asked, parts.users, context), context);
                }
            }
            Parked::Element
            | Parked::Replicas
            | Parked::Login
            | Parked::Everywhere
            | Parked::Save
            | Parked::Backup
            | Parked::Tracking
            | Parked::Census => unreachable!("{reason:?} catches no reply"),
        }
        None
    }

    /// Lets all partitions change their catalogs, as one transaction if they are several.
    pub(super) fn change_indexes(
        &mut self,
        asked: &Asked<'_>,
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if let Some(error) = command::refusal_of_definition(asked.spec, &asked.args, asked.proto) {
            context.reply_bytes(asked.ticket, &error);
        } else if context.partitioning.partitions() > 1 {
            self.submitter.submit(
                asked,
                Collected::of(asked.keyspace, &asked.args, context.ring.level()),
                context,
            );
        } else {
            router.route(asked, partitions, context);
        }
    }

    /// All replies before the parked command of a client are out, so that command can begin.
    pub(super) fn take_notice(
        &mut self,
        client: ClientId,
        reason: Parked,
        backups: &mut Backups,
        context: &mut Context<'_>,
    ) {
        let now = context.now.mono;
        match reason {
            Parked::Element => self.blocked.start(client, now),
            Parked::Replicas => self.waits.start(client, now),
            Parked::Save => self.savers.start(client, context),
            Parked::Backup => backups.start(client, context),
            Parked::Across => self.submitter.start(client),
            Parked::Range => self.ranges.start(client),
            Parked::Search => self.searches.start(client, now),
            Parked::Login
            | Parked::Users
            | Parked::Everywhere
            | Parked::Tracking
            | Parked::Census
            | Parked::Watch
            | Parked::Exec
            | Parked::Pipeline
            | Parked::Scan
            | Parked::Stage => unreachable!("{reason:?} has begun at once"),
        }
    }

    /// Ends the wait of a blocked client, with an error or as its timeout would. Returns whether it
    /// was blocked.
    pub(in crate::engine) fn unblock(
        &mut self,
        client: ClientId,
        error: bool,
        context: &mut Context<'_>,
    ) -> bool {
        match context.sessions.parked(client) {
            Some(Parked::Element) => self.blocked.end(client, error, context.now.mono),
            Some(Parked::Replicas) => self.waits.end(client, error, context),
            _ => false,
        }
    }

    /// A client has disconnected, and its session is about to end.
    pub(super) fn client_gone(
        &mut self,
        client: ClientId,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        // Its writes of level `all` wait for replicas too, although they are not parked.
        self.waits.client_gone(client);
        let Some(reason) = context.sessions.parked(client) else { return };
        match reason {
            Parked::Element => self.blocked.client_gone(client, partitions, context),
            Parked::Login | Parked::Everywhere => self.logins.client_gone(client),
            Parked::Save => self.savers.client_gone(client),
            Parked::Census => self.census.client_gone(client),
            Parked::Across => self.submitter.client_gone(client),
            Parked::Stage => self.spans.client_gone(client),
            Parked::Scan => self.scans.client_gone(client),
            Parked::Range => self.ranges.client_gone(client),
            Parked::Search => self.searches.client_gone(client),
            // Their state ends with the session, or their owner looks after all its clients.
            Parked::Watch
            | Parked::Exec
            | Parked::Pipeline
            | Parked::Users
            | Parked::Replicas
            | Parked::Backup
            | Parked::Tracking => {}
        }
    }

    /// The number of commands that wait for an element or for replicas.
    pub(in crate::engine) fn blocked_commands(&self) -> usize {
        self.blocked.len() + self.waits.len()
    }

    /// The bytes that owners keep, except those that count for their clients.
    pub(super) fn memory(&self) -> usize {
        let Self { logins, census, submitter, spans, ranges, scans, searches, .. } = self;
        logins.memory()
            + census.memory()
            + submitter.memory()
            + spans.memory()
            + ranges.memory()
            + scans.memory()
            + searches.memory()
    }
}
