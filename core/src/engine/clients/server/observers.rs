//! The way of a command while clients observe others or track keys.
//!
//! Monitors and tracking both need to see each command. One flag tells whether there are any, so
//! other commands pay one comparison.

use crate::context::Context;
use crate::engine::clients::Clients;
use crate::engine::clients::admit::Offered;
use crate::engine::clients::pubsub::audience;
use crate::engine::clients::tracking::Source;
use crate::engine::partitions::Partitions;
use crate::ids::{ClientId, EngineId};
use crate::message::Memo;

impl Clients {
    /// Runs a command that monitors and tracking have to see.
    #[cold]
    #[inline(never)]
    pub(in crate::engine::clients) fn run_observed(
        &mut self,
        command: Offered<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Offered { client, spec, args, queues, .. } = command;
        let uses = if queues { <_>::default() } else { self.tracking.uses(&command, context) };
        self.monitors.show(client, (spec, args), context);
        self.run(&command, partitions, context);
        self.tracking.note_command(client, spec, uses, context);
    }

    /// Counts and shows the calls of the scripts that have ended in this turn.
    pub(in crate::engine) fn report_script_calls(&mut self, context: &mut Context<'_>) {
        context.interpreter.calls.is_monitored = !self.monitors.is_empty();
        if context.interpreter.calls.counts.is_empty() {
            return;
        }
        let log = context.interpreter.calls.take();
        for counts in log.counts {
            self.calls[counts.command.at()] += counts.calls;
            context.sessions.tally.add_errors(counts.command, counts.failed, counts.rejected);
        }
        for (denial, times) in log.denials {
            self.refusals.note_script(denial, times, context.now);
        }
        for line in log.lines.split_inclusive(|byte| *byte == b'\n') {
            self.monitors.show_line(line, context);
        }
    }

    /// Forgets a client as a monitor or for tracking, if it has turned them off or is gone.
    pub(in crate::engine::clients) fn review_observer(
        &mut self,
        client: ClientId,
        context: &mut Context<'_>,
    ) {
        let connection = context.sessions.client(client).map(|client| &client.connection);
        let (monitors, tracks) =
            connection.map_or((false, false), |it| (it.is_monitor, it.tracking.is_some()));
        if !monitors {
            self.monitors.remove(client, context);
        }
        if !tracks {
            self.tracking.remove(client);
        }
        self.count_observers();
    }

    pub(in crate::engine::clients) fn count_observers(&mut self) {
        self.is_observed = !self.monitors.is_empty() || !self.tracking.is_empty();
    }

    /// Takes a memo from another engine of this node.
    pub(in crate::engine) fn on_memo(
        &mut self,
        from: EngineId,
        memo: Memo<'_>,
        context: &mut Context<'_>,
    ) {
        match memo {
            Memo::Slow(entry) => self.delays.add_entry(entry),
            Memo::Spike { event, millis } => self.delays.add_spike(event, millis, context.now.wall),
            Memo::Unmonitored => self.monitors.note_engine(from, false),
            Memo::Line(line) => self.monitors.deliver(line, context),
            Memo::AskConnection(id) => self.tracking.reply_to_engine(from, id, None, context),
            Memo::Invalidation { id, keys } => {
                self.tracking.reply_to_engine(from, id, Some(keys), context);
            }
            Memo::Connection { id, is_open } => self.tracking.note_target(id, is_open, context),
            Memo::AskReceipt(round) => context.send_memo(from, Memo::Receipt(round)),
            Memo::Receipt(round) => context.receipts.take_from_engine(from, round),
            Memo::CatchUp(at) => self.tracking.catch_up(Source::Engine(from), at, context.now.mono),
            Memo::CaughtUp(at) => self.tracking.note_caught_up(from, at),
            Memo::Audience(update) => audience::take_memo(from, update, context),
            Memo::ClientsLeft => self.router.notices.note_clients_left(from),
            Memo::Headroom(node, headroom) => {
                context.peers.hear_of_headroom(node, headroom, context.now.mono);
            }
            Memo::UnderWay(bytes) => context.peers.headrooms.under_way.hear(from, bytes),
            Memo::AwaitsIndex(waits) => self.checks.index_loads.hear(from, waits, context),
            Memo::Permit(..) => unreachable!("the engine takes it itself"),
            Memo::NeedsDisks(id) => {
                context.peers.headrooms.note_need_of_disks(
                    id,
                    context.now.mono,
                    &context.config.timing,
                );
            }
        }
        self.count_observers();
    }
}
