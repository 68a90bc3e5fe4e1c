//! **`MessageLoop`**: nodes do not answer each other's messages without end. A chain of messages
//! soon leads to a write or a reply to a client, or waits for a timer. Only the chunks of a
//! snapshot and the fragments of a long message may form a longer chain, and the log for an empty
//! replica on links that reorder.
//!
//! Finds: `UnreachableLeaderFollowed`.

use driftless_core::Outputs;

/// The name in violations.
pub(crate) const NAME: &str = "MessageLoop";

/// The number of messages in a row that have each caused the next one, and nothing else.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Chain(u32);

impl Chain {
    /// The longest chain allowed. A leader needs far fewer messages to probe a follower.
    pub(crate) const MAX: Self = Self(500);

    /// The chain of the messages in `out`, if this was the longest one among the turn's inputs.
    #[must_use]
    pub(crate) fn after(self, out: &Outputs) -> Self {
        let has_effect = !out.disk.ops.is_empty() || out.replies.filled().next().is_some();
        Self(if has_effect { 0 } else { self.0 + 1 })
    }
}
