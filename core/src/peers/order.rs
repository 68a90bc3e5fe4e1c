//! Which heartbeats of a node are stale. A relay or an old connection can deliver one behind its
//! successors, and only the sender's wall clock shows their order.
//!
//! That clock may be set back. So a heartbeat outranks those with earlier times only for an
//! election timeout, which is as long as it proves that its sender is alive.

use crate::config::Timing;
use crate::ids::Boot;
use crate::time::{Instant, WallTime};

/// The newest heartbeat of one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct NewestHeartbeat {
    boot: Boot,
    sent: WallTime,
    outranks_until: Instant,
}

impl NewestHeartbeat {
    /// Takes a heartbeat that has arrived at `now`. Returns whether it is the newest.
    pub(crate) fn advance(
        &mut self,
        boot: Boot,
        sent: WallTime,
        now: Instant,
        timing: &Timing,
    ) -> bool {
        let is_newest = boot != self.boot || sent >= self.sent || now >= self.outranks_until;
        if is_newest {
            *self = Self { boot, sent, outranks_until: now.plus(timing.election_timeout) };
        }
        is_newest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_time_is_stale_until_a_timeout_or_a_restart() {
        let mut newest = NewestHeartbeat::default();
        let timing = Timing::default();
        let timeout = timing.election_timeout.0;
        let mut hear =
            |boot, sent, now| newest.advance(Boot(boot), WallTime(sent), Instant(now), &timing);
        assert!(hear(1, 900, 0));
        assert!(hear(1, 900, 1), "a frozen clock");
        assert!(!hear(1, 500, 2) && !hear(1, 600, timeout), "a backlog");
        assert!(hear(1, 700, timeout + 1) && hear(1, 800, timeout + 2), "a clock that is set back");
        assert!(hear(2, 100, timeout + 3), "a restart");
    }
}
