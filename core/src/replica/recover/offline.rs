//! The keys of a partition outside of an engine: a snapshot, and every entry behind it.

use alloc::vec::Vec;

use crate::bytes::{Malformed, put_u64, put_u128};
use crate::command::Interpreter;
use crate::config::EngineConfig;
use crate::ids::{Index, Term};
use crate::quorum::Config;
use crate::raft::Log;
use crate::replica::forwarding::Replies;
use crate::replica::read::changes::version_of;
use crate::replica::recover::replay;
use crate::replica::snapshot::format::Snapshot;
use crate::replica::verify;
use crate::store::Store;
use crate::time::Stamp;

/// Applies a log as a leader would commit it: whole.
#[derive(Debug)]
pub(crate) struct Replay {
    state: Snapshot,
    /// The parts of a large batch whose last part has not come yet.
    log: Log,
    interpreter: Interpreter,
}

impl Replay {
    pub(crate) fn new(config: &EngineConfig) -> Self {
        let state = Snapshot::empty(config, Config::default());
        Self { state, log: Log::default(), interpreter: Interpreter::default() }
    }

    /// Takes a chunk of the snapshot. The header has number 0.
    pub(crate) fn add_chunk(&mut self, number: u32, chunk: &[u8]) -> Result<(), Malformed> {
        self.state.add(number, chunk)
    }

    /// After a whole snapshot: whether the keys match its digest. They stay as they are.
    pub(crate) fn has_right_keys(&mut self) -> bool {
        let is_right = self.state.has_right_keys();
        self.state.store.accept_keys();
        is_right
    }

    pub(crate) fn store_mut(&mut self) -> &mut Store {
        &mut self.state.store
    }

    /// Applies an entry. Entries before it may be missing.
    pub(crate) fn add_entry(
        &mut self,
        (term, index): (Term, Index),
        bytes: &[u8],
        config: &EngineConfig,
    ) -> Result<(), Malformed> {
        verify(bytes)?;
        let Self { state, log, interpreter } = self;
        if index != log.last().next() || term < log.last_term() {
            *log = Log::after(index.previous(), term);
        }
        log.append(term, 0, bytes);
        while replay::advance(state, interpreter, log, index, config) {}
        Ok(())
    }

    /// The keys, and the applied stamp.
    pub(crate) fn finish(self) -> (Store, Stamp) {
        (self.state.store, self.state.stamp)
    }
}

/// Begins a snapshot of the keys after an entry, for a partition that has forwarded nothing yet.
/// Returns the header. [`Store::snapshot_chunk`] yields the other chunks.
pub(crate) fn begin_snapshot(
    store: &mut Store,
    (index, stamp): (Index, Stamp),
    config: &Config,
) -> Vec<u8> {
    store.begin_snapshot(version_of(index, u32::from(u16::MAX)));
    let mut header = Vec::new();
    put_u64(&mut header, stamp.0);
    put_u128(&mut header, store.digest());
    config.put(&mut header);
    Replies::default().put(&mut header);
    header
}
