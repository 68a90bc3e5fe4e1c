//! Long commands, which real nodes run on other threads.

use std::collections::VecDeque;

use driftless_core::{Pool, Work};

use crate::coverage::rare::Rare;
use crate::machines::Context;
use crate::machines::event::SimEvent;
use crate::machines::rngs::Concern;

/// One in this number of long commands takes much longer than the others, so that messages of all
/// kinds arrive meanwhile.
const SLOW: u64 = 100;
/// A slow query takes this many times as long as other work may.
const SLOW_QUERY_FACTOR: u64 = 10;

/// The work of one engine that other threads have yet to do.
#[derive(Debug, Default)]
pub(crate) struct Pools {
    ordinary: VecDeque<Work>,
    /// These run on one thread, each after the one before it.
    slow_queries: VecDeque<Work>,
}

impl Pools {
    pub(crate) fn is_empty(&self) -> bool {
        self.ordinary.is_empty() && self.slow_queries.is_empty()
    }

    pub(crate) fn take(&mut self, is_slow_query: bool) -> Option<Work> {
        self.queue(is_slow_query).pop_front()
    }

    fn queue(&mut self, is_slow_query: bool) -> &mut VecDeque<Work> {
        if is_slow_query { &mut self.slow_queries } else { &mut self.ordinary }
    }
}

impl Context<'_> {
    /// Another thread begins to run a command.
    pub(crate) fn begin_work(&mut self, node: usize, thread: usize, work: Work) {
        let machine = &mut self.machines.nodes[node];
        let is_slow_query = work.pool() == Pool::SlowQueries;
        Rare::SlowQuery.count_if(is_slow_query);
        let queue = machine.threads[thread].work.queue(is_slow_query);
        queue.push_back(work);
        // Work runs in order, so one slow command from before would delay each later one.
        let events = if self.machines.settling { queue.len() } else { 1 };
        // The final checks have time limits, which no fault may use up.
        let may_be_slow = !self.options.is_calm() && !self.machines.settling;
        let rng = self.machines.streams.of(Concern::Work(node));
        let slow = if rng.chance(1, SLOW) && may_be_slow { 250 } else { 1 };
        let takes = if is_slow_query {
            self.options.work_takes * SLOW_QUERY_FACTOR * queue.len() as u64
        } else {
            rng.up_to(self.options.work_takes) * slow
        };
        let at = self.machines.now + takes;
        let node = node as u8;
        let thread = thread as u8;
        let boot = machine.boot;
        for _ in 0..events {
            self.machines.queue.push(at, SimEvent::Worked { node, thread, boot, is_slow_query });
        }
    }
}
