//! The replies to forwarded writes, so that a repeated write is applied once. They are replicated
//! state, and part of snapshots. A replica that is short of memory keeps `UNKNOWN` in place of
//! large replies, which changes no decision.
//!
//! These are the client sessions of Ongaro's thesis (section 6.3), with a boot of a node as the
//! client. The node numbers its writes, and each write says up to which number they are *settled*:
//! the node will not send those again. Every replica judges the same writes in the order of the
//! log, so all reach the same [`Verdict`].

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_bytes, put_u32, put_u64};
use crate::entry::Forwarded;
use crate::ids::{Boot, NodeId};
use crate::message::Sequence;
use crate::session::LOST;
use crate::store::Version;

/// Answers up to this size are always kept.
pub(crate) const LARGE_REPLY: usize = 1 << 10;

/// The replies of one partition, by forwarding node.
#[derive(Debug, Default)]
pub(crate) struct Replies {
    streams: BTreeMap<NodeId, Stream>,
}

/// The writes that one boot of a node has forwarded.
#[derive(Debug, Default)]
struct Stream {
    boot: Boot,
    /// The last write applied. Writes are applied in order.
    last: u64,
    /// Lengths of the replies that are not settled yet, oldest first. The newest one is for `last`.
    lengths: VecDeque<u32>,
    bytes: VecDeque<u8>,
    /// The versions of the newest of those writes. No snapshot has them.
    versions: VecDeque<Version>,
}

/// The decision on a forwarded write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Apply it, then [`Replies::record`] the reply.
    Fresh,
    /// The write was applied before. [`Replies::reply`] may still have the reply.
    Repeated,
    /// An earlier write is missing, so this one is not applied.
    Refused,
    /// The given later boot of the sender has written before, so the write is not applied.
    Outlived(Boot),
}

impl Replies {
    /// Decides on a write, in the order of the log. Forgets the replies that its sender has
    /// settled.
    pub(crate) fn judge(&mut self, node: NodeId, sequence: Sequence) -> Verdict {
        let stream = self.streams.entry(node).or_default();
        // Only the latest boot is remembered, so a write of an earlier one might be a repetition.
        if sequence.boot < stream.boot {
            return Verdict::Outlived(stream.boot);
        }
        // A restarted node counts from the beginning, and has no client that waits for old replies.
        if sequence.boot > stream.boot {
            *stream = Stream { boot: sequence.boot, ..Stream::default() };
        }
        stream.settle(sequence.settled);
        // Writes are applied in order, so one number stands for all earlier ones.
        if sequence.number <= stream.last {
            return Verdict::Repeated;
        }
        // A write must not pass an earlier one that its sender may still repeat. That one would
        // then count as applied.
        let expected = stream.last.max(sequence.settled) + 1;
        if sequence.number > expected {
            return Verdict::Refused;
        }
        Verdict::Fresh
    }

    /// Whether the write with this number, or a later one of that node, is applied.
    pub(super) fn has_passed(&self, node: NodeId, boot: Boot, number: u64) -> bool {
        self.streams.get(&node).is_some_and(|it| (it.boot, it.last) >= (boot, number))
    }

    /// Stores the reply to a fresh write.
    pub(crate) fn record(
        &mut self,
        node: NodeId,
        sequence: Sequence,
        reply: &[u8],
        version: Version,
    ) {
        let stream = self.streams.get_mut(&node).expect("it was judged before");
        if sequence.number > stream.last + 1 {
            // The writes between were settled elsewhere and never applied here.
            assert!(sequence.settled + 1 >= sequence.number, "writes are applied in order");
            stream.lengths.clear();
            stream.bytes.clear();
            stream.versions.clear();
        }
        stream.last = sequence.number;
        stream.lengths.push_back(reply.len() as u32);
        stream.bytes.extend(reply);
        stream.versions.push_back(version);
    }

    /// The reply to a write that was applied before, if it is not settled.
    pub(crate) fn reply(&self, node: NodeId, sequence: Sequence) -> Option<Vec<u8>> {
        let stream = self.streams.get(&node).filter(|stream| stream.boot == sequence.boot)?;
        let at = sequence.number.checked_sub(stream.first_kept())? as usize;
        let length = *stream.lengths.get(at)? as usize;
        let start: usize = stream.lengths.iter().take(at).map(|length| *length as usize).sum();
        Some(stream.bytes.range(start..start + length).copied().collect())
    }

    /// Whether a write may have been applied: it was, or a later one of its node.
    pub(crate) fn has_applied(&self, Forwarded { node, sequence, .. }: Forwarded) -> bool {
        let stream = self.streams.get(&node);
        stream.is_some_and(|it| (it.boot, it.last) >= (sequence.boot, sequence.number))
    }

    /// The version of an applied write; 0 if that is not known.
    pub(crate) fn version_of(&self, Forwarded { node, sequence, .. }: Forwarded) -> Version {
        let stream = self.streams.get(&node).filter(|stream| stream.boot == sequence.boot);
        let newer = |it: &Stream| it.last.checked_sub(sequence.number);
        let version = stream.and_then(|it| it.versions.iter().nth_back(newer(it)? as usize));
        version.copied().unwrap_or_default()
    }

    /// A copy that gives the same verdicts.
    pub(crate) fn without_replies(&self) -> Self {
        let numbers = |&Stream { boot, last, .. }| Stream { boot, last, ..Stream::default() };
        Self {
            streams: self.streams.iter().map(|(node, stream)| (*node, numbers(stream))).collect(),
        }
    }

    /// The length of all replies that are kept.
    pub(crate) fn bytes(&self) -> usize {
        self.streams.values().map(|stream| stream.bytes.len()).sum()
    }

    /// Frees unused memory. Beyond `max` bytes, gives up large replies, the oldest first, until
    /// half as many are left.
    pub(crate) fn shed(&mut self, max: usize) {
        let mut excess = if self.bytes() > max { self.bytes() - max / 2 } else { 0 };
        for stream in self.streams.values_mut() {
            if excess > 0 && stream.has_large_reply() {
                excess = stream.give_up_large_replies(excess);
            }
            stream.bytes.shrink_to(2 * stream.bytes.len() + 4 * LARGE_REPLY);
        }
    }

    /// Encodes the replies for the header of a snapshot.
    pub(crate) fn put(&self, buffer: &mut Vec<u8>) {
        put_u32(buffer, self.streams.len() as u32);
        for (node, stream) in &self.streams {
            put_u32(buffer, node.0);
            put_u64(buffer, stream.boot.0);
            put_u64(buffer, stream.last);
            put_u32(buffer, stream.lengths.len() as u32);
            for length in &stream.lengths {
                put_u32(buffer, *length);
            }
            let bytes: Vec<u8> = stream.bytes.iter().copied().collect();
            put_bytes(buffer, &bytes);
        }
    }

    /// Decodes what [`Self::put`] has written.
    pub(crate) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut streams = BTreeMap::new();
        for _ in 0..reader.u32()? {
            let node = NodeId(reader.u32()?);
            let boot = Boot(reader.u64()?);
            let last = reader.u64()?;
            let count = reader.u32()?;
            let lengths: VecDeque<u32> =
                (0..count).map(|_| reader.u32()).collect::<Result<_, _>>()?;
            let bytes: VecDeque<u8> = reader.bytes()?.iter().copied().collect();
            let total: u64 = lengths.iter().map(|length| u64::from(*length)).sum();
            if total != bytes.len() as u64 || u64::from(count) > last {
                return Err(Malformed);
            }
            streams.insert(node, Stream { boot, last, lengths, bytes, versions: VecDeque::new() });
        }
        Ok(Self { streams })
    }
}

impl Stream {
    /// The number of the write with the oldest answer that is kept.
    #[inline]
    fn first_kept(&self) -> u64 {
        self.last + 1 - self.lengths.len() as u64
    }

    /// Forgets the replies up to this number, for which the sender will not ask again.
    fn settle(&mut self, settled: u64) {
        while self.first_kept() <= settled {
            let Some(length) = self.lengths.pop_front() else {
                return;
            };
            self.bytes.drain(..length as usize);
            if self.versions.len() > self.lengths.len() {
                self.versions.pop_front();
            }
        }
    }

    fn has_large_reply(&self) -> bool {
        self.lengths.iter().any(|length| *length as usize > LARGE_REPLY)
    }

    /// Replaces large replies by an error, the oldest first, until `excess` bytes are gone. Returns
    /// the rest of the excess.
    fn give_up_large_replies(&mut self, mut excess: usize) -> usize {
        let old = Vec::from(core::mem::take(&mut self.bytes));
        let mut rest = &old[..];
        for length in &mut self.lengths {
            let reply = rest.split_off(..*length as usize).expect("the lengths add up");
            if excess > 0 && reply.len() > LARGE_REPLY {
                excess = excess.saturating_sub(reply.len());
                *length = LOST.len() as u32;
                self.bytes.extend(LOST);
            } else {
                self.bytes.extend(reply);
            }
        }
        excess
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);

    fn sequence(boot: u64, number: u64, settled: u64) -> Sequence {
        Sequence { boot: Boot(boot), number, settled }
    }

    #[test]
    fn a_write_is_applied_once_and_in_order() {
        let mut replies = Replies::default();
        for number in 1..=3 {
            let write = sequence(1, number, 0);
            assert_eq!(replies.judge(NODE, write), Verdict::Fresh);
            replies.record(NODE, write, &[number as u8; 3], Version(10 * number));
        }
        let write = Forwarded { node: NODE, sequence: sequence(1, 2, 0), proto: <_>::default() };
        assert_eq!(replies.version_of(write), Version(20));
        assert_eq!(replies.judge(NODE, sequence(1, 2, 0)), Verdict::Repeated);
        assert_eq!(replies.reply(NODE, sequence(1, 2, 0)), Some([2; 3].to_vec()));
        assert_eq!(replies.judge(NODE, sequence(1, 5, 0)), Verdict::Refused, "4 is missing");
        assert_eq!(replies.judge(NODE, sequence(1, 6, 5)), Verdict::Fresh, "5 is settled");
        replies.record(NODE, sequence(1, 6, 5), b"six", Version(60));
        assert_eq!(replies.reply(NODE, sequence(1, 2, 0)), None, "2 is settled");
        assert_eq!(replies.version_of(write), Version(0));
        assert_eq!(replies.reply(NODE, sequence(1, 6, 0)), Some(b"six".to_vec()));
        assert_eq!(replies.judge(NODE, sequence(2, 1, 0)), Verdict::Fresh, "a new life");
        assert_eq!(replies.judge(NODE, sequence(1, 7, 6)), Verdict::Outlived(Boot(2)));
    }

    #[test]
    fn answers_come_back_as_they_were() {
        let mut replies = Replies::default();
        for number in 1..=9 {
            let write = sequence(4, number, number / 2);
            assert_eq!(replies.judge(NODE, write), Verdict::Fresh);
            replies.record(NODE, write, b"+OK\r\n", Version(number));
        }
        assert_eq!(replies.streams[&NODE].versions, [5, 6, 7, 8, 9].map(Version), "4 is settled");
        let mut buffer = Vec::new();
        replies.put(&mut buffer);
        let again = Replies::take(&mut Reader::new(&buffer)).expect("it was just written");
        let mut second = Vec::new();
        again.put(&mut second);
        assert_eq!(buffer, second);
        for cut in 0..buffer.len() {
            assert!(Replies::take(&mut Reader::new(&buffer[..cut])).is_err());
        }
    }
}
