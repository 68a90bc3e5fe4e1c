//! Measurements of the core at a large scale, or over slow links.

mod fleet;
pub mod placement;
pub mod scale;
pub mod trips;
