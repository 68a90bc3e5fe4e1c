//! The thread that reads files for a running engine. A bad read returns nothing, too little, wrong
//! bits, or the bytes of another place.

use driftless_core::rng::Rng;
use driftless_core::{DiskRead, Event, FileId, Outputs};

use crate::check::catches_up;
use crate::coverage::rare::Rare;
use crate::hardware::queue::MS;
use crate::machines::Context;
use crate::machines::event::SimEvent;
use crate::machines::node::Input;
use crate::machines::rngs::{Concern, Indices as _};
use crate::machines::wake_ups::tag;
use crate::trace::{Kind, Party, tell};

/// Amid faults, one of this number of reads goes wrong on a disk with hiccups.
const BAD_ONE_IN: u64 = 24;

/// The reads of one engine.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    open: Option<DiskRead>,
    /// Whether a read has gone wrong, and whether the next one has to.
    has_failed: bool,
    pub(crate) fails_next: bool,
    /// The snapshots that the engine has found unreadable. Each ends a copy.
    pub(crate) bad_snapshots: u64,
}

impl Context<'_> {
    /// Follows the feeds of a turn, and begins its read.
    pub(crate) fn carry_out_read(&mut self, node: usize, thread: usize, out: &Outputs) {
        if self.machines.nodes[node].threads[thread].engine.is_none() {
            return;
        }
        for event in &out.events {
            self.note_feed(node, thread, event);
        }
        let Some(read) = out.read else { return };
        self.hash.number(tag::READ, read.offset);
        let machine = &mut self.machines.nodes[node];
        let settings = &self.options.disk;
        machine.threads[thread].reader.open = Some(read);
        let took = settings.latency / 4 + read.length as u64 * MS / settings.bytes;
        let at = self.machines.now + took * machine.disk_faults.slowness;
        let event = SimEvent::Read { node: node as u8, thread: thread as u8, boot: machine.boot };
        self.machines.queue.push(at.max(machine.disk_faults.stalled_until), event);
    }

    /// The read under way returns.
    pub(crate) fn end_read(&mut self, node: usize, thread: usize, boot: u32) {
        let may_fail = self.machines.faulty && self.options.disk.hiccups > 0;
        let machine = &mut self.machines.nodes[node];
        let is_current = machine.boot == boot;
        let place = &mut machine.threads[thread];
        let Some(read) = place.reader.open.take_if(|_| is_current) else { return };
        let mut bytes = place.disk.read_part(read.file, read.offset as usize, read.length);
        let rng = self.machines.streams.of(Concern::Damage(node));
        if std::mem::take(&mut place.reader.fails_next) {
            place.reader.has_failed = true;
            bytes.iter_mut().skip(16).take(16).for_each(|byte| *byte ^= 1);
        } else if may_fail && !bytes.is_empty() && rng.chance(1, BAD_ONE_IN) {
            place.reader.has_failed = true;
            let earlier = (read.offset as usize).saturating_sub(8 << rng.up_to(8));
            spoil(&mut bytes, || place.disk.read_part(read.file, earlier, read.length), rng);
        }
        self.machines.input(node, thread, Input::Read(read.token, bytes));
    }

    fn note_feed(&mut self, node: usize, thread: usize, event: &Event) {
        let place = &self.machines.nodes[node].threads[thread];
        let name = node + 1;
        match *event {
            Event::LogSending { partition, to, .. } => {
                Rare::FedFromLogFiles.count();
                let id = partition.0;
                let to = to.0;
                tell!(self, Party::node(node), Kind::Engine, "p{id} sends its log files to n{to}");
            }
            Event::FeedLacksDisk { partition, to, .. } => {
                let headroom = place.engine.as_ref().and_then(driftless_core::Engine::headroom);
                let is_limited = headroom.is_some() || self.options.limits.volume_bytes < u64::MAX;
                let id = partition.0;
                let to = to.0;
                tell!(self, Party::node(node), Kind::Engine, "p{id} lacks disk for n{to}");
                if !is_limited {
                    let what = format!("node {name} lacks disk for a follower, but has no limit");
                    self.report_violation(catches_up::NAME, what);
                }
            }
            Event::ReadFailed { file, offset, .. } => {
                Rare::ReadFailed.count();
                let has_cause = place.reader.has_failed || place.disk.was_damaged();
                tell!(self, Party::node(node), Kind::Engine, "cannot read {file:?} at {offset}");
                if !has_cause {
                    let what = format!("node {name} cannot read a good file; {file:?} at {offset}");
                    self.report_violation(catches_up::NAME, what);
                }
                let reader = &mut self.machines.nodes[node].threads[thread].reader;
                reader.bad_snapshots += u64::from(!matches!(file, FileId::Segment(_)));
            }
            _ => {}
        }
    }
}

fn spoil(bytes: &mut Vec<u8>, misdirected: impl FnOnce() -> Vec<u8>, rng: &mut Rng) {
    let at = rng.index(bytes.len());
    match rng.up_to(3) {
        0 => bytes.clear(),
        1 => bytes.truncate(at),
        2 => bytes[at] ^= 1 << rng.up_to(7),
        _ => *bytes = misdirected(),
    }
}
