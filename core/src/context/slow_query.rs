//! The one [slow query](crate::command::is_slow_step) that an engine runs at a time.

use crate::ids::PartitionId;

/// The name of its long command, from its arrival until its result is back.
#[derive(Debug, Default)]
pub(crate) struct SlowQuery(Option<(PartitionId, u64)>);

impl SlowQuery {
    pub(crate) fn is_running(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn begin(&mut self, name: (PartitionId, u64)) {
        self.0 = Some(name);
    }

    /// A long command has ended, which may be this one.
    pub(crate) fn end(&mut self, name: (PartitionId, u64)) {
        self.0.take_if(|running| *running == name);
    }
}
