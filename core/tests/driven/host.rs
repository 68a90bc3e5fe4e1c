//! The driver of one engine, on a disk in memory that never fails. The folders beside this file
//! connect hosts, and each decides in its own way when they take turns.

use std::collections::{BTreeMap, VecDeque};

use driftless_core::config::EngineConfig;
use driftless_core::outputs::{DiskBatch, DiskOp, DiskRead, FileId};
use driftless_core::placement::{Placement, Site};
use driftless_core::resp::ArgsBuffer;
use driftless_core::ring::{Member, Ring};
use driftless_core::rng::Seed;
use driftless_core::wal::WalError;
use driftless_core::{
    Admission, ClientId, Engine, Event, Instant, NodeId, Now, Outputs, Recovery, SyncToken, Turn,
    WallTime,
};

pub(crate) const MS: u64 = 1_000_000;

pub(crate) type Files = BTreeMap<FileId, Vec<u8>>;

pub(crate) struct Host {
    pub(crate) engine: Engine,
    /// What its caller has to carry out after a turn: messages, handoffs and work.
    pub(crate) out: Outputs,
    pub(crate) files: Files,
    /// The syncs in flight, and when they complete.
    syncs: VecDeque<(u64, SyncToken)>,
    /// The read that its next turn gets.
    read: Option<DiskRead>,
    /// The replies that no test has taken yet, each with the number of its client.
    pub(crate) replies: Vec<(u32, Vec<u8>)>,
    /// The clients that it has closed.
    pub(crate) closed: Vec<ClientId>,
    /// The events so far.
    pub(crate) events: Vec<Event>,
    /// When the engine wants its next turn.
    pub(crate) wake: u64,
    /// The most bytes of snapshots that one turn wrote to its disk.
    pub(crate) max_snapshots: usize,
}

impl Host {
    /// Recovers an engine from its files, each of which it reads in two halves. The first syncs
    /// complete at `synced_at`.
    pub(crate) fn start(
        mut recovery: Recovery,
        files: Files,
        now: Now,
        synced_at: u64,
    ) -> Result<Self, WalError> {
        while let Some(file) = recovery.wants() {
            let halves = files.get(&file).map(|bytes| bytes.split_at(bytes.len() / 2));
            if let Some((first, _)) = halves {
                recovery.feed_chunk(first, false)?;
            }
            recovery.feed(halves.map(|(_, second)| second))?;
        }
        let mut out = Outputs::default();
        let mut host = Self {
            engine: recovery.finish(now, &mut out)?,
            out,
            files,
            syncs: VecDeque::new(),
            read: None,
            replies: Vec::new(),
            closed: Vec::new(),
            events: Vec::new(),
            wake: 0,
            max_snapshots: 0,
        };
        host.carry_out(synced_at);
        Ok(host)
    }

    /// Takes a turn, and checks the engine. The syncs of the turn complete at `synced_at`.
    pub(crate) fn turn<T>(
        &mut self,
        now: Now,
        synced_at: u64,
        play: impl FnOnce(&mut Turn<'_>) -> T,
    ) -> T {
        self.out.clear();
        let mut turn = self.engine.turn(now, &mut self.out);
        if let Some(DiskRead { token, file, offset, length }) = self.read.take() {
            let rest = self.files.get(&file).and_then(|bytes| bytes.get(offset as usize..));
            turn.disk_read(token, rest.map_or(&[], |rest| &rest[..length.min(rest.len())]));
        }
        let played = play(&mut turn);
        turn.finish();
        self.engine.check();
        self.wake = self.out.wake_at.expect("there is always a next heartbeat").0.0;
        self.read = self.out.read;
        if self.read.is_some() {
            self.wake = now.mono.0;
        }
        self.carry_out(synced_at);
        played
    }

    /// The syncs that have completed by `now`, and that the engine has not heard of.
    pub(crate) fn take_synced(&mut self, now: u64) -> Vec<SyncToken> {
        let done = self.syncs.partition_point(|(when, _)| *when <= now);
        self.syncs.drain(..done).map(|(_, token)| token).collect()
    }

    /// When its timer or its disk next needs a turn.
    pub(crate) fn next_turn(&self) -> u64 {
        self.syncs.front().map_or(self.wake, |(when, _)| self.wake.min(*when))
    }

    /// The messages of the last turn, each with its receiver.
    pub(crate) fn take_sends(&mut self) -> Vec<(NodeId, Vec<u8>)> {
        let mut sends = Vec::new();
        self.out.sends.drain(|to, bytes| sends.push((NodeId(to), bytes.clone())));
        sends
    }

    /// The replies to all clients.
    pub(crate) fn take_replies(&mut self) -> Vec<u8> {
        self.replies.drain(..).flat_map(|(_, bytes)| bytes).collect()
    }

    pub(crate) fn take_text(&mut self) -> String {
        String::from_utf8(self.take_replies()).expect("these answers are text")
    }

    fn carry_out(&mut self, synced_at: u64) {
        write(&mut self.files, &self.out.disk);
        let mut snapshots = 0;
        for (op, bytes) in self.out.disk.steps() {
            match op {
                DiskOp::Write { file: FileId::Snapshot { .. }, .. } => snapshots += bytes.len(),
                DiskOp::Sync { token, .. } | DiskOp::Report { token } => {
                    self.syncs.push_back((synced_at, *token));
                }
                DiskOp::Write { .. } | DiskOp::Remove { .. } => {}
            }
        }
        self.max_snapshots = self.max_snapshots.max(snapshots);
        self.closed.append(&mut self.out.closes);
        self.events.append(&mut self.out.events);
        self.out.replies.drain(|client, bytes| self.replies.push((client, bytes.clone())));
    }
}

/// The placement of equal nodes, whose ids begin with 1.
pub(crate) fn placement(nodes: usize, partitions: u32, factor: usize) -> Placement {
    let site = |id| Site { node: NodeId(id), weight: 100, zone: 0 };
    let sites: Vec<Site> = (1..=nodes as u32).map(site).collect();
    Placement::first(&sites, partitions, factor)
}

/// Begins the recovery from some files. `first` is the ring of the founders.
pub(crate) fn recovery(config: EngineConfig, first: Ring, seed: u64, files: &Files) -> Recovery {
    let listing: Vec<_> = files.iter().map(|(file, bytes)| (*file, bytes.len() as u64)).collect();
    let me = Member::new(config.node);
    Recovery::new(config, (first, me), Seed::from_number(seed), &listing)
}

/// Carries out the writes and removals of a batch.
pub(crate) fn write(files: &mut Files, batch: &DiskBatch) {
    for (op, bytes) in batch.steps() {
        match op {
            DiskOp::Write { file, offset, .. } => {
                let content = files.entry(*file).or_default();
                let end = *offset as usize + bytes.len();
                content.resize(content.len().max(end), 0);
                content[*offset as usize..end].copy_from_slice(bytes);
            }
            DiskOp::Remove { file } => drop(files.remove(file)),
            DiskOp::Sync { .. } | DiskOp::Report { .. } => {}
        }
    }
}

/// Offers a command of a client.
pub(crate) fn offer(turn: &mut Turn<'_>, client: ClientId, words: &[impl AsRef<str>]) -> Admission {
    let words: Vec<&[u8]> = words.iter().map(|word| word.as_ref().as_bytes()).collect();
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    turn.request(client, &buffer.compose(&mut bytes, &words))
}

/// Both clocks at some nanosecond.
pub(crate) fn now(mono: u64) -> Now {
    Now { mono: Instant(mono), wall: WallTime(1_700_000_000_000 + mono / MS) }
}
