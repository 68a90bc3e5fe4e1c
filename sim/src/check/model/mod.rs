//! Models that checkers compare the cluster with.

pub mod batch;
pub mod collection_model;
pub mod partition_model;
pub mod register_model;
pub mod wall_clocks;

pub use crate::compat::model::*;
