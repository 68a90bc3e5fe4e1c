//! The life of connections, and of the process that holds them, on real nodes.

mod buffers;
pub(crate) mod client;
mod cluster_wide;
mod delivery;
mod everywhere;
mod hang_ups;
pub(crate) mod limit;
mod observers;
mod order;
mod process;
mod topology;
mod transcripts;
