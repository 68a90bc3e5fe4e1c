//! The gRPC protocol: generated from `node/proto/driftless/v1/driftless.proto`.
#![allow(
    missing_docs,
    unreachable_pub,
    unused_qualifications,
    clippy::all,
    clippy::pedantic,
    reason = "it is not written by hand"
)]

include!("../proto/generated/client.rs");
