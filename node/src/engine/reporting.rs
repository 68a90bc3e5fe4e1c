//! Copies the facts about an engine to the status of its node.

use driftless_core::Now;

use super::Driver;
use crate::status;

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
        }
        for shown in self.refreshes.drain(..) {
            // The receiver may be gone.
            let _ = shown.send(());
        }
    }
}
