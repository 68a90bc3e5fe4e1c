//! How founders agree on the secret of their hashes.
//!
//! A founder takes the secret of any peer that runs. Otherwise it draws one, and founders with
//! higher numbers wait a little first. Two founders may still draw different ones, if they cannot
//! reach each other then. Their engines never connect, so no cluster begins. When they meet, one of
//! them takes the secret of the other, and starts again. It has no keys, because no partition
//! begins without the voters of the ring.

use std::io;
use std::time::Duration;

use driftless_core::NodeId;

use super::guard::{Greeting, Trust};
use super::{Hello, Links};
use crate::clock;
use crate::error::NodeError;
use crate::settings::{Membership, Settings};
use crate::status;

/// The random bits of an origin. The others are the time in milliseconds.
const RANDOM_BITS: u32 = 20;

/// How long a founder looks for an earlier one before it draws the secret itself.
pub(super) fn patience(node: NodeId) -> Duration {
    Duration::from_secs(node.0.saturating_sub(1).min(3).into())
}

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
pub(super) fn follow(theirs: &Greeting, joined: bool) -> Membership {
    let Hello { origin, hash_secret, .. } = theirs.hello;
    Membership { origin, joined, hash_secret, demands_proofs: theirs.trust == Trust::Demanding }
}

fn draw() -> Result<u64, NodeError> {
    let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()));
    random.map_err(NodeError::system("random numbers"))
}

impl Links {
    /// Whether the other node hashes as this one does. If not, this one may have to give way: a
    /// founded cluster wins, and otherwise the lower secret.
    pub(super) fn check_hashes(&self, theirs: &Hello) -> bool {
        if theirs.hash_secret == self.hash_secret {
            return true;
        }
        let they_win = theirs.ring.epoch > 0 || theirs.hash_secret < self.hash_secret;
        if !(self.is_serving() && theirs.serving) {
            // The ring of a node is known only once it has read its disk.
        } else if they_win && self.is_blank() {
            let (peer, hash_secret) = (theirs.address, theirs.hash_secret);
            self.fail(NodeError::FoundedApart { peer, hash_secret });
        } else if they_win {
            self.log_stranger(theirs.address);
        }
        false
    }

    /// Whether this node has stored nothing that depends on the secret.
    fn is_blank(&self) -> bool {
        let engines = self.status.engines();
        let is_empty = status::replicas(&engines).all(|(_, it)| it.keys == 0 && it.lag() == 0);
        is_empty && !self.joined && self.status.ring().epoch().0 == 0
    }
}
