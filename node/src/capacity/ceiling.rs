//! Lowers the memory limit of a cache whose keys do not fit into its process, even defragmented.
//! The leaders then evict for it as for any other limit.
//!
//! **Invariant: only keys and unaccounted memory lower the limit, and only while eviction helps.**
//! The buffers of clients, logs and snapshots come and go, so they cost no key.

use driftless_core::budget::{Heap, Holder};
use driftless_core::headroom::Occupancy;
use driftless_core::{Instant, Span};

/// How long a shortage lasts before it counts. Meanwhile the engines close the clients behind it.
const TIMEOUT: Span = Span::millis(1_000);

/// The pause after a futile attempt, whose cause may pass. Each further one is eight times as long.
const FIRST_REST: Span = Span::millis(10_000);

/// The limit that the process leaves for the keys of a cache.
#[derive(Debug, Default)]
pub(super) struct Ceiling {
    /// The bytes of keys that fit, once they have not.
    fitting: Option<usize>,
    shortage: Option<Shortage>,
}

#[derive(Debug)]
struct Shortage {
    /// When the limit is lowered next.
    due: Instant,
    /// The pause after the next futile attempt.
    rest: Span,
    /// The memory before the first eviction.
    before: Option<Lasting>,
}

/// The memory that no client, log or snapshot will give back.
#[derive(Clone, Copy, Debug)]
struct Lasting {
    keys: usize,
    unaccounted: usize,
}

impl Ceiling {
    /// The limit, if there is one.
    pub(super) fn limit(&self) -> Option<u64> {
        self.fitting.map(|keys| Occupancy::limit_that_keeps(keys as u64))
    }

    /// Takes a measurement at which no engine defragments. Keys within `share` are not to blame,
    /// so they go only if writes would stop otherwise. Returns whether it has lowered the limit.
    pub(super) fn note(&mut self, heap: &Heap, share: usize, now: Instant) -> bool {
        let keys = heap.accounted.by(Holder::Keys);
        let unaccounted = heap.unaccounted();
        let mark = heap.limit - if keys > share { heap.reserve() } else { heap.reserve() / 2 };
        let fits = mark.saturating_sub(unaccounted + 2 * heap.margin());
        if keys + unaccounted <= mark {
            self.fitting = self.fitting.map(|before| before.max(fits));
            self.shortage = None;
            return false;
        }
        let due = now.plus(TIMEOUT);
        let shortage =
            self.shortage.get_or_insert(Shortage { due, rest: FIRST_REST, before: None });
        if fits == 0 || now < shortage.due {
            return false;
        }
        let before = *shortage.before.get_or_insert(Lasting { keys, unaccounted });
        let evicted = before.keys.saturating_sub(keys);
        // Writes go on meanwhile, so only a large eviction shows its effect.
        if evicted >= heap.reserve() / 2 && unaccounted > before.unaccounted + evicted / 4 * 3 {
            let rest = shortage.rest;
            *shortage = Shortage { due: now.plus(rest), rest: Span(8 * rest.0), before: None };
            self.fitting = None;
            return false;
        }
        // A step leaves the limit above the keys, so that writes go on meanwhile.
        self.fitting = Some(fits.max(keys - keys / 6));
        shortage.due = due;
        true
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::budget::Held;

    use super::*;

    /// Takes the MB of keys, of clients and of unaccounted memory in each second, in a process of
    /// 256 MB. Returns the MB of keys that may stay after each.
    fn kept<const N: usize>(seconds: [[usize; 3]; N]) -> [Option<usize>; N] {
        let mut ceiling = Ceiling::default();
        let mut now = Instant(0);
        seconds.map(|megabytes| {
            let [keys, output, unaccounted] = megabytes.map(|it| it << 20);
            let accounted = Held::default().with(Holder::Keys, keys).with(Holder::Output, output);
            now = now.plus(TIMEOUT);
            ceiling.note(
                &Heap::new(256 << 20, keys + output + unaccounted, accounted),
                96 << 20,
                now,
            );
            ceiling.fitting.map(|bytes| bytes >> 20)
        })
    }

    #[test]
    fn the_limit_falls_in_steps_and_rises_with_the_headroom() {
        let seconds = [[180, 0, 50], [180, 0, 50], [150, 0, 46], [130, 0, 46], [130, 0, 30]];
        assert_eq!(kept(seconds), [None, Some(150), Some(130), Some(130), Some(146)]);
    }

    #[test]
    fn no_key_goes_for_clients_or_in_vain() {
        assert_eq!(kept([[150, 70, 30]; 3]), [None; 3]);
        assert_eq!(kept([[90, 0, 130]; 3]), [None; 3]);
        assert_eq!(kept([[10, 0, 230]; 3]), [None; 3]);
        let futile = [[180, 0, 50], [180, 0, 50], [150, 0, 80], [125, 0, 105], [125, 0, 105]];
        assert_eq!(kept(futile), [None, Some(150), Some(125), None, None]);
        let later = kept::<14>(std::array::from_fn(|second| futile[second.min(4)]));
        assert_eq!(later[12..], [None, Some(104)]);
    }
}
