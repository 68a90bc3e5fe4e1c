//! Pipelines: commands that a client has sent in a row, and that travel as one transaction. So they
//! share a batch, and still keep their order.
//!
//! **Invariant: a pipeline changes no outcome.** The coordinator may run only its first commands,
//! and then replies to those. If it cannot run them together, it runs none.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::command::across::call::Command;
use crate::command::transaction::Collected;
use crate::command::{Use, uses};
use crate::ids::Key;
use crate::resp::{Args, ArgsBuffer};

/// The refusal of a pipeline, whatever its cause. No client gets it.
pub(super) const ONE_BY_ONE: &str = "TRYAGAIN The commands have to run one by one";

/// Follows the number of its watched keys.
const MARK: &[u8] = &[1];

impl Collected {
    /// The complete arguments of a pipeline.
    pub(crate) fn finish_pipeline(self) -> Vec<u8> {
        assert_eq!(self.watched(), 0, "only EXEC watches keys");
        self.finish_with(MARK)
    }
}

/// Whether the arguments of EXEC are from [`Collected::finish_pipeline`].
pub(super) fn is_pipeline(args: &Args<'_>) -> bool {
    args.get(1).and_then(|head| head.get(size_of::<u32>()..)) == Some(MARK)
}

/// The place of the first command that could see or take an element which an earlier one has pushed
/// for a blocked client. Further pushes do not count, or a bulk of jobs would take a batch each.
pub(super) fn first_behind_waiter(
    commands: &[Command],
    is_awaited: impl Fn(Key<'_>) -> bool,
) -> Option<usize> {
    let mut pushed = BTreeSet::new();
    let mut buffer = ArgsBuffer::default();
    commands.iter().position(|command| {
        let mut sees = false;
        let mut pushes = Vec::new();
        uses(command.spec, command.keyspace, &command.args(&mut buffer), |one| match one {
            Use::Adds(key, ..) | Use::MayAdd(key) => {
                pushes.extend(is_awaited(key).then(|| key.name.to_vec()));
            }
            Use::Sees(key) => sees |= pushed.contains(key.name),
            Use::SeesAll => sees |= !pushed.is_empty(),
        });
        pushed.extend(pushes);
        sees
    })
}
