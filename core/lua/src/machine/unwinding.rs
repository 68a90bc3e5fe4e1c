//! Words errors, and carries them to the call that catches them.

use alloc::{format, string::String, vec::Vec};

use super::thread::{After, Frame, Kind};
use super::{MAX_NESTING, Machine};
use crate::error::{Cause, Error, Result, quoting};
use crate::program::{ALL, Chunk, Op, Origin, Prototype, Register, short_name};
use crate::run::{Failure, Position, Stop};
use crate::value::Value;

/// An instruction that a function of the script has reached.
struct Place<'a> {
    chunk: &'a Chunk,
    prototype: &'a Prototype,
    pc: u32,
}

impl Machine {
    /// Gives `error` to the nearest `pcall`, `xpcall` or resumer. Without one, the run stops.
    #[cold]
    pub(super) fn unwind(&mut self, error: Error) -> Result<Option<Stop>> {
        let value = match *error.0 {
            Cause::Exceeded(limit) => {
                self.pending = Some(Error::exceeded(limit));
                return Ok(Some(Stop::Exceeded(limit)));
            }
            Cause::Raised(value) => value,
            Cause::Message { level, text } => self.message(level, &text),
            Cause::Argument { number, text } => self.message(1, &self.bad_argument(number, &text)),
            Cause::Operand { action, value, register } => {
                self.message(0, &self.bad_operand(action, value, register))
            }
        };
        // Each wrapped coroutine on the way copies the message.
        self.heap.meter.check(0)?;
        let catches = |frame: &Frame| matches!(frame.kind, Kind::Protected | Kind::Handled { .. });
        if let Some(catcher) = self.thread.frames.iter().rposition(catches) {
            self.drop_frames(catcher + 1);
            self.catch(value)?;
        } else if self.resumers.is_empty() {
            let position = self.position();
            self.drop_frames(0);
            self.thread.put(0, &[value], &mut self.heap.meter);
            return Ok(Some(Stop::Failed(Failure { value, position })));
        } else {
            self.switch_back();
            self.fail_resumer(value)?;
        }
        Ok(None)
    }

    fn drop_frames(&mut self, kept: usize) {
        for frame in self.thread.frames.drain(kept..) {
            if matches!(frame.kind, Kind::Task) {
                self.thread.tasks.pop();
            }
        }
    }

    /// No script can see the stack, so the handler of `xpcall` may run after the frames are gone.
    fn catch(&mut self, error: Value) -> Result<()> {
        let frame = *self.thread.frame();
        let base = frame.base as usize;
        let results = match frame.kind {
            Kind::Handled { errors } => {
                let handler = self.thread.stack[base + 1];
                if handler.is_function() && errors < MAX_NESTING {
                    self.thread.frame_mut().kind = Kind::Handled { errors: errors + 1 };
                    return self.call_above(&[handler, error], After::Keep(ALL));
                }
                &[Value::FALSE, self.heap.string(b"error in error handling")][..]
            }
            // Redis replaces a table by its field `err`. If that is no text, it returns both.
            _ => match error.as_table().map(|table| self.heap.field(table, "err")) {
                None => &[Value::FALSE, error][..],
                Some(field) if self.heap.text(field).is_some() => &[Value::FALSE, field],
                Some(field) => &[Value::FALSE, error, field],
            },
        };
        self.thread.put(base, results, &mut self.heap.meter);
        self.finish(base, results.len())
    }

    pub(crate) fn position(&self) -> Option<Position> {
        let place = self.place(self.frame_at(0)?);
        let place = if place.is_some() { place } else { self.place(self.frame_at(1)?) };
        Some(match place {
            Some(place) => Position {
                source: String::from_utf8_lossy(&place.chunk.name).into(),
                line: place.line().into(),
            },
            None => Position { source: "=[C]".into(), line: -1 },
        })
    }

    /// The frame `level` calls below the top. A call that a tail call has replaced has none.
    fn frame_at(&self, mut level: usize) -> Option<&Frame> {
        for frame in self.thread.frames.iter().rev() {
            if level == 0 {
                return Some(frame);
            }
            level = level.checked_sub(1 + frame.tail_calls as usize)?;
        }
        None
    }

    fn place(&self, frame: &Frame) -> Option<Place<'_>> {
        let Kind::Lua { code, .. } = frame.kind else { return None };
        let chunk = &*self.heap.program(code.loaded).0;
        let prototype = &chunk.prototypes[code.prototype as usize];
        Some(Place { chunk, prototype, pc: frame.pc.saturating_sub(1) })
    }

    fn message(&mut self, level: usize, text: &[u8]) -> Value {
        self.heap.meter.charge(level.min(self.thread.frames.len()) as u64 + 32);
        let mut message = Vec::new();
        if let Some(place) = self.frame_at(level).and_then(|frame| self.place(frame)) {
            message = short_name(&place.chunk.name, 60);
            message.extend(format!(":{}: ", place.line()).bytes());
        }
        message.extend_from_slice(text);
        self.heap.owned_string(message)
    }

    fn bad_operand(&self, action: &str, value: Value, register: Option<Register>) -> Vec<u8> {
        let kind = value.type_name();
        let place = self.frame_at(0).and_then(|frame| self.place(frame));
        match place.zip(register).and_then(|(place, register)| place.name(register)) {
            Some((origin, name)) => {
                let before = format!("attempt to {action} {} ", origin.word());
                quoting(&before, name, &format!(" (a {kind} value)"))
            }
            None => format!("attempt to {action} a {kind} value").into(),
        }
    }

    fn bad_argument(&self, number: usize, text: &[u8]) -> Vec<u8> {
        let caller = self.frame_at(1).and_then(|frame| self.place(frame));
        let (origin, name) =
            caller.and_then(|place| place.callee()).unwrap_or((Origin::Local, b"?"));
        let start = match number as isize - isize::from(origin == Origin::Method) {
            0 if number == 1 => quoting("calling ", name, " on bad self ("),
            number => quoting(&format!("bad argument #{number} to "), name, " ("),
        };
        [&start, text, b")"].concat()
    }
}

impl<'a> Place<'a> {
    fn line(&self) -> u32 {
        self.prototype.lines[self.pc as usize]
    }

    fn name(&self, register: Register) -> Option<(Origin, &'a [u8])> {
        let name = self.prototype.name(self.pc, register)?;
        Some((name.origin, name.text.map_or(b"?", |text| &self.chunk.strings[text.id() as usize])))
    }

    /// The name of the function that the instruction calls.
    fn callee(&self) -> Option<(Origin, &'a [u8])> {
        match self.prototype.code[self.pc as usize] {
            Op::Call { function, .. } | Op::TailCall { function, .. } => self.name(function),
            Op::Iterate { .. } => Some((Origin::Local, b"(for generator)")),
            _ => None,
        }
    }
}
