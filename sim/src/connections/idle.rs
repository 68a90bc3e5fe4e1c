//! When the setting `timeout` lets a node close a client.

use crate::connections::Clients;
use crate::coverage::rare::Rare;
use crate::hardware::queue::{MS, SECOND};

impl Clients<'_> {
    /// Whether a client awaits no reply, and has been silent for that long by the fastest clock.
    pub(super) fn has_idled_out(&self, client: usize) -> bool {
        let state = &self.connections[client];
        let clocks = &self.options.clocks;
        let settings = self.machines.client_settings(state.node, self.options);
        let timeout = settings.map_or(0, |it| it.timeout_s) * SECOND;
        let silence = self.machines.now - state.sent_at + MS;
        let drift = silence / 1_000_000 * clocks.ppm.max(clocks.fault_ppm);
        let has_idled_out = state.pending.is_empty() && (1..=silence + drift).contains(&timeout);
        if has_idled_out {
            Rare::IdleClientClosed.count();
        }
        has_idled_out
    }
}
