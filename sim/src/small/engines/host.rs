//! One engine with its disk and its clients.

use std::collections::{BTreeMap, VecDeque};

use driftless_core::{DiskBatch, DiskOp, DiskRead, Engine, FileId, SyncToken};

pub(super) type Files = BTreeMap<FileId, Vec<u8>>;

#[derive(Default)]
pub(super) struct Host {
    pub(super) engine: Option<Engine>,
    pub(super) disk: Disk,
    pub(super) last_turn: u64,
    pub(super) wake_at: u64,
    /// The milliseconds by which its wall clock is ahead.
    pub(super) wall_ahead: i64,
    pub(super) clients: u32,
}

/// A disk that carries out its operations in order, when the adversary says so.
#[derive(Default)]
pub(super) struct Disk {
    pub(super) files: Files,
    queue: VecDeque<(DiskOp, Vec<u8>)>,
}

impl Disk {
    pub(super) fn take(&mut self, batch: &DiskBatch) {
        self.queue.extend(batch.steps().map(|(op, bytes)| (op.clone(), bytes.to_vec())));
    }

    pub(super) fn read(&self, DiskRead { file, offset, length, .. }: DiskRead) -> Vec<u8> {
        let bytes = self.files.get(&file).into_iter().flatten();
        bytes.skip(offset as usize).take(length).copied().collect()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty()
    }

    /// Works up to the next sync, and returns its token.
    pub(super) fn sync(&mut self) -> Option<SyncToken> {
        while !self.is_idle() {
            if let Some(token) = self.carry_out_next() {
                return Some(token);
            }
        }
        None
    }

    /// Only the first `kept` operations reach the disk.
    pub(super) fn crash(&mut self, kept: usize) {
        for _ in 0..kept {
            self.carry_out_next();
        }
        self.queue.clear();
    }

    fn carry_out_next(&mut self) -> Option<SyncToken> {
        match self.queue.pop_front()? {
            (DiskOp::Write { file, offset, .. }, bytes) => {
                let content = self.files.entry(file).or_default();
                let end = offset as usize + bytes.len();
                content.resize(content.len().max(end), 0);
                content[offset as usize..end].copy_from_slice(&bytes);
            }
            (DiskOp::Remove { file }, _) => drop(self.files.remove(&file)),
            (DiskOp::Sync { token, .. } | DiskOp::Report { token }, _) => return Some(token),
        }
        None
    }
}
