//! Sorts the failed seeds of a swarm by their causes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::run::Finding;
use crate::shrink::failure::Failure;

/// Seeds that break the same rule of the same checker, or fail at the same assertion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// The seeds, in order. There is at least one.
    pub seeds: Vec<u64>,
    /// The violation in the first of them.
    pub finding: Finding,
}

/// The causes of the violations in these seeds. The most frequent one comes first.
pub fn causes(failed: &BTreeMap<u64, Finding>) -> Vec<Cause> {
    let mut causes: Vec<Cause> = Vec::new();
    for (&seed, finding) in failed {
        let failure = Failure::of(finding);
        match causes.iter_mut().find(|it| Failure::of(&it.finding).has_rule_of(&failure)) {
            Some(cause) => cause.seeds.push(seed),
            None => causes.push(Cause { seeds: vec![seed], finding: finding.clone() }),
        }
    }
    causes.sort_by_key(|cause| Reverse(cause.seeds.len()));
    causes
}
