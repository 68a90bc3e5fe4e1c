//! Collects the replies to the parts of a command that was split over partitions.

use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

use crate::command::{Merge, merge};
use crate::resp::{Proto, Reply, Value, decode};
use crate::session::retries::LOST;

/// Begins the error of a command that has failed in some partitions. Their error follows.
pub(crate) const PARTIAL: &[u8] = b"PARTIAL Some keys were reached and some were not: ";

/// The replies to the parts of one command.
#[derive(Debug)]
pub(crate) struct Gather {
    merge: Merge,
    proto: Proto,
    /// The replies so far, back to back, and the range of each part.
    bytes: Vec<u8>,
    parts: Vec<Range<usize>>,
    /// For each key of the command, its part.
    order: Vec<u16>,
    missing: usize,
    /// For each key of a read, the place in `order` of the first key of that name. Empty if all
    /// keys differ.
    repeats: Vec<u32>,
    /// The bound of the reply, and whether the parts have outgrown it.
    max: usize,
    outgrown: bool,
    /// Whether the replies only follow one another, errors included.
    is_apart: bool,
    /// Whether the engine takes the merged answer.
    pub(super) is_caught: bool,
}

impl Gather {
    pub(crate) fn new(merge: Merge, proto: Proto, parts: usize, order: Vec<u16>) -> Self {
        let missing = parts;
        let parts = vec![0..0; parts];
        let bytes = Vec::new();
        let repeats = Vec::new();
        let max = usize::MAX;
        Self {
            merge,
            proto,
            bytes,
            parts,
            order,
            missing,
            repeats,
            max,
            outgrown: false,
            is_apart: false,
            is_caught: false,
        }
    }

    /// Bounds the reply to a read. The partitions get each key once, and `repeats` has for each
    /// key of the command its number among those.
    pub(crate) fn bound(&mut self, max: usize, repeats: Vec<u32>) {
        self.max = max;
        self.repeats = repeats;
    }

    /// Leaves the replies unmerged, for the engine. Together they have at most `max` bytes.
    pub(crate) fn keep_apart(&mut self, max: usize) {
        assert!(self.is_caught, "a client gets one answer to a command");
        self.max = max;
        self.is_apart = true;
    }

    fn unmarked(&self, part: u16) -> u16 {
        if self.is_apart { part & !super::REREAD } else { part }
    }

    /// Divides a part that has no reply yet. `shares` has a number from 0 on for each of its keys.
    /// Returns the part of each share.
    pub(crate) fn divide(&mut self, part: u16, shares: &[u16]) -> Vec<u16> {
        let part = self.unmarked(part);
        assert_eq!(self.parts[usize::from(part)], 0..0, "an answered part is not asked again");
        let first_new = self.parts.len();
        let added = shares.iter().copied().max().unwrap_or(0);
        let new = (0..added).map(|at| first_new as u16 + at);
        let parts: Vec<u16> = core::iter::once(part).chain(new).collect();
        self.parts.resize(first_new + usize::from(added), 0..0);
        self.missing += usize::from(added);
        for (key, share) in self.order.iter_mut().filter(|it| **it == part).zip(shares) {
            *key = parts[usize::from(*share)];
        }
        parts
    }

    /// Takes the reply to a part. Returns its length.
    pub(crate) fn add(&mut self, number: u16, write: impl FnOnce(&mut Vec<u8>)) -> usize {
        let number = self.unmarked(number);
        let part = &mut self.parts[usize::from(number)];
        assert_eq!(*part, 0..0, "a part is answered once");
        let start = self.bytes.len();
        write(&mut self.bytes);
        self.outgrown |= self.bytes.len() > self.max;
        if self.outgrown {
            // The reply is an error, and the missing parts may wait for this memory.
            self.bytes = Vec::new();
        }
        *part = start..start.max(self.bytes.len());
        self.missing -= 1;
        part.len()
    }

    /// Bytes of all replies.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn complete(&self) -> bool {
        self.missing == 0
    }

    /// Whether a partition has refused a subscription.
    pub(crate) fn lacks_leader(&self) -> bool {
        let failed = |part: &Range<usize>| self.bytes.get(part.start) == Some(&b'-');
        self.merge == Merge::First && self.parts.iter().any(failed)
    }

    /// Writes the merged answer. Repeated keys may add `spare` bytes to it.
    pub(crate) fn merge(&self, spare: usize, out: &mut Vec<u8>) {
        if !self.outgrown && self.repeats.is_empty() {
            return self.merge_parts(out);
        }
        Reply::new(out, self.proto).within(self.max).bounded(|reply| {
            if self.outgrown {
                reply.takes(usize::MAX);
            } else {
                self.repeat(spare, reply);
            }
        });
    }

    /// Writes the value of each key as often as the command names the key.
    fn repeat(&self, spare: usize, reply: &mut Reply<'_>) {
        let mut merged = Vec::new();
        self.merge_parts(&mut merged);
        let Ok(Some((Value::Array(mut items), _))) = decode(&merged) else {
            return reply.raw(&merged);
        };
        let values: Vec<&[u8]> = core::iter::from_fn(|| items.next_encoded()).collect();
        // No partition has held these bytes back, and one turn may complete many such replies.
        let bytes: usize = self.repeats.iter().map(|first| values[*first as usize].len()).sum();
        if bytes <= self.max && bytes.saturating_sub(merged.len()) > spare {
            return reply.error(super::NO_HEADROOM);
        }
        reply.array(self.repeats.len());
        self.repeats.iter().for_each(|first| reply.raw(values[*first as usize]));
    }

    fn merge_parts(&self, out: &mut Vec<u8>) {
        let parts: Vec<&[u8]> = self.parts.iter().map(|part| &self.bytes[part.clone()]).collect();
        if self.is_apart {
            return out.extend_from_slice(&parts.concat());
        }
        if parts.contains(&LOST) {
            return out.extend_from_slice(LOST);
        }
        // The error of one part may claim that nothing was done, which is wrong for the others.
        let failed = parts.iter().find(|part| part.first() == Some(&b'-'));
        if self.merge == Merge::First {
            out.extend_from_slice(failed.unwrap_or(&parts[0]));
            return;
        }
        if let Some(failed) = failed.filter(|_| self.merge != Merge::AnyOk)
            && parts.iter().any(|part| part.first() != Some(&b'-'))
        {
            let text = failed[1..].trim_ascii_end();
            let parts: [&[u8]; 2] = [PARTIAL, text];
            Reply::new(out, self.proto).error_bytes(&parts);
            return;
        }
        let order = self.order.iter().map(|part| usize::from(*part));
        merge(self.merge, &parts, order, &mut Reply::new(out, self.proto))
            .expect("partitions answer what the command table says");
    }
}
