//! Measurements of the core at a large scale.

mod fleet;
pub mod placement;
pub mod scale;
