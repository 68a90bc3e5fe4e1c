//! The lines of the log on their way out. A thread of its own writes them, so a slow or broken
//! reader never stops the threads that log.
//!
//! **Invariant: each line is written whole, or counted as lost.** Only the standard output may
//! be closed without a loss: a launcher does that once it has read that the node is ready.

use std::collections::VecDeque;
use std::io;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Bytes of waiting lines: about 10,000 lines. Further ones are lost.
const MAX_BYTES: usize = 1 << 20;

/// The destination of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sink {
    Output,
    Error,
}

/// Why the writer has woken up.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wakeup {
    Line,
    Alarm,
}

/// Lines that wait to be written.
#[derive(Debug)]
pub(super) struct Queue {
    state: Mutex<State>,
    /// A line was added, or the alarm was set.
    filled: Condvar,
    /// No line waits or is being written any more.
    emptied: Condvar,
}

#[derive(Debug)]
struct State {
    lines: VecDeque<(Sink, Vec<u8>)>,
    /// Bytes of these lines, and of the one that is being written.
    bytes: usize,
    lost: u64,
    /// The lost lines that the log has mentioned.
    mentioned: u64,
    /// When the writer has to wake up, even without a line.
    alarm: Option<Instant>,
}

impl Queue {
    pub(super) const fn new() -> Self {
        let state = State { lines: VecDeque::new(), bytes: 0, lost: 0, mentioned: 0, alarm: None };
        Self { state: Mutex::new(state), filled: Condvar::new(), emptied: Condvar::new() }
    }

    /// Adds a line, or counts it as lost. Never waits for the writer.
    pub(super) fn push(&self, sink: Sink, line: &[u8]) {
        let mut state = self.lock();
        if state.bytes + line.len() > MAX_BYTES {
            state.lost += 1;
            return;
        }
        state.bytes += line.len();
        state.lines.push_back((sink, line.to_vec()));
        self.filled.notify_one();
    }

    /// Wakes the writer at this time, unless an earlier alarm is set.
    pub(super) fn set_alarm(&self, at: Instant) {
        let mut state = self.lock();
        state.alarm = Some(state.alarm.map_or(at, |set| set.min(at)));
        self.filled.notify_one();
    }

    /// Waits for a line or the alarm.
    pub(super) fn wait(&self) -> Wakeup {
        let mut state = self.lock();
        loop {
            let now = Instant::now();
            if state.alarm.take_if(|at| *at <= now).is_some() {
                return Wakeup::Alarm;
            }
            if !state.lines.is_empty() {
                return Wakeup::Line;
            }
            state = match state.alarm {
                None => self.filled.wait(state).unwrap_or_else(PoisonError::into_inner),
                Some(at) => {
                    let woken = self.filled.wait_timeout(state, at - now);
                    woken.unwrap_or_else(PoisonError::into_inner).0
                }
            };
        }
    }

    /// Writes the next line, which must exist. Once the writer has caught up after a loss, it calls
    /// `mention` with the number of lost lines.
    pub(super) fn write_next(
        &self,
        write: impl FnOnce(Sink, &[u8]) -> io::Result<()>,
        mention: impl FnOnce(u64),
    ) {
        let next = self.lock().lines.pop_front();
        let (sink, line) = next.expect("only one thread takes lines out");
        let is_written = match write(sink, &line) {
            Ok(()) => true,
            Err(error) => sink == Sink::Output && error.kind() == io::ErrorKind::BrokenPipe,
        };
        let mut state = self.lock();
        state.lost += u64::from(!is_written);
        if is_written && sink == Sink::Error && state.lines.is_empty() {
            let news = state.lost - state.mentioned;
            state.mentioned = state.lost;
            drop(state);
            if news > 0 {
                mention(news);
            }
            state = self.lock();
        }
        state.bytes -= line.len();
        if state.bytes == 0 {
            self.emptied.notify_all();
        }
    }

    /// Waits until all lines are written or lost, but no longer than `timeout`.
    pub(super) fn flush(&self, timeout: Duration) {
        drop(self.emptied.wait_timeout_while(self.lock(), timeout, |state| state.bytes > 0));
    }

    /// The number of lines that were lost so far.
    pub(super) fn lost(&self) -> u64 {
        self.lock().lost
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_without_room_and_failed_ones_are_counted_and_mentioned_once() {
        let queue = Queue::new();
        for letter in *b"abcde" {
            queue.push(Sink::Error, &vec![letter; MAX_BYTES / 3]);
        }
        assert_eq!(queue.lost(), 2, "three lines fit");
        let mut written = Vec::new();
        let mut mentioned = Vec::new();
        let mut write_next = |works: bool| {
            let write = |_, line: &[u8]| {
                written.extend(works.then_some(line[0]));
                works.then_some(()).ok_or(io::ErrorKind::StorageFull.into())
            };
            queue.write_next(write, |lines| mentioned.push(lines));
        };
        for works in [true, false, true] {
            write_next(works);
        }
        queue.push(Sink::Error, b"f");
        write_next(true);
        assert_eq!((written, mentioned, queue.lost()), (b"acf".to_vec(), vec![3], 3));
    }
}
