//! The membership that a node stores once it has decided to found, follow or join.

use std::io;

use super::Hello;
use super::guard::{Greeting, Trust};
use crate::error::NodeError;
use crate::settings::{Membership, Settings};
use crate::system::clock;

/// The random bits of an origin. The others are the time in milliseconds.
const RANDOM_BITS: u32 = 20;

/// The membership of a founder that has found no other one.
pub(crate) fn begin(settings: &Settings, demands_proofs: bool) -> Result<Membership, NodeError> {
    let origin = match settings.shared.total_nodes {
        1 => (clock::wall().0 << RANDOM_BITS) | (draw()? >> (u64::BITS - RANDOM_BITS)),
        _ => 0,
    };
    // Numbers in TOML have 63 bits.
    Ok(Membership { origin, joined: false, hash_secret: Some(draw()? >> 1), demands_proofs })
}

/// The membership of a node that follows another one into its cluster.
pub(super) fn follow(theirs: &Greeting) -> Membership {
    let Hello { origin, hash_secret, ring, .. } = theirs.hello;
    let demands_proofs = theirs.trust == Trust::Demanding;
    Membership { origin, joined: ring.epoch > 0, hash_secret, demands_proofs }
}

fn draw() -> Result<u64, NodeError> {
    let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()));
    random.map_err(NodeError::system("random numbers"))
}
