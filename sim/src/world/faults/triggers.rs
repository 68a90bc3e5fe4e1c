//! Faults that events trigger, at the moments when protocols are most vulnerable.

use driftless_core::{Event, PartitionId};

use super::effects::Effect;
use crate::disk::Damage;
use crate::fault::Fault;
use crate::network::Links;
use crate::queue::{MS, Time};
use crate::world::process::Stop;
use crate::world::{SimEvent, World};

/// A step of a fault, scheduled for some moment.
#[derive(Clone, Copy, Debug)]
pub(in crate::world) enum FaultStep {
    /// A process is killed.
    Crash { node: u8 },
    /// A node loses power.
    PowerCut { node: u8 },
    /// A node is cut off, with at most one companion.
    Isolate { node: u8 },
    /// All links of a node hold their messages.
    Hold { node: u8 },
    /// The link from one node to another holds its messages.
    HoldLink { from: u8, to: u8 },
    /// The link from one node to another breaks, perhaps in both directions.
    CutLink { from: u8, to: u8, both: bool },
    /// Two nodes are cut off together.
    IsolateBoth { nodes: [u8; 2] },
    /// The current leader is killed, unless it is this node.
    CrashOther { except: u8 },
    /// An idle client connects to a node and sends commands.
    Visit { node: u8 },
    /// A process stops because of a disk error, and starts again after this many milliseconds.
    GiveUp { node: u8, pause_ms: u32 },
    /// A leader is hidden from the others for a moment. The next candidate gets one vote, which is
    /// then forgotten.
    HideLeader,
    /// A candidate gets one vote, which is then forgotten.
    ForgetVote { partition: PartitionId, candidate: u8 },
    /// A node loses power, and its disk is replaced by an empty one.
    ReplaceDisk { node: u8 },
    /// A process is killed, and starts again at once.
    Restart { node: u8 },
    /// A client reads or writes a contended key at a node.
    Contend { node: u8, key: u8, writes: bool },
    /// A node shuts down gracefully.
    Retire { node: u8 },
    /// A leader is cut off before it learns the result of its order to take over.
    CutOffOldLeader { leader: u8, partition: PartitionId },
    /// Nodes are cut off together, for this many milliseconds.
    CutOff { side: u8, span_ms: u32 },
    /// A minority of the nodes loses power for ever.
    LoseNodes,
    /// The operator changes the ring.
    Operate,
    /// Only the voters of partition 0 learn new rings.
    LoseRings,
}

impl World {
    /// Injects the fault that an event triggers, if any.
    pub(in crate::world) fn trigger_fault(&mut self, node: usize, event: &Event) {
        let target = node as u8;
        if let Event::Campaigning { partition, .. } = *event
            && std::mem::take(&mut self.forgets_next_vote)
        {
            let step = FaultStep::ForgetVote { partition, candidate: target };
            self.queue.push(self.now + 1, SimEvent::FaultStep { step });
            return;
        }
        self.retire_successor(node, event);
        self.trigger_on_return(node, event);
        if !self.faulty || self.options.faults.trigger == 0 {
            return;
        }
        let (fault, step) = match event {
            Event::Campaigning { partition, .. }
                if let Some(leader) = self.transfer_ordered_by(*partition)
                    && self.options.may(Fault::CutOffOldLeader) =>
            {
                (
                    Fault::CutOffOldLeader,
                    FaultStep::CutOffOldLeader { leader: leader as u8, partition: *partition },
                )
            }
            Event::Campaigning { .. } => (Fault::CrashCandidate, FaultStep::Crash { node: target }),
            Event::Following { .. } => (Fault::CutVoter, FaultStep::PowerCut { node: target }),
            Event::Leading { .. } => self.against_new_leader(node),
            Event::SnapshotMade { .. } | Event::SnapshotInstalled { .. } => {
                (Fault::CutAfterSnapshot, FaultStep::PowerCut { node: target })
            }
            Event::Truncated { partition, .. } if self.chances.triggers.chance(1, 2) => {
                let leader = self.leader(*partition).unwrap_or(node);
                (Fault::IsolateCut, FaultStep::IsolateBoth { nodes: [target, leader as u8] })
            }
            Event::Truncated { .. } => (Fault::CrashTruncated, FaultStep::Crash { node: target }),
            Event::SnapshotSending { to, .. } => {
                let to = to.0 as u8 - 1;
                let step = match self.chances.triggers.up_to(3) {
                    0 => FaultStep::Crash { node: target },
                    1 => FaultStep::Isolate { node: to },
                    2 => FaultStep::CutLink { from: target, to, both: true },
                    _ => FaultStep::CutLink { from: target, to, both: false },
                };
                (Fault::BreakSnapshot, step)
            }
            Event::Reconfigured { .. }
            | Event::ReplicaDeleted { .. }
            | Event::HandedOver { .. }
            | Event::StandsIn { .. } => {
                let steps =
                    [FaultStep::PowerCut { node: target }, FaultStep::Hold { node: target }];
                (Fault::BreakMove, steps[self.chances.triggers.up_to(1) as usize])
            }
            Event::RingChanged { .. } if self.rings.newest().pause().is_some() => {
                let node = target;
                let steps = [
                    FaultStep::Restart { node },
                    FaultStep::PowerCut { node },
                    FaultStep::Hold { node },
                    FaultStep::LoseRings,
                ];
                (Fault::BreakMove, steps[self.chances.triggers.up_to(3) as usize])
            }
            Event::Repaired { .. } => (Fault::CutRepaired, FaultStep::PowerCut { node: target }),
            _ => return,
        };
        self.maybe_inject(fault, step, 100);
    }

    /// A phase of a resharding has begun. Partition 0 may get no reports until it is too late.
    pub(in crate::world) fn trigger_on_pause(&mut self, longest: Time) {
        if self.faulty && self.options.may(Fault::BreakMove) && self.chances.triggers.chance(1, 3) {
            self.counts.faults += 1;
            self.trace.note(self.now, format_args!("reports to the ring are lost"));
            let span = longest + self.any_span();
            self.lose_kind("RingChanges");
            self.begin(Effect::DropKind, span);
        }
    }

    fn against_new_leader(&mut self, leader: usize) -> (Fault, FaultStep) {
        let node = leader as u8;
        match self.chances.triggers.up_to(2) {
            0 => (Fault::IsolateNewLeader, FaultStep::Isolate { node }),
            1 => (Fault::HoldAcrossTerm, FaultStep::Hold { node }),
            _ => {
                let nodes = self.nodes.len() as u64;
                let from = (leader as u64 + self.chances.triggers.up_to(nodes - 1)) % nodes;
                (Fault::HoldAnswers, FaultStep::HoldLink { from: from as u8, to: node })
            }
        }
    }

    /// A node has just written to its disk. If it leads, it may be cut off now.
    pub(in crate::world) fn trigger_on_append(&mut self, node: usize) {
        if !self.faulty || self.options.faults.trigger == 0 || !self.options.may(Fault::CutAppender)
        {
            return;
        }
        let leads = |partition| {
            self.view(node, partition).is_some_and(|view| view.role == driftless_core::Role::Leader)
                && self.leader(partition) == Some(node)
        };
        if self.partitions().any(leads) {
            self.maybe_inject(Fault::CutAppender, FaultStep::Isolate { node: node as u8 }, 2_000);
        }
    }

    fn maybe_inject(&mut self, fault: Fault, step: FaultStep, whole: u64) {
        let parts = self.options.faults.trigger;
        if self.now < self.quiet_until {
            return;
        }
        if self.options.may(fault) && self.chances.triggers.chance(parts, whole) {
            self.counts.faults += 1;
            self.trace.note(self.now, format_args!("fault {}", fault.name()));
            // Either before the next event, or a few messages later.
            let most = if self.chances.triggers.chance(1, 2) { 1 } else { 5 * MS };
            let pause = 1 + self.chances.triggers.up_to(most);
            self.queue.push(self.now + pause, SimEvent::FaultStep { step });
        }
    }

    /// Carries out a step of a fault.
    pub(in crate::world) fn run_fault_step(&mut self, step: FaultStep) {
        if let FaultStep::GiveUp { node, pause_ms } = step {
            self.stop_for(node as usize, Stop::DiskFailed, Time::from(pause_ms) * MS);
            return;
        }
        if !self.faulty {
            return;
        }
        let span = self.any_span();
        match step {
            FaultStep::Crash { node } => self.stop_for(node as usize, Stop::Killed, span),
            FaultStep::PowerCut { node } => self.stop_for(node as usize, Stop::PowerCut, span),
            FaultStep::Isolate { node } => self.isolate(node as usize, span),
            FaultStep::Hold { node } => {
                let links = Links::of(node as usize, self.nodes.len());
                self.begin(Effect::Hold(links), span + self.options.timing.election_timeout.0);
            }
            FaultStep::HoldLink { from, to } => {
                let links = Links::one(from as usize, to as usize);
                self.begin(Effect::Hold(links), span + 4 * self.options.timing.election_timeout.0);
            }
            FaultStep::CutLink { from, to, both } => {
                let (from, to) = (from as usize, to as usize);
                let links = if both { Links::both(from, to) } else { Links::one(from, to) };
                self.begin(Effect::Cut(links), span + self.options.timing.election_timeout.0);
            }
            FaultStep::IsolateBoth { nodes: [one, other] } => {
                let links = Links::between(1 << one | 1 << other, self.nodes.len());
                self.begin(Effect::Cut(links), span + self.options.timing.election_timeout.0);
            }
            FaultStep::CrashOther { except } => {
                let leader = self.any_leader().filter(|&leader| leader != except as usize);
                if let Some(leader) = leader {
                    self.stop_for(leader, Stop::Killed, span);
                }
            }
            FaultStep::Visit { node } => self.visit(node as usize),
            FaultStep::Restart { node } => self.stop_for(node as usize, Stop::Killed, MS),
            FaultStep::Contend { node, key, writes } => self.contend(node as usize, key, writes),
            FaultStep::Retire { node } => self.retire_new_leader(node as usize),
            FaultStep::CutOffOldLeader { leader, partition } => {
                self.cut_off_old_leader(leader as usize, partition);
            }
            FaultStep::HideLeader => self.hide_leader(),
            FaultStep::ForgetVote { partition, candidate } => {
                self.forget_vote(partition, candidate as usize);
            }
            FaultStep::ReplaceDisk { node } => self.damage(node as usize, Damage::Wiped, 50 * MS),
            FaultStep::CutOff { side, span_ms } => {
                let links = Links::between(side, self.nodes.len());
                self.begin(Effect::Cut(links), Time::from(span_ms) * MS);
            }
            FaultStep::LoseRings => {
                self.lose_kind("AskRing");
                self.begin(Effect::DropKind, span);
            }
            FaultStep::Operate => self.operate(),
            FaultStep::LoseNodes => self.lose_nodes(),
            FaultStep::GiveUp { .. } => {}
        }
    }
}
