//! What `driftless status` says about the past of a node, kept across restarts: how far its history
//! reaches, the latest flushes of its clients, the last one that it has applied, and the undos.
//!
//! A restore finds the keys without it, and each node records an undo. So it is written in the
//! background, and never synced.

use std::collections::VecDeque;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::{fs, thread};

use driftless_core::event::Flush;
use driftless_core::{NodeId, WallTime};
use serde::{Deserialize, Serialize};

use super::lock;
use crate::disk::private_draft;
use crate::status::overview::FlushFacts;
use crate::status::overview::undo::UndoRecord;
use crate::system::SMALL_STACK;

pub(in crate::disk) const LEDGER: &str = "history.json";
/// A snapshot may hide a flush, so it serves only for times that are this much later.
const UNCERTAIN_MS: u64 = 1_000;
/// Enough to undo two flushes one keyspace at a time.
const MAX_UNDOS: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    facts: Mutex<Facts>,
    /// A simulated disk has none.
    file: Option<Mutex<PathBuf>>,
    /// A disk worker keeps this current, so that no request waits for a stalled disk.
    pub(crate) has_files_aside: AtomicBool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Facts {
    /// The node has each file that was in use from this Unix time on, and its logs have no gap.
    unbroken_from_ms: u64,
    /// Oldest first.
    flushes: VecDeque<FlushFacts>,
    /// The Unix time of the last flush that this node applied, from any node's client.
    #[serde(default)]
    flushed_ms: Option<u64>,
    /// No flush from this Unix time on has lost a file that it had pinned.
    #[serde(default)]
    flushes_whole_from_ms: u64,
    /// Oldest first.
    #[serde(default)]
    undos: VecDeque<UndoRecord>,
    #[serde(skip)]
    is_unsaved: bool,
}

impl Ledger {
    /// The number of flushes that a node keeps, and that `driftless status` shows.
    pub(crate) const MAX_FLUSHES: usize = 5;

    /// Reads that of a data directory, or begins one whose history reaches back to `from`.
    pub(super) fn open(path: &Path, from: WallTime) -> Self {
        let file = path.join(LEDGER);
        let parse = |bytes: Vec<u8>| {
            let warn = |error: &_| tracing::warn!(%error, "{LEDGER} is damaged: begins a new one");
            serde_json::from_slice(&bytes).inspect_err(warn).ok()
        };
        let stored = fs::read(&file).ok().and_then(parse);
        let new = Facts { unbroken_from_ms: from.0, is_unsaved: true, ..Facts::default() };
        let facts = Mutex::new(stored.unwrap_or(new));
        let ledger = Self { facts, file: Some(file.into()), ..Self::default() };
        ledger.save();
        ledger
    }

    /// The files can rebuild each moment from this Unix time on, in milliseconds.
    pub(crate) fn history_from_ms(&self) -> Option<u64> {
        self.file.is_some().then(|| lock(&self.facts).unbroken_from_ms)
    }

    pub(crate) fn flushes(&self) -> Vec<FlushFacts> {
        lock(&self.facts).flushes.iter().cloned().collect()
    }

    pub(crate) fn undos(&self) -> Vec<UndoRecord> {
        lock(&self.facts).undos.iter().copied().collect()
    }

    pub(crate) fn flushed_ms(&self) -> Option<u64> {
        lock(&self.facts).flushed_ms
    }

    pub(super) fn flushes_whole_from_ms(&self) -> u64 {
        lock(&self.facts).flushes_whole_from_ms
    }

    /// A file is deleted that it takes to undo the flush of this time.
    pub(super) fn note_lost_flush(self: &Arc<Self>, WallTime(at): WallTime) {
        let from = at + UNCERTAIN_MS;
        self.change(|it| it.flushes_whole_from_ms = it.flushes_whole_from_ms.max(from));
    }

    /// A replica has applied a flush of this time.
    pub(super) fn note_applied(self: &Arc<Self>, WallTime(at): WallTime) {
        self.change(|it| it.flushed_ms = it.flushed_ms.max(Some(at)));
    }

    /// A file that was in use until this time is deleted, or a log has skipped to a snapshot then.
    pub(crate) fn note_gap(self: &Arc<Self>, WallTime(end): WallTime) {
        self.change(|it| it.unbroken_from_ms = it.unbroken_from_ms.max(end + UNCERTAIN_MS));
    }

    /// Notes that a client has sent a flush to this node.
    pub(crate) fn note_flush(self: &Arc<Self>, node: NodeId, flush: &Flush) {
        self.change(|Facts { flushes, .. }| {
            if flushes.len() >= Self::MAX_FLUSHES {
                flushes.pop_front();
            }
            flushes.push_back(FlushFacts {
                at_ms: flush.at.0,
                node: node.0,
                command: flush.command.to_ascii_uppercase(),
                keyspace: flush.keyspace.0,
                user: flush.user.clone(),
                address: flush.address.clone(),
                undone_ms: None,
            });
        });
    }

    /// Notes that `driftless restore` has undone a flush.
    pub(crate) fn note_undo(self: &Arc<Self>, record: UndoRecord) {
        self.change(|Facts { undos, .. }| {
            if undos.len() >= MAX_UNDOS {
                undos.pop_front();
            }
            undos.push_back(record);
        });
    }

    /// Writes the changes so far.
    pub(crate) fn save(&self) {
        let Some(file) = self.file.as_ref().map(lock) else { return };
        let mut facts = lock(&self.facts);
        if !std::mem::take(&mut facts.is_unsaved) {
            return;
        }
        let bytes = serde_json::to_vec(&*facts).expect("they are numbers and strings");
        drop(facts);
        if let Err(error) = write(&file, &bytes) {
            tracing::debug!(%error, "cannot write {LEDGER}");
            // The old one would promise too much.
            _ = fs::remove_file(&*file);
        }
    }

    /// At most one thread waits to save, however fast the changes come.
    fn change(self: &Arc<Self>, change: impl FnOnce(&mut Facts)) {
        let mut facts = lock(&self.facts);
        change(&mut facts);
        if self.file.is_some() && !facts.is_unsaved {
            let ledger = self.clone();
            let thread = thread::Builder::new().stack_size(SMALL_STACK);
            facts.is_unsaved = thread.name("history".into()).spawn(move || ledger.save()).is_ok();
        }
    }
}

fn write(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let draft = file.with_extension("new");
    private_draft(&draft)?.write_all(bytes)?;
    fs::rename(draft, file)
}
