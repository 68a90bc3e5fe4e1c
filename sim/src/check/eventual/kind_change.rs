//! **`Linearizable`**, for a change of kind: a keyspace becomes eventual only while it is empty.
//! So the change hides no write that a consensus partition has answered.
//!
//! Finds: `KindBeforeClosed`.

use super::copies::Set;
use super::partition::Partition;
use crate::check::cluster_view::Violations;
use crate::check::linearizable::NAME;

/// Checks an answered SET, whose keyspace was open to a change and is eventual now.
pub(super) fn check(partition: &Partition, set: &Set, found: &mut Violations) {
    if set.records(partition).next().is_none() {
        let keyspace = set.place.keyspace.0;
        let value = set.value.escape_ascii();
        let key = set.place.name.as_deref().unwrap_or_default().escape_ascii();
        found.report(NAME, || {
            format!(
                "the new kind of keyspace {keyspace} hides the acknowledged `SET {key} {value}`"
            )
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Reply;
    use crate::check::eventual::fixture::Fixture;

    #[test]
    fn a_write_that_the_new_kind_hides_is_found() {
        for is_hidden in [false, true] {
            let mut fixture = Fixture::new(1);
            let command = fixture.sends("SET open1 #1");
            if !is_hidden {
                fixture.set(1, "open1", "#1");
            }
            fixture.replies(command, &Reply::Ok);
            fixture.end();
            if is_hidden { fixture.violates(NAME) } else { fixture.clean() }
        }
    }
}
