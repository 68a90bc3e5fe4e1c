//! Counts the writes that the save rules wait for, by the figures that the engines keep anyway.

use driftless_core::command::every;
use driftless_core::command::spec::flag::WRITE;

use super::Handle;
use crate::local_client::LocalClients;
use crate::status;

/// The figures of the last look.
#[derive(Default)]
pub(super) struct Changes {
    write_commands: u64,
    versions: u64,
}

impl Changes {
    /// The changes since the last call: one for each write command, also within a script.
    pub(super) async fn take(&mut self, node: &Handle) -> u64 {
        LocalClients::new(node.engines.clone()).refresh_status().await;
        let engines = node.status.engines();
        let writes = every().filter(|spec| spec.has(WRITE));
        let now = Self {
            write_commands: writes.map(|spec| status::calls(&engines, spec.id)).sum(),
            versions: status::replicas(&engines).map(|(_, replica)| replica.last_change).sum(),
        };
        // CONFIG RESETSTAT lets the count begin again.
        let commands = now.write_commands.checked_sub(self.write_commands);
        // A command is counted when it arrives, and may change its keys only after the next save.
        let min = u64::from(now.versions != self.versions);
        *self = now;
        commands.unwrap_or(self.write_commands).max(min)
    }
}
