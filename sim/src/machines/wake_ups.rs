//! The inputs and wake-ups that give an engine its next turn.

use crate::hardware::queue::Time;
use crate::machines::event::SimEvent;
use crate::machines::node::{Input, NEVER};
use crate::machines::{Context, Machines};

/// After this number of turns, an engine checks itself, and the checkers look at all of its
/// replicas. In other turns they look only at those that have changed.
pub(crate) const CHECK_EVERY: u64 = 16;
/// The shortest delay of a wake-up: a thread needs about as long to wake.
pub(crate) const SOONEST: Time = 20_000;

/// Tags in the hash of the run.
pub(crate) mod tag {
    pub(crate) const TURN: u8 = 1;
    pub(crate) const CLOCKS: u8 = 2;
    pub(crate) const INPUT: u8 = 3;
    pub(crate) const BYTES_IN: u8 = 4;
    pub(crate) const SEND: u8 = 5;
    pub(crate) const HANDOFF: u8 = 6;
    pub(crate) const REPLY: u8 = 7;
    pub(crate) const CLOSE: u8 = 8;
    pub(crate) const WRITE: u8 = 9;
    pub(crate) const SYNC: u8 = 10;
    pub(crate) const REMOVE: u8 = 11;
    pub(crate) const WAKE: u8 = 12;
    pub(crate) const SECRETS: u8 = 13;
    pub(crate) const WORK: u8 = 14;
    pub(crate) const READ: u8 = 15;
}

impl Context<'_> {
    /// Changes the rate of a clock, and schedules wake-ups again by the new rate.
    pub(crate) fn drift(&mut self, node: usize, ppm: i64) {
        let now = self.machines.now;
        self.machines.nodes[node].clock.drift(now, ppm);
        for thread in 0..self.options.engines as usize {
            self.machines.nodes[node].threads[thread].disarm();
            self.machines.arm(node, thread);
        }
        self.machines.nodes[node].gossip.armed = NEVER;
        self.machines.arm_gossip(node);
    }
}

impl Machines {
    /// Lets an engine take a turn as soon as its thread is free.
    pub(crate) fn wake_up(&mut self, node: usize, thread: usize) {
        let running = self.nodes[node].runs();
        let state = &mut self.nodes[node].threads[thread];
        if !running || state.turn_planned || state.engine.is_none() {
            return;
        }
        state.turn_planned = true;
        if state.busy_until > self.now {
            // Set only if the thread is busy: `Turn` clears the mark.
            let at = state.busy_until;
            self.queue.push(at, SimEvent::Turn { node: node as u8, thread: thread as u8 });
        } else {
            self.ready.push_back((node as u8, thread as u8));
        }
    }

    /// Adds an input for the next turn of an engine.
    pub(crate) fn input(&mut self, node: usize, thread: usize, input: Input) {
        if self.nodes[node].up {
            self.nodes[node].threads[thread].inbox.push_back(input);
            self.wake_up(node, thread);
        }
    }

    /// A scheduled wake-up of an engine.
    pub(crate) fn woken(&mut self, node: usize, thread: usize, boot: u32) {
        let now = self.now;
        let machine = &mut self.nodes[node];
        let state = &mut machine.threads[thread];
        if machine.boot != boot || state.armed != now {
            return;
        }
        state.disarm();
        match state.wake {
            Some(wake) if machine.clock.read(now).mono >= wake => self.wake_up(node, thread),
            _ => self.arm(node, thread),
        }
    }

    /// Schedules the wake-up that an engine requested, unless an earlier one is scheduled.
    pub(crate) fn arm(&mut self, node: usize, thread: usize) {
        let machine = &mut self.nodes[node];
        let state = &mut machine.threads[thread];
        let Some(wake) = state.wake else { return };
        if state.armed_for.replace(wake) == Some(wake) {
            return;
        }
        let at = machine.clock.when(wake, self.now).max(self.now + SOONEST);
        if at < state.armed {
            state.armed = at;
            let boot = machine.boot;
            self.queue.push(at, SimEvent::Wake { node: node as u8, thread: thread as u8, boot });
        }
    }
}
