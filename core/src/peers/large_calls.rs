//! The calls of scripts that may return a large reply. A script holds that reply twice, once in its
//! heap, and each partition of each engine may run one. So they take turns among the large items.
//!
//! **Invariant: a permit decides when a call runs, never whether.** Its script may be committed.

use alloc::vec::Vec;

use crate::budget::allowance::Class;
use crate::budget::permits::{Purpose, Step};
use crate::context::Context;
use crate::ids::PartitionId;
use crate::outputs::Work;

/// The calls of an engine that wait for the permits of their scripts.
#[derive(Debug, Default)]
pub(crate) struct LargeCalls {
    waiting: Vec<LargeCall>,
}

/// A call that another thread has to run.
#[derive(Debug)]
pub(crate) struct LargeCall {
    pub(crate) partition: PartitionId,
    /// The number of its script there.
    pub(crate) script: u64,
    pub(crate) work: Work,
}

impl LargeCall {
    fn purpose(&self) -> Purpose {
        Purpose::Script(self.partition, self.script)
    }
}

impl LargeCalls {
    /// Runs a call with a reply of up to `bytes`, once its script has its turn at this node.
    pub(crate) fn add(call: LargeCall, bytes: usize, context: &mut Context<'_>) {
        let step = Step { class: Class::Script, node: context.config.node };
        let rooms = &mut context.peers.rooms;
        rooms.permits.want(
            call.purpose(),
            bytes.saturating_mul(2),
            || [step].into(),
            context.now.mono,
        );
        rooms.large_calls.waiting.push(call);
    }

    /// Starts the calls whose scripts have a permit, or have lost their replica.
    pub(crate) fn start(context: &mut Context<'_>) {
        let rooms = &mut context.peers.rooms;
        let waiting = &mut rooms.large_calls.waiting;
        let ready = waiting.extract_if(.., |it| !rooms.permits.is_waiting(it.purpose()));
        context.out.work.extend(ready.map(|it| it.work));
        for call in waiting {
            context.interpreter.heaps.keep(call.partition, context.now.mono);
        }
    }
}
