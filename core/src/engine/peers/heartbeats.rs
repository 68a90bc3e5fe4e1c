//! Heartbeats: one stream for each pair of nodes in contact, however many partitions they share.
//! An idle partition sends nothing.

use core::hint::cold_path;

use crate::config::{Fsync, Timing};
use crate::context::Context;
use crate::engine::partitions::Partitions;
use crate::engine::partitions::leads::LeadSums;
use crate::engine::peers::leaders::Announcer;
use crate::engine::peers::{boot, neighbours};
use crate::event::Event;
use crate::ids::{Boot, Epoch, NodeId};
use crate::message::{self, Heartbeat, Message};
use crate::peers::Peer;
use crate::replica::Replica;
use crate::time::{Instant, Now, Span, WallTime};

/// How often contacts are renewed. They last several times as long.
const RENEW_EVERY: Span = Span::millis(1_000);

/// The heartbeats of one engine.
#[derive(Debug)]
pub(in crate::engine) struct Heartbeats {
    pub(in crate::engine) leads: LeadSums,
    /// Whether a node has answered that is no neighbour. Queries for it were dropped until now.
    pub(in crate::engine) has_new_contact: bool,
    announcer: Announcer,
    next: Instant,
    renews_at: Instant,
    /// No node can be silent for too long before this time.
    silence: Instant,
    /// After a late turn, the engine first reads the messages that have arrived. No node counts as
    /// silent before this time.
    reads_until: Option<Instant>,
    /// After a pause of the process, what it knows of others may be outdated until this time.
    unsure_until: Instant,
    /// This node's own wall clock, for its heartbeats.
    wall: WallTime,
    /// Whether a replica here builds a search index.
    builds_index: bool,
}

impl Heartbeats {
    pub(in crate::engine) fn new(wall: WallTime) -> Self {
        let leads = LeadSums::default();
        let zero = Instant(0);
        let next = zero;
        let silence = zero;
        let unsure_until = zero;
        Self {
            leads,
            announcer: Announcer::default(),
            has_new_contact: false,
            next,
            renews_at: zero,
            silence,
            reads_until: None,
            unsure_until,
            wall,
            builds_index: false,
        }
    }

    /// Makes a heartbeat due at once, for a new process or a new ring.
    pub(in crate::engine) fn begin(&mut self, now: Instant) {
        self.next = now;
    }

    /// Begins a turn that was due at `due`. Even if every turn is late, silent nodes are noticed
    /// from time to time. Returns whether this turn ends a pause of the process.
    pub(in crate::engine) fn begin_turn(
        &mut self,
        due: Instant,
        now: Instant,
        wall: WallTime,
        timing: &Timing,
    ) -> bool {
        self.wall = wall;
        let every = timing.heartbeat_every;
        let was_paused = now.since(due) >= timing.election_timeout;
        if was_paused {
            self.unsure_until = now.plus(Span(2 * timing.election_timeout.0));
        }
        if self.reads_until.is_none() && now.since(due) >= every {
            self.reads_until = Some(now.plus(every));
        }
        was_paused
    }

    /// Whether the process was paused lately, so that others may not have told it what it missed.
    pub(in crate::engine) fn has_just_resumed(&self, now: Instant) -> bool {
        now < self.unsure_until
    }

    /// The first moment from `at` on at which silence counts.
    pub(in crate::engine) fn judges_at(&self, at: Instant) -> Instant {
        self.reads_until.map_or(at, |until| until.max(at))
    }

    /// Notices silent nodes, and sends heartbeats if they are due. Returns whether they were.
    pub(in crate::engine) fn tick(
        &mut self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> bool {
        let now = context.now.mono;
        if self.judges_at(now) == now {
            self.reads_until = None;
            if now >= self.silence {
                self.notice_silence(partitions, context);
            }
        }
        self.find_relays(partitions, context);
        self.send_urgent(context);
        if now < self.next || !context.begun {
            return false;
        }
        cold_path();
        self.next = now.plus(context.config.timing.heartbeat_every);
        self.builds_index = partitions.replicas().any(Replica::builds_index);
        if now >= self.renews_at {
            self.renews_at = now.plus(RENEW_EVERY);
            neighbours::keep_contacts(partitions, context);
        }
        for at in 0..context.peers.peers().len() {
            let peer = &context.peers.peers()[at];
            if peer.contact.is_open() {
                self.send(peer.node, context);
            }
        }
        self.announcer.tick(partitions, context);
        context.peers.end_contacts(now);
        self.expect_silence(context);
        true
    }

    /// Sends the heartbeats that begin a contact.
    pub(in crate::engine) fn send_urgent(&self, context: &mut Context<'_>) {
        while context.begun
            && let Some(node) = context.peers.next_urgent()
        {
            self.send(node, context);
        }
    }

    /// When the next heartbeat is due or the next silence too long.
    pub(in crate::engine) fn wake(
        &self,
        begun: bool,
        now: Instant,
        every: Span,
    ) -> (Instant, &'static str) {
        let next = if begun { self.next } else { now.plus(every) };
        let silence = self.judges_at(self.silence);
        if silence < next { (silence, "silence") } else { (next, "heartbeat") }
    }

    fn send(&self, node: NodeId, context: &mut Context<'_>) {
        let Some(peer) = context.peers.peer_mut(node) else { return };
        // Messages on their way in chunks come behind this heartbeat.
        if context.lines.unsent(peer.node) == 0 {
            peer.published_told = peer.published;
        }
        let peers = &*context.peers;
        let peer = peers.peer(node).expect("it was just looked at");
        let heartbeat = Heartbeat {
            boot: context.boot,
            knows: peer.boots.latest(),
            boots: Some(peers.own_boots.report(&peer.boots)),
            stalled: peers.stalled,
            disk: Some(peers.disk),
            hears: peer.alive,
            direct: peer.near,
            needs: peer.contact.is_needed(context.now.mono),
            users: peers.has_users,
            skips_syncs: context.config.fsync != Fsync::Always,
            builds_index: self.builds_index,
            loads_index: peers.loads_index,
            owes_messages: peers.owes_messages,
            leads: self.leads.ours(peer.node),
            epoch: context.ring.epoch(),
            wall: self.wall,
            published: peer.published_told,
            unlinked: peers.unlinked(),
        };
        message::send(&mut context.out.sends, peer.node.0, &Message::Heartbeat(heartbeat));
    }

    /// Computes when the next silence becomes too long if nothing arrives.
    fn expect_silence(&mut self, context: &Context<'_>) {
        let mut first = Instant(u64::MAX);
        for peer in context.peers.peers() {
            if peer.alive {
                let heard = peer.heard.unwrap_or_default();
                first = first.min(heard.plus(peer_timeout(peer, context)));
            }
            if peer.near {
                first = first.min(peer.linked_at.plus(link_timeout(context)));
            }
        }
        self.silence = first;
    }

    /// A node may be gone: its next silence counts sooner.
    pub(in crate::engine) fn doubt(&mut self, node: NodeId, context: &mut Context<'_>) {
        if let Some(peer) = context.peers.peer_mut(node) {
            peer.doubted = true;
            self.expect_silence(context);
        }
    }

    /// The port of a node has refused a connection.
    pub(in crate::engine) fn on_refusal(
        &mut self,
        node: NodeId,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if context.peers.note_refusal(node) {
            lose(node, partitions, context);
            self.expect_silence(context);
        }
    }

    #[cold]
    fn notice_silence(&mut self, partitions: &mut Partitions, context: &mut Context<'_>) {
        let now = context.now.mono;
        let link_timeout = link_timeout(context);
        context.peers.break_silent_links(now, link_timeout);
        for at in 0..context.peers.peers().len() {
            let peer = &context.peers.peers()[at];
            let silence = now.since(peer.heard.unwrap_or_default());
            if peer.alive && silence >= peer_timeout(peer, context) {
                lose(peer.node, partitions, context);
            }
        }
        self.expect_silence(context);
    }

    /// Bytes have arrived from a node that was silent.
    #[cold]
    pub(in crate::engine) fn hear_again(
        &mut self,
        from: NodeId,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        self.expect_silence(context);
        context.peers.hasten(from);
        if context.peers.peer(from).is_some_and(|peer| peer.contact.neighbour) {
            context.out.events.push(Event::PeerSilent { node: from, silent: false });
        } else {
            self.has_new_contact = true;
        }
        partitions.each(context, |partition, context| partition.peer_heard(from, context));
    }

    pub(in crate::engine) fn on_heartbeat(
        &mut self,
        from: NodeId,
        mut heartbeat: Heartbeat<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let now = context.now.mono;
        let timing = &context.config.timing;
        context.peers.set_asked(from, heartbeat.needs, now);
        let peer = context.peers.peer_mut(from).expect("a node is met before it is heard");
        let known = peer.boot;
        let heard_boots = peer.boots;
        let latest = heard_boots.latest();
        if heartbeat.boot != latest && heartbeat.boot.number() <= latest.number() {
            // The heartbeat is from an earlier boot of the node, or the node has forgotten later
            // ones. Then the next heartbeat from here tells it.
            return;
        }
        let is_newest = peer.newest.advance(heartbeat.boot, heartbeat.wall, now, timing);
        if is_newest {
            peer.disk.note(heartbeat.disk, heartbeat.stalled, now, timing);
        } else {
            // A stale report must not depose a leader.
            heartbeat.hears = peer.hears;
            heartbeat.stalled = peer.stalled;
            heartbeat.owes_messages |= peer.owes_messages;
        }
        let restarted = heartbeat.boot > known;
        let deaf = peer.hears && !heartbeat.hears;
        let cured = !peer.hears && heartbeat.hears;
        if restarted || heartbeat.stalled != peer.stalled || deaf || cured {
            peer.changed_at = now;
        }
        if restarted {
            peer.boot_heard_at = now;
        }
        let lost = peer.note_published(heartbeat.boot, heartbeat.published);
        let has_owed = core::mem::replace(&mut peer.owes_messages, heartbeat.owes_messages);
        let has_ring = heartbeat.epoch > Epoch(0);
        peer.boots.note(heartbeat.boot, heartbeat.boots, has_ring);
        let has_news_of_boots = peer.boots != heard_boots;
        peer.boot = heartbeat.boot;
        let newly_stalled = heartbeat.stalled && !peer.stalled;
        peer.stalled = heartbeat.stalled;
        peer.hears = heartbeat.hears;
        peer.users = heartbeat.users;
        peer.builds_index = heartbeat.builds_index;
        peer.loads_index = heartbeat.loads_index;
        peer.doubted = false;
        let has_new_ring = core::mem::replace(&mut peer.epoch, heartbeat.epoch) < heartbeat.epoch;
        context.peers.has_new_reach |= restarted || deaf || cured;
        if has_news_of_boots {
            // Before any vote or entry that rests on this boot.
            context.peers.has_stored_boots = false;
            boot::store(context);
        }
        // Messages from before this process began are no loss.
        if lost && (known != Boot(0) || context.sessions.channels.has_subscribers()) {
            context.on_lost_messages(from);
        }
        if restarted && has_owed {
            miss_owed_messages(from, context);
        }
        self.note_surroundings(from, &heartbeat, context);
        if restarted && known != Boot(0) {
            context.out.events.push(Event::PeerRestarted { node: from });
        }
        if restarted {
            partitions.each(context, |partition, context| partition.peer_restarted(from, context));
            context.lines.reset(from);
            self.greet(from, partitions, context);
        } else if newly_stalled && !context.peers.alive(from) {
            partitions.each(context, |partition, context| partition.peer_unfit(from, context));
        } else if heartbeat.stalled {
            partitions.each(context, |partition, _| partition.peer_stalled());
        }
        if deaf {
            partitions.each(context, |partition, context| partition.peer_deaf(from, context));
        }
        if has_new_ring {
            self.announcer.repeat_for(from);
            partitions
                .each(context, |partition, context| partition.peer_has_new_ring(from, context));
        }
        if cured {
            partitions.each(context, |partition, _| partition.peer_cured(from));
        }
        if is_newest {
            self.leads.compare(from, heartbeat.leads, partitions, context);
        }
    }

    /// Takes what a heartbeat says about the syncs, the links and the clock of its sender.
    fn note_surroundings(
        &self,
        from: NodeId,
        heartbeat: &Heartbeat<'_>,
        context: &mut Context<'_>,
    ) {
        let now = context.now.mono;
        context.peers.has_new_load |= heartbeat.loads_index;
        context.peers.some_skip_syncs |= heartbeat.skips_syncs;
        context.peers.note_links(from, heartbeat.direct, heartbeat.unlinked);
        let own = Now { mono: now, wall: self.wall };
        let timing = &context.config.timing;
        if context.peers.believes(from, heartbeat.wall, own, timing) {
            context.peers.clock(from, heartbeat.wall, now);
        }
    }

    /// Sends a first heartbeat to a new run of a node. Before that heartbeat, the node takes
    /// nothing from here: only the heartbeat shows which of its boots is known here.
    pub(super) fn greet(
        &mut self,
        node: NodeId,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if !context.begun {
            return;
        }
        self.send(node, context);
        partitions.ask_other_replicas(Some(node), context);
    }
}

/// A node counts as gone, until it is heard again.
fn lose(node: NodeId, partitions: &mut Partitions, context: &mut Context<'_>) {
    if context.peers.peer(node).is_some_and(|peer| peer.contact.neighbour) {
        context.out.events.push(Event::PeerSilent { node, silent: true });
    }
    context.peers.lose(node, context.now.mono);
    context.lines.reset(node);
    if context.peers.peer_mut(node).is_some_and(|it| core::mem::take(&mut it.owes_messages)) {
        miss_owed_messages(node, context);
    }
    partitions.each(context, |partition, context| partition.peer_lost(node, context));
}

/// A node is gone that had messages to send for its clients.
fn miss_owed_messages(node: NodeId, context: &mut Context<'_>) {
    if context.sessions.channels.audience.has_local() {
        context.on_lost_messages(node);
    }
}

/// How long a node may be silent before it counts as gone.
fn peer_timeout(peer: &Peer, context: &Context<'_>) -> Span {
    let timing = &context.config.timing;
    if peer.doubted { link_timeout(context) } else { timing.election_timeout }
}

/// How long a link may be silent before it counts as broken. This is short enough to find a relay
/// before the node counts as gone.
fn link_timeout(context: &Context<'_>) -> Span {
    let timing = &context.config.timing;
    Span((timing.heartbeat_every.0 * 2).min(timing.election_timeout.0))
}
