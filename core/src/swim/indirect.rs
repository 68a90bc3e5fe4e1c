//! Indirect probes: pings that other members requested by ping-req, and the acks and nacks to
//! return.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::SocketAddr;

use crate::ids::NodeId;
use crate::time::{Instant, Span};

/// The most indirect probes at once. Further ping-reqs are ignored.
const PROBES_MAX: usize = 256;

/// The longest time that a ping-req may last.
const WAIT_MAX: Span = Span::millis(30_000);

/// The indirect probes in progress, by their own sequence numbers.
#[derive(Debug, Default)]
pub(crate) struct IndirectProbes {
    probes: BTreeMap<u32, IndirectProbe>,
}

/// A ping on behalf of another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndirectProbe {
    /// The member that sent the ping-req.
    pub(crate) requester: SocketAddr,
    /// The sequence number of the ping-req.
    pub(crate) sequence: u32,
    /// The member to ping.
    pub(crate) target: NodeId,
    /// When to send a nack; `None` once it is sent.
    nack_at: Option<Instant>,
    ends_at: Instant,
}

impl IndirectProbes {
    /// Adds a probe with the sequence number `ours`. The ping-req of `requester` had the number
    /// `sequence`, and lasts for `wait`. Returns whether there was room.
    pub(crate) fn start(
        &mut self,
        now: Instant,
        ours: u32,
        requester: SocketAddr,
        sequence: u32,
        target: NodeId,
        wait: Span,
    ) -> bool {
        if self.probes.len() >= PROBES_MAX {
            return false;
        }
        let wait = wait.min(WAIT_MAX);
        // Late enough for an ack from the target, and early enough for the nack to arrive in time.
        let nack_at = Some(now.plus(Span(wait.0 / 3 * 2)));
        let ends_at = now.plus(wait);
        self.probes.insert(ours, IndirectProbe { requester, sequence, target, nack_at, ends_at });
        true
    }

    /// Handles an ack. Returns the probe that it answers.
    pub(crate) fn finish(&mut self, ours: u32, target: NodeId) -> Option<IndirectProbe> {
        if self.probes.get(&ours)?.target != target {
            return None;
        }
        self.probes.remove(&ours)
    }

    /// Removes expired probes. Returns those for which a nack is due.
    pub(crate) fn due(&mut self, now: Instant) -> Vec<IndirectProbe> {
        let mut unanswered = Vec::new();
        for probe in self.probes.values_mut() {
            if probe.nack_at.take_if(|at| *at <= now).is_some() {
                unanswered.push(*probe);
            }
        }
        self.probes.retain(|_, probe| probe.ends_at > now);
        unanswered
    }

    pub(crate) fn wake_at(&self) -> Option<(Instant, &'static str)> {
        let at = self.probes.values().map(|probe| probe.nack_at.unwrap_or(probe.ends_at)).min();
        at.map(|at| (at, "indirect probe"))
    }

    pub(crate) fn check(&self) {
        assert!(self.probes.len() <= PROBES_MAX, "indirect probes are limited");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ack_of_its_target_ends_a_probe_and_makes_room_for_another() {
        let mut probes = IndirectProbes::default();
        let start = |probes: &mut IndirectProbes, sequence| {
            let requester = SocketAddr::from(([127, 0, 0, 1], 1));
            probes.start(Instant(0), sequence, requester, sequence, NodeId(2), Span::millis(600))
        };
        assert!((1..=PROBES_MAX as u32).all(|sequence| start(&mut probes, sequence)));
        assert!(!start(&mut probes, 0));
        assert_eq!(probes.finish(1, NodeId(3)), None);
        assert!(probes.finish(1, NodeId(2)).is_some());
        assert!(start(&mut probes, 0));
    }
}
