//! The calls of scripts that may return a large reply. A script holds that reply twice, once in its
//! heap, and each partition of each engine may run one. So they take turns among the large items.
//! A script that only reads also takes a turn before it builds a large result again.
//!
//! **Invariant: a permit decides when a call runs, never whether.** Its script may be committed.

use alloc::vec::Vec;

use crate::budget::allowance::Class;
use crate::budget::permits::{Permits, Purpose, Step};
use crate::ids::{NodeId, PartitionId};
use crate::outputs::Work;
use crate::time::Instant;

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
    /// Keeps a call with a reply of up to `bytes`, until its script has its turn at the `nodes`.
    pub(crate) fn add(
        &mut self,
        call: LargeCall,
        bytes: usize,
        nodes: [NodeId; 2],
        permits: &mut Permits,
        now: Instant,
    ) {
        let steps = || nodes.map(|node| Step { class: Class::Script, node }).into();
        permits.want(call.purpose(), bytes.saturating_mul(2), steps, now);
        self.waiting.push(call);
    }

    /// Takes the calls whose scripts have a permit, or have lost their replica.
    pub(crate) fn take_ready(&mut self, permits: &Permits) -> impl Iterator<Item = Work> {
        let ready = self.waiting.extract_if(.., |it| !permits.is_waiting(it.purpose()));
        ready.map(|it| it.work)
    }

    /// The partitions whose calls still wait.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.waiting.iter().map(|it| it.partition)
    }
}
