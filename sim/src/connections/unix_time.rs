//! Compares what nodes take for the Unix time with their wall clocks.

use crate::check::wall_clocks::milliseconds;
use crate::check::{Moment, unix_time_kept};
use crate::connections::Clients;
use crate::coverage::excuse::Excuse;
use crate::hardware::queue::MS;

/// For this long, a node may go by a heartbeat that has come late.
const REMEMBERED_MS: u64 = 4_000;

impl Clients<'_> {
    /// Checks the Unix time in a page of a backup, from which its expiry times follow.
    pub(crate) fn check_page_time(&mut self, begun: Moment, time: i64) {
        let ahead = unix_time_kept::believable_offsets(self.checkers.wall_clocks(), begun);
        let earliest = milliseconds(begun) + ahead.start();
        let latest = milliseconds(Moment(self.machines.now)) + ahead.end();
        // A node that was cut off goes by the clocks that it has last heard, which were true once.
        let may_be_old = time.abs_diff(latest) <= self.checkers.wall_clocks().spread();
        let error = time.abs_diff(time.clamp(earliest, latest));
        if error > 0 && !((time < earliest || may_be_old) && self.excuses_wrong_clock(begun, error))
        {
            let what = format!("a backup has the time {time}, and not {earliest} to {latest}");
            self.report_violation(unix_time_kept::NAME, what);
        }
    }

    /// Whether late or lost heartbeats explain that a leader has mistaken the clocks of the others
    /// by this much, at some moment from `since` on. Counts the excuse.
    pub(crate) fn excuses_wrong_clock(&self, since: Moment, millis: u64) -> bool {
        let nodes = 0..self.machines.nodes.len();
        let since = since.minus_ms(REMEMBERED_MS);
        let is_prompt =
            |node| nodes.clone().all(|other| self.machines.network.is_prompt(node, other, since.0));
        let max = self.machines.now / MS + self.checkers.wall_clocks().spread();
        Excuse::ClockHeardLate.count_if(millis <= max && !nodes.clone().all(is_prompt))
    }
}
