//! Invariant: a node can read all that is sent to it, and all that its logs and stores hold.
//!
//! An older node runs the present core, but announces a lower level. This checker stands in for the
//! decoders of its release. It goes on after the upgrade, at the newest level, so a message or an
//! operation that `formats.rs` lacks fails too.
//!
//! Finds the planted bugs `FoundedAboveAFounder` and `MessageAboveLevel`.

mod decoder;
mod formats;

use std::collections::BTreeMap;

use driftless_core::engine::{frames, part_of_batch};
use driftless_core::ring::{Level, Ring};
use driftless_core::{Engine, Index, NodeId, PartitionId, ReplicaView, Term};

use crate::check::batch::body_of;
use decoder::{Decoder, Unreadable};

/// The name of this checker.
pub(crate) const NAME: &str = "OlderNodeReads";

/// An engine of a node that has begun the run with an older release.
#[derive(Debug)]
pub(crate) struct OlderEngine {
    decoder: Decoder,
    /// The last entry of each log that was read, and the applied index of its store.
    read: BTreeMap<PartitionId, (Index, Option<Term>, Index)>,
}

impl OlderEngine {
    pub(crate) fn new(node: NodeId) -> Self {
        Self { decoder: Decoder::new(node, Level::LOWEST.0), read: BTreeMap::new() }
    }

    /// The level that its node announces.
    pub(crate) fn level(&self) -> Level {
        Level(self.decoder.level)
    }

    pub(crate) fn upgrade(&mut self) {
        self.decoder.level = Level::SPOKEN.0;
    }

    /// Whether the handshake admits it. `RingAgreement` checks that this holds for all members.
    pub(crate) fn can_connect(&self, ring: &Ring) -> bool {
        ring.level() <= self.level()
    }

    /// Frames are sent to it. Like the other hooks, this returns the text of a violation.
    pub(crate) fn gets_frames(&mut self, from: NodeId, bytes: &[u8]) -> Option<String> {
        let failure = frames(bytes).find_map(|frame| self.decoder.frame(from, frame).err())?;
        Some(self.describe(&format!("a message of n{}", from.0), &failure))
    }

    pub(crate) fn gets_datagram(&mut self, bytes: &[u8]) -> Option<String> {
        let failure = self.decoder.whole(formats::DATAGRAM, bytes).err()?;
        Some(self.describe("a datagram", &failure))
    }

    pub(crate) fn after_turn(&mut self, engine: &Engine) -> Option<String> {
        engine.finished().iter().find_map(|&id| {
            let failure = self.read_replica(&engine.view(id)?).err()?;
            Some(self.describe(&format!("its replica of p{}", id.0), &failure))
        })
    }

    fn read_replica(&mut self, view: &ReplicaView<'_>) -> Result<(), Unreadable> {
        let term_at = |index| view.entry(index).map(|(term, _)| term);
        let now = (view.last, term_at(view.last), view.applied);
        let (last, term, applied) = self.read.insert(view.partition, now).unwrap_or_default();
        let known = if term.is_some() && term_at(last) == term { last } else { view.before };
        for index in (known.0 + 1..=view.last.0).map(Index) {
            let Some((_, entry)) = view.entry(index) else { continue };
            self.decoder.whole(formats::ENTRY, entry)?;
            let joined = large_batch(view, index);
            self.decoder.whole(formats::OPERATIONS, joined.as_deref().unwrap_or(body_of(entry)))?;
        }
        if applied == view.applied { Ok(()) } else { self.decoder.store(view.store()) }
    }

    fn describe(&self, subject: &str, Unreadable(what): &Unreadable) -> String {
        let Decoder { node, level, .. } = self.decoder;
        format!("n{} speaks level {level} and cannot read {subject}: {what}", node.0)
    }
}

/// The operations of the batch whose last part is this entry, if all parts are in memory.
fn large_batch(view: &ReplicaView<'_>, mut index: Index) -> Option<Vec<u8>> {
    let (last, _) = part_of_batch(view.entry(index)?.1).filter(|(_, is_last)| *is_last)?;
    let mut parts = vec![last];
    while let Some((part, false)) = part_of_batch(view.entry(index.previous())?.1) {
        parts.push(part);
        index = index.previous();
    }
    parts.reverse();
    Some(parts.concat())
}
