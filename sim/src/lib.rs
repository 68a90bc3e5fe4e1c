//! Deterministic simulation of a cluster. One event queue drives the pure core and owns all clocks,
//! links, disks and clients. Checkers look at each replica after every turn. See `sim/README.md`.
#![allow(
    clippy::cast_possible_wrap,
    clippy::cast_sign_loss,
    clippy::cast_precision_loss,
    reason = "virtual times and counts stay far below 2^52"
)]

pub mod check;
mod connections;
pub mod coverage;
pub mod draw;
pub mod experiment;
pub mod fault;
pub mod generate;
pub mod hardware;
pub mod hash;
mod machines;
mod nemesis;
pub mod options;
pub mod planted;
mod pool;
pub mod recording;
pub mod run;
pub mod scenario;
pub mod settings;
pub mod shrink;
pub mod small;
pub mod starts;
pub mod swarm;
#[doc(hidden)]
pub mod testing;
pub mod trace;
pub mod unfair;
mod workload;
pub mod world;
