//! The simulated clocks, disks and network, and the queue of their events.

pub mod clock;
pub(crate) mod disk;
pub mod network;
pub mod queue;
