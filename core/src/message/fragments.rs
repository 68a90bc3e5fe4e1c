//! Long messages between nodes travel in fragments. Heartbeats and short messages pass between the
//! fragments. The long messages of transactions do so within a node too, so no turn copies them
//! whole.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::mem::take;

use super::decode::{decode, is_reply, length_of, replied_by};
use super::encode::{finish_before, put};
use super::{
    BackupOutcome, BackupReply, CommandName, Eventual, Finding, Fragment, Message, Order, Query,
    QueryReply, Question, Report, send,
};
use crate::bytes::{BufferPool, Malformed};
use crate::config::Size;
use crate::ids::{BatchId, EngineId, NodeId};
use crate::outputs::Buffers;
use crate::rope::{Bytes, Payload, Rope};
use crate::time::{Instant, Span};

/// The most bytes of a payload that pass to an engine of the same node in one turn.
pub(crate) const LOCAL_FRAGMENT: Size = Size::new(512 << 10, 256);

/// The long messages to and from one node, or one engine of this node.
#[derive(Debug, Default)]
struct Line {
    /// Frames to be sent, in order.
    frames: VecDeque<Leaving>,
    /// Unsent bytes of these frames.
    unsent: usize,
    /// Unsent bytes of commands.
    commands: usize,
    /// Unsent bytes of anti-entropy.
    repairs: usize,
    /// Counts the frames that were begun.
    number: u64,
    /// Bytes of the first frame that were sent.
    sent: usize,
    /// Frames that are arriving, oldest first.
    arriving: VecDeque<Arriving>,
}

/// A frame that waits to be sent.
#[derive(Debug, Default)]
struct Leaving {
    head: Vec<u8>,
    /// The unsent rest of its last field, if that is shared.
    payload: Rope,
    /// Whether it is a command of this node.
    is_command: bool,
    /// Whether it belongs to anti-entropy.
    is_repair: bool,
    /// The batch of transactions whose results it has.
    results_of: Option<BatchId>,
}

/// A frame whose fragments are arriving.
#[derive(Debug, Default)]
struct Arriving {
    number: u64,
    /// Its bytes up to the first gap.
    bytes: Vec<u8>,
    /// Fragments after a gap, by their first byte. Only a network that reorders messages causes
    /// them.
    ahead: BTreeMap<u64, Vec<u8>>,
    /// Its length, once its last fragment is here.
    length: Option<u64>,
    /// When its latest fragment came from another node.
    heard_at: Instant,
}

/// A reply that another thread decodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Opening {
    pub(crate) from: NodeId,
    arrived: Instant,
    bytes: usize,
    /// `None` if it is malformed.
    command: Option<CommandName>,
}

/// Frames of any size that may arrive from one node at once.
const ARRIVING: usize = 4;
/// This many may arrive at once if they hold at most [`MAX_AHEAD`] bytes: a network that reorders
/// messages mixes the fragments of many short frames. Earlier frames have lost a fragment.
const MAX_ARRIVING: usize = 256;

/// No network lets more bytes overtake a fragment, so that one is lost.
const MAX_AHEAD: usize = 2 << 20;

/// Bytes of a frame beside its long part: enough for all but few messages.
const BESIDE: usize = 256;

/// The length of the part that makes a message long.
fn long_part(message: &Message<'_>) -> usize {
    match message {
        Message::Forward(forward) => forward.args.len(),
        Message::ForwardReply(reply) => reply.bytes.len(),
        Message::InstallSnapshot(chunk) => chunk.bytes.len(),
        Message::Published(published) => published.message.len(),
        Message::Eventual(_, message) => message.long_part(),
        _ => 0,
    }
}

impl QueryReply<'_> {
    /// The length of the part that makes it long.
    pub(crate) fn long_part(&self) -> usize {
        match self.finding {
            Finding::NotLeader { question, .. } => question.payload().len(),
            Finding::Users(list) => list.users.map_or(0, <[u8]>::len),
            Finding::Changes(changed) => changed.keys.map_or(0, <[u8]>::len),
            Finding::Backup(BackupReply { outcome: BackupOutcome::Page(_, chunk), .. }) => {
                chunk.len()
            }
            _ => Message::QueryReply(*self).payload_len(),
        }
    }
}

impl<'a> Message<'a> {
    /// Its last field, if that can be shared.
    fn payload_mut(&mut self) -> Option<&mut Payload<'a>> {
        match self {
            Self::Query(Query { question: Question::Transaction(order), .. }) => match order {
                Order::Round { calls: payload, .. } | Order::Finish { write_set: payload, .. } => {
                    Some(payload)
                }
                Order::Probe | Order::Remind { .. } | Order::Continue { .. } => None,
            },
            Self::QueryReply(QueryReply {
                finding: Finding::Transaction(Report::Results { results, .. }),
                ..
            }) => Some(results),
            _ => None,
        }
    }

    /// The batch of transactions whose results it has.
    fn results_of(&self) -> Option<BatchId> {
        let Self::QueryReply(QueryReply { finding, .. }) = self else { return None };
        let Finding::Transaction(Report::Results { batch, .. }) = finding else { return None };
        Some(*batch)
    }

    /// Whether it is a summary of an eventual replica, or part of a comparison.
    fn is_repair(&self) -> bool {
        use Eventual::{AskChunk, ChunkOfRange, Summary};
        matches!(self, Self::Eventual(_, Summary(_) | AskChunk { .. } | ChunkOfRange { .. }))
    }

    /// The length of that field, or 0.
    pub(crate) fn payload_len(mut self) -> usize {
        self.payload_mut().map_or(0, |payload| payload.len())
    }
}

/// Decodes a frame that has come in fragments. Its `payload` shares the memory of the frame.
pub(crate) fn decode_long<'a>(
    frame: &'a Bytes,
    payload: &'a mut Rope,
) -> Result<Message<'a>, Malformed> {
    let whole = decode(frame)?.filter(|(_, length)| *length == frame.len());
    let (mut message, _) = whole.ok_or(Malformed)?;
    if let Some(field) = message.payload_mut() {
        *payload = frame.slice(frame.len() - field.len()..).into();
        *field = Payload::Shared(payload);
    }
    Ok(message)
}

impl Leaving {
    fn new(mut message: Message<'_>, pool: &mut BufferPool) -> Self {
        if let Some(field) = message.payload_mut()
            && let Payload::Shared(payload) = *field
        {
            *field = Payload::EMPTY;
            return Self::sharing(&message, payload.clone());
        }
        // Otherwise the frame would be copied while it grows.
        let mut head = pool.take(BESIDE + long_part(&message));
        put(&mut head, &message);
        let is_command =
            matches!(message, Message::Forward(_) | Message::Eventual(_, Eventual::Command(_)));
        let is_repair = message.is_repair();
        Self { head, is_command, is_repair, results_of: message.results_of(), ..Self::default() }
    }

    fn sharing(message: &Message<'_>, payload: Rope) -> Self {
        let mut head = Vec::new();
        put(&mut head, message);
        finish_before(&mut head, &payload);
        let is_repair = message.is_repair();
        Self { head, payload, is_command: false, is_repair, results_of: message.results_of() }
    }

    /// The bytes that it holds.
    fn len(&self) -> usize {
        self.head.len() + self.payload.len()
    }
}

impl Arriving {
    fn memory(&self) -> usize {
        self.bytes.capacity() + self.ahead.values().map(Vec::len).sum::<usize>()
    }

    /// Takes a fragment. Returns whether the frame is complete.
    fn take(&mut self, fragment: &Fragment<'_>, pool: &mut BufferPool) -> bool {
        if fragment.last {
            self.length = Some(fragment.from + fragment.bytes.len() as u64);
        }
        if fragment.from > self.bytes.len() as u64 {
            self.ahead.insert(fragment.from, fragment.bytes.to_vec());
            if self.ahead.len() * fragment.bytes.len() > MAX_AHEAD {
                *self = Self { number: self.number, ..Self::default() };
            }
        } else if fragment.from == self.bytes.len() as u64 {
            if fragment.from == 0 {
                // A buffer that grows would be copied again and again.
                self.bytes = pool.take(length_of(fragment.bytes));
            }
            self.bytes.extend_from_slice(fragment.bytes);
            while let Some(next) = self.ahead.remove(&(self.bytes.len() as u64)) {
                self.bytes.extend_from_slice(&next);
            }
        }
        self.length == Some(self.bytes.len() as u64)
    }
}

impl Line {
    fn push(&mut self, frame: Leaving) {
        if let Some(batch) = frame.results_of {
            self.drop_results_before(batch);
        }
        let length = frame.len();
        self.unsent += length;
        self.commands += if frame.is_command { length } else { 0 };
        self.repairs += if frame.is_repair { length } else { 0 };
        self.frames.push_back(frame);
    }

    /// Drops the unsent results of earlier batches. A coordinator that gives up a batch begins the
    /// next one at once, so they could pile up faster than the link carries them.
    fn drop_results_before(&mut self, batch: BatchId) {
        let mut has_begun = self.sent > 0;
        self.frames.retain(|frame| {
            // The first frame may be on its way.
            let stays = take(&mut has_begun) || frame.results_of.is_none_or(|it| it >= batch);
            self.unsent -= if stays { 0 } else { frame.len() };
            stays
        });
    }

    /// See [`Lines::send`].
    fn send(
        &mut self,
        to: u32,
        fragment: usize,
        mut headroom: usize,
        sends: &mut Buffers,
    ) -> Vec<Vec<u8>> {
        let mut done = Vec::new();
        let fragment = fragment.max(1);
        if self.unsent > fragment && headroom > fragment {
            // Otherwise the buffer would be copied while it grows.
            sends.buffer(to).reserve(headroom.min(self.unsent) + fragment + BESIDE);
        }
        while let Some(frame) = self.frames.front_mut().filter(|_| headroom > 0) {
            let head = frame.head.get(self.sent..).unwrap_or_default();
            let shared = head.is_empty().then(|| frame.payload.pop_front(fragment));
            let bytes = shared.as_deref().unwrap_or(&head[..head.len().min(fragment)]);
            let from = self.sent as u64;
            let last = head.len() <= fragment && frame.payload.is_empty();
            send(
                sends,
                to,
                &Message::Fragment(Fragment { number: self.number, from, last, bytes }),
            );
            headroom = headroom.saturating_sub(bytes.len());
            self.unsent -= bytes.len();
            self.commands -= if frame.is_command { bytes.len() } else { 0 };
            self.repairs -= if frame.is_repair { bytes.len() } else { 0 };
            self.sent += bytes.len();
            if last {
                done.extend(self.frames.pop_front().map(|frame| frame.head));
                self.number += 1;
                self.sent = 0;
            }
        }
        done
    }

    /// See [`Lines::arrive`].
    fn arrive(
        &mut self,
        fragment: &Fragment<'_>,
        now: Instant,
        pool: &mut BufferPool,
    ) -> Option<Vec<u8>> {
        let arriving = &mut self.arriving;
        let known = arriving.iter().position(|frame| frame.number == fragment.number);
        let at = known.unwrap_or_else(|| {
            while is_crowded(arriving) {
                arriving.pop_front();
            }
            arriving.push_back(Arriving { number: fragment.number, ..Arriving::default() });
            arriving.len() - 1
        });
        let whole = arriving[at].take(fragment, pool);
        arriving[at].heard_at = now;
        if whole { arriving.remove(at).map(|frame| frame.bytes) } else { None }
    }
}

/// Whether the oldest of these frames has to make room for another.
fn is_crowded(arriving: &VecDeque<Arriving>) -> bool {
    let bytes = || arriving.iter().map(Arriving::memory).sum::<usize>();
    arriving.len() >= MAX_ARRIVING || (arriving.len() >= ARRIVING && bytes() > MAX_AHEAD)
}

/// The long messages to and from all nodes.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    by_node: Vec<Line>,
    by_engine: BTreeMap<EngineId, Line>,
    /// The number of frames that wait to be sent, to all nodes together.
    waiting: usize,
    opening: Vec<Opening>,
    /// Memory for frames.
    pub(crate) pool: BufferPool,
    /// Whether a link could have taken more in the last turn.
    pub(crate) has_headroom: bool,
}

impl Lines {
    pub(crate) fn with_pool(pool: BufferPool) -> Self {
        Self { pool, ..Self::default() }
    }

    fn line(&mut self, node: NodeId) -> &mut Line {
        let at = node.0 as usize;
        if at >= self.by_node.len() {
            self.by_node.resize_with(at + 1, Line::default);
        }
        &mut self.by_node[at]
    }

    /// Bytes that wait to be sent to a node in fragments.
    pub(crate) fn unsent(&self, node: NodeId) -> usize {
        self.by_node.get(node.0 as usize).map_or(0, |line| line.unsent)
    }

    /// Unsent bytes to a node, without those of commands of this node.
    pub(crate) fn unsent_replies(&self, node: NodeId) -> usize {
        let line = self.by_node.get(node.0 as usize);
        line.map_or(0, |line| line.unsent - line.commands)
    }

    /// The part of these bytes that belongs to anti-entropy.
    pub(crate) fn unsent_repairs(&self, node: NodeId) -> usize {
        self.by_node.get(node.0 as usize).map_or(0, |line| line.repairs)
    }

    /// For each node, the memory of these frames. A frame is freed only after its last fragment.
    pub(crate) fn replies(&self) -> impl Iterator<Item = usize> {
        self.by_node.iter().map(|line| {
            let is_first = line.frames.front().is_some_and(|frame| !frame.is_command);
            line.unsent - line.commands + if is_first { line.sent } else { 0 }
        })
    }

    /// Each node with the length of the longest reply to a command that waits to be sent to it.
    pub(crate) fn longest_replies(&self) -> impl Iterator<Item = (NodeId, usize)> {
        (0..).map(NodeId).zip(&self.by_node).filter_map(|(node, line)| {
            let replies = line.frames.iter().filter(|frame| is_reply(&frame.head));
            Some((node, replies.map(Leaving::len).max()?))
        })
    }

    /// Whether the reply to a command of a node has yet to send its last fragment.
    pub(crate) fn is_replying(&self, node: NodeId, command: CommandName) -> bool {
        let mut frames = self.by_node.get(node.0 as usize).into_iter().flat_map(|it| &it.frames);
        frames.any(|frame| replied_by(&frame.head) == Some(command))
    }

    /// The memory of all frames for a node.
    pub(crate) fn held(&self, node: NodeId) -> usize {
        self.by_node.get(node.0 as usize).map_or(0, |line| line.unsent + line.sent)
    }

    /// The memory of the frames that are arriving from other nodes.
    pub(crate) fn arriving(&self) -> usize {
        self.by_node.iter().flat_map(|line| &line.arriving).map(Arriving::memory).sum()
    }

    /// The memory of the frames of more than `large` bytes, in both directions. A frame without a
    /// fragment `since` may never end, so it does not count.
    pub(crate) fn large_frames(&self, large: usize, since: Instant) -> usize {
        let sending = self.by_node.iter().filter(|line| line.unsent + line.sent > large);
        let leaving = sending.flat_map(|line| &line.frames);
        let arriving = self.by_node.iter().flat_map(|line| &line.arriving);
        let arriving = arriving.filter(|frame| frame.heard_at >= since).map(Arriving::memory);
        let all = leaving.map(Leaving::len).chain(arriving);
        all.filter(|bytes| *bytes > large).sum()
    }

    /// Whether anything waits to be sent.
    pub(crate) fn is_busy(&self) -> bool {
        self.waiting > 0
    }

    /// When to send more fragments.
    pub(crate) fn wake(&self, now: Instant) -> Option<Instant> {
        if self.has_local() {
            return Some(now);
        }
        self.is_busy().then(|| if self.has_headroom { now } else { now.plus(Span::millis(1)) })
    }

    /// Takes a message to send in fragments.
    pub(crate) fn push(&mut self, to: NodeId, message: &Message<'_>) {
        let frame = Leaving::new(*message, &mut self.pool);
        self.add(to, frame);
    }

    /// The same for a message whose empty last field stands for `payload`.
    pub(crate) fn push_sharing(&mut self, to: NodeId, message: &Message<'_>, payload: Rope) {
        self.add(to, Leaving::sharing(message, payload));
    }

    /// The same for a message that was encoded before.
    pub(crate) fn push_frame(&mut self, to: NodeId, frame: Vec<u8>) {
        self.add(to, Leaving { head: frame, ..Leaving::default() });
    }

    fn add(&mut self, to: NodeId, frame: Leaving) {
        self.waiting -= self.line(to).frames.len();
        self.line(to).push(frame);
        self.waiting += self.line(to).frames.len();
    }

    /// Sends fragments of at most `fragment` bytes to a node, until `headroom` bytes are used up.
    /// Returns the frames that were sent, because it takes long to free a large one.
    pub(crate) fn send(
        &mut self,
        to: NodeId,
        fragment: usize,
        headroom: usize,
        sends: &mut Buffers,
    ) -> Vec<Vec<u8>> {
        let mut done = self.line(to).send(to.0, fragment, headroom, sends);
        self.waiting -= done.len();
        for frame in &mut done {
            self.pool.offer(frame);
        }
        done
    }

    /// Takes a fragment that has arrived. Returns the frame once it is complete.
    pub(crate) fn arrive(
        &mut self,
        from: NodeId,
        fragment: &Fragment<'_>,
        now: Instant,
    ) -> Option<Vec<u8>> {
        let mut pool = take(&mut self.pool);
        let frame = self.line(from).arrive(fragment, now, &mut pool);
        self.pool = pool;
        frame
    }

    /// Another thread begins to decode a reply.
    pub(crate) fn begin_opening(&mut self, from: NodeId, frame: &[u8], now: Instant) -> Opening {
        let command = replied_by(frame);
        let opening = Opening { from, arrived: now, bytes: frame.len(), command };
        self.opening.push(opening);
        opening
    }

    /// Whether another thread is decoding the reply to a command.
    pub(crate) fn is_opening_reply(&self, command: CommandName) -> bool {
        self.opening.iter().any(|it| it.command == Some(command))
    }

    /// The length of each such reply.
    pub(crate) fn opening(&self) -> impl Iterator<Item = usize> {
        self.opening.iter().map(|it| it.bytes)
    }

    /// That thread is done.
    pub(crate) fn end_opening(&mut self, opening: Opening) {
        if let Some(at) = self.opening.iter().position(|it| *it == opening) {
            self.opening.remove(at);
        }
    }

    /// Whether a reply of a node has arrived by a deadline, and is still being decoded.
    pub(crate) fn is_opening(&self, node: NodeId, deadline: Instant) -> bool {
        self.opening.iter().any(|it| it.from == node && it.arrived <= deadline)
    }

    /// A node begins a frame with this fragment. If that has more than `max` bytes, forgets earlier
    /// frames of that size: there is no room for two. A short frame may just have overtaken them.
    pub(crate) fn make_room(&mut self, from: NodeId, first: &Fragment<'_>, max: usize) {
        if length_of(first.bytes) > max {
            self.line(from).arriving.retain(|it| it.number >= first.number || it.memory() <= max);
        }
    }

    /// Forgets the frames of more than `max` bytes for which a live node has sent no fragment
    /// `since`. It has given them up, or a fragment is lost.
    pub(crate) fn drop_abandoned(&mut self, from: NodeId, since: Instant, max: usize) {
        if let Some(line) = self.by_node.get_mut(from.0 as usize) {
            line.arriving.retain(|it| it.heard_at >= since || it.memory() <= max);
        }
    }

    /// Forgets all frames to and from a node, because their connection is gone.
    pub(crate) fn reset(&mut self, node: NodeId) {
        self.drop_leaving(node);
        self.drop_arriving(node);
    }

    /// Forgets the frames to a node.
    pub(crate) fn drop_leaving(&mut self, node: NodeId) {
        let Line { frames, number, arriving, .. } = take(self.line(node));
        self.waiting -= frames.len();
        *self.line(node) = Line { number: number + 1, arriving, ..Line::default() };
    }

    /// Forgets the frames from a node. A new relay is no reason: the node may not notice it, and
    /// would not send them again.
    pub(crate) fn drop_arriving(&mut self, node: NodeId) {
        self.line(node).arriving.clear();
    }
}

/// The engines of this node, this one too.
impl Lines {
    #[inline]
    pub(crate) fn has_local(&self) -> bool {
        !self.by_engine.is_empty() && self.by_engine.values().any(|line| line.unsent > 0)
    }

    pub(crate) fn push_local(&mut self, to: EngineId, message: &Message<'_>) {
        self.by_engine.entry(to).or_default().push(Leaving::new(*message, &mut self.pool));
    }

    /// Sends about `bytes` to each engine.
    pub(crate) fn send_local(&mut self, bytes: usize, handoffs: &mut Buffers) {
        for (to, line) in &mut self.by_engine {
            line.send(to.0.into(), bytes / 4, bytes, handoffs);
        }
    }

    pub(crate) fn arrive_local(
        &mut self,
        from: EngineId,
        fragment: &Fragment<'_>,
    ) -> Option<Vec<u8>> {
        self.by_engine.entry(from).or_default().arrive(fragment, Instant(0), &mut self.pool)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_frames_arrive_although_their_fragments_are_mixed() {
        let node = NodeId(1);
        let mut lines = Lines::default();
        let mut frame = Vec::new();
        put(&mut frame, &Message::Leading(&[0; 24]));
        let frames = MAX_ARRIVING as u64 + 1;
        for number in 0..frames {
            let first = Fragment { number, from: 0, last: false, bytes: &frame[..20] };
            assert_eq!(lines.arrive(node, &first, Instant(0)), None);
        }
        for number in (0..frames).rev() {
            let rest = Fragment { number, from: 20, last: true, bytes: &frame[20..] };
            let whole = lines.arrive(node, &rest, Instant(0));
            assert_eq!(whole.as_ref(), (number > 0).then_some(&frame), "the first made room");
        }
    }

    #[test]
    fn only_a_long_frame_takes_the_headroom_of_another() {
        let frame_of = |bytes: &[u8]| {
            let mut frame = Vec::new();
            put(&mut frame, &Message::Leading(bytes));
            frame
        };
        let node = NodeId(1);
        let long = frame_of(&[0; 240]);
        let short = frame_of(&[0; 24]);
        for (next, survives) in [(&short, true), (&long, false)] {
            let mut lines = Lines::default();
            let first = Fragment { number: 0, from: 0, last: false, bytes: &long[..20] };
            assert_eq!(lines.arrive(node, &first, Instant(0)), None);
            lines.make_room(node, &Fragment { number: 1, bytes: &next[..20], ..first }, 100);
            let rest = Fragment { number: 0, from: 20, last: true, bytes: &long[20..] };
            assert_eq!(lines.arrive(node, &rest, Instant(0)).is_some(), survives);
        }
    }

    #[test]
    fn results_replace_those_of_earlier_batches_that_have_not_begun() {
        let node = NodeId(1);
        let mut lines = Lines::default();
        let mut sends = Buffers::default();
        let results = |count| Leaving {
            head: alloc::vec![0; 100],
            results_of: Some(BatchId { count, ..BatchId::default() }),
            ..Leaving::default()
        };
        lines.add(node, results(1));
        lines.send(node, 10, 10, &mut sends);
        lines.push_frame(node, alloc::vec![0; 7]);
        for count in [1, 2, 3, 3] {
            lines.add(node, results(count));
        }
        assert_eq!(lines.unsent(node), 90 + 7 + 2 * 100);
        assert_eq!(lines.send(node, 10, usize::MAX, &mut sends).len(), 4);
        assert!(!lines.is_busy());
    }

    #[test]
    fn an_arriving_frame_outlasts_the_leaving_ones() {
        let mut lines = Lines::default();
        let node = NodeId(1);
        let mut frame = Vec::new();
        put(&mut frame, &Message::Leading(&[0; 24]));
        lines.push_frame(node, frame.clone());
        let first = Fragment { number: 0, from: 0, last: false, bytes: &frame[..20] };
        assert_eq!(lines.arrive(node, &first, Instant(0)), None);
        lines.drop_leaving(node);
        assert!(!lines.is_busy());
        let rest = Fragment { number: 0, from: 20, last: true, bytes: &frame[20..] };
        assert_eq!(lines.arrive(node, &rest, Instant(0)).as_ref(), Some(&frame));
    }
}
