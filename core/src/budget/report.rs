//! The memory of a whole node, for operators.

use super::{Budget, Held};

/// What all engines and the driver of a node hold. No decision depends on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Report {
    /// The shares of the node.
    pub budget: Budget,
    /// What the holders use of them.
    pub held: Held,
    /// Clients that were closed for their memory since the process began.
    pub evicted_clients: u64,
}
