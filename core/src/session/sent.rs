//! The bytes of a client's open commands, for the slow log.
//!
//! Only its reply shows that a command was slow. Copying the arguments of each command would cost
//! too much. So the driver hands over all commands of a read at once, and only a slow one is parsed
//! again.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::command::Counting;
use crate::command::connection::put_shortened;
use crate::ids::ClientId;
use crate::resp::{Args, ArgsBuffer, Parsed, Proto, Reply, parse};
use crate::session::{Client, NAME_BYTES, Sessions};

/// Commands that are larger on average are shortened at once, instead of copied.
const COPIED_BYTES: usize = 2 << 10;
/// The usual length of such a command afterwards.
const SHORT_BYTES: usize = 256;
/// A larger batch is freed soon after its replies. A smaller one stays until the next comes.
const IDLE_BYTES: usize = 1 << 10;

/// The requests of one client. They are numbered from 1.
#[derive(Debug, Default)]
pub(super) struct Sent {
    count: u64,
    /// The bytes of all of them.
    total: u64,
    /// The part of their traffic that is no longer recent.
    aged: usize,
    /// The number of those that the driver has handed over.
    handed_over: u64,
    batches: VecDeque<Batch>,
    /// The bytes of these batches.
    pub(super) bytes: usize,
    /// Whether one of them was slow in this turn, and is not in the slow log yet.
    pub(super) has_slow: bool,
}

#[derive(Debug)]
struct Batch {
    /// The numbers of its first and its last request.
    first: u64,
    last: u64,
    bytes: Box<[u8]>,
    is_shortened: bool,
    /// The request that was looked up last, and its place. The next one is likely to follow it.
    cursor: (u64, usize),
}

impl Sent {
    /// Counts a request. Returns its number.
    #[inline]
    pub(super) fn next_number(&mut self) -> u64 {
        self.count += 1;
        self.count
    }
}

impl Sessions {
    /// Takes the bytes of a client's requests since the last call.
    #[inline]
    pub(crate) fn note_sent(&mut self, id: ClientId, bytes: &[u8]) {
        let is_logging = self.tally.is_logging();
        let Some(client) = self.client_mut(id) else { return };
        let sent = &mut client.sent;
        sent.total += bytes.len() as u64;
        let first = core::mem::replace(&mut sent.handed_over, sent.count) + 1;
        let last = sent.count;
        if first > last || !is_logging || client.slots.is_empty() && !sent.has_slow {
            return;
        }
        client.drop_replied();
        let count = (last + 1 - first) as usize;
        let is_shortened = bytes.len() > COPIED_BYTES * count;
        let bytes: Box<[u8]> =
            if is_shortened { shortened(bytes, count).into() } else { bytes.into() };
        client.sent.bytes += bytes.len();
        let is_large = bytes.len() > IDLE_BYTES;
        client.sent.batches.push_back(Batch {
            first,
            last,
            bytes,
            is_shortened,
            cursor: (first, 0),
        });
        if is_large || client.sent.batches.len() > 1 {
            self.keepers.insert(id);
        }
    }

    /// Frees the batches that idle clients would keep for ever.
    pub(crate) fn free_sent(&mut self) {
        let clients = &mut self.clients;
        self.keepers.retain(|id| {
            let Some(client) = &mut clients[id.0 as usize] else { return false };
            client.drop_replied();
            !client.sent.batches.is_empty()
        });
    }
}

impl Client {
    /// The bytes that all its requests would take if the engine kept them; 0 once it is closed.
    pub(crate) fn traffic(&self) -> usize {
        let bytes = self.sent.total + self.sent.count * NAME_BYTES as u64;
        if self.killed { 0 } else { usize::try_from(bytes).unwrap_or(usize::MAX) }
    }

    /// The same for its recent requests.
    pub(crate) fn recent_traffic(&self) -> usize {
        self.traffic().saturating_sub(self.sent.aged)
    }

    /// Halves its recent traffic.
    pub(crate) fn age_traffic(&mut self) {
        self.sent.aged += self.recent_traffic() / 2;
    }

    /// The encoded arguments of a request for the slow log, if the driver has handed it over.
    pub(crate) fn shown_request(&mut self, number: u64) -> Option<Vec<u8>> {
        let batches = &mut self.sent.batches;
        let at = batches.partition_point(|batch| batch.last < number);
        let batch = batches.get_mut(at).filter(|batch| batch.first <= number)?;
        if batch.cursor.0 > number {
            batch.cursor = (batch.first, 0);
        }
        let mut buffer = ArgsBuffer::default();
        loop {
            let (next, start) = batch.cursor;
            let (args, used) = next_command(&batch.bytes[start..], &mut buffer)?;
            if next == number && batch.is_shortened {
                return Some(batch.bytes[start..start + used].to_vec());
            } else if next == number {
                let mut words = Vec::new();
                put_shortened(&args, &mut Reply::new(&mut words, Proto::Resp2));
                return Some(words);
            }
            batch.cursor = (next + 1, start + used);
        }
    }

    /// Its slow commands of this turn are in the log.
    pub(crate) fn end_slow(&mut self) {
        self.sent.has_slow = false;
        self.drop_replied();
    }

    #[inline]
    fn drop_replied(&mut self) {
        let oldest = self.slots.front().map_or(u64::MAX, |slot| slot.request);
        let Sent { batches, has_slow, bytes, .. } = &mut self.sent;
        while let Some(batch) = batches.pop_front_if(|batch| !*has_slow && batch.last < oldest) {
            *bytes -= batch.bytes.len();
        }
    }
}

/// The first command in some bytes without its prefix, and its end. Empty lines are no commands.
fn next_command<'a>(bytes: &'a [u8], buffer: &'a mut ArgsBuffer) -> Option<(Args<'a>, usize)> {
    let mut start = 0;
    loop {
        let Ok(Parsed::Command { used }) = parse(&bytes[start..], buffer, usize::MAX) else {
            return None;
        };
        if !buffer.args(&bytes[start..]).is_empty() {
            let args = buffer.args(&bytes[start..]);
            return Some((Counting::split(&args).map_or(args, |(_, bare)| bare), start + used));
        }
        start += used;
    }
}

/// Some commands as the slow log shows them.
#[cold]
fn shortened(mut bytes: &[u8], count: usize) -> Vec<u8> {
    let mut buffer = ArgsBuffer::default();
    let mut short = Vec::with_capacity(count * SHORT_BYTES);
    while let Some((args, used)) = next_command(bytes, &mut buffer) {
        put_shortened(&args, &mut Reply::new(&mut short, Proto::Resp2));
        bytes = &bytes[used..];
    }
    short
}
