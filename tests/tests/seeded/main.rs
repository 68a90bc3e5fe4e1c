//! Tests that depend only on seeds: scenarios, the swarm, and decoders with damaged input.

mod garbage;
mod only_copies;
mod records;
mod scenarios;
mod swarm;
mod trips;

/// A run allocates many short-lived buffers.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
