//! `driftless cli` and `help`: commands and prompts for people.

pub(super) mod cli;
pub(super) mod help;
pub(super) mod prompt;
pub(super) mod servers;
pub(super) mod show;
