//! Invalidations for connections at other nodes, the *targets* of REDIRECT.
//!
//! The engine of a tracking client sends them in a stream of numbered steps to the same engine of
//! the target's node, which passes them on as those of its own clients.
//!
//! **Invariant: a target gets each invalidation within [`LEASE`] after it was sent, or it is
//! closed.** The receiver sees to that alone, because the sender may be gone, and cannot warn a
//! client in RESP2. It polls the sender, whose echo comes behind all earlier steps. A gap or a late
//! echo ends the stream, so no step is sent twice.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::context::Context;
use crate::context::read_queue::is_swamped;
use crate::ids::NodeId;
use crate::message::{self, AboutClients, Exchange, Feedback, Message, RedirectStep};
use crate::ring::Level;
use crate::time::{Instant, Span};

/// A stream ends if no poll as young as this has its echo.
const LEASE: Span = Span::millis(1_000);
/// How often the receiver polls, and the sender looks for unused targets.
const REVIEW_EVERY: Span = Span::millis(200);

const _: () = assert!(3 * REVIEW_EVERY.0 < LEASE.0, "one lost poll ends no stream");

/// The streams that an engine sends, by receiver.
#[derive(Debug, Default)]
pub(super) struct OutgoingStreams {
    streams: BTreeMap<NodeId, Outgoing>,
    last_serial: u64,
    review_at: Instant,
}

#[derive(Debug)]
struct Outgoing {
    name: Exchange,
    /// The number of its last step.
    sent: u64,
    /// Each target, with the step that has first added it.
    targets: BTreeMap<u64, u64>,
    heard_at: Instant,
}

/// What the feedback to a stream means for the tracking clients.
#[derive(Debug)]
pub(super) enum Outcome {
    Nothing,
    /// The receiver has asked for the invalidations of all earlier writes, at this time of its own.
    CatchUp(Instant),
    Target {
        id: u64,
        is_open: bool,
    },
    /// These targets get no further invalidations.
    Lost(Vec<u64>),
}

impl OutgoingStreams {
    /// Adds a target, and asks whether it is open.
    pub(super) fn add(&mut self, node: NodeId, id: u64, context: &mut Context<'_>) {
        let stream = self.streams.entry(node).or_insert_with(|| {
            self.last_serial += 1;
            let name = Exchange { boot: context.boot, serial: self.last_serial };
            Outgoing { name, sent: 0, targets: BTreeMap::new(), heard_at: context.now.mono }
        });
        stream.send(node, RedirectStep::Add(id), context);
        stream.targets.entry(id).or_insert(stream.sent);
    }

    /// Sends an invalidation to a target that was added, and is neither closed nor lost.
    pub(super) fn invalidate(
        &mut self,
        node: NodeId,
        id: u64,
        keys: &[u8],
        context: &mut Context<'_>,
    ) {
        let stream = self.streams.get_mut(&node).filter(|it| it.targets.contains_key(&id));
        let stream = stream.expect("a client hears when its target is lost");
        stream.send(node, RedirectStep::Invalidate { id, keys }, context);
    }

    pub(super) fn take_feedback(
        &mut self,
        from: NodeId,
        name: Exchange,
        feedback: Feedback,
        context: &mut Context<'_>,
    ) -> Outcome {
        let Some(stream) = self.streams.get_mut(&from).filter(|it| it.name == name) else {
            return Outcome::Nothing;
        };
        stream.heard_at = context.now.mono;
        match feedback {
            Feedback::Poll(at) => {
                stream.send(from, RedirectStep::Echo(at), context);
                Outcome::Nothing
            }
            Feedback::CatchUp(at) => Outcome::CatchUp(at),
            Feedback::Target { id, added, is_open } => {
                // A reply from before a removal does not show that the receiver has the target.
                let is_current = stream.targets.get(&id).is_some_and(|first| *first <= added);
                if is_current { Outcome::Target { id, is_open } } else { Outcome::Nothing }
            }
            Feedback::Ended => {
                let stream = self.streams.remove(&from).expect("it was just found");
                Outcome::Lost(stream.targets.into_keys().collect())
            }
        }
    }

    /// Answers [`Feedback::CatchUp`], unless its stream has ended.
    pub(super) fn tell_caught_up(
        &mut self,
        node: NodeId,
        name: Exchange,
        asked: Instant,
        context: &mut Context<'_>,
    ) {
        if let Some(stream) = self.streams.get_mut(&node).filter(|it| it.name == name) {
            stream.send(node, RedirectStep::CaughtUp(asked), context);
        }
    }

    /// When [`Self::review`] is due.
    pub(super) fn wake(&self) -> Option<Instant> {
        (!self.streams.is_empty()).then_some(self.review_at)
    }

    /// Removes the targets that are not `used`. Returns those whose receiver has fallen silent.
    pub(super) fn review(&mut self, used: &BTreeSet<u64>, context: &mut Context<'_>) -> Vec<u64> {
        let now = context.now.mono;
        self.review_at = now.plus(REVIEW_EVERY);
        let mut lost = Vec::new();
        self.streams.retain(|&node, stream| {
            context.need(node);
            let unused: Vec<_> =
                stream.targets.extract_if(.., |id, _| !used.contains(id)).collect();
            for (id, _) in unused {
                stream.send(node, RedirectStep::Remove(id), context);
            }
            if now.since(stream.heard_at) >= LEASE {
                lost.extend(core::mem::take(&mut stream.targets).into_keys());
            }
            !stream.targets.is_empty()
        });
        lost
    }
}

impl Outgoing {
    /// A step that cannot leave still takes its number, so the receiver sees the gap. The reply to
    /// a poll takes none, because the receiver asks again.
    fn send(&mut self, to: NodeId, step: RedirectStep<'_>, context: &mut Context<'_>) {
        let is_reply = matches!(step, RedirectStep::Echo(_) | RedirectStep::CaughtUp(_));
        if is_reply && is_swamped(to, context) {
            return;
        }
        self.sent += 1;
        let length = if let RedirectStep::Invalidate { keys, .. } = step { keys.len() } else { 0 };
        if context.begun && !is_swamped(to, context) {
            let message = AboutClients::Redirect { stream: self.name, number: self.sent, step };
            context.send_in_order(to, &Message::Clients(message), length);
        }
    }
}

/// The last stream that an engine has got from each node.
#[derive(Debug, Default)]
pub(super) struct IncomingStreams {
    streams: BTreeMap<NodeId, Incoming>,
    /// The targets of streams that have ended, until they are closed.
    orphans: Vec<u64>,
    /// `None` while no stream has a target.
    review_at: Option<Instant>,
    /// A PING waits until all senders have caught up with this time.
    awaited: Instant,
}

#[derive(Debug, Default)]
struct Incoming {
    name: Exchange,
    /// The number of its last step.
    received: u64,
    has_ended: bool,
    /// Each target, with the step that has last added it.
    targets: BTreeMap<u64, u64>,
    /// All steps that were sent before this time have arrived.
    complete_at: Instant,
    /// So have the invalidations of all writes that were acknowledged before this one.
    caught_up_at: Instant,
}

impl IncomingStreams {
    /// Takes a step. Returns whether it is the next one of its stream, and so counts.
    pub(super) fn take_step(
        &mut self,
        from: NodeId,
        name: Exchange,
        number: u64,
        step: RedirectStep<'_>,
        context: &mut Context<'_>,
    ) -> bool {
        let now = context.now.mono;
        let stream = self.streams.entry(from).or_default();
        if name > stream.name {
            self.orphans.extend(stream.targets.keys());
            *stream = Incoming { name, ..Incoming::default() };
        }
        if name < stream.name || number <= stream.received {
            return false;
        }
        let has_gap = number > stream.received + 1;
        if has_gap || stream.has_ended {
            stream.end(from, &mut self.orphans, context);
            return false;
        }
        stream.received = number;
        match step {
            RedirectStep::Add(id) => {
                if stream.targets.is_empty() {
                    // The sender owes no invalidation before it has the reply to this step.
                    stream.complete_at = now;
                    stream.caught_up_at = now;
                }
                stream.targets.insert(id, number);
                self.review_at.get_or_insert(now.plus(REVIEW_EVERY));
            }
            RedirectStep::Invalidate { .. } => {}
            RedirectStep::Remove(id) => _ = stream.targets.remove(&id),
            RedirectStep::Echo(at) => stream.complete_at = at.min(now).max(stream.complete_at),
            RedirectStep::CaughtUp(at) => stream.caught_up_at = at.max(stream.caught_up_at),
        }
        true
    }

    /// Tells the senders to a connection of this node whether it is open.
    pub(super) fn report(&self, id: u64, is_open: bool, context: &mut Context<'_>) {
        for (node, stream) in &self.streams {
            if let Some(&added) = stream.targets.get(&id) {
                stream.tell(*node, Feedback::Target { id, added, is_open }, context);
            }
        }
    }

    /// Polls the senders, and ends the streams that are late. Returns the targets to close.
    #[inline]
    pub(super) fn end_turn(&mut self, context: &mut Context<'_>) -> Vec<u64> {
        if self.review_at.is_some_and(|at| at <= context.now.mono) {
            self.review(context);
        }
        core::mem::take(&mut self.orphans)
    }

    pub(super) fn wake(&self) -> Option<Instant> {
        self.review_at
    }

    /// A PING waits for the writes that were acknowledged until now.
    pub(super) fn hurry(&mut self, now: Instant) {
        self.awaited = now;
        self.review_at = self.review_at.and(Some(now));
    }

    /// The time that the senders to all targets have caught up with, if there are any.
    pub(super) fn caught_up_at(&self) -> Option<Instant> {
        let used = self.streams.values().filter(|stream| !stream.targets.is_empty());
        used.map(|stream| stream.caught_up_at).min()
    }

    fn review(&mut self, context: &mut Context<'_>) {
        let now = context.now.mono;
        self.review_at = None;
        for (&node, stream) in self.streams.iter_mut().filter(|(_, it)| !it.targets.is_empty()) {
            assert!(!stream.has_ended, "a stream that has ended takes no target");
            let ends_at = stream.complete_at.plus(LEASE);
            if ends_at <= now {
                stream.end(node, &mut self.orphans, context);
                continue;
            }
            context.need(node);
            stream.tell(node, Feedback::Poll(now), context);
            if context.ring.level() < Level::RELEASE_0_8 {
                stream.caught_up_at = now;
            } else if stream.caught_up_at < self.awaited {
                stream.tell(node, Feedback::CatchUp(now), context);
            }
            let next = ends_at.min(now.plus(REVIEW_EVERY));
            self.review_at = Some(self.review_at.map_or(next, |at| at.min(next)));
        }
    }
}

impl Incoming {
    fn end(&mut self, sender: NodeId, orphans: &mut Vec<u64>, context: &mut Context<'_>) {
        self.has_ended = true;
        orphans.extend(core::mem::take(&mut self.targets).into_keys());
        self.tell(sender, Feedback::Ended, context);
    }

    fn tell(&self, sender: NodeId, feedback: Feedback, context: &mut Context<'_>) {
        let message = Message::Clients(AboutClients::Feedback { stream: self.name, feedback });
        message::send(&mut context.out.sends, sender.0, &message);
    }
}
