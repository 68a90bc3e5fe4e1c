//! Faults: the nemesis that draws them, their triggers, and their lasting effects.

mod accepted_loss;
pub(super) mod effects;
mod forgotten_vote;
pub(super) mod late_messages;
pub(super) mod late_replies;
mod lease_end;
mod long_split;
mod lost_majority;
mod lost_nodes;
pub(super) mod memory_corruption;
mod nemesis;
mod pressure;
mod repairs;
mod restored_disk;
mod suspend;
pub(super) mod triggers;
