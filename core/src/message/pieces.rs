//! Long messages between nodes travel in pieces. Heartbeats and short messages pass between the
//! pieces.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use super::{Eventual, Message, Piece, decode::length_of, encode::put, send};
use crate::bytes::BufferPool;
use crate::ids::NodeId;
use crate::outputs::Buffers;
use crate::time::{Instant, Span};

/// The long messages to and from one node.
#[derive(Debug, Default)]
struct Line {
    /// Frames to be sent, in order, and whether each is a command of this node.
    frames: VecDeque<(Vec<u8>, bool)>,
    /// Unsent bytes of these frames.
    unsent: usize,
    /// Unsent bytes of commands.
    commands: usize,
    /// Counts the frames that were begun.
    number: u64,
    /// Bytes of the first frame that were sent.
    sent: usize,
    /// Frames that are arriving, oldest first.
    arriving: VecDeque<Arriving>,
}

/// A frame whose pieces are arriving.
#[derive(Debug, Default)]
struct Arriving {
    number: u64,
    /// Its bytes up to the first gap.
    bytes: Vec<u8>,
    /// Pieces after a gap, by their first byte. Only a network that reorders messages causes them.
    ahead: BTreeMap<u64, Vec<u8>>,
    /// Its length, once its last piece is here.
    length: Option<u64>,
}

/// Frames that may arrive from one node at once. Earlier ones have lost a piece.
const ARRIVING: usize = 4;

/// Bytes of a frame beside its long part: enough for all but few messages.
const BESIDE: usize = 256;

/// The length of the part that makes a message long.
fn long_part(message: &Message<'_>) -> usize {
    match message {
        Message::Forward(forward) => forward.args.len(),
        Message::Answer(answer) => answer.bytes.len(),
        Message::Published(published) => published.message.len(),
        Message::Eventual(_, message) => message.long_part(),
        _ => 0,
    }
}

impl Arriving {
    /// Takes a piece. Returns whether the frame is complete.
    fn take(&mut self, piece: &Piece<'_>, pool: &mut BufferPool) -> bool {
        if piece.last {
            self.length = Some(piece.from + piece.bytes.len() as u64);
        }
        if piece.from > self.bytes.len() as u64 {
            self.ahead.insert(piece.from, piece.bytes.to_vec());
        } else if piece.from == self.bytes.len() as u64 {
            if piece.from == 0 {
                // A buffer that grows would be copied again and again.
                self.bytes = pool.take(length_of(piece.bytes));
            }
            self.bytes.extend_from_slice(piece.bytes);
            while let Some(next) = self.ahead.remove(&(self.bytes.len() as u64)) {
                self.bytes.extend_from_slice(&next);
            }
        }
        self.length == Some(self.bytes.len() as u64)
    }
}

impl Line {
    fn push(&mut self, frame: Vec<u8>, command: bool) {
        self.unsent += frame.len();
        self.commands += if command { frame.len() } else { 0 };
        self.frames.push_back((frame, command));
    }
}

/// The long messages to and from all nodes.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    by_node: Vec<Line>,
    /// The number of frames that wait to be sent, to all nodes together.
    waiting: usize,
    /// Memory for frames.
    pub(crate) pool: BufferPool,
    /// Whether a link could have taken more in the last turn.
    pub(crate) has_room: bool,
}

impl Lines {
    fn line(&mut self, node: NodeId) -> &mut Line {
        let at = node.0 as usize;
        if at >= self.by_node.len() {
            self.by_node.resize_with(at + 1, Line::default);
        }
        &mut self.by_node[at]
    }

    /// Bytes that wait to be sent to a node in pieces.
    pub(crate) fn unsent(&self, node: NodeId) -> usize {
        self.by_node.get(node.0 as usize).map_or(0, |line| line.unsent)
    }

    /// Unsent bytes to a node, without those of commands of this node.
    pub(crate) fn unsent_answers(&self, node: NodeId) -> usize {
        let line = self.by_node.get(node.0 as usize);
        line.map_or(0, |line| line.unsent - line.commands)
    }

    /// For each node, the memory of these frames. A frame is freed only after its last piece.
    pub(crate) fn answers(&self) -> impl Iterator<Item = usize> {
        self.by_node.iter().map(|line| {
            let is_answer = matches!(line.frames.front(), Some((_, false)));
            line.unsent - line.commands + if is_answer { line.sent } else { 0 }
        })
    }

    /// The memory of all frames for a node.
    pub(crate) fn held(&self, node: NodeId) -> usize {
        self.by_node.get(node.0 as usize).map_or(0, |line| line.unsent + line.sent)
    }

    /// Whether anything waits to be sent.
    pub(crate) fn is_busy(&self) -> bool {
        self.waiting > 0
    }

    /// When to send more pieces.
    pub(crate) fn wake(&self, now: Instant) -> Option<Instant> {
        self.is_busy().then(|| if self.has_room { now } else { now.plus(Span::millis(1)) })
    }

    /// Takes a message to send in pieces.
    pub(crate) fn push(&mut self, to: NodeId, message: &Message<'_>) {
        // Otherwise the frame would be copied while it grows.
        let mut frame = self.pool.take(BESIDE + long_part(message));
        put(&mut frame, message);
        let command =
            matches!(message, Message::Forward(_) | Message::Eventual(_, Eventual::Command(_)));
        self.line(to).push(frame, command);
        self.waiting += 1;
    }

    /// The same for a message that was encoded before.
    pub(crate) fn push_frame(&mut self, to: NodeId, frame: Vec<u8>) {
        self.line(to).push(frame, false);
        self.waiting += 1;
    }

    /// Sends pieces of at most `piece` bytes to a node, until `room` bytes are used up. Returns the
    /// frames that were sent, because it takes long to free a large one.
    pub(crate) fn send(
        &mut self,
        to: NodeId,
        piece: usize,
        room: usize,
        sends: &mut Buffers,
    ) -> Vec<Vec<u8>> {
        let mut done = Vec::new();
        let line = self.line(to);
        let mut room = room;
        if line.unsent > piece && room > piece {
            // Otherwise the buffer would be copied while it grows.
            sends.buffer(to.0).reserve(room.min(line.unsent) + piece + BESIDE);
        }
        while let Some((frame, command)) = line.frames.front().filter(|_| room > 0) {
            let end = frame.len().min(line.sent + piece.max(1));
            let bytes = &frame[line.sent..end];
            let last = end == frame.len();
            let from = line.sent as u64;
            send(sends, to.0, &Message::Piece(Piece { number: line.number, from, last, bytes }));
            room = room.saturating_sub(bytes.len());
            line.unsent -= bytes.len();
            line.commands -= if *command { bytes.len() } else { 0 };
            line.sent = end;
            if last {
                done.extend(line.frames.pop_front().map(|(frame, _)| frame));
                (line.number, line.sent) = (line.number + 1, 0);
            }
        }
        self.waiting -= done.len();
        for frame in &mut done {
            self.pool.offer(frame);
        }
        done
    }

    /// Takes a piece that has arrived. Returns the frame once it is complete.
    pub(crate) fn arrive(&mut self, from: NodeId, piece: &Piece<'_>) -> Option<Vec<u8>> {
        let mut pool = core::mem::take(&mut self.pool);
        let arriving = &mut self.line(from).arriving;
        let known = arriving.iter().position(|frame| frame.number == piece.number);
        let at = known.unwrap_or_else(|| {
            if arriving.len() == ARRIVING {
                arriving.pop_front();
            }
            arriving.push_back(Arriving { number: piece.number, ..Arriving::default() });
            arriving.len() - 1
        });
        let whole = arriving[at].take(piece, &mut pool);
        let frame = if whole { arriving.remove(at).map(|frame| frame.bytes) } else { None };
        self.pool = pool;
        frame
    }

    /// A node begins a frame. Forgets its earlier ones of more than `most` bytes: they have lost a
    /// piece, unless the network reorders messages.
    pub(crate) fn drop_large_unfinished(&mut self, from: NodeId, number: u64, most: usize) {
        let memory =
            |it: &Arriving| it.bytes.capacity() + it.ahead.values().map(Vec::len).sum::<usize>();
        self.line(from).arriving.retain(|it| it.number >= number || memory(it) <= most);
    }

    /// Forgets all frames to and from a node, because their connection is gone.
    pub(crate) fn reset(&mut self, node: NodeId) {
        self.waiting -= self.line(node).frames.len();
        let number = self.line(node).number + 1;
        *self.line(node) = Line { number, ..Line::default() };
    }
}
