//! **`NoFalseMiss`**: only a filled replica, or one with a floor for the key, says that a key is
//! missing (R15). It is checked on keys that are never deleted, which have no such floor. So some
//! filled replica must have lacked the key while the client waited.
//!
//! Finds: `FillingReplicaAnswers`, unless `FromOneReplica` sees it first.

use super::ledger::Place;
use super::partition::Partition;
use super::replica::State;
use crate::check::Moment;
use crate::check::cluster_view::Violations;

/// The name in violations.
pub(crate) const NAME: &str = "NoFalseMiss";

/// A read of a key that is never deleted was sent at some moment, and has found nothing.
pub(super) fn check(partition: &Partition, place: &Place, sent: Moment, found: &mut Violations) {
    // An eviction leaves a tombstone.
    let values = || partition.ledger.at(place).filter(|it| it.kind().is_some());
    let lacks = |state: &State| !values().any(|it| state.holds(it.dot()));
    let is_evicted = partition.evicted.contains(place);
    let has_lost = |turn: &[State]| {
        is_evicted && values().any(|it| turn[0].holds(it.dot()) && !turn[1].holds(it.dot()))
    };
    let may_miss = partition.replicas.iter().any(|replica| {
        // The read may have run within any turn since, between the states before and after it.
        let mut turns = replica.states().windows(2).rev().take_while(|turn| turn[1].since >= sent);
        (replica.now().filled && lacks(replica.now()))
            || turns
                .any(|turn| turn.iter().any(|it| it.filled) && (lacks(&turn[0]) || has_lost(turn)))
    });
    if !may_miss && !partition.replicas.iter().any(|it| it.is_excused_since(sent)) {
        let id = partition.id.0;
        let name = place.name.as_deref().unwrap_or_default().escape_ascii();
        let held = values().last().map_or("an error".into(), ToString::to_string);
        found.report(NAME, || format!("partition {id}: `GET {name}` gets nil instead of {held}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Reply;
    use crate::check::eventual::fixture::Fixture;

    #[test]
    fn a_miss_needs_a_filled_replica_without_the_key() {
        for filled in [true, false] {
            let mut fixture = Fixture::new(2);
            fixture.set(1, "kept0", "v");
            fixture.model(2).filled = filled;
            fixture.show(2);
            let command = fixture.sends("GET kept0");
            fixture.replies(command, &Reply::Nil);
            if filled { fixture.clean() } else { fixture.violates(NAME) }
        }
    }
}
