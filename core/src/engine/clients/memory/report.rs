//! The memory of the whole node, which the driver sums up for INFO.

use crate::budget::Report;
use crate::engine::{Engine, Turn};
use crate::ids::ClientId;

/// The driver's last report.
#[derive(Debug, Default)]
pub(in crate::engine::clients) struct Reported {
    /// Its count of clients begins at the last `CONFIG RESETSTAT`.
    pub(in crate::engine::clients) shown: Option<Report>,
    evicted_before: u64,
}

impl Reported {
    pub(in crate::engine::clients) fn reset_counters(&mut self) {
        if let Some(shown) = &mut self.shown {
            self.evicted_before += core::mem::take(&mut shown.evicted_clients);
        }
    }
}

impl Engine {
    /// The bytes of long messages for other nodes that the driver has not got yet.
    pub fn unsent_bytes(&self) -> usize {
        self.shared.peers.peers().iter().map(|peer| self.shared.lines.unsent(peer.node)).sum()
    }

    /// The memory of the long messages from other nodes that are not complete yet.
    pub fn arriving_bytes(&self) -> usize {
        self.shared.lines.arriving()
    }

    /// The clients that this engine has ever closed for their memory.
    pub fn evicted_clients(&self) -> u64 {
        self.clients.memory.evicted + self.shared.sessions.channels.evicted
    }
}

impl Turn<'_> {
    /// Takes the memory of the whole node, for INFO and MEMORY STATS.
    pub fn memory_report(&mut self, report: &Report) {
        let reported = &mut self.engine.clients.reported;
        let evicted_clients = report.evicted_clients.saturating_sub(reported.evicted_before);
        reported.shown = Some(Report { evicted_clients, ..*report });
    }

    /// Whether a client has sent `CLIENT NO-EVICT ON`.
    pub fn is_protected(&self, client: ClientId) -> bool {
        self.engine.shared.sessions.client(client).is_some_and(|it| it.connection.no_evict)
    }
}
