//! Tests of a single node, which no other node can repair.

mod loss;
mod node;
mod room;
