//! The retired checker.

pub(crate) mod cached_counters;
pub mod collection_model;
pub mod partition_model;
pub mod replay;

pub(crate) mod check {
    #[doc(hidden)]
    pub use super::{collection_model, partition_model, replay};
}

pub(crate) mod model {
    pub use super::{collection_model, partition_model};
    pub use crate::check::register_model::{NOTHING, RegisterModel as Model, State, Step};
}
