//! The clients of an engine while the partitions are replaced.
//!
//! The engine takes no commands on keys, and waits for the replies to those that it has. So no
//! command has to find its way from an old partition to a new one. Meanwhile, the new partitions
//! count the subscribers.
//!
//! The versions of watched keys mean nothing in the new partitions. So a client that watches keys
//! may go on for a moment, to reach its EXEC.

use crate::command::{Scope, Spec};
use crate::context::Context;
use crate::engine::clients::Clients;
use crate::engine::clients::admit::{Offered, Verdict, wait_if};
use crate::engine::clients::multi;
use crate::engine::clients::server::shared_settings::names_shared_setting;
use crate::engine::partitions::Partitions;
use crate::eventual::is_founded;
use crate::ids::ClientId;
use crate::message::Ticket;
use crate::resp::Args;
use crate::ring::{Phase, Reshard, Ring};
use crate::session::{Client, Sender, Sessions};
use crate::time::{Instant, Span};

use crate::engine::reshard::Resharding;

/// How long a pause waits for clients that watch keys.
const WATCH_GRACE: Span = Span::millis(100);

/// The pause of one engine.
#[derive(Debug)]
pub(super) struct Pause {
    /// As it was when the pause began.
    reshard: Reshard,
    /// If the ring is stuck, commands go on then. They get an error if their partition is sealed.
    until: Instant,
    /// Clients that watch keys go on until then.
    spares_until: Instant,
    /// The number of replies that the new partitions owe for subscribers.
    uncounted: usize,
    pub(super) reported: bool,
}

impl Pause {
    fn spares(&self, client: &Client, ring: &Ring, now: Instant) -> bool {
        let transaction = client.connection.transaction.as_ref();
        now < self.spares_until
            && ring.pause() == Some(&self.reshard)
            && transaction.is_some_and(|it| it.collected.watched() > 0 && !it.outdated)
    }

    pub(super) fn take_reply(&mut self, ticket: Ticket, reply: &[u8]) {
        if ticket.sequence == self.reshard.since.0 && reply.starts_with(b"+") {
            self.uncounted -= 1;
        }
    }
}

impl Resharding {
    /// Whether commands on keys have to wait.
    #[inline]
    pub(in crate::engine) fn is_paused(&self, now: Instant) -> bool {
        self.pause.as_ref().is_some_and(|pause| now < pause.until)
    }

    /// Whether that holds for a client.
    #[inline(always)]
    pub(in crate::engine) fn rests(
        &self,
        client: ClientId,
        (sessions, ring): (&Sessions, &Ring),
        now: Instant,
    ) -> bool {
        let spares =
            |pause: &Pause| sessions.client(client).is_some_and(|it| pause.spares(it, ring, now));
        self.is_paused(now) && !self.pause.as_ref().is_some_and(spares)
    }

    /// A command waits while the partitions are replaced, unless its keys are eventual.
    #[inline(always)]
    pub(in crate::engine) fn check(
        &mut self,
        command: &Offered<'_>,
        context: &Context<'_>,
    ) -> Verdict {
        let Offered { client, spec, args, eventual, .. } = *command;
        wait_if(self.holds(client, (spec, args), context) && eventual.is_none())
    }

    #[inline(always)]
    fn holds(
        &mut self,
        client: ClientId,
        (spec, args): (&Spec, &Args<'_>),
        context: &Context<'_>,
    ) -> bool {
        if self.rerouting.holds(client, context.sessions) {
            return true;
        }
        self.rests(client, (context.sessions, context.ring), context.now.mono)
            && match spec.scope {
                Scope::Connection => names_shared_setting(spec, args),
                scope => scope != Scope::WriteRing,
            }
    }
}

impl Clients {
    /// Begins or ends a pause, as a new ring says.
    pub(in crate::engine) fn follow_reshard(
        &mut self,
        before: Option<&Ring>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let ring = context.ring;
        let earlier = self.resharding.pause.take();
        if before.is_some_and(|it| it.partitioning().first() != ring.partitioning().first()) {
            let counted = |it: &Pause| it.reshard.to == *ring.partitioning() && it.uncounted == 0;
            if !earlier.as_ref().is_some_and(counted) || !ring.had_paused(context.config.node) {
                context.close_subscribers();
            }
            self.switch(context);
        }
        // The next turn takes the commands that were held back.
        context.sessions.urgent |= earlier.is_some() || before.is_some_and(|it| !is_founded(it));
        let Some(&reshard) = ring.pause() else { return };
        let goes_on = |it: &Pause| {
            it.reshard == reshard
                || (it.reshard.to == reshard.to && reshard.phase == Phase::Sealing)
        };
        let pause = earlier.filter(goes_on).unwrap_or_else(|| {
            let ticket = Sender::ReshardPause.ticket(reshard.since.0);
            let uncounted = self.count_all_subscribers(ticket, &reshard.to, partitions, context);
            let longest = context.now.mono.plus(reshard.longest_pause());
            let until = longest.plus(context.config.timing.request_timeout);
            let spares = reshard.phase == Phase::Pausing;
            let spares_until = if spares { context.now.mono.plus(WATCH_GRACE) } else { Instant(0) };
            Pause { reshard, until, spares_until, uncounted, reported: false }
        });
        self.resharding.pause = Some(pause);
    }

    /// Whether no command is on its way to a partition any more, and that is not reported yet.
    pub(super) fn has_newly_paused(&mut self, context: &Context<'_>) -> bool {
        let pausing = context.ring.pause().is_some_and(|reshard| reshard.phase == Phase::Pausing);
        let pause = self.resharding.pause.as_mut().filter(|pause| pausing && !pause.reported);
        let Some(pause) = pause.filter(|pause| pause.uncounted == 0) else { return false };
        if context
            .sessions
            .iter()
            .any(|(_, client)| pause.spares(client, context.ring, context.now.mono))
        {
            self.resharding.due = Some(pause.spares_until);
            return false;
        }
        if !context.sessions.unconfirmed.is_empty() {
            // Only the old partitions know the fate of these writes.
            return false;
        }
        let open: usize = context.sessions.iter().map(|(_, client)| client.unanswered()).sum();
        let resting = self.parked.blocked_commands()
            + self.parked.ranges.resting()
            + self.parked.searches.resting()
            + context.sessions.iter().map(|(_, client)| client.resting()).sum::<usize>();
        pause.reported = open <= resting && !self.parked.blocked.is_taking();
        pause.reported
    }

    /// Points all state of the clients at the new partitions.
    fn switch(&mut self, context: &mut Context<'_>) {
        for (_, client) in context.sessions.iter_mut() {
            client.written.switch(context.ring);
            multi::switch(client, context.ring);
        }
        self.parked.waits.switch(context);
        self.parked.blocked.switch(context);
        self.resharding.rerouting.begin(context.sessions);
    }
}
