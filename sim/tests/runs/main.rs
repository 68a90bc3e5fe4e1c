//! Whole runs of the simulator, its command line, and its list of promises.

mod keep_going;
mod link_graphs;
mod older_nodes;
mod promises;
mod seeds;
mod settings;
mod shards;
mod small;
mod starts;
mod trace;
mod unfair_disks;

/// A run allocates many short-lived buffers.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
