//! The open list of planted bugs. [`Bug`](super::Bug) is closed, because programs may match it in
//! full.

/// A deliberate bug, to prove that the simulation would find it. A simulation chooses one with
/// [`Engine::plant`](crate::Engine::plant).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Flaw {
    /// No bug.
    #[default]
    None,
    /// A cluster is founded at the level of the first leader of its ring, whatever the others speak.
    FoundedAboveAFounder,
}

impl Flaw {
    /// Whether `self` is the chosen bug. Without the feature `planted`, this is `false` at compile
    /// time.
    #[inline]
    pub(crate) fn active(self, chosen: Self) -> bool {
        cfg!(feature = "planted") && self == chosen
    }
}
