//! One replica with its disk. It does what a partition does around consensus, and no more.

use alloc::vec::Vec;

use super::disk::{Disk, Write};
use crate::bytes::Reader;
use crate::config::EngineConfig;
use crate::entry::{self, Kind};
use crate::event::Event;
use crate::ids::{Boot, Index, NodeId, Term};
use crate::message::{self, InstallSnapshot, Message};
use crate::outputs::Buffers;
use crate::peers::Peers;
use crate::quorum::Config;
use crate::raft::{Context, Leading, Progress, Raft, State};
use crate::rng::{Rng, Seed};
use crate::time::{Instant, Span, Stamp};

/// Messages with their receivers.
pub type Sent = Vec<(NodeId, Vec<u8>)>;

/// One replica with its disk.
#[derive(Debug)]
pub struct Node {
    pub(in crate::raft) id: NodeId,
    pub(in crate::raft) up: bool,
    pub(in crate::raft) raft: Raft,
    pub(super) disk: Disk,
    pub(super) peers: Peers,
    pub(in crate::raft) now: Instant,
    /// The round that the last read asked for; 0 if there was none.
    pub(super) round: u64,
    pub(super) config: EngineConfig,
    rng: Rng,
    boot: Boot,
    /// The last snapshot sent: to which node, in which term, up to which entry.
    snapshot: Option<(NodeId, Term, Index)>,
    sends: Buffers,
    events: Vec<Event>,
}

impl Node {
    /// A node with an empty disk, before its first start.
    pub fn new(config: EngineConfig, voters: &[NodeId], seed: u64) -> Self {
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
            rng: Rng::new(Seed::from_number(seed + u64::from(id.0)), 0),
            boot: Boot::new(0, 0),
            snapshot: None,
            sends: Buffers::default(),
            events: Vec::new(),
        }
    }

    /// Moves its clock forward. No timeout ends before the next [`Node::tick`].
    pub fn advance_to(&mut self, now: Instant) {
        self.now = self.now.max(now);
    }

    /// Ends the process. The first `kept` of its unsynced writes reach the disk.
    pub fn crash(&mut self, kept: usize) {
        self.up = false;
        self.disk.keep_first(kept);
    }

    /// Starts a process with what is on the disk. It hears these nodes.
    pub fn start(&mut self, heard: &[NodeId]) -> Sent {
        for peer in self.peers.peers_mut() {
            peer.alive = false;
        }
        for other in heard {
            self.peers.hear(*other, None, self.now);
        }
        self.boot = Boot::new(self.boot.number() + 1, 0);
        self.load()
    }

    /// Deletes the replica and creates an empty one, in the same process.
    #[cfg(test)]
    pub(crate) fn recreate(&mut self) -> Sent {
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
    pub(in crate::raft) fn turn(
        &mut self,
        act: impl FnOnce(&mut Raft, &mut Context<'_, Disk>),
    ) -> Sent {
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
            boot: self.boot,
            config: &self.config,
            keeps_lineage: false,
            peers: &self.peers,
            rng: &mut self.rng,
            journal: &mut self.disk,
            sends: &mut self.sends,
            events: &mut self.events,
        };
        (&mut self.raft, context)
    }

    /// A message arrives.
    pub fn receive(&mut self, from: NodeId, frame: &[u8]) -> Sent {
        let (message, _) = message::decode(frame).ok().flatten().expect("a node has sent it");
        if let Message::Relay(relay) = message {
            let is_meant = relay.boot == self.boot;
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

    /// Begins a sync of all that it has written.
    pub fn begin_sync(&mut self) {
        self.disk.begin_sync();
    }

    /// The running sync has returned.
    pub fn end_sync(&mut self) -> Sent {
        let durable = self.disk.end_sync();
        self.turn(|raft, context| {
            for write in durable {
                on_durable(raft, write, context);
            }
        })
    }

    /// Loses the entries after `index`; `noticed` if recovery can tell.
    pub fn lose_after(&mut self, index: Index, noticed: bool) {
        self.disk.lose_after(index, noticed);
    }

    /// Replaces the disk by an empty one.
    pub fn wipe(&mut self) {
        self.disk = Disk::new(self.raft.config().clone());
    }

    /// Sends its last snapshot again, if that is still needed.
    pub fn repeat_snapshot(&mut self) -> Sent {
        if self.snapshot.take().is_some() { self.turn(|_, _| ()) } else { Sent::new() }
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
    // Stories delay messages by themselves.
    raft.hasten_notices(context.now);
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
            if overruled || raft.snapshot_is_news(index, term) {
                let last = message::EntryId { term, index };
                raft.installed(last, <_>::default(), config, context);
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
    } else if !raft.installing && raft.snapshot_is_news(snapshot.index, snapshot.index_term) {
        raft.installing = true;
        let config = Config::take(&mut Reader::new(snapshot.bytes)).expect("a node has sent it");
        context.journal.snapshot(snapshot.index, snapshot.index_term, config);
    }
}
