//! Faults: the nemesis that draws them, the actions that it emits, and their lasting effects.

mod accepted_loss;
pub(super) mod action;
mod apply;
mod damage;
pub(super) mod echoes;
pub(super) mod effects;
pub(super) mod emit;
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
