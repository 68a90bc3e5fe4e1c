//! **`NoLateWrite`**: a SET takes no effect after its client has the reply. A forwarded one may be
//! repeated, but a late copy would overwrite what the client writes next.
//!
//! A replica knows such a copy by its wall clock. So a copy may be as late as that clock has fallen
//! behind.
//!
//! Finds: `LateCommandTaken`.

use std::collections::BTreeMap;

use driftless_core::NodeId;
use driftless_core::crdt::{BatchView, RecordContent};

use super::ledger::Place;
use crate::check::Moment;
use crate::check::cluster_view::Violations;
use crate::coverage::excuse::Excuse;
use crate::trace::show_bytes;

/// The name in violations.
pub(crate) const NAME: &str = "NoLateWrite";

/// Checks a batch. `replied`: the keys and values of the SETs that are answered. No two SETs have
/// the same value, but SETRANGE may form it in another key.
pub(super) fn check(
    replied: &BTreeMap<(Place, Vec<u8>), Moment>,
    (writer, behind_ms): (NodeId, Option<u64>),
    batch: &BatchView,
    found: &mut Violations,
) {
    for record in &batch.added {
        if let RecordContent::Value { bytes, .. } = &record.content
            && let Some(replied) = replied.get(&(Place::of(record), bytes.clone()))
            && !Excuse::ClockWentBack
                .count_if(behind_ms.is_some_and(|ms| found.at <= replied.plus_ms(ms)))
        {
            let key = show_bytes(&record.key);
            let value = show_bytes(bytes);
            let node = writer.0;
            let late = (found.at.0 - replied.0) / 1_000;
            found.report(NAME, || {
                format!("node {node} runs `SET {key} {value}` {late} us after its reply")
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Reply;
    use crate::check::eventual::fixture::Fixture;

    #[test]
    fn a_set_may_be_repeated_only_before_its_reply() {
        let mut fixture = Fixture::new(3);
        let command = fixture.sends("SET k #1");
        fixture.set(1, "k", "#1");
        fixture.set(2, "k", "#1");
        fixture.sync(2);
        fixture.replies(command, &Reply::Ok);
        fixture.set(3, "other", "#1");
        fixture.clean();
        fixture.set(3, "k", "#1");
        fixture.violates(NAME);
    }

    #[test]
    fn an_edit_may_store_the_same_value_again() {
        let mut fixture = Fixture::new(3);
        let command = fixture.sends("SET k #1");
        fixture.set(1, "k", "#1");
        fixture.sync(1);
        fixture.replies(command, &Reply::Ok);
        fixture.sends("SETRANGE k 1 1");
        fixture.set(1, "k", "#1");
        fixture.clean();
    }
}
