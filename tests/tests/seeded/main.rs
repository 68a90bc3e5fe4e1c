//! Tests that depend only on seeds: scenarios, the swarm, and decoders with damaged input.

mod garbage;
mod scenarios;
mod swarm;
