//! Tests of a single node, which no other node can repair.

mod clients;
mod heap;
mod loss;
mod node;
mod room;
mod scan;
