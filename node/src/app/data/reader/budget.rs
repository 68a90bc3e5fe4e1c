//! How much a reader may ask for at a time, by the free memory of the server.

use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::sizes::Size;
use crate::app::connect::info::Info;
use crate::app::connect::resp::Connection;

/// The bytes of open replies. Even a full server gets the least, or it could not be read.
const MIN_BYTES: usize = 64 << 10;
const MAX_BYTES: usize = 2 << 20;
/// The largest value for one DUMP, which blocks the server.
const WHOLE_BYTES: usize = 16 << 20;
/// A reply that any server is trusted to bear, if there is no other way.
const BEARABLE_BYTES: usize = 1 << 20;
/// The free memory of a server that does not tell.
const ASSUMED_BYTES: usize = 32 << 20;
/// The free memory for each open key, element and key name of unknown size.
const KEY_BYTES: usize = 2 << 20;
const ELEMENT_BYTES: usize = 64 << 10;
const NAME_BYTES: usize = 8 << 10;
/// Time between two looks at the memory.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// For this long after an eviction, the server counts as full, and a pause precedes each request.
const CAUTION: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(2);

#[derive(Debug, Default)]
pub(super) struct Budget {
    server: String,
    /// The bytes below `maxmemory`, if the server tells.
    free: Option<usize>,
    looked_at: Option<Instant>,
    /// Its counter of evictions, by how much that has risen, and when it last did.
    counter: Option<u64>,
    evicted: u64,
    evicted_at: Option<Instant>,
}

impl Budget {
    pub(super) fn new(server: &str) -> Self {
        Self { server: server.to_owned(), ..Self::default() }
    }

    /// Precedes each request for values.
    pub(super) fn pace(&mut self, connection: &mut Connection) -> io::Result<()> {
        if self.looked_at.is_none_or(|at| at.elapsed() >= LOOK_EVERY) {
            self.look(connection)?;
        }
        if self.is_evicting() {
            sleep(PAUSE);
        }
        Ok(())
    }

    pub(super) fn look(&mut self, connection: &mut Connection) -> io::Result<()> {
        let mut info = Info::new();
        for section in ["memory", "stats"] {
            match connection.info(section) {
                // This user or this service goes without.
                Err(error) if error.kind() == io::ErrorKind::Other => (),
                fields => info.extend(fields?),
            }
        }
        let number = |name: &str| info.get(name)?.parse::<u64>().ok();
        let limit = number("maxmemory").map(|bytes| if bytes == 0 { u64::MAX } else { bytes });
        let free = limit.zip(number("used_memory")).map(|(limit, used)| limit.saturating_sub(used));
        self.free = free.map(|bytes| bytes.try_into().unwrap_or(usize::MAX)).or(self.free);
        self.looked_at = Some(Instant::now());
        if let Some(counter) = number("evicted_keys")
            && let Some(before) = self.counter.replace(counter).filter(|it| *it < counter)
        {
            self.evicted += counter - before;
            if self.evicted_at.replace(Instant::now()).is_none() {
                eprintln!("Warning: {} evicts keys, so it is read more slowly", self.server);
            }
        }
        Ok(())
    }

    pub(super) fn evicted(&self) -> u64 {
        self.evicted
    }

    /// The bytes of open replies. Most of the free memory is left to clients and to other tools.
    pub(super) fn window(&self) -> usize {
        (self.usable() / 8).clamp(MIN_BYTES, MAX_BYTES)
    }

    /// The most elements in one piece.
    pub(super) fn elements(&self) -> usize {
        (self.usable() / ELEMENT_BYTES).clamp(64, 1_000)
    }

    /// The key names in one page of a scan.
    pub(super) fn names(&self) -> usize {
        (self.usable() / NAME_BYTES).clamp(200, 1_000)
    }

    /// Whether a value should be read in chunks.
    pub(super) fn is_large(&self, size: Size) -> bool {
        size.bytes() > (self.usable() / 8).clamp(MIN_BYTES, WHOLE_BYTES)
    }

    /// Whether a large value could be read in one reply, as far as the server tells.
    pub(super) fn has_headroom_for(&self, size: Size) -> bool {
        self.free.is_none_or(|free| size.bytes() <= BEARABLE_BYTES.max(free / 2))
    }

    /// The same for a read that could wait, and so takes no risk.
    pub(super) fn can_spare(&self, size: Size) -> bool {
        size.bytes() <= self.usable() / 2
    }

    /// How many of the first values may be asked for at once.
    pub(super) fn fitting(&self, sizes: impl Iterator<Item = Size>) -> usize {
        let window = self.window();
        let min_guess = window / (self.usable() / KEY_BYTES).clamp(1, 128);
        let costs = sizes.map(|size| match size {
            Size::Known(bytes) => bytes,
            Size::Guessed(bytes) => bytes.max(min_guess),
        });
        costs.scan(window, |left, cost| left.checked_sub(cost).map(|rest| *left = rest)).count()
    }

    fn usable(&self) -> usize {
        if self.is_evicting() { 0 } else { self.free.unwrap_or(ASSUMED_BYTES) }
    }

    fn is_evicting(&self) -> bool {
        self.evicted_at.is_some_and(|at| at.elapsed() < CAUTION)
    }
}
