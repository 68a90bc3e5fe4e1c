//! **`NoLateWrite`**: a SET takes no effect after its client has the answer. A forwarded one may be
//! repeated, but a late copy would overwrite what the client writes next.
//!
//! A replica knows such a copy by its wall clock. So a clock that has fallen behind excuses it.
//!
//! Finds: `LateCommandTaken`.

use std::collections::BTreeSet;

use driftless_core::NodeId;
use driftless_core::crdt::{BatchView, RecordContent};

use crate::check::cluster_view::Violations;

/// The name in violations.
pub const NAME: &str = "NoLateWrite";

/// Checks a batch. `answered`: the values of the SETs that are answered, of which each is unique.
pub(super) fn check(
    answered: &BTreeSet<Vec<u8>>,
    writer: NodeId,
    batch: &BatchView,
    found: &mut Violations,
) {
    for record in &batch.added {
        if matches!(&record.content, RecordContent::Value { bytes, .. } if answered.contains(bytes))
        {
            let key = record.key.escape_ascii();
            found.report(NAME, || format!("node {} sets \"{key}\" after the answer", writer.0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Reply;
    use crate::check::eventual::fixture::Fixture;

    #[test]
    fn a_set_may_be_repeated_only_before_its_answer() {
        let mut fixture = Fixture::new(3);
        let command = fixture.sends("SET k #1");
        fixture.set(1, "k", "#1");
        fixture.set(2, "k", "#1");
        fixture.sync(2);
        fixture.answers(command, &Reply::Ok);
        fixture.clean();
        fixture.set(3, "k", "#1");
        fixture.violates(NAME);
    }
}
