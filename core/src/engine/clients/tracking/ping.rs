//! PING proves a cache fresh: its reply follows the invalidations of all earlier writes.
//!
//! It waits until each poller has the reply to a later question, which the leader does not hold
//! back. The target of a REDIRECT gets its invalidations from other engines and nodes. So its
//! engine asks the others of its node to *catch up*, and each asks the senders of its streams.
//! Their replies come behind the invalidations.
//!
//! **Invariant: no such wait outlasts a silent poller or stream.** Both end after a second.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::Tracking;
use crate::context::Context;
use crate::ids::{ClientId, EngineId, NodeId};
use crate::message::{Exchange, Memo};
use crate::time::Instant;

/// Those who wait until an engine has sent the invalidations of the writes before some time.
#[derive(Debug, Default)]
pub(super) struct Pings {
    clients: BTreeMap<ClientId, Ping>,
    askers: Vec<Asker>,
    /// By engine: the time in the last question of this one that it has answered.
    engines: BTreeMap<EngineId, Instant>,
    /// When the last target here has sent its PING, until the other engines are asked.
    unasked: Option<Instant>,
}

#[derive(Debug)]
struct Ping {
    since: Instant,
    is_of_target: bool,
    is_ready: bool,
}

/// Another engine or node that waits for this one.
#[derive(Debug)]
struct Asker {
    source: Source,
    /// When it has asked, by its own clock and by the one here.
    asked: Instant,
    since: Instant,
}

#[derive(Clone, Copy, Debug)]
pub(in crate::engine::clients) enum Source {
    Engine(EngineId),
    Stream(NodeId, Exchange),
}

impl Pings {
    pub(super) fn is_empty(&self) -> bool {
        self.clients.is_empty() && self.askers.is_empty()
    }

    pub(super) fn remove(&mut self, client: ClientId) {
        self.clients.remove(&client);
    }
}

impl Tracking {
    /// Whether the PING of a client has to wait.
    #[cold]
    pub(super) fn holds_ping(&mut self, id: ClientId, context: &Context<'_>) -> bool {
        let client = context.sessions.client(id).expect("it has just asked");
        let is_of_target = self.trackers.is_target(client.connection.id);
        if !is_of_target && client.connection.tracking.is_none() {
            return false;
        }
        // The client's own writes come first, and so do the invalidations behind its reads.
        if client.pending() > 0 {
            return true;
        }
        if let Some(&Ping { is_ready, .. }) = self.pings.clients.get(&id) {
            if is_ready {
                self.pings.remove(id);
            }
            return !is_ready;
        }
        let since = context.now.mono;
        self.pings.clients.insert(id, Ping { since, is_of_target, is_ready: false });
        self.hurry(is_of_target, since);
        self.pings.unasked = is_of_target.then_some(since).or(self.pings.unasked);
        true
    }

    /// Another engine or node asks this one to catch up.
    pub(in crate::engine::clients) fn catch_up(
        &mut self,
        source: Source,
        asked: Instant,
        now: Instant,
    ) {
        self.pings.askers.push(Asker { source, asked, since: now });
        self.hurry(matches!(source, Source::Engine(_)), now);
    }

    /// Another engine has caught up.
    pub(in crate::engine::clients) fn note_caught_up(&mut self, engine: EngineId, asked: Instant) {
        self.pings.engines.insert(engine, asked);
    }

    fn hurry(&mut self, includes_streams: bool, now: Instant) {
        self.pollers.values_mut().for_each(|poller| poller.hurry(now));
        if includes_streams {
            self.incoming.hurry(now);
        }
    }

    /// Ends the waits that are over. The invalidations of this turn have left.
    #[cold]
    pub(super) fn serve_pings(&mut self, context: &mut Context<'_>) {
        let config = context.config;
        let others = (0..config.engines).map(EngineId).filter(|it| *it != config.engine);
        if let Some(since) = self.pings.unasked.take() {
            others.clone().for_each(|engine| context.send_memo(engine, Memo::CatchUp(since)));
        }
        let never = Instant(u64::MAX);
        let has_listeners = self.trackers.has_listeners();
        let pollers = self.pollers.values().filter_map(|it| it.known_until(has_listeners));
        let polled = pollers.min().unwrap_or(never);
        let streamed = self.incoming.caught_up_at().unwrap_or(never).min(polled);
        let replies = others.map(|it| self.pings.engines.get(&it).copied().unwrap_or_default());
        let passed_on = replies.min().unwrap_or(never).min(streamed);

        for ping in self.pings.clients.values_mut().filter(|it| !it.is_ready) {
            ping.is_ready = ping.since <= if ping.is_of_target { passed_on } else { polled };
            // The next turn takes the command.
            context.sessions.urgent |= ping.is_ready;
        }
        let is_ready = |it: &mut Asker| match it.source {
            Source::Engine(_) => it.since <= streamed,
            Source::Stream(..) => it.since <= polled,
        };
        for Asker { source, asked, .. } in self.pings.askers.extract_if(.., is_ready) {
            match source {
                Source::Engine(engine) => context.send_memo(engine, Memo::CaughtUp(asked)),
                Source::Stream(node, name) => {
                    self.trackers.streams.tell_caught_up(node, name, asked, context);
                }
            }
        }
    }
}
