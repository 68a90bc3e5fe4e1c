//! Old messages arrive again, at the moment when they have just become wrong: after a new term, a
//! restart, a change of voters or a new ring. A relay that was paused or clogged does that.

use driftless_core::Event;
use driftless_core::engine::{frames, kind_of_frame};
use driftless_core::rng::{Rng, Seed};

use crate::coverage::Situation;
use crate::draw::stream;
use crate::hardware::network::Links;
use crate::hardware::queue::{MS, Time};
use crate::machines::Context;
use crate::machines::links::Message;
use crate::machines::rngs::Indices as _;

/// The most messages that are kept for each receiver. A new one replaces a random one, so a few
/// are kept for very long.
const MAX: u64 = 48;
/// One of this number of messages is kept.
const KEEPS: u64 = 6;

/// Copies of old messages, by receiver.
#[derive(Debug, Default)]
pub(crate) struct Echoes {
    kept: Vec<(Rng, Vec<Message>)>,
    /// The links whose messages a scenario copies, and until when.
    copying: Vec<(Links, Time)>,
    copies: Vec<Message>,
}

impl Echoes {
    /// Copies all that is sent on some links for a while, whether it arrives or not.
    pub(crate) fn copy_messages(&mut self, links: Links, span: Time, context: &mut Context<'_>) {
        self.copying.push((links, context.machines.now + span));
    }

    /// Delivers the copies of a link in their order, or only those of one kind. Returns whether
    /// there were any.
    pub(crate) fn echo_copies(
        &mut self,
        link: (usize, usize),
        kind: Option<&str>,
        context: &mut Context<'_>,
    ) -> bool {
        let mut due = Vec::new();
        for copy in &self.copies {
            let wanted =
                frames(&copy.bytes).filter(|it| kind.is_none_or(|kind| kind_of_frame(it) == kind));
            let bytes: Vec<u8> = wanted.flatten().copied().collect();
            if (usize::from(copy.from), usize::from(copy.to)) == link && !bytes.is_empty() {
                due.push(copy.with_bytes(bytes));
            }
        }
        let has_any = !due.is_empty();
        for (at, message) in (context.machines.now + 1..).zip(due) {
            context.machines.deliver_again(at, message);
        }
        has_any
    }

    /// May keep a copy of a message that is being sent.
    pub(crate) fn keep_echo(&mut self, message: &Message, context: &mut Context<'_>) {
        let from = usize::from(message.from);
        let to = usize::from(message.to);
        if self
            .copying
            .iter()
            .any(|(links, end)| context.machines.now < *end && links.has(from, to))
        {
            self.copies.push(message.with_bytes(message.bytes.clone()));
        }
        if !context.options.echoes {
            return;
        }
        let root = Seed::from_number(context.options.seed);
        let all = &mut self.kept;
        for node in all.len()..context.machines.nodes.len() {
            all.push((Rng::new(root, stream::ECHOES + node as u64), Vec::new()));
        }
        let (rng, kept) = &mut all[to];
        if rng.chance(1, KEEPS) {
            if kept.len() as u64 == MAX {
                kept.swap_remove(rng.up_to(MAX - 1) as usize);
            }
            kept.push(message.with_bytes(message.bytes.clone()));
        }
    }

    /// Delivers some old messages to a node at which an event has made them wrong.
    pub(crate) fn echo_after(&mut self, node: usize, event: &Event, context: &mut Context<'_>) {
        let is_change = matches!(
            event,
            Event::Campaigning { .. }
                | Event::Leading { .. }
                | Event::Following { .. }
                | Event::Reconfigured { .. }
                | Event::ReplicaCreated { .. }
                | Event::RingChanged { .. }
                | Event::SnapshotInstalled { .. }
        );
        let Some((rng, kept)) = self.kept.get_mut(node) else { return };
        if !context.machines.faulty || !is_change || kept.is_empty() || !rng.chance(1, 2) {
            return;
        }
        let mut due = Vec::new();
        for _ in 0..rng.between(1, 8) {
            let message = &kept[rng.index(kept.len())];
            let longest = [MS / 10, 5 * MS, 100 * MS][rng.up_to(2) as usize];
            due.push((rng.between(1, longest), message.with_bytes(message.bytes.clone())));
        }
        context.counts.coverage.reach(Situation::MessagesEchoed);
        for (delay, message) in due {
            context.machines.deliver_again(context.machines.now + delay, message);
        }
    }
}
