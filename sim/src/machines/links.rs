//! Messages in flight between engines.

use driftless_core::NodeId;
use driftless_core::engine::{frames, kind_of_frame};

use crate::check::message_loop::Chain;
use crate::hardware::network::{Fate, Links};
use crate::hardware::queue::Time;
use crate::hash::ByteHash;
use crate::machines::addresses::Address;
use crate::machines::event::SimEvent;
use crate::machines::node::Input;
use crate::machines::rngs::Concern;
use crate::machines::tracing::id_of;
use crate::machines::{Context, Machines};
use crate::trace::{Kind, Party};

/// A message in flight, or a datagram.
#[derive(Debug, Default)]
pub(crate) struct Message {
    pub(crate) from: u8,
    /// Of a datagram: the address that its sender had.
    pub(super) source: Address,
    pub(crate) to: u8,
    pub(crate) thread: u8,
    /// The run of the receiver's process that it was sent to.
    pub(crate) boot: u32,
    /// The connection that it was sent on.
    epoch: u32,
    /// The number of bytes that arrive first, and the delay of the rest; (0, 0) if all arrive
    /// together.
    split: (u32, Time),
    pub(crate) bytes: Vec<u8>,
    /// Hash of the bytes when they were sent, if they are unchanged.
    sum: Option<ByteHash>,
    chain: Chain,
}

impl Message {
    /// A datagram, which has no engine and no connection.
    pub(crate) fn datagram(
        (from, source): (u8, Address),
        to: u8,
        boot: u32,
        bytes: Vec<u8>,
    ) -> Self {
        Self { from, source, to, boot, bytes, ..Self::default() }
    }

    /// Another message on the same connection.
    pub(crate) fn with_bytes(&self, bytes: Vec<u8>) -> Self {
        Self { bytes, sum: None, chain: Chain::default(), ..*self }
    }
}

/// Which kind of messages is dropped.
#[derive(Debug)]
pub(crate) enum DropKind {
    /// None.
    Off,
    /// Messages of this kind.
    Named(String),
}

impl Machines {
    /// A message on the present connection, to the present process.
    pub(crate) fn new_message(
        &self,
        (from, to): (usize, usize),
        thread: usize,
        bytes: Vec<u8>,
        sum: Option<ByteHash>,
    ) -> Message {
        Message {
            from: from as u8,
            source: Address::default(),
            to: to as u8,
            thread: thread as u8,
            boot: self.nodes[to].boot,
            epoch: self.epochs[from * self.nodes.len() + to],
            split: (0, 0),
            bytes,
            sum,
            chain: self.nodes[from].threads[thread].chain,
        }
    }

    pub(crate) fn plan_delivery(&mut self, at: Time, message: Message) {
        let slot = self.on_its_way(message);
        self.queue.push(at, SimEvent::Deliver { slot });
    }

    /// Delivers an old message on the present connection, to the present process.
    pub(crate) fn deliver_again(&mut self, at: Time, message: Message) {
        let from = usize::from(message.from);
        let to = usize::from(message.to);
        let boot = self.nodes[to].boot;
        let epoch = self.epochs[from * self.nodes.len() + to];
        // Drivers pass no bytes to a later run. The founding of a partition relies on that.
        let is_blank = |frame| kind_of_frame(frame) == "Blank";
        let is_for_other_engines = message.boot < self.nodes[to].first_boot;
        if is_for_other_engines || boot != message.boot && frames(&message.bytes).any(is_blank) {
            return self.pool.give(message.bytes);
        }
        // It may have been lost with its connection. Then its receiver learns of that only now.
        let is_published = |frame| kind_of_frame(frame) == "Published";
        if epoch != message.epoch && frames(&message.bytes).any(is_published) {
            self.network.note_fault((from, to), at);
        }
        self.plan_delivery(at, Message { boot, epoch, ..message });
    }

    /// Keeps a message in flight. Returns its slot, for [`Self::arrived`].
    pub(super) fn on_its_way(&mut self, message: Message) -> u32 {
        if let Some(slot) = self.free.pop() {
            self.messages[slot as usize] = message;
            return slot;
        }
        self.messages.push(message);
        self.messages.len() as u32 - 1
    }

    pub(crate) fn arrived(&mut self, slot: u32) -> Message {
        self.free.push(slot);
        std::mem::take(&mut self.messages[slot as usize])
    }

    /// The rest of a split message arrives, with all that came after it.
    pub(crate) fn deliver_tail(
        &mut self,
        (from, to): (usize, usize),
        thread: usize,
        boot: u32,
        epoch: u32,
    ) {
        let current = self.epochs[from * self.nodes.len() + to];
        let machine = &mut self.nodes[to];
        if !machine.up || machine.boot != boot || current != epoch {
            return;
        }
        let mut bytes = self.pool.take();
        std::mem::swap(&mut bytes, &mut machine.threads[thread].tails[from]);
        if !bytes.is_empty() {
            self.input(to, thread, Input::Bytes(NodeId(from as u32 + 1), bytes, None));
        }
    }

    /// Breaks the connection between two nodes. Bytes in flight are lost, and both ends are
    /// notified.
    pub(crate) fn reset(&mut self, a: usize, b: usize) {
        self.network.note_fault((a, b), self.now);
        self.lose_connection(a, b);
        self.tell_of_reset(a, b);
        self.tell_of_reset(b, a);
    }

    /// One node finds the port of another closed. If that one runs, a firewall has broken their
    /// connection.
    pub(crate) fn refuse(&mut self, from: usize, to: usize) {
        if self.nodes[to].up {
            self.reset(from, to);
        }
        for thread in 0..self.nodes[from].threads.len() {
            self.input(from, thread, Input::Refused(NodeId(to as u32 + 1)));
        }
    }

    fn lose_connection(&mut self, a: usize, b: usize) {
        let nodes = self.nodes.len();
        self.network.interrupt((a, b), self.now);
        self.epochs[a * nodes + b] += 1;
        self.epochs[b * nodes + a] += 1;
        self.held.retain(|message| {
            let ends = (message.from as usize, message.to as usize);
            ends != (a, b) && ends != (b, a)
        });
    }

    fn tell_of_reset(&mut self, here: usize, there: usize) {
        for thread in 0..self.nodes[here].threads.len() {
            self.nodes[here].threads[thread].disconnect(there);
            self.input(here, thread, Input::Reset(NodeId(there as u32 + 1)));
        }
    }

    /// Breaks all connections of a node. The other nodes are notified, unless their link is held.
    pub(crate) fn reset_all(&mut self, node: usize) {
        for other in 0..self.nodes.len() {
            if other != node {
                self.lose_connection(node, other);
                self.tell_of_reset(node, other);
                if !self.network.breaks_unseen((node, other)) {
                    self.tell_of_reset(other, node);
                }
            }
        }
    }

    /// Removes the frames of the kind that is lost. Returns whether there were any.
    pub(crate) fn drop_by_kind(&self, bytes: &mut Vec<u8>) -> bool {
        let DropKind::Named(lost) = &self.drop_kind else { return false };
        let kept: Vec<&[u8]> =
            frames(bytes).filter(|frame| kind_of_frame(frame) != *lost).collect();
        let kept = kept.concat();
        kept.len() < std::mem::replace(bytes, kept).len()
    }

    /// The links from a node to all others.
    pub(crate) fn links_from(&self, node: usize) -> Links {
        let mut links = Links::NONE;
        for other in (0..self.nodes.len()).filter(|&other| other != node) {
            links.add(Links::one(node, other));
        }
        links
    }

    /// The links to cut so that two sides share only one node.
    pub(crate) fn bridge(&self, middle: usize) -> Links {
        let nodes = self.nodes.len();
        let mut side = 0_u8;
        for step in 1..=nodes / 2 {
            side |= 1 << ((middle + step) % nodes);
        }
        let mut links = Links::between(side, nodes);
        links.remove(Links::of(middle, nodes));
        links
    }
}

impl Context<'_> {
    /// Gives a message to the network, which decides its fate.
    pub(crate) fn transmit(&mut self, mut message: Message) {
        let from = usize::from(message.from);
        let to = usize::from(message.to);
        let length = message.bytes.len();
        let leaves = self.machines.now.max(self.machines.leaves_at);
        if !self.machines.address_book.connects(from, to) {
            self.machines.network.hinder((from, to), leaves);
            return self.machines.pool.give(message.bytes);
        }
        match self.machines.network.send(
            (from, to),
            length,
            leaves,
            self.machines.streams.of(Concern::Link(from, to)),
        ) {
            Fate::Lost => self.machines.pool.give(message.bytes),
            Fate::Arrives(at) => self.machines.plan_delivery(at, message),
            Fate::Twice(first, second) => {
                let again = Message { bytes: self.machines.pool.copy(&message.bytes), ..message };
                self.machines.plan_delivery(first, message);
                self.machines.plan_delivery(second, again);
            }
            Fate::Split(first, at, rest_at) => {
                let split = (first as u32, rest_at - at);
                self.machines.plan_delivery(at, Message { split, sum: None, ..message });
            }
            Fate::Corrupt(place, at) => {
                message.bytes[place] ^= 0x5A;
                message.sum = None;
                self.machines.plan_delivery(at, message);
            }
            Fate::Held => self.machines.held.push(message),
            Fate::Overflow => {
                self.machines.pool.give(message.bytes);
                let what = format_args!("-> n{} overflows", to + 1);
                self.trace.tell_of(
                    self.machines.now,
                    Party::node(from),
                    Kind::Harm,
                    Party::node(to),
                    what,
                );
                self.machines.reset(from, to);
            }
        }
    }

    /// A message arrives.
    pub(crate) fn deliver(&mut self, slot: u32) {
        let message = self.machines.arrived(slot);
        let from = message.from as usize;
        let to = message.to as usize;
        let thread = message.thread as usize;
        let epoch = self.machines.epochs[from * self.machines.nodes.len() + to];
        let machine = &mut self.machines.nodes[to];
        if !machine.up || machine.boot != message.boot || epoch != message.epoch {
            self.machines.pool.give(message.bytes);
            return;
        }
        self.trace.arrived(self.machines.now, id_of(from), id_of(to), &message.bytes);
        machine.heard_at[from] = self.machines.now;
        let chain = &mut machine.threads[thread].chain;
        *chain = message.chain.max(*chain);
        let tail = &mut machine.threads[thread].tails[from];
        if !tail.is_empty() {
            // The rest of a split message comes first: a connection keeps its order.
            tail.extend_from_slice(&message.bytes);
            self.machines.pool.give(message.bytes);
            return;
        }
        let mut bytes = message.bytes;
        let (first, later) = message.split;
        if later > 0 {
            tail.extend_from_slice(&bytes[first as usize..]);
            bytes.truncate(first as usize);
            let from = message.from;
            let to = message.to;
            let thread = message.thread;
            let boot = machine.boot;
            self.machines
                .queue
                .push(self.machines.now + later, SimEvent::Tail { from, to, thread, boot, epoch });
        }
        let from = NodeId(u32::from(message.from) + 1);
        self.machines.input(to, thread, Input::Bytes(from, bytes, message.sum));
    }

    /// Releases messages that links held: all at once, possibly in another order.
    pub(crate) fn release(&mut self, links: Links) {
        for (from, to) in self.machines.network.release(links).iter() {
            self.machines.reset(from, to);
        }
        let mut released = Vec::new();
        let mut kept = Vec::new();
        for message in self.machines.held.drain(..) {
            let there = links.has(message.from as usize, message.to as usize);
            if there { released.push(message) } else { kept.push(message) }
        }
        self.machines.held = kept;
        let spread = if self.options.network.reordering { self.options.network.spread } else { 0 };
        for message in released {
            let link = Concern::Link(message.from.into(), message.to.into());
            let at = self.machines.now + 1 + self.machines.streams.of(link).up_to(spread);
            self.machines.plan_delivery(at, message);
        }
    }
}
