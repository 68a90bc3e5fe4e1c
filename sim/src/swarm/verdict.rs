//! Which of its reports fail a swarm.

use std::collections::BTreeMap;

use crate::check::bounds::SEEDS_A_REPORT;
use crate::run::Finding;

/// The failed seeds of a swarm.
#[derive(Clone, Debug)]
pub struct Reports {
    /// By seed.
    pub failed: BTreeMap<u64, Finding>,
    /// How many of them may break a bound.
    pub budget: u64,
}

impl Reports {
    /// No reports yet, of a swarm that draws this many seeds.
    pub fn new(seeds: u64) -> Self {
        Self { failed: BTreeMap::new(), budget: seeds / SEEDS_A_REPORT }
    }

    /// The number of seeds that break a bound.
    pub fn of_bounds(&self) -> u64 {
        self.failed.values().filter(|it| it.is_of_bound()).count() as u64
    }

    /// The report that fails the swarm: the first one of safety, or else the first one beyond the
    /// budget.
    pub fn decisive(&self) -> Option<(u64, &Finding)> {
        let mut all = self.failed.iter().map(|(seed, finding)| (*seed, finding));
        let of_safety = all.clone().find(|(_, finding)| !finding.is_of_bound());
        of_safety.or_else(|| all.nth(self.budget as usize))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decisive(seeds: u64, checkers: &[&str]) -> Option<u64> {
        let finding = |checker: &&str| Finding { checker: (*checker).into(), what: String::new() };
        let failed = (0..).zip(checkers.iter().map(finding)).collect();
        Reports { failed, ..Reports::new(seeds) }.decisive().map(|(seed, _)| seed)
    }

    #[test]
    fn only_bounds_have_a_budget() {
        assert_eq!(decisive(4_999, &["Liveness"]), Some(0));
        assert_eq!(decisive(5_000, &["Liveness"]), None);
        assert_eq!(decisive(10_000, &["Liveness", "ShortTurns", "ErrorFits"]), Some(2));
        assert_eq!(decisive(1_000_000, &["Liveness", "Linearizable"]), Some(1));
        assert_eq!(decisive(10, &["Liveness", "Assertion"]), Some(1));
    }
}
