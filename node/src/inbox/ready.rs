//! Readiness of many sources behind one waker. Sockets and other threads mark themselves as ready,
//! and the engine's task wakes once for all of them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Wake, Waker};

/// A source that can become ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Token {
    /// The listener has a new connection.
    Listener,
    /// The inbox has a note.
    Inbox,
    /// The connection to a node can be read or written.
    Peer(u32),
    /// The connection of a client can be read or written.
    Client(u32),
}

/// The sources that became ready since the last poll.
#[derive(Debug, Default)]
pub(crate) struct ReadyQueue {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    ready: Vec<Token>,
    waker: Option<Waker>,
}

/// The waker of one source.
#[derive(Debug)]
pub(crate) struct ReadyWaker {
    token: Token,
    queue: Arc<ReadyQueue>,
    /// Whether the token is in the queue already.
    queued: AtomicBool,
}

impl ReadyQueue {
    /// A waker that puts `token` into this queue.
    pub(crate) fn waker(self: &Arc<Self>, token: Token) -> Arc<ReadyWaker> {
        Arc::new(ReadyWaker { token, queue: self.clone(), queued: AtomicBool::new(false) })
    }

    /// Appends all ready sources to `tokens`. If `tokens` is still empty then, `waker` is called
    /// once a source becomes ready.
    pub(crate) fn poll(&self, waker: &Waker, tokens: &mut Vec<Token>) -> Poll<()> {
        let mut state = self.lock();
        tokens.append(&mut state.ready);
        if !tokens.is_empty() {
            return Poll::Ready(());
        }
        if state.waker.as_ref().is_none_or(|known| !known.will_wake(waker)) {
            state.waker = Some(waker.clone());
        }
        Poll::Pending
    }

    /// Wakes the task if any source is ready.
    pub(crate) fn wake(&self) {
        wake(self.lock());
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ReadyWaker {
    /// Marks the source as ready.
    pub(crate) fn notify(&self) {
        if let Some(state) = self.enqueue() {
            wake(state);
        }
    }

    /// The same, but the task sleeps until [`ReadyQueue::wake`]. Waking another thread takes a
    /// system call, so a batch does it once.
    pub(crate) fn mark(&self) {
        self.enqueue();
    }

    #[inline]
    fn enqueue(&self) -> Option<MutexGuard<'_, State>> {
        if self.queued.swap(true, Ordering::AcqRel) {
            return None;
        }
        let mut state = self.queue.lock();
        state.ready.push(self.token);
        Some(state)
    }

    /// Allows the next notification. Call this before reading the source, or an event between both
    /// is lost.
    pub(crate) fn reset(&self) {
        self.queued.store(false, Ordering::Release);
    }
}

#[inline]
fn wake(mut state: MutexGuard<'_, State>) {
    let waker = if state.ready.is_empty() { None } else { state.waker.take() };
    drop(state);
    if let Some(waker) = waker {
        waker.wake();
    }
}

impl Wake for ReadyWaker {
    fn wake(self: Arc<Self>) {
        self.notify();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.notify();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_is_queued_once_until_it_is_reset() {
        let queue = Arc::new(ReadyQueue::default());
        let source = queue.waker(Token::Client(7));
        let mut tokens = Vec::new();
        assert_eq!(queue.poll(Waker::noop(), &mut tokens), Poll::Pending);
        source.notify();
        source.notify();
        assert_eq!(queue.poll(Waker::noop(), &mut tokens), Poll::Ready(()));
        assert_eq!(tokens, [Token::Client(7)]);
        tokens.clear();
        source.notify();
        assert_eq!(queue.poll(Waker::noop(), &mut tokens), Poll::Pending, "it was not reset yet");
        source.reset();
        source.notify();
        assert_eq!(queue.poll(Waker::noop(), &mut tokens), Poll::Ready(()));
    }
}
