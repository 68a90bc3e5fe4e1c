//! Goes on with parked commands. Their owners know only a few parts of the engine, so they leave it
//! to this file to run a command.

use alloc::vec::Vec;
use core::hint::cold_path;

use crate::command::{Retry, Scope};
use crate::context::Context;
use crate::engine::clients::parked::Parts;
use crate::engine::clients::parked::login::{Looked, Next};
use crate::engine::clients::{Asked, Clients};
use crate::engine::partitions::Partitions;
use crate::message::Ticket;
use crate::outputs::SecretOutcome;
use crate::resp::ArgsBuffer;
use crate::session::{Kept, Sender, Words};

impl Clients {
    /// Takes the replies that are not for clients, and goes on with all that has waited for them.
    #[inline]
    pub(in crate::engine) fn resume(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if !context.sessions.channels.reports.is_empty() {
            for (ticket, reply) in core::mem::take(&mut context.sessions.channels.reports) {
                self.take_script_report(ticket, &reply, partitions, context);
            }
        }
        if context.sessions.has_caught() {
            self.take_caught(partitions, context);
        }
        for info in self.parked.census.end_round(context).into_iter().flatten() {
            let mut buffer = ArgsBuffer::default();
            self.on_connection(&info.asked(&mut buffer), &Looked::NotYet, partitions, context);
        }
        while let Some(client) = context.sessions.resumed() {
            self.run_rest(client, partitions, context);
        }
        while let Some((ticket, kept, retry)) = context.sessions.take_handed_back() {
            self.resend((ticket, *kept, retry), partitions, context);
        }
        if context.sessions.has_turns() {
            self.send_pipelines(partitions, context);
        }
        while let Some((ticket, reason)) = context.sessions.take_notice() {
            self.parked.take_notice(ticket.client, reason, &mut self.backups, context);
        }
    }

    /// Gives each reply to its sender, or to the owner of its parked command.
    #[cold]
    fn take_caught(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        for (ticket, reply) in context.sessions.take_caught() {
            let Self { parked, router, users, resharding, refusals, publishers, .. } = self;
            match Sender::of(ticket) {
                None => {
                    let parts = Parts { router, users, resharding };
                    let unit =
                        parked.take_reply(ticket, &reply, parts, refusals, partitions, context);
                    if let Some(reply) = unit {
                        self.take_unit(ticket.client, &reply, context);
                    }
                }
                Some(Sender::Pop) => parked.blocked.take_popped(ticket.sequence, &reply, context),
                Some(Sender::Publisher) => {
                    publishers.take_reply((ticket.sequence, &reply), router, partitions, context);
                }
                Some(Sender::Census) => parked.census.take_reply(ticket, &reply),
                Some(Sender::Unanswered) => {}
                Some(Sender::ReshardPause) => resharding.take_count(ticket, &reply),
                Some(Sender::Copier(source)) => {
                    resharding.take_import(source, ticket, &reply, context.now.mono);
                }
            }
        }
    }

    /// Sends a command again that a partition has handed back.
    #[cold]
    fn resend(
        &mut self,
        (ticket, kept, retry): (Ticket, Kept, Retry),
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Kept { spec, keyspace, proto, agreed, words, route } = kept;
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = match &words {
            Words::Command(words) => buffer.decode(words).expect("it was encoded here"),
            Words::Transaction(_) => buffer.compose(&mut bytes, &[b"exec"]),
        };
        let asked = &Asked { spec, args, ticket, keyspace, proto, agreed, home: None };
        let how = (route, retry);
        match &words {
            Words::Transaction(commands) => {
                self.resend_transaction(asked, commands.clone(), how, partitions, context);
            }
            _ if spec.runs_script() => self.resend_script(asked, how, partitions, context),
            Words::Command(_) => self.start(asked, partitions, context),
        }
    }

    /// Does what is due for the commands that wait for an element.
    pub(in crate::engine) fn serve_blocked(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Self { parked, router, users, resharding, .. } = self;
        if core::mem::take(&mut router.changed) {
            parked.blocked.leaders_changed(router);
        }
        parked.blocked.go_on(Parts { router, users, resharding }, partitions, context);
    }

    /// Goes on with a command whose passwords are hashed.
    pub(in crate::engine) fn secrets_done(
        &mut self,
        number: u64,
        outcomes: Option<&[SecretOutcome]>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        self.users.urgent |= self.users.relogins.secrets_done(number, outcomes, context);
        let next = self.parked.logins.secrets_done(number, outcomes, &mut self.users, context);
        let Some((command, next)) = next else { return };
        let mut buffer = ArgsBuffer::default();
        let asked = &command.asked(&mut buffer);
        match next {
            Next::Run(looked) => self.on_connection(asked, &looked, partitions, context),
            Next::SetUser(words) => {
                let mut buffer = ArgsBuffer::default();
                let mut bytes = Vec::new();
                let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
                let args = buffer.compose(&mut bytes, &words);
                self.router.ask_one(&Asked { args, ..*asked }, partitions, context);
            }
        }
    }

    /// Takes news of the users, and goes on with the logins that waited for them.
    pub(in crate::engine) fn hear_of_users(
        &mut self,
        partitions: &Partitions,
        context: &mut Context<'_>,
    ) {
        self.checks.returning.review(&self.users, context);
        let Some(asked_at) = self.users.hear(partitions, context) else { return };
        cold_path();
        let mut buffer = ArgsBuffer::default();
        let Self { parked, users, everywhere, .. } = self;
        for (command, looked) in parked.logins.refreshed(asked_at, users, everywhere, context) {
            let asked = &command.asked(&mut buffer);
            if asked.spec.scope == Scope::WriteUsers {
                self.parked.logins.on_set_user(asked, &looked, &mut self.users, context);
            } else {
                self.on_connection(asked, &looked, partitions, context);
            }
        }
    }
}
