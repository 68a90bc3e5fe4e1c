//! Switches between threads.
//!
//! A thread that runs or waits for another belongs to the machine. Its place in the heap then holds
//! only its status.

use alloc::format;
use core::mem;

use super::thread::{After, Kind, Status, Thread};
use super::{MAX_NESTING, Machine};
use crate::error::{Error, Result};
use crate::program::ALL;
use crate::value::Value;

impl Machine {
    /// Passes the arguments of the top frame to `coroutine`, and lets it run.
    pub(super) fn enter_coroutine(&mut self, coroutine: u32, is_wrapped: bool) -> Result<()> {
        let frame = self.thread.frame_mut();
        frame.kind = Kind::Resuming { is_wrapped };
        let arguments = frame.base as usize + usize::from(!is_wrapped)..frame.end as usize;
        let status = self.heap.threads[coroutine].status;
        if status != Status::Suspended {
            let error =
                self.heap.owned_string(format!("cannot resume {} coroutine", status.word()).into());
            return self.fail_resumer(error);
        }
        if self.resumers.len() == MAX_NESTING as usize {
            let error = self.heap.string(b"C stack overflow");
            return self.fail_resumer(error);
        }
        let mut thread = mem::take(&mut self.heap.threads[coroutine]);
        let (at, count) = (thread.top, arguments.len());
        thread.put(at, &self.thread.stack[arguments], &mut self.heap.meter);
        self.resumers.push(mem::replace(&mut self.thread, thread));
        self.set_status(Status::Normal);
        self.state.coroutines.push(coroutine);
        self.set_status(Status::Running);
        if self.thread.frames.is_empty() {
            self.call(0, count, After::Keep(ALL), 0)
        } else {
            self.finish(at, count)
        }
    }

    pub(super) fn yield_values(&mut self) -> Result<()> {
        let frame = *self.thread.frame();
        if frame.nesting > 0 || self.resumers.is_empty() {
            return Err(Error::runtime("attempt to yield across metamethod/C-call boundary"));
        }
        self.thread.top = frame.end as usize;
        self.leave_coroutine(frame.base as usize, Status::Suspended)
    }

    /// Returns the values from `first` to the top to the resumer.
    pub(super) fn leave_coroutine(&mut self, first: usize, status: Status) -> Result<()> {
        let (coroutine, mut thread) = self.switch_back();
        let frame = *self.thread.frame();
        let base = frame.base as usize;
        self.thread.put(base, &thread.stack[first..thread.top], &mut self.heap.meter);
        if status == Status::Suspended {
            (thread.top, thread.status) = (first, status);
            self.heap.threads[coroutine] = thread;
        }
        let has_flag = matches!(frame.kind, Kind::Resuming { is_wrapped: false });
        let first = base - usize::from(has_flag);
        self.thread.stack[base - 1] = Value::TRUE;
        self.finish(first, self.thread.top - first)
    }

    /// Makes the resumer the running thread. The coroutine is dead unless the caller stores it.
    pub(super) fn switch_back(&mut self) -> (u32, Thread) {
        self.set_status(Status::Dead);
        let coroutine = self.state.coroutines.pop().expect("a coroutine runs");
        self.set_status(Status::Running);
        let resumer = self.resumers.pop().expect("a coroutine has a resumer");
        (coroutine, mem::replace(&mut self.thread, resumer))
    }

    /// `coroutine.resume` returns the error. A wrapped coroutine raises it again.
    pub(super) fn fail_resumer(&mut self, error: Value) -> Result<()> {
        let frame = *self.thread.frame();
        if matches!(frame.kind, Kind::Resuming { is_wrapped: true }) {
            return Err(self.heap.text(error).map_or_else(|| Error::raised(error), Error::builtin));
        }
        self.thread.put(frame.base as usize, &[Value::FALSE, error], &mut self.heap.meter);
        self.finish(frame.base as usize, 2)
    }

    fn set_status(&mut self, status: Status) {
        if let Some(&coroutine) = self.state.coroutines.last() {
            self.heap.threads[coroutine].status = status;
        }
    }
}
