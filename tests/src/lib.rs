//! Helpers for the tests of the whole system. The tests are in `tests/`, and longer measurements in
//! `src/bin/measure/`.
#![cfg(not(madsim))]

pub mod cargo;
pub mod cluster;
pub mod counting;
pub mod decoders;
pub mod examples;
pub mod http;
pub mod info;
pub mod launched;
pub mod load;
pub mod process;
pub mod rehearsal;
pub mod ring;
pub mod running;
pub mod slips;
pub mod source;
pub mod ulimit;
