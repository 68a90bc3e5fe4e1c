//! **`NothingLost`**, for expired or empty keys: a replica that ends such a key removes
//! only records that it has seen (R9). Another replica may have extended the key, or added to it.
//!
//! The tombstone of a command has at least the time of its writer's clock (R4). No client has asked
//! for an earlier one, so it is no reason to remove a record that its writer did not know. The
//! exception is a tombstone at the time of a string, which removes what that string would have.
//!
//! Finds: `EndBuriesUnseen`.

use driftless_core::crdt::RecordContent;
use driftless_core::dots::Dot;
use driftless_core::store::Type;
use driftless_core::{Stamp, WallTime};

use super::ledger::{Ledger, Written};

/// A replica has written a record in a turn at this time. Its state after that turn is checked, so
/// the records that it has removed itself are released already.
pub(super) fn note(ledger: &mut Ledger, dot: Dot, now: WallTime) {
    let is_unasked = |it: &Written| {
        let is_its_string = |rival: &Written| {
            rival.record.time == it.record.time
                && matches!(rival.record.content, RecordContent::Value { kind: Type::String, .. })
        };
        it.record.content == RecordContent::Tombstone
            && it.record.time < Stamp::at(now)
            && !ledger.rivals(it).any(is_its_string)
    };
    if ledger.get(dot).is_some_and(is_unasked) {
        ledger.note_unasked(dot);
    }
}
