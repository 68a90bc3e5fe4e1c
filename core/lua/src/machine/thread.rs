//! A stack of calls: the main one, or that of a coroutine.

use alloc::{boxed::Box, vec::Vec};

use crate::builtins::Task;
use crate::cost::{FRAME_BYTES, HEADER_BYTES, Meter, SLOT_BYTES};
use crate::heap::Code;
use crate::program::Register;
use crate::value::Value;

#[derive(Default)]
pub(crate) struct Thread {
    pub(super) stack: Vec<Value>,
    /// The end of the values that the last call or `...` has left, if their number was open.
    pub(super) top: usize,
    pub(super) frames: Vec<Frame>,
    /// The most frames that the thread has had. It keeps their memory.
    deepest: usize,
    /// One task for each frame of the kind `Task`.
    pub(super) tasks: Vec<Box<dyn Task>>,
    pub(crate) status: Status,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Status {
    Suspended,
    Running,
    /// It has resumed another coroutine.
    Normal,
    #[default]
    Dead,
}

impl Status {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Suspended => "suspended",
            Self::Running => "running",
            Self::Normal => "normal",
            Self::Dead => "dead",
        }
    }
}

/// A call in progress. Its places are indexes into the stack.
#[derive(Clone, Copy)]
pub(super) struct Frame {
    pub(super) kind: Kind,
    pub(super) after: After,
    /// The place of the function, and later of its results. The arguments follow it.
    pub(super) function: u32,
    /// The place of register 0. The extra arguments of a vararg function lie below it.
    pub(super) base: u32,
    /// The end of the registers, or of the arguments of a builtin.
    pub(super) end: u32,
    /// The next instruction.
    pub(super) pc: u32,
    /// How many calls up to this one were made by builtins or for metamethods.
    pub(super) nesting: u8,
    /// How many calls this one has replaced. Each counts as a level for `error`.
    pub(super) tail_calls: u16,
}

/// What a frame does when it is on top.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Lua {
        closure: u32,
        code: Code,
    },
    /// A builtin that has not begun, or is running now.
    Builtin(u16),
    /// A function of the host that waits for its reply.
    Host(u16),
    /// A builtin that has paused or has called a function.
    Task,
    /// `pcall`.
    Protected,
    /// `xpcall`, after this many errors. The handler is its second argument.
    Handled {
        errors: u8,
    },
    /// A call of `coroutine.resume`, or of a wrapped coroutine.
    Resuming {
        is_wrapped: bool,
    },
}

/// What happens with the results of a call.
#[derive(Clone, Copy)]
pub(super) enum After {
    /// This many stay in the place of the function.
    Keep(u8),
    /// The first goes into a register of the caller.
    Store(Register),
    /// The caller jumps if the truth of the first is `when`.
    Branch { when: bool, target: u32 },
    /// The first goes into `last`, and the concatenation goes on.
    Concat { to: Register, first: Register, last: Register },
}

impl Clone for Thread {
    /// Copies a thread that does not run. None can yield within a task, so it needs no tasks.
    fn clone(&self) -> Self {
        assert!(self.tasks.is_empty() || self.status == Status::Dead, "the thread does not run");
        Self { stack: self.stack.clone(), frames: self.frames.clone(), tasks: Vec::new(), ..*self }
    }
}

impl Thread {
    /// A coroutine that will call `function`.
    pub(crate) fn new(function: Value) -> Self {
        Self { stack: Vec::from([function]), top: 1, status: Status::Suspended, ..Self::default() }
    }

    pub(crate) fn memory(&self) -> u64 {
        let tasks: u64 = self.tasks.iter().map(|task| task.memory()).sum();
        HEADER_BYTES
            + SLOT_BYTES * self.stack.len() as u64
            + FRAME_BYTES * self.deepest as u64
            + tasks
    }

    /// The values that the thread keeps alive. It first clears the slots that are out of use, so
    /// that no slot ever holds the handle of a freed object.
    pub(crate) fn roots(&mut self) -> impl Iterator<Item = Value> {
        let in_use = self.frames.last().map_or(0, |frame| frame.end as usize).max(self.top);
        self.stack[in_use..].fill(Value::NIL);
        self.stack.iter().copied().chain(self.tasks.iter().map(|task| task.root()))
    }

    #[inline]
    pub(super) fn frame(&self) -> &Frame {
        self.frames.last().expect("a call is in progress")
    }

    #[inline]
    pub(super) fn frame_mut(&mut self) -> &mut Frame {
        self.frames.last_mut().expect("a call is in progress")
    }

    #[inline]
    pub(super) fn push_frame(&mut self, frame: Frame, meter: &mut Meter) {
        self.frames.push(frame);
        if self.frames.len() > self.deepest {
            self.deepest += 1;
            meter.allocate(FRAME_BYTES);
        }
    }

    /// Makes the stack at least `size` slots long.
    #[inline]
    pub(super) fn reach(&mut self, size: usize, meter: &mut Meter) {
        if size > self.stack.len() {
            self.grow(size.next_multiple_of(32), meter);
        }
    }

    #[cold]
    fn grow(&mut self, size: usize, meter: &mut Meter) {
        meter.allocate(SLOT_BYTES * (size - self.stack.len()) as u64);
        self.stack.resize(size, Value::NIL);
    }

    /// Writes `values` from the slot `at` on, and sets the top behind them.
    #[inline]
    pub(super) fn put(&mut self, at: usize, values: &[Value], meter: &mut Meter) {
        self.top = at + values.len();
        self.reach(self.top, meter);
        self.stack[at..self.top].copy_from_slice(values);
    }
}
