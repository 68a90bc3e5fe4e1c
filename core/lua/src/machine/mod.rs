//! Runs compiled code.
//!
//! Nothing here recurses. A call only pushes a frame, and one loop lets the top frame take its next
//! step. That holds for metamethods and for builtins that call functions too. So a run can stop
//! between any two steps, and a script cannot overflow the stack of its host.

mod calls;
mod coroutines;
mod fast;
mod slow;
mod thread;
mod unwinding;

use alloc::vec::Vec;
use core::iter;

use self::thread::{After, Kind};
pub(crate) use self::thread::{Status, Thread};
use crate::builtins::State;
use crate::cost::Limit;
use crate::error::{Error, Result};
use crate::heap::Heap;
use crate::library::Library;
use crate::program::{ALL, Program, WINDOW};
use crate::run::{Inputs, Stop};
use crate::value::Value;

/// The deepest nesting of builtins and metamethods, and of coroutines, as in Lua.
const MAX_NESTING: u8 = 200;

pub(crate) struct Machine {
    pub(crate) heap: Heap,
    /// The running thread.
    thread: Thread,
    /// The threads that wait for a coroutine, from the main one up.
    resumers: Vec<Thread>,
    state: State,
    /// The results of the running builtin, or the arguments of the call that it asks for.
    values: Vec<Value>,
    /// The buffer of concatenations.
    text: Vec<u8>,
    /// Values that the host holds.
    kept: Vec<Value>,
    /// An error that the next turn begins with.
    pending: Option<Error>,
    /// The last turn ended inside a builtin. No garbage is collected there, because a run with
    /// other turns would not collect there either.
    is_inside_builtin: bool,
}

/// What a step leaves to do.
enum Next {
    Step,
    Host(u16),
    /// The main thread has no calls left.
    End,
}

impl Machine {
    pub(crate) fn new(library: &Library, program: &Program, inputs: Inputs) -> Self {
        let mut machine = Self {
            heap: Heap::new(library, program, inputs.limits),
            thread: Thread::default(),
            resumers: Vec::new(),
            state: State::new(inputs),
            values: Vec::new(),
            text: Vec::new(),
            kept: Vec::new(),
            pending: None,
            is_inside_builtin: false,
        };
        machine.thread.reach(WINDOW + 1, &mut machine.heap.meter);
        let main = machine.heap.main_function(None);
        machine.start(main, &[]);
        machine
    }

    pub(crate) fn fork(&self, inputs: Inputs) -> Self {
        assert!(self.thread.frames.is_empty() && self.resumers.is_empty(), "the run has returned");
        let mut heap = self.heap.clone();
        heap.meter.restart(inputs.limits);
        Self {
            heap,
            thread: self.thread.clone(),
            resumers: Vec::new(),
            state: self.state.fork(inputs),
            values: Vec::new(),
            text: Vec::new(),
            kept: self.kept.clone(),
            pending: None,
            is_inside_builtin: false,
        }
    }

    pub(crate) fn start(&mut self, function: Value, arguments: &[Value]) {
        if self.pending.is_some() {
            return;
        }
        assert!(self.thread.frames.is_empty(), "the run has returned or failed");
        self.thread.stack[0] = function;
        self.thread.put(1, arguments, &mut self.heap.meter);
        self.pending = self.call(0, arguments.len(), After::Keep(ALL), 0).err();
    }

    pub(crate) fn resume(&mut self, program: &Program, steps: u64) -> Stop {
        self.heap.meter.begin_turn(steps);
        let mut outcome = self.pending.take().map_or(Ok(()), Err);
        loop {
            while let Err(error) = outcome {
                match self.unwind(error) {
                    Ok(None) => outcome = Ok(()),
                    Ok(Some(stop)) => return stop,
                    Err(another) => outcome = Err(another),
                }
            }
            outcome = match self.steps(program) {
                Ok(stop) => return stop,
                Err(error) => Err(error),
            };
        }
    }

    /// Takes steps until the run stops or has an error.
    fn steps(&mut self, program: &Program) -> Result<Stop> {
        loop {
            if self.heap.meter.wants_collection() && !self.is_inside_builtin {
                self.collect()?;
            }
            if self.heap.meter.turn_is_over() {
                let is_out = self.heap.meter.is_out_of_steps();
                return if is_out { Err(Error::exceeded(Limit::Steps)) } else { Ok(Stop::Paused) };
            }
            match self.step(program)? {
                Next::Step => {}
                Next::Host(number) => return Ok(Stop::Host(number)),
                Next::End => return Ok(Stop::Returned),
            }
        }
    }

    #[inline]
    fn step(&mut self, program: &Program) -> Result<Next> {
        match self.thread.frames.last().map(|frame| frame.kind) {
            Some(Kind::Lua { closure, code }) if code.loaded.is_none() => {
                self.execute(program, closure, code)?;
            }
            Some(Kind::Lua { closure, code }) => {
                self.execute(&self.heap.program(code.loaded).clone(), closure, code)?;
            }
            Some(Kind::Builtin(id)) => self.run_builtin(Some(id))?,
            Some(Kind::Task) => self.run_builtin(None)?,
            Some(Kind::Host(number)) => return Ok(Next::Host(number)),
            Some(Kind::Protected | Kind::Handled { errors: 0 }) => self.finish_protected(true)?,
            Some(Kind::Handled { .. }) => self.finish_protected(false)?,
            Some(Kind::Resuming { .. }) => unreachable!("its coroutine runs instead"),
            None if self.resumers.is_empty() => return Ok(Next::End),
            None => self.leave_coroutine(0, Status::Dead)?,
        }
        Ok(Next::Step)
    }

    #[cold]
    pub(crate) fn collect(&mut self) -> Result<()> {
        let roots = self.kept.iter().copied().chain(self.state.roots());
        self.heap.collect(roots, iter::once(&mut self.thread).chain(&mut self.resumers))
    }

    pub(crate) fn results(&self) -> &[Value] {
        &self.thread.stack[..self.thread.top]
    }

    #[inline]
    pub(crate) fn arguments(&self) -> &[Value] {
        let frame = self.thread.frame();
        assert!(matches!(frame.kind, Kind::Host(_)), "the script is calling the host");
        &self.thread.stack[frame.base as usize..frame.end as usize]
    }

    pub(crate) fn reply(&mut self, results: &[Value]) {
        let frame = *self.thread.frame();
        assert!(matches!(frame.kind, Kind::Host(_)), "the script is calling the host");
        self.thread.put(frame.base as usize, results, &mut self.heap.meter);
        if self.pending.is_none() {
            self.pending = self.finish(frame.base as usize, results.len()).err();
        }
    }

    pub(crate) fn raise(&mut self, error: Value) {
        self.pending.get_or_insert(Error::raised(error));
    }

    pub(crate) fn string_of_host(&mut self, bytes: &[u8]) -> Value {
        if let Err(exceeded) = self.heap.meter.check_memory(bytes.len() as u64) {
            self.pending = Some(exceeded);
            return self.heap.library.0.empty_string;
        }
        self.heap.string(bytes)
    }

    pub(crate) fn keep(&mut self, value: Value) {
        self.kept.push(value);
    }
}
