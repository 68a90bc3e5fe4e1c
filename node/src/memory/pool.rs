//! One share of the budget, on which the connections of all threads draw.
//!
//! A buffer grows only once its [`Claim`] has. One claim at a time, the *overdraft*, may grow
//! beyond the share. So some request can always be completed, and half-read ones never deadlock.
//! While claims wait, clients that hold memory and make no progress are closed, the largest first.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Poll, Waker};
use std::time::Duration;

use driftless_core::budget::{Holder, Report};
use slab::Slab;

use super::lock;

/// A buffer of this size needs no claim, so health checks and short commands never wait.
pub(crate) const MODEST_BYTES: usize = 4 << 10;
/// The last quarter of the share is kept for requests up to this size.
const SMALL_BYTES: usize = 128 << 10;
/// Time between two searches for stalled clients.
pub(super) const TICK: Duration = Duration::from_millis(250);
/// A client has stalled unless it sends or reads this many bytes within the timeout.
const PROGRESS_BYTES: usize = 16 << 10;
/// That timeout in ticks: usually, while a crowd waits, and after `CLIENT NO-EVICT ON`.
const STALL_TICKS: u32 = 8;
const CROWDED_STALL_TICKS: u32 = 4;
const PROTECTED_STALL_TICKS: u32 = 80;
const CROWD: usize = 16;

/// What a claim grows for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// A request of an announced length.
    Whole,
    /// The next part of a request or a response.
    Part,
    /// Commands that cannot run yet. They have no end, so they get no overdraft.
    Ahead,
}

/// The connection that claims belong to.
#[derive(Debug, Default)]
pub(crate) struct Owner {
    moved: AtomicUsize,
    polls: AtomicUsize,
    is_protected: AtomicBool,
    evicted_bytes: AtomicUsize,
    is_evicted: AtomicBool,
    waker: OnceLock<Waker>,
}

impl Owner {
    /// The bytes for which it was evicted.
    pub(crate) fn evicted_bytes(&self) -> usize {
        self.evicted_bytes.load(Relaxed)
    }

    /// Sets the task of the connection, which closes it once it is evicted.
    pub(crate) fn register(&self, waker: &Waker) {
        self.waker.get_or_init(|| waker.clone());
    }

    fn wake(&self) {
        if let Some(waker) = self.waker.get() {
            waker.wake_by_ref();
        }
    }

    pub(crate) fn is_evicted(&self) -> bool {
        self.is_evicted.load(Relaxed)
    }

    /// The client has sent or read bytes.
    pub(crate) fn note_progress(&self, bytes: usize) {
        self.moved.fetch_add(bytes, Relaxed);
    }

    /// The node has done all that it can for the client. Only ticks with such a moment count
    /// against the client, so that a busy thread does not make it look stalled.
    pub(crate) fn note_polled(&self) {
        self.polls.fetch_add(1, Relaxed);
    }

    /// Follows `CLIENT NO-EVICT`.
    pub(crate) fn protect(&self, is_protected: bool) {
        self.is_protected.store(is_protected, Relaxed);
    }
}

/// A share with its claims.
#[derive(Debug)]
pub(crate) struct Pool {
    is_tight: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    share: usize,
    /// The largest overdraft.
    max: usize,
    held: usize,
    entries: Slab<Entry>,
    /// The entries with a wish, oldest first.
    waiting: VecDeque<usize>,
    overdraft: Option<usize>,
    /// The overdraft goes to the oldest and the smallest wish in turn, so that neither starves.
    favours_smallest: bool,
    evicted: u64,
}

#[derive(Debug)]
struct Entry {
    owner: Arc<Owner>,
    bytes: usize,
    wish: Option<(usize, Need, Waker)>,
    is_excused: bool,
    /// The owner's count at its last progress, and the ticks since.
    progress: (usize, u32),
    /// The owner's polls at the last tick.
    polls: usize,
}

impl Pool {
    pub(crate) fn new(share: usize, max: usize) -> Arc<Self> {
        let state = Mutex::new(State { share, max, ..State::default() });
        Arc::new(Self { is_tight: false.into(), state })
    }

    /// An empty claim.
    pub(crate) fn claim(self: &Arc<Self>, owner: Arc<Owner>) -> Claim {
        Claim { pool: self.clone(), owner, id: None, is_excused: false }
    }

    pub(super) fn set_share(&self, share: usize) {
        self.change(|state| {
            state.share = share;
            state.serve();
        });
    }

    pub(super) fn add_to(&self, report: &mut Report, holder: Holder) {
        let state = lock(&self.state);
        report.budget = report.budget.with_share(holder, state.share);
        report.held = report.held.with(holder, state.held);
        report.evicted_clients += state.evicted;
    }

    pub(super) fn tick(&self) {
        let clients = self.change(State::evict_stalled);
        if clients > 0 {
            tracing::warn!(clients, "closed stalled clients, because others wait for their memory");
        }
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = lock(&self.state);
        let result = change(&mut state);
        self.is_tight.store(state.within_share() > state.share / 2, Relaxed);
        result
    }
}

impl State {
    fn within_share(&self) -> usize {
        self.held - self.overdraft.map_or(0, |id| self.entries[id].bytes)
    }

    fn fits(&self, id: usize, bytes: usize, need: Need) -> bool {
        let own = if self.overdraft == Some(id) { 0 } else { self.entries[id].bytes };
        let quarters = match need {
            Need::Whole if bytes <= SMALL_BYTES => 4,
            Need::Whole => 3,
            Need::Part | Need::Ahead => 2,
        };
        self.within_share() - own + bytes <= self.share / 4 * quarters
    }

    fn may_overdraw(&self, bytes: usize, need: Need) -> bool {
        need != Need::Ahead && bytes <= self.max
    }

    fn put(&mut self, id: usize, bytes: usize) {
        self.held = self.held + bytes - std::mem::replace(&mut self.entries[id].bytes, bytes);
    }

    fn try_grow(&mut self, id: usize, bytes: usize, need: Need) -> bool {
        if bytes <= self.entries[id].bytes {
            return true;
        }
        let is_granted = self.fits(id, bytes, need)
            || (self.may_overdraw(bytes, need) && *self.overdraft.get_or_insert(id) == id);
        if is_granted {
            self.put(id, bytes);
        }
        is_granted
    }

    /// Ends the wait of an entry. Its task asks again if it still needs more.
    fn end_wish(&mut self, id: usize) {
        if let Some((.., waker)) = self.entries[id].wish.take() {
            self.waiting.retain(|waiting| *waiting != id);
            waker.wake();
        }
    }

    fn shrink(&mut self, id: usize, bytes: usize) {
        self.put(id, bytes);
        self.end_wish(id);
        if self.overdraft == Some(id) && (bytes == 0 || self.fits(id, bytes, Need::Part)) {
            self.overdraft = None;
            self.favours_smallest = !self.favours_smallest;
        }
        self.serve();
    }

    /// Grants the wishes that there is room for.
    fn serve(&mut self) {
        let wish = |&id: &usize| self.entries[id].wish.as_ref().map(|it| (id, it.0, it.1));
        let mut wishes: Vec<_> = self.waiting.iter().filter_map(wish).collect();
        if self.favours_smallest && self.overdraft.is_none() {
            wishes.sort_by_key(|&(_, bytes, _)| bytes);
        }
        for (id, bytes, need) in wishes {
            if self.try_grow(id, bytes, need) {
                self.end_wish(id);
            }
        }
    }

    /// Returns the number of evicted clients. Their claims end when their tasks have closed them.
    fn evict_stalled(&mut self) -> u64 {
        let stall_ticks =
            if self.waiting.len() < CROWD { STALL_TICKS } else { CROWDED_STALL_TICKS };
        let mut stalled = Vec::new();
        let mut wanted = 0_usize;
        for (id, entry) in &mut self.entries {
            let wish = entry.wish.as_ref().map(|it| (it.0, it.1));
            wanted += wish.map_or(0, |(bytes, _)| bytes.saturating_sub(entry.bytes));
            let is_in_line = wish.is_some_and(|it| it.1 != Need::Ahead && it.0 <= self.max);
            let moved = entry.owner.moved.load(Relaxed);
            let (before, ticks) = entry.progress;
            let goes_on = moved.wrapping_sub(before) >= PROGRESS_BYTES;
            let is_blameless = goes_on || is_in_line || entry.is_excused || entry.bytes == 0;
            let polls = entry.owner.polls.load(Relaxed);
            let ticks = ticks + u32::from(std::mem::replace(&mut entry.polls, polls) != polls);
            entry.progress = if is_blameless { (moved, 0) } else { (before, ticks) };
            if !is_blameless && !self.waiting.is_empty() {
                entry.owner.wake();
            }
            let is_protected = entry.owner.is_protected.load(Relaxed);
            if entry.progress.1 >= if is_protected { PROTECTED_STALL_TICKS } else { stall_ticks } {
                stalled.push((!is_protected, entry.bytes, id));
            }
        }
        stalled.sort_unstable();
        let before = self.evicted;
        while let Some((_, bytes, id)) = stalled.pop().filter(|_| wanted > 0) {
            let owner = &self.entries[id].owner;
            owner.evicted_bytes.fetch_add(bytes, Relaxed);
            self.evicted += u64::from(!owner.is_evicted.swap(true, Relaxed));
            owner.wake();
            wanted = wanted.saturating_sub(bytes);
        }
        self.evicted - before
    }
}

/// The bytes that one buffer has reserved. They return to the pool when it is dropped.
#[derive(Debug)]
pub(crate) struct Claim {
    pool: Arc<Pool>,
    owner: Arc<Owner>,
    /// `None` while the buffer is modest.
    id: Option<usize>,
    is_excused: bool,
}

impl Claim {
    pub(crate) fn owner(&self) -> &Owner {
        &self.owner
    }

    /// Whether it holds bytes, or waits for some.
    pub(crate) fn is_open(&self) -> bool {
        self.id.is_some()
    }

    /// Whether half of the share is used. Until then, a short read may be counted afterwards.
    pub(crate) fn is_tight(&self) -> bool {
        self.pool.is_tight.load(Relaxed)
    }

    /// Grows to at least `bytes`, or wakes `waker` when it should ask again.
    pub(crate) fn poll_grow(&mut self, bytes: usize, need: Need, waker: &Waker) -> Poll<()> {
        if bytes <= MODEST_BYTES {
            return Poll::Ready(());
        }
        self.change(|state, id| {
            if state.try_grow(id, bytes, need) {
                state.end_wish(id);
                return Poll::Ready(());
            }
            if state.entries[id].wish.replace((bytes, need, waker.clone())).is_none() {
                state.waiting.push_back(id);
            }
            Poll::Pending
        })
    }

    /// Grows to at least `bytes` if that needs neither a wait nor the overdraft.
    pub(crate) fn try_grow(&mut self, bytes: usize) -> bool {
        let was_open = self.is_open();
        let has_grown = self.change(|state, id| state.try_grow(id, bytes, Need::Ahead));
        if !has_grown && !was_open {
            self.set(0);
        }
        has_grown
    }

    /// Sets the bytes that the buffer has now. Unless they are fewer, it keeps its place in line.
    pub(crate) fn set(&mut self, bytes: usize) {
        let bytes = if bytes <= MODEST_BYTES { 0 } else { bytes };
        if bytes == 0 && !self.is_open() {
            return;
        }
        self.id = self.change(|state, id| {
            if bytes < state.entries[id].bytes {
                state.shrink(id, bytes);
            }
            state.put(id, bytes);
            if bytes == 0 && state.entries[id].wish.is_none() {
                state.entries.remove(id);
                return None;
            }
            Some(id)
        });
    }

    /// Sets whether the client waits for the node. It has not stalled then.
    pub(crate) fn excuse(&mut self, is_excused: bool) {
        if std::mem::replace(&mut self.is_excused, is_excused) != is_excused && self.is_open() {
            self.change(|state, id| state.entries[id].is_excused = is_excused);
        }
    }

    fn change<T>(&mut self, change: impl FnOnce(&mut State, usize) -> T) -> T {
        self.pool.change(|state| {
            let id = *self.id.get_or_insert_with(|| {
                let owner = self.owner.clone();
                let is_excused = self.is_excused;
                let progress = (owner.moved.load(Relaxed), 0);
                state.entries.insert(Entry {
                    owner,
                    bytes: 0,
                    wish: None,
                    is_excused,
                    progress,
                    polls: 0,
                })
            });
            change(state, id)
        })
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if self.is_open() {
            self.change(|state, id| {
                state.shrink(id, 0);
                state.entries.remove(id);
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: usize = 1 << 20;

    fn grows(claim: &mut Claim, bytes: usize) -> bool {
        claim.poll_grow(bytes, Need::Whole, Waker::noop()).is_ready()
    }

    #[test]
    fn half_read_requests_finish_one_after_the_other() {
        let pool = Pool::new(4 * MB, usize::MAX);
        let mut claims: Vec<_> = (0..3).map(|_| pool.claim(Arc::default())).collect();
        assert!(claims.iter_mut().all(|claim| grows(claim, MB)));
        assert!(grows(&mut pool.claim(Arc::default()), SMALL_BYTES));
        while !claims.is_empty() {
            let grown: Vec<_> = claims.iter_mut().map(|claim| grows(claim, 9 * MB)).collect();
            assert_eq!(grown, [true, false, false][..claims.len()]);
            claims.remove(0);
        }
        assert_eq!(lock(&pool.state).held, 0);
    }

    #[test]
    fn only_a_stalled_client_is_evicted_and_only_while_another_waits() {
        let pool = Pool::new(4 * MB, usize::MAX);
        let mut claims = [(); 5].map(|()| pool.claim(Arc::default()));
        assert!(claims[..4].iter_mut().all(|claim| grows(claim, MB)));
        claims[1].excuse(true);
        claims[2].owner().protect(true);
        for waits in [false, true] {
            assert_eq!(grows(&mut claims[4], if waits { 9 * MB } else { 1 }), !waits);
            for _ in 0..STALL_TICKS {
                claims[3].owner().note_progress(PROGRESS_BYTES);
                for claim in &claims {
                    claim.owner().note_polled();
                }
                pool.tick();
            }
            let evicted = claims.each_ref().map(|claim| claim.owner().is_evicted());
            assert_eq!(evicted, [waits, false, false, false, false]);
        }
    }
}
