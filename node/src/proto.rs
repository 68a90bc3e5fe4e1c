//! The messages and services of gRPC, generated from `proto/driftless/v1/driftless.proto`.
#![allow(
    missing_docs,
    unreachable_pub,
    unused_qualifications,
    clippy::all,
    clippy::pedantic,
    reason = "this code is generated"
)]

include!("../proto/generated/node.rs");

/// The encoded description of the protocol, for reflection.
pub(crate) const DESCRIPTION: &[u8] = include_bytes!("../proto/generated/description.bin");
