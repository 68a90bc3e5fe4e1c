//! **`OneType`**: all values and slots that a replica holds of a key have one type (R7).
//!
//! Finds: `TypesMix`.

use driftless_core::NodeId;

use super::ledger::Written;
use super::partition::Partition;
use crate::check::cluster_view::Violations;

/// The name in violations.
pub(crate) const NAME: &str = "OneType";

/// Checks the records that a replica holds of one key.
pub(super) fn check(
    partition: &Partition,
    node: NodeId,
    records: &[&Written],
    found: &mut Violations,
) {
    let mut typed = records.iter().filter(|written| written.kind().is_some());
    let Some(first) = typed.next() else { return };
    if let Some(other) = typed.find(|other| other.kind() != first.kind()) {
        found.report(NAME, || format!("{}: holds {first}, and {other}", partition.who(node)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::eventual::fixture::Fixture;

    #[test]
    fn a_key_of_two_types_is_found() {
        let mut fixture = Fixture::new(2);
        fixture.increment(1, "k", 1);
        let member = fixture.add_member(2, "k", "m");
        fixture.clean();
        fixture.take_record(1, member);
        fixture.violates(NAME);
    }
}
