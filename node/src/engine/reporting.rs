//! Copies the facts about an engine to the status of its node, and its events to the log.

use driftless_core::{Event, Instant, Now};

use super::Driver;
use crate::{events, status};

impl Driver {
    /// After a turn: updates the status if it is out of date, but not too often.
    pub(super) fn update_status(&mut self, now: Now) {
        self.status.publish_changes(&self.engine);
        self.status_stale |= !self.engine.finished().is_empty();
        if self.status_stale && now.mono >= self.status_due {
            self.status_stale = false;
            self.status_due = now.mono.plus(status::UPDATE_EVERY);
            self.status.update_engine(self.id, &self.engine, self.disk.syncs());
        }
    }

    /// Updates the status for those who wait for it. A turn that is due must come first: until
    /// then, an engine does not know that its process was paused.
    pub(super) fn refresh_status(&mut self) {
        if !self.refreshes.is_empty() {
            self.status.update_engine(self.id, &self.engine, self.disk.syncs());
            self.status.recent_errors.update(self.id, &self.engine, self.clock.now().mono);
        }
        for shown in self.refreshes.drain(..) {
            // The receiver may be gone.
            let _ = shown.send(());
        }
    }

    pub(super) fn log_events(&mut self, now: Instant) {
        for event in self.out.events.drain(..) {
            if matches!(event, Event::Leading { .. } | Event::Following { .. }) {
                // Listeners name the leader in their replies, so the status must change at once.
                self.status_due = Instant(0);
            }
            if let Event::RingChanged { .. } = event {
                self.status.update_ring(self.engine.ring());
                self.status_stale = true;
                self.status_due = Instant(0);
            }
            if let Event::PeerSilent { .. } = event {
                // Another node may be the first one of an eventual partition now.
                self.status_stale = true;
                self.status_due = Instant(0);
            }
            if let Event::SnapshotInstalled { .. } = event {
                self.runtime_settings.retention().ledger.note_gap(crate::system::clock::wall());
            }
            if let Event::Flush(flush) = &event {
                self.runtime_settings.retention().ledger.note_flush(self.status.node, flush);
            }
            if let Event::PeerMalformed { from } = event {
                self.peers.lose(from);
            }
            if let Event::LoginFailed { client } = event {
                let peer = self.clients.peer(client.0);
                tracing::warn!(%peer, "a login failed");
                self.status.record_event(format!("a login from {peer} failed"));
            }
            if let Event::PeerSilent { node, silent: true } = event
                && (self.retire_by.is_some() || self.left.contains(&node))
            {
                // Silence is expected after the peer has left, and while this node stops.
                continue;
            }
            self.changes.gather(self.id, now, &event, &self.status);
            if matches!(event, Event::UsersChanged { .. }) {
                self.status.users_changed.notify_one();
            }
            events::report(Some(self.id), &event, &self.status);
        }
        self.changes.report_in_time(self.id, now, &self.status);
    }
}
