//! The names of the checks that have no file of their own.

/// The name for a failed assertion of the core.
pub(crate) const ASSERTION: &str = "Assertion";

/// Name of a check that `world` makes itself: no message exceeds the limits, since others wait
/// behind it.
pub(crate) const MESSAGE_SIZE: &str = "MessageSizeBound";

/// Name of a check that `world` makes itself: what a node has recovered from a damaged disk is
/// there after the next start.
pub(crate) const RECOVERED_STAYS: &str = "RecoveredStays";

/// Name of a check that `world` makes itself: a few seconds after the last change of faults, every
/// running node that may stand in takes eventual writes.
pub(crate) const AVAILABLE: &str = "AlwaysWritable";

/// Name of a check that `world` makes itself: a reply promises no more than its replicas have.
pub(crate) const ACK_IS_TRUE: &str = "AckIsTrue";
