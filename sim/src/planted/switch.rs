//! The switch of a build without planted bugs. `sim/mutants.py` replaces this file in its copy.

/// The names of the bugs.
pub(super) const NAMES: &[&str] = &[];

/// Switches the bug at this place of [`NAMES`] on, and all others off.
pub(super) fn set(number: Option<usize>) {
    assert_eq!(number, None, "this build has no planted bugs");
}
