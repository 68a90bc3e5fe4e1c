//! The note in the log with all that an engine knows of boots.
//!
//! It is `is old copy u8`, and then for each other node `node u32 | latest u64 | is trusted u8 |
//! before u64 | trusted before u64 | had substitutes u8 | after u64`.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u32};
use crate::ids::{Boot, NodeId};
use crate::peers::{HeardBoots, Peers};

/// Whether this note says that its disk is an old copy.
pub(crate) fn notes_old_copy(note: &[u8]) -> bool {
    note.first().is_some_and(|flag| *flag != 0)
}

impl Peers {
    pub(crate) fn encode_boots(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_u8(&mut bytes, self.own_boots.is_old_copy.into());
        let met = self.nodes.iter().map(|peer| (&peer.node, &peer.boots));
        for (node, boots) in met.chain(&self.recalled_boots) {
            put_u32(&mut bytes, node.0);
            boots.put(&mut bytes);
        }
        bytes
    }

    /// Takes the boots that the log lists, and its note. Below feature level 17 it has none.
    pub(crate) fn recall_boots(&mut self, own: &[Boot], note: &[u8]) {
        self.own_boots.recall(own);
        if !note.is_empty() {
            self.take_boots(&mut Reader::new(note)).expect("the log has checked its bytes");
        }
    }

    fn take_boots(&mut self, reader: &mut Reader<'_>) -> Result<(), Malformed> {
        self.own_boots.is_old_copy = reader.u8()? != 0;
        while !reader.is_empty() {
            let node = NodeId(reader.u32()?);
            let boots = HeardBoots::take(reader)?;
            match self.peer_mut(node) {
                Some(peer) => peer.boots = boots,
                None => _ = self.recalled_boots.insert(node, boots),
            }
        }
        Ok(())
    }

    /// No replica here is damaged.
    pub(crate) fn note_repaired(&mut self) {
        self.own_boots.is_old_copy = false;
        self.has_stored_boots = false;
    }
}
