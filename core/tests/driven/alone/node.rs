//! A single node that carries out all outputs at once, on a disk that never fails.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use driftless_core::config::{EngineConfig, Limits};
use driftless_core::outputs::{DiskOp, FileId, Work};
use driftless_core::placement::{Placement, Site};
use driftless_core::resp::ArgsBuffer;
use driftless_core::ring::{Member, Ring, Settings};
use driftless_core::rng::Seed;
use driftless_core::wal::WalError;
use driftless_core::{
    Admission, ClientId, ClusterId, Engine, Event, Instant, NodeId, Now, Outputs, Recovery,
    SyncToken, Turn, WallTime,
};

const MS: u64 = 1_000_000;

pub(crate) type Files = BTreeMap<FileId, Vec<u8>>;

pub(crate) struct Node {
    pub(crate) engine: Engine,
    out: Outputs,
    pub(crate) files: Files,
    synced: VecDeque<SyncToken>,
    pub(crate) events: Vec<Event>,
    replies: Vec<u8>,
    now: u64,
}

impl Node {
    pub(crate) fn start(
        files: Files,
        limits: &Limits,
        accept_loss: bool,
    ) -> Result<Self, WalError> {
        Self::recover(files, limits, accept_loss, false)
    }

    /// The same, with a ring that can change.
    pub(crate) fn start_with_ring(files: Files, accept_loss: bool) -> Result<Self, WalError> {
        Self::recover(files, &Limits::default(), accept_loss, true)
    }

    fn recover(
        files: Files,
        limits: &Limits,
        accept_loss: bool,
        has_ring: bool,
    ) -> Result<Self, WalError> {
        let site = Site { node: NodeId(1), weight: 100, zone: 0 };
        let placement = Arc::new(Placement::first(&[site], 1, 1));
        let limits = limits.clone();
        let config =
            EngineConfig { limits, accept_loss, ..EngineConfig::new(ClusterId(7), NodeId(1)) };
        let listing: Vec<_> =
            files.iter().map(|(file, bytes)| (*file, bytes.len() as u64)).collect();
        let mut recovery = Recovery::new(config, &placement, Seed::from_number(1), &listing);
        if has_ring {
            let me = Member::new(NodeId(1));
            let first = Ring::found(&placement, vec![me.clone()], Settings::default());
            recovery = recovery.with_ring(first, me);
        }
        while let Some(file) = recovery.wants() {
            let halves = files.get(&file).map(|bytes| bytes.split_at(bytes.len() / 2));
            if let Some((first, _)) = halves {
                recovery.feed_piece(first, false)?;
            }
            recovery.feed(halves.map(|(_, second)| second))?;
        }
        let mut out = Outputs::default();
        let engine = recovery.finish(now(MS), &mut out)?;
        let synced = VecDeque::new();
        let events = Vec::new();
        let replies = Vec::new();
        let mut node = Self { engine, out, files, synced, events, replies, now: MS };
        node.carry_out();
        node.turn(|turn| turn.client_opened(ClientId(0)));
        node.run(1_000);
        Ok(node)
    }

    pub(crate) fn turn(&mut self, play: impl FnOnce(&mut Turn<'_>)) {
        self.now += 1;
        let done: Vec<_> = self.out.work.drain(..).map(Work::run).collect();
        self.out.clear();
        let mut turn = self.engine.turn(now(self.now), &mut self.out);
        for done in done {
            turn.work_done(done);
        }
        play(&mut turn);
        turn.finish();
        self.engine.check();
        self.carry_out();
    }

    fn carry_out(&mut self) {
        let disk = &self.out.disk;
        for op in &disk.ops {
            match op {
                DiskOp::Write { file, offset, bytes } => {
                    let bytes = &disk.bytes[bytes.start as usize..bytes.end as usize];
                    let content = self.files.entry(*file).or_default();
                    let end = *offset as usize + bytes.len();
                    content.resize(content.len().max(end), 0);
                    content[*offset as usize..end].copy_from_slice(bytes);
                }
                DiskOp::Sync { token, .. } | DiskOp::Report { token } => {
                    self.synced.push_back(*token);
                }
                DiskOp::Remove { file } => drop(self.files.remove(file)),
            }
        }
        self.events.append(&mut self.out.events);
        let replies = &mut self.replies;
        self.out.replies.drain(|_, bytes| replies.extend_from_slice(bytes));
    }

    /// Lets time pass without a turn.
    pub(crate) fn skip(&mut self, milliseconds: u64) {
        self.now += milliseconds * MS;
    }

    pub(crate) fn run(&mut self, milliseconds: u64) {
        let until = self.now + milliseconds * MS;
        while self.now < until {
            let synced = std::mem::take(&mut self.synced);
            let wake = self.out.wake_at.map_or(until, |(at, _)| at.0);
            if synced.is_empty() {
                self.now = wake.clamp(self.now, until);
            }
            self.turn(|turn| synced.into_iter().for_each(|token| turn.disk_synced(token)));
        }
    }

    pub(crate) fn ask(&mut self, words: &[&str]) -> String {
        let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        self.turn(|turn| assert_eq!(turn.request(ClientId(0), &args), Admission::Taken));
        while self.replies.is_empty() {
            self.run(1);
        }
        String::from_utf8(std::mem::take(&mut self.replies)).expect("these answers are text")
    }

    /// The number of keys.
    pub(crate) fn keys(&mut self) -> usize {
        let found = self.ask(&["DBSIZE"]);
        found.trim_matches([':', '\r', '\n']).parse().expect("a number")
    }
}

fn now(mono: u64) -> Now {
    Now { mono: Instant(mono), wall: WallTime(1_700_000_000_000 + mono / MS) }
}
