//! Begins and ends calls.

use super::thread::{After, Frame, Kind};
use super::{MAX_NESTING, Machine};
use crate::builtins::{self, Call, Flow};
use crate::cost::CALL_STEPS;
use crate::error::{Error, Result};
use crate::heap::{Closure, Event};
use crate::program::{ALL, Register, WINDOW};
use crate::value::{Function, Value};

/// The most calls in progress in one thread, as in Lua.
const MAX_FRAMES: usize = 19_999;

impl Machine {
    /// Pushes the frame for the value at `function`, with the `count` arguments after it.
    #[inline]
    pub(super) fn call(
        &mut self,
        function: usize,
        count: usize,
        after: After,
        nesting: u8,
    ) -> Result<()> {
        let (kind, count) = self.callee(function, count)?;
        if self.thread.frames.len() == MAX_FRAMES {
            return Err(Error::runtime("stack overflow"));
        }
        self.enter(kind, function, count, after, nesting);
        Ok(())
    }

    /// Calls for a builtin or for an operator. A coroutine cannot yield across such a call.
    pub(super) fn call_nested(
        &mut self,
        function: usize,
        count: usize,
        after: After,
    ) -> Result<()> {
        let nesting = self.thread.frame().nesting + 1;
        if nesting == MAX_NESTING - 1 {
            return Err(Error::runtime("C stack overflow"));
        }
        self.call(function, count, after, nesting)
    }

    /// Calls a function, given with its arguments, above the top frame.
    pub(super) fn call_above(&mut self, call: &[Value], after: After) -> Result<()> {
        let at = self.thread.frame().end as usize;
        self.thread.put(at, call, &mut self.heap.meter);
        self.call_nested(at, call.len() - 1, after)
    }

    /// A function of the script replaces the top frame. Any other is called as usual, so that its
    /// errors have the line of the caller.
    pub(super) fn tail_call(&mut self, function: usize, count: usize) -> Result<()> {
        let (kind, count) = self.callee(function, count)?;
        let old = *self.thread.frame();
        if !matches!(kind, Kind::Lua { .. }) {
            return self.call(function, count, After::Keep(ALL), old.nesting);
        }
        self.thread.frames.pop();
        self.thread.stack.copy_within(function..=function + count, old.function as usize);
        self.enter(kind, old.function as usize, count, old.after, old.nesting);
        self.thread.frame_mut().tail_calls = old.tail_calls.saturating_add(1);
        Ok(())
    }

    /// What a call of the value at `function` runs, and its number of arguments.
    #[inline]
    fn callee(&mut self, function: usize, count: usize) -> Result<(Kind, usize)> {
        let (callee, count) = match self.thread.stack[function].as_function() {
            Some(callee) => (callee, count),
            None => (self.insert_call_metamethod(function, count)?, count + 1),
        };
        let kind = match callee {
            Function::Builtin(id) => Kind::Builtin(id),
            Function::Host(number) => Kind::Host(number),
            Function::Closure(closure) => match self.heap.closures[closure] {
                Closure::Lua { code, .. } => Kind::Lua { closure, code },
                Closure::Bound { builtin, .. } => Kind::Builtin(builtin),
            },
        };
        Ok((kind, count))
    }

    #[cold]
    fn insert_call_metamethod(&mut self, function: usize, count: usize) -> Result<Function> {
        let object = self.thread.stack[function];
        let method = self.heap.metamethod(object, Event::Call).and_then(Value::as_function);
        let Some(method) = method else {
            let base = self.thread.frames.last().map_or(0, |frame| frame.base as usize);
            let register = Register::try_from(function - base).ok();
            return Err(Error::operand("call", object, register));
        };
        self.thread.reach(function + count + 2, &mut self.heap.meter);
        self.thread.stack.copy_within(function..=function + count, function + 1);
        self.thread.stack[function] = method.into();
        Ok(method)
    }

    #[inline]
    fn enter(&mut self, kind: Kind, function: usize, count: usize, after: After, nesting: u8) {
        let (mut base, mut end) = (function + 1, function + 1 + count);
        if let Kind::Lua { code, .. } = kind {
            let prototype = &self.heap.program(code.loaded).0.prototypes[code.prototype as usize];
            let (parameters, registers) = (prototype.parameters as usize, prototype.registers);
            let is_vararg = prototype.is_vararg;
            if is_vararg {
                base += count.max(parameters);
            }
            self.thread.reach(base + WINDOW, &mut self.heap.meter);
            let given = count.min(parameters);
            if is_vararg {
                self.thread.stack.copy_within(function + 1..function + 1 + given, base);
            }
            self.thread.stack[base + given..base + parameters].fill(Value::NIL);
            end = base + registers as usize;
        }
        self.thread.top = 0;
        self.heap.meter.charge(CALL_STEPS);
        self.heap.meter.charge_slots(count);
        let (function, base, end) = (function as u32, base as u32, end as u32);
        let frame = Frame { kind, after, function, base, end, pc: 0, nesting, tail_calls: 0 };
        self.thread.push_frame(frame, &mut self.heap.meter);
    }

    /// Pops the top frame, which returns the `count` values at `first`.
    #[inline]
    pub(super) fn finish(&mut self, first: usize, count: usize) -> Result<()> {
        let frame = self.thread.frames.pop().expect("a call is in progress");
        let (stack, to) = (&mut self.thread.stack, frame.function as usize);
        let result = if count == 0 { Value::NIL } else { stack[first] };
        match frame.after {
            After::Keep(0) => {}
            After::Keep(1) => stack[to] = result,
            After::Keep(ALL) => {
                stack.copy_within(first..first + count, to);
                self.thread.top = to + count;
                self.heap.meter.charge_slots(count);
            }
            After::Keep(wanted) => {
                let given = count.min(wanted as usize);
                stack.copy_within(first..first + given, to);
                stack[to + given..to + wanted as usize].fill(Value::NIL);
            }
            After::Store(register) => self.set_register(register, result),
            After::Branch { when, target } => self.jump_if(result.is_truthy() == when, target),
            After::Concat { to, first, last } => {
                self.set_register(last, result);
                return self.concat(to, first, last);
            }
        }
        Ok(())
    }

    /// Ends `pcall` or `xpcall`, whose function or handler has left its results above the frame.
    pub(super) fn finish_protected(&mut self, has_succeeded: bool) -> Result<()> {
        let first = self.thread.frame().end as usize - 1;
        self.thread.stack[first] = has_succeeded.into();
        if !has_succeeded && self.thread.top == first + 1 {
            self.thread.stack[first + 1] = Value::NIL;
        }
        self.finish(first, if has_succeeded { self.thread.top - first } else { 2 })
    }

    /// Begins the builtin `id`, or goes on with the newest task.
    #[inline]
    pub(super) fn run_builtin(&mut self, id: Option<u16>) -> Result<()> {
        let frame = self.thread.frame();
        let (function, base, end) =
            (frame.function as usize, frame.base as usize, frame.end as usize);
        let has_result = id.is_none() && self.thread.top > end;
        self.values.clear();
        let mut call = Call {
            heap: &mut self.heap,
            state: &mut self.state,
            function: self.thread.stack[function],
            returned: if has_result { self.thread.stack[end] } else { Value::NIL },
            arguments: &mut self.thread.stack[base..end],
            values: &mut self.values,
            task: None,
        };
        let (flow, task) = if let Some(id) = id {
            (builtins::by_id(id)(&mut call)?, call.task)
        } else {
            // The frame has no task while the task runs, and none after an error.
            let mut task = self.thread.tasks.pop().expect("the frame has a task");
            self.thread.frames.last_mut().expect("it was read above").kind = Kind::Builtin(0);
            self.is_inside_builtin = false;
            (task.resume(&mut call)?, Some(task))
        };
        if let (Flow::Pause | Flow::Call, Some(task)) = (flow, task) {
            self.thread.tasks.push(task);
            self.thread.frame_mut().kind = Kind::Task;
        }
        self.follow(flow, base, end)
    }

    #[inline]
    fn follow(&mut self, flow: Flow, base: usize, end: usize) -> Result<()> {
        match flow {
            Flow::Return(value) => {
                self.thread.stack[base - 1] = value;
                self.finish(base - 1, 1)
            }
            Flow::ReturnValues => {
                self.thread.put(base, &self.values, &mut self.heap.meter);
                self.finish(base, self.values.len())
            }
            Flow::ReturnArguments { skipped } => self.finish(base + skipped, end - base - skipped),
            Flow::Pause => {
                self.is_inside_builtin = true;
                Ok(())
            }
            Flow::Call => {
                self.thread.put(end, &self.values, &mut self.heap.meter);
                self.call_nested(end, self.values.len() - 1, After::Keep(ALL))
            }
            Flow::Protect => {
                let frame = self.thread.frame_mut();
                (frame.kind, frame.end) = (Kind::Protected, base as u32);
                self.call_nested(base, end - base - 1, After::Keep(ALL))
            }
            Flow::Handle => {
                let frame = self.thread.frame_mut();
                (frame.kind, frame.end) = (Kind::Handled { errors: 0 }, base as u32 + 2);
                self.call_above(&[self.thread.stack[base]], After::Keep(ALL))
            }
            Flow::Resume { coroutine, is_wrapped } => self.enter_coroutine(coroutine, is_wrapped),
            Flow::Yield => self.yield_values(),
        }
    }
}
