//! For each planted bug, the checkers that can find it and what brings it out.
//! `driftless-sim planted` compares this with the checker that did find it.

mod scenarios;
mod seeds;

use driftless_core::config::Bug;

use scenarios::IN_SCENARIOS;
use seeds::{EVENTUAL, EVICTION, GENERAL, MOVES, SCRIPTS};

/// The name for a failed assertion of the core.
pub const ASSERTION: &str = "Assertion";

/// Name of a check that `world` makes itself: no message exceeds the limits, since others wait
/// behind it.
pub const MESSAGE_SIZE: &str = "MessageSizeBound";

/// Name of a check that `world` makes itself: what a node has recovered from a damaged disk is
/// there after the next start.
pub const RECOVERED_STAYS: &str = "RecoveredStays";

/// Name of a check that `world` makes itself: a few seconds after the last change of faults, every
/// running node that may stand in takes eventual writes.
pub const AVAILABLE: &str = "AlwaysWritable";

/// Name of a check that `world` makes itself: a reply promises no more than its replicas have.
pub const ACK_IS_TRUE: &str = "AckIsTrue";

/// A planted bug and how to find it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Planted {
    /// The bug.
    pub bug: Bug,
    /// The checkers that can find it, the likeliest first.
    pub finders: &'static [&'static str],
    /// The workload and faults that bring it out.
    pub helped_by: &'static str,
    /// A scenario that fails with it, if these faults rarely coincide in a seed.
    pub scenario: Option<&'static str>,
}

/// All planted bugs, in the order of their declaration.
pub fn all() -> Vec<Planted> {
    let mut all = [GENERAL, MOVES, EVENTUAL, EVICTION, SCRIPTS, IN_SCENARIOS].concat();
    all.sort_by_key(|planted| planted.bug);
    all
}

/// Whether only seeds with eventual keyspaces can show a bug.
pub fn is_eventual(bug: Bug) -> bool {
    EVENTUAL.iter().any(|planted| planted.bug == bug)
}

/// Whether only seeds with short memory can show a bug.
pub fn is_of_eviction(bug: Bug) -> bool {
    EVICTION.iter().any(|planted| planted.bug == bug)
}

/// Whether only seeds with scripts can show a bug.
pub fn is_of_scripts(bug: Bug) -> bool {
    SCRIPTS.iter().any(|planted| planted.bug == bug)
}

/// Whether a bug is one of the ring or of moves.
pub(crate) fn is_of_moves(bug: Bug) -> bool {
    MOVES.iter().any(|planted| planted.bug == bug)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_declared_bug_is_here_once() {
        for (place, planted) in all().iter().enumerate() {
            assert_eq!(planted.bug as usize, place + 1, "{:?}", planted.bug);
        }
    }

    #[test]
    fn every_finder_is_a_checker() {
        let promises = include_str!("../../PROMISES.md");
        for finder in all().iter().flat_map(|planted| planted.finders) {
            assert!(promises.contains(&format!("`{finder}`")), "{finder}");
        }
    }
}
