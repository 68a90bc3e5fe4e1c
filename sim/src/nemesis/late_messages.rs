//! The fault of late messages between eventual replicas. Some links keep back batches and receipts,
//! and duplicate chunks. These arrive at the moment when they would do the most harm.

use driftless_core::engine::{frames, kind_of_frame};
use driftless_core::{Event, Outputs};

use crate::fault::Fault;
use crate::hardware::network::Links;
use crate::hardware::queue::Time;
use crate::machines::Context;
use crate::machines::links::Message;
use crate::machines::rngs::Concern;

/// The most messages that are kept. The oldest one is lost.
const MAX: usize = 64;

/// The links with this fault, and their messages.
#[derive(Debug, Default)]
pub(crate) struct LateMessages {
    links: Links,
    kept: Vec<(Late, Message)>,
}

/// What a kept message is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Late {
    /// It arrives behind a later one, or during a comparison.
    Batch,
    /// It arrives again during a later comparison with its sender.
    Chunk,
    /// It arrives after its receiver has written again.
    Receipt,
    /// Its sender has deleted a replica since. It also arrives when a new ring may need it.
    StaleReceipt,
}

impl LateMessages {
    /// Chooses the links, if this fault may happen.
    pub(crate) fn begin_late_messages(&mut self, context: &mut Context<'_>) {
        if context.options.may(Fault::LateMessages) {
            self.links = Links(context.machines.rngs.eventual.bits());
        }
    }

    /// Ends the fault. The kept messages are lost.
    pub(crate) fn end_late_messages(&mut self) {
        *self = LateMessages::default();
    }

    /// Takes frames out of a message that is being sent, and delivers those that it makes harmful.
    pub(crate) fn keep_late(&mut self, message: &mut Message, context: &mut Context<'_>) {
        let from = message.from;
        let to = message.to;
        let thread = message.thread;
        if self.links.is_empty() {
            return;
        }
        let is_late = self.links.has(from.into(), to.into());
        let mut rest = Vec::new();
        let link = Concern::Link(from.into(), to.into());
        for frame in frames(&message.bytes) {
            let (late, goes_on) = match kind_of_frame(frame).as_str() {
                "Batch" if is_late && context.machines.streams.of(link).chance(1, 3) => {
                    (Some(Late::Batch), false)
                }
                "Batch" if is_late && context.machines.streams.of(link).chance(1, 2) => {
                    // Batches that are kept back arrive behind this one.
                    let network = &context.options.network;
                    let pause = 1 + network.latency + network.spread;
                    self.deliver_late(
                        (to, thread),
                        pause,
                        |late, sender| (late, sender) == (Late::Batch, from),
                        context,
                    );
                    (None, true)
                }
                "Receipt" if is_late => (Some(Late::Receipt), false),
                "ChunkOfRange" if is_late => (Some(Late::Chunk), true),
                "AskChunk" if context.machines.streams.of(link).chance(1, 4) => {
                    self.deliver_late(
                        (from, thread),
                        1,
                        |late, sender| late == Late::Batch || (late, sender) == (Late::Chunk, to),
                        context,
                    );
                    (None, true)
                }
                _ => (None, true),
            };
            let kept = &mut self.kept;
            kept.extend(late.map(|late| (late, message.with_bytes(frame.to_vec()))));
            kept.drain(..kept.len().saturating_sub(MAX));
            rest.extend_from_slice(if goes_on { frame } else { &[] });
        }
        if rest.len() < message.bytes.len() {
            *message = message.with_bytes(rest);
        }
    }

    /// Delivers the receipts that a turn has made void.
    pub(crate) fn deliver_late_receipts(
        &mut self,
        node: usize,
        thread: usize,
        out: &Outputs,
        context: &mut Context<'_>,
    ) {
        if self.kept.is_empty() {
            return;
        }
        let place = (node as u8, thread as u8);
        for event in &out.events {
            match event {
                Event::HandedOver { .. } => {
                    for (late, message) in &mut self.kept {
                        if *late == Late::Receipt && (message.from, message.thread) == place {
                            *late = Late::StaleReceipt;
                        }
                    }
                }
                Event::RingChanged { .. } => {
                    self.deliver_late(place, 1, |late, _| late == Late::StaleReceipt, context);
                }
                _ => {}
            }
        }
        if !out.batches.is_empty() {
            self.deliver_late(place, 1, |late, _| late == Late::Receipt, context);
        }
    }

    /// Delivers the messages for an engine that `is_due` chooses by their kind and their sender.
    fn deliver_late(
        &mut self,
        place: (u8, u8),
        pause: Time,
        is_due: impl Fn(Late, u8) -> bool,
        context: &mut Context<'_>,
    ) {
        let due = |(late, message): &mut (Late, Message)| {
            (message.to, message.thread) == place && is_due(*late, message.from)
        };
        for (_, message) in self.kept.extract_if(.., due).collect::<Vec<_>>() {
            context.counts.faults += 1;
            context.machines.plan_delivery(context.machines.now + pause, message);
        }
    }
}
