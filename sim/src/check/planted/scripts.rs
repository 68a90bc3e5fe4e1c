//! The planted bugs of scripts.

use driftless_core::config::Bug;

use super::{HALF, Planted, RECOVERY, STATE, planted};

/// Whether only seeds with scripts can show a bug.
pub fn is_of_scripts(bug: Bug) -> bool {
    SCRIPTS.iter().any(|planted| planted.bug == bug)
}

pub(super) const SCRIPTS: &[Planted] = &[
    planted(Bug::ScriptDrawsOwnChance, &[STATE, RECOVERY], "scripts that store random numbers"),
    planted(Bug::AbortedScriptKept, &[HALF], "a script that writes and then loops"),
];
