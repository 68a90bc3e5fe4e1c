//! The violations that are found outside of `Checkers`.

use crate::check::bounds::is_bound;
use crate::check::eventual::EventualCheckers;
use crate::check::history_kept::{self, HistoryKept};
use crate::check::liveness::LIVENESS;
use crate::check::rings::AT_REST;
use crate::check::{Moment, Violation};
use crate::machines::Context;

/// The start of the names of permanent keys.
pub(crate) const PERMANENT_PREFIX: &str = "kept:";

/// The sources of violations beside `Checkers`.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) eventual: EventualCheckers,
    /// The first violation that the simulation itself found.
    pub(crate) own_violation: Option<Violation>,
    /// Only in scenarios that ask for it.
    pub(crate) disks: Option<HistoryKept>,
    /// Whether partitions may have two histories. The other checkers know only one.
    pub(crate) allows_forks: bool,
    /// Whether faults are unfair, so that only safety has to hold.
    pub(crate) skips_bounds: bool,
    /// Whether such faults have kept the cluster from settling.
    pub(crate) is_stuck: bool,
}

impl Findings {
    /// Keeps the first violation.
    pub(crate) fn report(&mut self, violation: Violation) {
        if self.skips_bounds && is_bound(violation.checker) {
            self.is_stuck |= [LIVENESS, AT_REST].contains(&violation.checker);
            return;
        }
        if !self.allows_forks || [history_kept::NAME, "Recovery"].contains(&violation.checker) {
            self.own_violation.get_or_insert(violation);
        }
    }
}

impl Context<'_> {
    /// Reports a violation that the simulation itself found.
    #[cold]
    pub(crate) fn report_violation(&mut self, checker: &'static str, what: String) {
        self.findings.report(Violation { checker, at: Moment(self.machines.now), what });
    }
}
