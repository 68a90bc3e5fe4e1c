//! The disk threads of each engine. Each carries out its operations in order. Operations still in
//! a queue are lost with the process.

use std::collections::VecDeque;
use std::mem;
use std::ops::Range;

use driftless_core::config::Fsync;
use driftless_core::wal::Padding;
use driftless_core::{DiskBatch, DiskOp, EngineId, FileId, NodeId, SyncToken};

use crate::check::Moment;
use crate::check::promise_is_durable::FSYNC_POLICY;
use crate::hardware::disk::Cut;
use crate::hardware::queue::{MS, Time};
use crate::machines::event::SimEvent;
use crate::machines::node::Input;
use crate::machines::rngs::Concern;
use crate::machines::wake_ups::{SOONEST, tag};
use crate::machines::{Context, Machines};
use crate::pool::Pool;
use crate::trace::{Kind, Party, tell};

/// The threads of a disk. Unless syncs overlap, the first one does all the work.
const LOG: usize = 0;
const LOG_SYNCS: usize = 1;
const SNAPSHOTS: usize = 2;
/// No timeout runs out while a write waits for two such syncs.
const PROMPT_SYNC: Time = 25 * MS;

/// The threads of one disk.
#[derive(Debug, Default)]
pub(crate) struct Worker {
    queues: [Queue; 3],
    pub(crate) padding: Padding,
    /// When the oldest entry was reported durable for which no sync has been requested yet.
    unsynced_since: Option<Time>,
    /// When the latest sync of the log that takes longer than [`PROMPT_SYNC`] returns.
    pub(crate) slow_until: Time,
    /// The same for snapshots, such as the copy of the ring.
    pub(crate) snapshot_slow_until: Time,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: VecDeque<Work>,
    state: State,
    /// Bytes written since the last sync was requested.
    unwritten: Time,
}

/// The state of a thread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Idle,
    /// It has been woken.
    Waking,
    /// It waits for the device to sync this many writes of a file.
    Syncing(SyncToken, FileId, usize),
    /// An operation has failed, and it does nothing any more.
    Failed,
}

#[derive(Debug)]
enum Work {
    Write { file: FileId, offset: u64, bytes: Vec<u8>, known_synced: usize },
    Pad(FileId, Range<u64>),
    Sync { file: FileId, token: SyncToken },
    Report(SyncToken),
    Remove(FileId),
}

impl Worker {
    /// Clears the queue when the process has ended.
    pub(crate) fn forget(&mut self, pool: &mut Pool) {
        for queue in &mut self.queues {
            for work in queue.waiting.drain(..) {
                if let Work::Write { bytes, .. } = work {
                    pool.give(bytes);
                }
            }
            queue.state = State::Idle;
        }
        self.unsynced_since = None;
    }
}

impl Context<'_> {
    pub(crate) fn carry_out_disk(&mut self, node: usize, thread: usize, batch: &DiskBatch) {
        for (op, bytes) in batch.steps() {
            let place = &mut self.machines.nodes[node].threads[thread];
            let work = match op {
                DiskOp::Write { file, offset, .. } => {
                    let file = *file;
                    let offset = *offset;
                    self.hash.bytes(tag::WRITE, (file_number(file), offset as u32), bytes);
                    place.worker.padding.note_write(file, offset + bytes.len() as u64);
                    let bytes = self.machines.pool.copy(bytes);
                    let known_synced = place.disk.known_synced(file);
                    Work::Write { file, offset, bytes, known_synced }
                }
                DiskOp::Sync { file, token } => {
                    self.hash.number(tag::SYNC, token.0 << 32 | u64::from(file_number(*file)));
                    if let FileId::Segment(_) = file {
                        place.worker.unsynced_since = None;
                    }
                    let zeros = place.worker.padding.before_sync(*file);
                    place.worker.queues[LOG].waiting.extend(zeros.map(|it| Work::Pad(*file, it)));
                    Work::Sync { file: *file, token: *token }
                }
                DiskOp::Report { token } => {
                    self.hash.number(tag::SYNC, token.0 << 32);
                    place.worker.unsynced_since.get_or_insert(self.machines.now);
                    Work::Report(*token)
                }
                DiskOp::Remove { file } => {
                    self.hash.number(tag::REMOVE, u64::from(file_number(*file)));
                    Work::Remove(*file)
                }
            };
            let queue = match work {
                Work::Write { file, .. } | Work::Sync { file, .. } | Work::Remove(file)
                    if matches!(file, FileId::Snapshot { .. }) =>
                {
                    SNAPSHOTS
                }
                _ => LOG,
            };
            self.machines.nodes[node].threads[thread].worker.queues[queue].waiting.push_back(work);
        }
        self.work(node, thread, SNAPSHOTS);
        self.wake_worker(node, thread);
    }

    /// With [`Fsync::Always`], the moment of a write cannot be observed, so it happens at once.
    /// Otherwise entries count as durable once they are written, and the thread writes them a
    /// little later.
    fn wake_worker(&mut self, node: usize, thread: usize) {
        let machine = &mut self.machines.nodes[node];
        let worker = &mut machine.threads[thread].worker.queues[LOG];
        if worker.state != State::Idle {
            return;
        }
        if self.options.fsync == Fsync::Always {
            self.work(node, thread, LOG);
            return;
        }
        worker.state = State::Waking;
        let pause = SOONEST
            + self.machines.streams.of(Concern::Syncs(node)).up_to(self.options.disk.latency);
        let boot = machine.boot;
        self.machines.queue.push(
            self.machines.now + pause,
            SimEvent::Worker { node: node as u8, thread: thread as u8, boot },
        );
    }

    /// The thread of a disk has been woken.
    pub(crate) fn worker_woken(&mut self, node: usize, thread: usize, boot: u32) {
        let machine = &mut self.machines.nodes[node];
        let state = &mut machine.threads[thread].worker.queues[LOG].state;
        if machine.boot == boot && *state == State::Waking {
            *state = State::Idle;
            self.work(node, thread, LOG);
        }
    }

    /// Carries out queued operations up to the next sync.
    fn work(&mut self, node: usize, thread: usize, queue: usize) {
        loop {
            let place = &mut self.machines.nodes[node].threads[thread];
            let queues = &mut place.worker.queues;
            if queues[queue].state != State::Idle {
                return;
            }
            let Some(work) = queues[queue].waiting.pop_front() else { return };
            match work {
                Work::Write { file, offset, bytes, known_synced } => {
                    self.machines.disk_write(
                        (node, thread, queue),
                        (file, offset),
                        bytes,
                        known_synced,
                    );
                }
                Work::Pad(file, zeros) => {
                    queues[queue].unwritten += zeros.end - zeros.start;
                    place.disk.pad(file, zeros);
                }
                Work::Sync { .. } if queue == LOG => {
                    queues[LOG_SYNCS].unwritten += mem::take(&mut queues[LOG].unwritten);
                    queues[LOG_SYNCS].waiting.push_back(work);
                    self.work(node, thread, LOG_SYNCS);
                }
                Work::Sync { file, token } => self.disk_sync((node, thread, queue), file, token),
                Work::Report(token) => self.machines.input(node, thread, Input::Synced(token)),
                Work::Remove(file) => place.disk.remove(&mut self.machines.pool, file),
            }
        }
    }

    fn disk_sync(
        &mut self,
        (node, thread, queue): (usize, usize, usize),
        file: FileId,
        token: SyncToken,
    ) {
        let settings = &self.options.disk;
        let machine = &mut self.machines.nodes[node];
        let boot = machine.boot;
        let dice = self.machines.streams.of(Concern::Syncs(node)).bits();
        let mut took = settings.latency + (dice >> 32) * (settings.spread + 1) / (1 << 32);
        if (dice & 0xFFFF) * 10_000 < settings.hiccups << 16 {
            took *= 100;
        }
        let writes = machine.threads[thread].disk.unsynced_writes(file);
        let worker = &mut machine.threads[thread].worker.queues[queue];
        took += if queue == SNAPSHOTS { settings.snapshot_sync } else { 0 };
        took += mem::take(&mut worker.unwritten) * MS / settings.bytes;
        took = (took * machine.disk_faults.slowness).max(machine.disk_faults.shortest_sync);
        let at = (self.machines.now + took).max(machine.disk_faults.stalled_until);
        let fails = mem::take(&mut machine.disk_faults.fail_sync);
        let node = node as u8;
        let thread = thread as u8;
        if fails {
            worker.state = State::Failed;
            self.machines.queue.push(at, SimEvent::DiskError { node, thread, boot });
            return;
        }
        worker.state = State::Syncing(token, file, writes);
        if at > self.machines.now + PROMPT_SYNC {
            let worker = &mut machine.threads[usize::from(thread)].worker;
            if queue == SNAPSHOTS {
                worker.snapshot_slow_until = at;
            } else {
                worker.slow_until = at;
            }
        }
        self.machines.queue.push(at, SimEvent::Synced { node, thread, boot, token });
    }

    /// A sync has returned.
    pub(crate) fn synced(&mut self, (node, thread): (usize, usize), boot: u32, token: SyncToken) {
        let machine = &mut self.machines.nodes[node];
        let mut queues = machine.threads[thread].worker.queues.iter().enumerate();
        let found = queues.find_map(|(queue, it)| match it.state {
            State::Syncing(asked, file, writes) if asked == token => Some((queue, file, writes)),
            _ => None,
        });
        let Some((queue, file, writes)) = found.filter(|_| machine.boot == boot) else { return };
        if self.machines.now < machine.disk_faults.stalled_until {
            // The disk stalled while the sync was under way.
            let at = machine.disk_faults.stalled_until;
            machine.threads[thread].worker.slow_until = at;
            let node = node as u8;
            let thread = thread as u8;
            self.machines.queue.push(at, SimEvent::Synced { node, thread, boot, token });
            return;
        }
        machine.threads[thread].worker.queues[queue].state = State::Idle;
        machine.threads[thread].disk.sync_first(writes, &mut self.machines.pool, file);
        self.machines.input(node, thread, Input::Synced(token));
        self.work(node, thread, queue);
    }

    /// A write or sync has returned an error.
    pub(crate) fn disk_error(&mut self, node: usize, thread: usize, boot: u32) {
        if self.machines.nodes[node].boot == boot {
            tell!(self, Party::node(node), Kind::Harm, "disk error");
            self.machines.input(node, thread, Input::Failed);
        }
    }

    /// With [`Fsync::Interval`], checks after each turn that the engine requests a sync in time.
    /// The limit is twice the interval, for its clock may run slow.
    pub(crate) fn check_interval(&mut self, node: usize, thread: usize) {
        let worker = &self.machines.nodes[node].threads[thread].worker;
        let max = 2 * self.options.timing.sync_every.0;
        let late = worker.unsynced_since.is_some_and(|since| since + max < self.machines.now);
        if late
            && self.options.fsync == Fsync::Interval
            && worker.queues[..SNAPSHOTS].iter().all(|queue| queue.state == State::Idle)
        {
            let what = format!("node {} has left entries unsynced for too long", node + 1);
            self.report_violation(FSYNC_POLICY, what);
        }
    }

    /// Checks what the disks of a node would hold after a power cut now. Changes nothing.
    pub(crate) fn check_power_cut(&mut self, node: usize) {
        let at = Moment(self.machines.now);
        let name = NodeId(node as u32 + 1);
        for thread in 0..self.options.engines as usize {
            let mut disk = self.machines.nodes[node].threads[thread].disk.clone();
            disk.power_cut(
                &mut self.machines.pool,
                Cut::Torn,
                self.machines.streams.of(Concern::Damage(node)),
            );
            match self.machines.replicas_on(&disk, name, EngineId(thread as u8), self.options) {
                Some(found) => self.checkers.power_would_leave(at, name, &found),
                None => self.report_violation(
                    FSYNC_POLICY,
                    format!("node {} would not start after a power cut", node + 1),
                ),
            }
        }
    }

    /// Lets pending syncs of a slow disk return soon.
    pub(crate) fn hasten_syncs(&mut self, node: usize) {
        let machine = &self.machines.nodes[node];
        let at = self.machines.now + self.options.disk.latency;
        for (thread, place) in machine.threads.iter().enumerate() {
            for queue in &place.worker.queues {
                let State::Syncing(token, ..) = queue.state else { continue };
                let node = node as u8;
                let thread = thread as u8;
                self.machines
                    .queue
                    .push(at, SimEvent::Synced { node, thread, boot: machine.boot, token });
            }
        }
    }
}

impl Machines {
    fn disk_write(
        &mut self,
        (node, thread, queue): (usize, usize, usize),
        (file, offset): (FileId, u64),
        mut bytes: Vec<u8>,
        known_synced: usize,
    ) {
        let machine = &mut self.nodes[node];
        let place = &mut machine.threads[thread];
        if mem::take(&mut machine.disk_faults.fail_write) {
            // A short write: part of the bytes is written, then an error is returned.
            bytes.truncate(bytes.len() / 2);
            place.worker.queues[queue].state = State::Failed;
            let node = node as u8;
            let thread = thread as u8;
            let boot = machine.boot;
            self.queue.push(self.now + SOONEST, SimEvent::DiskError { node, thread, boot });
        }
        place.worker.queues[queue].unwritten += bytes.len() as Time;
        place.disk.write(file, offset, bytes, known_synced);
    }
}

fn file_number(file: FileId) -> u32 {
    match file {
        FileId::Segment(number) => number as u32,
        FileId::Snapshot { partition, index, .. } => {
            1 << 31 | partition.0 << 24 | (index.0 as u32 & 0xFF_FFFF)
        }
    }
}
