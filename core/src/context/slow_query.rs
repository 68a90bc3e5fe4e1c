//! The one [slow query](crate::command::is_slow_step) that an engine runs at a time.

use crate::ids::PartitionId;

/// The long command that has the turn, from when its partition takes it until its result is back.
#[derive(Debug, Default)]
pub(crate) struct SlowQuery(Option<(PartitionId, u64)>);

impl SlowQuery {
    pub(crate) fn is_running(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn begin(&mut self, name: (PartitionId, u64)) {
        self.0 = Some(name);
    }

    /// Any long command has ended.
    pub(crate) fn end(&mut self, name: (PartitionId, u64)) {
        self.0.take_if(|running| *running == name);
    }
}
