//! Notices when most commands of a partition come from one other node, which should then lead it.

use alloc::collections::BTreeMap;

use crate::ids::NodeId;

/// A period with fewer forwarded commands is not worth a move.
const MIN_COMMANDS: u64 = 50;
/// The periods in a row that one node must dominate.
const PERIODS: u32 = 3;

/// Where the commands of a leader come from.
#[derive(Debug, Default)]
pub(crate) struct Demand {
    /// The commands of each other node in this period.
    forwarded: BTreeMap<NodeId, u64>,
    /// The count of all commands when the period began.
    before: u64,
    /// The node that has dominated the latest periods, and their number.
    streak: Option<(NodeId, u32)>,
}

impl Demand {
    pub(in crate::replica) fn note_forwarded(&mut self, from: NodeId) {
        *self.forwarded.entry(from).or_default() += 1;
    }

    /// Ends a period, at this count of all commands. Returns a node that has sent three quarters
    /// of them for long enough. The gap to one half keeps a leader from moving back and forth.
    pub(crate) fn end_period(&mut self, commands: u64) -> Option<NodeId> {
        let all = commands - core::mem::replace(&mut self.before, commands);
        let min = (all - all / 4).max(MIN_COMMANDS);
        let streak = self.streak.take();
        let (node, _) = core::mem::take(&mut self.forwarded).into_iter().find(|it| it.1 >= min)?;
        let periods = 1 + streak.filter(|it| it.0 == node).map_or(0, |it| it.1);
        self.streak = Some((node, periods % PERIODS));
        (periods == PERIODS).then_some(node)
    }
}
