//! An EXEC may get nil only if a watched key has changed or was written since its WATCH was sent.
//!
//! The versions in a log are the node's own word, and no log has those of a transaction across
//! partitions. So this goes by the moments of the client alone.

use driftless_core::{Key, Keyspace};

use super::across::{Logs, have_batches_ended};
use crate::check::model::database::Place;
use crate::check::observe::Moment;

/// A transaction that has got nil.
#[derive(Debug)]
pub(super) struct Abort {
    pub(super) watched: Vec<Place>,
    /// From its first WATCH until the reply.
    pub(super) span: [Moment; 2],
    /// The violation, if it has no cause.
    pub(super) complaint: String,
}

impl Abort {
    /// Whether the logs have all writes that may have caused it.
    pub(super) fn is_due(&self, logs: &Logs) -> bool {
        have_batches_ended(logs, self.span[1])
    }

    /// `Err` is the violation.
    pub(super) fn judge(self, logs: &Logs) -> Result<(), String> {
        let has_changed = |place: &Place| {
            let key = Key { keyspace: Keyspace(place.0), name: &place.1 };
            let mut homes = logs
                .values()
                .filter(|log| log.partitioning.is_some_and(|it| it.home_of(key) == log.id));
            homes.any(|log| log.may_have_changed(place, self.span[0]))
        };
        if self.watched.iter().any(has_changed) { Ok(()) } else { Err(self.complaint) }
    }
}
