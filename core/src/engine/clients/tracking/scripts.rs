//! Tracks the keys that scripts have read. The engine learns of them only with the reply.
//!
//! **Invariant: such a key is invalidated behind the reply, unless its poller has had a place since
//! before the script, and has brought no change of the key.**

use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use super::{Poller, Tracking};
use crate::command::connection::TrackingMode;
use crate::context::Context;
use crate::ids::Key;
use crate::message::Ticket;
use crate::time::Instant;

/// Keys that share a cell cause needless invalidations, if one changes while a script is open.
const CELLS: usize = 4 << 10;

/// When pollers last brought changes, by the hashes of the keys. It is empty until a tracking
/// client runs a script.
#[derive(Debug, Default)]
pub(super) struct RecentChanges(Vec<Instant>);

impl RecentChanges {
    pub(super) fn begin(&mut self) {
        self.0.resize(CELLS, Instant(0));
    }

    pub(super) fn note(&mut self, name: &[u8], now: Instant) {
        if !self.0.is_empty() {
            self.0[cell_of(name)] = now;
        }
    }

    /// Any key may have changed.
    pub(super) fn note_all(&mut self, now: Instant) {
        self.0.fill(now);
    }
}

impl Tracking {
    /// The scripts of an open command have read a key.
    pub(in crate::engine::clients) fn note_script_read(
        &mut self,
        ticket: Ticket,
        key: Key<'_>,
        context: &mut Context<'_>,
    ) {
        let client = context.sessions.client(ticket.client);
        let client = client.filter(|_| context.sessions.is_open(ticket));
        let Some(options) = client.and_then(|it| it.connection.tracking.as_ref()) else { return };
        let Some(since) = self.trackers.scripts_since(ticket.client, context) else { return };
        if options.mode == TrackingMode::Broadcast && !options.covers(key.name) {
            return;
        }
        let is_unchanged = self.recent.0[cell_of(key.name)] < since;
        let home = context.partitioning.home_of(key);
        let has_place = self.pollers.get(&home).is_some_and(Poller::has_place);
        let home = (is_unchanged && has_place).then_some(home);
        self.add_read((ticket.client, ticket.sequence), home, key.name, context);
    }
}

fn cell_of(name: &[u8]) -> usize {
    xxh3_64(name) as usize % CELLS
}
