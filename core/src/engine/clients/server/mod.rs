//! Commands and facts that concern a connection or the node, but no key.
//!
//! * `node_wide`: the commands that engines answer by themselves.
//! * `cluster_wide`: the parts of other nodes in CLIENT LIST, KILL and UNBLOCK.
//! * `client_ids`: the numbers of connections.
//! * `facts`: the facts that these commands show.
//! * `shared_settings`: CONFIG for the settings that the partitions keep.
//! * `slowlog`: SLOWLOG and LATENCY.
//! * `monitors`: MONITOR.
//! * `observers`: shows each command to monitors and to tracking.
//! * `flushes`: records the client of each FLUSHALL and FLUSHDB, for the log.

pub(super) mod client_ids;
pub(super) mod cluster_wide;
mod facts;
pub(in crate::engine) mod flushes;
pub(super) mod monitors;
pub(in crate::engine) mod node_wide;
mod observers;
pub(in crate::engine) mod shared_settings;
pub(super) mod slowlog;
