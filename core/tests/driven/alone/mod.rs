//! Tests of a single node, which no other node can repair.

mod clients;
mod headroom;
mod heap;
mod loss;
mod node;
mod scan;
