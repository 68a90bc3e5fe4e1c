//! One replica with its disk. It does what a partition does around consensus, and no more.

use alloc::vec::Vec;

use super::disk::{Disk, Write};
use crate::bytes::Reader;
use crate::config::EngineConfig;
use crate::entry::{self, Kind};
use crate::event::Event;
use crate::ids::{Epoch, Index, Life, NodeId, Term};
use crate::message::{self, InstallSnapshot, Message};
use crate::outputs::Buffers;
use crate::peers::Peers;
use crate::quorum::Config;
use crate::raft::{Context, Leading, Progress, Raft, State};
use crate::rng::{Chance, Seed};
use crate::time::{Instant, Span, Stamp};

/// Messages with their receivers.
pub(super) type Sent = Vec<(NodeId, Vec<u8>)>;

pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) up: bool,
    pub(super) raft: Raft,
    pub(super) disk: Disk,
    pub(super) peers: Peers,
    pub(super) now: Instant,
    /// The round that the last read asked for; 0 if there was none.
    pub(super) round: u64,
    config: EngineConfig,
    chance: Chance,
    life: Life,
    /// The last snapshot sent: to which node, in which term, up to which entry.
    snapshot: Option<(NodeId, Term, Index)>,
    sends: Buffers,
    events: Vec<Event>,
}

impl Node {
    /// A node with an empty disk, before its first start.
    pub(super) fn new(config: EngineConfig, voters: &[NodeId]) -> Self {
        let id = config.node;
        let now = Instant(1);
        let mut disk = Disk::new(Config::of(voters));
        Self {
            id,
            up: false,
            raft: Raft::new(disk.start(id, now)),
            disk,
            peers: Peers::new(voters.iter().copied().filter(|node| *node != id), now),
            now,
            round: 0,
            config,
            chance: Chance::new(Seed::from_number(u64::from(id.0)), 0),
            life: Life::new(0, 0),
            snapshot: None,
            sends: Buffers::default(),
            events: Vec::new(),
        }
    }

    /// Starts a process with what is on the disk.
    pub(super) fn start(&mut self) -> Sent {
        self.life = Life::new(self.life.number() + 1, 0);
        self.load()
    }

    /// Deletes the replica and creates an empty one, in the same process.
    pub(super) fn recreate(&mut self) -> Sent {
        self.wipe();
        self.load()
    }

    fn load(&mut self) -> Sent {
        self.up = true;
        self.round = 0;
        self.snapshot = None;
        self.raft = Raft::new(self.disk.start(self.id, self.now));
        self.turn(|raft, context| {
            raft.begin(context);
            raft.ask_if_blank(None, context);
        })
    }

    /// One turn: `act`, and then what a replica does at the end of each turn.
    pub(super) fn turn(&mut self, act: impl FnOnce(&mut Raft, &mut Context<'_, Disk>)) -> Sent {
        self.now = self.now.plus(Span(1));
        let (raft, mut context) = self.parts();
        act(raft, &mut context);
        finish(raft, &mut context);
        self.events.clear();
        self.send_snapshot();
        let mut sent = Vec::new();
        self.sends.drain(|to, buffer| {
            let mut rest = buffer.as_slice();
            while let Ok(Some((_, length))) = message::decode(rest) {
                sent.push((NodeId(to), rest[..length].to_vec()));
                rest = &rest[length..];
            }
        });
        sent
    }

    fn parts(&mut self) -> (&mut Raft, Context<'_, Disk>) {
        let context = Context {
            now: self.now,
            life: self.life,
            config: &self.config,
            flaw: crate::config::Flaw::None,
            peers: &self.peers,
            chance: &mut self.chance,
            journal: &mut self.disk,
            sends: &mut self.sends,
            events: &mut self.events,
        };
        (&mut self.raft, context)
    }

    /// A message arrives.
    pub(super) fn receive(&mut self, from: NodeId, frame: &[u8]) -> Sent {
        let (message, _) = message::decode(frame).ok().flatten().expect("a node has sent it");
        if let Message::Relay(relay) = message {
            let is_meant = relay.life == self.life;
            return if is_meant { self.receive(from, relay.frame) } else { Sent::new() };
        }
        self.turn(|raft, context| match message {
            Message::AppendEntries(append) => {
                if !raft.installing {
                    raft.on_append(from, &append, context).expect("a node has sent it");
                }
            }
            Message::AppendReply(reply) => raft.on_append_reply(from, &reply, context),
            Message::AppendRefused(refused) => raft.on_append_refused(from, &refused, context),
            Message::RequestVote(request) => raft.on_request_vote(from, &request, context),
            Message::RequestVoteReply(reply) => raft.on_request_vote_reply(from, &reply, context),
            Message::InstallSnapshot(snapshot) => on_snapshot(raft, from, &snapshot, context),
            Message::TimeoutNow { term, last, .. } => {
                raft.on_timeout_now(from, term, last, context);
            }
            Message::Resigned { term, .. } => raft.on_resigned(from, term, context),
            Message::Blank { ask, .. } => raft.on_blank(from, ask, context),
            other => unreachable!("consensus sends no {other:?}"),
        })
    }

    /// The running sync has returned.
    pub(super) fn end_sync(&mut self) -> Sent {
        let durable = self.disk.end_sync();
        self.turn(|raft, context| {
            for write in durable {
                on_durable(raft, write, context);
            }
        })
    }

    /// Another node is heard, or not any more.
    pub(super) fn hear(&mut self, other: NodeId, heard: bool) -> Sent {
        if heard {
            self.peers.hear(other, None, self.now);
            return self.turn(|raft, context| {
                raft.node_heard(context);
                raft.ask_if_blank(Some(other), context);
            });
        }
        self.peers.peer_mut(other).expect("it is another node").alive = false;
        self.turn(|raft, context| {
            if raft.leader() == Some(other) {
                raft.leader_lost(context);
            }
            raft.peer_reset(other, context.now);
            raft.check_quorum(context);
        })
    }

    /// When this node has something to do even if nothing arrives.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.raft.deadline(self.now, &self.config, &self.peers)
    }

    /// Whether the lease lets this node answer reads.
    pub(super) fn has_lease(&mut self) -> bool {
        let (raft, context) = self.parts();
        raft.lease_holds(context.now, context.config, context.flaw)
    }

    /// Replaces the disk by an empty one.
    pub(super) fn wipe(&mut self) {
        self.disk = Disk::new(self.raft.config().clone());
    }

    /// Drops the committed entries from the log, as after a snapshot.
    pub(super) fn compact(&mut self) {
        self.raft.log.release(self.raft.commit());
    }

    /// Sends a snapshot to a follower that the log cannot help. It is one message without keys.
    fn send_snapshot(&mut self) {
        let needs_one = |it: &&Progress| it.state == State::Snapshot;
        let first = self.raft.stragglers(&self.peers).find(needs_one).map(|it| it.node);
        let Some(to) = first.filter(|_| self.raft.may_send_snapshots()) else { return };
        let term = self.raft.term();
        let index = self.raft.commit();
        if self.snapshot.replace((to, term, index)) == Some((to, term, index)) {
            return;
        }
        let mut bytes = Vec::new();
        self.raft.config_at(index).put(&mut bytes);
        let snapshot = InstallSnapshot {
            partition: super::PARTITION,
            term,
            run: 0,
            index,
            index_term: self.raft.log.term(index).expect("the log goes on after it"),
            number: 0,
            done: true,
            force: false,
            bytes: &bytes,
        };
        message::send(&mut self.sends, to.0, &Message::InstallSnapshot(snapshot));
    }

    /// Takes one step of a move, if one is possible.
    pub(super) fn step_towards(&mut self, target: &[NodeId], epoch: Epoch) -> Sent {
        self.turn(|raft, context| {
            if let Some(config) = raft.step_towards(target, epoch, context) {
                let mut bytes = Vec::new();
                entry::begin(&mut bytes, Kind::Config, Stamp(0));
                config.put(&mut bytes);
                raft.propose(&bytes, context);
            }
        })
    }
}

/// Ends a turn as a partition does: opens a term, repairs followers, commits, answers and sends.
fn finish(raft: &mut Raft, context: &mut Context<'_, Disk>) {
    let opens = raft.leading().is_some_and(|leading| leading.opening);
    let transfers = raft.leading().is_some_and(Leading::transferring);
    if opens || (raft.owes_entry() && !transfers) {
        let lease = Raft::with_drift(context.config.timing.lease, context.config);
        let known = raft.log.last() > Index(0) && raft.config().lease == lease;
        let mut bytes = Vec::new();
        entry::begin(&mut bytes, if known { Kind::Open } else { Kind::Config }, Stamp(0));
        if !known {
            Config { lease, ..raft.config().clone() }.put(&mut bytes);
        }
        raft.propose(&bytes, context);
    }
    raft.advance_commit(context);
    raft.acknowledge(context);
    raft.send_appends(context);
    raft.check();
}

fn on_durable(raft: &mut Raft, write: Write, context: &mut Context<'_, Disk>) {
    match write {
        Write::Entry { index, record, .. } => raft.entries_durable(index, record, context),
        Write::HardState { term, vote } => raft.hard_state_durable(term, vote, context),
        Write::Repaired => raft.repaired(context),
        Write::Snapshot { index, term, config } => {
            let overruled = raft.overruled();
            raft.installing = false;
            if overruled || raft.snapshot_is_news(index, term, context.config.bug) {
                raft.installed(index, term, config, context);
            }
        }
    }
}

fn on_snapshot(
    raft: &mut Raft,
    from: NodeId,
    snapshot: &InstallSnapshot<'_>,
    context: &mut Context<'_, Disk>,
) {
    if !raft.follows(from, snapshot.term, context) {
        raft.tell_term(from, context);
    } else if raft.snapshot_is_news(snapshot.index, snapshot.index_term, context.config.bug) {
        raft.installing = true;
        let config = Config::take(&mut Reader::new(snapshot.bytes)).expect("a node has sent it");
        context.journal.snapshot(snapshot.index, snapshot.index_term, config);
    }
}
