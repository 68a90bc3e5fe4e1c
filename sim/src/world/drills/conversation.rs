//! The connections of a drill. They send a command, and let time pass until its answer is there.

use driftless_core::resp::decode;
use driftless_core::ring::State;
use driftless_core::rng::Chance;
use driftless_core::{ClientId, NodeId};

use super::Outcome;
use super::said::Said;
use crate::machines::node::Input;
use crate::machines::reports::Report;
use crate::queue::{MS, SECOND, Time};
use crate::trace::{Kind, Party};
use crate::world::World;

/// The longest wait for an answer or a message.
const PATIENCE: Time = 4 * SECOND;
/// The most turns that a message may cause at its receiver before the next message leaves.
const TURNS: u64 = 4;
/// With segments of this size, the few commands of a drill cause snapshots.
const SHORT_SEGMENT: u64 = 8 << 10;

/// A connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Line(usize);

/// A node and one of its engines.
pub(super) type Place = (usize, usize);

/// A drill under way.
#[derive(Debug)]
pub(super) struct Conversation<'w> {
    pub(super) world: &'w mut World,
    pub(super) chance: Chance,
    /// The nodes that are in the ring.
    pub(super) nodes: Vec<usize>,
}

impl<'w> Conversation<'w> {
    /// Waits until the cluster knows that all earlier clients are gone. From now on links keep
    /// their order, because a message that is overtaken counts as lost. Long commands take no time.
    pub(super) fn begin(world: &'w mut World, chance: Chance) -> Self {
        (world.machines.network.settings.reordering, world.options.work_takes) = (false, 0);
        world.run_until(world.machines.now + SECOND);
        let ring = world.machines.rings.newest();
        let is_in = |node: &usize| {
            let member = ring.member(NodeId(*node as u32 + 1));
            ring.is_fixed() || member.is_some_and(|(_, state)| *state == State::In)
        };
        let nodes = (0..world.machines.nodes.len()).filter(is_in).collect();
        Self { world, chance, nodes }
    }

    pub(super) fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.chance.up_to(from.len() as u64 - 1) as usize]
    }

    /// Any engine of any node.
    pub(super) fn any_place(&mut self) -> Place {
        let node = self.pick(&self.nodes.clone());
        self.place_at(node)
    }

    /// Any engine of a node.
    pub(super) fn place_at(&mut self, node: usize) -> Place {
        (node, self.chance.up_to(u64::from(self.world.options.engines) - 1) as usize)
    }

    pub(super) fn open(&mut self, place: Place) -> Line {
        Line(clients!(self.world).add_drilling_client(place, false))
    }

    pub(super) fn open_in_cluster_mode(&mut self, place: Place) -> Line {
        Line(clients!(self.world).add_drilling_client(place, true))
    }

    /// A connection to any node that speaks RESP3, so that messages differ from answers.
    pub(super) fn open_listener(&mut self) -> Outcome<Line> {
        let place = self.any_place();
        let line = self.open(place);
        self.expect(line, "HELLO 3", "%[...]").map(|()| line)
    }

    pub(super) fn place_of(&self, line: Line) -> Place {
        self.world.connections.place_of(line.0)
    }

    pub(super) fn close(&mut self, line: Line) {
        clients!(self.world).disconnect_client(line.0);
    }

    /// Sends a command. Double quotes keep words together.
    pub(super) fn send(&mut self, line: Line, command: &str) {
        let words = command.split('"').enumerate().flat_map(|(at, part)| match at % 2 {
            0 => part.split_whitespace().collect(),
            _ => vec![part],
        });
        self.send_words(line, &words.map(str::as_bytes).collect::<Vec<_>>());
    }

    pub(super) fn send_words(&mut self, line: Line, words: &[&[u8]]) {
        clients!(self.world).send_unchecked(line.0, words);
    }

    /// The driver of an engine reports something.
    pub(super) fn report(&mut self, (node, thread): Place, report: Report) {
        self.world.machines.input(node, thread, Input::Report(Box::new(report)));
    }

    /// The same, about a connection.
    pub(super) fn report_on(&mut self, line: Line, report: impl FnOnce(ClientId) -> Report) {
        self.report(self.place_of(line), report(ClientId(line.0 as u32)));
    }

    /// Waits for the next answer. Messages stay where they are.
    pub(super) fn answer(&mut self, line: Line) -> Outcome<Said> {
        self.wait_for(line, |sign| sign != b'>').ok_or("no answer comes".into())
    }

    /// Waits for the next answer or message.
    pub(super) fn next(&mut self, line: Line) -> Outcome<Said> {
        self.wait_for(line, |_| true).ok_or("nothing comes".into())
    }

    /// Takes all that has arrived.
    pub(super) fn arrived(&mut self, line: Line) -> Vec<Said> {
        std::iter::from_fn(|| self.take(line, |_| true)).collect()
    }

    pub(super) fn ask(&mut self, line: Line, command: &str) -> Outcome<Said> {
        self.send(line, command);
        self.answer(line).map_err(|what| format!("`{command}`: {what}"))
    }

    /// Sends a command whose answer must fit a [pattern](Said::fits).
    pub(super) fn expect(&mut self, line: Line, command: &str, pattern: &str) -> Outcome {
        let got = self.ask(line, command)?;
        let wrong = || format!("`{command}` gets {got}, but should get {pattern}");
        got.fits(pattern).then_some(()).ok_or_else(wrong)
    }

    /// Waits for an answer, which must fit a pattern.
    pub(super) fn gets(&mut self, line: Line, pattern: &str) -> Outcome {
        let got = self.answer(line)?;
        got.fits(pattern).then_some(()).ok_or_else(|| format!("{got} comes, not {pattern}"))
    }

    /// Whether the node closes a connection soon.
    pub(super) fn is_closed(&mut self, line: Line) -> bool {
        self.await_that(|world| world.connection(line.0).is_none())
    }

    /// Whether something holds soon.
    pub(super) fn await_that(&mut self, holds: impl FnMut(&World) -> bool) -> bool {
        self.world.run_while(self.world.machines.now + PATIENCE, holds)
    }

    /// The longest time from one node to the next, with the turns of the receiver.
    pub(super) fn hop(&self) -> Time {
        let options = &self.world.options;
        let way = options.network.latency + options.network.spread;
        way + (1 << options.network.quantum_bits) + TURNS * options.turn_cost + MS / 5
    }

    /// The longest time until bytes are on a disk: a sync may just have begun, and that of a
    /// snapshot may come next.
    pub(super) fn sync(&self) -> Time {
        let syncs = if self.world.options.limits.segment_bytes <= SHORT_SEGMENT { 4 } else { 2 };
        syncs * (self.world.options.disk.latency + self.world.options.disk.spread) + MS / 2
    }

    /// Whether nodes give up on a command that only waits behind a few others.
    pub(super) fn has_little_patience(&self) -> bool {
        self.world.options.timing.patience.0 < 10 * (2 * self.hop() + self.sync())
    }

    /// Lets all messages arrive that the last commands may cause.
    pub(super) fn rest(&mut self) {
        self.pass(8 * self.hop() + self.sync());
    }

    pub(super) fn pass(&mut self, span: Time) {
        self.world.run_until(self.world.machines.now + span);
    }

    fn wait_for(&mut self, line: Line, is_wanted: fn(u8) -> bool) -> Option<Said> {
        let most = self.world.machines.now + PATIENCE;
        self.world.play_ready();
        loop {
            let said = self.take(line, is_wanted);
            let goes_on = self.world.machines.now < most && self.world.violation().is_none();
            if said.is_some() || !goes_on || self.world.connection(line.0).is_none() {
                return said;
            }
            self.world.step();
        }
    }

    /// Takes the first value that has arrived, of those with a wanted sign.
    fn take(&mut self, line: Line, is_wanted: fn(u8) -> bool) -> Option<Said> {
        let (inbox, mut at) = (self.world.connections[line.0].inbox.as_mut()?, 0);
        let (said, length) = loop {
            let (value, length) = decode(&inbox[at..]).ok()??;
            if is_wanted(inbox[at]) {
                break (Said::of(value), length);
            }
            at += length;
        };
        inbox.drain(at..at + length);
        let (now, party) = (self.world.machines.now, Party::client(line.0));
        self.world.trace.tell(now, party, Kind::Note, format_args!("gets {said}"));
        Some(said)
    }
}
