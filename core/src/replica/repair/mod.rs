//! What a running replica does about damage.
//!
//! * `scrub`: finds keys that have gone wrong in memory, and repairs them.
//! * `unclean`: an election after the majority has lost its data.

pub(super) mod scrub;
mod unclean;
