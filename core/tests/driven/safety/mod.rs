//! Scripted combinations of several faults that must not violate safety.

mod busy;
mod net;
mod votes;
