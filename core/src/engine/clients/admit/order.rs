//! The setting `ordered-pipelines`: all commands of a connection take effect in their order.
//!
//! A partition keeps the order of a client's writes, and that of its reads. So a run of either to
//! one partition stays pipelined. Any other command waits for the replies to all earlier ones.

use alloc::vec::Vec;

use crate::command::connection::Settings;
use crate::command::{Scope, Spec};
use crate::context::{Context, writes};
use crate::engine::clients::admit::{Offered, Verdict, wait_if};
use crate::ids::{ClientId, PartitionId};

/// Decides which commands wait for the earlier ones of their connection.
#[derive(Debug)]
pub(super) struct Order {
    is_on: bool,
    /// By client: the partition of all its open commands, and whether they write.
    runs: Vec<Option<(PartitionId, bool)>>,
}

impl Order {
    /// Reads the setting.
    pub(super) fn new(settings: &Settings) -> Self {
        Self { is_on: settings.clients().ordered_pipelines, runs: Vec::new() }
    }

    /// A command waits unless it keeps the order of its connection by itself.
    #[inline(always)]
    pub(super) fn check(&mut self, command: &Offered<'_>, context: &Context<'_>) -> Verdict {
        let Offered { client, spec, home, .. } = *command;
        let is_ordered = self.is_on && spec.scope != Scope::Connection;
        wait_if(is_ordered && !self.joins(client, spec, home, context))
    }

    /// Whether a command continues the run of its client, or can begin a new one.
    #[inline(never)]
    fn joins(
        &mut self,
        client: ClientId,
        spec: &Spec,
        home: Option<PartitionId>,
        context: &Context<'_>,
    ) -> bool {
        let at = client.0 as usize;
        self.runs.resize(self.runs.len().max(at + 1), None);
        let run = home.filter(|_| spec.is_plain).map(|home| (home, writes(spec)));
        if context.sessions.client(client).is_some_and(|state| state.pending() > 0) {
            return run.is_some() && run == self.runs[at];
        }
        self.runs[at] = run;
        true
    }
}
