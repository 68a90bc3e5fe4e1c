//! **`DamageRemembered`**: once a leader knows that a follower is damaged, it does not count that
//! follower until it is repaired.
//!
//! An empty replica counts as damaged. So this also covers one that its node has deleted and
//! created again, while a reply of the deleted one was in flight.
//!
//! Finds: `DeletedReplicaAcks`.

use crate::check::cluster_view::{Change, Partition, Violations};

/// The name in violations.
pub(crate) const NAME: &str = "DamageRemembered";

/// Checks a replica after a turn.
pub fn check(change: &Change<'_>, partition: &mut Partition, found: &mut Violations) {
    let old = &change.old;
    let new = &change.new.state;
    if !new.damaged {
        partition.replicas[change.place].damage_known_in = None;
    }
    if old.damaged_followers == new.damaged_followers {
        return;
    }
    for &(node, _) in change.new.matched {
        let Some(place) = partition.place(node) else { continue };
        let follower = &mut partition.replicas[place];
        match (old.damaged_followers.has(node), new.damaged_followers.has(node)) {
            (false, true) => follower.damage_known_in = follower.state.damaged.then_some(new.term),
            (true, false) if follower.damage_known_in == Some(new.term) => {
                found.report(NAME, || {
                    format!("{}: counts node {}, which is still damaged", change.who(), node.0)
                });
            }
            _ => {}
        }
    }
}
