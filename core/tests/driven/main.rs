//! Whole engines, driven by hand through the public interface of the core.

mod alone;
mod engines;
mod host;
mod safety;
mod three_nodes;
