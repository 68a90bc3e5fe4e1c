//! Disconnects clients that were silent for too long, by Redis's setting `timeout`. A client that
//! sends a command byte by byte stays silent until all of it has arrived. A client is not silent
//! while it waits for a reply or for messages, or reads a long reply or a backup. A stall of
//! the engine does not count as silence, since the client may have been waiting for it.

use core::hint::cold_path;

use crate::command::connection::Settings;
use crate::context::Context;
use crate::engine::backup::Backups;
use crate::time::{Instant, Span};

/// Time between two checks of all clients.
const CHECK_EVERY: Span = Span::millis(1_000);

/// How long clients may be silent, and when they are checked next.
#[derive(Clone, Copy, Debug)]
pub(in crate::engine) struct Idle {
    max: Span,
    /// `None` if silence has no limit.
    check_at: Option<Instant>,
}

impl Idle {
    /// Reads the settings.
    pub(in crate::engine::clients) fn new(settings: &Settings, now: Instant) -> Self {
        let max = Span::millis(settings.clients().timeout_s.saturating_mul(1_000));
        let check_at = (max > Span(0)).then(|| now.plus(CHECK_EVERY));
        Self { max, check_at }
    }

    /// When the next check is due.
    pub(in crate::engine) fn wake(&self) -> Option<Instant> {
        self.check_at
    }

    /// Disconnects silent clients, if a check is due.
    pub(in crate::engine) fn hang_up(&mut self, backups: &Backups, context: &mut Context<'_>) {
        let now = context.now.mono;
        let Some(due) = self.check_at.filter(|at| *at <= now) else { return };
        cold_path();
        self.check_at = Some(now.plus(CHECK_EVERY));
        for (id, client) in context.sessions.iter_mut() {
            let connection = &client.connection;
            if client.pending() > 0
                || connection.is_listening()
                || connection.within
                || backups.is_read_by(id)
            {
                // Its wait may end at any time before the next check.
                client.active_until = now.plus(CHECK_EVERY);
                continue;
            }
            let silent_since = connection.last_used.max(client.active_until);
            client.active_until = silent_since.plus(now.since(due)).min(now);
            if client.active_until.plus(self.max) <= now {
                client.kill(&mut context.out.closes);
            }
        }
    }
}
