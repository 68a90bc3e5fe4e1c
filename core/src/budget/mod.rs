//! The memory of a node, split into a share for each holder.
//!
//! The driver derives a [`Budget`] from the memory of its process, and gives each engine its part
//! in [`EngineConfig::budget`](crate::config::EngineConfig::budget). Each holder counts its own
//! bytes, keeps them within its share, and notes the sum in the [`Accounts`].
//!
//! **Invariant: the shares add up to less than the process may use, and no holder exceeds its share
//! by more than one item of bounded size.** Large items take turns on one allowance of the node, so
//! their number does not grow with that of engines and partitions.

mod accounts;
pub(crate) mod allowance;
mod heap;
pub(crate) mod permits;
mod report;

pub use accounts::{Accounts, Held};
pub use heap::Heap;
pub use report::Report;

/// Memory that a node needs without keys and clients: its code, the stacks of its threads, and the
/// pages that the allocator maps for each thread and size class.
const BASE_BYTES: usize = 64 << 20;
/// The half of the memory that keys do not get is split into this many parts. Those without a
/// holder take the items beyond the shares, and the gaps of the allocator.
const PARTS: usize = 32;
/// The process has memory for at least half this many results, because each is copied on its way.
const RESULTS: usize = 24;
/// An item is large if it has more than this part of the allowance. The shares take smaller ones.
const LARGE_PART: usize = 4;
/// A spare buffer has at most this part of its engine's share of links.
const SPARE_PART: usize = 8;

/// Something whose memory grows with clients, data, partitions or time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    /// Keys and their tables. The share is the default of `maxmemory`: see [`crate::headroom`].
    Keys,
    /// The driver's buffers for requests that no engine has taken yet.
    Input,
    /// The driver's buffers for replies that clients have not read yet.
    Output,
    /// The driver's buffers for replies that it translates into another protocol.
    Responses,
    /// The driver's buffers for messages to and from other nodes.
    Links,
    /// Commands that an engine has taken, until they are answered. Includes transactions.
    Commands,
    /// Replies that an engine has not handed to its driver yet.
    Replies,
    /// What clients keep between commands: subscriptions, and watched or tracked keys.
    Sessions,
    /// Log entries in memory, and on their way to the disk.
    Log,
    /// Snapshots, backups and transfers between replicas, with the old values that they keep.
    Snapshots,
    /// Compiled scripts, and the heap of a running one.
    Scripts,
}

/// Each holder with its name and its parts of [`PARTS`], in the order of the variants.
const TABLE: [(Holder, &str, usize); 11] = [
    (Holder::Keys, "keys", PARTS),
    (Holder::Input, "input", 3),
    (Holder::Output, "output", 4),
    (Holder::Responses, "responses", 2),
    (Holder::Links, "links", 2),
    (Holder::Commands, "commands", 2),
    (Holder::Replies, "replies", 3),
    (Holder::Sessions, "sessions", 2),
    (Holder::Log, "log", 4),
    (Holder::Snapshots, "snapshots", 4),
    (Holder::Scripts, "scripts", 1),
];
const HOLDERS: usize = TABLE.len();

impl Holder {
    /// All holders.
    pub fn all() -> impl Iterator<Item = Self> {
        TABLE.into_iter().map(|(holder, ..)| holder)
    }

    /// Its name in INFO and in metrics.
    pub fn name(self) -> &'static str {
        TABLE[self as usize].1
    }
}

/// The share of each holder, in bytes. The default has no limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Budget {
    process: Option<usize>,
    shares: [usize; HOLDERS],
}

impl Default for Budget {
    fn default() -> Self {
        Self { process: None, shares: [usize::MAX; HOLDERS] }
    }
}

impl Budget {
    /// The budget of a node whose process may use `bytes`.
    pub fn of_process(bytes: u64) -> Self {
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        let half = (bytes.saturating_sub(BASE_BYTES) / 2).max(bytes / 8);
        Self { process: Some(bytes), shares: TABLE.map(|(.., parts)| half / PARTS * parts) }
    }

    /// The memory of a process whose share for keys is at least `keys` bytes.
    pub fn process_for_keys(keys: usize) -> usize {
        keys.saturating_add(PARTS).saturating_mul(2).saturating_add(BASE_BYTES)
    }

    /// The part of one of `engines` engines. The share of keys stays that of the node, because
    /// engines count their keys together.
    #[must_use]
    pub fn of_engine(self, engines: usize) -> Self {
        let part = |share| if share == usize::MAX { share } else { share / engines.max(1) };
        let split = Self { shares: self.shares.map(part), ..self };
        split.with_share(Holder::Keys, self.share(Holder::Keys))
    }

    /// The same budget with another share for one holder.
    #[must_use]
    pub fn with_share(mut self, holder: Holder, bytes: usize) -> Self {
        self.shares[holder as usize] = bytes;
        self
    }

    /// The share of a holder; `usize::MAX` if it has no limit.
    #[inline]
    pub fn share(&self, holder: Holder) -> usize {
        self.shares[holder as usize]
    }

    /// The memory of the whole process, if it has a limit.
    pub fn process(&self) -> Option<usize> {
        self.process
    }

    /// The bytes of the large items that may move at once at a node with this budget for each of
    /// its `engines`. They are as many as its links may hold.
    #[inline]
    pub(crate) fn allowance(&self, engines: u8) -> usize {
        self.share(Holder::Links).saturating_mul(engines.into())
    }

    /// An item of more bytes needs a permit there.
    #[inline]
    pub(crate) fn large_item(&self, engines: u8) -> usize {
        self.allowance(engines) / LARGE_PART
    }

    /// The largest empty buffer that an engine with this budget keeps for reuse. No holder counts
    /// such buffers, so their sum must not grow with the number of engines.
    #[inline]
    pub fn spare_buffer(&self) -> usize {
        self.share(Holder::Links) / SPARE_PART
    }

    /// The memory that a process can use beside these keys, before its heap is critical. More keys
    /// than their share count as that share, because an operator who raises `maxmemory` still
    /// expects commands to work.
    pub(crate) fn beside_keys(&self, keys: usize) -> usize {
        let Some(process) = self.process else { return usize::MAX };
        let critical = Heap::new(process, 0, Held::default()).reserve() / 2;
        let taken = BASE_BYTES + critical + keys.min(self.share(Holder::Keys));
        process.saturating_sub(taken).max(process / 4)
    }

    /// The largest request or result that the process has room for, if it has a limit.
    pub fn largest_item(&self) -> Option<usize> {
        self.process.map(|bytes| (bytes / RESULTS).next_power_of_two())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_follows_the_variants() {
        assert!(Holder::all().enumerate().all(|(place, holder)| holder as usize == place));
    }

    #[test]
    fn keys_get_half_of_the_memory_beside_the_base() {
        let keys = |mb: u64| Budget::of_process(mb << 20).of_engine(4).share(Holder::Keys) >> 20;
        assert_eq!([64, 300, 8_256].map(keys), [8, 118, 4_096]);
    }

    #[test]
    fn more_engines_keep_smaller_spare_buffers() {
        let spare = |engines| Budget::of_process(256 << 20).of_engine(engines).spare_buffer() >> 10;
        assert_eq!([1, 4].map(spare), [768, 192]);
    }

    #[test]
    fn the_shares_leave_room_for_the_base() {
        for bytes in [100, 200, 256, 1 << 20].map(|mb: usize| mb << 20) {
            let budget = Budget::of_process(bytes as u64);
            let shares: usize = Holder::all().map(|holder| budget.share(holder)).sum();
            assert!(BASE_BYTES + shares < bytes, "{budget:?}");
        }
    }
}
