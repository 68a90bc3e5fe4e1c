//! Models that checkers compare the cluster with.

pub mod batch;
pub mod connection;
pub mod database;
pub(crate) mod log_clocks;
pub(crate) mod notifications;
pub(crate) mod permissions;
pub mod register_model;
pub(crate) mod search;
pub(crate) mod wall_clocks;
