//! Writes the code of one function: its registers, constants, jumps and names.

use alloc::{collections::BTreeMap, vec::Vec};

use super::tree::{Function, Local, LocalId, Variable};
use super::{Mistake, Result};
use crate::program::{ALL, Capture, Name, Op, Operand, Prototype, Register, WINDOW};
use crate::value::Value;

/// The most registers of a function, as in Lua.
const MAX_REGISTERS: usize = 250;

/// The place of a jump whose target is not known yet.
pub(super) type Jump = usize;

/// Appends `function` to `prototypes`, after the functions inside it, and returns its index.
pub(super) fn generate(
    function: &Function,
    locals: &mut [Local],
    prototypes: &mut Vec<Prototype>,
) -> Result<u32> {
    let captures = function.upvalues.iter().map(|&variable| match variable {
        Variable::Local(id) => Capture::Cell(locals[id].register),
        Variable::Upvalue(index, _) => Capture::Upvalue(index),
        Variable::Global(_) => unreachable!("globals are not captured"),
    });
    let prototype = Prototype {
        captures: captures.collect(),
        parameters: function.parameters.len() as u8,
        is_vararg: function.is_vararg,
        ..Prototype::default()
    };
    let mut generator = Generator {
        locals,
        prototypes,
        prototype,
        constants: BTreeMap::new(),
        active: 0,
        free: 0,
        breaks: Vec::new(),
        line: 1,
    };
    generator.prologue(function)?;
    generator.block(&function.body)?;
    generator.emit(Op::Return { first: 0, count: 0 });
    let prototype = generator.prototype;
    prototypes.push(prototype);
    Ok(prototypes.len() as u32 - 1)
}

pub(super) struct Generator<'a> {
    pub(super) locals: &'a mut [Local],
    pub(super) prototypes: &'a mut Vec<Prototype>,
    prototype: Prototype,
    /// The index of each constant, by its bits.
    constants: BTreeMap<u64, u32>,
    /// The registers below this one hold local variables.
    pub(super) active: Register,
    /// The first register that holds nothing. Those between are temporary.
    pub(super) free: Register,
    /// The `break` statements of the open loops.
    pub(super) breaks: Vec<Jump>,
    /// The line of the next instruction.
    pub(super) line: u32,
}

impl Generator<'_> {
    fn prologue(&mut self, function: &Function) -> Result<()> {
        self.reserve(function.parameters.len())?;
        self.activate(&function.parameters);
        let Some(arg) = function.arg.filter(|&id| self.locals[id].is_used) else { return Ok(()) };
        let to = self.reserve(1)?;
        if function.uses_dots {
            self.emit(Op::Nil { to, count: 1 });
        } else {
            self.emit(Op::NewTable { to, items: 0, fields: 1 });
            self.emit(Op::Vararg { to: to + 1, count: ALL });
            self.emit(Op::SetItems { table: to, count: ALL, offset: 0 });
            self.emit(Op::CountItems(to));
        }
        self.activate(&[arg]);
        Ok(())
    }

    /// Makes the next registers the homes of `locals`.
    pub(super) fn activate(&mut self, locals: &[LocalId]) {
        for &id in locals {
            self.locals[id].register = self.active;
            if self.locals[id].is_captured {
                self.emit(Op::NewCell(self.active));
            }
            self.active += 1;
        }
        assert!(self.active <= self.free, "a local variable needs a reserved register");
    }

    /// Takes `count` registers and returns the first.
    pub(super) fn reserve(&mut self, count: usize) -> Result<Register> {
        let first = self.free;
        if first as usize + count > MAX_REGISTERS {
            return Err(Mistake::new(self.line, "function or expression too complex"));
        }
        self.free += count as u8;
        self.prototype.registers = self.prototype.registers.max(self.free);
        Ok(first)
    }

    /// The highest register, for the work on a value that goes to `to`. A variable must not change
    /// before its new value is complete, so only a temporary register serves itself.
    pub(super) fn workplace(&mut self, to: Register) -> Result<Register> {
        if to >= self.active && to + 1 == self.free { Ok(to) } else { self.reserve(1) }
    }

    pub(super) fn emit(&mut self, op: Op) -> Jump {
        self.prototype.code.push(op);
        self.prototype.lines.push(self.line);
        self.prototype.code.len() - 1
    }

    pub(super) fn emit_at(&mut self, line: u32, op: Op) -> Jump {
        self.line = line;
        self.emit(op)
    }

    pub(super) fn copy(&mut self, to: Register, from: Register) {
        if to != from {
            self.emit(Op::Move { to, from });
        }
    }

    /// Notes what an error of the next instruction calls `operand`.
    pub(super) fn note(&mut self, operand: impl Into<Operand>, name: Option<Name>) {
        if let (Some(register), Some(name)) = (operand.into().register(), name) {
            self.prototype.names.push((self.here(), register, name));
        }
    }

    pub(super) fn constant(&mut self, value: Value) -> u32 {
        *self.constants.entry(value.bits()).or_insert_with(|| {
            self.prototype.constants.push(value);
            self.prototype.constants.len() as u32 - 1
        })
    }

    pub(super) fn constant_operand(&mut self, value: Value) -> Option<Operand> {
        u16::try_from(self.constant(value) as usize + WINDOW).ok().map(Operand)
    }

    pub(super) fn load(&mut self, to: Register, value: Value) {
        let index = self.constant(value);
        self.emit(Op::Constant { to, index });
    }

    pub(super) fn here(&self) -> u32 {
        self.prototype.code.len() as u32
    }

    pub(super) fn jump(&mut self) -> Jump {
        self.emit(Op::Jump { target: 0 })
    }

    /// Points `jumps` at the next instruction.
    pub(super) fn land(&mut self, jumps: impl IntoIterator<Item = Jump>) {
        self.point(jumps, self.here());
    }

    pub(super) fn point(&mut self, jumps: impl IntoIterator<Item = Jump>, at: u32) {
        for jump in jumps {
            match &mut self.prototype.code[jump] {
                Op::Jump { target }
                | Op::Test { target, .. }
                | Op::Equal { target, .. }
                | Op::Less { target, .. }
                | Op::LessOrEqual { target, .. }
                | Op::ForPrepare { target, .. } => *target = at,
                _ => unreachable!("only jumps are pointed"),
            }
        }
    }

    /// Turns the call that was just written into a tail call.
    pub(super) fn make_tail_call(&mut self) {
        if let Some(op) = self.prototype.code.last_mut()
            && let Op::Call { function, arguments, .. } = *op
        {
            *op = Op::TailCall { function, arguments };
        }
    }
}
